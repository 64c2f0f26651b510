/** Decides for each member of a continued array whether it is carried over, continues, or starts from the beginning. */

import type { TaskView } from '@synkti/aws/tasks/view';
import { changesBetween } from '@synkti/core/tasks/continuation/changes';
import type { Difference } from '@synkti/core/tasks/continuation/differences';
import { matchMembers } from '@synkti/core/tasks/continuation/members';
import { MAX_TASKS_PER_PART } from '@synkti/core/tasks/queue/arrays/arrays';
import { taskValues, valuesText } from '@synkti/core/tasks/queue/arrays/each';
import { memberId, splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { carriedSpec, groupSources } from '@synkti/core/tasks/queue/continuation/continuation';
import { MAX_LACKS, MAX_SOURCE_GROUPS } from '@synkti/core/tasks/queue/continuation/continuation-format';
import { isEmptyOutput } from '@synkti/core/tasks/queue/leases';
import { MAX_SPEC_TEXT } from '@synkti/core/tasks/queue/parse';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { wallMs } from '@synkti/core/time';
import { findOutdated, readPipeline } from '../repeat/outdated.ts';
import { arrayPartKey, distinctBy } from './compare.ts';
import { BEGINNING, startText } from './local-checkpoint.ts';
import { asSource, findOrigins, type Origin } from './origins.ts';
import type { CarriedPart, ContinuationPlan, ContinuationQueue } from './plan-types.ts';
import { type ContinueRequest, freshStartAdvice, refusal, refuseUnusableCheckpoints } from './refusals.ts';

/** A member of the new array, and the member of the old one that had its work. */
interface MemberMatch {
  readonly index: number;
  readonly old: TaskView;
  readonly origin: Origin;
}

const memberIndexOf = ({ id }: TaskView): number => splitMemberId(id)?.index ?? 0;

/**
 * Decides for each member of a new array whether it is carried over with an old member's results, continues from a
 * checkpoint, or starts from the beginning.
 *
 * @param old the latest runs of the old array's members
 * @param missing the indexes that no earlier submission has created
 * @throws UserError if no member would run, or if the old work cannot be continued
 */
export async function planArray(
  queue: ContinuationQueue,
  request: ContinueRequest,
  old: readonly TaskView[],
  missing: readonly number[] = [],
): Promise<ContinuationPlan> {
  const { task, name, fromStart, indexes = [] } = request;
  const members = indexes.map((index) => ({ index, values: taskValues(task, memberId(task.id, index)) }));
  const matched = matchMembers(
    old.map((view) => ({ index: memberIndexOf(view), values: view.values, view })),
    members,
  );
  const paired = missing.flatMap((index) => {
    const view = matched.get(index)?.view;
    return view === undefined ? [] : [{ index, old: view }];
  });
  const origins = await findOrigins(
    queue,
    paired.map((one) => one.old),
  );
  const matches = paired.map((one, at): MemberMatch => ({ ...one, origin: origins[at] as Origin }));

  const done = matches.filter(({ origin }) => origin.view.state === 'done');
  // With another output folder, a carried member would lack the files that its successors expect.
  const carried = done.filter(({ origin }) => task.output === undefined || task.output === origin.spec.output);
  const continued = fromStart ? [] : matches.filter(({ origin }) => origin.checkpoint !== null);
  // Such a submission would succeed without running anything, and its old results would pass for those of the new
  // files.
  if (carried.length === indexes.length && old.every(({ state }) => state === 'done')) {
    throw refusal(`All these tasks of "${name}" are done, so none would run the new files.`, freshStartAdvice(request));
  }
  await refuseUnusableCheckpoints(
    queue,
    request,
    continued.map(({ origin }) => origin),
  );
  const sourcesOf = (some: readonly MemberMatch[]) =>
    groupSources(some.map(({ index, origin }) => [index, asSource(origin)]));
  const template = { ...task, continues: { id: name, sources: sourcesOf(continued) } };
  const lacks = missedChanges(carried, task);
  // The time is part of the keys of an array's objects, which must differ from those of the members that run.
  const earlier = { ...task, submittedMs: wallMs(task.submittedMs - 1) };
  const parts: CarriedPart[] = [];
  for (let start = 0; start < carried.length; start += MAX_TASKS_PER_PART) {
    const part = carried.slice(start, start + MAX_TASKS_PER_PART);
    const spec = carriedSpec(earlier, { id: name, sources: sourcesOf(part) }, lacks);
    parts.push({ task: spec, indexes: part.map(({ index }) => index) });
  }
  const isTooLong = (spec: TaskSpec): boolean => JSON.stringify(spec).length > MAX_SPEC_TEXT - RESERVED_SPEC_TEXT;
  if (
    template.continues.sources.length > MAX_SOURCE_GROUPS ||
    [template, ...parts.map((part) => part.task)].some(isTooLong)
  ) {
    throw refusal(
      `Too many scattered tasks of "${name}" would continue for one submission. Submit the array in several ranges with the same ID, such as "0-9999".`,
    );
  }

  const idsOf = (some: readonly { readonly index: number }[]): string[] =>
    some.map(({ index }) => memberId(task.id, index));
  const kept = new Set([...carried, ...continued]);
  const added = idsOf(missing.flatMap((index) => (matched.has(index) ? [] : { index })));
  const removed = unmatchedMembers(old, matched);
  const start = startText(task, request.folders);
  const groups: readonly (readonly [what: string, ids: readonly string[]])[] = [
    ['Done, and carried over with the results of the old files', idsOf(carried)],
    ['Continuing from their last checkpoints', idsOf(continued)],
    [
      `Starting from ${start}${fromStart || start !== BEGINNING ? '' : ', without a checkpoint'}`,
      idsOf(matches.filter((one) => !kept.has(one) && one.origin.view.state !== 'done')),
    ],
    ['Done, but running again, because the output folder differs', idsOf(done.filter((one) => !kept.has(one)))],
    ['New', added],
    [
      'With another index',
      matches.flatMap(({ index, old }) =>
        index === memberIndexOf(old) ? [] : `${old.id} becomes ${memberId(task.id, index)}`,
      ),
    ],
    ['Left out', removed.map(idWithValues)],
  ];
  const notes = [
    `${task.id} continues ${name}.`,
    ...groups.flatMap(([what, ids]) =>
      ids.length === 0 ? [] : `${what} (${ids.length}): ${several(ids, MAX_NAMED)}.`,
    ),
    ...emptyOutputNote(task, carried),
    ...lacks.map((change) => `The ${countText(carried.length, 'carried task')} did not get ${change}.`),
  ];
  const outdated = await findOutdatedCarried(queue, task, carried);
  const taken = { kept: [...kept].map(({ origin }) => origin), members: memberDifferences(added, removed) };
  return { task: template, carried: parts, notes, outdated, ...taken };
}

const memberDifferences = (added: readonly string[], removed: readonly TaskView[]): Difference[] => [
  ...added.map((name): Difference => ({ kind: 'member', name, change: 'added' })),
  ...removed.map(({ id }): Difference => ({ kind: 'member', name: id, change: 'removed' })),
];

/**
 * Finds the members whose reused results are outdated, because a predecessor has run again or is itself outdated. Returns
 * their IDs in the new array with the predecessor that outdates the first of them, or undefined if there are none.
 */
async function findOutdatedCarried(
  queue: ContinuationQueue,
  task: TaskSpec,
  carried: readonly MemberMatch[],
): Promise<ContinuationPlan['outdated']> {
  if (task.after === undefined) return undefined;
  const causes = findOutdated(
    await readPipeline(
      queue,
      carried.map(({ origin }) => origin.view),
    ),
    new Set(),
  );
  const causeOf = ({ origin }: MemberMatch): string => causes.get(origin.view.id) ?? '';
  const outdated = carried.filter((one) => task.after?.includes(causeOf(one)));
  return outdated[0] && { ids: outdated.map(({ index }) => memberId(task.id, index)), cause: causeOf(outdated[0]) };
}

/**
 * Names the members whose reused output is empty. An empty output can be a result, or the very mistake that the user
 * has corrected.
 */
function emptyOutputNote({ id, output }: TaskSpec, carried: readonly MemberMatch[]): string[] {
  const empty = carried.filter(({ origin }) => output !== undefined && isEmptyOutput(origin.view.lease?.output));
  const ids = empty.map(({ index }) => memberId(id, index));
  if (ids.length === 0) return [];
  return [
    `Carried over with an empty output (${ids.length}): ${several(ids, MAX_NAMED)}. Once such a task is done, a retry with --from-start runs it with the new files.`,
  ];
}

/** The room that a spec needs for the keys of its gate and its part, and for the members that it reads. */
const RESERVED_SPEC_TEXT = 4_096;
const MAX_NAMED = 12;

/**
 * Returns the changes of the new task that the members with reused results did not get. A member that was carried over
 * before still lacks the changes of that time.
 */
function missedChanges(carried: readonly MemberMatch[], task: TaskSpec): string[] {
  const all = distinctBy(
    carried.map(({ origin }) => origin.spec),
    arrayPartKey,
  ).flatMap((spec) => [...changesBetween(spec, task), ...(spec.continues?.carried?.lacks ?? [])]);
  return [...new Set(all)].slice(0, MAX_LACKS);
}

function unmatchedMembers(
  old: readonly TaskView[],
  matched: ReadonlyMap<number, { readonly view: TaskView }>,
): TaskView[] {
  const kept = new Set([...matched.values()].map(({ view }) => view));
  return old.filter((view) => !kept.has(view)).sort((a, b) => memberIndexOf(a) - memberIndexOf(b));
}

const idWithValues = ({ id, values }: TaskView): string =>
  values === undefined ? id : `${id} (${printable(valuesText(values))})`;
