/** Checks how the nodes of a rehearsal are spread over zones and pools. Pure. */

import { type Evidence, endOf, type Finding, firstOf, type NodeInfo, type Story } from '@synkti/client/checks';
import { poolName } from '@synkti/core/safety/check';
import { zonesOf } from '@synkti/core/slots/pools';
import type { PoolSpec } from '@synkti/core/spec/spec';

export const SPREAD_CHECK_TEXT = { 'zones-balanced': 'Nodes are spread over zones' } as const;

/** Facts about a cluster that balances its zones. */
export interface SpreadFacts {
  readonly pools: readonly PoolSpec[];
  /** When EC2 first refused a launch in some pool, or null if it never did. */
  readonly firstRefusalMs: number | null;
}

/** Checks the first nodes, and the last ones unless the cluster has had a reason to leave a zone. */
export function spreadFinding({ timeline, stories }: Evidence, { pools, firstRefusalMs }: SpreadFacts): Finding {
  const { startedMs, endedMs, events, avoidedZones = [] } = timeline;
  const zones = zonesOf(pools);
  if (zones.length < 2 || (firstRefusalMs !== null && firstRefusalMs <= startedMs)) return null;
  const all = [...stories.values()];
  const isDisturbed =
    firstRefusalMs !== null ||
    avoidedZones.length > 0 ||
    // A deployment with fewer nodes removes the highest slots, and a failed version tries another zone.
    events.some(({ type }) => type === 'change') ||
    all.some(hasFailed) ||
    zones.some((zone) => isReclaimedZone(zone, pools, all));
  const hasFailedBeforeStart = all.some((story) => hasFailed(story) && (endOf(story) ?? Infinity) <= startedMs);
  const first = holdersAt(all, startedMs);
  const last = holdersAt(all, endedMs);
  const countsOf = (nodes: readonly NodeInfo[]): number[] =>
    zones.map((zone) => nodes.filter((node) => node.zone === zone).length);
  const imbalance = (nodes: readonly NodeInfo[], when: string): string[] => {
    const counts = countsOf(nodes);
    const listed = zones.map((zone, index) => `${counts[index]} in ${zone}`).join(', ');
    return Math.max(...counts) - Math.min(...counts) > 1 ? [`${when}, the nodes were not balanced: ${listed}`] : [];
  };
  const moments = [
    { nodes: first, when: 'at the start', isExcused: hasFailedBeforeStart },
    { nodes: last, when: 'at the end', isExcused: isDisturbed || last.length !== timeline.desired },
  ];
  // An imbalance with a reason is no failure, but no pass either.
  const judged = moments.filter(({ nodes, when, isExcused }) => !isExcused || imbalance(nodes, when).length === 0);
  const because = [
    ...judged.flatMap(({ nodes, when }) => imbalance(nodes, when)),
    ...zones.flatMap((zone) => sharedPool(zone, pools, first)),
  ];
  if (judged.length + because.length === 0) return null;
  return { figure: judged.map(({ nodes, when }) => `${countsOf(nodes).join('/')} ${when}`).join(', '), because };
}

/** The newest node of each slot. */
function holdersAt(stories: readonly Story[], atMs: number): NodeInfo[] {
  const live = stories.filter((story) => story.launchedMs <= atMs && (endOf(story) ?? Number.POSITIVE_INFINITY) > atMs);
  return [...new Map(live.map(({ node }) => [node.slotLaunch?.slot, node])).values()];
}

/** A node that never served, or whose workload became unhealthy, makes the next one start in another zone. */
function hasFailed(story: Story): boolean {
  const hasServed = firstOf(story, 'target', ({ state }) => state === 'healthy') !== undefined;
  return !hasServed || firstOf(story, 'drain-report')?.drainSteps.cause === 'repair';
}

/** True if EC2 has taken or threatened a node in each pool of the zone. */
function isReclaimedZone(zone: string, pools: readonly PoolSpec[], stories: readonly Story[]): boolean {
  const hit = stories.filter(({ events }) => events.some(({ type }) => RECLAIMS.includes(type)));
  const names = new Set(hit.map(({ node }) => poolName(node)));
  return pools.every((pool) => pool.zone !== zone || names.has(poolName(pool)));
}

const RECLAIMS: readonly string[] = ['notice', 'rebalance', 'died', 'agent-dead'];

function sharedPool(zone: string, pools: readonly PoolSpec[], nodes: readonly NodeInfo[]): string[] {
  const used = nodes.filter((node) => node.zone === zone && node.capacityType === 'spot').map(poolName);
  const hasChoice = pools.filter((pool) => pool.zone === zone).length > 1;
  return hasChoice && used.length > 1 && new Set(used).size === 1
    ? [`at the start, all ${used.length} spot nodes of ${zone} were in one pool`]
    : [];
}
