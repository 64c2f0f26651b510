/**
 * Drives each task on this node through its life cycle, and keeps its program in line with its lease.
 *
 * A lease is an object in S3 that names the one node that may run a task. It expires unless that node, its holder,
 * keeps rewriting it. Every write is conditional on the object's ETag, so it fails if anyone else has changed the lease
 * (lease-writes.ts). In each step of the worker, `reconcileTask` finds a task in one of four situations:
 *
 *     not held yet   The node waits for its claim to succeed (claim.ts). Or it has received the task from a draining
 *                    peer, already runs the program, and waits for that peer to transfer the lease (receive.ts).
 *     valid          The node runs the program and renews the lease after a third of its duration. It also writes the
 *                    lease to commit a checkpoint, and to release the task once the program has exited.
 *     expired        Another node may have claimed the task. A pending write is still retried, but the only new write
 *                    is a renewal. If either succeeds, nobody did. If that takes too long, the program is stopped,
 *                    unless all nodes lack S3 (outlast.ts).
 *     lost           Someone else has changed or deleted the lease. The node stops the program and forgets the task.
 *
 * A program can therefore outlive its lease for a while. It cannot affect the task's result, because checkpoints and
 * results count only once they are recorded in the lease.
 *
 * Nothing here blocks. A function starts a request or schedules a wake-up, and a later step of the worker continues.
 * `if (scheduleIfFuture(state, time)) return` means "not before that time, and wake me then".
 */

import type { StoreOutcome } from '../../../cloud/store-calls.ts';
import { invariant, mustExist } from '../../../invariant.ts';
import { after, type MonoMs } from '../../../time.ts';
import { logKey } from '../../queue/keys.ts';
import { isFullTail, resumePoint } from '../../queue/leases.ts';
import type { Lease } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { abortLeaseTransfer, handleLeaseTransferred, settleInterruptedTask } from '../drain/handoff.ts';
import { reconcileIncomingHandoff } from '../drain/receive.ts';
import { beginRescue } from '../drain/rescue.ts';
import { announceTask } from '../publish.ts';
import { archiveTask } from '../queue/archive.ts';
import { handleClaimLost, handleClaimWon, reconcileOpenCheck } from '../queue/claim.ts';
import { expectFollowUp } from '../queue/follow-up.ts';
import { recordObservedLease } from '../queue/observed.ts';
import { emit, executionId, log, scheduleIfFuture } from '../step.ts';
import { settleEndedTask } from './ending.ts';
import { keepAfterCancel } from './keep-files.ts';
import { advanceLeaseWrite, beginLeaseWrite, hasValidLease, isHolder, retryLeaseWriteIfDue } from './lease-writes.ts';
import { changedLease, type LeaseChange, withOwnAttempt } from './next-lease.ts';
import { beginWait, endWaitIfRenewed, mayWaitForS3 } from './outlast.ts';
import { currentWait, executionOutcome, isProgramActive, removeTask, startProgram, stopProgram } from './program.ts';
import { pruneIfCommitted, reconcileSaves } from './saves.ts';
import type { LostLease } from './task-state.ts';
import { reconcileTimeLimit } from './time-limit.ts';
import { noteEarlierSave, reconcileUnsaved } from './unsaved.ts';

/** How often a lease is renewed within its duration. Renewing early leaves time to retry before it expires. */
const RENEWALS_PER_LEASE = 3;

// The next three limits apply to a lease that has expired. They are multiples of the lease's duration.

/** How long the program may keep running after the expiry. */
const STOP_AFTER_LEASES = 1;
/** How long the pending write must have been tried before the program is stopped. */
const MIN_RETRY_LEASES = 0.5;
/** How long after the expiry the node gives up on the lease and forgets the task. */
const FORGET_AFTER_LEASES = 3;

/** Does whatever is due for one task. The worker calls this for each of its tasks in every step. */
export function reconcileTask(
  state: Writable<'archive' | 'drain' | 'queue' | 'survey' | 'tasks'>,
  task: WritableTask<'drain' | 'lease' | 'output' | 'program' | 'saves'>,
): void {
  const { leaseState } = task;
  retryLeaseWriteIfDue(state, task);

  if (leaseState.lost !== null) {
    abandonTask(state, task, leaseState.lost);
    return;
  }
  if (!isHolder(state, task)) {
    // A claim only has to wait for its write, but a handoff has steps of its own.
    if (task.incoming !== null) reconcileIncomingHandoff(state, task, task.incoming);
    else invariant(leaseState.pendingWrite !== null, 'A task that is being claimed has a pending lease write.');
    return;
  }

  if (task.openCheck !== null) {
    // The claim was so slow that the task may have been completed meanwhile. It must not run until that is ruled out.
    reconcileOpenCheck(state, task, task.openCheck);
  } else {
    startProgramIfReady(state, task);
    endWaitIfRenewed(state, task);
    stopIfLeaseExpired(state, task);
    reconcileTimeLimit(state, task);
    reconcileSaves(state, task);
    reconcileUnsaved(state, task);
    noteEarlierSave(state, task);
  }

  // Only one write may be pending at a time, and `stopIfLeaseExpired` may just have removed the task.
  if (leaseState.pendingWrite === null && state.tasks.has(task.key)) writeLeaseIfNeeded(state, task);
}

