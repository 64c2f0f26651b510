/**
 * The receiver's side of a handoff, whose messages handoff.ts describes. When the receiver accepts an offer, it
 * reserves resources for a limited time, so that it does not promise them twice. On `take`, it starts the task at once,
 * from the sender's checkpoint and with the next fencing token. It cannot commit anything until the lease names it.
 *
 * The lease normally arrives in the sender's `yours`. In case it does not, the receiver also reads it from the bucket:
 *
 *     held by this node                 This is as good as `yours`.
 *     free, with the sender's token     This node claims it.
 *     still held by the sender          This node claims it once it has stayed unchanged for a whole lease duration.
 *     anything else                     The task has gone elsewhere, so this node stops its program.
 */

import type { StoredObject } from '../../../cloud/store-calls.ts';
import { invariant } from '../../../invariant.ts';
import { after, type MonoMs } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import { leaseKey } from '../../queue/keys.ts';
import { parseLease } from '../../queue/parse.ts';
import { type Lease, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable, WritableTask } from '../access.ts';
import type { PeerMessage } from '../port.ts';
import { keepsRoomForDeadline } from '../queue/at-risk.ts';
import { addTask } from '../queue/claim.ts';
import { claimStatus } from '../queue/observed.ts';
import { callPeer, callStore, hasPendingRequest } from '../requests.ts';
import { acceptsTasks, fits, freeResources, selectDevices } from '../resources.ts';
import { adoptLease, beginLeaseWrite, markLost, namesThisExecution } from '../running/lease-writes.ts';
import { claimedLease } from '../running/next-lease.ts';
import { isProgramActive, removeTask, startProgram, stopProgram } from '../running/program.ts';
import type { IncomingHandoff } from '../running/task-state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { S3_CLOCK_RESOLUTION_MS } from '../timings.ts';

const MAX_RESERVATIONS = 64;
/** The longest reservation. If the sender takes longer than this, its `take` is refused. */
export const MAX_RESERVATION_MS = 5 * MINUTE_MS;
/** How often the receiver reads the lease within one lease duration while it waits. */
const READS_PER_LEASE = 6;
/** The receiver stops the program if it has not obtained the lease within this many lease durations. */
const MAX_WAIT_LEASES = 5;

/** Reserves resources for a peer's task if possible, and returns the response. A repeated offer renews them. */
export function handleOffer(
  state: Writable<'handoff' | 'onDemand'>,
  senderId: string,
  offer: PeerMessage & { readonly type: 'offer' },
): PeerMessage {
  const { spec } = offer;
  const key = taskKey(spec);
  const refuse = (reason: string): PeerMessage => ({ type: 'refuse', task: key, reason });
  if (!acceptsTasks(state)) return refuse('leaving');
  if (state.tasks.has(key)) return refuse('already on this node');
  if (offer.cpu !== undefined && offer.cpu !== state.options.cpu) return refuse('another CPU');
  const existing = state.reservations.get(key);
  if (existing === undefined) {
    if (state.reservations.size >= MAX_RESERVATIONS || !fits(spec, freeResources(state))) return refuse('no room');
    if (keepsRoomForDeadline(state, spec, senderId)) return refuse('kept for a deadline');
  } else if (existing.senderId !== senderId) {
    return refuse('reserved for another node');
  }
  const expiresMs = after(state.nowMs, Math.min(MAX_RESERVATION_MS, offer.keepMs));
  const devices = existing?.devices ?? selectDevices(spec, freeResources(state)) ?? [];
  state.reservations.set(key, { spec, devices, senderId, expiresMs, offeredMs: state.nowMs });
  return { type: 'accept', task: key };
}

