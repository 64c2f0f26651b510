/**
 * Evacuates the tasks when this node drains or stops. `planEvacuation` in core/placement decides for each running task
 * what the remaining time allows:
 *
 *     finish     Let the task run, because it should complete in time.
 *     full       Stop the task, and upload its final state.
 *     partial    Upload its latest marked state while it keeps running.
 *     restart    Stop the task. It will resume elsewhere from its last checkpoint.
 *
 * The plan is recomputed at least once a second, because sizes, rates, and deadlines change, but a stop or an upload
 * that has begun is never undone. stop-times.ts limits the time for each step. Once a program has exited, handoff.ts
 * saves its final state and passes the task on.
 */

import { mustExist } from '../../../invariant.ts';
import { type EvacuatedTask, planEvacuation, settleMsOf } from '../../../placement/evacuate.ts';
import { after, type MonoMs } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import { committedWorkMs } from '../../queue/leases.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { isHolder } from '../running/lease-writes.ts';
import { currentWait, isProgramActive, remainingWorkMs, stopProgram, workDoneMs } from '../running/program.ts';
import { beginSave, maySave, uploadDeadlineMs } from '../running/saves.ts';
import type { TaskEvacuation } from '../running/task-state.ts';
import type { Drain } from '../state.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { offerTasks } from './handoff.ts';
import { type StopTimes, saveTimeoutMs, stopTimes, uploadBudgetMs } from './stop-times.ts';

/** The upload rate to assume before the first measurement. Even the slowest root volume is a little faster. */
export const ASSUMED_BYTES_PER_SECOND = 100_000_000;
const REPLAN_INTERVAL_MS = SECOND_MS;

/** Starts a drain, or brings the deadline of the current one forward. */
export function beginEvacuation(
  state: Writable<'drain' | 'handoff' | 'tasks'>,
  deadlineMs: MonoMs,
  cause: string,
): void {
  const current = state.drain;
  const isLoss = cause === 'interruption' || current?.isLoss === true;
  if (current !== null) current.isLoss = isLoss;
  // The node's `stop` event repeats the drain's deadline, give or take a delay. The tolerance keeps that from counting
  // as a new deadline.
  if (current !== null && current.deadlineMs <= deadlineMs + current.settleMs / 4) return;
  const remainingMs = deadlineMs - state.nowMs;
  log(state, 'info', 'tasks-leaving', { cause, leftMs: remainingMs, tasks: state.tasks.size });
  const drain: Drain = {
    startedMs: state.nowMs,
    deadlineMs,
    settleMs: settleMsOf(remainingMs),
    cause: current?.cause ?? cause,
    isLoss,
    nextPlanMs: state.nowMs,
  };
  state.drain = drain;
  state.reservations.clear();
  // Programs that are already stopping may have been given more time than is now left.
  for (const task of state.tasks.values()) {
    if (task.stopReason === null) continue;
    const { killMs } = stopDeadlines(state, task, drain);
    const halfWindowMs = (windowEndMs(drain) - state.nowMs) / 2;
    stopProgram(state, task, 'drain', Math.max(killMs - state.nowMs, halfWindowMs));
  }
}

/** Has the plan recomputed in this step, because one of its inputs has changed. Outside a drain, it does nothing. */
export function requestReplan(state: Writable<'drain'>): void {
  if (state.drain !== null) state.drain.nextPlanMs = state.nowMs;
}

export function reconcileDrain(state: Writable<'drain' | 'tasks'>): void {
  const { drain } = state;
  if (drain === null || state.tasks.size === 0) return;
  if (!scheduleIfFuture(state, drain.nextPlanMs)) {
    drain.nextPlanMs = after(state.nowMs, REPLAN_INTERVAL_MS);
    scheduleIfFuture(state, drain.nextPlanMs);
    updatePlan(state, drain);
    offerTasks(state, drain);
  }
  for (const task of state.tasks.values()) evacuateTask(state, task, drain);
}

/** Returns the end of the time that is available for stopping programs and uploading their state. */
const windowEndMs = ({ deadlineMs, settleMs }: Drain): MonoMs => after(deadlineMs, -settleMs);

