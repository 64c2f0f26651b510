/** Starts and stops a task's program, tracks its computing time, and interprets its exit. */

import { invariant } from '../../../invariant.ts';
import { after, type MonoMs, NEVER } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import type { CopiedLease } from '../../continuation/carried.ts';
import { isQuietState } from '../../queue/checkpoints/checkpoint-states.ts';
import { type AttemptEnd, committedWorkMs, inheritedWorkMs, truncateTail } from '../../queue/leases.ts';
import { quotable } from '../../queue/reports/excerpt.ts';
import type { CheckpointRef, Lease } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import type { WorkerEvent } from '../port.ts';
import { addCachedData, cacheableFolders } from '../queue/cached-data.ts';
import { emit, executionId, log } from '../step.ts';
import { hasValidLease } from './lease-writes.ts';
import { clearNodeProblem, recordNodeProblem } from './node-problem.ts';
import { stopsWithImage } from './suspend.ts';
import type { OutageWait, ProgramExit, StopReason } from './task-state.ts';

/** The agent's timer for SIGKILL can fire slightly early by the worker's clock. */
const KILL_TIMER_TOLERANCE_MS = 50;
/** Docker reports SIGKILL as this exit code. */
const SIGKILL_EXIT_CODE = 137;
/** A pause makes timeouts expire and connections close. A program usually notices that within this time after it. */
const AFTER_OUTAGE_MS = 2 * MINUTE_MS;

/** Asks the host to run the task's program, from the given checkpoint or from scratch. */
export function startProgram(
  state: Writable<'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  restore: CheckpointRef | null,
): void {
  invariant(task.program === 'none', 'An execution starts its program only once.');
  invariant(
    task.incoming !== null || hasValidLease(state, task),
    'A program starts only under a valid lease or in a handoff.',
  );
  task.program = 'starting';
  task.restoredFrom = restore;
  task.saves.progress = restore?.progress ?? null;
  log(state, 'info', 'task-run', {
    ...executionId(task),
    restore: restore?.manifest ?? null,
    fallback: restore !== null && isQuietState(restore),
  });
  const { spec, fencingToken, devices } = task;
  emit(state, { type: 'run-task', spec, fencingToken, restore, ...(devices.length === 0 ? {} : { devices }) });
}

/**
 * Asks the host to send SIGTERM now and SIGKILL after the timeout. It is safe to call this repeatedly: the first reason
 * is kept, and a later call can only bring SIGKILL forward.
 */
export function stopProgram(
  state: Writable<'tasks'>,
  task: WritableTask<'program'>,
  reason: StopReason,
  timeoutMs: number,
): void {
  task.stopReason ??= reason;
  if (!isProgramActive(task)) return;
  endWait(state, task);
  const graceMs = Math.max(0, Math.floor(timeoutMs));
  const killMs = after(state.nowMs, graceMs);
  if (task.termination !== null && task.termination.killMs <= killMs) return;
  task.termination = { atMs: task.termination?.atMs ?? state.nowMs, killMs };
  const suspends = stopsWithImage(task);
  emit(state, { type: 'stop-task', ...executionId(task), timeoutMs: graceMs, ...(suspends && { suspends }) });
}

/** Removes a task from this node, which frees its resources for another claim. Its folder stays only for a rescue. */
export function removeTask(state: Writable<'queue' | 'tasks'>, task: ReadonlyTask, isRescued = false): void {
  invariant(!isProgramActive(task), 'A task leaves the node only when its program is not running.');
  invariant(state.tasks.get(task.key) === task, 'A task leaves the node only once.');
  if (task.program !== 'none' && !isRescued) emit(state, { type: 'drop-task', ...executionId(task) });
  state.tasks.delete(task.key);
  state.queue.needsSelection = true;
}

/** Checks whether the task's program is starting or running. */
export const isProgramActive = ({ program }: ReadonlyTask): boolean => program === 'starting' || program === 'running';

/** Returns the wait for S3 that the task is in, if any: see outlast.ts. */
export const currentWait = ({ waits }: ReadonlyTask): OutageWait | undefined =>
  waits.findLast(({ untilMs }) => untilMs === NEVER);

function endWait(state: Writable<'tasks'>, task: ReadonlyTask): void {
  const wait = currentWait(task);
  if (wait !== undefined) wait.untilMs = state.nowMs;
}

