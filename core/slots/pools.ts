/**
 * Chooses the capacity pools of a launch. EC2 picks the best pool of a request, and does not promise to consider the
 * nodes that already run. So equal requests can put a whole cluster into one pool, and its replacements into the pool
 * that is being reclaimed. To spread the nodes, a launch asks for few pools first, and widens its request each time
 * that EC2 has no capacity:
 *
 *     1. The zone with the fewest nodes, without the pools that hold most of its nodes. Then the same in the next zone.
 *     2. All zones.
 *     3. Also the pools that were just reclaimed.
 *     4. Also the zones in which a node has just failed. The one that the slot has not used for longest comes first.
 *
 * With `capacity.maxZoneSpotPercent` (zone-share.ts), On-Demand comes before step 3, because a node there would probably be lost too.
 *
 * A cluster that only runs tasks asks for just one zone in step 1, with all of its types, because other types cost more.
 *
 * Agents, fallback functions, and the simulator all call {@link choosePools}. plan.ts makes the callers agree.
 */

import type { LaunchRequest, PoolChoice } from '../cloud/calls.ts';
import { poolName } from '../safety/check.ts';
import { type PoolSpec, type Spec, slotsOf } from '../spec/spec.ts';
import { hasZoneShare, type ShareSpec, zoneSpotLimit } from '../spec/zone-share.ts';

type CapacityType = LaunchRequest['capacityType'];

/** A node that holds a slot, or held it a short while ago. */
export interface PlacedNode {
  readonly slot: number;
  readonly generation: number;
  readonly zone: string;
  readonly instanceType: string;
  readonly lifecycle: CapacityType;
  /**
   * - staying: it boots or serves
   * - reclaimed: EC2 has just interrupted it, or has warned that it may
   * - gone: it has ended or drains for another reason
   */
  readonly status: 'staying' | 'reclaimed' | 'gone';
  /** True if it counts as reclaimed, but has no notice yet and may stay. */
  readonly isAtRisk?: boolean;
  /** True if it counts as reclaimed only because no node has followed it, although its end is long past. */
  readonly isLongGone?: boolean;
  /** True if it has left without taking over its slot, like a failed trial. The slot then keeps the place that it had. */
  readonly wasPassedOver?: boolean;
}

/** What a caller knows about the cluster. */
export interface PoolFacts {
  readonly nodes: readonly PlacedNode[];
  /** The zones in which a node has failed to boot or to serve. */
  readonly failedZones: readonly string[];
  /** The slot's last generation that failed in each zone, if the caller remembers nodes that `nodes` may lack. */
  readonly failedGenerations?: Readonly<Record<string, number>>;
  /**
   * - fill: the node goes where the balance needs it
   * - stay: it stays in the zone of its predecessor if it can, because the caller cannot know which other zones work
   * - move: it is launched only to restore the balance, so it goes nowhere else
   */
  readonly purpose: 'fill' | 'stay' | 'move';
  /** The slots whose nodes are replaced at the same time. Without this list, all their launches would choose one pool. */
  readonly batch?: readonly number[] | undefined;
}

/** The launch that needs pools. */
export interface WantedNode {
  readonly slot: number;
  readonly capacityType: CapacityType;
  /** False while on-demand capacity remains to be tried. That is better than spot capacity in a failed zone. */
  readonly isLastResort: boolean;
}

/** The parts of a spec that decide where nodes run. */
export type PoolsSpec = ShareSpec & Pick<Spec, 'removedSlots'>;

/** The nodes of a zone use up to this many pools. A higher value forces them into more expensive types. */
const POOLS_PER_ZONE = 3;
/** Keeps a choice small enough for the slot record. */
const MAX_LEFT_OUT = 48;

export const zonesOf = (pools: readonly PoolSpec[]): string[] => [...new Set(pools.map(({ zone }) => zone))].sort();

/** Tasks continue elsewhere after a loss, so their nodes never move for the balance. A single node has none. */
export const balancesZones = ({ launch, workloads, desired }: PoolsSpec): boolean =>
  launch.balanceZones !== false && desired > 1 && workloads.some(({ kind }) => kind !== 'tasks');

