/**
 * Decides which nodes the reconciler terminates. Normally a node drains and terminates itself, so each rule here first
 * waits until a working agent would have finished. A node is terminated if it is broken, if it has no place in the
 * cluster, or if another node has taken its place. `TerminationReason` in action.ts lists the cases.
 */

import type { NodeView } from '../cloud/calls.ts';
import type { ImpairedInstance, RegisteredTarget } from '../cloud/fallback-calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { longestStopMs } from '../drain/stop-order.ts';
import { invariant } from '../invariant.ts';
import { NODE_TIMINGS } from '../node/timings.ts';
import { REMOVAL_MS, usesProbes } from '../slots/failed-attempts.ts';
import {
  generationOf,
  isBesideSharedFailure,
  isBootOverdue,
  isLiveNode,
  needsRepair,
  reportsFailure,
} from '../slots/nodes.ts';
import { yieldsTo } from '../slots/surplus.ts';
import { isPaused, runsTasks, type Spec, slotsOf } from '../spec/spec.ts';
import { hasZoneShare } from '../spec/zone-share.ts';
import { MAX_STOP_MS } from '../tasks/worker/drain/stop-times.ts';
import type { WallMs } from '../time.ts';
import { DAY_MS, MINUTE_MS } from '../units.ts';
import type { ActionOfType, ClusterState, TerminationReason } from './action.ts';

/** How long duplicate nodes get to resolve their conflict themselves, counted from the later launch. */
const DUPLICATE_TIMEOUT_MS = 5 * MINUTE_MS;
/** How long status checks must fail before a node is terminated without a serving replacement. */
const IMPAIRED_TIMEOUT_MS = 5 * MINUTE_MS;
/** The extra time that agents get, on top of their own timeouts, before the reconciler steps in. */
const AGENT_GRACE_MS = 5 * MINUTE_MS;
/**
 * How long a node can use its own tag to postpone its scale-in or its return to spot. A higher value gives more time to
 * long tasks, but also to a compromised node.
 */
export const MAX_POSTPONED_MS = DAY_MS;
/** How many boot timeouts a cluster for tasks keeps nodes that can run none. That is time for two canaries. */
const STUCK_WORKER_TIMEOUTS = 6;
/** The limit on terminations in one run. The next run terminates the rest. */
const MAX_TERMINATIONS = 50;

/** What EC2 and the load balancer report about the health of the nodes. */
export interface HealthFacts {
  readonly impaired: readonly ImpairedInstance[];
  /** The targets in all target groups, or null if any group could not be read. */
  readonly targets: readonly RegisteredTarget[] | null;
}

type Defect = Extract<TerminationReason, 'impaired' | 'never-served' | 'no-slot' | 'stuck-worker'>;

/** Finds the live nodes that do not work, by instance ID. They do not count as filling their slots. */
export function findBrokenNodes(facts: ClusterState & HealthFacts): ReadonlyMap<string, Defect> {
  const { nodes, targets, wallMs } = facts;
  const impaired = new Set(facts.impaired.map(({ instanceId }) => instanceId));
  const healthyTargets = new Set((targets ?? []).filter(({ healthy }) => healthy).map(({ instanceId }) => instanceId));
  const broken = new Map<string, Defect>();
  for (const node of nodes.filter(isLiveNode)) {
    // A node can be serving even though it could not write its state tag, so the load balancer has to confirm that it
    // is not. Without data from the load balancer, no node counts as unresponsive.
    const isUnresponsive = (node.phase ?? null) === null && targets !== null && !healthyTargets.has(node.instanceId);
    if (impaired.has(node.instanceId)) {
      broken.set(node.instanceId, 'impaired');
    } else if (
      isUnresponsive &&
      !isKeptForTasks(node, facts) &&
      isBootOverdue(node, { ...facts.spec.policy, bootTimeoutMs: bootTimeoutMs(node, facts) }, wallMs)
    ) {
      broken.set(node.instanceId, node.slotLaunch === null ? 'no-slot' : 'never-served');
    } else if (hangsInFirstDrain(node, wallMs)) {
      broken.set(node.instanceId, 'never-served');
    } else if (hasStuckWorker(node, facts)) {
      broken.set(node.instanceId, 'stuck-worker');
    }
  }
  return broken;
}

