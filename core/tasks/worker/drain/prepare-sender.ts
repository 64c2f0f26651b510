/**
 * The old node's side of a preparation, in which its successor fetches the data, packages, and image of a task that still
 * runs here. The successor is a newer node in the same slot: a replacement or a standby node. prepare-receiver.ts is its side.
 *
 * This node repeats `prepare` for each task. The response tells it how far the successor is, and the request tells the
 * successor to keep the inputs. A planned drain waits for the responses (node/drain/tasks.ts), but nothing in the worker
 * does. A package index that is down prolongs the wait. Every other failure ends it, including silence.
 */

import { after, NEVER } from '../../../time.ts';
import type { ReadonlyState, ReadonlyTask, Writable } from '../access.ts';
import type { IndexOutage, PeerMessage, PeerView } from '../port.ts';
import { callPeer } from '../requests.ts';
import { isHolder } from '../running/lease-writes.ts';
import { maySave } from '../running/saves.ts';
import type { OutgoingPreparation } from '../running/task-state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { isWorthPreparing } from './early-inputs.ts';
import { INDEX_OUTAGE_REASONS } from './prepare-receiver.ts';

/** The node gives up on a successor after this many requests in a row without a response. */
const MAX_UNANSWERED = 3;

/** Sends the requests that are due. */
export function reconcilePrepareRequests(state: Writable<'tasks'>): void {
  const successor = findSuccessor(state);
  if (successor === undefined) return;
  for (const task of state.tasks.values()) {
    if (!needsPreparation(state, task)) continue;
    if (task.preparation?.peerId !== successor.id)
      task.preparation = { peerId: successor.id, status: 'preparing', unanswered: 0, nextRequestMs: state.nowMs };
    if (!scheduleIfFuture(state, task.preparation.nextRequestMs)) sendPrepare(state, task, task.preparation, successor);
  }
}

/**
 * Counts the tasks for which a planned drain should wait. They count even before there is a successor, so that the node
 * cannot start its drain before the worker has heard of one.
 */
export function countUnpreparedTasks(state: ReadonlyState): number {
  const successorId = findSuccessor(state)?.id;
  let count = 0;
  for (const task of state.tasks.values()) {
    const { preparation } = task;
    const isSettled =
      preparation !== undefined && preparation.peerId === successorId && preparation.status !== 'preparing';
    if (!isSettled && task.program === 'running' && needsPreparation(state, task)) count++;
  }
  return count;
}

/** Returns what the successor has said if it cannot download the packages of a running task. */
export function findIndexOutage(state: ReadonlyState): IndexOutage | undefined {
  const successorId = findSuccessor(state)?.id;
  let found: IndexOutage | undefined;
  for (const task of state.tasks.values()) {
    const { preparation } = task;
    if (preparation?.indexOutage === undefined || preparation.peerId !== successorId) continue;
    if (found !== 'busy' && task.program === 'running' && needsPreparation(state, task))
      found = preparation.indexOutage;
  }
  return found;
}

/** Returns the one of these peers that has the task's inputs or is fetching them, if there is one. */
export const findPreparedPeer = ({ preparation }: ReadonlyTask, peers: readonly PeerView[]): PeerView | undefined =>
  preparation?.status === 'refused' ? undefined : peers.find(({ id }) => id === preparation?.peerId);

/** If the slot has several newer nodes, all but one are about to leave. */
const findSuccessor = ({ peers }: ReadonlyState): PeerView | undefined => peers.find(({ isSuccessor }) => isSuccessor);

/** A program that has been stopped for a drain still counts, because its last upload can take long. */
const needsPreparation = (state: ReadonlyState, task: ReadonlyTask): boolean =>
  task.startedMs !== null &&
  (task.exit === null || task.stopReason === 'drain') &&
  isHolder(state, task) &&
  maySave(task) &&
  isWorthPreparing(task.spec);

function sendPrepare(
  state: Writable<'tasks'>,
  task: ReadonlyTask,
  preparation: OutgoingPreparation,
  successor: PeerView,
): void {
  preparation.nextRequestMs = NEVER;
  const request: PeerMessage = { type: 'prepare', spec: task.spec };
  callPeer(state, { kind: 'other', owner: task }, successor.address, request, (response) => {
    preparation.unanswered = response === null ? preparation.unanswered + 1 : 0;
    const status = statusAfter(preparation, response);
    const fields = { task: task.key, successor: successor.id };
    if (status !== preparation.status && status === 'prepared') log(state, 'info', 'successor-prepared', fields);
    if (status !== preparation.status && status === 'refused')
      log(state, 'info', 'successor-unprepared', { ...fields, reason: reasonOf(response) });
    const { preparationPollMs, preparationRenewalMs } = state.timings;
    preparation.status = status;
    preparation.indexOutage = indexOutageAfter(preparation, response);
    // An idle successor is about to be released, so the old node must hear soon if it takes a task.
    const isUrgent = status === 'preparing' || preparation.indexOutage === 'idle';
    preparation.nextRequestMs = after(state.nowMs, isUrgent ? preparationPollMs : preparationRenewalMs);
  });
}

/** A successor that installs packages can be too busy to respond in time. */
function statusAfter(
  { status, unanswered }: OutgoingPreparation,
  response: PeerMessage | null,
): OutgoingPreparation['status'] {
  if (response === null) return unanswered < MAX_UNANSWERED ? status : 'refused';
  return response.type === 'preparing' || response.type === 'prepared' ? response.type : 'refused';
}

function indexOutageAfter(
  { indexOutage, unanswered }: OutgoingPreparation,
  response: PeerMessage | null,
): IndexOutage | undefined {
  if (response === null) return unanswered < MAX_UNANSWERED ? indexOutage : undefined;
  return (['idle', 'busy'] as const).find((kind) => INDEX_OUTAGE_REASONS[kind] === reasonOf(response));
}

const reasonOf = (response: PeerMessage | null): string =>
  response?.type === 'refuse' ? response.reason : 'no response';
