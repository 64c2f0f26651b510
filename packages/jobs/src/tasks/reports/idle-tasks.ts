/** Reads the warnings about tasks that may hang: see core/tasks/queue/reports/idleness.ts. */

import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { executionKey } from '@synkti/core/tasks/queue/keys';
import {
  IDLE_AFTER_MS,
  IDLE_LISTS,
  type IdleExecution,
  type Idleness,
  idleSpan,
  idleText,
  parseIdleList,
  RENEW_IDLE_LIST_MS,
} from '@synkti/core/tasks/queue/reports/idleness';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { countText, several } from '@synkti/core/text/format';

/** The node of a list that has missed this many renewals is gone. */
const MAX_MISSED_RENEWALS = 3;

/**
 * Returns the executions that nodes have recently reported as idle, newest reports first. It can include executions
 * that have ended.
 */
export async function readIdleExecutions(store: Pick<QueueStore, 'list' | 'get'>): Promise<readonly IdleExecution[]> {
  const { entries, nowMs } = await store.list(IDLE_LISTS);
  const recent = entries
    .filter(({ modifiedMs }) => nowMs - modifiedMs < MAX_MISSED_RENEWALS * RENEW_IDLE_LIST_MS)
    .sort((a, b) => b.modifiedMs - a.modifiedMs);
  const lists = await inParallel(recent, async ({ key }) => parseIdleList((await store.get(key))?.body ?? ''));
  return lists.flatMap((list) => (list.ok ? list.value : []));
}

/**
 * True if a task has run long enough to have a warning, so that a young execution needs no request. Half of the time is
 * enough, which leaves room for a node whose clock is wrong.
 */
export const mayBeIdle = ({ state, lease }: TaskView, nowMs: number): boolean =>
  state === 'running' && nowMs - (lease?.attempts.at(-1)?.startedMs ?? nowMs) >= IDLE_AFTER_MS / 2;

/** Sets the field `idle` of the tasks that have a warning now. */
export async function withIdleness<T extends TaskView>(
  store: Pick<QueueStore, 'list' | 'get'>,
  tasks: readonly T[],
  nowMs: number,
): Promise<readonly T[]> {
  if (!tasks.some((task) => mayBeIdle(task, nowMs))) return tasks;
  const found = new Map((await readIdleExecutions(store)).map((one) => [executionKey(one), one.idle]));
  return tasks.map((task) => {
    const idle = task.state === 'running' && task.lease !== null && found.get(executionKey(task.lease));
    return idle ? { ...task, idle } : task;
  });
}

export interface IdleTask extends Run {
  readonly idle?: Idleness | undefined;
}

export interface IdleWarning {
  readonly text: string;
  /** The name of the task that has been idle for the longest time. */
  readonly name: string;
}

const runName = (task: Run): string => (task.run === 1 ? task.id : taskKey(task));

/** Returns one warning for each kind, so that an array with many idle members stays readable. */
export function idleWarnings(tasks: readonly IdleTask[], nowMs: number): IdleWarning[] {
  const idle = tasks
    .flatMap((task) => (task.idle === undefined ? [] : { name: runName(task), ...task.idle }))
    .sort((a, b) => a.sinceMs - b.sinceMs);
  const firsts = idle.filter((one, index) => idle.findIndex(({ kind }) => kind === one.kind) === index);
  return firsts.map((first) => {
    const others = idle.filter((one) => one !== first && one.kind === first.kind).map(({ name }) => name);
    const count = countText(others.length, 'other task has', 'other tasks have');
    const more = others.length === 0 ? '' : ` ${count} this warning too: ${several(others, 3)}.`;
    return { name: first.name, text: `${idleText(`Task ${first.name}`, first, idleSpan(first, nowMs))}${more}` };
  });
}
