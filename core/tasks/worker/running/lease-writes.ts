/**
 * Writes the lease of a task on this node. Each write is conditional on the last known ETag, and is retried with
 * identical bytes until its result is known. After a conflict or a lost response, the worker reads the lease back:
 *
 *     it has the write's nonce      The write succeeded.
 *     it is unchanged               The write has not arrived, so it is sent again. If both copies arrive, the second
 *                                   one fails its condition.
 *     it differs, or is missing     Someone else has changed it, and the lease is lost.
 *
 * A task has at most one pending write, and no other write ever replaces it, so a late response cannot be mistaken for
 * that of a newer write. The lease's duration counts from the moment before the *first* attempt was sent. S3 cannot
 * date the object earlier than that, so no other node sees the lease expire before this node does.
 */

import type { CloudError } from '../../../cloud/calls.ts';
import type { StoredObject, StoreOutcome } from '../../../cloud/store-calls.ts';
import { invariant } from '../../../invariant.ts';
import { after, monoMs, NEVER } from '../../../time.ts';
import { leaseKey } from '../../queue/keys.ts';
import { leaseEndMs, serializeLease } from '../../queue/leases.ts';
import { parseLease } from '../../queue/parse.ts';
import type { Lease } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import { outageRetryMs } from '../outage/outage-timings.ts';
import { callStore } from '../requests.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { retryDelayMs } from '../timings.ts';
import type { LeaseState, LeaseWrite, LostLease, WriteReason } from './task-state.ts';

/** Stands in for the ETag of an object that has not been read. No real object has this ETag. */
export const UNKNOWN_ETAG = 'not read';

export const emptyLeaseState = (): LeaseState => ({
  lease: null,
  etag: null,
  expiresMs: monoMs(0),
  pendingWrite: null,
  lost: null,
});

/** Checks whether this node holds the task's lease, as far as it knows. The lease may have expired. */
export const isHolder = (state: ReadonlyState, { leaseState: { lease, lost } }: ReadonlyTask): boolean =>
  lost === null && lease?.state === 'held' && lease.holder === state.options.identity.id;

/** Checks whether this node holds an unexpired lease, which it needs to commit a checkpoint or to release the task. */
export const hasValidLease = (state: ReadonlyState, task: ReadonlyTask): boolean =>
  isHolder(state, task) && state.nowMs < task.leaseState.expiresMs;

/** Checks whether a lease names this node and this execution, as it does after the sender of a handoff transfers it. */
export const namesThisExecution = (state: ReadonlyState, task: ReadonlyTask, lease: Lease): boolean =>
  lease.state === 'held' && lease.holder === state.options.identity.id && lease.fencingToken === task.fencingToken;

export function beginLeaseWrite(
  state: Writable<'tasks'>,
  task: WritableTask<'lease'>,
  next: Lease,
  reason: WriteReason,
): void {
  const { leaseState } = task;
  invariant(leaseState.pendingWrite === null, 'A task has at most one pending lease write.');
  invariant(leaseState.lost === null, 'A lost lease is never written again.');
  invariant(
    leaseState.lease === null || reason === 'renew' || hasValidLease(state, task),
    'The only write to an expired lease is a renewal.',
  );
  invariant(
    next.fencingToken === task.fencingToken + (reason === 'give' ? 1 : 0),
    "A lease write carries the execution's fencing token, or the next one if it transfers the lease.",
  );
  leaseState.pendingWrite = {
    next,
    expectedEtag: leaseState.etag,
    reason,
    firstSentMs: state.nowMs,
    stage: 'put',
    dueMs: state.nowMs,
    retries: 0,
  };
  sendRequest(state, task, leaseState.pendingWrite);
}

export function retryLeaseWriteIfDue(state: Writable<'tasks'>, task: ReadonlyTask): void {
  const write = task.leaseState.pendingWrite;
  if (write !== null && !scheduleIfFuture(state, write.dueMs)) sendRequest(state, task, write);
}

function sendRequest(state: Writable<'tasks'>, task: ReadonlyTask, write: LeaseWrite): void {
  const key = leaseKey(task.spec);
  write.dueMs = NEVER;
  const call =
    write.stage === 'put'
      ? ({ op: 'put', key, body: serializeLease(write.next), etag: write.expectedEtag } as const)
      : ({ op: 'get', key } as const);
  callStore(state, { kind: 'write-lease', owner: task }, call);
}

/**
 * Advances a pending write with the response to its latest request. Returns true if the write has succeeded. Otherwise
 * it is either still pending, or another node's write has overtaken it.
 */
