/** Reads the notes that nodes store beside the logs of tasks: see core/tasks/queue/reports/notes.ts. */

import { inParallel } from '@synkti/aws/parallel';
import { etagOf, type QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { LOGS, notesKey } from '@synkti/core/tasks/queue/keys';
import { parseNotes } from '@synkti/core/tasks/queue/reports/notes';

const lastToken = ({ lease }: TaskView): number => lease?.attempts.at(-1)?.fencingToken ?? 0;

/**
 * Returns the notes of one execution.
 * @param fencingToken selects the execution. If it is null, the last one is meant.
 */
export async function readNotes(
  store: QueueStore,
  task: TaskView,
  fencingToken: number | null = null,
): Promise<readonly string[]> {
  const key = notesKey(task, fencingToken ?? lastToken(task));
  if (task.lease === null || (await etagOf(store, key)) === null) return [];
  return parseNotes((await store.get(key))?.body ?? '');
}

/** Returns the tasks whose last execution has notes. The members of an array share one listing. */
export async function selectWithNotes(store: QueueStore, tasks: readonly TaskView[]): Promise<readonly TaskView[]> {
  const prefixes = new Set(tasks.map(({ array, key }) => (array === null ? `${key}/` : `${array}-`)));
  const listings = await inParallel([...prefixes], (prefix) => store.list(`${LOGS}${prefix}`));
  const stored = new Set(listings.flatMap(({ entries }) => entries.map(({ key }) => key)));
  return tasks.filter((task) => stored.has(notesKey(task, lastToken(task))));
}
