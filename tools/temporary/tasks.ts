/** Reads and cancels batch tasks from a program, like `synkti tasks list`, `cancel`, and `logs`. */

import { inParallel } from '../../aws/parallel.js';
import { outputUriOf } from '../../aws/tasks/output.js';
import type { QueueStore } from '../../aws/tasks/store.js';
import type { TaskView } from '../../aws/tasks/view.js';
import { withoutDiscardedLine } from '../../core/tasks/queue/discarded-files.js';
import { openCluster } from '../client/open.js';
import type { Session } from '../client/session.js';
import { readLog } from '../client/tasks/logs.js';
import { cancelNamed, findTasks, type TaskQueue } from '../client/tasks/named-tasks.js';
import { readNotes } from '../client/tasks/notes.js';
import { type TaskWithResult, withResults } from '../client/tasks/results.js';
import { TemporaryClusterError } from './error.js';
import { type AwsOptions, checkAws } from './options-aws.js';
import type { TaskCancellation, TaskLog, TaskStatus } from './types.js';
import { withSession } from './with-session.js';

export interface TaskQueryOptions extends AwsOptions {
  /** Default: SYNKTI_CLUSTER, or the only cluster of the Region. */
  readonly cluster?: string;
  /** Leaves out the IDs for which the cluster has no task. By default, such an ID is an error. */
  readonly ignoreUnknown?: boolean;
}

/** @throws TemporaryClusterError */
export const describeTasks = (ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskStatus[]> =>
  withQueue(ids, options, async (queue) => {
    const { tasks } = await findTasks(queue, ids, options);
    return statusesOf(queue.store, tasks);
  });

/** @throws TemporaryClusterError */
export const cancelTasks = (ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskCancellation[]> =>
  withQueue(ids, options, async (queue) => {
    const { ends } = await cancelNamed(queue, ids, options);
    return ends.map(({ task: { id, run }, end }) => ({ id, run, canceled: end.type === 'canceled' }));
  });

/** @throws TemporaryClusterError */
export const getTaskLogs = (ids: readonly string[], options: TaskQueryOptions = {}): Promise<TaskLog[]> =>
  withQueue(ids, options, async (queue) => {
    const { tasks } = await findTasks(queue, ids, options);
    return inParallel(tasks, async (task) => {
      const { id, run, state } = task;
      return { id, run, state, text: await readLog(queue.store, task), notes: await readNotes(queue.store, task) };
    });
  });

export const statusesOf = async (store: QueueStore, tasks: readonly TaskView[]): Promise<TaskStatus[]> =>
  (await withResults(store, tasks)).map((task) => statusOf(task, store.bucket));

const statusOf = (
  { id, run, state, lease, blocked, values, result, carriedFrom }: TaskWithResult,
  bucket: string,
): TaskStatus => ({
  id,
  run,
  state,
  exitCode: lease?.attempts.at(-1)?.exitCode ?? null,
  output: withoutDiscardedLine(lease?.tail ?? ''),
  outputUri: outputUriOf(bucket, lease),
  ...(values && { values }),
  ...(result !== null && { result }),
  ...(carriedFrom !== undefined && { carriedFrom }),
  ...(blocked === undefined ? {} : { blocked: { after: blocked.after, by: blocked.obstacle?.id ?? null } }),
});

/** @throws TemporaryClusterError */
export async function withQueue<T>(
  ids: readonly string[],
  options: TaskQueryOptions,
  use: (queue: TaskQueue, session: Session) => Promise<T>,
): Promise<T> {
  checkAws(options);
  if (!Array.isArray(ids) || !ids.every((id) => typeof id === 'string')) {
    throw new TemporaryClusterError('OPTION', "The IDs of the tasks must be a list of strings, such as ['train-7'].");
  }
  return withSession(options, async (session) => {
    const cluster = await openCluster(options, session, { needsSize: false });
    return use({ cluster: cluster.name, ...(await cluster.tasks()) }, session);
  });
}
