/**
 * Sends requests to the bucket and to peers, and tracks them until they complete. The host delivers each response as an
 * event. If it fails to, worker.ts completes the request with a timeout, so no part of the worker waits forever.
 */

import type { StoreCall, StoreOutcome } from '../../cloud/store-calls.ts';
import type { Address } from '../../gossip/member.ts';
import { failure } from '../../result.ts';
import { after, type MonoMs } from '../../time.ts';
import type { ReadonlyState } from './access.ts';
import type { PeerMessage } from './port.ts';
import type { PendingRequest, RequestPurpose } from './state.ts';
import { emit, scheduleIfFuture } from './step.ts';

const STORE_TIMEOUT_MS = 5_000;
const MIN_LEASE_WRITE_TIMEOUT_MS = 750;
/** The host enforces the timeouts. The worker waits this much longer before it gives up on a request itself. */
const HOST_GRACE_MS = 2_000;

const NO_RESPONSE: StoreOutcome = failure({ kind: 'unknown', code: 'NoAnswer', message: 'No response in time.' });

/**
 * Sends a request to the bucket.
 * @param onResponse is called with the outcome, unless the request's owner has left this node by then. Only lease
 * writes omit it.
 */
export function callStore<Op extends StoreCall['op']>(
  state: ReadonlyState,
  purpose: RequestPurpose,
  call: Extract<StoreCall, { readonly op: Op }>,
  onResponse?: (outcome: StoreOutcome<Op>, sentMs: MonoMs) => void,
): void {
  const timeoutMs = purpose.kind === 'write-lease' ? leaseWriteTimeoutMs(state) : STORE_TIMEOUT_MS;
  state.counters.requests++;
  const id = trackRequest(state, timeoutMs, {
    purpose,
    op: call.op,
    timeoutResponse: NO_RESPONSE,
    onResponse: onResponse as PendingRequest['onResponse'],
  });
  emit(state, { type: 'store', id, call, timeoutMs });
}

/** A lease write times out early enough to be retried, so that one lost response does not cost the lease. */
function leaseWriteTimeoutMs(state: ReadonlyState): number {
  const quarterLeaseMs = Math.floor(state.options.workload.leaseMs / 4);
  return Math.min(STORE_TIMEOUT_MS, Math.max(MIN_LEASE_WRITE_TIMEOUT_MS, quarterLeaseMs));
}

/**
 * Sends a request to a peer's worker.
 * @param onResponse is called with the peer's response, or with null if none arrived in time.
 */
export function callPeer(
  state: ReadonlyState,
  purpose: RequestPurpose,
  to: Address,
  message: PeerMessage,
  onResponse: (response: PeerMessage | null) => void = () => {},
): void {
  const timeoutMs = state.timings.peerTimeoutMs;
  const id = trackRequest(state, timeoutMs, {
    purpose,
    timeoutResponse: null,
    onResponse: onResponse as PendingRequest['onResponse'],
  });
  emit(state, { type: 'ask', id, to, note: message, timeoutMs });
}

/** Responds to the request that a peer sent on this connection. */
export function respondToPeer(state: ReadonlyState, connection: number, response: PeerMessage): void {
  emit(state, { type: 'answer', connection, note: response });
}

export function hasPendingRequest(state: ReadonlyState, matches: (purpose: RequestPurpose) => boolean): boolean {
  for (const { purpose } of state.requests.values()) if (matches(purpose)) return true;
  return false;
}

/** Records a request as pending, and returns its ID. */
function trackRequest(
  state: ReadonlyState,
  timeoutMs: number,
  request: Omit<PendingRequest, 'sentMs' | 'expiresMs'>,
): number {
  const id = state.nextRequestId++;
  const expiresMs = after(state.nowMs, timeoutMs + HOST_GRACE_MS);
  scheduleIfFuture(state, expiresMs);
  state.requests.set(id, { ...request, sentMs: state.nowMs, expiresMs });
  return id;
}
