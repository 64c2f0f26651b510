/**
 * What the command line and the library do with the tasks that a user names. Step Functions has its own names for
 * tasks, so it finds them with aws/tasks/history.ts, and ends them with aws/tasks/end.ts.
 */
import { type CancelEnd, cancelTasks } from '@synkti/aws/tasks/end';
import { type Picked, pick, pickKnown } from '@synkti/aws/tasks/ids';
import type { QueueReader, Snapshot } from '@synkti/aws/tasks/reader';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';

export interface TaskQueue {
  /** The name of the cluster. */
  readonly cluster: string;
  readonly store: QueueStore;
  readonly reader: QueueReader;
}

export interface FindOptions {
  /** If this is true, a name without a task is a result and not an error. */
  readonly ignoreUnknown?: boolean | undefined;
  /** Receives an error about each unreadable object. */
  readonly onProblem?: (problem: string) => void;
}

export interface FoundTasks extends Picked {
  /** The reading of the queue, which also has the earlier runs. */
  readonly snapshot: Snapshot;
}

/** Finds the runs that the names stand for (aws/tasks/ids.ts), in one reading of the queue. @throws UserError */
export async function findTasks(
  { cluster, reader }: Omit<TaskQueue, 'store'>,
  names: readonly string[],
  { ignoreUnknown, onProblem }: FindOptions = {},
): Promise<FoundTasks> {
  const snapshot = await reader.read(names);
  for (const problem of snapshot.problems) onProblem?.(problem);
  if (ignoreUnknown === true) return { ...pickKnown(names, snapshot.tasks), snapshot };
  return { tasks: pick(names, snapshot.tasks, cluster, snapshot.otherIds), unknown: [], snapshot };
}

export interface Canceled extends Pick<Picked, 'unknown'> {
  readonly ends: readonly { readonly task: TaskView; readonly end: CancelEnd }[];
}

/** Cancels tasks, and of an array those that have not ended. @throws UserError before it cancels any */
export async function cancelNamed(
  queue: TaskQueue,
  names: readonly string[],
  options: FindOptions & {
    /** If this is false, the nodes discard the files of running tasks. */
    readonly keepFiles?: boolean | undefined;
    readonly onProgress?: (done: number, total: number) => void;
  } = {},
): Promise<Canceled> {
  const { tasks, unknown, snapshot } = await findTasks(queue, names, options);
  const named = new Set(names);
  const picked = tasks.filter((task) => named.has(task.id) || !isFinal(task.state));
  const onProgress = (done: number): void => options.onProgress?.(done, picked.length);
  const ends = await cancelTasks(queue.store, picked, snapshot.nowMs, onProgress, options.keepFiles);
  return { ends: ends.map((end, index) => ({ task: picked[index] as TaskView, end })), unknown };
}
