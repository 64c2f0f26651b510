/**
 * Plans one run of the reconciler, the scheduled function that repairs whatever the agents and the event handlers have
 * missed. It compares the spec with the nodes that EC2 lists, and plans these actions:
 *
 *     1. Deregister targets whose nodes are gone.
 *     2. Terminate nodes that are broken or no longer needed (terminations.ts).
 *     3. Fill the slots that have no working node, unless their launches back off (paused-slots.ts), or wait for the end
 *        of a failed node or for a probe (slots/failed-attempts.ts).
 *     4. If no slot is empty, start a voluntary replacement (launches/voluntary.ts). stand-in.ts drops this action while the
 *        agents take their turns.
 *
 * The plan remembers nothing between runs. All its timeouts count from times that AWS reports: launches, spec
 * changes, and failed status checks. They are longer than the agents' timeouts, so it acts only if no agent did.
 */

import type { NodeView } from '../cloud/calls.ts';
import type { Orphan } from '../cloud/fallback-calls.ts';
import { invariant } from '../invariant.ts';
import type { ZoneFacts } from '../launches/candidates.ts';
import { MAX_FILLS } from '../launches/fill.ts';
import { occupancyOf, planIfComplete } from '../launches/voluntary.ts';
import { addAnswers, type RecentAnswers } from '../relay/recent.ts';
import { releaseState } from '../release/record.ts';
import { isFailedAttempt, slotsAwaitingProbes } from '../slots/failed-attempts.ts';
import {
  bySlot,
  isHolder,
  isLiveNode,
  isServing,
  lastLaunchMs,
  nextSlotLaunch,
  partitionedNodes,
  reportsFailure,
} from '../slots/nodes.ts';
import { guarantorOf, onDemandForShare } from '../slots/zone-share.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { hasZoneShare } from '../spec/zone-share.ts';
import { MINUTE_MS } from '../units.ts';
import type { ClusterState, FallbackAction } from './action.ts';
import {
  findLaunchLoops,
  hasCrashLoop,
  hasSharedFailure,
  hasStoppedUpdate,
  wasDeniedLaunch,
} from './cluster-events.ts';
import { type PauseFacts, slotsToFill } from './paused-slots.ts';
import { findBrokenNodes, type HealthFacts, planTerminations } from './terminations.ts';

export interface ReconciliationFacts extends ZoneFacts, HealthFacts, PauseFacts {}

export interface ReconciliationPlan {
  readonly actions: readonly FallbackAction[];
  /** Why a return to spot is due but cannot start, or null if none is blocked. */
  readonly returnBlocked: string | null;
  readonly counts: ClusterCounts;
}

/** Figures for the metrics. They are logged as they are, so the field names are part of the log format. */
interface ClusterCounts {
  readonly desired: number;
  /** The number of desired slots without a working node. */
  readonly empty: number;
  /** The number of desired slots with a serving node that neither its agent nor the load balancer finds unhealthy. */
  readonly serving: number;
  readonly onDemand: number;
  /**
   * The number of nodes beyond one per desired slot: standby nodes, booting replacements, duplicates, and nodes without
   * a slot. Draining and broken nodes are not counted.
   */
  readonly surplus: number;
  /** The surplus and On-Demand nodes that neither the base nor the zones' shares explain. It is absent without a share. */
  readonly excess?: number;
  /** The number of nodes whose tags say that they reach at most half of the serving nodes. */
  readonly partitioned: number;
  /** The number of nodes, including terminated ones, whose launch requests EC2 denied. */
  readonly launchDenied: number;
  /** The number of nodes with a workload that keeps exiting. */
  readonly crashLoops: number;
  /** The number of unhealthy nodes that wait for a canary, because most other nodes are unhealthy too. */
  readonly sharedFailures: number;
  readonly stoppedUpdates: number;
  /** The number of slots whose last nodes all left before they served. */
  readonly launchLoops: number;
  /** The recent figures of all answer relays combined, or null if no node reports any. */
  readonly answers: RecentAnswers | null;
}

export function planReconciliation(facts: ReconciliationFacts): ReconciliationPlan {
  const { spec, nodes, wallMs } = facts;
  const broken = findBrokenNodes(facts);
  const working = nodes.filter((node) => isHolder(node) && !broken.has(node.instanceId));
  const nodesIn = bySlot(nodes);
  const workingNodesIn = bySlot(working);

  const occupancy = occupancyOf(spec, working);
  const { emptySlots, allSlotsServe } = occupancy;
  const surplus = working.length - (slotsOf(spec).size - emptySlots.length);
  invariant(surplus >= 0, 'Every occupied slot has a node.');

  const terminations = planTerminations({ ...facts, broken, workingNodesIn, allSlotsServe });
  const ended = new Set(terminations.map(({ instanceId }) => instanceId));
  const staysFailed = (node: NodeView): boolean =>
    !ended.has(node.instanceId) &&
    (isFailedAttempt(node, spec.policy, wallMs) || broken.get(node.instanceId) === 'stuck-worker');
  const awaitingProbes = slotsAwaitingProbes(spec, nodes, wallMs);
  const open = emptySlots.filter((slot) => !awaitingProbes.has(slot) && !nodesIn(slot).some(staysFailed));
  const fills = slotsToFill(open, facts)
    .slice(0, MAX_FILLS)
    .map(
      (slot): FallbackAction => ({ type: 'fill', slotLaunch: nextSlotLaunch(slot, nodesIn(slot)), kind: 'required' }),
    );
  const voluntary = terminations.length === 0 ? planIfComplete(facts, occupancy) : null;
  return {
    actions: [
      ...deregisterStaleTargets(facts),
      ...terminations.flatMap((termination): FallbackAction[] => [
        { type: 'deregister', instanceId: termination.instanceId },
        termination,
      ]),
      ...fills,
      ...(voluntary?.actions ?? []),
    ],
    returnBlocked: voluntary?.blocked['return-to-spot'] ?? null,
    counts: countNodes(facts, { empty: emptySlots.length, serving: countHealthySlots(facts, working), surplus }),
  };
}

