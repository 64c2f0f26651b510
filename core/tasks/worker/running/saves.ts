/**
 * Decides when to save a task's checkpoint folder: at the task's interval, after the task replaces its checkpoint
 * marker, and during a drain (drain.ts). A save has three steps:
 *
 *     upload     The host copies the folder to S3. The result is the task's `uncommitted` checkpoint.
 *     commit     holding.ts writes that checkpoint to the lease. Only now would another execution resume from it.
 *     prune      The host deletes older checkpoints.
 */

import { invariant } from '../../../invariant.ts';
import { after, earliest, type MonoMs, NEVER, wallMs } from '../../../time.ts';
import { HOUR_MS } from '../../../units.ts';
import type { SaveProblem } from '../../queue/checkpoints/slow-save.ts';
import { hasAutomaticCheckpoints } from '../../queue/files/task-folders.ts';
import { manifestKey } from '../../queue/keys.ts';
import { withCheckpoint } from '../../queue/reports/attempt-extras.ts';
import type { CheckpointRef, Lease } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import type { WorkerEvent } from '../port.ts';
import type { Drain } from '../state.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { isHolder } from './lease-writes.ts';
import { explainSlowSave, giveUpLastState, whyOutOfTime } from './lost-state.ts';
import { currentWait, executionOutcome, nextPeriodicSaveMs, workDoneMs } from './program.ts';
import { cpuOfImage } from './suspend.ts';
import type { CheckpointUpload } from './task-state.ts';

/** How long an upload may take when the node is not draining. */
export const MAX_SAVE_MS = HOUR_MS;
/** The host enforces an upload's deadline. The worker waits this much longer before it gives up on the save itself. */
const HOST_GRACE_MS = 2_000;
/** A program that exits within this time after its last write is considered to have saved all of its work. */
const EXIT_TOLERANCE_MS = 1_000;
/** Without a pause, a final save that fails at once would be repeated in a tight loop. */
const FINAL_RETRY_MS = 1_000;

/** Times out an overdue upload, and starts the next regular save if it is due. */
export function reconcileSaves(state: Writable<'tasks'>, task: WritableTask<'program' | 'saves'>): void {
  const { saves } = task;
  if (saves.upload !== null && !scheduleIfFuture(state, after(saves.upload.deadlineMs, HOST_GRACE_MS))) {
    handleSaveFailed(state, task, { why: 'no response', isLate: true });
  }
  if (awaitsFinalSave(task) && isPastUploadDeadline(state)) giveUpLastState(state, task, whyOutOfTime(task));
  if (!canStartRegularSave(state, task) || scheduleIfFuture(state, saves.dueMs)) return;
  if (hasUnsavedState(task)) beginSave(state, task, after(state.nowMs, MAX_SAVE_MS));
  else saves.dueMs = NEVER;
}

const canStartRegularSave = (state: ReadonlyState, task: ReadonlyTask): boolean =>
  task.spec.checkpoint !== null &&
  task.program === 'running' &&
  task.stopReason === null &&
  currentWait(task) === undefined &&
  // A task that has been notified of a drain is busy writing its state, so a snapshot could catch it halfway.
  task.notification?.isDelivered !== true &&
  task.saves.upload === null &&
  task.saves.uncommitted === null &&
  isHolder(state, task);

/**
 * Checks whether the folder may hold a state that is worth saving. Once a task has used its marker, in this execution
 * or in an earlier one, only marked states count. Any other may be half written, and would replace a consistent one.
 */
export function hasUnsavedState({ spec, saves, origin, startedMs, output, exit, stopReason }: ReadonlyTask): boolean {
  if (spec.checkpoint === null || startedMs === null || saves.isFinalSaveOver) return false;
  // A program that has ended by itself has no image.
  if (spec.suspend === true && exit !== null && stopReason === null) return false;
  // A program that has succeeded has left a consistent folder, with or without a marker.
  if (output !== null) return true;
  return saves.markerMs === null ? origin?.isConfirmed !== true : !saves.isMarkerSaved;
}

