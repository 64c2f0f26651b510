/**
 * Decides when a node must drain or needs a successor. It reacts to five things:
 *
 *     an interruption notice                       -> drain at once
 *     a risk, such as a rebalance recommendation   -> launch a standby node or an early replacement
 *     an operator who avoids this node's zone      -> launch a replacement, when it is this node's turn
 *     another node in the same slot                -> drain if this node is surplus, or once it is superseded
 *     a scale-in that removed this node's slot     -> drain as soon as that is safe
 */

import type { Member } from '../../gossip/member.ts';
import { readImds, type Signal } from '../../interruption/signals.ts';
import { expire, type InterruptionChange, type InterruptionStep, learn } from '../../interruption/tracker.ts';
import { hasOnlyFailedVersion } from '../../release/versions.ts';
import { catalogOf, scaledTasks } from '../../sizes/node-sizes.ts';
import { decideAmongMembers } from '../../slots/surplus.ts';
import { isPaused, runsOnlyTasks, slotsOf } from '../../spec/spec.ts';
import { after, type MonoMs, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import { countRunningTasks, isBroken } from '../health/workload-health.ts';
import { launchOwnReplacement, trackFailedReplacements } from '../launch/own-replacement.ts';
import { provision } from '../launch/provisioning.ts';
import { isNextToLeaveZone } from '../launch/zones.ts';
import {
  findReplacement,
  isSlotOccupied,
  nextLaunchInOwnSlot,
  othersInSlot,
  predecessors,
} from '../peers/membership.ts';
import { findNeededReplica } from '../replicas/replica-layout.ts';
import { isSizeOutdated } from '../scaling/size-record.ts';
import { findStandIns } from '../scaling/stand-ins.ts';
import type { Step } from '../step.ts';
import { type LeaveFields, leave } from './draining.ts';
import { longTasksSinceMs } from './long-tasks.ts';
import { awaitsProbation, isOnProbation, releaseSpotSuccessor } from './probation.ts';
import { isEarlyReplacementPaused } from './rebalance-pause.ts';
import { blockDisruption, isDisruptionAllowed } from './safety.ts';
import { areTasksMovable, isSuccessorPrepared, type WaitFields } from './tasks.ts';

/** The number of unclear responses in a row from the metadata service at which the node logs a warning. */
const UNCLEAR_RESPONSES_TO_LOG = 3;
/** A step that comes this much later than planned shows that the agent has not run, for example on a machine that swaps. */
const STALLED_MS = 20_000;
/** After this many failed replacements, a node in an avoided zone leaves its move to its turns, which are slower. */
const MAX_MOVES = 3;

/** The fields that a notice, or the start or end of a risk, changes. */
type SignalFields = 'interruption' | 'isRiskUnhandled' | 'wantsEarlyReplacement' | LeaveFields;

/** Handles one poll of the instance metadata service. */
export function handleImds(
  state: Writable<SignalFields>,
  signal: Signal,
  status: number,
  body: string,
  step: Step,
): void {
  const reading = readImds(signal, status, body);
  applyChanges(state, learn(state.interruption, signal, reading, state.spec.policy, step), step);
  // The warning is logged once per series, not on every poll.
  if (typeof reading === 'string' && state.interruption.unclear === UNCLEAR_RESPONSES_TO_LOG) {
    step.log('warn', 'imds-unclear', { why: reading });
  }
}

function applyChanges(state: Writable<SignalFields>, result: InterruptionStep, step: Step): void {
  state.interruption = result.state;
  for (const change of result.changes) applyChange(state, change, step);
}

function applyChange(state: Writable<SignalFields>, change: InterruptionChange, step: Step): void {
  switch (change.type) {
    case 'interrupted': {
      const { kind, action, deadlineMs } = change.notice;
      step.log('warn', 'interruption-notice', { action, deadlineMs });
      leave(state, kind, deadlineMs, step);
      return;
    }
    case 'at-risk': {
      const { cause, untilMs } = change.risk;
      step.log('warn', 'at-risk', { cause, untilMs });
      state.isRiskUnhandled = true;
      return;
    }
    case 'risk-cleared':
      step.log('info', 'risk-cleared', {});
      if (state.standby === 'keep') state.standby = 'release';
      state.wantsEarlyReplacement = false;
      state.isRiskUnhandled = false;
      return;
  }
}

/** Lets risks expire, prepares for a current one, and starts a drain if the slot no longer needs this node. */
export function reconcileInterruption(
  state: Writable<'healthyReplacements' | 'failedReplacements' | WaitFields | SignalFields>,
  step: Step,
): void {
  applyChanges(state, expire(state.interruption, step), step);
  const riskEndMs = state.interruption.risk?.untilMs ?? null;
  if (riskEndMs !== null) step.wakeIn(riskEndMs - step.wallMs);
  if (state.phase !== 'serving') return;
  trackFailedReplacements(state, step);
  prepareForRisk(state, step);
  replaceEarly(state, step);
  finishStandbyRelease(state);
  leaveAvoidedZone(state, step);
  trackHealthyReplacements(state, step);
  releaseSpotSuccessor(state, step);
  leaveIfUnneeded(state, step);
}

/**
 * Reacts once to each risk. A standby node waits with this until the node that it stands by for lets it go, because a
 * slot whose pools are all at risk would otherwise get a chain of standby nodes.
 */
function prepareForRisk(
  state: Writable<'isRiskUnhandled' | 'standby' | 'wantsEarlyReplacement' | 'provisionings'>,
  step: Step,
): void {
  const { risk } = state.interruption;
  if (!state.isRiskUnhandled || risk === null || isStandbyNode(state)) return;
  // The On-Demand node before this one stands by. The risk remains unhandled, in case that node is lost.
  if (risk.cause === 'rebalance' && isOnProbation(state)) {
    state.standby = 'keep';
    return;
  }
  state.isRiskUnhandled = false;
  // A standby node runs beside this node, whereas a replacement takes over as soon as it is healthy.
  const strategy = risk.cause === 'rebalance' ? state.spec.policy.rebalance : null;
  // During an update, the slot's next node is the replacement. As a standby node, it would not take over.
  const isUpdating = state.update !== null && !state.update.isHalted;
  state.standby = strategy === 'standby' && !isUpdating ? 'keep' : 'none';
  if (strategy === 'replace') state.wantsEarlyReplacement = true;
  else if (findReplacement(state) === null) provision(state, 'best-effort', nextLaunchInOwnSlot(state), step);
}

/** True if an older node in the slot keeps this one as its standby node. */
const isStandbyNode = (state: ReadonlyState): boolean =>
  predecessors(state).some(({ meta }) => meta.standby === 'keep');

/**
 * Launches the early replacement after a rebalance recommendation, as soon as that is safe, and no long task would keep
 * both nodes running.
 */
function replaceEarly(
  state: Writable<'wantsEarlyReplacement' | 'provisionings' | 'blockedDisruption'>,
  step: Step,
): void {
  if (!state.wantsEarlyReplacement) return;
  if (findReplacement(state) === null && !state.provisionings.has(state.identity.slotLaunch.slot)) {
    if (isEarlyReplacementPaused(state, step)) return;
    if (longTasksSinceMs(state, step) !== null || !isDisruptionAllowed(state, 'replace', step)) return;
    provision(state, 'best-effort', nextLaunchInOwnSlot(state), step);
  }
  state.wantsEarlyReplacement = false;
}

/** An operator has asked for this, so a pause does not hold it back. The node serves until its replacement does. */
function leaveAvoidedZone(state: Writable<'standby' | 'provisionings'>, step: Step): void {
  if (!isNextToLeaveZone(state)) return;
  if (state.standby === 'keep') state.standby = 'none';
  // The zone can be why the only version has failed, so one node tries it elsewhere. Later attempts wait for a turn.
  const attempts = hasOnlyFailedVersion(state.spec, state.release.record) ? 1 : MAX_MOVES;
  if (state.failedReplacements.count >= attempts) return;
  // A node that has not taken over yet launches nothing, so that a slot never has a chain of replacements.
  const isAlone = othersInSlot(state).every(({ meta }) => meta.leaving !== null);
  if (isAlone) launchOwnReplacement(state, step);
}

/**
 * Stops announcing the release of a standby node once that node is gone, or if it never came. A release applies to all
 * newer nodes in the slot, so it would also send later replacements away.
 */
function finishStandbyRelease(state: Writable<'standby'>): void {
  if (state.standby !== 'release') return;
  const hasStandby = newerNodesInSlot(state).length > 0;
  if (!hasStandby && !state.provisionings.has(state.identity.slotLaunch.slot)) state.standby = 'none';
}

const newerNodesInSlot = (state: ReadonlyState): Member[] =>
  othersInSlot(state).filter(({ meta }) => meta.slotLaunch.generation > state.identity.slotLaunch.generation);

function trackHealthyReplacements(state: Writable<'healthyReplacements'>, step: Step): void {
  const tracked = state.healthyReplacements;
  // Gossip has stood still, so a replacement may have failed unnoticed. Its time to settle starts again.
  if (step.nowMs - state.wakeMs > STALLED_MS) tracked.clear();
  const healthy = newerNodesInSlot(state).filter(({ meta }) => meta.workload === 'healthy');
  for (const id of tracked.keys()) if (!healthy.some((member) => member.id === id)) tracked.delete(id);
  for (const { id } of healthy) if (!tracked.has(id)) tracked.set(id, step.nowMs);
}

/** When the first replacement will have been healthy for long enough to take over, or `NEVER` if none is healthy. */
export function replacementSettledMs(state: ReadonlyState): MonoMs {
  let firstHealthyMs = NEVER;
  for (const sinceMs of state.healthyReplacements.values()) if (sinceMs < firstHealthyMs) firstHealthyMs = sinceMs;
  return firstHealthyMs === NEVER ? NEVER : after(firstHealthyMs, state.timings.replacementSettleMs);
}

/** Starts a drain if another node has this slot, or if the slot was removed. */
function leaveIfUnneeded(state: Writable<WaitFields | LeaveFields>, step: Step): void {
  const { id, slotLaunch } = state.identity;
  // An unhealthy node that releases its standby node lets that node take over instead.
  const keepsStandby = state.standby === 'keep' || (state.standby === 'release' && state.meta.workload === 'healthy');
  const decision = decideAmongMembers({ id, slotLaunch }, keepsStandby, othersInSlot(state));
  if (decision === 'surplus') {
    leave(state, decision, null, step);
  } else if (decision === 'superseded' && !step.scheduleIfFuture(replacementSettledMs(state))) {
    if (isHandOverAllowed(state, step)) leave(state, state.repair.isReplacing ? 'repair' : decision, null, step);
  } else if (isSlotRemoved(state) && areTasksMovable(state, 'scale-in', step) && isScaleInAllowed(state, step)) {
    leave(state, 'scale-in', null, step);
  }
}

/** True if this node may drain in favor of its healthy replacement. Otherwise, the reason is recorded. */
const isHandOverAllowed = (state: Writable<WaitFields>, step: Step): boolean =>
  !isNeededOnDemand(state, step) &&
  !awaitsProbation(state, step) &&
  isReplicaLossAllowed(state, 'replace', step) &&
  areTasksMovable(state, 'replace', step) &&
  isSuccessorPrepared(state, replacementSettledMs(state), step);

/**
 * A node that does not know the cluster's current size assumes that its slot still exists. Its outdated size may lack
 * the slot that a scale-out has added for it.
 */
const isSlotRemoved = (state: ReadonlyState): boolean =>
  !isSizeOutdated(state) && !slotsOf(state.spec).has(state.identity.slotLaunch.slot);

function isScaleInAllowed(state: Writable<'blockedDisruption'>, step: Step): boolean {
  // An idle node helps nobody by staying while another slot waits for capacity, and it may be an expensive one.
  const isIdle = runsOnlyTasks(state.spec) && catalogOf(state.spec)?.isMixed === true && countRunningTasks(state) === 0;
  if (isIdle && !isPaused(state.spec.policy, step.wallMs)) return true;
  if (findStandIns(state).includesSelf && !isUseless(state, step)) {
    return blockDisruption(state, 'scale-in', 'service', 'Not every requested slot has a healthy node.', step);
  }
  return isReplicaLossAllowed(state, 'scale-in', step) && isDisruptionAllowed(state, 'scale-in', step);
}

/**
 * True if this node cannot stand in for another slot: it is broken, and each slot has a node. Otherwise a long outage of
 * a service would keep every node that the cluster has ever needed. A node that was there for tasks leaves at once if its
 * only service is down. Any other first gets the boot timeout to recover, and stays while some workload serves requests.
 */
function isUseless(state: ReadonlyState, step: Step): boolean {
  const { spec, targets, workloads, unhealthySinceMs } = state;
  if (!isBroken(state, step) || ![...slotsOf(spec)].every((slot) => isSlotOccupied(state, slot))) return false;
  if (scaledTasks(spec) !== null && spec.workloads.filter(({ kind }) => kind !== 'tasks').length <= 1) return true;
  const servesRequests = targets.some(
    ({ workload, state: registration }) =>
      registration === 'registered' &&
      workloads.get(workload)?.status.health === 'healthy' &&
      !failsAtLoadBalancer(state, workload),
  );
  return !servesRequests && !step.scheduleIfFuture(after(unhealthySinceMs ?? step.nowMs, spec.policy.bootTimeoutMs));
}

/** Before a node drains voluntarily, its replicas must be healthy on other nodes. */
function isReplicaLossAllowed(state: Writable<'blockedDisruption'>, type: 'replace' | 'scale-in', step: Step): boolean {
  const needed = findNeededReplica(state, step.nowMs);
  // A cluster that is scaled to zero needs no replicas.
  if (needed === null || state.spec.desired === 0) return true;
  const { name, fitsElsewhere } = needed;
  const reason = fitsElsewhere
    ? `The replica of ${name} on this node is not healthy on another node yet.`
    : `No other node has room for the replica of ${name} on this node.`;
  blockDisruption(state, type, 'service', reason, step);
  // A node that is still booting may have room for the replica. If none appears in time, this node drains anyway.
  const sinceMs = state.blockedDisruption?.type === type ? state.blockedDisruption.sinceMs : step.nowMs;
  return !fitsElsewhere && step.nowMs - sinceMs >= state.spec.policy.bootTimeoutMs;
}

/**
 * True if this on-demand node must not hand over to a spot node, because a task has requested on-demand capacity. A
 * fallback function can start a return to spot without knowing of such requests.
 */
function isNeededOnDemand(state: Writable<'blockedDisruption'>, step: Step): boolean {
  if (state.identity.lifecycle !== 'on-demand' || state.onDemand.wish === null) return false;
  const replacements = othersInSlot(state).filter(({ id }) => state.healthyReplacements.has(id));
  if (replacements.some(({ meta }) => meta.lifecycle === 'on-demand')) return false;
  const need = state.onDemand.wish === 'task' ? 'requires an On-Demand node' : 'would miss its deadline on spot';
  const reason = `A task ${need}, so this on-demand node stays.`;
  blockDisruption(state, 'return', 'on-demand-request', reason, step);
  return true;
}
