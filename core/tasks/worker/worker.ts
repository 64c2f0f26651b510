/**
 * The worker runs batch tasks on one node. It finds them in the cluster's bucket, claims and runs them, and saves their
 * checkpoints. It hands them to peers when the node drains, and archives them when they finish.
 *
 * There is no queue server. A task is an object in S3, its "open object", and a second object holds its lease. Nodes
 * change a lease only with conditional writes, so S3 decides every race. The worker does no I/O itself: its host sends
 * it events and carries out the effects that it returns (port.ts).
 *
 * This file dispatches the events. The work is done in these files:
 *
 *     finding tasks          submissions.ts, poll.ts, assign.ts, by-size.ts, choose.ts, claim.ts, suspects.ts
 *     keeping a lease        holding.ts, lease-writes.ts, next-lease.ts
 *     outages of S3          pause.ts, access.ts, confirmation.ts
 *     running a program      program.ts, saves.ts
 *     finishing a task       ending.ts, gates.ts, archive.ts
 *     draining the node      drain.ts, handoff.ts, receive.ts, rescue.ts
 *     preparing a move       prepare-sender.ts, prepare-receiver.ts
 *     informing peers        publish.ts, on-demand-request.ts, survey.ts
 */

import type { StoreOutcome } from '../../cloud/store-calls.ts';
import { mustExist } from '../../invariant.ts';
import { success } from '../../result.ts';
import { randomInt } from '../../rng.ts';
import { CLOSING_MS } from '../../scaling/demand.ts';
import { after, type Context, type MonoMs, monoMs, NEVER } from '../../time.ts';
import { MAX_SIGNALED } from '../queue/reports/attempt-extras.ts';
import type { ReadonlyState, Writable } from './access.ts';
import { beginEvacuation, reconcileDrain, requestReplan } from './drain/drain.ts';
import { cancelOffer, handleRunning } from './drain/handoff.ts';
import { handleInputsPrepared, handlePrepare, reconcilePreparations } from './drain/prepare-receiver.ts';
import { reconcilePrepareRequests } from './drain/prepare-sender.ts';
import {
  expireReservations,
  handleKeep,
  handleOffer,
  handleRelease,
  handleTake,
  handleYours,
} from './drain/receive.ts';
import { endRescue, reconcileRescues } from './drain/rescue.ts';
import { MAX_STOP_MS } from './drain/stop-times.ts';
import { reconcileAccess, recordAccess } from './outage/access.ts';
import { handleNodesFound, reconcileConfirmation, trackMissingPeers } from './outage/confirmation.ts';
import { noOutage } from './outage/outage-state.ts';
import type { PeerMessage, PeerView, WorkerEffect, WorkerEvent } from './port.ts';
import { reconcilePublish } from './publish.ts';
import { countUnarchived, reconcileArchive, reconcileOrphans } from './queue/archive.ts';
import { reconcileSelection } from './queue/choose.ts';
import { emptyGateUpdates, reconcileGates } from './queue/gates.ts';
import { reconcileOnDemandRequest } from './queue/on-demand-request.ts';
import { noteAnnouncement, requireFullPoll } from './queue/partial-poll.ts';
import { pollSoon, reconcilePoll } from './queue/poll.ts';
import type { QueueView } from './queue/queue-state.ts';
import { emptySubmissionWatch, reconcileSubmissions } from './queue/submissions.ts';
import { reconcileSurvey } from './queue/survey.ts';
import { handleNodeDescribed } from './queue/suspects.ts';
import { respondToPeer } from './requests.ts';
import { handleOutputResult } from './running/ending.ts';
import { handleLeaseResponse, reconcileTask } from './running/holding.ts';
import { handleActivity, reconcileIdleReports } from './running/idle-reports.ts';
import { reconcileNodeProblem } from './running/node-problem.ts';
import { handleCarried, handleProgramEnded, handleProgramStarted } from './running/program.ts';
import { handleInherited, handleMarker, handleSaved, handleSaveFailed, handleSaveNeedless } from './running/saves.ts';
import { handleSaveBegun } from './running/unsaved.ts';
import type { WorkerOptions, WorkerState } from './state.ts';
import { emit, log, scheduleIfFuture } from './step.ts';
import { WORKER_TIMINGS } from './timings.ts';

export type { WorkerOptions, WorkerState } from './state.ts';

interface WorkerStep {
  readonly state: WorkerState;
  readonly effects: readonly WorkerEffect[];
}

type TaskEvent = Extract<WorkerEvent, { readonly task: string }>;

