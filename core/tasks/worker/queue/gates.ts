/**
 * Tells the gates (gates/gate.ts) about the tasks that have ended on this node, which releases those that wait for
 * them. One pass runs at a time, and covers all endings so far. If the node fails first, the reconciler catches up.
 */

import { randomBetween } from '../../../rng.ts';
import { after, type MonoMs } from '../../../time.ts';
import { type Advance, advanceGates, listGates } from '../../gates/advance.ts';
import { type Ending, indexEndings, mayAffect } from '../../gates/decide.ts';
import { endingsToTell, type ProgressOptions } from '../../gates/progress.ts';
import { SUBMITTED } from '../../queue/keys.ts';
import type { StoreScript } from '../../queue/store/store-script.ts';
import { type TaskRecord, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { announceTask } from '../publish.ts';
import { callStore, hasPendingRequest } from '../requests.ts';
import { acceptsTasks, freeResources, hasSpareCapacity } from '../resources.ts';
import { runScript } from '../run-script.ts';
import { newNonce } from '../running/next-lease.ts';
import type { GateUpdates } from '../state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { retryDelayMs } from '../timings.ts';

export const emptyGateUpdates = (nowMs: MonoMs): GateUpdates => ({
  endings: new Map(),
  isRunning: false,
  startedMs: null,
  nextMs: nowMs,
  foundNoGates: false,
  failures: 0,
});

/** Only a success releases successors, but any ending frees a turn in the task's own gate. */
export function noteEnding(state: Writable<'archive'>, { spec, lease }: TaskRecord): void {
  const { id, run, gate } = spec;
  const isDone = lease.state === 'done';
  if (isDone || gate !== undefined)
    state.gateUpdates.endings.set(taskKey(spec), { id, run, isDone, mayBeInGate: gate !== undefined });
}

/** True if the task's gate may still list it. Its open object and its lease must then stay. */
export const isInGate = (state: ReadonlyState, key: string): boolean =>
  state.gateUpdates.endings.get(key)?.mayBeInGate === true;

export function reconcileGates(state: Writable<'archive' | 'gossip' | 'queue'>): void {
  const { gateUpdates: updates, timings } = state;
  if (updates.isRunning || updates.endings.size === 0 || scheduleIfFuture(state, updates.nextMs)) return;
  if (updates.startedMs !== null && canWait(state)) {
    if (scheduleIfFuture(state, after(updates.startedMs, timings.flushMs))) return;
  }
  const endings = new Map(updates.endings);
  updates.isRunning = true;
  updates.startedMs = state.nowMs;
  // A failed write may have released tasks all the same, so the pass after it looks for their open objects.
  runScript(state, pass([...endings.values()], updates.failures > 0, { wallMs: state.wallMs }), (result) => {
    updates.isRunning = false;
    updates.foundNoGates = result?.hasGates === false;
    if (result !== null && (result.opened > 0 || (updates.failures > 0 && result.hasGates))) announceRelease(state);
    if (result?.isFinished === true) {
      for (const key of endings.keys()) updates.endings.delete(key);
      updates.failures = 0;
      updates.nextMs = after(state.nowMs, timings.publishMs);
      return;
    }
    if (updates.failures === 1) log(state, 'warn', 'release-failed', { gates: result?.unfinished.length ?? null });
    // The jitter separates nodes that keep writing to the same gate.
    const delayMs = retryDelayMs(timings, updates.failures++) * randomBetween(state.rng, 0.2, 1);
    updates.nextMs = after(state.nowMs, Math.round(delayMs));
  });
}

/**
 * A cluster without gates should not pay for a listing after each task. A node that fills its room with other tasks at
 * once therefore collects its endings for a while.
 */
function canWait(state: ReadonlyState): boolean {
  const { foundNoGates, endings } = state.gateUpdates;
  if (!foundNoGates || !acceptsTasks(state)) return false;
  const isChoosing = hasPendingRequest(state, ({ kind }) => kind === 'read-spec' || kind === 'read-gates');
  if (!isChoosing && hasSpareCapacity(freeResources(state))) return false;
  return [...endings.values()].every(({ mayBeInGate }) => !mayBeInGate);
}

interface Pass extends Advance {
  readonly hasGates: boolean;
  readonly isFinished: boolean;
}

function* pass(all: readonly Ending[], repairs: boolean, options: ProgressOptions): StoreScript<Pass | null> {
  const gates = yield* listGates();
  if (gates === null) return null;
  const { endings, isFinished } = yield* endingsToTell(gates, indexEndings(all), options);
  const keys = gates.filter((gate) => mayAffect(endings, gate)).map(({ key }) => key);
  const advance = yield* advanceGates(keys, endings, repairs);
  return { ...advance, hasGates: gates.length > 0, isFinished: isFinished && advance.unfinished.length === 0 };
}

function announceRelease(state: Writable<'gossip' | 'queue'>): void {
  const { queue } = state;
  announceTask(state);
  queue.emptyPolls = 0;
  queue.isOutdated = true;
  // This may be the last node of a cluster that scales to zero.
  if (state.drain === null) return;
  callStore(state, { kind: 'other' }, { op: 'put', key: SUBMITTED, body: newNonce(state) }, () => {});
}