/** Starts a task for which the sender has a reservation, and returns the response. */
export function handleTake(
  state: Writable<'handoff' | 'onDemand' | 'tasks'>,
  senderId: string,
  take: PeerMessage & { readonly type: 'take' },
): PeerMessage {
  const key = take.task;
  const fencingToken = take.fencingToken + 1;
  const existing = state.tasks.get(key);
  const isDuplicate = existing?.incoming?.senderId === senderId && existing.fencingToken === fencingToken;
  if (isDuplicate) return { type: 'taking', task: key };

  const reservation = state.reservations.get(key);
  if (!acceptsTasks(state) || existing !== undefined || reservation?.senderId !== senderId) {
    return { type: 'refuse', task: key, reason: 'no room reserved' };
  }
  const task = addTask(state, reservation.spec, fencingToken, {
    senderId,
    startedMs: state.nowMs,
    hasReportedRunning: false,
    nextReadMs: nextLeaseReadMs(state),
    isReading: false,
    senderLease: null,
  });
  state.reservations.delete(key);
  startProgram(state, task, take.checkpoint ?? reservation.spec.resume);
  return { type: 'taking', task: key };
}

/** Drops a reservation that its sender no longer needs. */
export function handleRelease(state: Writable<'handoff' | 'queue'>, senderId: string, key: string): void {
  if (state.reservations.get(key)?.senderId === senderId) dropReservation(state, key);
}

export function expireReservations(state: Writable<'handoff' | 'queue'>): void {
  for (const [key, { expiresMs, offeredMs }] of state.reservations) {
    if (isBackInQueue(state, key, offeredMs) || !scheduleIfFuture(state, expiresMs)) dropReservation(state, key);
  }
}

/**
 * True if the sender has freed or lost the lease since its offer. It sends no `take` then, and its `release` can get lost.
 * The reservation would keep this node from claiming the very task that it is for.
 */
function isBackInQueue(state: ReadonlyState, key: string, offeredMs: MonoMs): boolean {
  const { leases, lastPollStartMs } = state.queue;
  if (!leases.has(key) || lastPollStartMs === null || lastPollStartMs <= offeredMs) return false;
  const { type } = claimStatus(state, key);
  return type === 'needs-read' || type === 'reclaimable';
}

function dropReservation(state: Writable<'handoff' | 'queue'>, key: string): void {
  state.reservations.delete(key);
  state.queue.needsSelection = true;
}

/** Handles a lease that the sender delivers without having been asked for it. */
export function handleYours(state: Writable<'tasks'>, yours: PeerMessage & { readonly type: 'yours' }): void {
  const task = state.tasks.get(yours.task);
  if (task !== undefined) acceptTransferredLease(state, task, yours.lease, yours.etag);
}

/** Stops this node's copy of a task because the sender keeps running it, unless this node already has the lease. */
export function handleKeep(state: Writable<'tasks'>, key: string): void {
  const task = state.tasks.get(key);
  if (task === undefined || task.incoming === null || task.leaseState.lease !== null) return;
  stopProgram(state, task, 'kept-by-sender', task.spec.stopTimeoutMs);
}

/** Tries to obtain the lease of a task that this node has received but does not hold yet. */
export function reconcileIncomingHandoff(
  state: Writable<'queue' | 'tasks'>,
  task: WritableTask<'lease' | 'program' | 'saves'>,
  incoming: IncomingHandoff,
): void {
  invariant(task.program !== 'none', 'A received task starts its program at once.');
  const hasWaitedTooLong = state.nowMs - incoming.startedMs > MAX_WAIT_LEASES * state.options.workload.leaseMs;
  if (hasWaitedTooLong) stopProgram(state, task, 'lease-lost', task.spec.stopTimeoutMs);
  // A claim is under way, and its result decides what happens next.
  if (task.leaseState.pendingWrite !== null) return;
  if (task.stopReason !== null) {
    if (!isProgramActive(task)) removeTask(state, task);
    return;
  }
  if (!incoming.hasReportedRunning && task.program !== 'starting') reportRunning(state, task, incoming);
  const isAwaitingSender = hasPendingRequest(state, ({ kind, owner }) => kind === 'report-running' && owner === task);
  if (isAwaitingSender || incoming.isReading || scheduleIfFuture(state, incoming.nextReadMs)) return;
  readLease(state, task, incoming);
}