/** Returns the task's computing time up to `atMs`, with that of the checkpoint that it resumed from. */
export function workDoneMs(task: ReadonlyTask, atMs: MonoMs): number {
  const restoredMs = task.restoredFrom?.doneMs ?? 0;
  const { startedMs } = task;
  if (startedMs === null) return restoredMs;
  const untilMs = task.exit === null ? atMs : Math.min(atMs, task.exit.atMs);
  return restoredMs + Math.max(0, untilMs - startedMs);
}

/**
 * Estimates the remaining computing time from the progress that the task reports, or else from the duration that its
 * submitter expects. Returns null if neither is known.
 */
export function remainingWorkMs(task: ReadonlyTask, atMs: MonoMs): number | null {
  const doneMs = workDoneMs(task, atMs);
  const { progress } = task.saves;
  if (progress !== null && progress > 0 && doneMs > 0) return Math.round((doneMs * (1 - progress)) / progress);
  return task.spec.expectedMs === null ? null : task.spec.expectedMs - doneMs;
}

/** Returns when a checkpoint interval that starts now would end, or {@link NEVER} if the task has no interval. */
export function nextPeriodicSaveMs(state: ReadonlyState, task: ReadonlyTask): MonoMs {
  const intervalMs = task.spec.checkpoint?.intervalMs ?? null;
  return intervalMs === null ? NEVER : after(state.nowMs, intervalMs);
}

export function handleProgramStarted(
  state: Writable<'gossip' | 'queue' | 'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  { origin, restart, start }: WorkerEvent & { readonly type: 'task-started' },
): void {
  // The event is a duplicate, or it arrived after the program's exit.
  if (task.program !== 'starting') return;
  task.program = 'running';
  task.startedMs = state.nowMs;
  task.origin = origin ?? null;
  if (start !== undefined) task.start = start;
  if (restart !== undefined) {
    task.abandonedImage = task.restoredFrom;
    task.restoredFrom = restart.from;
    task.restartReason = restart.reason;
  }
  // Inherited work that the task has given up is no longer in its checkpoints. It would extend the time limit.
  const restoredMs = task.restoredFrom?.doneMs ?? 0;
  if (restoredMs < (task.inheritedMs ?? inheritedWorkMs(task.leaseState.lease, task.spec)))
    task.inheritedMs = restoredMs;
  // The previous execution has noted why the task starts over. People read the newest log first, so it is repeated.
  const { end, restartReason } = task.leaseState.lease?.attempts.at(-2) ?? {};
  if (end === 'failed' && restartReason !== undefined && task.restoredFrom === null) {
    emit(state, { type: 'note-task', ...executionId(task), text: restartReason });
  }
  task.saves.dueMs = nextPeriodicSaveMs(state, task);
  state.cachedData = addCachedData(state.cachedData, cacheableFolders(task.spec));
  clearNodeProblem(state, task);
}

export function handleProgramEnded(
  state: Writable<'tasks'>,
  task: WritableTask<'program'>,
  event: WorkerEvent & { readonly type: 'task-ended' },
): void {
  // The event is a duplicate.
  if (!isProgramActive(task)) return;
  const { exitCode, signal, problem, isNodeProblem = false, cause, changedFile, isOfSetup, installer } = event;
  const tail = truncateTail(problem === null ? event.tail : `${event.tail}${problem}\n`);
  task.program = 'ended';
  if (event.usage !== undefined) task.usage = event.usage;
  const output = { tail, printed: quotable(event.tail, event.maskedTail), hasLongLog: event.longLog };
  const findings = {
    ...(cause && { cause }),
    ...(changedFile && { changedFile }),
    ...(event.unsetVariables && { unsetVariables: event.unsetVariables }),
    ...(isOfSetup && { isOfSetup }),
    ...(installer && { installer }),
  };
  task.exit = { atMs: state.nowMs, exitCode, signal, problem, isNodeProblem, findings, ...output };
  if (event.resultFile !== undefined) task.exit = { ...task.exit, resultFile: event.resultFile };
  if (event.missingProgram !== undefined) task.exit = { ...task.exit, missingProgram: event.missingProgram };
  if (event.isPermanent === true) task.exit = { ...task.exit, isPermanent: true };
  if (event.hasState === true) task.exit = { ...task.exit, hasState: true };
  if (event.skippedSave !== undefined) task.exit = { ...task.exit, skippedSave: event.skippedSave };
  if (event.hasOtherFiles === true) task.exit = { ...task.exit, hasOtherFiles: true };
  // A program that succeeds while its stop waits for an image has done all of its work.
  if (event.endedByItself === true && exitCode === 0 && stopsWithImage(task)) task.stopReason = null;
  // Many programs react to a notification by saving and exiting, some with code 0. That does not mean they are done.
  if (task.notification?.isDelivered || task.notification?.mayHaveArrived) task.stopReason ??= 'drain';
  endWait(state, task);
  const isFailure = exitCode !== 0 && task.stopReason === null && event.isPermanent !== true;
  const followsOutage = task.waits.some(({ untilMs }) => state.nowMs - untilMs < AFTER_OUTAGE_MS);
  if (isFailure && followsOutage) task.exit = { ...task.exit, followsOutage };
  if (task.stopReason === 'drain') logDrainReaction(state, task, task.exit);
  if (isNodeProblem && task.stopReason === null) recordNodeProblem(state, task);
}

