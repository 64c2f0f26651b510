/**
 * The voluntary replacements. Each turn (turn.ts) launches one, or one batch that returns to spot. The
 * old node leaves by itself once its replacement serves. Each row of {@link REPLACEMENTS} names the nodes that it
 * wants to replace, and {@link planVoluntaryReplacement} applies the same checks to all rows.
 *
 * To add a kind, add a row here, its name in slots/replacement-reasons.ts, and a line in docs/design/failover.md.
 */
import type { NodeView } from '../cloud/calls.ts';
import { PAUSED_REBALANCE, STOPPED_UPDATE } from '../cloud/tags.ts';
import { releaseState } from '../release/record.ts';
import { surgeWithinLimits } from '../release/surge.ts';
import { hasOnlyFailedVersion } from '../release/versions.ts';
import { checkSafety, poolName, type SafetyView } from '../safety/check.ts';
import { withAwaitedSlots } from '../scaling/empty-slots.ts';
import { typesOfSlot } from '../sizes/node-sizes.ts';
import {
  bySlot,
  generationOf,
  inSlot,
  isHolder,
  isLeaving,
  isLiveNode,
  isReclaimed,
  nextSlotLaunch,
} from '../slots/nodes.ts';
import { REPLACEMENT_REASONS, type ReplacementReason } from '../slots/replacement-reasons.ts';
import { isPaused, type Spec, slotsOf } from '../spec/spec.ts';
import {
  agedNodes,
  type Candidate,
  type CandidateFacts,
  isOutdated,
  nodesBeyondShare,
  nodesInAvoidedZones,
  nodesInFullestZone,
  nodesWithOldImage,
  onDemandNodes,
  outdatedNodes,
  oversizedBaseNodes,
  slotOf,
  type ZoneFacts,
} from './candidates.ts';
import { type FillAction, MAX_FILLS } from './fill.ts';

interface Replacement {
  readonly reason: ReplacementReason;
  /** Returns the nodes to replace, in order. */
  readonly candidates: (facts: CandidateFacts) => readonly Candidate[];
  readonly launch: FillAction['kind'];
  readonly exemptFrom: readonly Check[];
  /** Whether nodes with long tasks that cannot move are passed over. Their replacement would run beside them for hours. */
  readonly waitsForTasks?: true;
  /** Whether `maxSurgePercent` applies. node/release/batch.ts has the batches of an update. */
  readonly surges?: true;
  /** Whether each size has a queue of its own, because EC2 can refuse one size for days. */
  readonly isBySize?: true;
}

/** The first row with a candidate that passes its checks gets the launch. */
const REPLACEMENTS: readonly Replacement[] = [
  // An operator has asked for this, and the nodes of the zone may be unable to serve.
  {
    reason: 'avoided-zone',
    candidates: nodesInAvoidedZones,
    launch: 'required',
    exemptFrom: ['serving', 'update', 'pause', 'blocked', 'failure', 'safety'],
  },
  // This comes before the return, because its replacement can bring the slot back to spot capacity as well.
  { reason: 'update', candidates: outdatedNodes, launch: 'best-effort', exemptFrom: ['update', 'safety'] },
  // So does this, because a return takes the launch of every turn for as long as there is no spot capacity.
  { reason: 'node-age', candidates: agedNodes, launch: 'renew', exemptFrom: [], waitsForTasks: true },
  { reason: 'new-ami', candidates: nodesWithOldImage, launch: 'renew', exemptFrom: [], waitsForTasks: true },
  // A return could only take a place that one of these nodes needs.
  { reason: 'zone-share', candidates: nodesBeyondShare, launch: 'spread', exemptFrom: [], waitsForTasks: true },
  // An update that has stopped must not keep the cluster on expensive capacity.
  {
    reason: 'return-to-spot',
    candidates: onDemandNodes,
    launch: 'return',
    exemptFrom: ['update'],
    waitsForTasks: true,
    surges: true,
    isBySize: true,
  },
  { reason: 'smaller-node', candidates: oversizedBaseNodes, launch: 'renew', exemptFrom: [], waitsForTasks: true },
  // A move avoids the zone in which the last one failed, so it need not wait.
  {
    reason: 'zone-balance',
    candidates: nodesInFullestZone,
    launch: 'move',
    exemptFrom: ['failure', 'retry'],
    waitsForTasks: true,
  },
];

