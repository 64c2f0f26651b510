/**
 * The sender's side of a handoff, in which a draining node passes a task directly to a peer. receive.ts is the other
 * side. The sender makes three exchanges with the receiver:
 *
 *     offer -> accept     While the task still runs here, a peer that core/placement selects reserves resources for it.
 *     take -> taking      Once the task has stopped and its checkpoint is committed, the receiver restores and starts
 *                         it. The receiver has no lease yet, so it cannot commit anything.
 *     running <- yours    The receiver reports that the task runs. The sender writes a lease that names the receiver
 *                         and has the next fencing token, and sends it back.
 *
 * If `running` does not arrive in time, the sender transfers the lease anyway. The receiver then finds it in the
 * bucket, or it expires if the receiver is gone. A task without a receiver is released to the queue instead, and gossip
 * announces it like a new task.
 */

import { invariant, mustExist } from '../../../invariant.ts';
import { planPlacement } from '../../../placement/plan.ts';
import { after, earliest, type MonoMs, NEVER } from '../../../time.ts';
import { MIB } from '../../../units.ts';
import { requiresOnDemand } from '../../queue/nodes/on-demand.ts';
import { awaitsService } from '../../queue/nodes/unserved.ts';
import type { Lease } from '../../queue/task.ts';
import type { ReadonlyState, ReadonlyTask, Writable, WritableTask } from '../access.ts';
import type { PeerMessage, PeerView } from '../port.ts';
import { cacheableFolders, cachedDataDigest } from '../queue/cached-data.ts';
import { callPeer, respondToPeer } from '../requests.ts';
import { beginLeaseWrite, isHolder } from '../running/lease-writes.ts';
import { changedLease, newNonce } from '../running/next-lease.ts';
import { describeAttemptEnd, isProgramActive } from '../running/program.ts';
import { hasUnsavedState, isPastUploadDeadline, saveAfterExit, uploadDeadlineMs } from '../running/saves.ts';
import { cpuOfImage } from '../running/suspend.ts';
import type { OutgoingHandoff } from '../running/task-state.ts';
import type { Drain } from '../state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { findPreparedPeer } from './prepare-sender.ts';
import { MAX_RESERVATION_MS } from './receive.ts';

/** A task is offered to one peer at a time, and to no more peers once this many have refused it. */
const MAX_REFUSALS = 3;
/** The maximum number of peers that the placement considers. */
const MAX_PEERS = 500;
/** How long a peer keeps its reservation beyond this node's deadline. */
const RESERVATION_MARGIN_MS = 15_000;
/** How many transferred leases are remembered for receivers that ask again. */
const MAX_TRANSFERRED_LEASES = 64;

/** Finds receivers for the tasks that have none, and sends them offers. */
export function offerTasks(state: Writable<'drain' | 'tasks'>, { deadlineMs, settleMs }: Drain): void {
  const remainingMs = deadlineMs - state.nowMs;
  if (remainingMs < settleMs + state.timings.peerTimeoutMs) return;
  const tasks = [...state.tasks.values()].filter((task) => needsReceiver(state, task));
  const bound = tasks.filter((task) => needsOnDemandReceiver(state, task));
  offerTo(state, bound, (peer) => peer.isOnDemand === true, remainingMs);
  offerTo(
    state,
    tasks.filter((task) => !bound.includes(task)),
    () => true,
    remainingMs,
  );
}

/** The lease counts this node as lost only once the task has left it, so the receiver cannot check this by itself. */
const needsOnDemandReceiver = ({ drain }: ReadonlyState, { spec, leaseState }: ReadonlyTask): boolean =>
  requiresOnDemand(spec, leaseState.lease, drain?.isLoss);