/** True if the node began to drain without having served, and has long outlasted its own deadline for that. */
const hangsInFirstDrain = (node: NodeView, wallMs: WallMs): boolean =>
  node.phase === 'draining' && node.drain?.hasServed === false && wallMs - node.drain.deadlineMs > REMOVAL_MS;

/**
 * True if the node only runs tasks, and has long reported that it can run none. It would have been replaced if new nodes
 * worked. Its slot then waits for a probe, so that idle nodes are not paid for days.
 */
const hasStuckWorker = (node: NodeView, { spec, wallMs }: ClusterState): boolean =>
  usesProbes(spec) &&
  spec.policy.repair &&
  node.phase === 'serving' &&
  needsRepair(node) &&
  wallMs - (node.repair?.atMs ?? wallMs) > STUCK_WORKER_TIMEOUTS * spec.policy.bootTimeoutMs;

/**
 * A node whose service never starts still runs tasks. It reports long ones only if the nodes before it have failed too.
 * A replacement would then only make those tasks start again. Beside healthy nodes, the slot tries again sooner: as soon as
 * a newer node shows that the service can start, and after the tasks that this node has taken within its boot timeout.
 */
function isKeptForTasks(
  { longTasksSinceMs = null, launchTimeMs }: NodeView,
  facts: ClusterState & HealthFacts,
): boolean {
  if (longTasksSinceMs === null || facts.wallMs - launchTimeMs > facts.spec.policy.taskWaitMs) return false;
  const healthy = facts.nodes.filter((other) => isLiveNode(other) && isHealthy(other, facts));
  const isEarly = longTasksSinceMs - launchTimeMs <= facts.spec.policy.bootTimeoutMs;
  return healthy.every((other) => isEarly && other.launchTimeMs < launchTimeMs);
}

/**
 * A node that tries a new version gets extra time, in which it proves the version or records why it fails. So does a
 * canary, which would otherwise look like a node that its zone has kept from booting.
 */
function bootTimeoutMs(node: NodeView, { spec: { policy, gossip }, nodes }: ClusterState): number {
  const judgesItself = node.trial != null || isBesideSharedFailure(node, nodes);
  return policy.bootTimeoutMs + (judgesItself ? 3 * NODE_TIMINGS[gossip.preset].provingMs : 0);
}

/** The cluster, along with what the reconciler has already worked out about its nodes. */
interface AssessedCluster extends ClusterState, HealthFacts {
  /** The result of {@link findBrokenNodes}. */
  readonly broken: ReadonlyMap<string, Defect>;
  /** Returns the live nodes in a slot that are neither draining nor broken. */
  readonly workingNodesIn: (slot: number) => readonly NodeView[];
  /** Whether every desired slot has a serving node. */
  readonly allSlotsServe: boolean;
}

type Termination = ActionOfType<'end'>;

const DIAGNOSES: readonly TerminationReason[] = ['never-served', 'impaired', 'unhealthy', 'stuck-worker'];