/**
 * Checks whether a failed program has left a state that can be trusted. It may have crashed in the middle of a write,
 * unless the state is marked. One that was stopped at its time limit had the chance to save, and one whose output failed
 * has succeeded.
 */
export const hasConsistentState = ({ saves, stopReason, output, exit }: ReadonlyTask): boolean =>
  saves.markerMs !== null || exit?.hasState === true || stopReason === 'time-limit' || output !== null;

/** Checks whether the next execution needs a state of this one that is not in the bucket yet. */
function awaitsFinalSave(task: ReadonlyTask): boolean {
  if (task.program !== 'ended' || (task.saves.upload === null && !hasUnsavedState(task))) return false;
  const outcome = executionOutcome(task);
  return outcome === 'done' ? task.output === 'uploading' : outcome === 'interrupted' || hasConsistentState(task);
}

/** Returns when a draining node stops waiting for uploads, because it needs the remaining time to write its leases. */
export const uploadDeadlineMs = ({ deadlineMs, settleMs }: Drain): MonoMs => after(deadlineMs, -settleMs / 2);

/** Checks whether the node is draining and has reached that time. If the time lies ahead, schedules a wake-up. */
export const isPastUploadDeadline = (state: ReadonlyState): boolean =>
  state.drain !== null && !scheduleIfFuture(state, uploadDeadlineMs(state.drain));

/** Starts the save after the program's exit if that is due. Returns true once nothing is left to upload. */
export function saveAfterExit(state: Writable<'tasks'>, task: WritableTask<'saves'>, byMs: MonoMs): boolean {
  const { upload, lastFailedMs } = task.saves;
  if (upload !== null) return false;
  if (!hasUnsavedState(task)) return true;
  if (lastFailedMs === null || !scheduleIfFuture(state, after(lastFailedMs, FINAL_RETRY_MS)))
    beginSave(state, task, byMs);
  return false;
}

/** Asks the host to upload the checkpoint folder by `byMs`, or by the end of the drain if that is earlier. */
export function beginSave(state: Writable<'tasks'>, task: WritableTask<'saves'>, byMs: MonoMs): void {
  const { saves } = task;
  invariant(saves.upload === null, 'A task uploads one checkpoint at a time.');
  invariant(task.startedMs !== null, 'Only a program that has run has a state to save.');
  const seq = saves.nextSeq++;
  const isFinal = task.program === 'ended';
  const snapshotMs = isFinal || saves.markerMs === null ? state.nowMs : saves.markerMs;
  const deadlineMs = state.drain === null ? byMs : earliest(byMs, state.drain.deadlineMs);
  saves.upload = { seq, startedMs: state.nowMs, snapshotMs, deadlineMs, isFinal };
  scheduleIfFuture(state, after(deadlineMs, HOST_GRACE_MS));
  saves.isMarkerSaved = true;
  saves.lastStartedMs = state.nowMs;
  saves.dueMs = nextPeriodicSaveMs(state, task);
  emit(state, { type: 'save-task', ...executionId(task), seq, byMs: deadlineMs });
}

/**
 * Handles a new checkpoint marker by bringing the next save forward. Saves stay at least `minSaveIntervalMs` apart, and
 * a task that has an interval saves at most twice per interval. Otherwise a program that replaces its marker after each
 * small step would upload all the time.
 */
export function handleMarker(
  state: Writable<'tasks'>,
  task: WritableTask<'saves'>,
  { progress, wasDue }: WorkerEvent & { readonly type: 'task-marked' },
): void {
  const { saves } = task;
  saves.progress = progress ?? saves.progress;
  const { checkpoint } = task.spec;
  if (checkpoint === null) return;
  task.canSave = true;
  saves.markerMs = state.nowMs;
  saves.wasDue = wasDue;
  saves.isMarkerSaved = false;
  const spacingMs = Math.max(state.timings.minSaveIntervalMs, (checkpoint.intervalMs ?? 0) / 2);
  const previousMs = saves.lastStartedMs ?? (checkpoint.intervalMs === null ? null : task.startedMs);
  const allowedMs = previousMs === null ? state.nowMs : after(previousMs, Math.round(spacingMs));
  saves.dueMs = earliest(saves.dueMs, allowedMs);
}

