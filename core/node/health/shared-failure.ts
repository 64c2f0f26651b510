/**
 * Heals a cluster in which most nodes are sick. They may depend on something that has failed, such as a database, and new
 * nodes would then fail too. Or each has the same local defect, such as a full disk, and only new nodes help. No node
 * can tell which, so the cluster tries one additional node, the canary (canary.ts):
 *
 *     the canary passes its test  -> it replaces the sick node of its slot, and the other sick nodes get theirs together
 *     it fails                    -> it leaves, and all nodes wait for one, two, and then four boot timeouts
 *     the sick node recovers      -> that node releases the canary like a standby node, and the backoff ends
 *
 * The sick nodes take turns through their gossip records. A node whose canary has failed goes last, so that a slot that
 * cannot be filled does not hold up the others.
 */

import type { SlotLaunch } from '../../cloud/slot-generation.ts';
import { liveMembers, members } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import { MAX_FAILED_CANARIES, type PublishedTurn } from '../../gossip/member.ts';
import { MAX_TOGETHER, withinLimits } from '../../release/surge.ts';
import { zonesOf } from '../../slots/pools.ts';
import type { Provisioning } from '../../slots/provisioning-state.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after, type MonoMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { replacementSettledMs } from '../drain/interruption.ts';
import { findReplacement, predecessors } from '../peers/membership.ts';
import { runsEverywhere } from '../replicas/reported-replicas.ts';
import { LONG_AGO, type Step } from '../step.ts';
import type { Turn } from './canary-state.ts';
import { countRunningTasks, workloadHealth } from './workload-health.ts';

/** The first canary comes after this share of the boot timeout, so that a restart or a short outage needs none. */
const PATIENCE_SHARE = 0.5;
/** The longest pause, in boot timeouts. A higher value saves nodes in a long outage, but delays the healing after it. */
const MAX_PAUSE_FACTOR = 4;
/**
 * A node forgets the failed canaries once it has been healthy for this multiple of `provingMs`. If it forgot them at
 * once, a dependency that fails again and again would never get the longer pauses.
 */
export const MEMORY_FACTOR = 30;

type Fields = 'repair' | 'standby' | 'failedReplacements';

export interface Symptoms {
  /** A workload that has stayed unhealthy here while most nodes were, or null if there is none now. */
  readonly workload: string | null;
  /** True if most nodes are unhealthy, or have just been. */
  readonly isWidespread: boolean;
}

/** Updates this node's turn. In the phase `try`, the caller launches the canary. */
export function reconcileSharedFailure(state: Writable<Fields>, symptoms: Symptoms, step: Step): void {
  trackIllness(state, symptoms.workload, step);
  trackFailedCanaries(state);
  state.repair.shared.turn = nextTurn(state, symptoms, step);
}

function nextTurn(state: Writable<Fields>, { workload, isWidespread }: Symptoms, step: Step): Turn {
  const { repair } = state;
  const { shared } = repair;
  const { turn } = shared;
  if (turn.phase === 'try') {
    // The slot record can still name the canary of an earlier try.
    const hasLaunched = turn.hasLaunched || (ownLaunch(state)?.launched?.atMs ?? LONG_AGO) >= turn.sinceMs;
    const result = resultOfTry(state, turn.sinceMs, hasLaunched, step);
    if (result === 'unneeded' && findReplacement(state) !== null && state.standby === 'none') state.standby = 'release';
    if (result === 'open' || result === 'unneeded') return { ...turn, hasLaunched };
    if (result === 'failed') recordFailure(state, 'it did not pass', step);
    if (result === 'released') endBackoff(state);
    if (result === 'refused') goLast(state);
    if (result !== 'passed') repair.isReplacing = false;
  }
  // Once most nodes are healthy, new nodes are known to work.
  if (step.scheduleIfFuture(shared.pauseEndMs) && isWidespread) return { phase: 'pause' };
  if (!needsCanary(state, step)) return { phase: 'none' };
  const sinceMs = turn.phase === 'wait' ? turn.sinceMs : step.nowMs;
  // Nodes fall ill at about the same time, so gossip first needs to tell them of each other.
  const isKnown = !step.scheduleIfFuture(after(sinceMs, state.timings.recheckMs));
  if (workload === null || !isKnown || !isOwnTurn(state, isWidespread)) return { phase: 'wait', sinceMs };
  step.log('warn', 'canary-requested', { workload });
  return { phase: 'try', sinceMs: step.nowMs, hasLaunched: false };
}

/**
 * True if the node is in the queue for a canary. It stays there when the sick nodes have become a minority. Otherwise
 * they could all launch their replacements at once.
 */