interface Facts extends CandidateFacts {
  readonly allSlotsServe: boolean;
}

type Check = 'serving' | 'update' | 'pause' | 'blocked' | 'failure' | 'retry' | 'version' | 'safety';

/** Each check returns why the replacement must not start, or null if it may. */
const CHECKS: Readonly<Record<Check, (node: NodeView, row: Replacement, facts: Facts) => string | null>> = {
  serving: (_, { reason }, { allSlotsServe }) => (allSlotsServe ? null : blockedText(reason, 'not every slot serves')),
  // A rolling update replaces the old nodes anyway, and would compete for their slots. A failed version replaces none.
  update: (_, { reason }, { spec, live, release }) =>
    release === undefined || (!hasFailed(spec, release) && live.some((node) => isOutdated(node, spec, release)))
      ? blockedText(reason, 'a rolling update may be in progress')
      : null,
  pause: (_, { reason }, { spec, wallMs }) =>
    isPaused(spec.policy, wallMs) ? blockedText(reason, 'voluntary disruptions are paused') : null,
  // If an agent is holding back a disruption of its own, the cluster is not stable enough for another one.
  // A backoff and a failed version can last for days, and say nothing about that.
  blocked: (_, { reason }, { spec, live, release }) => {
    const isLasting = (text: string): boolean =>
      text.startsWith(PAUSED_REBALANCE) ||
      (text.startsWith(STOPPED_UPDATE) && reason !== 'update' && hasFailed(spec, release));
    const waiting = live.find(({ blockedDisruption: text = null }) => text !== null && !isLasting(text));
    return waiting ? `Node ${waiting.instanceId} has a blocked disruption: ${waiting.blockedDisruption}` : null;
  },
  // The next try comes when EC2 stops listing the failed node, after about an hour.
  failure: (node, { reason }, { nodes, spec, release }) => {
    // Only an update would try that version again, unless there is no other.
    const countsTrials = reason === 'update' || hasOnlyFailedVersion(spec, release ?? null);
    // While S3 is down, two callers can fill one slot, and the earlier generation can come last.
    const hasRaced = ({ launchTimeMs }: NodeView): boolean =>
      launchTimeMs < node.launchTimeMs && node.launchTimeMs - launchTimeMs < spec.policy.bootTimeoutMs;
    const isFailure = (other: NodeView): boolean =>
      generationOf(other) > generationOf(node) &&
      !hasRaced(other) &&
      !isHolder(other) &&
      !isReclaimed(other) &&
      (countsTrials || other.trial == null);
    const failed = inSlot(node.slotLaunch?.slot ?? -1, nodes).find(isFailure);
    return failed ? blockedText(reason, `the last replacement, ${failed.instanceId}, did not take over`) : null;
  },
  // A node that never works would otherwise run nearly all the time. The reconciler ends it within an interval.
  retry: (node, row, { nodes, wallMs, ...facts }) => {
    const { bootTimeoutMs, reconcileMs } = facts.spec.policy;
    const recent = nodes.filter(({ launchTimeMs }) => wallMs - launchTimeMs < bootTimeoutMs + 2 * reconcileMs);
    return CHECKS.failure(node, row, { ...facts, nodes: recent, wallMs });
  },
  // If the only version has failed, the next replacement would probably fail like the last, in whichever zone.
  version: (node, row, facts) =>
    hasOnlyFailedVersion(facts.spec, facts.release ?? null) ? CHECKS.failure(node, row, facts) : null,
  safety: ({ instanceId }, { launch }, { spec, live }) => {
    const type = launch === 'return' ? 'return' : 'replace';
    const result = checkSafety({ type, node: instanceId }, safetyView(spec, live));
    return result.safe ? null : result.reason;
  },
};