/** Handles the copy of the checkpoint from which a continued task starts. It is committed like the task's first save. */
export function handleInherited(task: WritableTask<'program' | 'saves'>, checkpoint: CheckpointRef): void {
  // The event is a duplicate.
  if (task.program !== 'starting' || task.restoredFrom !== null) return;
  task.restoredFrom = checkpoint;
  task.inheritedMs = checkpoint.doneMs;
  task.saves.uncommitted = checkpoint;
  task.saves.progress = checkpoint.progress;
  // The copy has used the first number, so a save with that number would overwrite its manifest.
  task.saves.nextSeq++;
}

/** Handles a finished upload, whose checkpoint is now ready to be committed. */
export function handleSaved(
  state: Writable<'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  event: WorkerEvent & { readonly type: 'saved' },
): void {
  const { checkpoint, stateDoneMs, sentBytes = null, whyOutdated } = event;
  const { saves } = task;
  const { upload } = saves;
  // The worker may already have given up on the upload that this event reports.
  if (upload === null || checkpoint.seq !== upload.seq || checkpoint.fencingToken !== task.fencingToken) return;
  if (checkpoint.manifest !== manifestKey(task.spec, task.fencingToken, upload.seq)) {
    handleSaveFailed(state, task, { why: 'the manifest has an unexpected key' });
    return;
  }
  saves.upload = null;
  saves.problem = null;
  saves.lastSavedMs = upload.startedMs;
  saves.changedSinceMs = null;
  if (saves.reportDueMs !== null)
    emit(state, { type: 'note-task', ...executionId(task), text: 'The checkpoint is saved.' });
  saves.reportDueMs = null;
  // A save in chunks needs its time for reading, however little it sends.
  saves.lastUploadedBytes = checkpoint.cost?.readBytes ?? sentBytes;
  saves.uncommitted = {
    ...checkpoint,
    ...cpuOfImage(state, task),
    progress: checkpoint.progress ?? saves.progress,
    doneMs: Math.round(savedWorkMs(task, upload, stateDoneMs)),
  };
  // The saved state is older than the snapshot if the program has worked on without changing its files.
  const ageMs = state.nowMs - upload.snapshotMs + workDoneMs(task, upload.snapshotMs) - saves.uncommitted.doneMs;
  const stateWallMs = wallMs(Math.max(0, Math.round(state.wallMs - ageMs)));
  task.checkpoints = withCheckpoint(task.checkpoints, stateWallMs, saves.uncommitted.progress);
  saves.hasNewState ||= saves.uncommitted.doneMs > (task.restoredFrom?.doneMs ?? 0);
  if (whyOutdated !== undefined) {
    // For the latest marker, this save has failed.
    saves.isMarkerSaved = false;
    saves.lastFailedMs = state.nowMs;
    if (upload.isFinal) giveUpLastState(state, task, { why: whyOutdated });
  }
  if (upload.isFinal) saves.isFinalSaveOver = true;
  log(state, upload.isFinal || state.drain !== null ? 'info' : 'debug', 'checkpoint-saved', {
    ...executionId(task),
    seq: upload.seq,
    last: upload.isFinal,
    bytes: checkpoint.bytes,
    sentBytes,
    confirmed: saves.markerMs !== null,
    uploadMs: Math.round(state.nowMs - upload.startedMs),
    ...(upload.isFinal && whyOutdated !== undefined && { why: whyOutdated, isRestless: event.isRestless === true }),
  });
}

/**
 * Returns the computing time that a checkpoint preserves. Work that was done after the files last changed is not in it.
 * @param workAtLastChangeMs the computing time up to that change, if the host knows it
 */
function savedWorkMs(task: ReadonlyTask, upload: CheckpointUpload, workAtLastChangeMs: number | undefined): number {
  const workAtSnapshotMs = workDoneMs(task, upload.snapshotMs);
  if (workAtLastChangeMs === undefined) return workAtSnapshotMs;
  const hasChanged = workAtLastChangeMs > (task.restoredFrom?.doneMs ?? 0);
  // A program that saves on SIGTERM does no more work afterwards, however long it takes to exit.
  const workAtStopMs = task.termination === null ? workAtSnapshotMs : workDoneMs(task, task.termination.atMs);
  const savedOnExit =
    upload.isFinal && hasChanged && workAtLastChangeMs >= Math.min(workAtStopMs, workAtSnapshotMs) - EXIT_TOLERANCE_MS;
  return savedOnExit ? workAtSnapshotMs : Math.min(workAtSnapshotMs, workAtLastChangeMs);
}