export const isQueued = ({ repair: { shared } }: ReadonlyState): boolean =>
  shared.illness !== null && shared.turn.phase !== 'none';

function trackIllness(state: Writable<Fields>, workload: string | null, step: Step): void {
  const { timings, repair } = state;
  const { shared } = repair;
  if (workload !== null) {
    const spansZones =
      shared.illness?.spansZones === true ||
      liveMembers(state.gossip).some(({ meta }) => meta.workload === 'unhealthy' && meta.zone !== state.identity.zone);
    shared.illness = { workload, sinceMs: shared.illness?.sinceMs ?? step.nowMs, spansZones };
  }
  if (shared.illness === null && shared.failures === 0) return;
  const history = shared.illness === null ? undefined : repair.histories.get(shared.illness.workload);
  // A replica that has moved to the canary has not recovered here. A task worker that works again has no history either.
  const mayHaveMoved =
    shared.illness !== null && shared.turn.phase === 'try' && !runsEverywhere(state.spec, shared.illness.workload);
  const isHealthy =
    history === undefined ? workloadHealth(state) === 'healthy' && !mayHaveMoved : history.unhealthySince === null;
  shared.healthySinceMs = isHealthy ? (shared.healthySinceMs ?? step.nowMs) : null;
  // A sick workload often looks healthy for a moment after a restart.
  if (shared.healthySinceMs === null || step.scheduleIfFuture(after(shared.healthySinceMs, timings.restartAfterMs)))
    return;
  if (shared.illness !== null) endBackoff(state);
  shared.illness = null;
  if (step.scheduleIfFuture(after(shared.healthySinceMs, MEMORY_FACTOR * timings.provingMs))) return;
  Object.assign(shared, { failures: 0, healthySinceMs: null });
}

/**
 * Notes where the canaries of all slots fail, so that the next one tries another zone (launch/zones.ts). Once they have
 * failed everywhere, the zones are not the cause, and a new round begins.
 */
function trackFailedCanaries(state: Writable<'repair'>): void {
  const { shared } = state.repair;
  if (shared.illness === null) return;
  const live = liveMembers(state.gossip);
  const isSickIn = ({ slot, generation }: SlotLaunch): boolean =>
    live.some(
      ({ meta }) =>
        meta.workload === 'unhealthy' && meta.slotLaunch.slot === slot && meta.slotLaunch.generation < generation,
    );
  const known = members(state.gossip);
  shared.seenCanaries = shared.seenCanaries.filter((seen) => known.some(({ id }) => id === seen));
  for (const { id, meta } of known) {
    const hasFailed =
      meta.leaving?.cause === 'surplus' && meta.revision === state.revision && isSickIn(meta.slotLaunch);
    if (!hasFailed || shared.seenCanaries.includes(id)) continue;
    shared.seenCanaries = [...shared.seenCanaries, id];
    const zones = [...new Set([...shared.failedZones, meta.zone])];
    shared.failedZones = zonesOf(state.spec.launch.pools).every((zone) => zones.includes(zone)) ? [meta.zone] : zones;
  }
}

/**
 * - open: the canary is being launched or tested
 * - unneeded: it still is, but this node has recovered
 * - released: it has left after that
 * - passed: it takes over. This node may still wait for its tasks, which is no reason for other slots to stay down.
 * - failed: it has ended while this node is sick
 * - refused: EC2 has launched nothing, which says nothing about new nodes. So the next slot tries without a pause.
 * - dropped: the reason for the request is gone
 */
type TryResult = 'open' | 'unneeded' | 'released' | 'passed' | 'failed' | 'refused' | 'dropped';

function resultOfTry(state: ReadonlyState, sinceMs: MonoMs, hasLaunched: boolean, step: Step): TryResult {
  const launch = ownLaunch(state);
  const hasRecovered = state.repair.shared.illness === null;
  const hasEnded = state.failedReplacements.atMs > sinceMs || (hasLaunched && launch?.event === 'ended');
  if (hasEnded) return hasRecovered ? 'released' : 'failed';
  if (!step.scheduleIfFuture(replacementSettledMs(state))) return 'passed';
  if (!mayHaveCanary(state)) return 'dropped';
  const isUnderWay = findReplacement(state) !== null || launch?.launched != null || launch?.isCallOpen;
  if (hasRecovered) return isUnderWay ? 'unneeded' : 'dropped';
  return isUnderWay || step.scheduleIfFuture(after(sinceMs, state.spec.policy.bootTimeoutMs)) ? 'open' : 'refused';
}

const ownLaunch = ({ provisionings, identity }: ReadonlyState): Provisioning | undefined =>
  provisionings.get(identity.slotLaunch.slot);