function startProgramIfReady(state: Writable<'tasks'>, task: WritableTask<'program' | 'saves'>): void {
  // The program has already been started, or the task was stopped before it could start.
  if (task.program !== 'none' || task.stopReason !== null) return;
  if (state.drain !== null) {
    // The node began to drain during the claim, so the task goes back to the queue without running.
    task.stopReason = 'drain';
    return;
  }
  // Even a new lease can have expired, for example if this process was suspended. It must then be renewed first.
  if (hasValidLease(state, task)) startProgram(state, task, resumePoint(task.leaseState.lease, task.spec));
}

/** Stops the program if its lease expired a while ago and cannot be renewed, and eventually forgets the task. */
function stopIfLeaseExpired(state: Writable<'queue' | 'tasks'>, task: WritableTask<'program'>): void {
  const { leaseMs } = state.options.workload;
  const { expiresMs, pendingWrite } = task.leaseState;
  if (scheduleIfFuture(state, after(expiresMs, STOP_AFTER_LEASES * leaseMs))) return;

  // A process that was suspended wakes up long after the expiry. Its first renewal may still succeed, so it gets time.
  // A write that was already pending before the suspension has used up that time.
  const retryingSinceMs = pendingWrite?.firstSentMs ?? state.nowMs;
  if (scheduleIfFuture(state, after(retryingSinceMs, MIN_RETRY_LEASES * leaseMs))) return;

  const waitsForS3 = mayWaitForS3(state, task);
  if (waitsForS3 && task.stopReason === null) {
    beginWait(state, task);
    return;
  }
  if (task.stopReason === null) {
    log(state, 'warn', 'lease-expired', { ...executionId(task), pastMs: state.nowMs - expiresMs });
  }
  stopProgram(state, task, 'lease-lost', task.spec.stopTimeoutMs);

  // The state that a stopped program leaves can wait for S3.
  if (waitsForS3 || scheduleIfFuture(state, after(expiresMs, FORGET_AFTER_LEASES * leaseMs))) return;
  if (!isProgramActive(task)) removeTask(state, task);
}

/** Gives up a task whose lease someone else has changed or deleted. This runs in every step until the program exits. */
function abandonTask(
  state: Writable<'archive' | 'queue' | 'survey' | 'tasks'>,
  task: WritableTask<'drain' | 'output' | 'program' | 'saves'>,
  lost: LostLease,
): void {
  const isFailedClaim = task.leaseState.lease === null && task.program === 'none';
  if (isFailedClaim) {
    handleClaimLost(state, task, lost);
    archiveIfFinished(state, task, lost);
    return;
  }

  if (task.stopReason === null) {
    state.counters.leasesLost++;
    log(state, 'warn', 'lease-lost', {
      ...executionId(task),
      found: lost.lease?.state ?? 'gone',
      by: lost.lease?.fencingToken ?? null,
    });
  }
  abortLeaseTransfer(state, task);
  // Its successor may have run for minutes, so a program that has outlasted its lease gets no time.
  const isSuperseded = currentWait(task) !== undefined && lost.lease?.state !== 'canceled';
  stopProgram(state, task, 'lease-lost', isSuperseded ? 0 : task.spec.stopTimeoutMs);
  if (isProgramActive(task)) return;
  const isAskedToKeep = lost.lease?.keepsFiles === true && lost.lease.fencingToken === task.fencingToken + 1;
  if (isAskedToKeep && task.program !== 'none' && !keepAfterCancel(state, task)) return;

  archiveIfFinished(state, task, lost);
  if (lost.etag !== null) recordObservedLease(state, task.key, lost.etag, lost.lease ?? 'invalid');
  removeTask(state, task);
}

/** Archives a task that someone else has completed, failed, or canceled, since they may not be around to do it. */
function archiveIfFinished(state: Writable<'archive' | 'survey'>, task: ReadonlyTask, { lease }: LostLease): void {
  if (lease === null || lease.state === 'held' || lease.state === 'free') return;
  archiveTask(state, { spec: task.spec, lease });
}

