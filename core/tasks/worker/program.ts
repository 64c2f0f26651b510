/** Starts and stops the program of a task, and interprets its end. */
import { after, type MonoMs, NEVER } from '../../time.js';
import { isQuietState } from '../queue/checkpoint-states.js';
import { type Closing, committedMs, lastOf } from '../queue/leases.js';
import type { CheckpointRef, Lease } from '../queue/task.js';
import { addCachedData, cachedDataOf } from './cached-data.js';
import { executionOf, log } from './calls.js';
import { handleNodeProblem, handleStart } from './node-problem.js';
import type { OriginFacts, WorkerEvent } from './port.js';
import type { Ended, Held, StopReason, WorkerState } from './state.js';

export function startProgram(state: WorkerState, held: Held, restore: CheckpointRef | null): void {
  held.program = 'starting';
  held.restored = restore;
  held.saves.progress = restore?.progress ?? null;
  log(state, 'info', 'task-run', {
    ...executionOf(held),
    restore: restore?.manifest ?? null,
    fallback: restore !== null && isQuietState(restore),
  });
  const { spec, fencingToken, devices } = held;
  state.emit({ type: 'run-task', spec, fencingToken, restore, ...(devices.length === 0 ? {} : { devices }) });
}

/** Sends SIGTERM once. SIGKILL follows after the timeout, or earlier if a later call says so. */
export function stopProgram(state: WorkerState, held: Held, reason: StopReason, timeoutMs: number): void {
  held.stop ??= reason;
  if (hasExited(held)) return;
  const graceMs = Math.max(0, Math.floor(timeoutMs));
  const killMs = after(state.nowMs, graceMs);
  if (held.termination !== null && held.termination.killMs <= killMs) return;
  held.termination = { atMs: held.termination?.atMs ?? state.nowMs, killMs };
  state.emit({ type: 'stop-task', ...executionOf(held), timeoutMs: graceMs });
}

/** Removes a task from this node. */
export function drop(state: WorkerState, held: Held): void {
  if (held.program !== 'none') state.emit({ type: 'drop-task', ...executionOf(held) });
  state.held.delete(held.key);
  state.queue.changed = true;
}

/** Checks that no process of the task runs on this node. */
export const hasExited = (held: Held): boolean => held.program === 'none' || held.program === 'ended';

/** Returns the computing time of all executions up to `atMs`. */
export function doneMs(held: Held, atMs: MonoMs): number {
  const baseMs = held.restored?.doneMs ?? 0;
  if (held.startedMs === null) return baseMs;
  const until = held.ended === null ? atMs : Math.min(atMs, held.ended.atMs);
  return baseMs + Math.max(0, until - held.startedMs);
}

/** Returns the remaining computing time, from the owner's estimate or the task's own progress. Null: unknown. */
export function leftMs(held: Held, atMs: MonoMs): number | null {
  const done = doneMs(held, atMs);
  const { progress } = held.saves;
  if (progress !== null && progress > 0 && done > 0) return Math.round((done * (1 - progress)) / progress);
  return held.spec.expectedMs === null ? null : held.spec.expectedMs - done;
}

export function afterStarted(state: WorkerState, held: Held, origin: OriginFacts | null): void {
  if (held.program !== 'starting') return;
  held.origin = origin;
  held.program = 'running';
  handleStart(state, held);
  held.startedMs = state.nowMs;
  state.cachedData = addCachedData(state.cachedData, cachedDataOf(held.spec));
  held.saves.dueMs = nextSaveMs(state, held);
}

/** Returns the end of the interval between two checkpoints that starts now. */
export function nextSaveMs(state: WorkerState, held: Held): MonoMs {
  const intervalMs = held.spec.checkpoint?.intervalMs ?? null;
  return intervalMs === null ? NEVER : after(state.nowMs, intervalMs);
}

export function afterEnded(state: WorkerState, held: Held, event: WorkerEvent & { readonly type: 'task-ended' }): void {
  if (hasExited(held)) return;
  const { exitCode, signal, problem, isNodeProblem = false, longLog } = event;
  const reason = problem === null ? '' : `${problem}\n`;
  held.program = 'ended';
  const tail = lastOf(`${event.tail}${reason}`);
  held.ended = { atMs: state.nowMs, exitCode, signal, problem, isNodeProblem, tail, longLog };
  // Many programs exit when they have saved their state after the notification, some of them with code 0.
  if (held.notification?.isDelivered === true) held.stop ??= 'leaving';
  if (held.stop === 'leaving') logStop(state, held, held.ended);
  if (isNodeProblem && held.stop === null) handleNodeProblem(state, held);
}

/** Tells how a task reacted to a drain. Rehearsals judge it by this line. */
function logStop(state: WorkerState, held: Held, { atMs, exitCode, signal }: Ended): void {
  const { notification, termination, saves } = held;
  const notified = notification?.isDelivered === true;
  const askedMs = notified ? notification.atMs : termination?.atMs;
  if (held.startedMs === null || askedMs === undefined) return;
  const markedMs = saves.markerMs !== null && saves.markerMs >= askedMs ? saves.markerMs : null;
  log(state, 'info', 'task-stopped', {
    ...executionOf(held),
    notified,
    marked: markedMs !== null,
    saveMs: Math.round((markedMs ?? atMs) - askedMs),
    terminatedAfterMs: termination === null ? null : Math.round(termination.atMs - askedMs),
    allowedMs: termination === null ? null : Math.round(termination.killMs - askedMs),
    // The agent's timer can be a few ms ahead of this clock. Docker reports SIGKILL as exit code 137.
    killed: termination !== null && atMs >= termination.killMs - 50 && (signal === 'SIGKILL' || exitCode === 137),
    exitCode,
    signal,
  });
}

/** Describes the end of an execution for the lease, which has this checkpoint. */
export function closingOf(
  state: WorkerState,
  held: Held,
  lease: Pick<Lease, 'checkpoint'>,
  end: Closing['end'],
): Closing {
  // Fractions of a ms count as zero. A task that never started has no work to repeat.
  const redoneMs = Math.max(0, Math.round(doneMs(held, state.nowMs) - committedMs(lease, held.spec)));
  return { end, exitCode: held.ended?.exitCode ?? null, redoneMs };
}

/** Interprets the exit of a program. After a request to stop, exit code 0 means that the task saved its state. */
export function howItEnded(held: Held): 'done' | 'failed' | 'interrupted' {
  const { ended } = held;
  if (held.stop === 'time-limit') return 'failed';
  if (ended === null || held.stop !== null) return 'interrupted';
  return ended.exitCode === 0 && held.output !== 'failed' ? 'done' : 'failed';
}
