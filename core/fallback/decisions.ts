/**
 * Decides what a fallback function does about one EC2 event. The node's agent normally gets the same news first, so if
 * the node's state tag shows that it is already draining, a notice needs no action for now (see hold.ts). Otherwise:
 *
 *     interruption   Launch a replacement, request a drain, and deregister the node once another node is serving.
 *     rebalance      With the policy `replace`, try one launch unless a replacement exists. With `standby`, do nothing,
 *                    because only the agent can keep both nodes.
 *     maintenance    Try one launch unless a replacement exists. The node leaves when the replacement serves. A failed
 *                    launch is not urgent: the maintenance is days away, and the termination is then handled as usual.
 *
 * After a node has stopped or terminated, the function deregisters it, refills its slot if that is empty, and writes
 * the incident report if the node did not.
 */

import type { NodeView } from '../cloud/calls.ts';
import { startDrainSteps } from '../drain/steps.ts';
import { SIGNALS, type Signal } from '../interruption/signals.ts';
import { mustExist } from '../invariant.ts';
import { slotsAwaitingProbes } from '../slots/failed-attempts.ts';
import {
  bootPauseMs,
  findReplacement,
  inSlot,
  isHolder,
  isLeaving,
  isLiveNode,
  nextSlotLaunch,
} from '../slots/nodes.ts';
import { rebalancePauseMs } from '../slots/rebalance-pause.ts';
import type { ReplacementReason } from '../slots/replacement-reasons.ts';
import { guarantorOf } from '../slots/zone-share.ts';
import { isPaused, slotsOf } from '../spec/spec.ts';
import { type WallMs, wallMs } from '../time.ts';
import {
  type ActionOfType,
  type ClusterState,
  type FallbackAction,
  type FallbackDecision,
  notNeeded,
} from './action.ts';
import { holdAfter, watchHold } from './hold.ts';

/**
 * Decides what to do about an interruption notice, a rebalance recommendation, or scheduled maintenance.
 * @param canRequestDrain whether the function has an SSM document that starts a drain
 * @param atMs when EC2 sent the event
 */
export function evaluateInterruption(
  signal: Signal,
  instanceId: string,
  cluster: ClusterState,
  canRequestDrain: boolean,
  atMs: WallMs = cluster.wallMs,
): FallbackDecision {
  const node = cluster.nodes.find((candidate) => candidate.instanceId === instanceId);
  if (node === undefined) return notNeeded('foreign');
  if (node.slotLaunch === null) return notNeeded('no-slot');
  if (SIGNALS[signal].result === 'drain') {
    return isLeaving(node) ? watchHold(node, atMs, cluster) : drainAndReplace(node, atMs, cluster, canRequestDrain);
  }
  if (isLeaving(node)) return notNeeded('node-acted');
  if (signal === 'rebalance') {
    const { policy } = cluster.spec;
    if (policy.rebalance !== 'replace') return notNeeded('policy');
    if (isPaused(policy, cluster.wallMs)) return notNeeded('paused');
    // The agent is working, but its safety check or a long task has postponed the replacement.
    if ((node.blockedDisruption ?? node.longTasksSinceMs ?? null) !== null) return notNeeded('node-waits');
    const pauseMs = rebalancePauseMs(node.slotLaunch, cluster.nodes);
    if (pauseMs > 0 && cluster.wallMs - node.launchTimeMs < pauseMs) return notNeeded('node-waits');
  }
  return replaceEarly(node, cluster, signal === 'rebalance' ? signal : 'maintenance');
}

/** Handles a node that EC2 is reclaiming. If the notice arrives late, the node may have terminated already. */
function drainAndReplace(
  node: NodeView,
  atMs: WallMs,
  cluster: ClusterState,
  canRequestDrain: boolean,
): FallbackDecision {
  const { instanceId } = node;
  const { interrupted = new Set<string>() } = cluster;
  const hold = holdAfter(atMs, cluster.spec);
  const actions: FallbackAction[] = [
    isLiveNode(node)
      ? { type: 'release', instanceId, interrupted, ...(hold && { hold }) }
      : { type: 'deregister', instanceId },
  ];
  const launch = replacementLaunch(node, cluster, 'required');
  if (launch !== null) actions.push({ ...launch, isForNotice: true });
  if (isLiveNode(node) && canRequestDrain) actions.push({ type: 'drain', instanceId });
  return { needed: true, reason: launch === null ? 'agent-inactive' : 'empty-slot', actions };
}

