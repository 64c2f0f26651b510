/**
 * Drains a node: it notifies its peers, launches its replacement, deregisters its targets, and stops its workloads.
 * Afterwards it terminates itself, or AWS reclaims it. drain/drain.ts decides when each step is due, and this file
 * supplies the facts and carries out the steps.
 */

import { backoffMs } from '../../backoff.ts';
import type { Outcome } from '../../cloud/calls.ts';
import {
  type Drain,
  type DrainActions,
  type DrainFacts,
  type DrainStart,
  nextDrainDeadlineMs,
  shortenDrain,
  startDrain,
  stepDrain,
} from '../../drain/drain.ts';
import { heldUntil } from '../../drain/plan.ts';
import { longestStopMs, waitsForRequests } from '../../drain/stop-order.ts';
import { liveMembers, members } from '../../gossip/gossip.ts';
import type { Meta } from '../../gossip/member.ts';
import { CAUSES, type DrainCause } from '../../interruption/causes.ts';
import { invariant, mustExist } from '../../invariant.ts';
import { isRejectedRevision } from '../../release/rollout.ts';
import { watchLaunched } from '../../slots/provisioning.ts';
import { respondersAmong } from '../../slots/vacancy.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after, earliest, type MonoMs, NEVER, type WallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { isCanary } from '../health/canary-state.ts';
import { changeRegistration, failsAtLoadBalancer } from '../health/targets.ts';
import { isAnyWorkloadRunning } from '../health/workload-health.ts';
import type { Target } from '../health/workload-state.ts';
import { provision, skipBootPause } from '../launch/provisioning.ts';
import { isFailedMove } from '../launch/zones.ts';
import { type GossipFields, gossip, type PublishFields, publishMeta } from '../peers/gossiping.ts';
import { everySlotServes, findReplacement, nextLaunchInOwnSlot } from '../peers/membership.ts';
import { readSpec } from '../release/spec-watch.ts';
import { isServedByPeer } from '../replicas/replica-layout.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import { isSizeOutdated } from '../scaling/size-record.ts';
import type { Step } from '../step.ts';
import { isOnProbation } from './probation.ts';
import { isWorkloadReplaced, ownWorkloads, stopSettings, stopWorkloads } from './stopping.ts';
import { STOP_GRACE_MS } from './tasks.ts';

/** How often a drained node checks whether it can end. */
const DRAINED_RECHECK_MS = 500;
/** The limit for {@link awaitsFirstTag}, from the start of the drain. EC2 may never accept the node's tags. */
const FIRST_TAG_WAIT_MS = 60_000;

/** The fields that starting a drain changes. */
export type LeaveFields =
  | 'phase'
  | 'drain'
  | 'leaving'
  | 'standby'
  | 'targets'
  | 'replicas'
  | 'phaseTag'
  | 'provisionings'
  | 'counters'
  | 'calls'
  | PublishFields;

/**
 * How long a draining node waits before it relies on a peer to take its requests. EC2 often interrupts several nodes at
 * once, and gossip needs this long to spread their notices. A higher value delays each deregistration.
 */
const PEER_NOTICE_DELAY_MS = 1_500;

/**
 * Starts a drain, or shortens the current one.
 * @param deadlineMs when AWS reclaims the instance, or null if the drain has no deadline
 */
export function leave(state: Writable<LeaveFields>, cause: DrainCause, deadlineMs: WallMs | null, step: Step): void {
  const { identity } = state;
  const start: DrainStart = {
    instanceId: identity.id,
    slotLaunch: identity.slotLaunch,
    cause,
    detectedMs: step.wallMs,
    deadlineMs,
    policy: { ...state.spec.policy, drainMs: drainTimeMs(state, cause) },
    stopTimeoutMs: longestStopMs(ownWorkloads(state)),
    isShutdown: (state.stopDueMs ?? NEVER) !== NEVER,
  };
  if (state.drain === null) beginDrain(state, start, step);
  else if (deadlineMs !== null) state.drain = shortenDrain(state.drain, { ...start, deadlineMs }, step);
  else return; // Only a deadline can change a running drain.

  // EC2 can interrupt a surplus node, too. The node keeps its first cause, so that it still gets no replacement.
  const previousCause = state.leaving?.cause;
  const isSurplus = previousCause !== undefined && CAUSES[previousCause].replacement === 'never';
  state.leaving = {
    deadlineMs: deadlineMs ?? after(step.wallMs, start.policy.drainMs + start.stopTimeoutMs),
    cause: isSurplus ? previousCause : cause,
  };
  if (previousCause === undefined) beginHandOver(state, needsReplacement(state), step);
  state.standby = 'none';
  state.phaseTag = { ...state.phaseTag, wanted: 'draining' };
  if (cause === 'surplus') state.counters.surplusLeft++;
  step.log('info', 'leaving', { cause, deadlineMs, inMs: deadlineMs === null ? null : deadlineMs - step.wallMs });
  // The whole cluster may be stopping along with this machine. A fresh spec shows whether a replacement is wanted.
  if (cause === 'stop') readSpec(state, step);
  else replaceSelf(state, step);
  publishMeta(state, step);
}

