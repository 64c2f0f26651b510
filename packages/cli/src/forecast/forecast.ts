/** Simulates a service of N nodes on recorded prices, and compares the cost of policies. */

import { sum } from '@synkti/core/sum';
import { DAY_MS } from '@synkti/core/units';
import type { Estimate, ServicePolicy } from '@synkti/simulator';
import { estimate, evenSpread, onDemandService, runService, singleZone, spotHedge } from '@synkti/simulator/model';
import { historyMarket, type PoolHistory } from './market.ts';

/** What a forecast assumes. Its JSON contains the same fields. */
export interface Assumptions {
  readonly nodes: number;
  /** Number of nodes that are always on-demand. */
  readonly onDemandBase: number;
  readonly days: number;
  readonly runs: number;
  readonly seed: number;
  readonly interruptionsPerHour: number;
  /** Time from launch until a node serves. */
  readonly bootMs: number;
}

export interface ForecastOptions extends Assumptions {
  /** Each pool has at least one price. The type with the lowest on-demand price is first. */
  readonly pools: readonly PoolHistory[];
  /** The available price history. */
  readonly fromMs: number;
  readonly toMs: number;
}

export interface PolicyForecast {
  readonly policy: PolicyName;
  readonly costUsd: Estimate;
  /** Savings compared with on-demand only. Null: the on-demand price is unknown. */
  readonly savedPercent: Estimate | null;
  readonly interruptions: Estimate;
  /** Percentage of time in which all nodes serve. */
  readonly availablePercent: Estimate;
}

/**
 * - on-demand: all nodes on-demand, of the cheapest type
 * - spec: like Synkti, the base on-demand and the others on spot, each in the cheapest pool at its launch
 * - one-pool: all nodes on spot, in the cheapest pool at the start
 * - even: the same number of nodes in each pool; if there are many pools, in the cheapest ones
 * - extra-node: one more spot node than needed, spread over pools, and on-demand nodes while spot nodes start
 */
export type PolicyName = 'on-demand' | 'spec' | 'one-pool' | 'even' | 'extra-node';

/** EC2's notice, and the simulator's pending time. */
const NOTICE_MS = 120_000;
const PENDING_MS = 16_000;

export async function forecast(
  options: ForecastOptions,
  onProgress: (done: number, all: number) => void = () => {},
): Promise<PolicyForecast[]> {
  const { runs, nodes, pools } = options;
  const priced = (pools[0]?.onDemandUsdPerHour ?? 0) > 0;
  const policies = POLICIES.filter(({ onDemand }) => priced || !onDemand(options));
  const found = policies.map(({ name }) => ({ name, cost: [] as number[], cut: [] as number[], up: [] as number[] }));
  const markets = policies.map((candidate) => candidate.pools(options));
  for (let run = 0; run < runs; run++) {
    // Divide the history into one part per run, and start each run in the middle of its part.
    const startShare = (run + 0.5) / runs;
    const seed = `${options.seed}:${run}`;
    for (const [i, { make }] of policies.entries()) {
      const market = historyMarket({ ...options, pools: markets[i] ?? pools, seed, startShare });
      const result = runService(market, make(options), {
        durationMs: options.days * DAY_MS,
        replicas: nodes,
        pendingMs: PENDING_MS,
        coldStartMs: Math.max(0, options.bootMs - PENDING_MS),
        noticeMs: NOTICE_MS,
        ...NO_TRAFFIC,
      });
      found[i]?.cost.push(result.costUsd);
      found[i]?.cut.push(result.interruptions);
      found[i]?.up.push(result.availabilityPercent);
      onProgress(run * policies.length + i + 1, runs * policies.length);
      // Let the event loop handle Ctrl-C.
      await new Promise((resolve) => setImmediate(resolve));
    }
  }
  const baseline = found.find(({ name }) => name === 'on-demand')?.cost ?? null;
  return found.map(({ name, cost, cut, up }) => ({
    policy: name,
    costUsd: estimate(cost),
    savedPercent: baseline === null ? null : estimate(cost.map((usd, run) => 100 * (1 - usd / (baseline[run] ?? usd)))),
    interruptions: estimate(cut),
    availablePercent: estimate(up),
  }));
}

