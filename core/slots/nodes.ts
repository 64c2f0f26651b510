/**
 * Answers questions about the nodes that EC2 lists: which of them hold a slot, are cut off by a partition, or fail to
 * boot. Much of this comes from the tags that nodes write about themselves (see cloud/tags.ts).
 */

import type { CallOf, CloudCalls, NodeView } from '../cloud/calls.ts';
import type { SlotLaunch } from '../cloud/slot-generation.ts';
import { type BootPolicy, trialTimeoutMs } from '../spec/policy.ts';
import type { PolicySpec, Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';

/** Returns the call that lists the nodes of a cluster, or of one slot. */
export const findNodes = (
  { cluster, clusterUid }: Pick<Spec, 'cluster' | 'clusterUid'>,
  slot: number | null = null,
): CallOf<CloudCalls, 'findNodes'> => ({ op: 'findNodes', cluster, clusterUid, slot });

export const isLiveNode = ({ state }: Pick<NodeView, 'state'>): boolean => state === 'pending' || state === 'running';

/** True if the node is draining or has drained, so that it no longer counts for its slot. */
export const isLeaving = (node: NodeView): boolean => node.phase === 'draining' || node.phase === 'drained';

/** True if the node fills its slot. It may still be booting. */
export const isHolder = (node: NodeView): boolean => isLiveNode(node) && !isLeaving(node);

export const isServing = (node: NodeView): boolean => isLiveNode(node) && node.phase === 'serving';

/** True if the node serves, or did before it began to drain. */
export const hasServed = (node: NodeView): boolean => node.phase === 'serving' || node.drain?.hasServed === true;

/** True if the node reports that EC2 is about to reclaim it. */
export const hasNotice = ({ drain }: NodeView): boolean => drain?.cause === 'interruption';

/** True if restarts have not cured the node's workload. */
export const needsRepair = ({ repair }: NodeView): boolean => repair != null && repair.action !== 'restarted';

/** The state tag stays `serving` when a workload fails later. These tags report such a failure. */
export const reportsFailure = (node: NodeView): boolean =>
  node.failedCheck != null || node.crashLoop != null || needsRepair(node);

/** True if an older node of this one's slot is sick like most nodes: see node/health/shared-failure.ts. */
export const isBesideSharedFailure = (node: NodeView, nodes: readonly NodeView[]): boolean =>
  holdersOfSameSlot(node, nodes).some(
    (other) => other.repair?.action === 'shared' && generationOf(other) < generationOf(node),
  );

/** Returns the node's generation, or 0 if it has no valid slot tags. */
export const generationOf = (node: NodeView): number => node.slotLaunch?.generation ?? 0;

export const inSlot = (slot: number, nodes: readonly NodeView[]): readonly NodeView[] =>
  nodes.filter((node) => node.slotLaunch?.slot === slot);

/** Returns a lookup of the nodes by slot. For callers that visit all slots, it is faster than {@link inSlot}. */
export function bySlot(nodes: readonly NodeView[]): (slot: number) => readonly NodeView[] {
  const groups = new Map<number, NodeView[]>();
  for (const node of nodes) {
    if (node.slotLaunch === null) continue;
    const group = groups.get(node.slotLaunch.slot);
    if (group === undefined) groups.set(node.slotLaunch.slot, [node]);
    else group.push(node);
  }
  return (slot) => groups.get(slot) ?? [];
}

/** Returns the first attempt of the generation after the newest that EC2 lists. An agent requests the same one. */
export function nextSlotLaunch(slot: number, nodes: readonly NodeView[]): SlotLaunch {
  return { slot, generation: Math.max(0, ...inSlot(slot, nodes).map(generationOf)) + 1, attempt: 0 };
}

/** Returns another node that holds this node's slot with the same or a newer generation, or null. */
export function findReplacement(node: NodeView, nodes: readonly NodeView[]): NodeView | null {
  const isReplacement = (other: NodeView): boolean =>
    other.instanceId !== node.instanceId && generationOf(other) >= generationOf(node);
  return holdersOfSameSlot(node, nodes).find(isReplacement) ?? null;
}

/** Returns a node that holds this node's slot with a newer generation, or null. */
export const newerHolder = (node: NodeView, nodes: readonly NodeView[]): NodeView | null =>
  holdersOfSameSlot(node, nodes).find((other) => generationOf(other) > generationOf(node)) ?? null;

const holdersOfSameSlot = ({ slotLaunch }: NodeView, nodes: readonly NodeView[]): readonly NodeView[] =>
  inSlot(slotLaunch?.slot ?? -1, nodes).filter(isHolder);

/**
 * Returns the nodes whose gossip reaches at most half of the serving nodes, according to their `synkti:alive-members`
 * tag. If a partition splits the cluster in half, that includes every node. The tags can be a minute old.
 */
export function partitionedNodes(nodes: readonly NodeView[]): readonly NodeView[] {
  const servingCount = nodes.filter(isServing).length;
  return nodes.filter(
    (node) => isLiveNode(node) && 2 * (node.aliveMembers ?? Number.POSITIVE_INFINITY) <= servingCount,
  );
}

/** True if a serving node reports a partition. The report expires unless it is renewed, so its agent is running. */
export const isAliveButPartitioned = (node: NodeView): boolean =>
  isServing(node) && (node.aliveMembers ?? null) !== null;

/**
 * True if this node reaches fewer than half of the serving nodes. In that case, a peer that it cannot reach may well be
 * healthy. If it reaches exactly half, the other half reports the partition in its tags.
 *
 * @param reachable the IDs of the members that gossip considers alive, including this node
 */
export function isInMinority(reachable: ReadonlySet<string>, nodes: readonly NodeView[]): boolean {
  const serving = nodes.filter(isServing);
  return 2 * serving.filter(({ instanceId }) => reachable.has(instanceId)).length < serving.length;
}

/** Matches the reasons with which EC2 takes an instance back. They do not indicate a problem with the node. */
const RECLAIMED = /^Server\.(Spot|InsufficientInstanceCapacity)/;

export const isReclaimed = ({ endReason }: Pick<NodeView, 'endReason'>): boolean => RECLAIMED.test(endReason ?? '');

/** True if the node has ended because of a spot interruption. */
export const isInterrupted = ({ endReason }: NodeView): boolean => endReason?.startsWith('Server.Spot') === true;

/** Returns when the newest of the nodes was launched, or 0 if there is none. */
export const lastLaunchMs = (nodes: readonly NodeView[]): number =>
  nodes.reduce((latestMs, { launchTimeMs }) => Math.max(latestMs, launchTimeMs), 0);

/** Returns the slot's most recent nodes that have failed, newest first. Nodes that are still booting are skipped. */
function latestFailures(slotNodes: readonly NodeView[], hasFailed: (node: NodeView) => boolean): readonly NodeView[] {
  const newestFirst = slotNodes.filter((node) => !isBooting(node)).sort((a, b) => b.launchTimeMs - a.launchTimeMs);
  const streakEnd = newestFirst.findIndex((node) => !hasFailed(node));
  return streakEnd < 0 ? newestFirst : newestFirst.slice(0, streakEnd);
}

/** The latest nodes of a slot that ended before their agent reported a phase. */
export const failedBoots = (slotNodes: readonly NodeView[]): readonly NodeView[] =>
  latestFailures(slotNodes, hasFailedToBoot);

/** The same, and those that were stopped before they served, because their agent or their workload failed. */
export const failedStarts = (slotNodes: readonly NodeView[]): readonly NodeView[] =>
  latestFailures(slotNodes, hasFailedToStart);

export const hasFailedToStart = (node: NodeView): boolean => hasFailedToBoot(node) || hasLeftUnserved(node, ['stop']);

/** This many nodes in a row that never served are a loop. A failed deployment explains two, and reports itself. */
const LOOP_NODES = 3;

/** Returns the latest nodes of a slot if they are a loop of launches, newest first, and otherwise none. */
export function launchLoop(slotNodes: readonly NodeView[]): readonly NodeView[] {
  const isWasted = (node: NodeView): boolean => hasFailedToBoot(node) || hasLeftUnserved(node, ['stop', 'surplus']);
  const wasted = latestFailures(slotNodes, isWasted).filter((node) => node.trial == null || hasFailedToBoot(node));
  return wasted.length < LOOP_NODES ? [] : wasted;
}

const hasLeftUnserved = (node: NodeView, causes: readonly string[]): boolean =>
  node.drain?.hasServed === false && causes.includes(node.drain.cause) && !isReclaimed(node);

const isBooting = ({ state, phase = null }: NodeView): boolean => isLiveNode({ state }) && phase === null;

export const hasFailedToBoot = ({ state, phase = null, endReason = null }: NodeView): boolean =>
  !isLiveNode({ state }) && phase === null && endReason !== null && !isReclaimed({ endReason });

/** The pause after the second failed boot, as a share of the boot timeout. Each further failure doubles it. */
const FIRST_BOOT_PAUSE_SHARE = 0.1;

/** Returns the pause between two launches after this many nodes in a row have failed. */
export const pauseAfterFailuresMs = (count: number, { bootTimeoutMs }: Pick<PolicySpec, 'bootTimeoutMs'>): number =>
  count < 2 ? 0 : Math.min(bootTimeoutMs, bootTimeoutMs * FIRST_BOOT_PAUSE_SHARE * 2 ** (count - 2));

/**
 * Returns how long the slot's next launch must wait, which is 0 unless several nodes in a row have failed to start. Such
 * nodes terminate themselves and get replaced, so the pause slows down that loop. Agents and fallback functions compute
 * the same pause without shared state, because EC2 lists ended nodes for about an hour.
 */
export function bootPauseMs(
  slotNodes: readonly NodeView[],
  policy: Pick<PolicySpec, 'bootTimeoutMs'>,
  wallMs: WallMs,
): number {
  const failed = failedStarts(slotNodes);
  const pauseMs = pauseAfterFailuresMs(failed.length, policy);
  return pauseMs === 0 ? 0 : Math.max(0, (failed[0]?.launchTimeMs ?? 0) + pauseMs - wallMs);
}

/** A progress report from further in the future is ignored, because it could suspend the boot timeout for good. */
const MAX_CLOCK_SKEW_MS = MINUTE_MS;

/**
 * True if a node that does not serve yet has exceeded its boot timeout. The timeout counts from the node's last
 * progress report, or from its launch if there is none.
 */
export function isBootOverdue(
  {
    launchTimeMs,
    progress = null,
    trial,
  }: Pick<NodeView, 'launchTimeMs' | 'progress'> & Partial<Pick<NodeView, 'trial'>>,
  policy: BootPolicy,
  wallMs: WallMs,
): boolean {
  const hasValidProgress = progress !== null && progress.atMs <= wallMs + MAX_CLOCK_SKEW_MS;
  const lastActiveMs = hasValidProgress ? Math.max(launchTimeMs, progress.atMs) : launchTimeMs;
  return wallMs - lastActiveMs > (trial == null ? policy.bootTimeoutMs : trialTimeoutMs(policy));
}
