import { idsOfArrays } from '@synkti/aws/tasks/ids';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import type { Run, TaskSpec } from '@synkti/core/tasks/queue/task';

/** Returns each task, and each member of an array. */
export const runsOf = (tasks: readonly TaskSpec[], arrays?: ReadonlyMap<string, readonly number[]>): Run[] =>
  tasks.flatMap(({ id, run }) => arrays?.get(id)?.map((index) => ({ id: memberId(id, index), run })) ?? { id, run });

/**
 * Returns the IDs whose latest run is not the one that the command saw when it made its plan. An upload can lie in between.
 * @param basis sorted by run. The other IDs of `runs` were free.
 * @param singles the tasks that are no arrays
 */
export async function changedIds(
  reader: QueueReader,
  runs: readonly Run[],
  basis: readonly Run[],
  singles: readonly Run[],
): Promise<string[]> {
  const ids = [...new Set([...runs, ...basis].map(({ id }) => id))];
  const { tasks, leftovers } = await reader.read(ids);
  const [before, now, planned] = [latestRuns(basis), latestRuns(tasks), latestRuns(runs)];
  // The canceled lease of a withdrawn task would end a new task with the same run.
  const isCanceled = (id: string): boolean => (leftovers.get(id) ?? 0) === planned.get(id);
  const arrayIds = new Set(
    idsOfArrays(
      singles.filter(({ id }) => !before.has(id)),
      tasks,
    ),
  );
  return ids.filter((id) => before.get(id) !== now.get(id) || isCanceled(id) || arrayIds.has(id));
}

const latestRuns = (runs: readonly Run[]): ReadonlyMap<string, number> => new Map(runs.map(({ id, run }) => [id, run]));