/** Asks the sender for the lease. If the sender is gone or gives no clear response, the lease is read right away. */
function reportRunning(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'saves'>,
  incoming: IncomingHandoff,
): void {
  incoming.hasReportedRunning = true;
  const sender = state.peers.find(({ id }) => id === incoming.senderId);
  if (sender === undefined) {
    incoming.nextReadMs = state.nowMs;
    return;
  }
  const report: PeerMessage = { type: 'running', task: task.key };
  callPeer(state, { kind: 'report-running', owner: task }, sender.address, report, (response) => {
    if (response?.type === 'yours') acceptTransferredLease(state, task, response.lease, response.etag);
    else if (response?.type === 'keep') handleKeep(state, task.key);
    else incoming.nextReadMs = state.nowMs;
  });
}

function readLease(state: Writable<'tasks'>, task: WritableTask<'lease' | 'saves'>, incoming: IncomingHandoff): void {
  incoming.isReading = true;
  incoming.nextReadMs = nextLeaseReadMs(state);
  callStore(state, { kind: 'other', owner: task }, { op: 'get', key: leaseKey(task.spec) }, (outcome) => {
    incoming.isReading = false;
    // The sender's `yours` may have arrived during the read, which makes the result obsolete.
    const { lease, pendingWrite } = task.leaseState;
    if (outcome.ok && lease === null && pendingWrite === null) handleLeaseRead(state, task, incoming, outcome.value);
  });
}

const nextLeaseReadMs = (state: ReadonlyState): MonoMs =>
  after(state.nowMs, Math.ceil(state.options.workload.leaseMs / READS_PER_LEASE));

/** Acts on the lease in the bucket, as the table at the top of this file describes. */
function handleLeaseRead(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'saves'>,
  incoming: IncomingHandoff,
  found: StoredObject | null,
): void {
  const parsed = found === null ? null : parseLease(found.body);
  if (found === null || parsed?.ok !== true) {
    markLost(task, { lease: null, etag: found?.etag ?? null });
    return;
  }
  const lease = parsed.value;
  const { etag } = found;
  if (acceptTransferredLease(state, task, lease, etag)) return;
  const isSendersLease =
    lease.fencingToken === task.fencingToken - 1 && (lease.state === 'free' || lease.state === 'held');
  if (!isSendersLease) {
    markLost(task, { lease, etag });
    return;
  }

  if (incoming.senderLease?.etag !== etag) incoming.senderLease = { etag, sinceMs: state.nowMs };
  const unchangedMs = state.nowMs - incoming.senderLease.sinceMs;
  const isClaimable = lease.state === 'free' || unchangedMs > state.options.workload.leaseMs + S3_CLOCK_RESOLUTION_MS;
  if (!isClaimable || task.stopReason !== null) return;
  log(state, 'info', 'task-taken-over', { task: task.key, from: incoming.senderId, state: lease.state });
  task.leaseState.etag = etag;
  beginLeaseWrite(state, task, claimedLease(state, task.spec, lease, null), 'claim');
}

/** Adopts a lease if it names this execution and the task is still waiting for one. Returns true if it did. */
function acceptTransferredLease(
  state: Writable<'tasks'>,
  task: WritableTask<'lease' | 'saves'>,
  lease: Lease,
  etag: string,
): boolean {
  const { leaseState } = task;
  const isWaiting =
    task.incoming !== null && leaseState.lease === null && leaseState.pendingWrite === null && leaseState.lost === null;
  if (!isWaiting || !namesThisExecution(state, task, lease)) return false;
  adoptLease(state, task, lease, etag);
  task.saves.lastCommitted = lease.checkpoint;
  state.counters.received++;
  return true;
}
