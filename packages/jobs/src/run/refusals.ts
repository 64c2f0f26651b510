/** Stops a run that would give another result than a plain one. One error has all reasons, so that one answer is enough. */

import { type Advice, type Changes, joinChanges, wrap } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { adviceText, formatChanges } from './correction.ts';
import type { ReplannableRun, RunFacts } from './diagnosis/rule.ts';
import { possibleRefusals } from './inputs/left-out.ts';
import { isWaived, openAdvice } from './waivers.ts';

/** Returns the refusals among the open advice, and those that a wider project would get next. */
export async function findRefusals(
  advice: readonly Advice[],
  plan: ReplannableRun,
  isHere: boolean,
): Promise<Advice[]> {
  const certain = advice.filter(({ refusal }) => refusal !== undefined);
  const refusals = [...certain, ...(certain.length > 0 ? possibleRefusals(plan.leftOut) : [])];
  const project = joinChanges(refusals)?.project;
  const wider = project === undefined ? null : await plan.replan({ project }).catch(() => null);
  if (project === undefined || wider === null) return refusals;
  const further = openAdvice(wider.advice, wider, isHere).filter(({ refusal }) => refusal !== undefined);
  const covers = (next: Advice, one: Advice): boolean =>
    isWaived([next.refusal?.without ?? ''], one.refusal?.without ?? '');
  return [
    ...refusals.map((one) => {
      const next = further.find((other) => covers(other, one));
      return next?.remedy
        ? {
            ...one,
            remedy: one.remedy ?? next.remedy,
            changes: joinChanges([one, next, ...(one.changes ? [] : [{ changes: { project } }])]),
          }
        : one;
    }),
    ...further.filter((next) => !refusals.some((one) => covers(next, one))),
  ];
}

/** The changes with which a run goes without all of these. */
export const goingWithout = (refusals: readonly Advice[], { wanted }: RunFacts): Changes => ({
  without: [...new Set([...wanted.without, ...refusals.flatMap(({ refusal }) => refusal?.without ?? [])])],
});

/** The changes that go without old results, and send all else. They are undefined if no option sends one of the inputs. */
export function likelyChanges(refusals: readonly Advice[], plan: RunFacts): Changes | undefined {
  const { true: outputs, false: inputs = [] } = Object.groupBy(
    refusals,
    ({ refusal }) => `${!!refusal?.isLikelyOutput}`,
  );
  if (!inputs.every(({ changes }) => changes)) return undefined;
  return { ...joinChanges(inputs), ...(outputs && goingWithout(outputs, plan)) };
}

/** Lists the refusals, each with both ways on, the likely one first. @param format writes changes as flags or keywords */
export function refusalsText(
  refusals: readonly Advice[],
  plan: RunFacts,
  format: (changes: Changes) => string,
  start = `The task could ${refusals.every(({ remedy }) => remedy === 'secret-for-env') ? 'reveal a credential' : 'give another result than a plain run'}, so nothing was uploaded.`,
): string {
  const items = refusals.map((one) => {
    const sending = one.refusal?.sending ?? one.changes;
    const options = sending === undefined ? '' : format(sending);
    const { isLikelyOutput, isNoInput } = one.refusal ?? {};
    const text = isLikelyOutput ? `${one.text} It looks like the result of an earlier run.` : one.text;
    const lines = adviceText({ ...one, text, changes: undefined }, true).split('\n');
    const ways = [
      ...(options === '' ? [] : [`    ${isNoInput ? 'To fix it: ' : 'To send it:'}     ${options}`]),
      `    ${isNoInput ? 'To run anyway:' : 'To go without:'}  ${format(goingWithout([one], plan))}`,
    ];
    return [
      ...lines.flatMap((line, at) => (line.startsWith('  ') ? `  ${line}` : wrap(line, 80, at === 0 ? '- ' : '  '))),
      ...(isLikelyOutput ? ways.reverse() : ways),
    ].join('\n');
  });
  return [start, ...items].join('\n\n');
}

/** Stops a submission of the Python API. @throws UserError */
export async function refuseInPython(advice: readonly Advice[], plan: ReplannableRun, isHere: boolean): Promise<void> {
  const refusals = await findRefusals(advice, plan, isHere);
  if (refusals.length > 0)
    throw new UserError(refusalsText(refusals, plan, (changes) => formatChanges(changes, false)));
}
