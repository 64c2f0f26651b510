/**
 * Tells the user when a running task has missed a checkpoint interval: in the lease, which `synkti tasks show` reads,
 * in the task's log, and in a report that the reconciler publishes as an event. It does so once until a save succeeds.
 */

import { showSpan } from '../../../text/format.ts';
import { after, type MonoMs, NEVER } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import { intervalOf } from '../../queue/checkpoints/checkpoint-spec.ts';
import { earlierSaveNote } from '../../queue/checkpoints/earlier-save.ts';
import { BUSY_NODE_REMEDY, type ChangedFiles, slowSave } from '../../queue/checkpoints/slow-save.ts';
import { type UnsavedReport, unsavedKey, writeUnsavedReport } from '../../queue/checkpoints/unsaved.ts';
import { committedWorkMs } from '../../queue/leases.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { callStore } from '../requests.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { explainSlowSave } from './lost-state.ts';
import { workDoneMs } from './program.ts';
import { hasUnsavedState } from './saves.ts';
import type { CheckpointUpload } from './task-state.ts';

const REPORT_RETRY_MS = MINUTE_MS;

export function reconcileUnsaved(state: Writable<'tasks'>, task: WritableTask<'saves'>): void {
  const { saves } = task;
  if (task.program !== 'running' || task.stopReason !== null || task.notification !== null) return;
  if (saves.reportDueMs === null) {
    const overdue = findOverdueSave(state, task);
    if (overdue === null || scheduleIfFuture(state, overdue.atMs)) return;
    saves.problem = overdue.problem;
    saves.reportDueMs = state.nowMs;
    log(state, 'warn', 'checkpoint-overdue', { ...executionId(task), why: overdue.problem });
    emit(state, { type: 'note-task', ...executionId(task), text: `The checkpoint is not saved: ${overdue.problem}.` });
  }
  if (!scheduleIfFuture(state, saves.reportDueMs)) sendReport(state, task);
}

/** Says once if the program has started from an earlier save than the last. After a handoff, the lease comes after that start. */
export function noteEarlierSave(state: Writable<'tasks'>, task: WritableTask<'saves'>): void {
  if (task.startedMs === null || task.saves.isStartChecked || task.spec.suspend === true) return;
  task.saves.isStartChecked = true;
  const previous = task.leaseState.lease?.attempts.findLast(({ fencingToken }) => fencingToken < task.fencingToken);
  const text = earlierSaveNote(previous, task.restoredFrom !== null);
  if (text !== null) emit(state, { type: 'add-note', ...executionId(task), text });
}

/** Records the files of a save. If the save is already reported as slow, that report lacks them. */
export function handleSaveBegun(
  state: Writable<'tasks'>,
  task: WritableTask<'saves'>,
  seq: number,
  files: ChangedFiles,
): void {
  const { saves } = task;
  const { upload } = saves;
  if (upload?.seq !== seq) return;
  const isReported = saves.problem === slowSaveText(state, task, upload);
  upload.files = files;
  if (isReported) saves.problem = slowSaveText(state, task, upload);
}

function slowSaveText(state: ReadonlyState, task: ReadonlyTask, { files }: CheckpointUpload): string {
  const why = `saving it takes longer than ${showSpan(intervalOf(task.spec))}`;
  const remedy = `Keep fewer files, or ${BUSY_NODE_REMEDY}`;
  return explainSlowSave(state, task, files === undefined ? { why, remedy } : slowSave(why, files));
}

/** Returns what keeps the next checkpoint from being saved, and when it will have cost an interval. */
function findOverdueSave(
  state: ReadonlyState,
  task: ReadonlyTask,
): { readonly atMs: MonoMs; readonly problem: string } | null {
  const { saves, spec, startedMs } = task;
  if (spec.checkpoint === null || startedMs === null) return null;
  const { intervalMs } = spec.checkpoint;
  if (saves.problem !== null) {
    return { atMs: after(saves.lastSavedMs ?? startedMs, intervalMs ?? 0), problem: saves.problem };
  }
  if (saves.upload !== null) {
    const atMs = after(saves.upload.startedMs, intervalOf(spec));
    // With a short interval, the save is overdue before the next renewal of the lease has shown whether S3 works.
    const { failures, workedMs } = state.outage;
    if (failures === null && (workedMs ?? 0) <= saves.upload.startedMs) return null;
    return { atMs, problem: slowSaveText(state, task, saves.upload) };
  }
  if (intervalMs === null || saves.changedSinceMs === null || hasUnsavedState(task)) return null;
  const problem = `the task changed its files more than ${showSpan(intervalMs)} ago, but has neither saved nor replaced its marker since`;
  return { atMs: after(saves.changedSinceMs, intervalMs), problem };
}

function sendReport(state: Writable<'tasks'>, task: WritableTask<'saves'>): void {
  const { saves, spec, fencingToken } = task;
  const unsavedMs = workDoneMs(task, state.nowMs) - committedWorkMs(task.leaseState.lease, spec);
  const report: UnsavedReport = {
    id: spec.id,
    run: spec.run,
    fencingToken,
    seq: saves.lastCommitted?.seq ?? 0,
    unsavedMs: Math.max(0, Math.round(unsavedMs)),
    problem: saves.problem ?? '',
  };
  saves.reportDueMs = NEVER;
  const call = { op: 'put', key: unsavedKey(state.wallMs, report), body: writeUnsavedReport(report) } as const;
  callStore(state, { kind: 'other', owner: task }, call, (outcome) => {
    if (!outcome.ok && saves.reportDueMs !== null) saves.reportDueMs = after(state.nowMs, REPORT_RETRY_MS);
  });
}
