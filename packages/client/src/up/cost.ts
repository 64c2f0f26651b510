/** What a cluster of `synkti up` costs without tasks, and at its limit. */
import { volumeUsdPerHour } from '@synkti/core/billing';
import { estimatedPrice } from '@synkti/core/hardware/instance-sizes';
import { LIMIT_FACTOR } from '@synkti/core/slots/launch-limit';
import type { Session } from '../account/session.ts';
import { readPriceList } from '../savings/price-list.ts';
import { largestCpuSize, sizeOf } from './instance-types.ts';
import { MAX_NODES } from './settings.ts';
import type { UpRecord } from './stack.ts';

/** What a cluster without nodes costs. docs/cost.md has the calculation, and a test compares the two. */
export const IDLE_USD_PER_MONTH = 4.23;
const ADDRESS_USD_PER_HOUR = 0.005;

export interface UpCost {
  readonly idleUsdPerMonth: number;
  readonly maxUsdPerHour: number;
  /** The price at the hard limit on launches, which leaves room for a replacement beside each node. */
  readonly worstUsdPerHour: number;
  /** What the waiting of `--idle-timeout` costs each time. It is absent without that setting. */
  readonly idleTimeoutUsd?: {
    readonly cheapestNode: number;
    readonly dearestNode: number;
    /** All nodes of a cluster at its limit. */
    readonly allNodes: number;
  };
  /** This says why some prices are estimates. It is null if AWS has named them all. */
  readonly estimatedBecause: string | null;
}

/**
 * Returns what a cluster costs when it is idle, and at most. The upper bounds use On-Demand prices, because nodes are
 * On-Demand when Spot has no capacity.
 */
export async function readCost(session: Session, record: UpRecord): Promise<UpCost> {
  const { config } = await session.client('ec2');
  const { prices, problem } =
    session.endpoint === null
      ? await readPriceList({ region: session.region, credentials: () => config.credentials() }, record.types)
      : { prices: new Map<string, number>(), problem: 'an emulator has no price list' };
  const extraUsdPerHour = volumeUsdPerHour(rootVolumeOf(record)) + ADDRESS_USD_PER_HOUR;
  const nodes = record.types.map((type) => ({
    vCpus: sizeOf(type).vCpus,
    usd: (prices.get(type) ?? estimatedPrice(sizeOf(type))) + extraUsdPerHour,
  }));
  // No node is larger than the limit, although two limits together would have room for one.
  const allowed = nodes.filter(({ vCpus }) => vCpus <= record.maxVcpus);
  const priceAt = (factor: number): number =>
    Math.ceil(100 * maxPriceWithinLimits(allowed, factor * record.maxVcpus, factor * MAX_NODES)) / 100;
  const [maxUsdPerHour, worstUsdPerHour] = [priceAt(1), priceAt(LIMIT_FACTOR)];
  const cost = { idleUsdPerMonth: IDLE_USD_PER_MONTH, maxUsdPerHour, worstUsdPerHour, estimatedBecause: problem };
  if (record.idleTimeoutSeconds === null) return cost;
  const hours = record.idleTimeoutSeconds / 3_600;
  const idleCost = (usdPerHour: number): number => Math.ceil(100 * usdPerHour * hours) / 100;
  const hourly = allowed.map(({ usd }) => usd);
  const [cheapestNode, dearestNode] = [idleCost(Math.min(...hourly)), idleCost(Math.max(...hourly))];
  return { ...cost, idleTimeoutUsd: { cheapestNode, dearestNode, allNodes: idleCost(maxUsdPerHour) } };
}

/**
 * Returns the root volume of the cluster's nodes. These are the defaults of lib/machine.ts, and a test compares them.
 */
export const rootVolumeOf = ({ gpus, types }: UpRecord): Parameters<typeof volumeUsdPerHour>[0] =>
  gpus.length > 0
    ? { sizeGiB: 150, iops: 4_000, throughput: 500 }
    : { sizeGiB: 20 + 2 * largestCpuSize(types), iops: 3_000, throughput: 125 };

/** Returns the highest price of any set of nodes within the limits on vCPUs and on nodes. */
export function maxPriceWithinLimits(
  nodes: readonly { readonly vCpus: number; readonly usd: number }[],
  maxVcpus: number,
  maxNodes = MAX_NODES,
): number {
  // Each round allows one more node. The index is the number of vCPUs that the nodes may have.
  let maxPrices = Array<number>(maxVcpus + 1).fill(0);
  for (let round = 0; round < maxNodes; round++) {
    maxPrices = maxPrices.map((most, room, fewer) =>
      Math.max(most, ...nodes.map(({ vCpus, usd }) => (vCpus > room ? 0 : usd + (fewer[room - vCpus] ?? 0)))),
    );
  }
  return maxPrices[maxVcpus] ?? 0;
}