/** The requests of a sick node, or of a rejected version, may never end. */
function drainTimeMs({ spec, revision, release }: ReadonlyState, cause: DrainCause): number {
  const isBad = cause === 'repair' || isRejectedRevision(revision, spec, release.record);
  return isBad ? (spec.policy.hurriedDrainMs ?? spec.policy.drainMs) : spec.policy.drainMs;
}

function beginDrain(state: Writable<'drain' | 'phase' | 'replicas'>, start: DrainStart, step: Step): void {
  state.drain = startDrain(start, step);
  state.phase = 'leaving';
  state.replicas.stopping.clear();
}

/** Handles the host's request to stop. The node may be draining already, for example after an interruption notice. */
export function handleStopRequest(
  state: Writable<'stopDueMs' | LeaveFields>,
  reason: 'signal' | 'crash-loop',
  step: Step,
): void {
  step.log('info', 'stop-requested', { reason });
  const drainMs = state.spec.policy.drainMs + longestStopMs(ownWorkloads(state));
  // Only a signal sets a time limit, because systemd kills an agent that does not exit after one.
  const dueMs = reason === 'signal' ? after(step.nowMs, drainMs + STOP_GRACE_MS) : NEVER;
  state.stopDueMs = earliest(state.stopDueMs ?? NEVER, dueMs);
  // The reconciler stops a canary that misses its boot timeout. A replacement for it would skip the cluster's backoff.
  const isFailedCanary = isCanary(state) && state.release.passingSinceMs === null;
  if (state.drain === null) leave(state, isFailedCanary ? 'surplus' : 'stop', null, step);
}

/** Advances the drain, and ends the node afterwards. */
export function reconcileLeaving(
  state: Writable<
    | 'phase'
    | 'drain'
    | 'provisionings'
    | 'targets'
    | 'workloads'
    | 'phaseTag'
    | 'hasLeftGossip'
    | 'calls'
    | GossipFields
  >,
  step: Step,
): void {
  if (state.drain === null) return;
  if (!invariant(state.phase !== 'gone', 'No controller before reconcileLeaving ends the node.')) return;
  if (state.stopDueMs !== null && !step.scheduleIfFuture(state.stopDueMs)) {
    // There is no time left to call EC2. Unless AWS reclaims the instance anyway, powering off terminates it.
    exit(state, step, { powersOff: state.interruption.interruption === null && !state.keepInstance });
    return;
  }
  // Peers rely on this node to fill its own slot, so it checks in every step: the replacement may have failed, or the
  // cluster may have grown again. A node that was asked to stop first waits for the spec.
  watchUnreachableReplacement(state, step);
  if (!isCallPending(state, 'spec')) replaceSelf(state, step);

  const { drain, actions } = stepDrain(state.drain, collectDrainFacts(state), step);
  state.drain = drain;
  deregisterTargets(state, actions.deregister, step);
  stopWorkloads(state, drain, needsReplacement(state), step);
  if (drain.drainSteps.steps['upload-log'].startedMs !== null) writeIncidentReport(state, drain, step);
  if (actions.done && state.phase === 'leaving') {
    state.phase = 'drained';
    state.phaseTag = { ...state.phaseTag, wanted: 'drained' };
    step.log('info', 'drained', { tookMs: step.nowMs - drain.startedMs });
  }
  step.scheduleIfFuture(nextDrainDeadlineMs(drain, step));
  if (state.phase === 'drained') endDrainedNode(state, step);
}

