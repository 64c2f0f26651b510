/** Reads and cancels batch tasks from a program, like `synkti tasks list`, `cancel`, and `logs`. */

import { getHeapStatistics } from 'node:v8';
import { inParallel } from '@synkti/aws/parallel';
import { outputUriOf } from '@synkti/aws/tasks/output';
import { resultTextInRecord } from '@synkti/aws/tasks/result';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { openCluster, type Session } from '@synkti/client';
import { withoutNoteInLog } from '@synkti/core/stored/tasks/records';
import { cancelNamed, findTasks, type TaskQueue } from '@synkti/jobs';
import { readLog, readNotes, withResults } from '@synkti/jobs/reports';
import { TemporaryClusterError } from './error.ts';
import { checkAws, type TaskQueryOptions } from './options-aws.ts';
import type { TaskCancellation, TaskLog, TaskStatus } from './types.ts';
import { withSession } from './with-session.ts';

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

/** The rest of the heap must hold the next result while it is parsed. */
const MAX_HEAP_SHARE = 0.8;
const LEFT_OUT = 'the results of this list do not fit into memory. Ask for fewer tasks at a time';

function isHeapFull(): boolean {
  const heap = getHeapStatistics();
  return heap.used_heap_size > MAX_HEAP_SHARE * heap.heap_size_limit;
}

/** It leaves out long results that would end the caller's process for lack of memory. */
export async function statusesOf(
  store: QueueStore,
  tasks: readonly TaskView[],
  isFull = isHeapFull,
): Promise<TaskStatus[]> {
  const statuses: TaskStatus[] = [];
  for await (const task of withResults(store, tasks)) {
    const isLeftOut = task.result !== null && task.lease !== null && resultTextInRecord(task.lease).isCut && isFull();
    const result = isLeftOut ? null : (task.result?.toValue() ?? null);
    const resultProblem = isLeftOut ? LEFT_OUT : task.resultProblem;
    statuses.push({
      ...statusOf(task, store.bucket),
      ...(result !== null && { result }),
      ...(resultProblem && { resultProblem }),
    });
  }
  return statuses;
}

const statusOf = ({ id, run, state, lease, blocked, values, carriedFrom }: TaskView, bucket: string): TaskStatus => ({
  id,
  run,
  state,
  exitCode: lease?.attempts.at(-1)?.exitCode ?? null,
  output: withoutNoteInLog(lease?.tail ?? ''),
  outputUri: outputUriOf(bucket, lease),
  ...(values && { values }),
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
