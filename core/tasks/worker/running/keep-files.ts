/** Lets the host upload the files of a task that no output has: see queue/files/kept-files.ts. */

import { after, earliest, type MonoMs } from '../../../time.ts';
import { SECOND_MS } from '../../../units.ts';
import { KEPT_SUMMARY_MS, MAX_KEEP_MS } from '../../queue/files/kept-files.ts';
import type { ReadonlyState, Writable, WritableTask } from '../access.ts';
import { isAfterSuccess, type KeepReason } from '../port.ts';
import { emit, executionId, scheduleIfFuture } from '../step.ts';
import { isPastUploadDeadline, reconcileSaves, saveAfterExit, uploadDeadlineMs } from './saves.ts';

/** In a drain, the checkpoints of the other tasks need the network more than the remains of a failure do. */
const FAILURE_IN_DRAIN_MS = 10 * SECOND_MS;

/**
 * Returns true once the files are in the bucket, or their time is over. The final lease comes after them, so that a user
 * who sees the end can download them. If they fail, the task ends all the same.
 */
export function keepFiles(state: Writable<'tasks'>, task: WritableTask<'output'>, reason: KeepReason): boolean {
  const { keepUntilMs } = task;
  if (keepUntilMs === 'over') return true;
  const byMs = deadlineMs(state, reason);
  if (keepUntilMs === undefined || byMs < keepUntilMs) {
    task.keepUntilMs = byMs;
    task.keepReason = reason;
    const checkpoint = reason === 'cancel' ? task.saves.uncommitted : null;
    emit(state, { type: 'keep-files', ...executionId(task), reason, byMs, ...(checkpoint && { checkpoint }) });
  }
  return !scheduleIfFuture(state, after(earliest(byMs, keepUntilMs ?? byMs), KEPT_SUMMARY_MS));
}

/** Saves the last marked state first. The node cannot commit it any longer, so the summary of the files names it. */
export function keepAfterCancel(state: Writable<'tasks'>, task: WritableTask<'output' | 'program' | 'saves'>): boolean {
  reconcileSaves(state, task);
  // The program has succeeded, but its output counts no longer. So a second upload follows, with that folder too.
  if (task.keepReason !== undefined && isAfterSuccess(task.keepReason)) {
    if (!keepFiles(state, task, task.keepReason)) return false;
    delete task.keepUntilMs;
    delete task.keepReason;
  }
  const hasState = task.saves.markerMs !== null || task.spec.checkpoint?.resume !== undefined;
  const maySave = hasState && task.keepUntilMs === undefined && !isPastUploadDeadline(state);
  if (maySave && !saveAfterExit(state, task, after(state.nowMs, MAX_KEEP_MS))) return false;
  return keepFiles(state, task, 'cancel');
}

function deadlineMs({ nowMs, drain }: ReadonlyState, reason: KeepReason): MonoMs {
  if (drain === null) return after(nowMs, MAX_KEEP_MS);
  const ownMs = after(nowMs, reason === 'failure' ? FAILURE_IN_DRAIN_MS : MAX_KEEP_MS);
  return earliest(ownMs, after(uploadDeadlineMs(drain), -KEPT_SUMMARY_MS));
}
