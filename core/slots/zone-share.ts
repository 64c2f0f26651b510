/**
 * Limits the Spot nodes of each zone, because EC2 often reclaims all of a zone's at once. A zone has a number of places,
 * and each slot with a Spot node there takes one. So a node and its successor count once.
 *
 * plan.ts leaves the zones that it knows to be full out of a launch's requests, and provisioning-share.ts then looks for
 * launches that it cannot know of yet. If no request remains, the node is On-Demand. If EC2 refuses that too, the launch
 * exceeds the share, and a voluntary replacement corrects that later.
 */
import type { NodeView, PoolChoice } from '../cloud/calls.ts';
import { isOnDemandSlot } from '../spec/on-demand.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { hasZoneShare, zoneSpotLimit } from '../spec/zone-share.ts';
import { generationOf, inSlot, isHolder, isServing, reportsFailure } from './nodes.ts';
import type { PlacedNode } from './pools.ts';

/** A slot's Spot node in a zone. */
export interface Place {
  readonly slot: number;
  readonly zone: string;
}

/** The places of all slots but one. A node that is at risk keeps its place, because it may outlast its standby node. */
export const placesBeside = (ownSlot: number, spec: Spec, nodes: readonly PlacedNode[]): Place[] =>
  nodes
    .filter(({ lifecycle, status, isAtRisk }) => lifecycle === 'spot' && (status === 'staying' || isAtRisk === true))
    .flatMap(({ slot, zone }) => (slot !== ownSlot && slotsOf(spec).has(slot) ? { slot, zone } : []));

/** Returns the zones in which the places reach the limit. */
export function fullZones(places: readonly Place[], limit: number | null): string[] {
  if (limit === null) return [];
  const slotsIn = new Map<string, Set<number>>();
  for (const { slot, zone } of places) slotsIn.set(zone, (slotsIn.get(zone) ?? new Set<number>()).add(slot));
  return [...slotsIn].flatMap(([zone, slots]) => (slots.size >= limit ? zone : [])).sort();
}

/** Removes zones from the requests of a launch. Of two requests that become equal, the later one stays. */
export function withoutZones(choices: readonly PoolChoice[], full: readonly string[]): readonly PoolChoice[] {
  const open = choices.filter(({ zones }) => zones.some((zone) => !full.includes(zone)));
  const narrowed = open.map((choice) => ({
    ...choice,
    zones: choice.zones.filter((zone) => !full.includes(zone)),
    without: choice.without.filter((pool) => !full.some((zone) => pool.endsWith(` in ${zone}`))),
  }));
  const key = (index: number): string => JSON.stringify(narrowed[index]);
  // A large choice is repeated once for each of its parts, and all of those stay.
  return narrowed.filter((_, index) => open[index] === open[index + 1] || key(index) !== key(index + 1));
}

/**
 * Returns the requests of a launch that finds these zones full.
 * @param isWaived whether it may exceed the share. It has just tried the other zones, so it asks them only once more.
 */
export function withinShare(
  choices: readonly PoolChoice[],
  full: readonly string[],
  isWaived = false,
): readonly PoolChoice[] {
  const beyond = choices.filter(({ zones }) => zones.some((zone) => full.includes(zone)));
  if (beyond.length === 0) return choices;
  const within = withoutZones(choices, full);
  return isWaived ? [...within.slice(-1), ...beyond] : within;
}

const slotOf = ({ slotLaunch }: NodeView): number => slotLaunch?.slot ?? -1;

/** How the nodes that EC2 lists use the share. */
export interface ShareUse {
  readonly limit: number | null;
  /** The zones that have no place for another slot. */
  readonly full: readonly string[];
  /** The Spot nodes of the zones that hold more than their share. */
  readonly crowded: readonly NodeView[];
}

export function shareUse(spec: Spec, nodes: readonly NodeView[], closedZones?: readonly string[]): ShareUse {
  const limit = zoneSpotLimit(spec, closedZones);
  if (limit === null) return { limit, full: [], crowded: [] };
  const spot = nodes.filter((node) => isHolder(node) && node.lifecycle === 'spot' && slotsOf(spec).has(slotOf(node)));
  const places = spot.map((node) => ({ slot: slotOf(node), zone: node.zone }));
  const exceeded = fullZones(places, limit + 1);
  return { limit, full: fullZones(places, limit), crowded: spot.filter(({ zone }) => exceeded.includes(zone)) };
}

/**
 * Returns the On-Demand nodes that `maxZoneSpotPercent` explains. A zone that holds Spot nodes probably has capacity for more,
 * so while one is full, that is every node which is not On-Demand for the base or for a task.
 */
export function onDemandForShare(spec: Spec, nodes: readonly NodeView[]): NodeView[] {
  if (!hasZoneShare(spec) || shareUse(spec, nodes).full.length === 0) return [];
  const isFallback = (node: NodeView): boolean =>
    node.lifecycle === 'on-demand' && !node.onDemandWish && !isOnDemandSlot(spec, slotOf(node));
  return nodes.filter((node) => isHolder(node) && slotsOf(spec).has(slotOf(node)) && isFallback(node));
}

/** Returns the working On-Demand node that stays while this Spot node is on probation: see node/drain/probation.ts. */
export function guarantorOf(node: NodeView, spec: Spec, nodes: readonly NodeView[]): NodeView | undefined {
  if (!hasZoneShare(spec) || node.lifecycle !== 'spot') return undefined;
  return inSlot(slotOf(node), nodes).find(
    (other) =>
      other.lifecycle === 'on-demand' &&
      generationOf(other) < generationOf(node) &&
      isServing(other) &&
      !reportsFailure(other) &&
      (other.templateDigest ?? null) === (node.templateDigest ?? null) &&
      (node.workloads == null || other.workloads === node.workloads),
  );
}