/** Launches this node's replacement, if the cluster needs one and has none. */
function replaceSelf(state: Writable<'provisionings'>, step: Step): void {
  if (!mustExist(state.leaving, 'Only a draining node launches the replacement for a drain.')) return;
  if (!needsReplacement(state) || findReplacement(state) !== null || isSlotProbablyRemoved(state)) return;
  provision(state, 'required', nextLaunchInOwnSlot(state), step);
  // The slot is about to lose a node that works, however the launches before it ended.
  if (state.phase === 'leaving' && state.phaseTag.hasServed) skipBootPause(state, step);
}

/**
 * True if the replacement leaves for a scale-in, and this node has yet to read the size record that says so. It would
 * otherwise launch another node for a slot that no longer exists.
 */
function isSlotProbablyRemoved(state: ReadonlyState): boolean {
  const { slot, generation } = state.identity.slotLaunch;
  const isScaledIn = ({ slotLaunch, leaving }: Meta): boolean =>
    slotLaunch.slot === slot && slotLaunch.generation > generation && leaving?.cause === 'scale-in';
  return isSizeOutdated(state) && members(state.gossip).some(({ meta }) => isScaledIn(meta));
}

/**
 * Asks EC2 about a replacement that gossip reports as dead, so that another one is launched only if it has really
 * ended. Gossip is often wrong here: a node that has left can still hear a suspicion, but peers send it no refutation.
 */
function watchUnreachableReplacement(state: Writable<'provisionings'>, step: Step): void {
  const { slot, generation } = state.identity.slotLaunch;
  if (state.provisionings.has(slot) || !needsReplacement(state) || findReplacement(state) !== null) return;
  const newestGeneration = nextLaunchInOwnSlot(state).generation - 1;
  const unreachable = members(state.gossip).find(
    ({ status, meta: { slotLaunch, leaving } }) =>
      status === 'dead' && leaving === null && slotLaunch.slot === slot && slotLaunch.generation === newestGeneration,
  );
  if (unreachable === undefined || newestGeneration === generation) return;
  const watch = watchLaunched(unreachable.meta.slotLaunch, unreachable.id, step);
  state.provisionings.set(slot, { ...watch, dueMs: step.nowMs });
}

/**
 * A surplus node never needs a replacement. A node whose slot was removed needs one only if the cluster grows again
 * during the drain. The second node in a row that is stopped before it serves leaves the launch to its peers and the
 * functions, which back off.
 */
function needsReplacement(state: ReadonlyState): boolean {
  if (!slotsOf(state.spec).has(state.identity.slotLaunch.slot) || isFailedMove(state)) return false;
  if (state.release.hasMadeRoom) return false;
  if (state.leaving?.cause === 'interruption' && isOnProbation(state)) return false;
  const hasServed = state.phaseTag.hasServed || state.repair.hasServedBefore;
  if (state.leaving?.cause === 'stop' && !hasServed && state.failedStartsBefore > 0) return false;
  return state.leaving === null || CAUSES[state.leaving.cause].replacement !== 'never';
}

function deregisterTargets(state: Writable<'targets' | 'calls'>, scope: DrainActions['deregister'], step: Step): void {
  if (scope === 'none') return;
  for (const target of state.targets) {
    if (target.state === 'removed') continue;
    if (scope !== 'all' && staysRegistered(state, target, needsReplacement(state), step)) continue;
    changeRegistration(state, target, 'deregister', step);
  }
}

function collectDrainFacts(state: ReadonlyState): DrainFacts {
  const provisioning = state.provisionings.get(state.identity.slotLaunch.slot);
  const replacementId = provisioning?.launched?.instanceId ?? findReplacement(state)?.id ?? null;
  // The workloads whose in-flight requests the drain waits for.
  const servers = state.spec.workloads
    .filter(
      (spec) => spec.port !== null && shouldRunHere(state, spec.name) && waitsForRequests(stopSettings(state, spec)),
    )
    .map(({ name }) => state.workloads.get(name));
  return {
    peersNotified: state.meta.leaving !== null,
    replacement: !needsReplacement(state) ? 'not-needed' : replacementId === null ? 'pending' : 'asked',
    replacementId: needsReplacement(state) ? replacementId : null,
    targetsLeft: state.targets.filter((target) => target.state !== 'removed').length,
    hasTargets: state.targets.length > 0,
    inFlight: sumCounts(servers.map((server) => server?.status.inFlight ?? null)),
    inFlightAtMs: Math.min(NEVER, ...servers.map((server) => server?.reportedMs ?? 0)) as MonoMs,
    lastInFlight: servers.length === 0 ? null : sumCounts(servers.map((server) => server?.lastInFlight ?? null)),
    workloadsRunning: isAnyWorkloadRunning(state),
    reportWritten: state.incidentReport.written !== null,
  };
}

