/**
 * Works out whether this node lacks S3, which it then tells its peers in gossip. Such a node makes them a promise: it
 * takes no task from a peer that lacks S3 too, until that peer has had time to renew its leases.
 */

import type { StoreCall, StoreOutcome } from '../../../cloud/store-calls.ts';
import { after, type MonoMs, NEVER } from '../../../time.ts';
import { LEASES } from '../../queue/keys.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { callStore, hasPendingRequest } from '../requests.ts';
import { hasValidLease, isHolder } from '../running/lease-writes.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { lossDelayMs, outageRetryMs, recoveryGraceMs } from './outage-timings.ts';

/** This write asks whether a claim could succeed. It changes nothing, because no object has that key or that ETag. */
const PROBE = { op: 'put', key: `${LEASES}_probe`, body: '', etag: `"${'0'.repeat(32)}"` } as const;

/** Records what the outcome of a request says about S3. */
export function recordAccess(
  state: Writable<'outage' | 'tasks'>,
  op: StoreCall['op'],
  sentMs: MonoMs,
  outcome: StoreOutcome,
): void {
  const { outage, nowMs } = state;
  const { failures } = outage;
  const isWrite = op === 'put';
  if (outcome.ok || outcome.error.kind === 'conflict') {
    if (isWrite) outage.probedMs = nowMs;
    if (!isWrite && failures?.includeWrite === true) return;
    if (failures !== null && outage.lostSinceMs !== null) retryLeaseWritesNow(state);
    outage.failures = null;
    outage.workedMs = nowMs;
    outage.regainedMs ??= nowMs;
    return;
  }
  // A request that has timed out can be older than a success.
  if (outage.workedMs !== null && sentMs < outage.workedMs) return;
  outage.failures = { sinceMs: failures?.sinceMs ?? sentMs, includeWrite: isWrite || failures?.includeWrite === true };
  if (outage.lostSinceMs !== null || failures === null || nowMs - failures.sinceMs < lossDelayMs(state)) return;
  outage.lostSinceMs = nowMs;
  log(state, 'warn', 's3-lost', { kind: outcome.error.kind, code: outcome.error.code });
}

function retryLeaseWritesNow({ tasks, nowMs }: Writable<'tasks'>): void {
  for (const { leaseState } of tasks.values()) {
    const write = leaseState.pendingWrite;
    if (write !== null && write.dueMs !== NEVER) write.dueMs = nowMs;
  }
}

/** Returns true in the step in which this node has regained S3. That includes renewing its leases, for which peers wait. */
export function reconcileAccess(state: Writable<'outage'>): boolean {
  const { outage, nowMs } = state;
  probeIfDue(state);
  if (outage.lostSinceMs === null || outage.failures !== null) return false;
  if ([...state.tasks.values()].some((task) => isHolder(state, task) && !hasValidLease(state, task))) return false;
  log(state, 'info', 's3-regained', { afterMs: nowMs - outage.lostSinceMs });
  outage.lostSinceMs = null;
  outage.regainedMs = nowMs;
  return true;
}

/** An idle node can go minutes without a request, but its peers need to know soon when it loses or regains S3. */
function probeIfDue(state: Writable<'outage'>): void {
  const { failures, probedMs } = state.outage;
  if (state.phase !== 'running' || (failures === null && !state.peers.some(({ s3 }) => s3 === 'lost'))) return;
  // The renewals of a lease tell the same.
  if ([...state.tasks.values()].some((task) => isHolder(state, task))) return;
  if (hasPendingRequest(state, ({ kind }) => kind === 'probe')) return;
  const intervalMs = failures === null ? lossDelayMs(state) : outageRetryMs(state);
  if (probedMs !== null && scheduleIfFuture(state, after(probedMs, intervalMs))) return;
  if (failures !== null && scheduleIfFuture(state, after(failures.sinceMs, intervalMs))) return;
  state.outage.probedMs = state.nowMs;
  callStore(state, { kind: 'probe' }, PROBE, () => {});
}

/**
 * Returns how much longer this node leaves an expired lease to its holder, because both have just been through an outage.
 * A node that has only just started may have missed that outage, so it waits too. A holder that has crashed is no peer.
 */
export function renewalWaitMs(state: ReadonlyState, holder: string | null): number {
  const { lostSinceMs, regainedMs } = state.outage;
  const graceMs = recoveryGraceMs(state);
  const waitMs = lostSinceMs !== null || regainedMs === null ? graceMs : regainedMs + graceMs - state.nowMs;
  return waitMs > 0 && state.peers.some(({ id, s3 }) => id === holder && s3 === 'lost') ? waitMs : 0;
}
