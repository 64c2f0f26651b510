/** Reads the inputs of a forecast: the cluster, the price history, and on-demand prices. Prints the result. */

import { openCluster, type Session } from '@synkti/client';
import { readOnDemand, readSpotHistory } from '@synkti/client/prices';
import { poolName, type Unseen } from '@synkti/client/view';
import type { PoolSpec } from '@synkti/core/spec/spec';
import { spotNodesPerZone } from '@synkti/core/spec/zone-share';
import { UserError } from '@synkti/core/text/user-error';
import { DAY_MS } from '@synkti/core/units';
import { printResult, withSession } from '../session.ts';
import { progressBar } from '../simulate/progress.ts';
import { terminalWidth } from '../table.ts';
import type { ForecastFlags } from './flags.ts';
import { type Assumptions, forecast } from './forecast.ts';
import type { PoolHistory } from './market.ts';
import { type Forecast, forecastText } from './text.ts';

interface Asked {
  readonly assumptions: Omit<Assumptions, 'nodes' | 'onDemandBase'>;
  /** Null: as in the cluster. */
  readonly nodes: number | null;
  readonly pools: readonly Pool[] | null;
  readonly historyDays: number;
  readonly onDemand: ReadonlyMap<string, number>;
}

type Pool = Pick<PoolSpec, 'instanceType' | 'zone'>;

const MIN_SPAN_MS = 60_000;

export const showForecast = (flags: ForecastFlags, asked: Asked): Promise<void> =>
  withSession(flags, async (session) => {
    // If the user gives both size and pools, no cluster is necessary.
    const free = asked.nodes !== null && asked.pools !== null && flags.cluster === undefined;
    const { app } = flags;
    const spec = free || app !== undefined ? null : (await openCluster(flags, session)).spec;
    const found =
      app !== undefined ? await clusterOfApp({ ...flags, app }, session.region) : spec && { ...spec, ...spec.launch };
    const nodes = asked.nodes ?? found?.desired ?? 0;
    if (nodes === 0) throw new UserError(`Cluster "${found?.cluster}" has 0 slots. Use --nodes to set a size.`);
    const pools = asked.pools ?? found?.pools ?? [];
    if (pools.length === 0) {
      throw new UserError(
        `Cluster "${found?.cluster}" selects its instance types during deployment. Set some with --pools.`,
      );
    }
    // The nodes for which no zone has a place are always On-Demand too.
    const zones = new Set(pools.map(({ zone }) => zone)).size;
    const placeless = nodes - zones * spotNodesPerZone(nodes, found?.maxZoneSpotPercent ?? 100);
    const onDemandBase = Math.min(nodes, Math.max(found?.onDemandBase ?? 0, placeless));
    const bar = progressBar('simulating');
    const assumptions = { nodes, onDemandBase, ...asked.assumptions };
    const made = await readForecast(session, assumptions, { ...asked, pools }, bar.update).finally(bar.end);
    const { region, colors } = session;
    printResult(session, { cluster: found?.cluster ?? null, region, ...made }, () =>
      forecastText(made, found?.cluster ?? region, terminalWidth(), colors),
    );
  });

/** Reads a cluster from a CDK app, which does not need to be deployed. @throws UserError */
async function clusterOfApp(
  flags: { readonly app: string | true; readonly stack?: string; readonly cluster?: string | undefined },
  region: string,
) {
  const { synthesize } = await import('@synkti/rehearsal/app');
  const { stackOfAssembly } = await import('@synkti/rehearsal/app');
  const made = await synthesize(flags.app === true ? null : flags.app, process.cwd(), region);
  try {
    const choice = { stack: flags.stack ?? null, cluster: flags.cluster ?? null, parameters: {}, region };
    const found = stackOfAssembly(made.directory, choice);
    if (found.region === region) return found.cluster;
    throw new UserError(`The stack ${found.name} is for ${found.region}. Add --region ${found.region}.`);
  } finally {
    made.remove();
  }
}

/** @throws UserError when no pool has a price */
async function readForecast(
  session: Session,
  assumptions: Assumptions,
  {
    pools,
    historyDays,
    onDemand: given,
  }: Pick<Asked, 'historyDays' | 'onDemand'> & { readonly pools: readonly Pool[] },
  onProgress: (done: number, all: number) => void,
): Promise<Forecast> {
  const unseen: Unseen[] = [];
  const toMs = Date.now();
  const wantedMs = toMs - historyDays * DAY_MS;
  const types = [...new Set(pools.map(({ instanceType }) => instanceType))].sort();
  const [spot, onDemand] = await Promise.all([
    readSpotHistory(session, pools, wantedMs, toMs),
    readOnDemand(session, types, given, unseen),
  ]);
  const unpriced: string[] = [];
  const known: (PoolHistory & { readonly type: string })[] = [];
  for (const { instanceType: type, zone } of pools) {
    const name = poolName(type, zone);
    const points = spot.get(name) ?? [];
    if (known.some((pool) => pool.name === name)) continue;
    if (points.length === 0) unpriced.push(name);
    else known.push({ name, type, zone, points, onDemandUsdPerHour: onDemand.get(type) ?? 0 });
  }
  if (known.length === 0) {
    throw new UserError(
      `EC2 has no spot price for ${unpriced.slice(0, 5).join(', ')} in ${session.region}. Check the types and zones.`,
    );
  }
  // On-demand nodes have the type of the first pool: the cheapest type with a known price.
  known.sort((a, b) => (a.onDemandUsdPerHour || 1e9) - (b.onDemandUsdPerHour || 1e9) || (a.name < b.name ? -1 : 1));
  const [first] = known;
  const priced = first !== undefined && first.onDemandUsdPerHour > 0;
  if (assumptions.onDemandBase > 0 && !priced) {
    const type = types[0] ?? 'm7g.large';
    throw new UserError(
      `The cluster keeps ${assumptions.onDemandBase} on-demand, but no on-demand price is known. Add one, for example --on-demand-price ${type}=0.1.`,
    );
  }
  const earliestMs = Math.min(...known.flatMap(({ points }) => points[0]?.fromMs ?? toMs));
  const fromMs = Math.min(toMs - MIN_SPAN_MS, Math.max(wantedMs, earliestMs));
  const policies = await forecast({ ...assumptions, pools: known, fromMs, toMs }, onProgress);
  return {
    ...assumptions,
    pools: known.map(({ name }) => name),
    onDemandType: priced ? first.type : null,
    onDemandUsdPerHour: priced ? first.onDemandUsdPerHour : null,
    historyFromMs: fromMs,
    historyToMs: toMs,
    policies,
    unpriced,
    withoutOnDemandPrice: types.filter((type) => !onDemand.has(type)),
    problems: unseen.map(({ what, why }) => `Cannot read ${what}. ${why}`),
  };
}