function updatePlan(state: Writable<'tasks'>, drain: Drain): void {
  const running = [...state.tasks.values()].filter((task) => task.program === 'running' && task.stopReason === null);
  if (running.length === 0) return;
  const decisions = planEvacuation(
    running.map((task) => describeForPlanner(state, task, drain)),
    {
      leftMs: drain.deadlineMs - state.nowMs,
      settleMs: drain.settleMs,
      bytesPerSecond: state.bytesPerSecond ?? ASSUMED_BYTES_PER_SECOND,
      stopTimeoutMs: Math.max(...running.map((task) => task.spec.stopTimeoutMs)),
    },
  );
  for (const { task: key, kind, startMs, stopByMs } of decisions) {
    const task = state.tasks.get(key);
    if (!mustExist(task, 'An evacuation plan covers only tasks on this node.')) continue;
    task.evacuation = { kind, startMs: after(state.nowMs, startMs), stopByMs: after(state.nowMs, stopByMs) };
  }
}

function describeForPlanner(state: ReadonlyState, task: ReadonlyTask, drain: Drain): EvacuatedTask {
  const doneMs = workDoneMs(task, state.nowMs);
  const { size, markerMs, isMarkerSaved } = task.saves;
  // A drain makes the host measure the folder. Until the result arrives, the last checkpoint is the best guess.
  const assumedBytes = lastCheckpointBytes(task);
  return {
    task: task.key,
    bytes: size?.bytes ?? assumedBytes,
    changedBytes: size?.changedBytes ?? assumedBytes,
    sinceSavedMs: Math.max(0, doneMs - committedWorkMs(task.leaseState.lease, task.spec)),
    doneMs,
    leftMs: timeToFinishMs(state, task, drain),
    committed: markerMs !== null && !isMarkerSaved,
    canSave: task.spec.checkpoint !== null && isHolder(state, task),
  };
}

const lastCheckpointBytes = (task: ReadonlyTask): number =>
  (task.leaseState.lease?.checkpoint ?? task.spec.resume)?.bytes ?? 0;

/**
 * Returns the task's remaining computing time if it may try to finish during the drain, or else null. The time is only
 * an estimate, so a task with checkpoints may try only if it could still save its state afterwards.
 */
function timeToFinishMs(state: ReadonlyState, task: ReadonlyTask, drain: Drain): number | null {
  const remainingMs = remainingWorkMs(task, state.nowMs);
  if (remainingMs === null || !maySave(task)) return remainingMs;
  const finishesInTime = after(state.nowMs, remainingMs) <= stopDeadlines(state, task, drain).terminateMs;
  return finishesInTime && task.notification === null ? remainingMs : null;
}

/** Returns the latest times for the task's SIGTERM and SIGKILL, on this node's clock. */
function stopDeadlines(state: ReadonlyState, task: ReadonlyTask, drain: Drain): Record<keyof StopTimes, MonoMs> {
  const windowMs = windowEndMs(drain) - drain.startedMs;
  const estimateMs = (SECOND_MS * expectedUploadBytes(state)) / (state.bytesPerSecond ?? ASSUMED_BYTES_PER_SECOND);
  const uploadMs = uploadBudgetMs(windowMs, estimateMs, state.bytesPerSecond !== null);
  const { terminateMs, killMs } = stopTimes(windowMs, uploadMs, task.spec.stopTimeoutMs);
  return { terminateMs: after(drain.startedMs, terminateMs), killMs: after(drain.startedMs, killMs) };
}

/** Estimates how much all tasks on this node still have to upload, since they share its bandwidth. */
function expectedUploadBytes(state: ReadonlyState): number {
  let bytes = 0;
  for (const task of state.tasks.values()) {
    const { size, lastUploadedBytes } = task.saves;
    // A program that has yet to write its final state will probably write as much as it did last time.
    const upcomingBytes = isProgramActive(task) ? (lastUploadedBytes ?? lastCheckpointBytes(task)) : 0;
    bytes += Math.max(size?.changedBytes ?? 0, upcomingBytes);
  }
  return bytes;
}

