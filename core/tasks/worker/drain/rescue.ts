/**
 * Uploads the files that an interrupted program has written outside its checkpoint (queue/files/at-risk.ts). A rescue
 * begins when the lease is released, so it delays neither the checkpoint nor the next execution. Only the node waits for it.
 */

import { after, earliest } from '../../../time.ts';
import { KEPT_SUMMARY_MS, MAX_KEEP_MS } from '../../queue/files/kept-files.ts';
import { hasAutomaticCheckpoints, mayLeaveFiles, unsavedOutputOf } from '../../queue/files/task-folders.ts';
import type { ReadonlyTask, Writable } from '../access.ts';
import type { ExecutionId } from '../port.ts';
import { uploadDeadlineMs } from '../running/saves.ts';
import type { Drain, Rescue } from '../state.ts';
import { emit, executionId, scheduleIfFuture } from '../step.ts';
import { needsBandwidth } from './handoff.ts';

/** A larger rescue waits for the checkpoints of the node's other tasks. */
const SMALL_BYTES = 50_000_000;

/** Returns false if there is nothing to rescue. Without a checkpoint of this execution, the next one repeats all its work. */
export function beginRescue(state: Writable<'drain'>, task: ReadonlyTask): boolean {
  const { spec, checkpoints, atRisk } = task;
  if (state.drain === null || checkpoints === undefined) return false;
  const isWhole = hasAutomaticCheckpoints(spec) && task.saves.markerMs !== null;
  const leavesResults = mayLeaveFiles(spec) && !isWhole && unsavedOutputOf(spec) !== undefined;
  // An image has the other files too.
  const leavesOthers = task.exit?.hasOtherFiles === true && spec.suspend !== true;
  if (!leavesResults && !leavesOthers) return false;
  state.rescues.add({
    execution: executionId(task),
    reason: leavesResults ? 'interruption' : 'move',
    // The size of the other files is unknown.
    isLarge: leavesOthers || (atRisk?.bytes ?? 0) > SMALL_BYTES,
    untilMs: null,
  });
  return true;
}

export function reconcileRescues(state: Writable<'drain'>): void {
  if (state.drain !== null) for (const rescue of state.rescues) advance(state, rescue, state.drain);
}

function advance(state: Writable<'drain'>, rescue: Rescue, drain: Drain): void {
  const byMs = earliest(after(state.nowMs, MAX_KEEP_MS), uploadDeadlineMs(drain));
  const mustYield = rescue.isLarge && [...state.tasks.values()].some(needsBandwidth);
  if (rescue.untilMs === null && mustYield && scheduleIfFuture(state, byMs)) return;
  if (rescue.untilMs === null || byMs < rescue.untilMs) {
    rescue.untilMs = byMs;
    emit(state, { type: 'keep-files', ...rescue.execution, reason: rescue.reason, byMs });
  }
  if (!scheduleIfFuture(state, after(rescue.untilMs, KEPT_SUMMARY_MS))) endRescue(state, rescue.execution);
}

export function endRescue(state: Writable<'drain'>, { task, fencingToken }: ExecutionId): void {
  for (const rescue of state.rescues) {
    if (rescue.execution.task !== task || rescue.execution.fencingToken !== fencingToken) continue;
    state.rescues.delete(rescue);
    emit(state, { type: 'drop-task', task, fencingToken });
  }
}
