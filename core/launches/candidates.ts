/** Finds the nodes that each kind of voluntary replacement wants to replace. voluntary.ts decides whether it may. */

import type { NodeView } from '../cloud/calls.ts';
import { differsOnlyInImage, isMachineCurrent } from '../release/drift.ts';
import { isLimitedToFirstBatch } from '../release/first-batch.ts';
import { type ReleaseRecord, releaseState } from '../release/record.ts';
import { leavesFirst } from '../release/rollout.ts';
import { hasOnlyFailedVersion, provenSpec } from '../release/versions.ts';
import { isLargerThanAsked } from '../sizes/node-sizes.ts';
import { findFailedZones } from '../slots/pool-facts.ts';
import { balancesZones, zonesOf } from '../slots/pools.ts';
import { type ShareUse, shareUse } from '../slots/zone-share.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { baseSlots, isOnDemandSlot } from '../spec/on-demand.ts';
import { isTemplateCurrent, revisionWith, workloadsDigest } from '../spec/revision.ts';
import { runsOnlyTasks, type Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';

export interface ZoneFacts {
  readonly spec: Spec;
  /** When the spec or the size record last changed, whichever is later. */
  readonly specChangedMs: WallMs;
  /** The cluster's instances, including terminated ones that EC2 still lists. */
  readonly nodes: readonly NodeView[];
  readonly wallMs: WallMs;
  /** The release record. It is null if there is none, and absent if it could not be read. */
  readonly release?: ReleaseRecord | null | undefined;
  /** The spec with all slots, if `spec` leaves out those that EC2 cannot fill. A zone's share follows from this one. */
  readonly wholeSpec?: Spec;
}

export interface CandidateFacts extends ZoneFacts {
  /** The nodes that are pending or running. */
  readonly live: readonly NodeView[];
}

export interface Candidate {
  readonly node: NodeView;
  /** Since when the node is due for its replacement. */
  readonly dueMs: number;
}

/** How long to leave an update to node/release/rolling-update.ts. Agents that can read the spec start it within a minute of its change. */
const AGENT_HEAD_START_MS = 3 * MINUTE_MS;
/**
 * How long a node stays on-demand before the first attempt to return to spot. A higher value means fewer futile
 * attempts, but the higher price is paid for longer.
 */
export const ON_DEMAND_AT_LEAST_MS = 30 * MINUTE_MS;

export const slotOf = ({ slotLaunch }: Pick<NodeView, 'slotLaunch'>): number => slotLaunch?.slot ?? -1;
/** The agents start with the lowest slot too, so both replace the same node. */
const lowestSlotFirst = (a: NodeView, b: NodeView): number => slotOf(a) - slotOf(b);
/** Ties are broken by the slot, so that the choice does not depend on the order of EC2's listing. */
const oldestFirst = (a: NodeView, b: NodeView): number => a.launchTimeMs - b.launchTimeMs || lowestSlotFirst(a, b);
/** The slots below the on-demand base are meant to stay on-demand. */
const isInBase = (node: NodeView, spec: Spec): boolean => slotOf(node) < baseSlots(spec);

const olderThan = (ageMs: number, nodes: readonly NodeView[], wallMs: number): Candidate[] =>
  nodes.map((node) => ({ node, dueMs: node.launchTimeMs + ageMs })).filter(({ dueMs }) => dueMs <= wallMs);

/** Such a node launches its replacement without waiting for a turn, unless its agent has failed. */
export function nodesInAvoidedZones({ spec, live, release, specChangedMs }: CandidateFacts): Candidate[] {
  const usable = zonesOf(provenSpec(spec, release ?? null).launch.pools);
  const avoided = live.filter(({ zone }) => release?.avoidedZones?.includes(zone) && !usable.includes(zone));
  // A postponed slot has released an idle replacement. Another one would be just as idle until the node's tasks end.
  const due = avoided.filter((node) => !spec.postponedSlots?.includes(slotOf(node)));
  return due.sort(lowestSlotFirst).map((node) => ({ node, dueMs: specChangedMs }));
}

/**
 * Agents that are too old to parse the spec of a newer Synkti release cannot update themselves. Agents of every release
 * drain as soon as a newer node serves in their slot, so another caller only has to launch that node.
 */
export function outdatedNodes({ spec, live, release = null, wallMs, specChangedMs }: CandidateFacts): Candidate[] {
  // A replacement would get the version that worked before, and so be just as outdated.
  if (releaseState(spec, release).state === 'failed' && !hasOnlyFailedVersion(spec, release)) return [];
  if (isLimitedToFirstBatch(spec, release, wallMs) && release?.rollout?.firstBatch !== undefined) return [];
  const dueMs = specChangedMs + AGENT_HEAD_START_MS;
  const hasOldTemplate = ({ templateVersion = null, templateDigest }: NodeView): boolean =>
    templateVersion !== null && !isTemplateCurrent({ templateVersion, templateDigest }, spec.launch);
  const outdated = wallMs < dueMs ? [] : live.filter(hasOldTemplate);
  const rank = ({ templateVersion = null, templateDigest, workloads }: NodeView): number =>
    Number(!leavesFirst(revisionWith({ templateVersion, templateDigest }, workloads ?? ''), spec, release));
  return outdated.sort((a, b) => rank(a) - rank(b) || lowestSlotFirst(a, b)).map((node) => ({ node, dueMs }));
}

/** The zones in which new nodes may start. */
const usableZones = ({ spec, release = null }: CandidateFacts): string[] =>
  zonesOf(provenSpec(spec, release).launch.pools);

function useOfShare(facts: CandidateFacts): ShareUse {
  const { spec, wholeSpec = spec, nodes, live, wallMs } = facts;
  const usable = usableZones(facts);
  const closed = zonesOf(wholeSpec.launch.pools).filter((zone) => !usable.includes(zone));
  return shareUse(wholeSpec, live, [...closed, ...findFailedZones(nodes, spec, wallMs)]);
}

/** The usable zones that have a place for another Spot node. */
function zonesWithPlace(facts: CandidateFacts): string[] {
  const { full } = useOfShare(facts);
  return usableZones(facts).filter((zone) => !full.includes(zone));
}

/** A zone exceeds its share after EC2 has refused On-Demand, or after the share has shrunk. The newest nodes go first. */
export function nodesBeyondShare(facts: CandidateFacts): Candidate[] {
  const { specChangedMs } = facts;
  const newestFirst = useOfShare(facts).crowded.toSorted((a, b) => oldestFirst(b, a));
  return newestFirst.map((node) => ({ node, dueMs: Math.max(node.launchTimeMs, specChangedMs) }));
}

export function onDemandNodes(facts: CandidateFacts): Candidate[] {
  const { spec, live, wallMs } = facts;
  // The cluster is configured never to use spot capacity, or already has as much as it may.
  if (spec.launch.onDemandAfter === 0 || zonesWithPlace(facts).length === 0) return [];
  const onDemand = live.filter(
    (node) => node.lifecycle === 'on-demand' && !node.onDemandWish && !isOnDemandSlot(spec, slotOf(node)),
  );
  return olderThan(ON_DEMAND_AT_LEAST_MS, onDemand.sort(oldestFirst), wallMs);
}

/**
 * The sizer exchanges an idle large node by giving up its slot, which would end the On-Demand base. For the base it
 * only lowers the size of the slot, and the node is replaced in place. A node must first reach some age, because in a
 * shortage its replacement can be just as large, and would be replaced in every turn.
 */
export function oversizedBaseNodes({ spec, live, wallMs }: CandidateFacts): Candidate[] {
  const base = live.filter((node) => isInBase(node, spec) && isLargerThanAsked(spec, slotOf(node), node));
  return olderThan(DISTRUST_MS, base.sort(oldestFirst), wallMs);
}

export function agedNodes({ spec, live, wallMs }: CandidateFacts): Candidate[] {
  const { maxNodeAgeMs } = spec.launch;
  return maxNodeAgeMs === undefined ? [] : olderThan(maxNodeAgeMs, [...live].sort(oldestFirst), wallMs);
}

/** Nodes for tasks come and go anyway, whereas those of a service can stay for months. */
export function nodesWithOldImage({ spec, live, release = null }: CandidateFacts): Candidate[] {
  const deployed = releaseState(spec, release);
  // With a substitute, the new nodes would spread an image that has had no trial.
  if (deployed.state !== 'proven' || deployed.version.substitutes || runsOnlyTasks(spec)) return [];
  const old = live.filter(({ templateDigest }) => differsOnlyInImage(templateDigest, spec.launch.templateDigest));
  return old.sort(oldestFirst).map((node) => ({ node, dueMs: deployed.version.atMs }));
}

/** Restores the balance of the zones after a shortage. The newest nodes of the fullest zone move first. */
export function nodesInFullestZone(facts: CandidateFacts): Candidate[] {
  const { spec, nodes, live, wallMs } = facts;
  if (!balancesZones(spec)) return [];
  const zones = usableZones(facts);
  const nodesIn = (zone: string): NodeView[] => live.filter((node) => node.zone === zone);
  const bySize = (names: readonly string[]): NodeView[][] => names.map(nodesIn).sort((a, b) => a.length - b.length);
  const failedZones = findFailedZones(nodes, spec, wallMs);
  const [emptiest] = bySize(zones.filter((zone) => !failedZones.includes(zone)));
  if (emptiest === undefined) return [];
  const fullest = (bySize(zones).at(-1) ?? []).sort((a, b) => b.launchTimeMs - a.launchTimeMs);

  // A move during the shortage would fail, so the zone must have had too many nodes for a while. With a difference of
  // one, a move would only swap the fullest and the emptiest zone.
  const settled = olderThan(spec.policy.atRiskMs, fullest, wallMs);
  if (settled.length - emptiest.length < 2) return [];

  // The slots that are always on-demand need a balance of their own.
  const countBase = (some: readonly NodeView[]): number => some.filter((node) => isInBase(node, spec)).length;
  const movesBase = countBase(fullest) - countBase(emptiest) > 1;
  // Any other node moves only to Spot.
  const [roomiest] = bySize(zonesWithPlace(facts).filter((zone) => !failedZones.includes(zone)));
  const hasPlace = roomiest !== undefined && settled.length - roomiest.length >= 2;
  if (!hasPlace) return settled.filter(({ node }) => movesBase && isInBase(node, spec));
  // A node whose task requires On-Demand would send each Spot successor away.
  const movable = settled.filter(({ node }) => node.onDemandWish !== 'task' || isOnDemandSlot(spec, slotOf(node)));
  const preferred = movable.filter(({ node }) => isInBase(node, spec) === movesBase);
  return preferred.length > 0 ? preferred : movable;
}

export const isOutdated = (node: NodeView, spec: Spec, release: ZoneFacts['release']): boolean =>
  (node.templateVersion != null && !isMachineCurrent(node, spec, release)) ||
  (node.workloads != null && node.workloads !== workloadsDigest(spec));