const hasFailed = (spec: Spec, release: Facts['release']): boolean =>
  releaseState(spec, release ?? null).state === 'failed';

const blockedText = (reason: ReplacementReason, cause: string): string =>
  `The ${REPLACEMENT_REASONS[reason].title} is blocked because ${cause}.`;

export interface VoluntaryPlan {
  /** The launches to attempt. */
  readonly actions: readonly FillAction[];
  /** Why each kind of replacement that is due cannot start. */
  readonly blocked: Partial<Record<ReplacementReason, string>>;
}

/** How the working nodes fill the slots. */
export interface Occupancy {
  readonly emptySlots: readonly number[];
  /** The spec without the slots that EC2 cannot fill. */
  readonly awaited: Spec;
  /** Whether each of its slots has a node. */
  readonly isComplete: boolean;
  readonly allSlotsServe: boolean;
}

export function occupancyOf(spec: Spec, working: readonly NodeView[]): Occupancy {
  const nodesIn = bySlot(working);
  const slots = [...slotsOf(spec)];
  const emptySlots = slots.filter((slot) => nodesIn(slot).length === 0);
  const serving = slots.filter((slot) => nodesIn(slot).some(({ phase }) => phase === 'serving')).length;
  const awaited = withAwaitedSlots(spec, (slot) => nodesIn(slot).length > 0);
  const isComplete = slots.length - emptySlots.length === awaited.desired;
  return { emptySlots, awaited, isComplete, allSlotsServe: serving === awaited.desired };
}

/** Returns null while a slot is empty. */
export const planIfComplete = (
  cluster: ZoneFacts,
  { awaited, isComplete, allSlotsServe }: Occupancy,
): VoluntaryPlan | null =>
  isComplete ? planVoluntaryReplacement({ ...cluster, spec: awaited, wholeSpec: cluster.spec }, allSlotsServe) : null;

/** True if some row wants to replace this node. No check applies. */
export const isCandidate = (instanceId: string, facts: CandidateFacts): boolean =>
  REPLACEMENTS.some((row) => row.candidates(facts).some(({ node }) => node.instanceId === instanceId));

/** The caller has checked that no slot is empty. */
export function planVoluntaryReplacement(cluster: ZoneFacts, allSlotsServe: boolean): VoluntaryPlan {
  const facts = { ...cluster, live: cluster.nodes.filter(isLiveNode), allSlotsServe };
  const blocked: VoluntaryPlan['blocked'] = {};
  // An extra node means that some replacement is already in progress.
  if (facts.live.length !== cluster.spec.desired) return { actions: [], blocked };
  for (const row of REPLACEMENTS) {
    const due = row.candidates(facts).flatMap((one) => (isPostponed(one, row, cluster.spec) ? [] : one.node));
    const actions = fillsOf(due, row, facts);
    if (actions.length > 0) return { actions, blocked };
    const obstacle = due[0]?.slotLaunch ? findObstacle(due[0], row, facts) : null;
    if (obstacle !== null) blocked[row.reason] = obstacle;
  }
  return { actions: [], blocked };
}

/** Returns the launches for the first of these nodes and for its batch. */
function fillsOf([first, ...others]: readonly NodeView[], row: Replacement, facts: Facts): FillAction[] {
  if (!first?.slotLaunch) return [];
  const sizeOf = (node: NodeView): string => `${typesOfSlot(facts.spec, slotOf(node))?.at(-1)}`;
  const ofOtherSizes = row.isBySize ? others.filter((node) => sizeOf(node) !== sizeOf(first)) : [];
  const otherwise = fillsOf(ofOtherSizes, row, facts);
  if (findObstacle(first, row, facts) !== null) return otherwise;
  const batch = batchOf(first, others, row, facts).map(slotOf);
  return batch.map((slot, index) => ({
    type: 'fill',
    kind: row.launch,
    reason: row.reason,
    slotLaunch: nextSlotLaunch(slot, facts.nodes),
    ...(batch.length > 1 && { batch }),
    ...(index === 0 && otherwise.length > 0 && { otherwise }),
  }));
}