export const poolsIn = ({ zones, without, types }: PoolChoice, pools: readonly PoolSpec[]): PoolSpec[] =>
  ofTypes(pools, types).filter((pool) => zones.includes(pool.zone) && !without.includes(poolName(pool)));

export const ofTypes = (pools: readonly PoolSpec[], types: readonly string[] | undefined): readonly PoolSpec[] =>
  types === undefined ? pools : pools.filter(({ instanceType }) => types.includes(instanceType));

/** Returns the requests of a launch, in the order in which to try them. Only a move or a launch within a share can have none. */
export function choosePools(spec: PoolsSpec, wanted: WantedNode, facts: PoolFacts): PoolChoice[] {
  const { pools } = spec.launch;
  const zones = workingZones(zonesOf(pools), wanted.slot, facts);
  const hasLimit = wanted.capacityType === 'spot' && zoneSpotLimit(spec) !== null;
  const isLimited = hasLimit && hasZoneShare(spec);
  // An interruption says only that a pool lacks spot capacity, so an on-demand launch need not avoid the pool.
  const reclaimed = wanted.capacityType === 'spot' ? facts.nodes.filter(({ status }) => status === 'reclaimed') : [];
  const reclaimedPools = new Set(reclaimed.filter(({ isLongGone }) => !(isLimited && isLongGone)).map(poolName));
  const working = pools.filter(({ zone }) => zones.includes(zone));
  const calm = pools.filter((pool) => zones.includes(pool.zone) && !reclaimedPools.has(poolName(pool)));
  // Launches that asked for all zones at once would take each other's places in the zones' shares.
  const isSpread = balancesZones(spec) || isLimited;
  const requests = isSpread ? spread(spec, wanted, facts, calm) : spreadTasks(spec, wanted, facts, calm);
  if (facts.purpose !== 'move') {
    const nextZones = zonesInTurn(zones, wanted.slot, facts);
    if (nextZones.length < zones.length) requests.unshift(calm.filter(({ zone }) => nextZones.includes(zone)));
    requests.push(calm);
    // Under the default limit, the reclaimed pools too are asked for zone by zone, so that no launch takes all places.
    if (hasLimit && !isLimited && calm.length === 0) requests.push(...spread(spec, wanted, facts, working));
    if (!isLimited || wanted.isLastResort) requests.push(working);
    if (wanted.isLastResort) {
      const failed = zonesOf(pools).filter((zone) => !zones.includes(zone));
      const nextFailed = zonesInTurn(failed, wanted.slot, facts);
      if (nextFailed.length < failed.length) requests.push(pools.filter(({ zone }) => nextFailed.includes(zone)));
      requests.push([...pools]);
    }
  }
  const choices = requests.filter((request) => request.length > 0).map((request) => toChoice(request, pools));
  // Of equal requests, the first one stays. But the list must end with the widest, because only the last request counts
  // toward the fallback to on-demand.
  const keys = choices.map((choice) => JSON.stringify(choice));
  const placeOf = (key = ''): number => (key === keys.at(-1) ? keys.length - 1 : keys.indexOf(key));
  return choices.filter((_, index) => placeOf(keys[index]) === index);
}

/** If nodes have failed in all zones, the zones are not the cause. A slot then only leaves the zone of its last node. */
function workingZones(zones: readonly string[], slot: number, facts: PoolFacts): readonly string[] {
  const working = zones.filter((zone) => !facts.failedZones.includes(zone));
  if (working.length > 0) return working;
  const [last] = usesOf(slot, facts);
  return zones.length > 1 ? zones.filter((zone) => zone !== last?.zone) : zones;
}

/**
 * Among failed zones, a slot first asks for those that it has not used for the longest time. Otherwise it could alternate
 * between two broken zones, and never return to one that has recovered.
 */
function zonesInTurn(zones: readonly string[], slot: number, facts: PoolFacts): readonly string[] {
  if (!zones.every((zone) => facts.failedZones.includes(zone))) return zones;
  const uses = usesOf(slot, facts);
  const lastUse = (zone: string): number => uses.find((use) => use.zone === zone)?.generation ?? 0;
  const earliest = Math.min(...zones.map(lastUse));
  return zones.filter((zone) => lastUse(zone) === earliest);
}