function goLast(state: Writable<'repair'>): void {
  state.repair.shared.failures = Math.min(MAX_FAILED_CANARIES, failuresInCluster(state) + 1);
}

/**
 * The node has recovered, so its canaries were not needed, or failed for a cause that has passed. They must neither delay
 * the canary of the next outage, nor keep it out of their zones. Only their number stays, so that the pauses keep
 * growing if a dependency fails again and again.
 */
function endBackoff(state: Writable<Fields>): void {
  state.repair.shared.pauseEndMs = LONG_AGO;
  state.repair.shared.failedZones = [];
  state.failedReplacements = { ...state.failedReplacements, count: 0, zones: {} };
}

export function recordFailure(state: Writable<'repair'>, why: string, step: Step): void {
  const { shared } = state.repair;
  goLast(state);
  const pauseMs = state.spec.policy.bootTimeoutMs * Math.min(MAX_PAUSE_FACTOR, 2 ** (shared.failures - 1));
  shared.pauseEndMs = step.wakeIn(pauseMs);
  step.log('warn', 'canary-failed', { why, failures: shared.failures, pauseMs });
}

export const failuresInCluster = (state: ReadonlyState): number =>
  Math.max(state.repair.shared.failures, ...peerTurns(state).map(({ failures }) => failures));

/** An update replaces the node anyway, and a removed slot needs no node. */
const mayHaveCanary = ({ spec, update, identity }: ReadonlyState): boolean =>
  spec.policy.repair && update?.isHalted !== false && slotsOf(spec).has(identity.slotLaunch.slot);

/** A slot that already has two nodes gets no third one. */
function needsCanary(state: ReadonlyState, step: Step): boolean {
  const { illness } = state.repair.shared;
  if (illness === null || !mayHaveCanary(state)) return false;
  // A node that is being repaired beside a failed trial has no replacement yet. In the queue, its repair would end and start
  // in each step: see the story "a sick node beside a failed trial gets its replacement".
  if (state.repair.isReplacing) return false;
  if (findReplacement(state) !== null || predecessors(state).length > 0) return false;
  return !step.scheduleIfFuture(after(illness.sinceMs, PATIENCE_SHARE * state.spec.policy.bootTimeoutMs));
}

/** As in a batch of an update, nobody hands out the places: each node counts the slots that are ahead of it. */
function isOwnTurn(state: ReadonlyState, isWidespread: boolean): boolean {
  const { failures } = state.repair.shared;
  const { slot } = state.identity.slotLaunch;
  const peers = peerTurns(state);
  if (isWidespread && peers.some(({ phase }) => phase === 'pause')) return false;
  const goesFirst = (peer: PeerTurn): boolean =>
    peer.phase === 'wait' ? (peer.failures - failures || peer.slot - slot) < 0 : peer.phase === 'try';
  const live = liveMembers(state.gossip);
  const ahead = new Set([...peers.filter(goesFirst).map((peer) => peer.slot), ...slotsWithAdditionalNode(live)]);
  const hasTakenOver = (canary: Member): boolean =>
    canary.meta.turn?.phase === 'pass' &&
    canary.meta.workload === 'healthy' &&
    live.every((other) => other === canary || other.meta.slotLaunch.slot !== canary.meta.slotLaunch.slot);
  // A node that runs tasks still does some of its work.
  const places = live.some(hasTakenOver) && countRunningTasks(state) === 0 ? withinLimits(state.spec, MAX_TOGETHER) : 1;
  return !ahead.has(slot) && ahead.size < places;
}

/** The slots with a second node that is still being tried, or has yet to finish the drain after a try. */
function slotsWithAdditionalNode(live: readonly Member[]): number[] {
  const hasNodeBefore = ({ slot, generation }: SlotLaunch): boolean =>
    live.some(({ meta }) => meta.slotLaunch.slot === slot && meta.slotLaunch.generation < generation);
  const isAdditional = ({ meta: { leaving, workload, slotLaunch } }: Member): boolean =>
    leaving === null
      ? workload === 'starting' && hasNodeBefore(slotLaunch)
      : leaving.cause === 'repair' || leaving.cause === 'surplus';
  return live.filter(isAdditional).map(({ meta }) => meta.slotLaunch.slot);
}

interface PeerTurn extends PublishedTurn {
  readonly slot: number;
}

const peerTurns = ({ gossip, identity }: ReadonlyState): PeerTurn[] =>
  liveMembers(gossip).flatMap(({ id, meta }) => {
    const turn = id === identity.id || meta.leaving !== null ? undefined : meta.turn;
    return turn === undefined ? [] : { ...turn, slot: meta.slotLaunch.slot };
  });
