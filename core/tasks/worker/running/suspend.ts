/**
 * What the worker does differently for a task with `suspend`. The checkpoints of such a task are images of its processes
 * and files, which the host writes when the worker saves or stops the task. Uploads, leases, and handoffs stay the same.
 */

import { MINUTE_MS } from '../../../units.ts';
import { keptWorkMs } from '../../queue/reports/worked.ts';
import type { Attempt, CheckpointRef, Lease, TaskSpec } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask } from '../access.ts';
import type { ProgramExit } from './task-state.ts';

/** If a task fails within this time after resuming from an image or an unconfirmed checkpoint, that may be to blame. */
export const EARLY_FAILURE_MS = 10 * MINUTE_MS;

/** A node without a working CRIU leaves such tasks to others. */
export const canSuspend = ({ options }: ReadonlyState, { suspend }: TaskSpec): boolean =>
  suspend !== true || options.cpu !== undefined;

/** True if the task is being stopped in a way that first writes an image. */
export const stopsWithImage = ({ spec, stopReason }: ReadonlyTask): boolean =>
  spec.suspend === true && (stopReason === 'drain' || stopReason === 'time-limit');

/** Returns the field that says which CPU a task's next image needs. */
export const cpuOfImage = ({ options: { cpu } }: ReadonlyState, { spec }: ReadonlyTask): { readonly cpu?: string } =>
  spec.suspend === true && cpu !== undefined ? { cpu } : {};

/** Returns how long this node leaves a claimable task to the nodes whose CPU matches its image. */
export function cpuWaitMs({ options }: ReadonlyState, checkpoint: CheckpointRef | null): number {
  const isForeign = checkpoint?.cpu !== undefined && checkpoint.cpu !== options.cpu;
  return isForeign ? (options.workload.suspend?.cpuWaitMs ?? 0) : 0;
}

/**
 * Decides whether a failed execution gives up its images. A restore gives all files new inodes, which some programs
 * notice only at their end. So a late failure keeps the image only once, and only if the task has a retry for that.
 */
export function startsOver(
  { spec, restoredFrom, startedMs, stopReason }: ReadonlyTask,
  lease: Lease,
  exit: ProgramExit,
): boolean {
  if (spec.suspend !== true || restoredFrom === null || stopReason !== null || exit.problem !== null) return false;
  if (exit.followsOutage === true) return false;
  const isEarly = exit.atMs - (startedMs ?? 0) < EARLY_FAILURE_MS;
  return isEarly || lease.failures > 0 || lease.failures >= spec.retries;
}

/**
 * Counts the work in an image that an execution could not continue as redone, for the attempts that did this work. It
 * happens once, in the write that also records the execution's `restartReason`.
 */
export function withAbandonedWork(attempts: readonly Attempt[], task: ReadonlyTask | undefined): readonly Attempt[] {
  const image = task?.abandonedImage;
  const own = attempts.find(({ fencingToken }) => fencingToken === task?.fencingToken);
  if (image == null || own === undefined || own.restartReason !== undefined) return attempts;
  let lostMs = Math.max(0, Math.round(image.doneMs - (task?.restoredFrom?.doneMs ?? 0)));
  const charge = (attempt: Attempt): Attempt => {
    const { fencingToken, endedMs, redoneMs } = attempt;
    if (endedMs === null || fencingToken > image.fencingToken) return attempt;
    const addedMs = Math.min(lostMs, keptWorkMs(attempt, endedMs));
    lostMs -= addedMs;
    return { ...attempt, redoneMs: redoneMs + addedMs };
  };
  return [...attempts].reverse().map(charge).reverse();
}

/** True until the task has had a failure that used no retry. */
export const hasFreeRestart = ({ attempts, failures }: Lease): boolean =>
  attempts.filter(({ end }) => end === 'failed').length <= failures;