function offerTo(
  state: Writable<'drain' | 'tasks'>,
  tasks: readonly WritableTask<'drain'>[],
  suits: (peer: PeerView) => boolean,
  remainingMs: number,
): void {
  if (tasks.length === 0) return;

  // A peer that has refused one of these tasks is probably full, so it is not offered the others.
  const refusedBy = new Set(tasks.flatMap((task) => [...task.outgoing.refusedBy]));
  const peers = state.peers
    .filter((peer) => !peer.leaving && suits(peer))
    .slice(0, MAX_PEERS)
    .filter((peer) => !refusedBy.has(peer.id));
  const reservationMs = Math.min(MAX_RESERVATION_MS, Math.ceil(remainingMs + RESERVATION_MARGIN_MS));
  // Gossip does not tell which node has an image, so the placement could pass over a successor that has prepared.
  for (const task of tasks) {
    const successor = findPreparedPeer(task, peers);
    if (successor !== undefined) sendOffer(state, task, successor, reservationMs);
  }
  const unplaced = tasks.filter(({ outgoing }) => outgoing.stage === 'none');
  const requirements = unplaced.map((task) => ({
    task: task.key,
    memoryMiB: task.spec.memoryMiB,
    // A task that takes whole GPUs declares no GPU memory, but it still needs a peer that has some.
    gpuMemoryMiB: Math.max(task.spec.gpuMemoryMiB, Math.min(1, task.spec.work.gpus ?? 0)),
    stateMiB: checkpointSizeMiB(task),
    data: cacheableFolders(task.spec).map(cachedDataDigest),
  }));

  for (const placement of planPlacement(requirements, peers).placements) {
    // No peer has enough free resources for this task. The next plan tries again.
    if (placement.host === null) continue;
    const task = state.tasks.get(placement.task);
    const receiver = peers.find(({ id }) => id === placement.host);
    if (!mustExist(task, 'A placement names a task on this node.')) continue;
    if (!mustExist(receiver, 'A placement names one of the given peers.')) continue;
    sendOffer(state, task, receiver, reservationMs);
  }
}

const needsReceiver = (state: ReadonlyState, task: ReadonlyTask): boolean =>
  isHolder(state, task) &&
  task.program !== 'none' &&
  task.outgoing.stage === 'none' &&
  task.outgoing.refusedBy.size < MAX_REFUSALS &&
  task.evacuation?.kind !== 'finish' &&
  // The receiver's service may not have started either, and an offer does not tell it about the lost work.
  !awaitsService(task.leaseState.lease, state.role.unservedLifeMs) &&
  // A program that has ended on its own is settled here: see ending.ts.
  (task.exit === null || task.stopReason !== null);

function checkpointSizeMiB(task: ReadonlyTask): number {
  const bytes = task.saves.size?.bytes ?? task.leaseState.lease?.checkpoint?.bytes ?? 0;
  return Math.ceil(bytes / MIB);
}

function sendOffer(
  state: Writable<'drain' | 'tasks'>,
  task: WritableTask<'drain'>,
  receiver: PeerView,
  reservationMs: number,
): void {
  task.outgoing.receiverId = receiver.id;
  enterStage(task, 'offered', after(state.nowMs, 2 * state.timings.peerTimeoutMs));
  const offer: PeerMessage = {
    type: 'offer',
    spec: task.spec,
    stateMiB: checkpointSizeMiB(task),
    keepMs: reservationMs,
    ...cpuOfImage(state, task),
  };
  callPeer(state, { kind: 'other', owner: task }, receiver.address, offer, (response) => {
    // The offer was canceled meanwhile.
    if (task.outgoing.stage !== 'offered') return;
    if (response?.type === 'accept' && response.task === task.key) enterStage(task, 'accepted', NEVER);
    else handleRefusal(state, task);
    // The peer may have accepted too late, and would keep the room for minutes.
    if (response === null) callPeer(state, { kind: 'other' }, receiver.address, { type: 'release', task: task.key });
  });
}

function sendTake(
  state: Writable<'drain' | 'tasks'>,
  task: WritableTask<'drain'>,
  lease: Lease,
  receiver: PeerView,
): void {
  enterStage(task, 'taking', after(state.nowMs, 2 * state.timings.peerTimeoutMs));
  const take: PeerMessage = {
    type: 'take',
    task: task.key,
    fencingToken: lease.fencingToken,
    checkpoint: lease.checkpoint,
  };
  callPeer(state, { kind: 'other', owner: task }, receiver.address, take, (response) =>
    handleTakeResponse(state, task, response),
  );
}