export function handleCarried(state: Writable<'tasks'>, task: WritableTask<'program'>, copy: CopiedLease): void {
  // The event is a duplicate.
  if (!isProgramActive(task)) return;
  task.program = 'ended';
  task.copy = copy;
  task.exit = {
    atMs: state.nowMs,
    exitCode: 0,
    signal: null,
    problem: null,
    isNodeProblem: false,
    tail: '',
    printed: quotable(''),
    hasLongLog: false,
  };
}

/** Logs how a program reacted to a drain. Rehearsals read this line to judge the task. */
function logDrainReaction(state: ReadonlyState, task: ReadonlyTask, { atMs, exitCode, signal }: ProgramExit): void {
  const { notification, termination, saves } = task;
  const notified = notification?.isDelivered === true;
  const askedToStopMs = notified ? notification.atMs : termination?.atMs;
  if (task.startedMs === null || askedToStopMs === undefined) return;
  const markedMs = saves.markerMs !== null && saves.markerMs >= askedToStopMs ? saves.markerMs : null;
  const ranOutOfTime = termination !== null && atMs >= termination.killMs - KILL_TIMER_TOLERANCE_MS;
  log(state, 'info', 'task-stopped', {
    ...executionId(task),
    notified,
    marked: markedMs !== null,
    saveMs: Math.round((markedMs ?? atMs) - askedToStopMs),
    terminatedAfterMs: termination === null ? null : Math.round(termination.atMs - askedToStopMs),
    allowedMs: termination === null ? null : Math.round(termination.killMs - askedToStopMs),
    killed: ranOutOfTime && (signal === 'SIGKILL' || exitCode === SIGKILL_EXIT_CODE),
    exitCode,
    signal,
  });
}

/**
 * Describes the end of this execution for the lease's history. Any work beyond the lease's checkpoint is recorded as
 * work that the next execution must redo.
 */
export function describeAttemptEnd(
  state: ReadonlyState,
  task: ReadonlyTask,
  lease: Pick<Lease, 'checkpoint'>,
  end: AttemptEnd['end'],
): AttemptEnd {
  // Until its first image, an execution that has started over has saved nothing of its own work.
  const isAbandoned = task.abandonedImage != null && task.abandonedImage.manifest === lease.checkpoint?.manifest;
  const savedMs = isAbandoned ? (task.restoredFrom?.doneMs ?? 0) : committedWorkMs(lease, task.spec);
  const redoneMs = Math.max(0, Math.round(workDoneMs(task, state.nowMs) - savedMs));
  return { end, exitCode: task.exit?.exitCode ?? null, redoneMs };
}

/**
 * Classifies an execution that is over. Once the worker has asked a program to stop, exit code 0 means only that the
 * program shut down cleanly, not that the task is done.
 */
export function executionOutcome({ exit, stopReason, output }: ReadonlyTask): 'done' | 'failed' | 'interrupted' {
  if (stopReason === 'time-limit') return 'failed';
  if (exit === null || stopReason !== null) return 'interrupted';
  return exit.exitCode === 0 && output !== 'failed' ? 'done' : 'failed';
}