/** Carries out the next step of the plan for one task, if that step is due. */
function evacuateTask(state: Writable<'tasks'>, task: WritableTask<'program' | 'saves'>, drain: Drain): void {
  if (!isProgramActive(task) || task.stopReason !== null) return;
  if (task.program === 'starting') {
    // The program has done no work yet, so nothing is lost if it starts elsewhere instead.
    stopProgram(state, task, 'drain', Math.min(task.spec.stopTimeoutMs, windowEndMs(drain) - state.nowMs));
    return;
  }
  if (currentWait(task) !== undefined) {
    // Nothing can be saved without S3, so the program runs on for as long as S3 could still return in time.
    const { terminateMs, killMs } = stopDeadlines(state, task, drain);
    if (!scheduleIfFuture(state, terminateMs)) stopProgram(state, task, 'drain', killMs - state.nowMs);
    return;
  }
  const { evacuation } = task;
  // A program that has only just started gets its plan within a second.
  if (evacuation === null || evacuation.kind === 'finish') return;
  notifyOnce(state, task, drain);
  if (evacuation.kind === 'partial') saveMarkedStateIfDue(state, task, drain, evacuation);
  else stopIfDue(state, task, drain, evacuation);
}

/** Tells the program about the drain if the task has asked for that, so that it can save before SIGTERM. */
function notifyOnce(state: Writable<'tasks'>, task: WritableTask<'program'>, drain: Drain): void {
  const { checkpoint } = task.spec;
  if (checkpoint === null || checkpoint.notify.by === 'none' || task.notification !== null) return;
  task.notification = { atMs: state.nowMs, isDelivered: true };
  const deadlineMs = after(state.wallMs, drain.deadlineMs - state.nowMs);
  emit(state, { type: 'notify-task', ...executionId(task), deadlineMs });
}

function saveMarkedStateIfDue(
  state: Writable<'tasks'>,
  task: WritableTask<'saves'>,
  drain: Drain,
  evacuation: TaskEvacuation,
): void {
  const { upload, uncommitted, isMarkerSaved, lastFailedMs } = task.saves;
  if (upload !== null || uncommitted !== null || isMarkerSaved) return;
  // Without a pause, an upload that fails at once would be retried in a tight loop.
  if (lastFailedMs !== null && after(lastFailedMs, state.timings.minSaveIntervalMs) > state.nowMs) return;
  if (scheduleIfFuture(state, evacuation.startMs)) return;
  log(state, 'info', 'task-evacuated', { task: task.key, kind: evacuation.kind });
  // The planned duration is only an estimate, a few milliseconds for a small state, so the upload gets all the time.
  beginSave(state, task, windowEndMs(drain));
}

function stopIfDue(
  state: Writable<'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  drain: Drain,
  evacuation: TaskEvacuation,
): void {
  const { spec, notification, saves } = task;
  const { terminateMs, killMs } = stopDeadlines(state, task, drain);
  // A task that has saved is stopped at once, because any further work would be lost. One that was notified gets time
  // to save, and any other runs until its turn in the plan.
  if (!hasMarkedSinceNotification(task)) {
    const stopMs = notification?.isDelivered === true ? terminateMs : evacuation.startMs;
    if (scheduleIfFuture(state, stopMs)) return;
  }
  log(state, 'info', 'task-evacuated', { task: task.key, kind: evacuation.kind });
  const signalTimeoutMs = spec.checkpoint === null ? spec.stopTimeoutMs : saveTimeoutMs(spec.stopTimeoutMs);
  // The stop timeout is about the program, and says nothing about the time that its image needs.
  const timeoutMs = spec.suspend === true ? Number.POSITIVE_INFINITY : signalTimeoutMs;
  // A very large upload can push `killMs` into the past. The program then still gets the time that the plan gives it.
  const exitByMs = Math.min(windowEndMs(drain), Math.max(killMs, evacuation.stopByMs));
  stopProgram(state, task, 'drain', Math.min(timeoutMs, exitByMs - state.nowMs));
  // A training can take seconds to free its memory and end its ranks. Its last state need not wait for that.
  const canUpload =
    saves.upload === null && saves.uncommitted === null && !saves.isMarkerSaved && isHolder(state, task);
  if (saves.wasDue && hasMarkedSinceNotification(task) && canUpload) beginSave(state, task, uploadDeadlineMs(drain));
}

const hasMarkedSinceNotification = ({ notification, saves }: ReadonlyTask): boolean =>
  notification !== null && saves.markerMs !== null && saves.markerMs > notification.atMs;
