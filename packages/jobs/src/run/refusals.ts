/** Stops a run that would give another result than a plain one. One error has all reasons, so that one answer is enough. */

import { isDeepStrictEqual } from 'node:util';
import { type Advice, type Changes, joinChanges, wrap } from '@synkti/client/terminal';
import { UserError } from '@synkti/core/text/user-error';
import { adviceText, formatChanges } from './correction.ts';
import { adviseOnImports, changesForActive, fitOf } from './dependencies/comparison.ts';
import type { LeftOut, ReplannableRun, RunFacts } from './diagnosis/rule.ts';
import { possibleRefusals } from './inputs/left-out.ts';
import { isWaived, openAdvice } from './waivers.ts';

/** Returns the refusals among the open advice, with all other advice that the same answer should cover. */
export async function findRefusals(
  advice: readonly Advice[],
  plan: ReplannableRun,
  isHere: boolean,
): Promise<Advice[]> {
  const certain = advice.filter(({ refusal }) => refusal !== undefined);
  const notes = advice.filter(({ refusal, changes, versions }) => !refusal && changes && !versions);
  return certain.length === 0 ? [] : withNextAdvice([...certain, ...notes], plan, isHere);
}

/** Adds the other advice on a run, the inputs that it may use, and the same for the wider project that any of it asks for. */
export async function withNextAdvice(
  found: readonly Advice[],
  plan: ReplannableRun,
  isHere: boolean,
): Promise<Advice[]> {
  const all = [...found];
  const next = [...openAdvice(plan.advice, plan, isHere), ...possibleRefusals(plan.leftOut, found[0])];
  for (const one of next) {
    const isKnown = all.some(({ refusal }) => refusal && isWaived([refusal.without], one.refusal?.without ?? ''));
    const adds = one.changes ? !isDeepStrictEqual(joinChanges([...all, one]), joinChanges(all)) : one.refusal;
    if (adds && !isKnown && !one.versions) all.push(one);
  }
  const { project, active } = joinChanges(all.filter(({ refusal }) => !refusal?.isLikelyOutput)) ?? {};
  if (project === undefined || project === plan.project.root) return all;
  const wider = await plan.replan({ project, ...(active && changesForActive(plan.wanted)) }).catch(() => null);
  return wider?.project.root === project
    ? withNextAdvice(
        all.map((one) => inWider(one, wider)),
        wider,
        isHere,
      )
    : all;
}

/** A wider project can ignore the paths that it was to send, and its dependency files can list the missing modules. */
function inWider(one: Advice, { project, leftOut, packages }: ReplannableRun): Advice {
  const { comparison } = packages;
  if (one.remedy === 'add-imports' && comparison !== undefined) {
    // No task has tried those files, while the user's environment is known to work.
    if (comparison.environment?.prefix && fitOf(comparison) !== 'none')
      return { ...one, changes: changesForActive(comparison.request) };
    return adviseOnImports(comparison) ?? { text: one.text };
  }
  const path = one.refusal?.without ?? '';
  const overlaps = ({ without, isOutput, names }: LeftOut): boolean =>
    isWaived([without], path) || (isWaived([path], without) && !isOutput && !names[0]?.startsWith('own '));
  const unsent = path.startsWith('..') ? leftOut.filter(overlaps).flatMap(({ refusal }) => refusal('') ?? []) : [];
  const remedy = one.remedy ?? unsent[0]?.remedy;
  return remedy && unsent.length > 0
    ? { ...one, remedy, changes: joinChanges([one, ...unsent, { changes: { project: project.root } }]) }
    : one;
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
  const refusals = (await findRefusals(advice, plan, isHere)).filter(({ refusal }) => refusal);
  if (refusals.length > 0)
    throw new UserError(refusalsText(refusals, plan, (changes) => formatChanges(changes, false)));
}