function handleTakeResponse(
  state: Writable<'drain' | 'tasks'>,
  task: WritableTask<'drain'>,
  response: PeerMessage | null,
): void {
  // The receiver's `running` has overtaken this response.
  if (task.outgoing.stage !== 'taking') return;
  if (response !== null && !(response.type === 'taking' && response.task === task.key)) {
    handleRefusal(state, task);
    return;
  }
  // Even without a response, the receiver may have started the task. A short wait is better than starting over.
  const waitMs = response === null ? state.timings.peerTimeoutMs : state.timings.handoffStartMs;
  const latestMs = state.drain === null ? NEVER : after(state.drain.deadlineMs, -state.drain.settleMs);
  enterStage(task, 'waiting', earliest(after(state.nowMs, waitMs), latestMs));
}

/** Gives up on the current receiver, and has the drain look for another one in this step. */
function handleRefusal(state: Writable<'drain' | 'tasks'>, task: WritableTask<'drain'>): void {
  const { receiverId, refusedBy } = task.outgoing;
  if (mustExist(receiverId, 'Only a handoff that has a receiver can be refused.')) refusedBy.add(receiverId);
  enterStage(task, 'none', NEVER);
  if (state.drain !== null) state.drain.nextPlanMs = state.nowMs;
}

/** Withdraws the offer of a task that no longer needs a receiver, so that the peer can drop its reservation. */
export function cancelOffer(state: Writable<'tasks'>, task: WritableTask<'drain'>): void {
  const { stage } = task.outgoing;
  if (stage !== 'offered' && stage !== 'accepted') return;
  const receiver = findReceiver(state, task);
  enterStage(task, 'none', NEVER);
  if (receiver !== undefined) callPeer(state, { kind: 'other' }, receiver.address, { type: 'release', task: task.key });
}

function enterStage({ outgoing }: WritableTask<'drain'>, stage: OutgoingHandoff['stage'], deadlineMs: MonoMs): void {
  outgoing.stage = stage;
  outgoing.deadlineMs = deadlineMs;
  if (stage === 'none') outgoing.receiverId = null;
}

/** Returns the task's receiver, or undefined if it has none or that peer has left the cluster. */
const findReceiver = (state: ReadonlyState, task: ReadonlyTask): PeerView | undefined =>
  state.peers.find(({ id }) => id === task.outgoing.receiverId);

/**
 * Takes the next step for a task that the worker has stopped: it saves the final state, and then transfers the lease to
 * the receiver or frees it. Returns true once that write has started, or false while it waits for an upload or a peer.
 */
export function settleInterruptedTask(
  state: Writable<'drain' | 'tasks'>,
  task: WritableTask<'drain' | 'lease' | 'saves'>,
  lease: Lease,
): boolean {
  invariant(task.saves.uncommitted === null, 'A task is passed on only after its checkpoint is committed.');
  const { outgoing } = task;
  const { drain } = state;
  // Outside a drain, the task was stopped because its lease was in doubt. It just goes back to the queue.
  if (drain === null) {
    freeLease(state, task, lease);
    return true;
  }
  const hasTime = !isPastUploadDeadline(state);
  if (hasTime && !saveFinalState(state, task, drain)) return false;
  invariant(
    task.stopReason !== 'drain' || !hasUnsavedState(task),
    'A drained task leaves only once its last state is saved, or the user is told why not.',
  );

  // A notice can arrive during a planned move, after a Spot node has accepted the task.
  if (needsOnDemandReceiver(state, task) && findReceiver(state, task)?.isOnDemand !== true) cancelOffer(state, task);
  const receiver = findReceiver(state, task);
  if (outgoing.stage === 'none' || receiver === undefined) {
    freeLease(state, task, lease);
    return true;
  }
  if (hasTime && outgoing.stage === 'accepted') {
    sendTake(state, task, lease, receiver);
    return false;
  }
  const isReceiverRunning = outgoing.connection !== null;
  if (hasTime && !isReceiverRunning && scheduleIfFuture(state, outgoing.deadlineMs)) return false;
  if (outgoing.stage === 'waiting') transferLease(state, task, lease, receiver);
  else freeLease(state, task, lease);
  return true;
}