/** The state tag stays `serving` when a workload fails later, so it alone would hide an outage. */
function countHealthySlots({ spec, targets }: ReconciliationFacts, working: readonly NodeView[]): number {
  const failing = new Set(targets?.filter((one) => !one.healthy && !one.isUnchecked).map((one) => one.instanceId));
  const healthyIn = bySlot(
    working.filter((node) => isServing(node) && !reportsFailure(node) && !failing.has(node.instanceId)),
  );
  return [...slotsOf(spec)].filter((slot) => healthyIn(slot).length > 0).length;
}

function countNodes(
  { spec, nodes, release = null }: ZoneFacts,
  { empty, serving, surplus }: Pick<ClusterCounts, 'empty' | 'serving' | 'surplus'>,
): ClusterCounts {
  const live = nodes.filter(isLiveNode);
  const hasFailedVersion = spec.desired > 0 && releaseState(spec, release).state === 'failed';
  return {
    desired: spec.desired,
    empty,
    serving,
    onDemand: live.filter(({ lifecycle }) => lifecycle === 'on-demand').length,
    surplus,
    ...(hasZoneShare(spec) && { excess: countExcess(spec, live, surplus) }),
    partitioned: partitionedNodes(nodes).length,
    launchDenied: nodes.filter(wasDeniedLaunch).length,
    crashLoops: live.filter(hasCrashLoop).length,
    sharedFailures: live.filter(hasSharedFailure).length,
    // After a start from zero, a version can fail while no older node serves that could report it.
    stoppedUpdates: Math.max(live.filter(hasStoppedUpdate).length, Number(hasFailedVersion)),
    launchLoops: findLaunchLoops(spec, nodes).length,
    answers: live.reduce<RecentAnswers | null>((sum, { answers }) => addAnswers(sum, answers ?? null), null),
  };
}

function countExcess(spec: Spec, live: readonly NodeView[], surplus: number): number {
  const guarantors = live.filter(isHolder).flatMap((node) => guarantorOf(node, spec, live) ?? []);
  const explained = new Set([...onDemandForShare(spec, live), ...guarantors]);
  const onDemand = live.filter((node) => node.lifecycle === 'on-demand' && !explained.has(node)).length;
  return Math.max(0, surplus - new Set(guarantors).size) + Math.max(0, onDemand - (spec.launch.onDemandBase ?? 0));
}

/** Deregisters the cluster's ended nodes that are still registered. Targets that are not our nodes are left alone. */
function deregisterStaleTargets({ nodes, targets }: ReconciliationFacts): readonly FallbackAction[] {
  const registered = new Set((targets ?? []).map(({ instanceId }) => instanceId));
  return nodes
    .filter((node) => !isLiveNode(node) && registered.has(node.instanceId))
    .map(({ instanceId }) => ({ type: 'deregister', instanceId }));
}

/**
 * How old an unused resource must be before it is deleted. A launch creates volumes and network interfaces before it
 * attaches them, so a young one may be about to be used. A higher value only delays the deletion.
 */
const MIN_ORPHAN_AGE_MS = 10 * MINUTE_MS;
/** The limit on deletions in one run. The next run deletes the rest. */
const MAX_ORPHAN_DELETIONS = 20;
/** The snapshot of the current images is kept, and so is the previous one, in case the user reverts an update. */
const KEPT_SNAPSHOTS = 2;

/**
 * Selects the orphans to delete. EC2 reports no creation time for network interfaces, so their age counts from the
 * cluster's latest launch. That way, none is deleted while a launch could be in progress.
 */
export function orphanActions(orphans: readonly Orphan[], { nodes, wallMs }: ClusterState): readonly FallbackAction[] {
  const launchedMs = lastLaunchMs(nodes);
  const keptSnapshots = orphans
    .filter(({ kind }) => kind === 'snapshot')
    .sort((a, b) => (b.createdMs ?? 0) - (a.createdMs ?? 0) || compareIds(a, b))
    .slice(0, KEPT_SNAPSHOTS);
  return orphans
    .filter((orphan) => !keptSnapshots.includes(orphan))
    .filter(({ createdMs }) => wallMs - (createdMs ?? launchedMs) >= MIN_ORPHAN_AGE_MS)
    .sort(compareIds)
    .slice(0, MAX_ORPHAN_DELETIONS)
    .map((orphan) => ({ type: 'delete-orphan', orphan }));
}

const compareIds = (a: Orphan, b: Orphan): number => (a.id < b.id ? -1 : 1);