/** Handles a node that is at risk, but can keep serving until it has a replacement. */
function replaceEarly(node: NodeView, cluster: ClusterState, reason: ReplacementReason): FallbackDecision {
  if (!isLiveNode(node)) return notNeeded('ended');
  const launch = replacementLaunch(node, cluster, 'best-effort');
  if (launch === null) return notNeeded('slot-filled');
  return { needed: true, reason: 'no-replacement', actions: [{ ...launch, reason }] };
}

/** Returns the action that replaces a node, or null if its slot has another node that stays, or was removed. */
function replacementLaunch(
  node: NodeView,
  { spec, nodes }: ClusterState,
  kind: 'required' | 'best-effort',
): ActionOfType<'fill'> | null {
  const { slotLaunch } = node;
  if (!mustExist(slotLaunch, 'The fallback only replaces nodes that have a slot.')) return null;
  if (!slotsOf(spec).has(slotLaunch.slot) || findReplacement(node, nodes) !== null) return null;
  if (guarantorOf(node, spec, nodes) !== undefined) return null;
  return { type: 'fill', slotLaunch: nextSlotLaunch(slotLaunch.slot, nodes), kind };
}

interface TerminationFacts extends ClusterState {
  /** Whether the bucket has an incident report for the node. If that is unknown (null), the function writes none. */
  readonly reported: boolean | null;
}

/** Decides what to do after a node has stopped or terminated. */
export function evaluateTermination(instanceId: string, atMs: WallMs, facts: TerminationFacts): FallbackDecision {
  const { spec, nodes } = facts;
  const node = nodes.find((candidate) => candidate.instanceId === instanceId);
  if (node === undefined) return notNeeded('foreign');
  // Either the instance was started again, or EC2's listing is stale. The next event or the reconciler handles it.
  if (isLiveNode(node)) return notNeeded('alive');

  const actions: FallbackAction[] = [{ type: 'deregister', instanceId }];
  const report = facts.reported === false ? incidentReport(node, atMs, facts) : null;
  const emptySlot = slotLeftEmpty(node, facts);
  let reason: string;
  if (emptySlot === null) {
    reason = report === null ? 'slot-filled' : 'unreported';
  } else if (bootPauseMs(inSlot(emptySlot, nodes), spec.policy, facts.wallMs) > 0) {
    // Several nodes in a row failed to boot in this slot, so launches back off. The reconciler fills it later.
    reason = 'boot-pause';
  } else if (slotsAwaitingProbes(spec, nodes, facts.wallMs).has(emptySlot)) {
    reason = 'awaits-probes';
  } else {
    reason = 'empty-slot';
    actions.push({ type: 'fill', slotLaunch: nextSlotLaunch(emptySlot, nodes), kind: 'required' });
  }
  if (report !== null) actions.push(report);
  // The deregistration is routine, so it does not count as stepping in for an agent.
  return { needed: actions.length > 1, reason, actions };
}

/** Returns the slot of a lost node if the cluster still needs it and no other node holds it, and null otherwise. */
function slotLeftEmpty({ slotLaunch }: NodeView, { spec, nodes }: ClusterState): number | null {
  if (slotLaunch === null) return null;
  const { slot } = slotLaunch;
  return slotsOf(spec).has(slot) && !inSlot(slot, nodes).some(isHolder) ? slot : null;
}

/** EC2's state reason codes for a spot interruption. */
const INTERRUPTION_CODES: ReadonlySet<string> = new Set([
  'Server.SpotInstanceTermination',
  'Server.SpotInstanceShutdown',
]);

/**
 * Builds the incident report for a node that could not write its own. The timings of its drain steps are unknown and
 * stay empty. Returns null for a node that never served, because its loss is not an incident.
 */
function incidentReport(node: NodeView, atMs: WallMs, { spec, nodes }: ClusterState): FallbackAction | null {
  const { slotLaunch, instanceId, zone, instanceType, lifecycle } = node;
  if (slotLaunch === null || (node.phase ?? null) === null) return null;
  const cause = INTERRUPTION_CODES.has(node.endReason ?? '') ? 'interruption' : 'stop';
  // One termination causes several events. The launch time and the key are the same for all, so they share one report.
  const drainSteps = startDrainSteps(instanceId, slotLaunch, cause, wallMs(node.launchTimeMs), null);
  const successor = inSlot(slotLaunch.slot, nodes).find((other) => isHolder(other) && other.instanceId !== instanceId);
  const body = JSON.stringify({
    format: 1,
    cluster: spec.cluster,
    zone,
    instanceType,
    lifecycle,
    ...drainSteps,
    id: `${instanceId}-ended`,
    detectedMs: atMs,
    replacement: successor?.instanceId ?? null,
    writtenBy: 'fallback',
  });
  return { type: 'report', key: `incidents/${instanceId}-ended.json`, body };
}
