/**
 * Lets a task outlast an outage of S3 that hits all nodes. No node can renew a lease then, but none can claim one either.
 *
 *     requests keep failing       The node tells its peers that it lacks S3, and they check for themselves
 *                                 (outage/access.ts).
 *     the program is due to stop  If all peers have lacked S3 since the lease expired (outage/confirmation.ts), the node
 *                                 lets the program run on instead. A pause would fire its timeouts.
 *     S3 returns                  The peers wait while the holder renews the lease.
 *
 * The program must not run beside another execution for long. So holding.ts stops it after all if a
 * peer has S3 or cannot be reached for a while, or if the outage lasts too long.
 */

import { DEFAULT_TASKS } from '../../../spec/workloads.ts';
import { after, NEVER } from '../../../time.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { sharedSinceMs } from '../outage/confirmation.ts';
import { lossDelayMs, MAX_OUTAGE_MS } from '../outage/outage-timings.ts';
import { executionId, log, scheduleIfFuture } from '../step.ts';
import { hasValidLease } from './lease-writes.ts';
import { currentWait, isProgramActive } from './program.ts';

/** Checks whether a task whose lease has expired may wait for S3 to return. */
export function mayWaitForS3(state: ReadonlyState, task: ReadonlyTask): boolean {
  const { leaseMs } = state.options.workload;
  const { expiresMs } = task.leaseState;
  const sinceMs = sharedSinceMs(state);
  // A peer that lost S3 only after the expiry may have claimed the task. Confirmations take about as long with a short
  // lease as with the default one, so it gets the same time for them.
  const confirmByMs = after(expiresMs, Math.max(0, DEFAULT_TASKS.leaseMs - leaseMs) + lossDelayMs(state));
  if (sinceMs === null || sinceMs > confirmByMs) return false;
  return scheduleIfFuture(state, after(currentWait(task)?.fromMs ?? after(expiresMs, leaseMs), MAX_OUTAGE_MS));
}

/** Lets the program run on without its lease. It is safe to call this repeatedly. */
export function beginWait(state: Writable<'tasks'>, task: WritableTask<'program'>): void {
  if (!isProgramActive(task) || currentWait(task) !== undefined) return;
  task.waits.push({ fromMs: state.nowMs, untilMs: NEVER });
  log(state, 'warn', 'task-waits-for-s3', { ...executionId(task), pastMs: state.nowMs - task.leaseState.expiresMs });
}

export function endWaitIfRenewed(state: Writable<'tasks'>, task: ReadonlyTask): void {
  const wait = currentWait(task);
  if (wait === undefined || !hasValidLease(state, task)) return;
  wait.untilMs = state.nowMs;
  log(state, 'info', 'task-has-s3-again', { ...executionId(task), waitedMs: state.nowMs - wait.fromMs });
}
