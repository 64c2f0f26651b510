/** Finds what differs between a task of `--continue` and the old work: its options, files, data, and predecessors. */
import { endedMs } from '@synkti/aws/tasks/view';
import { changeOf, type Difference } from '@synkti/core/tasks/continuation/differences';
import type { Listing } from '@synkti/core/tasks/continuation/edits';
import { compareOptions } from '@synkti/core/tasks/continuation/options';
import { changedFiles } from '@synkti/core/tasks/continuation/work';
import { hasIndex } from '@synkti/core/tasks/gates/ranges';
import { splitMemberId } from '@synkti/core/tasks/queue/arrays/member-id';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { TaskQueue } from '../named-tasks.ts';
import { readStartTimes } from '../repeat/outdated.ts';
import { isUnfinished } from './advice.ts';
import { filesKey } from './files.ts';
import type { Origin } from './origins.ts';
import type { ContinueRequest } from './refusals.ts';

type Queue = Pick<TaskQueue, 'store' | 'reader'>;

/** Returns one item for each key, which is the last one with that key. */
export const distinctBy = <T>(items: readonly T[], keyOf: (item: T) => unknown): T[] => [
  ...new Map(items.map((item) => [keyOf(item), item])).values(),
];

/**
 * Returns a key that is equal for the members of one part of an array, which have the same spec apart from their
 * values.
 */
export const arrayPartKey = ({ array, id }: TaskSpec): string => array ?? id;

/**
 * Returns what differs between the new task and the old ones. The members of an array can differ from each other, so a
 * difference from any of them counts.
 * @param named the specs of the tasks that the user has named
 * @param kept the runs whose checkpoints or results the new tasks get
 */
export async function findDifferences(
  queue: Queue,
  { task, indexes, files, runsOf }: ContinueRequest,
  named: readonly TaskSpec[],
  kept: readonly Origin[],
): Promise<Difference[]> {
  const specs = distinctBy([...named, ...kept.map(({ spec }) => spec)], arrayPartKey);
  if (specs.length === 0) return compareFiles('file', null, null);
  const found = specs.map((old) => compareOptions(old, task, indexes !== undefined));
  for (const old of distinctBy(specs, filesKey)) {
    found.push(compareFiles('file', await files.workdirOf(old), await files.workdirOf(task)));
    found.push(compareFiles('data', await files.dataOf(old), await files.dataOf(task)));
  }
  found.push(await comparePredecessors(queue, { task, runsOf }, kept));
  return distinctBy(found.flat(), (one) => JSON.stringify(one));
}

/** Returns the differences between two listings, or one unknown difference if either is missing. */
const compareFiles = (kind: 'file' | 'data', before: Listing | null, after: Listing | null): Difference[] =>
  before === null || after === null
    ? [{ kind, name: '.', change: 'unknown' }]
    : changedFiles(before, after).map(({ path, kind: change }) => ({
        kind,
        name: path,
        change,
      }));

/**
 * Returns a difference for each predecessor, or member of one, whose last finished run is not the one that the old work
 * has read. It skips predecessors that the old work did not have.
 *
 * A task reads the last run that was done at its start, so the old work that began first has had the oldest input.
 */
async function comparePredecessors(
  queue: Queue,
  { task: { after = [] }, runsOf }: Pick<ContinueRequest, 'task' | 'runsOf'>,
  kept: readonly Origin[],
): Promise<Difference[]> {
  if (after.length === 0 || kept.length === 0) return [];
  const starts = await readStartTimes(
    queue,
    kept.map(({ view }) => view),
  );
  // A checkpoint has the work of all executions of its run.
  const startOf = ({ view, checkpoint }: Origin): number =>
    (checkpoint === null ? starts.get(view.key) : view.lease?.attempts[0]?.startedMs) ?? view.submittedMs;
  const byStart = kept.toSorted((a, b) => startOf(a) - startOf(b));
  return after.flatMap((name) => {
    const first = byStart.find(({ spec }) => spec.after?.includes(name));
    // The comparison of the options names a new predecessor.
    if (first === undefined) return [];
    const read = first.spec.inputArrays?.find(({ id }) => id === name)?.indexes;
    return runsOf(name).flatMap((all): Difference[] => {
      const [id, runs] = [all[0]?.id ?? name, all.filter((view) => !isUnfinished(view))];
      const isRead = read === undefined || hasIndex(read, splitMemberId(id)?.index ?? 0);
      const old = runs.findLast((run) => isRead && (endedMs(run) ?? Number.POSITIVE_INFINITY) <= startOf(first));
      const [before = null, after = null] = [old, runs.at(-1)].map((view) => view && `run ${view.run}`);
      return before === after
        ? []
        : [{ kind: 'predecessor', name: id, change: changeOf(before, after), before, after }];
    });
  });
}