export function createWorker(options: WorkerOptions, { nowMs, wallMs, rng }: Context): WorkerState {
  const randomDigits = (): string => randomInt(rng, 36 ** 6).toString(36);
  return {
    nowMs,
    wallMs,
    rng,
    wakeMs: NEVER,
    effects: [],
    options,
    timings: WORKER_TIMINGS[options.preset],
    phase: 'waiting',
    drain: null,
    isCordoned: false,
    peers: [],
    role: { surveysDemand: false, hasMixedSizes: false },
    tasks: new Map(),
    reservations: new Map(),
    preparations: new Map(),
    transferredLeases: new Map(),
    queue: emptyQueueView(nowMs),
    submissions: emptySubmissionWatch(nowMs),
    survey: { result: null, holders: new Map(), dueMs: nowMs, arrayRunMs: new Map(), submissions: null },
    losses: { agentStartedMs: wallMs, nodes: new Map(), blamedNodes: new Set() },
    outage: noOutage(),
    archive: { items: [], nextJournal: 1 },
    gateUpdates: emptyGateUpdates(nowMs),
    idleList: { stored: '', storedMs: wallMs, nextMs: nowMs },
    rescues: new Set(),
    onDemand: {
      policies: new Map(),
      nextCheckMs: nowMs,
      checkedInputs: '',
      urgentHere: new Set(),
      urgentWaiting: 0,
      wish: null,
      requestedUntilMs: monoMs(0),
      isRequested: false,
    },
    nodeProblem: null,
    cachedData: options.cachedData ?? [],
    newestTaskAt: 0,
    lastPublished: null,
    bytesPerSecond: null,
    requests: new Map(),
    nextRequestId: 1,
    noncePrefix: `${randomDigits()}${randomDigits()}`,
    nextNonce: 1,
    counters: {
      requests: 0,
      claims: 0,
      claimsLost: 0,
      done: 0,
      failed: 0,
      interrupted: 0,
      handedOver: 0,
      received: 0,
      checkpoints: 0,
      leasesLost: 0,
    },
  };
}

const emptyQueueView = (nowMs: MonoMs): QueueView => ({
  entries: [],
  unreadTasks: 0,
  isComplete: true,
  isPartial: false,
  leases: new Map(),
  specs: new Map(),
  parts: new Map(),
  orphans: new Map(),
  candidates: [],
  possiblyReleased: [],
  waiting: new Map(),
  head: null,
  idleSinceMs: null,
  needsSelection: false,
  nextSelectionMs: NEVER,
  isOutdated: false,
  poll: null,
  nextPollMs: NEVER,
  nextFullPollMs: nowMs,
  lastFullPoll: { startedMs: null, pages: 0, tasks: 0 },
  announced: [],
  listedMs: 0,
  lastPollStartMs: null,
  lastPollEndMs: nowMs,
  lastArrivalMs: nowMs,
  pageLimit: 1,
  claimsAtPollStart: 0,
  claimsLostAtPollEnd: 0,
  hasListed: false,
  emptyPolls: 0,
  followUp: null,
  nextOrphanScanMs: nowMs,
});

/**
 * Handles one event, and then lets every part of the worker compare the state with what should be happening. That is
 * why a lost or repeated event does no lasting harm. The step changes the state in place. The host must run another
 * step by `state.wakeMs`.
 */
export function stepWorker(state: WorkerState, event: WorkerEvent, ctx: Context): WorkerStep {
  if (state.phase === 'stopped') return { state, effects: [] };
  beginStep(state, ctx);
  handleEvent(state, event);
  expireRequests(state);
  expireReservations(state);
  reconcileConfirmation(state);
  // A drain decides first which programs must stop, so that the tasks can act on that in the same step.
  reconcileDrain(state);
  for (const task of [...state.tasks.values()]) reconcileTask(state, task);
  // The polls have backed off during the outage.
  if (reconcileAccess(state)) pollSoon(state, 0);
  reconcileRescues(state);
  reconcilePrepareRequests(state);
  reconcilePreparations(state);
  // Claims depend on the resources that the tasks above have freed, and on whether a node problem pauses them.
  reconcileNodeProblem(state);
  reconcileSelection(state);
  // The selection, the survey, and a submission can ask for an earlier poll.
  reconcileSurvey(state);
  reconcileSubmissions(state);
  reconcilePoll(state);
  reconcileOnDemandRequest(state);
  reconcileOrphans(state);
  reconcileGates(state);
  reconcileArchive(state);
  reconcileIdleReports(state);
  // These two come last because they report the result of everything above.
  reconcilePublish(state);
  reconcileStop(state);
  return { state, effects: state.effects };
}

/** Counts the tasks that a drain must wait for. The node's controller treats them as in-flight requests. */
export const countUnsettledTasks = (state: ReadonlyState): number =>
  state.tasks.size + (state.drain === null ? 0 : state.rescues.size + countUnarchived(state));