export function advanceLeaseWrite(
  state: Writable<'tasks'>,
  task: WritableTask<'lease'>,
  write: LeaseWrite,
  response: StoreOutcome,
): boolean {
  invariant(write.dueMs === NEVER, 'A lease write gets a response only while it has a request in flight.');
  if (!response.ok) {
    handleRequestError(state, task, write, response.error);
    return false;
  }
  if (write.stage === 'read-back') return handleReadBack(state, task, write, response.value as StoredObject | null);
  completeWrite(state, task, write, (response.value as { readonly etag: string }).etag);
  return true;
}

function handleRequestError(
  state: Writable<'tasks'>,
  task: WritableTask<'lease'>,
  write: LeaseWrite,
  { kind, code }: CloudError,
): void {
  if (write.stage === 'put' && kind === 'conflict') {
    if (write.reason === 'claim' && write.retries === 0 && task.incoming === null) {
      // No earlier attempt can have caused this conflict, so the claim has failed. The next poll will show who won.
      markLost(task, { lease: null, etag: UNKNOWN_ETAG });
      return;
    }
    write.stage = 'read-back';
    write.retries++;
    sendRequest(state, task, write);
    return;
  }
  if (state.outage.lostSinceMs !== null && isHolder(state, task)) {
    // Peers may claim the lease as soon as S3 returns, so the first request that arrives then should be the write.
    write.stage = 'put';
    write.retries++;
    write.dueMs = after(state.nowMs, outageRetryMs(state));
    return;
  }
  if (write.stage === 'put' && kind === 'unknown') {
    write.stage = 'read-back';
    write.retries++;
    // The request may still be on its way to S3, so an immediate read would often come too early.
    write.dueMs = after(state.nowMs, state.timings.retryMs);
    return;
  }
  if (write.retries === 0) log(state, 'warn', 'lease-write-failed', { task: task.key, why: write.reason, kind, code });
  write.dueMs = after(state.nowMs, backoffMs(state, task, write.retries++));
}

/** Works out what became of a write from the object that is now in S3. Returns true if the write succeeded. */
function handleReadBack(
  state: Writable<'tasks'>,
  task: WritableTask<'lease'>,
  write: LeaseWrite,
  found: StoredObject | null,
): boolean {
  if (found === null) {
    if (write.expectedEtag === null) schedulePutRetry(state, task, write);
    else markLost(task, { lease: null, etag: null });
    return false;
  }
  const parsed = parseLease(found.body);
  const lease = parsed.ok ? parsed.value : null;
  if (lease?.nonce === write.next.nonce) {
    completeWrite(state, task, write, found.etag);
    return true;
  }
  const { leaseState } = task;
  const isAwaitingTransfer = task.incoming !== null && leaseState.lease === null;
  if (found.etag === write.expectedEtag) {
    schedulePutRetry(state, task, write);
  } else if (isAwaitingTransfer && lease !== null && namesThisExecution(state, task, lease)) {
    // The sender of a handoff transferred the lease just as this node tried to claim it.
    adoptLease(state, task, lease, found.etag);
    leaseState.pendingWrite = null;
  } else {
    markLost(task, { lease, etag: found.etag });
  }
  return false;
}

/** Takes over a lease that a peer wrote for this node. Its age is unknown, so it counts as expired until renewed. */
export function adoptLease(
  state: Writable<'tasks'>,
  { leaseState }: WritableTask<'lease'>,
  lease: Lease,
  etag: string,
): void {
  leaseState.lease = lease;
  leaseState.etag = etag;
  leaseState.expiresMs = state.nowMs;
}

function schedulePutRetry(state: Writable<'tasks'>, task: ReadonlyTask, write: LeaseWrite): void {
  write.stage = 'put';
  write.dueMs = after(state.nowMs, write.retries === 0 ? 0 : backoffMs(state, task, write.retries));
  write.retries++;
}

/** A holder backs off only a little, because its lease keeps getting older. */
const backoffMs = (state: ReadonlyState, task: ReadonlyTask, retries: number): number =>
  Math.min(retryDelayMs(state.timings, retries), isHolder(state, task) ? outageRetryMs(state) : NEVER);

function completeWrite(
  state: Writable<'tasks'>,
  { leaseState }: WritableTask<'lease'>,
  write: LeaseWrite,
  etag: string,
): void {
  leaseState.lease = write.next;
  leaseState.etag = etag;
  leaseState.expiresMs = leaseEndMs(write.firstSentMs, state.options.workload.leaseMs);
  leaseState.pendingWrite = null;
}

/** Records that someone else has changed or deleted the lease. holding.ts then abandons the task. */
export function markLost({ leaseState }: WritableTask<'lease'>, lost: LostLease): void {
  leaseState.pendingWrite = null;
  leaseState.lost = lost;
}