/** The zones of a slot's nodes, newest first. */
function usesOf(slot: number, { nodes, failedGenerations = {} }: PoolFacts): Pick<PlacedNode, 'zone' | 'generation'>[] {
  const remembered = Object.entries(failedGenerations).map(([zone, generation]) => ({ zone, generation }));
  return [...nodes.filter((node) => node.slot === slot), ...remembered].sort((a, b) => b.generation - a.generation);
}

function toChoice(request: readonly PoolSpec[], pools: readonly PoolSpec[]): PoolChoice {
  const zones = zonesOf(request);
  const leftOut = pools.filter((pool) => zones.includes(pool.zone) && !request.includes(pool));
  return { zones, without: leftOut.map(poolName).sort().slice(0, MAX_LEFT_OUT) };
}

/** The narrow requests: one zone after the other, from the emptiest to the fullest. */
function spread(spec: PoolsSpec, wanted: WantedNode, facts: PoolFacts, pools: readonly PoolSpec[]): PoolSpec[][] {
  const { slot, capacityType } = wanted;
  const layout = layoutOf(spec, slot, facts);
  const predecessor = layout.lastNodes.get(slot);
  // A lost node's replacement is in a hurry, so it spends only one call on a zone.
  const isUrgent = predecessor !== undefined && predecessor.status !== 'staying';
  const countIn = (zone: string | undefined): number => layout.staying.filter((node) => node.zone === zone).length;
  const requests: PoolSpec[][] = [];
  for (let zones = zonesOf(pools); zones.length > 0;) {
    const staysIn = facts.purpose === 'stay' ? zones.find((zone) => zone === predecessor?.zone) : undefined;
    const assigned = assignZones(layout, zones);
    const planned = assigned.get(slot) ?? '';
    const isOnDemandMove = capacityType === 'on-demand' && predecessor !== undefined;
    const zone = staysIn ?? (isOnDemandMove ? withFewestOnDemand(planned, zones, layout) : planned);
    if (facts.purpose === 'move' && countIn(zone) >= countIn(predecessor?.zone)) break;
    const inZone = pools.filter((pool) => pool.zone === zone);
    if (capacityType === 'spot') {
      const arrivals = layout.open.filter((other) => other === slot || assigned.get(other) === zone);
      const share = shareOfZone(inZone, layout.staying, arrivals.indexOf(slot), arrivals.length);
      // The pool of a node that has failed is known to exist, and its reuse does not make the spread worse.
      const known = isUrgent ? inZone.filter((pool) => poolName(pool) === poolName(predecessor)) : [];
      requests.push([...share, ...known]);
    }
    if (capacityType !== 'spot' || !isUrgent) requests.push(inZone);
    zones = zones.filter((other) => other !== zone);
  }
  return requests;
}

/** The narrow request for a node of tasks: the emptiest of the zones in which EC2 has just reclaimed none of these pools. */
function spreadTasks(spec: PoolsSpec, wanted: WantedNode, facts: PoolFacts, calm: readonly PoolSpec[]): PoolSpec[][] {
  const { launch, desired, workloads } = spec;
  if (launch.balanceZones === false || desired < 2 || workloads.length === 0 || wanted.capacityType !== 'spot')
    return [];
  const zones = zonesOf(calm).filter((zone) => launch.pools.every((pool) => pool.zone !== zone || calm.includes(pool)));
  const assigned = assignZones(layoutOf(spec, wanted.slot, facts), zones).get(wanted.slot);
  return [calm.filter(({ zone }) => zone === assigned)];
}

/** On-demand nodes need a balance of their own. Returns `zone`, unless one that is no fuller has fewer of them. */
function withFewestOnDemand(zone: string, zones: readonly string[], { staying }: Layout): string {
  const nodesIn = (name: string): PlacedNode[] => staying.filter((node) => node.zone === name);
  const onDemandIn = (name: string): number => nodesIn(name).filter(({ lifecycle }) => lifecycle !== 'spot').length;
  const noFuller = zones.filter((name) => nodesIn(name).length <= nodesIn(zone).length);
  return noFuller.reduce((best, name) => (onDemandIn(name) < onDemandIn(best) ? name : best), zone);
}