function beginStep(state: WorkerState, { nowMs, wallMs, rng }: Context): void {
  state.nowMs = nowMs;
  state.wallMs = wallMs;
  state.rng = rng;
  state.wakeMs = NEVER;
  state.effects = [];
}

function handleEvent(state: WorkerState, event: WorkerEvent): void {
  switch (event.type) {
    case 'tick':
      return;
    case 'start':
      if (state.phase !== 'waiting') return;
      state.phase = 'running';
      pollSoon(state, state.timings.startupDelayMs);
      return;
    case 'stop':
      state.phase = 'stopping';
      beginEvacuation(state, after(state.nowMs, event.timeoutMs), 'stop');
      return;
    case 'leaving': {
      const remainingMs = event.deadlineMs === null ? MAX_STOP_MS : event.deadlineMs - state.wallMs;
      beginEvacuation(state, after(state.nowMs, remainingMs), event.cause);
      return;
    }
    case 'cordon':
      state.isCordoned = event.isCordoned;
      // Without its reservation, a peer's `take` is refused, so no further task can delay the drain.
      if (event.isCordoned) state.reservations.clear();
      else pollSoon(state, 0);
      return;
    case 'role':
      // The sizer exempts an oversized node so that it takes waiting tasks, which the node may not have seen yet.
      if (state.role.smallerSizes && !event.role.smallerSizes) pollSoon(state, 0);
      // A new deciding node needs a survey at once. After it has closed a slot, only a survey that starts `CLOSING_MS`
      // later shows all tasks of that slot's node.
      if (event.role.surveysDemand) pollSoon(state, state.role.surveysDemand ? CLOSING_MS : 0);
      state.role = event.role;
      state.queue.needsSelection = true;
      return;
    case 'peers':
      updatePeers(state, event.peers);
      return;
    case 'work-announced':
      noteAnnouncement(state, event.at);
      pollSoon(state, 0);
      return;
    case 'stored':
      completeRequest(state, event.id, treatOversizedAsInvalid(event.outcome));
      return;
    case 'node-described':
      handleNodeDescribed(state, event.instanceId, event.node);
      return;
    case 'nodes-found':
      handleNodesFound(state, event.nodes);
      return;
    case 'answered':
      completeRequest(state, event.id, event.note);
      return;
    case 'asked':
      handlePeerMessage(state, event.connection, event.from, event.note);
      return;
    case 'inputs-prepared':
      handleInputsPrepared(state, event);
      return;
    case 'bandwidth':
      if (event.bytesPerSecond > 0) state.bytesPerSecond = event.bytesPerSecond;
      requestReplan(state);
      return;
    default:
      handleTaskEvent(state, event);
  }
}

/**
 * Replaces an object that is too long to read with an empty one, which is then skipped like any other invalid object.
 * As an error, the read would be retried forever and block the queue.
 */
const treatOversizedAsInvalid = (outcome: StoreOutcome): StoreOutcome =>
  !outcome.ok && outcome.error.code === 'TooLong' ? success({ body: '', etag: 'too long' }) : outcome;

function updatePeers(state: Writable<'node' | 'outage' | 'queue'>, peers: readonly PeerView[]): void {
  const peerIds = new Set(peers.map(({ id }) => id));
  const hasLostPeer = state.peers.some(({ id }) => !peerIds.has(id));
  trackMissingPeers(state, peers);
  state.peers = peers;
  // A lost peer's tasks become claimable when their leases expire, at most one lease duration from now.
  if (!hasLostPeer || state.phase !== 'running') return;
  requireFullPoll(state, state.options.workload.leaseMs);
  pollSoon(state, state.options.workload.leaseMs);
}

function handlePeerMessage(
  state: Writable<'handoff' | 'onDemand' | 'queue' | 'tasks'>,
  connection: number,
  senderId: string,
  message: PeerMessage,
): void {
  switch (message.type) {
    case 'running':
      // This is the only request whose response can be deferred, because it may have to wait for a lease write.
      handleRunning(state, connection, senderId, message.task);
      return;
    case 'prepare':
      respondToPeer(state, connection, handlePrepare(state, message.spec));
      return;
    case 'offer':
      respondToPeer(state, connection, handleOffer(state, senderId, message));
      return;
    case 'take':
      respondToPeer(state, connection, handleTake(state, senderId, message));
      return;
    case 'yours':
      handleYours(state, message);
      break;
    case 'keep':
      handleKeep(state, message.task);
      break;
    case 'release':
      handleRelease(state, senderId, message.task);
      break;
    // The other message types make sense only as responses. As requests, they are acknowledged and ignored.
  }
  respondToPeer(state, connection, { type: 'ok' });
}