/** Starts the upload of the task's final state when its turn has come. Returns true once nothing is left to upload. */
function saveFinalState(state: Writable<'tasks'>, task: WritableTask<'saves'>, drain: Drain): boolean {
  if (task.saves.upload !== null) return false;
  if (task.stopReason !== 'drain' || !hasUnsavedState(task)) return true;
  // An upload that is not expected to fit is still tried, but only after those that are.
  const mustYield = !isUploadPlanned(task) && [...state.tasks.values()].some(needsBandwidth);
  return !mustYield && saveAfterExit(state, task, uploadDeadlineMs(drain));
}

const isUploadPlanned = ({ evacuation }: ReadonlyTask): boolean =>
  evacuation?.kind === 'full' || evacuation?.kind === 'partial';

export const needsBandwidth = (task: ReadonlyTask): boolean =>
  isUploadPlanned(task) && (isProgramActive(task) || task.saves.upload !== null || hasUnsavedState(task));

function freeLease(state: Writable<'tasks'>, task: WritableTask<'lease'>, lease: Lease): void {
  const end = describeAttemptEnd(state, task, lease, 'interrupted');
  beginLeaseWrite(state, task, changedLease(state, lease, { state: 'free', holder: null }, end), 'free');
}

function transferLease(state: Writable<'tasks'>, task: WritableTask<'lease'>, lease: Lease, receiver: PeerView): void {
  const ended = changedLease(state, lease, {}, describeAttemptEnd(state, task, lease, 'handed-off'));
  const next: Lease = { ...ended, holder: receiver.id, fencingToken: lease.fencingToken + 1, nonce: newNonce(state) };
  beginLeaseWrite(state, task, next, 'give');
}

/** Handles a peer's report that it is running a task and now wants the lease. */
export function handleRunning(state: Writable<'tasks'>, connection: number, peerId: string, key: string): void {
  const task = state.tasks.get(key);
  const outgoing = task?.outgoing;
  if (outgoing?.receiverId === peerId && (outgoing.stage === 'taking' || outgoing.stage === 'waiting')) {
    // The response has to wait until the lease is transferred.
    outgoing.stage = 'waiting';
    outgoing.connection = connection;
    return;
  }
  const transferred = state.transferredLeases.get(key);
  if (transferred?.receiverId === peerId) {
    respondToPeer(state, connection, { type: 'yours', task: key, lease: transferred.lease, etag: transferred.etag });
    return;
  }
  const isStillRunningHere = task !== undefined && isHolder(state, task) && isProgramActive(task);
  respondToPeer(state, connection, isStillRunningHere ? { type: 'keep', task: key } : { type: 'ok' });
}

/** Tells a waiting receiver that no lease will come from this node. The receiver then reads the lease itself. */
export function abortLeaseTransfer(state: Writable<'tasks'>, { outgoing }: WritableTask<'drain'>): void {
  const { connection } = outgoing;
  if (connection === null) return;
  outgoing.connection = null;
  respondToPeer(state, connection, { type: 'ok' });
}

/** Sends the receiver the lease that this node has just written for it. */
export function handleLeaseTransferred(
  state: Writable<'handoff'>,
  task: ReadonlyTask,
  lease: Lease,
  etag: string,
): void {
  const { receiverId, connection } = task.outgoing;
  state.counters.handedOver++;
  log(state, 'info', 'task-handed-off', { task: task.key, to: receiverId, running: connection !== null });

  const { transferredLeases } = state;
  if (mustExist(receiverId, 'A transferred lease has a receiver.')) {
    transferredLeases.set(task.key, { lease, etag, receiverId });
  }
  const [oldestKey] = transferredLeases.keys();
  if (transferredLeases.size > MAX_TRANSFERRED_LEASES && oldestKey !== undefined) transferredLeases.delete(oldestKey);

  const message: PeerMessage = { type: 'yours', task: task.key, lease, etag };
  const receiver = findReceiver(state, task);
  if (connection !== null) respondToPeer(state, connection, message);
  else if (receiver !== undefined) callPeer(state, { kind: 'other' }, receiver.address, message);
}