/** The cost of a node does not depend on its traffic. */
const NO_TRAFFIC = { replicaRate: 1, load: 0, slowMs: 1_000, timeoutMs: 1_000 };

interface Candidate {
  readonly name: PolicyName;
  readonly make: (options: ForecastOptions) => ServicePolicy;
  /** Pools that the policy may use. More pools make a run slower. On-demand nodes have the type of the first pool. */
  readonly pools: (options: ForecastOptions) => readonly PoolHistory[];
  /** True if the policy launches on-demand nodes. */
  readonly onDemand: (options: ForecastOptions) => boolean;
}

const POLICIES: readonly Candidate[] = [
  { name: 'on-demand', make: onDemandService, pools: ({ pools }) => pools.slice(0, 1), onDemand: () => true },
  {
    name: 'spec',
    make: ({ onDemandBase }) => cheapestAtLaunch(onDemandBase),
    pools: (options) => withFirst(options, everCheapest(options)),
    onDemand: ({ onDemandBase }) => onDemandBase > 0,
  },
  { name: 'one-pool', make: singleZone, pools: everCheapest, onDemand: () => false },
  { name: 'even', make: evenSpread, pools: (options) => cheapestOf(options, options.nodes), onDemand: () => false },
  {
    name: 'extra-node',
    make: () => spotHedge(1),
    pools: (options) => withFirst(options, cheapestOf(options, options.nodes + 1)),
    onDemand: () => true,
  },
];

/** Maximum number of pools over which nodes are spread. */
const MAX_SPREAD = 16;

const withFirst = ({ pools }: ForecastOptions, chosen: readonly PoolHistory[]): readonly PoolHistory[] => [
  ...pools.slice(0, 1),
  ...chosen.filter((pool) => pool !== pools[0]),
];

/** Sorts pools by mean price. */
function cheapestOf(options: ForecastOptions, count: number): readonly PoolHistory[] {
  const { pools } = historyMarket({ ...options, seed: '', startShare: 0 });
  const spanMs = options.toMs - options.fromMs;
  return options.pools
    .map((pool, i) => ({ pool, usd: pools[i]?.spend(0, spanMs) ?? 0 }))
    .sort((a, b) => a.usd - b.usd || (a.pool.name < b.pool.name ? -1 : 1))
    .slice(0, Math.min(count, MAX_SPREAD))
    .map(({ pool }) => pool);
}

/** Returns the pools that are the cheapest at some time. Prices change only at recorded points. */
function everCheapest(options: ForecastOptions): readonly PoolHistory[] {
  const market = historyMarket({ ...options, seed: '', startShare: 0 });
  const spanMs = options.toMs - options.fromMs;
  const moments = new Set([0]);
  for (const { points } of options.pools) {
    for (const { fromMs } of points) {
      const at = fromMs - options.fromMs;
      if (at > 0 && at < spanMs) moments.add(at);
    }
  }
  const chosen = new Set<number>();
  for (const at of moments) {
    const prices = market.pools.map((pool) => pool.priceAt(at));
    chosen.add(prices.indexOf(Math.min(...prices)));
  }
  return options.pools.filter((_, i) => chosen.has(i));
}

/** Keeps running nodes where they are, and launches new ones in the cheapest pool. */
function cheapestAtLaunch(base: number): ServicePolicy {
  return {
    name: 'spec',
    plan: ({ target, zones }) => {
      const onDemand = Math.min(base, target);
      const spot = zones.map(({ starting, ready }) => starting + ready);
      let best = 0;
      zones.forEach(({ spotUsdPerHour }, i) => {
        if (spotUsdPerHour < (zones[best]?.spotUsdPerHour ?? 0)) best = i;
      });
      const missing = target - onDemand - sum(spot);
      return { spot: spot.map((n, i) => n + (i === best ? Math.max(0, missing) : 0)), onDemand };
    },
  };
}