/** Adds further nodes to the first, which has passed the checks. Each is checked as if those before it were on spot. */
function batchOf(first: NodeView, others: readonly NodeView[], row: Replacement, facts: Facts): NodeView[] {
  // The agents of an update fill the surge themselves, and do not see the nodes of this batch until they have booted.
  const size =
    row.surges && CHECKS.update(first, row, facts) === null ? Math.min(surgeWithinLimits(facts.spec), MAX_FILLS) : 1;
  const batch = [first];
  for (const node of others.slice(0, size - 1)) {
    const live = facts.live.map((one): NodeView => (batch.includes(one) ? { ...one, lifecycle: 'spot' } : one));
    if (node.slotLaunch !== null && findObstacle(node, row, { ...facts, live }) === null) batch.push(node);
  }
  return batch;
}

/**
 * A node that keeps starting new long tasks would never be free. So only tasks that started within `taskWaitMs` of its
 * due time count. Afterwards it gets its replacement, which takes the new tasks, and it waits as in an update.
 */
function isPostponed({ node, dueMs }: Candidate, { waitsForTasks }: Replacement, { policy }: Spec): boolean {
  const sinceMs = node.longTasksSinceMs ?? null;
  return waitsForTasks === true && sinceMs !== null && sinceMs < dueMs + policy.taskWaitMs;
}

export interface DelayedReplacement {
  readonly node: NodeView;
  /** One sentence for the operator. */
  readonly text: string;
}

/** Returns the replacements that are due, but wait for a cause that no tag of a node reports. */
export function findDelayedReplacements(cluster: ZoneFacts): DelayedReplacement[] {
  const facts = { ...cluster, live: cluster.nodes.filter(isHolder), allSlotsServe: true };
  return REPLACEMENTS.filter(({ waitsForTasks }) => waitsForTasks).flatMap((row) =>
    row.candidates(facts).flatMap((candidate) => {
      const { node } = candidate;
      const tasks = isPostponed(candidate, row, cluster.spec) ? blockedText(row.reason, 'its tasks cannot move') : null;
      const text = tasks ?? (row.exemptFrom.includes('failure') ? null : CHECKS.failure(node, row, facts));
      return text === null ? [] : { node, text };
    }),
  );
}

function findObstacle(node: NodeView, row: Replacement, facts: Facts): string | null {
  for (const [name, check] of Object.entries(CHECKS)) {
    const obstacle = row.exemptFrom.includes(name as Check) ? null : check(node, row, facts);
    if (obstacle !== null) return obstacle;
  }
  return null;
}

/**
 * Builds the input for the safety check from EC2's data. EC2 knows nothing about memory use or tasks, so those are left
 * empty. The node's agent checks them before it leaves.
 */
function safetyView(spec: Spec, live: readonly NodeView[]): SafetyView {
  return {
    desired: spec.desired,
    onDemandBase: spec.launch.onDemandBase ?? 0,
    pools: spec.launch.pools.map(poolName),
    admission: spec.policy.admission,
    tasks: [],
    nodes: live.map((node) => ({
      id: node.instanceId,
      slot: node.slotLaunch?.slot ?? -1,
      pool: poolName(node),
      lifecycle: node.lifecycle,
      serves: node.phase === 'serving',
      leaving: isLeaving(node),
      freeMemoryMiB: 0,
      freeGpuMemoryMiB: 0,
      memoryMiB: 0,
      gpuMemoryMiB: 0,
    })),
  };
}