/** Adds up the known counts. Returns null instead of 0 if a count is unknown, so that 0 always means "idle". */
function sumCounts(counts: readonly (number | null)[]): number | null {
  const sum = counts.reduce<number>((total, count) => total + (count ?? 0), 0);
  if (sum > 0) return sum;
  return counts.includes(null) ? null : 0;
}

/** Writes the incident report, and writes it again if the replacement is launched later. */
function writeIncidentReport(state: Writable<'calls'>, { drainSteps }: Drain, step: Step): void {
  const { written, dueMs } = state.incidentReport;
  if (dueMs > step.nowMs || isCallPending(state, 'incident-report')) return;
  const { id, replacement } = drainSteps;
  const isUpToDate = written !== null && (replacement === null || written.includes(`"replacement":"${replacement}"`));
  if (isUpToDate) return;
  const { cluster, bucket } = state.spec;
  const { zone, instanceType, lifecycle } = state.identity;
  const fullDisk = state.fullDisk ?? undefined;
  const body = JSON.stringify({ format: 1, cluster, zone, instanceType, lifecycle, ...drainSteps, fullDisk });
  if (written === null) step.emit({ type: 'save-log', bucket, key: `final-logs/${id}.log` });
  const onResponse = (node: Writable<'incidentReport'>, { ok }: Outcome, { nowMs, rng }: Step): void => {
    node.incidentReport = ok ? { written: body, dueMs: nowMs } : { written, dueMs: after(nowMs, backoffMs(1, rng)) };
  };
  sendCall(state, 'incident-report', { op: 'putObject', bucket, key: `incidents/${id}.json`, body }, onResponse, step);
}

/**
 * An interrupted instance waits for AWS to reclaim it, because AWS then does not bill it if it ran for less than an
 * hour. Any other instance terminates itself.
 */
function endDrainedNode(state: Writable<'phase' | 'hasLeftGossip' | 'calls' | GossipFields>, step: Step): void {
  step.wakeIn(DRAINED_RECHECK_MS);
  const isInterrupted = state.interruption.interruption !== null;
  if (isInterrupted && state.stopDueMs !== null) {
    // AWS is already shutting the machine down.
    leaveGossip(state, step);
    exit(state, step);
    return;
  }
  const provisioning = state.provisionings.get(state.identity.slotLaunch.slot);
  const isStillLaunching = provisioning !== undefined && provisioning.launched === null;
  const isInTheWay = blocksOwnLaunch(state);
  if (isStillLaunching && !isInTheWay) return;
  if (isInterrupted) {
    // Stay in the gossip until the slot has a replacement. Otherwise no node would watch the slot in the meantime.
    if (!needsReplacement(state) || findReplacement(state) !== null) leaveGossip(state, step);
    return;
  }
  if (!isInTheWay && (staysToFillSlots(state) || awaitsFirstTag(state, step))) return;
  if (state.terminateDueMs > step.nowMs || isCallPending(state, 'terminate')) return;
  leaveGossip(state, step);
  if (state.keepInstance) exit(state, step);
  else sendCall(state, 'terminate', { op: 'terminate', instanceId: state.identity.id }, handleTermination, step);
}

/**
 * A node that ends without a phase in its tags counts as a failed boot, which blames its zone and pauses its slot. That
 * would happen to a node whose slot was removed while it booted, because EC2 may reject the tags of a new instance.
 */
const awaitsFirstTag = ({ phaseTag, drain, stopDueMs }: ReadonlyState, { nowMs }: Step): boolean =>
  phaseTag.written === null && stopDueMs === null && drain !== null && nowMs - drain.startedMs < FIRST_TAG_WAIT_MS;