export function planTerminations(facts: AssessedCluster): readonly Termination[] {
  const unneeded: Termination[] = [];
  const unhealthy: Termination[] = [];
  // The oldest go first, because their slots have waited longest.
  const byAge = facts.nodes.toSorted((a, b) => a.launchTimeMs - b.launchTimeMs);
  // A healthy node that was launched after another one's boot timeout shows that nodes can write their tags, and that
  // a replacement will work.
  const provenMs = byAge.findLast((node) => isLiveNode(node) && isHealthy(node, facts))?.launchTimeMs ?? 0;
  for (const node of byAge) {
    const reason = terminationReason(node, facts);
    if (reason === null) continue;
    const isCertain =
      isDispensable(node, facts) ||
      (reason === 'never-served' && provenMs > node.launchTimeMs + facts.spec.policy.bootTimeoutMs);
    const group = DIAGNOSES.includes(reason) && !isCertain ? unhealthy : unneeded;
    group.push({ type: 'end', instanceId: node.instanceId, reason });
  }
  // Terminate unhealthy nodes only a quarter of the cluster at a time, because the diagnosis could be our own mistake.
  // For example, the nodes might just lack the permission to write their tags.
  const maxUnhealthy = Math.max(1, Math.ceil(facts.spec.desired / 4));
  // A node with termination protection would otherwise take the same turn in every run.
  const withSubstitutes = (termination: Termination, index: number): Termination => {
    const next = unhealthy[index + maxUnhealthy];
    return next === undefined
      ? termination
      : { ...termination, otherwise: withSubstitutes(next, index + maxUnhealthy) };
  };
  return [...unneeded, ...unhealthy.slice(0, maxUnhealthy).map(withSubstitutes)].slice(0, MAX_TERMINATIONS);
}

/**
 * True if the cluster loses no slot with this node, because its slot was removed or has a healthy successor. A wrong
 * diagnosis then does no harm, whereas a hung node that stayed could keep the lock of a singleton.
 */
function isDispensable(node: NodeView, facts: AssessedCluster): boolean {
  const slot = node.slotLaunch?.slot ?? -1;
  const isSuccessor = (other: NodeView): boolean => generationOf(other) > generationOf(node) && isHealthy(other, facts);
  return !slotsOf(facts.spec).has(slot) || facts.workingNodesIn(slot).some(isSuccessor);
}

/** Returns why a node should be terminated now, or null if it may stay or is already on its way out. */
function terminationReason(node: NodeView, facts: AssessedCluster): TerminationReason | null {
  const { spec, wallMs } = facts;
  const { slotLaunch } = node;
  if (slotLaunch === null) {
    return isLiveNode(node) && wallMs - node.launchTimeMs > spec.policy.bootTimeoutMs ? 'no-slot' : null;
  }
  const isSlotDesired = slotsOf(spec).has(slotLaunch.slot);
  const working = facts.workingNodesIn(slotLaunch.slot);
  if (node.state === 'stopped') return !isSlotDesired || working.length > 0 ? 'stopped' : null;
  if (!isLiveNode(node)) return null;

  const servingSuccessors = working.filter(
    (other) =>
      generationOf(other) > slotLaunch.generation && other.phase === 'serving' && isNoWorse(other, node, facts),
  );
  const defect = facts.broken.get(node.instanceId);
  if (defect === 'never-served' || defect === 'stuck-worker') return defect;
  if (defect === 'impaired') return servingSuccessors.length > 0 || isImpairedTooLong(node, facts) ? 'impaired' : null;

  if (!isSlotDesired) return isScaleInOverdue(node, facts) ? 'scale-in' : null;
  if (working.some((other) => isOverdueDuplicate(node, slotLaunch, other, facts) && isNoWorse(other, node, facts)))
    return 'duplicate';
  const isOverdue = (older: NodeView, newer: NodeView): boolean =>
    wallMs - newer.launchTimeMs > handoverTimeoutMs(older, spec);
  // Without the load balancer's verdicts, the failure of a successor can go unnoticed.
  if (facts.targets !== null && servingSuccessors.some((newer) => isOverdue(node, newer))) return 'superseded';
  const keepsSlot = (older: NodeView): boolean =>
    generationOf(older) < slotLaunch.generation && isHealthy(older, facts) && isOverdue(older, node);
  return node.phase === 'serving' && !isHealthy(node, facts) && working.some(keepsSlot) ? 'unhealthy' : null;
}

/** A newer node can fall ill too. Ending a healthy node in its favor would take the slot out of service. */
const isNoWorse = (other: NodeView, node: NodeView, facts: HealthFacts): boolean =>
  isHealthy(other, facts) || !isHealthy(node, facts);

/** True if the node serves, and neither its agent nor the load balancer reports a failure. */
const isHealthy = (node: NodeView, { targets }: HealthFacts): boolean =>
  node.phase === 'serving' &&
  !reportsFailure(node) &&
  !(targets ?? []).some(({ instanceId, healthy }) => instanceId === node.instanceId && !healthy);

