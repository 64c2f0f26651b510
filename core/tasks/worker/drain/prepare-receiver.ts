/**
 * The successor's side of a preparation, which prepare-sender.ts describes. The host fetches the inputs of one task at a time, and
 * protects them from eviction until the task has started here, or until the old node stops asking for them.
 *
 * A preparation has no lease and reserves no resources. So its failure is only logged, and says nothing about the task or
 * about this node's health. The execution later fetches whatever is missing. Only if the package index is down does the old
 * node keep waiting, and this node then tries again for as long as it is asked.
 */

import { after } from '../../../time.ts';
import { type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { IndexOutage, PeerMessage, WorkerEvent } from '../port.ts';
import { addCachedData, cacheableFolders } from '../queue/cached-data.ts';
import { acceptsTasks, couldRun, fits, freeResources } from '../resources.ts';
import type { Preparation } from '../state.ts';
import { emit, log, scheduleIfFuture } from '../step.ts';
import { preparableInputs } from './early-inputs.ts';

const MAX_PREPARATIONS = 64;
/** A preparation ends after this many renewal intervals without a request. */
const RENEWALS_TO_EXPIRY = 3;

/** These reasons of a refusal are part of the protocol. */
export const INDEX_OUTAGE_REASONS: Readonly<Record<IndexOutage, string>> = {
  idle: 'the package index is unreachable, and the node is idle',
  busy: 'the package index is unreachable',
};

/** Adds or renews a preparation, and returns the response. */
export function handlePrepare(state: Writable<'handoff'>, spec: TaskSpec): PeerMessage {
  const { preparations, timings } = state;
  const key = taskKey(spec);
  const refuse = (reason: string): PeerMessage => ({ type: 'refuse', task: key, reason });
  if (!acceptsTasks(state)) return refuse('leaving');
  if (state.tasks.has(key)) return { type: 'prepared', task: key };
  const existing = preparations.get(key);
  // A task from the queue may have taken the room since the first request, but it may also end before the inputs are here.
  if (existing === undefined && !state.reservations.has(key) && !hasRoomFor(state, spec)) return refuse('no room');
  if (existing === undefined && preparations.size >= MAX_PREPARATIONS) return refuse('too many tasks');
  const expiresMs = after(state.nowMs, RENEWALS_TO_EXPIRY * timings.preparationRenewalMs);
  const preparation: Preparation = existing ?? { id: state.nextRequestId++, spec, status: 'waiting', expiresMs };
  preparation.expiresMs = expiresMs;
  preparations.set(key, preparation);
  if (preparation.retryMs !== undefined) {
    if (preparation.status === 'failed' && preparation.retryMs <= state.nowMs) {
      emit(state, { type: 'release-inputs', id: preparation.id });
      preparations.set(key, { ...preparation, id: state.nextRequestId++, status: 'waiting' });
    }
    return refuse(INDEX_OUTAGE_REASONS[state.tasks.size + state.reservations.size === 0 ? 'idle' : 'busy']);
  }
  if (preparation.status === 'failed') return refuse('the preparation failed');
  return { type: preparation.status === 'prepared' ? 'prepared' : 'preparing', task: key };
}

/** A new node can be cordoned for a moment, which takes its slots but not its room. */
const hasRoomFor = (state: ReadonlyState, spec: TaskSpec): boolean =>
  couldRun(state, spec) && fits(spec, { ...freeResources(state), ...(state.isCordoned && { slots: 1 }) });

export function handleInputsPrepared(
  state: Writable<'gossip' | 'handoff'>,
  { id, problem, isIndexDown }: WorkerEvent & { readonly type: 'inputs-prepared' },
): void {
  for (const [key, preparation] of state.preparations) {
    if (preparation.id !== id || preparation.status !== 'running') continue;
    preparation.status = problem === null ? 'prepared' : 'failed';
    preparation.retryMs = isIndexDown === true ? after(state.nowMs, state.timings.preparationRenewalMs) : undefined;
    if (problem === null) {
      state.cachedData = addCachedData(state.cachedData, cacheableFolders(preparableInputs(preparation.spec)));
      log(state, 'info', 'task-prepared', { task: key });
    } else log(state, 'warn', 'task-not-prepared', { task: key, why: problem });
  }
}

/** Ends the preparations that are no longer needed, and starts the next one. */
export function reconcilePreparations(state: Writable<'handoff'>): void {
  const { preparations } = state;
  if (preparations.size === 0) return;
  for (const [key, preparation] of preparations) {
    if (isNeeded(state, key, preparation)) continue;
    preparations.delete(key);
    if (preparation.status !== 'waiting') emit(state, { type: 'release-inputs', id: preparation.id });
  }
  const all = [...preparations.values()];
  if (all.some(({ status }) => status === 'running')) return;
  const next = all.find(({ status }) => status === 'waiting');
  if (next === undefined) return;
  next.status = 'running';
  emit(state, { type: 'prepare-inputs', id: next.id, spec: next.spec });
}

/** An execution that is starting may not have reached all inputs yet, so it still needs those that have been fetched. */
function isNeeded(state: ReadonlyState, key: string, { status, expiresMs }: Preparation): boolean {
  const program = state.tasks.get(key)?.program;
  const hasTakenOver = program !== undefined && (status === 'waiting' || program === 'running' || program === 'ended');
  return acceptsTasks(state) && !hasTakenOver && scheduleIfFuture(state, expiresMs);
}