/** Ends a save that had nothing to upload. The task keeps the checkpoint that it has. */
export function handleSaveNeedless({ saves }: WritableTask<'saves'>): void {
  if (saves.upload?.isFinal === true) saves.isFinalSaveOver = true;
  saves.upload = null;
  saves.problem = null;
  // No upload has taken place, so the first marker need not keep its distance.
  saves.lastStartedMs = saves.lastSavedMs;
}

/** Checks whether the task may have a state to save. With automatic checkpoints, most programs never have one. */
export const maySave = ({ spec, canSave, restoredFrom }: ReadonlyTask): boolean =>
  spec.checkpoint !== null && (!hasAutomaticCheckpoints(spec) || canSave === true || restoredFrom !== null);

/**
 * Gives up on the upload in progress, and schedules another attempt. A final save is repeated only during a drain, whose
 * deadline limits that, and not if the task's folder is to blame.
 */
export function handleSaveFailed(
  state: Writable<'tasks'>,
  task: WritableTask<'program' | 'saves'>,
  reason: SaveProblem,
  isBlocked = false,
): void {
  const { saves } = task;
  const { upload } = saves;
  // The host can report a failure after the worker has already timed the upload out.
  if (upload === null) return;
  const problem = explainSlowSave(state, task, reason);
  log(state, 'warn', 'checkpoint-failed', {
    ...executionId(task),
    seq: upload.seq,
    last: upload.isFinal,
    why: problem,
    isLate: reason.isLate === true,
    isRestless: reason.isRestless === true,
  });
  if (upload.isFinal && (isBlocked || state.drain === null)) giveUpLastState(state, task, reason);
  // If the log has already said that this save is slow, it still lacks the cause.
  const isFirstFailure = saves.lastFailedMs === null || saves.lastFailedMs <= (saves.lastSavedMs ?? -1);
  if (!upload.isFinal && isFirstFailure && saves.reportDueMs !== null) {
    emit(state, { type: 'note-task', ...executionId(task), text: `The checkpoint is not saved: ${problem}.` });
  }
  saves.upload = null;
  saves.isMarkerSaved = false;
  saves.lastFailedMs = state.nowMs;
  saves.problem = problem;
  const delayMs = Math.max(state.timings.minSaveIntervalMs, (task.spec.checkpoint?.intervalMs ?? 0) / 4);
  saves.dueMs = after(state.nowMs, Math.round(delayMs));
}

/** True until the execution has shown progress. Once this is false, it stays false. */
export const mayFallBack = ({ saves }: ReadonlyTask): boolean => saves.markerMs === null && !saves.hasNewState;

/**
 * If a lease that was just written refers to the uncommitted checkpoint, prunes the older ones. The previous checkpoint
 * is kept, because the receiver of a handoff may still be restoring it. So is the other state of the checkpoint from
 * which the execution started, for as long as a failure could put it into the lease (ending.ts).
 */
export function pruneIfCommitted(state: Writable<'tasks'>, task: WritableTask<'saves'>, { checkpoint }: Lease): void {
  const { saves } = task;
  if (checkpoint === null || checkpoint.manifest !== saves.uncommitted?.manifest) return;
  saves.uncommitted = null;
  state.counters.checkpoints++;
  const previous = saves.lastCommitted ?? task.restoredFrom;
  const keep = previous === null || previous.manifest === checkpoint.manifest ? [checkpoint] : [checkpoint, previous];
  const otherState = task.origin?.otherState ?? null;
  if (otherState !== null && mayFallBack(task)) keep.push(otherState);
  saves.lastCommitted = checkpoint;
  emit(state, { type: 'prune', ...executionId(task), keep });
}