function isImpairedTooLong(node: NodeView, { impaired, wallMs }: AssessedCluster): boolean {
  const status = impaired.find(({ instanceId }) => instanceId === node.instanceId);
  invariant(status !== undefined, 'A node only counts as impaired if EC2 has reported it.');
  const sinceMs = status?.sinceMs ?? null;
  return sinceMs !== null && wallMs - sinceMs > IMPAIRED_TIMEOUT_MS;
}

/** Checks whether a node whose slot is not in the spec has had enough time to leave by itself. */
function isScaleInOverdue(node: NodeView, facts: AssessedCluster): boolean {
  const { spec, specChangedMs, wallMs, allSlotsServe, workingNodesIn } = facts;
  const hasWaited = (ms: number): boolean => wallMs - specChangedMs > ms && wallMs - node.launchTimeMs > ms;
  // Agents act on an old spec only briefly, so none of them launched a node this long after the slot was removed. A
  // compromised node could have, and its instances write their own tags. Neither tags nor a pause protect such a node.
  const isUnexpected = node.launchTimeMs > specChangedMs + AGENT_GRACE_MS;
  if (isUnexpected && hasWaited(spec.policy.drainMs + AGENT_GRACE_MS)) return true;
  const isPostponed = (node.blockedDisruption ?? null) !== null && wallMs - specChangedMs <= MAX_POSTPONED_MS;
  if (spec.desired > 0 && (isPostponed || isPaused(spec.policy, wallMs))) return false;
  // Like the agents, wait until every remaining slot has a serving node, because this one may serve in its place.
  if (!allSlotsServe || !hasWaited(leaveTimeoutMs(node, spec))) return false;
  return [...slotsOf(spec)].every((slot) => workingNodesIn(slot).some((other) => isNoWorse(other, node, facts)));
}

/** Checks whether `node` is a duplicate of `other`, is the one that has to leave, and has had the time to do so. */
const isOverdueDuplicate = (
  node: NodeView,
  slotLaunch: SlotLaunch,
  other: NodeView,
  { wallMs }: ClusterState,
): boolean =>
  other.slotLaunch !== null &&
  yieldsTo({ id: node.instanceId, slotLaunch }, { id: other.instanceId, slotLaunch: other.slotLaunch }) &&
  wallMs - Math.max(other.launchTimeMs, node.launchTimeMs) > DUPLICATE_TIMEOUT_MS;

/** Returns how long a node may stay after the launch of a newer node in its slot. */
export function handoverTimeoutMs(node: NodeView, spec: Spec): number {
  const { bootTimeoutMs, atRiskMs } = spec.policy;
  const postponesReturn = node.lifecycle === 'on-demand' && node.blockedDisruption?.startsWith('return:') === true;
  const probationMs =
    node.lifecycle === 'on-demand' && hasZoneShare(spec) ? NODE_TIMINGS[spec.gossip.preset].probationMs : 0;
  // A node at risk can stay next to its standby node for `atRiskMs`, and that period can be extended once.
  return (
    leaveTimeoutMs(node, spec) + bootTimeoutMs + probationMs + 2 * atRiskMs + (postponesReturn ? MAX_POSTPONED_MS : 0)
  );
}

/** Returns how long a working agent may need to drain and terminate its node. */
export function leaveTimeoutMs(node: NodeView, spec: Spec): number {
  const isDraining = node.phase === 'draining';
  // In a drain without a deadline, the workloads get their full stop timeouts.
  const workloadsMs = isDraining ? longestStopMs(spec.workloads) : 0;
  // A node can also wait for its tasks to finish, and then for them to save their state.
  const mayWaitForTasks = runsTasks(spec) && (isDraining || (node.blockedDisruption ?? null) !== null);
  const tasksMs = mayWaitForTasks ? spec.policy.taskWaitMs + MAX_STOP_MS : 0;
  return spec.policy.drainMs + AGENT_GRACE_MS + workloadsMs + tasksMs;
}