function expireRequests(
  state: Writable<'archive' | 'drain' | 'gossip' | 'handoff' | 'outage' | 'queue' | 'survey' | 'tasks'>,
): void {
  for (const [id, { expiresMs, timeoutResponse }] of [...state.requests]) {
    if (!scheduleIfFuture(state, expiresMs)) completeRequest(state, id, timeoutResponse);
  }
}

function completeRequest(
  state: Writable<'archive' | 'drain' | 'gossip' | 'handoff' | 'outage' | 'queue' | 'survey' | 'tasks'>,
  id: number,
  response: StoreOutcome | PeerMessage | null,
): void {
  const request = state.requests.get(id);
  // The response is a duplicate, or it arrived after the request had timed out.
  if (request === undefined) return;
  state.requests.delete(id);
  // These frequent reads would hide that the requests for the queue itself keep failing.
  if (request.op !== undefined && request.purpose.kind !== 'read-submitted')
    recordAccess(state, request.op, request.sentMs, response as StoreOutcome);
  const { owner } = request.purpose;
  const task = owner && state.tasks.get(owner.key);
  if (task !== owner) return;
  if (request.onResponse !== undefined) {
    request.onResponse(response, request.sentMs);
  } else if (mustExist(task, 'A request without a callback is the lease write of a task.')) {
    handleLeaseResponse(state, task, response as StoreOutcome);
  }
}

/** Completes a stop once all tasks have left the node and the finished ones are archived, or at the deadline. */
function reconcileStop(state: Writable<'node'>): void {
  const { drain } = state;
  if (state.phase !== 'stopping' || !mustExist(drain, 'A stopping worker is draining.')) return;
  if (countUnsettledTasks(state) > 0) {
    if (scheduleIfFuture(state, drain.deadlineMs)) return;
    log(state, 'warn', 'tasks-left-behind', { held: state.tasks.size, ended: state.archive.items.length });
  }
  state.phase = 'stopped';
  state.wakeMs = NEVER;
  emit(state, { type: 'stopped' });
}

/** Applies what the host reports about one execution. */
function handleTaskEvent(state: Writable<'drain' | 'gossip' | 'queue' | 'tasks'>, event: TaskEvent): void {
  if (event.type === 'files-kept') endRescue(state, event);
  const task = state.tasks.get(event.task);
  // A late event can belong to an execution that has left this node, even if the same task has come back since.
  if (task === undefined || task.fencingToken !== event.fencingToken) return;
  switch (event.type) {
    case 'task-started':
      handleProgramStarted(state, task, event);
      return;
    case 'task-carried':
    case 'task-ended':
      if (event.type === 'task-carried') handleCarried(state, task, event.copy);
      else handleProgramEnded(state, task, event);
      // A program that ended on its own leaves nothing to hand off.
      if (task.stopReason === null) cancelOffer(state, task);
      return;
    case 'task-usage':
      // A late sample must not replace the final usage, which came with the exit.
      if (task.exit === null) task.usage = event.usage;
      return;
    case 'task-activity':
      handleActivity(state, task, event.sample);
      return;
    case 'task-signaled':
      task.signaled = event.names.join(', ').slice(0, MAX_SIGNALED);
      return;
    case 'task-can-save':
      task.canSave = true;
      return;
    case 'files-at-risk':
      task.atRisk = { files: event.files, bytes: event.bytes };
      return;
    case 'output-saved':
    case 'output-failed':
      handleOutputResult(state, task, event);
      return;
    case 'files-kept':
      task.keepUntilMs = 'over';
      return;
    // Below, an event that ends with `break` changes the inputs of the evacuation plan.
    case 'task-not-notified':
      task.notification &&= { ...task.notification, isDelivered: false, mayHaveArrived: event.mayHaveArrived === true };
      break;
    case 'checkpoint-inherited':
      handleInherited(task, event.checkpoint);
      return;
    case 'task-marked':
      handleMarker(state, task, event);
      break;
    case 'save-begun':
      handleSaveBegun(state, task, event.seq, event.files);
      return;
    case 'task-size':
      task.saves.size = { bytes: event.bytes, changedBytes: event.changedBytes };
      task.saves.changedSinceMs = event.changedBytes === 0 ? null : (task.saves.changedSinceMs ?? state.nowMs);
      break;
    case 'saved':
      handleSaved(state, task, event);
      break;
    case 'save-needless':
      handleSaveNeedless(task);
      break;
    case 'save-failed':
      handleSaveFailed(state, task, event, event.isBlocked);
      break;
  }
  requestReplan(state);
}
