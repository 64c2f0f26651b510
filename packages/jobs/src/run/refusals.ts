/** Stops a run that would give another result than a plain one. One error has all reasons, so that one answer is enough. */

import { type Advice, type Changes, joinChanges, wrap } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { adviceText, formatChanges } from './correction.ts';
import type { RunPlan } from './plan.ts';
import { isWaived, openAdvice } from './waivers.ts';

/** Returns the refusals among the open advice, and those that a wider project would get next. */
export async function findRefusals(advice: readonly Advice[], plan: RunPlan, isHere: boolean): Promise<Advice[]> {
  const refusals = advice.filter(({ refusal }) => refusal !== undefined);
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
export const goingWithout = (refusals: readonly Advice[], { wanted }: RunPlan): Changes => ({
  without: [...new Set([...wanted.without, ...refusals.flatMap(({ refusal }) => refusal?.without ?? [])])],
});

/** Lists the refusals, each with both ways on. @param format writes changes as flags or keywords */
export function refusalsText(refusals: readonly Advice[], plan: RunPlan, format: (changes: Changes) => string): string {
  const items = refusals.map((one) => {
    const sending = one.refusal?.sending ?? one.changes;
    const options = sending === undefined ? '' : format(sending);
    const lines = adviceText({ ...one, changes: undefined }, true).split('\n');
    return [
      ...lines.flatMap((line, at) => (line.startsWith('  ') ? `  ${line}` : wrap(line, 80, at === 0 ? '- ' : '  '))),
      ...(options === '' ? [] : [`    ${one.refusal?.isNoInput ? 'To fix it: ' : 'To send it:'}     ${options}`]),
      `    ${one.refusal?.isNoInput ? 'To run anyway:' : 'To go without:'}  ${format(goingWithout([one], plan))}`,
    ].join('\n');
  });
  return ['The task could give another result than a plain run, so nothing was uploaded.', ...items].join('\n\n');
}

/** Stops a submission of the Python API. @throws UserError */
export async function refuseInPython(advice: readonly Advice[], plan: RunPlan, isHere: boolean): Promise<void> {
  const refusals = await findRefusals(advice, plan, isHere);
  if (refusals.length > 0)
    throw new UserError(refusalsText(refusals, plan, (changes) => formatChanges(changes, false)));
}