/**
 * True if a quota or a limit keeps holding back a launch of this node. The node counts toward both, so it ends, and leaves
 * the launch to its peers or the functions. It does so between two attempts, when it holds no claim that would delay them.
 */
const blocksOwnLaunch = ({ provisionings }: ReadonlyState): boolean =>
  [...provisionings.values()].some(
    ({ lastError, failedAttempts, hold, stage, isCallOpen }) =>
      (hold !== null || (lastError?.kind === 'quota' && failedAttempts > 1)) && stage === 'slot-record' && !isCallOpen,
  );

/**
 * If a slot has lost its node during a drain that can wait, and all other nodes drain too, this node stays to fill it.
 * It must remain in the gossip meanwhile, or its view of the other nodes would become stale.
 */
function staysToFillSlots(state: ReadonlyState): boolean {
  const { stopDueMs, hasLeftGossip, gossip, identity } = state;
  if (stopDueMs !== null || hasLeftGossip || everySlotServes(state)) return false;
  return respondersAmong(liveMembers(gossip)).includes(identity.id);
}

function leaveGossip(state: Writable<'hasLeftGossip' | GossipFields>, step: Step): void {
  if (state.hasLeftGossip) return;
  state.hasLeftGossip = true;
  gossip(state, { type: 'leave' }, step);
}

function handleTermination(state: Writable<'phase' | 'terminateDueMs'>, outcome: Outcome, step: Step): void {
  if (outcome.ok) exit(state, step);
  // A retry would be refused too, but the launch template turns a power-off into a termination.
  else if (outcome.error.kind === 'configuration') exit(state, step, { powersOff: true });
  else state.terminateDueMs = after(step.nowMs, backoffMs(3, step.rng));
}

function exit(state: Writable<'phase'>, step: Step, { powersOff } = { powersOff: false }): void {
  if (!invariant(state.phase !== 'gone', 'A node exits only once.')) return;
  state.phase = 'gone';
  step.emit({ type: 'exit', powersOff });
}

/** Notes who already serves the targets at the start of a drain. Such a node needs no time to settle. */
function beginHandOver(state: Writable<'targets'>, needsReplacement: boolean, step: Step): void {
  for (const target of state.targets) {
    target.dueMs = step.nowMs;
    target.handOverMs = isServedByPeer(state, target.workload) ? after(step.nowMs, PEER_NOTICE_DELAY_MS) : NEVER;
    target.replacedMs = isWorkloadReplaced(state, target.workload, needsReplacement) ? step.nowMs : NEVER;
  }
}

/**
 * Decides how long the targets of an interrupted node stay in the load balancer. drain/drain.ts ends both waits in time.
 *
 * True until another node has served the target's workload for long enough, because requests would fail without one. Also
 * true until this node's own replacement has done so, because the service would be one node short.
 */
function staysRegistered(state: Writable<'targets'>, target: Target, needsReplacement: boolean, step: Step): boolean {
  if (target.state !== 'registered') return false;
  const settledMs = after(step.nowMs, state.timings.replacementSettleMs);
  const since = (isTrue: boolean, knownMs: MonoMs): MonoMs => (isTrue ? earliest(knownMs, settledMs) : NEVER);
  target.handOverMs = since(isServedByPeer(state, target.workload), target.handOverMs);
  target.replacedMs = since(isWorkloadReplaced(state, target.workload, needsReplacement), target.replacedMs);
  return (
    step.scheduleIfFuture(target.handOverMs) ||
    step.scheduleIfFuture(earliest(target.replacedMs, endOfHoldMs(state, target, step)))
  );
}

/** Returns until when the target may wait for a replacement. One that fails its checks adds nothing to the service's size. */
function endOfHoldMs(state: ReadonlyState, { workload }: Target, step: Step): MonoMs {
  const { drain, spec, workloads } = state;
  const isHealthy = workloads.get(workload)?.status.health === 'healthy' && !failsAtLoadBalancer(state, workload);
  if (drain?.hasDeadline !== true || !isHealthy) return step.nowMs;
  // Tasks, and workloads that do not wait for requests, get their signals at the same time in either case.
  const delayed = ownWorkloads(state).filter(
    (one) => one.kind !== 'tasks' && waitsForRequests(stopSettings(state, one)),
  );
  return after(drain.startedMs, heldUntil(drain.plan, spec.policy, longestStopMs(delayed)));
}