/** Starts the most important lease write that is due, if there is one. */
function writeLeaseIfNeeded(
  state: Writable<'drain' | 'tasks'>,
  task: WritableTask<'drain' | 'lease' | 'output' | 'program' | 'saves'>,
): void {
  const { lease } = task.leaseState;
  if (!mustExist(lease, 'The holder of a lease knows its content.')) return;

  if (!hasValidLease(state, task)) {
    renewLease(state, task, lease);
    return;
  }

  const isOver = !isProgramActive(task) && (task.exit !== null || task.stopReason !== null);
  const outcome = isOver ? executionOutcome(task) : null;

  // Each `settle` function returns true once it has started the write that releases the task. Until then it is waiting
  // for an upload or a peer, and the lease must be kept alive.
  if ((outcome === 'done' || outcome === 'failed') && settleEndedTask(state, task, lease)) return;

  // An interrupted task commits its checkpoint before it is released, because the next holder resumes from there.
  const { uncommitted } = task.saves;
  if (uncommitted !== null) {
    extendLease(state, task, lease, 'commit', { checkpoint: uncommitted, progress: uncommitted.progress });
    return;
  }
  if (outcome === 'interrupted' && settleInterruptedTask(state, task, lease)) return;

  if (!scheduleIfFuture(state, renewalDueMs(state, task))) renewLease(state, task, lease);
}

function renewalDueMs(state: ReadonlyState, task: ReadonlyTask): MonoMs {
  const { leaseMs } = state.options.workload;
  const lastWrittenMs = after(task.leaseState.expiresMs, -leaseMs);
  return after(lastWrittenMs, Math.floor(leaseMs / RENEWALS_PER_LEASE));
}

function renewLease(state: Writable<'tasks'>, task: WritableTask<'lease'>, lease: Lease): void {
  extendLease(state, task, lease, 'renew', { progress: task.saves.progress ?? lease.progress });
}

/** Starts a write that keeps this node as the holder. Any such write restarts the lease's duration. */
function extendLease(
  state: Writable<'tasks'>,
  task: WritableTask<'lease'>,
  lease: Lease,
  reason: 'renew' | 'commit',
  change: LeaseChange,
): void {
  const next = changedLease(state, lease, { ...change, saveProblem: task.saves.problem }, null);
  beginLeaseWrite(state, task, withOwnAttempt(state, next, task.spec), reason);
}

/** Handles S3's response to a request of the pending lease write, and acts on the write if it has succeeded. */
export function handleLeaseResponse(
  state: Writable<'archive' | 'drain' | 'gossip' | 'handoff' | 'queue' | 'survey' | 'tasks'>,
  task: WritableTask<'lease' | 'saves'>,
  response: StoreOutcome,
): void {
  const write = task.leaseState.pendingWrite;
  if (!mustExist(write, 'A lease write stays pending until its request completes.')) return;
  // If the write has not succeeded, `reconcileTask` either retries it or finds that the lease is lost.
  if (!advanceLeaseWrite(state, task, write, response)) return;
  const { etag } = task.leaseState;
  if (!mustExist(etag, 'A lease that was written has an ETag.')) return;

  const lease = write.next;
  switch (write.reason) {
    case 'claim':
      handleClaimWon(state, task, lease);
      return;
    case 'renew':
    case 'commit':
      pruneIfCommitted(state, task, lease);
      return;
    case 'done':
    case 'failed':
      state.counters[write.reason]++;
      log(state, 'info', write.reason === 'done' ? 'task-done' : 'task-given-up', {
        task: task.key,
        fencingToken: lease.fencingToken,
      });
      archiveTask(state, { spec: task.spec, lease });
      removeReleasedTask(state, task, lease);
      return;
    case 'free':
      if (task.stopReason !== null && executionOutcome(task) === 'interrupted') state.counters.interrupted++;
      announceTask(state);
      removeReleasedTask(state, task, lease);
      recordObservedLease(state, task.key, etag, lease);
      return;
    case 'give':
      handleLeaseTransferred(state, task, lease, etag);
      removeReleasedTask(state, task, lease);
      return;
  }
}

/** Removes a task whose lease this node has released, and saves the program's log if it would otherwise be lost. */
function removeReleasedTask(state: Writable<'drain' | 'queue' | 'tasks'>, task: ReadonlyTask, lease: Lease): void {
  const { exit } = task;
  // A final lease contains the last lines of the log. The log needs an object of its own if it is longer than that, also
  // with the node's own lines, or if the task runs again, because the next execution replaces those lines.
  const isTailKept = lease.state === 'done' || lease.state === 'failed';
  if (exit !== null && (exit.hasLongLog || (isTailKept ? isFullTail(lease.tail) : exit.tail !== ''))) {
    emit(state, { type: 'save-task-log', ...executionId(task), key: logKey(task.spec, task.fencingToken) });
  }
  if (lease.state === 'done') expectFollowUp(state, task.spec);
  removeTask(state, task, !isTailKept && beginRescue(state, task));
}