interface Layout {
  /** The nodes that hold the other slots. */
  readonly staying: readonly PlacedNode[];
  /** The slots that need a node, in order. Other callers may be filling them at the same time. */
  readonly open: readonly number[];
  /** The node that holds each slot, or else the last one that did. */
  readonly lastNodes: ReadonlyMap<number, PlacedNode>;
}

function layoutOf(spec: PoolsSpec, ownSlot: number, { nodes, batch = [] }: PoolFacts): Layout {
  const slots = [...new Set([...slotsOf(spec), ownSlot])].sort((a, b) => a - b);
  const isStaying = (node: PlacedNode | undefined): node is PlacedNode => node?.status === 'staying';
  const byRank = (a: PlacedNode, b: PlacedNode): number =>
    Number(isStaying(a)) - Number(isStaying(b)) ||
    Number(b.wasPassedOver === true) - Number(a.wasPassedOver === true) ||
    a.generation - b.generation;
  const lastNodes = new Map([...nodes].sort(byRank).map((node) => [node.slot, node]));
  const isOpen = (slot: number): boolean => slot === ownSlot || batch.includes(slot) || !isStaying(lastNodes.get(slot));
  const staying = slots.flatMap((slot) => (isOpen(slot) ? [] : (lastNodes.get(slot) ?? [])));
  return { staying, open: slots.filter(isOpen), lastNodes };
}

/**
 * Gives each open slot one of the emptiest zones. Callers that launch at the same time do not see each other's nodes, so
 * each of them computes the zones of all open slots. As far as the balance allows, a slot keeps the zone of its last
 * node, and new slots take the zones in turn. That also spreads the first slots, which can be on-demand.
 */
function assignZones({ staying, open, lastNodes }: Layout, zones: readonly string[]): ReadonlyMap<number, string> {
  const lastZone = (slot: number): string | undefined => zones.find((zone) => zone === lastNodes.get(slot)?.zone);
  const queues = zones.map((zone) => ({
    zone,
    count: staying.filter((node) => node.zone === zone).length,
    waiting: [
      ...open.filter((slot) => lastZone(slot) === zone),
      ...open.filter((slot) => lastZone(slot) === undefined && zones[slot % zones.length] === zone),
    ],
  }));
  const assigned = new Map<number, string>();
  for (const _ of open) {
    const least = Math.min(...queues.map(({ count }) => count));
    const emptiest = queues.filter(({ count }) => count === least);
    const target = emptiest.find(({ waiting }) => waiting.length > 0) ?? emptiest[0];
    const [longest] = [...queues]
      .sort((a, b) => b.count + b.waiting.length - a.count - a.waiting.length)
      .filter(({ waiting }) => waiting.length > 0);
    const slot = target?.waiting.shift() ?? longest?.waiting.pop();
    if (target === undefined || slot === undefined) break;
    assigned.set(slot, target.zone);
    target.count++;
  }
  return assigned;
}

/**
 * The pools of a zone that one of its arriving nodes asks for. Nodes that arrive together get different shares. The
 * pools that already hold the most nodes go only to the last of them.
 *
 * @param index the node's place among the `arrivals`
 */
function shareOfZone(
  pools: readonly PoolSpec[],
  staying: readonly PlacedNode[],
  index: number,
  arrivals: number,
): PoolSpec[] {
  const used = staying.filter(({ lifecycle }) => lifecycle === 'spot').map(poolName);
  const ranked = pools
    .map((pool) => ({ pool, count: used.filter((name) => name === poolName(pool)).length }))
    .sort((a, b) => a.count - b.count || (a.pool.instanceType < b.pool.instanceType ? -1 : 1));
  const width = Math.min(POOLS_PER_ZONE, pools.length);
  const limit = ranked.at(-width)?.count ?? 0;
  const crowded = ranked.filter(({ count }) => count > limit).map(({ pool }) => [pool]);
  const free = ranked.filter(({ count }) => count <= limit).map(({ pool }) => pool);
  const parts = Math.min(arrivals, width - crowded.length);
  const shares = Array.from({ length: parts }, (_, part) => free.filter((_, at) => at % parts === part));
  return [...shares, ...crowded][index % width] ?? [];
}
