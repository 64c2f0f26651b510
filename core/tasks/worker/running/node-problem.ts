/**
 * A circuit breaker for a node that cannot start tasks, for example because its disk is full. Such a node always has
 * free resources, so it would keep claiming tasks and failing them.
 *
 * After several different tasks have failed to start, the node reports itself unhealthy and pauses its claims. After
 * the pause, it claims one task at a time as a probe. A successful start ends the problem, and another failure begins a
 * pause that is twice as long. If the node finds no task to probe with, it reports itself healthy again, because an
 * unhealthy node blocks scale-in.
 */

import { after, NEVER } from '../../../time.ts';
import type { ReadonlyState, ReadonlyTask, Writable } from '../access.ts';
import { emit, log, scheduleIfFuture } from '../step.ts';
import { failureBackoffMs } from '../timings.ts';

/** With fewer failed tasks than this, the tasks themselves may be the cause, for example by overloading Docker. */
const FAILED_TASKS_BEFORE_PAUSE = 3;

/** Records that a task has failed because of this node, and pauses the claims if enough tasks have. */
export function recordNodeProblem(state: Writable<'tasks'>, task: ReadonlyTask): void {
  const previous = state.nodeProblem;
  // This task was claimed before the pause began, so its failure is nothing new.
  if (previous?.isPaused === true) return;
  const failedTasks = [...new Set([...(previous?.failedTasks ?? []), task.key])].slice(0, FAILED_TASKS_BEFORE_PAUSE);
  const { kind } = task.spec.work;
  const pauses = previous?.pauses ?? 0;
  if (failedTasks.length < FAILED_TASKS_BEFORE_PAUSE) {
    state.nodeProblem = { failedTasks, kind, pauses, isPaused: false, untilMs: NEVER };
    return;
  }
  const pauseMs = failureBackoffMs(state.timings, pauses + 1);
  state.nodeProblem = { failedTasks, kind, pauses: pauses + 1, isPaused: true, untilMs: after(state.nowMs, pauseMs) };
  log(state, 'error', 'claims-paused', { problem: task.exit?.problem ?? null, pauseMs });
  emit(state, { type: 'health', health: 'unhealthy' });
}

/** Ends a pause when its time is up, and later reports the node healthy if it has found nothing to probe with. */
export function reconcileNodeProblem(state: Writable<'queue' | 'tasks'>): void {
  const { nodeProblem, timings } = state;
  if (nodeProblem === null || (!nodeProblem.isPaused && isStartingTask(state))) return;
  if (scheduleIfFuture(state, nodeProblem.untilMs)) return;
  if (nodeProblem.isPaused) {
    const untilMs = after(state.nowMs, timings.maxQueueAgeMs);
    scheduleIfFuture(state, untilMs);
    state.nodeProblem = { ...nodeProblem, isPaused: false, untilMs };
    state.queue.needsSelection = true;
  } else {
    state.nodeProblem = { ...nodeProblem, untilMs: NEVER };
    emit(state, { type: 'health', health: 'healthy' });
  }
}

/**
 * Ends the problem after a successful start. Only a task of the kind that failed proves anything, because processes
 * still start when Docker is broken.
 */
export function clearNodeProblem(state: Writable<'queue' | 'tasks'>, started: ReadonlyTask): void {
  if (state.nodeProblem?.kind !== started.spec.work.kind) return;
  state.nodeProblem = null;
  state.queue.needsSelection = true;
  emit(state, { type: 'health', health: 'healthy' });
}

/** Returns how many of its free slots the node may fill: none during a pause, and one at a time after it. */
export function allowedSlots(state: ReadonlyState, freeSlots: number): number {
  const { nodeProblem } = state;
  if (nodeProblem === null || nodeProblem.pauses === 0) return freeSlots;
  return nodeProblem.isPaused || isStartingTask(state) ? 0 : Math.min(freeSlots, 1);
}

const isStartingTask = ({ tasks }: ReadonlyState): boolean =>
  [...tasks.values()].some(({ program }) => program === 'none' || program === 'starting');
