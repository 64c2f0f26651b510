import type {
  FleetLaunchTemplateOverridesRequest,
  FleetLaunchTemplateSpecificationRequest,
  FleetOnDemandAllocationStrategy,
  SpotAllocationStrategy,
} from '@aws-sdk/client-ec2';
import type { Context } from '@synkti/core/time';
import { AwsError } from '../../wire/error.ts';
import { QUOTA_CODE, quotaOf, quotaRoom } from './quotas.ts';
import { newPool, poolKey } from './state.ts';
import type { ResolvedTemplate } from './templates.ts';
import type { CapacityType, Ec2Model, Pool, PoolOptions } from './types.ts';

/** Maximum number of price changes per pool. */
const MAX_PRICES = 1_000;
/**
 * Assumed size of a pool with unlimited capacity, so that a fleet distributes instances over pools with equal prices.
 */
const NOMINAL_SIZE = 20;

/** An instance type and zone for a launch. */
export interface Candidate {
  readonly template: ResolvedTemplate;
  /** The part of the request that selected it. */
  readonly source: {
    readonly LaunchTemplateSpecification: FleetLaunchTemplateSpecificationRequest;
    readonly Overrides: FleetLaunchTemplateOverridesRequest;
  };
  readonly instanceType: string;
  readonly zone: string;
  readonly subnetId: string;
  /** Null when the type is not offered in this zone. */
  readonly pool: Pool | null;
}

/** Number of instances that use capacity of a pool. */
export function inUse(model: Ec2Model, pool: Pool, capacityType: CapacityType): number {
  let count = 0;
  for (const { record } of model.instances.values()) {
    if (record.zone !== pool.options.zone || record.instanceType !== pool.options.instanceType) continue;
    if (record.lifecycle === capacityType && (record.state === 'pending' || record.state === 'running')) count++;
  }
  return count;
}

/** Returns how many further instances a pool can launch, and the error code of a launch beyond that. */
export function roomIn(model: Ec2Model, pool: Pool, capacityType: CapacityType): { count: number; code: string } {
  const capacity = pool.capacity[capacityType];
  const free = capacity === null ? Number.POSITIVE_INFINITY : Math.max(0, capacity - inUse(model, pool, capacityType));
  const allowed = quotaRoom(model, pool.options.instanceType, capacityType);
  return allowed <= free
    ? { count: allowed, code: QUOTA_CODE[capacityType] }
    : { count: free, code: pool.shortage[capacityType] };
}

/**
 * Sorts candidates in the order in which a fleet tries them. Equal candidates are sorted by zone and type.
 * `price-capacity-optimized` divides the price by the free share of the pool. AWS does not publish its own formula,
 * nor whether the account's instances affect it: see `fleetPoolChoice`.
 */
export function ranked(
  model: Ec2Model,
  candidates: readonly Candidate[],
  capacityType: CapacityType,
  strategy: SpotAllocationStrategy | FleetOnDemandAllocationStrategy,
): Candidate[] {
  const scored = candidates.map((candidate) => ({
    candidate,
    score:
      candidate.pool === null
        ? Number.POSITIVE_INFINITY
        : score(model, candidate, candidate.pool, capacityType, strategy),
  }));
  scored.sort(
    (a, b) =>
      compare(a.score, b.score) ||
      compare(a.candidate.zone, b.candidate.zone) ||
      compare(a.candidate.instanceType, b.candidate.instanceType),
  );
  return scored.map(({ candidate }) => candidate);
}

function score(
  model: Ec2Model,
  candidate: Candidate,
  pool: Pool,
  capacityType: CapacityType,
  strategy: SpotAllocationStrategy | FleetOnDemandAllocationStrategy,
): number {
  const price = capacityType === 'spot' ? pool.spotPrice : pool.options.onDemandPrice;
  const counts = strategy === 'diversified' || model.options.behavior.fleetPoolChoice === 'spread';
  const used = counts ? inUse(model, pool, capacityType) : 0;
  // A pool without capacity keeps its nominal size here. As in AWS, the fleet detects the shortage only when it
  // launches.
  const size = Math.max(pool.options.capacity ?? NOMINAL_SIZE, 1);
  const free = Math.max((size - used) / size, 0.01);
  switch (strategy) {
    case 'lowest-price':
      return price;
    case 'price-capacity-optimized':
      return price / free;
    case 'capacity-optimized':
      return -free;
    case 'diversified':
      return used;
    case 'capacity-optimized-prioritized':
    case 'prioritized':
      return candidate.source.Overrides.Priority ?? Number.MAX_VALUE;
  }
}

const compare = (a: number | string, b: number | string): number => (a < b ? -1 : a > b ? 1 : 0);

/** Returns false when the pool exists. */
export function addPool(model: Ec2Model, options: PoolOptions, ctx: Context): boolean {
  const key = poolKey(options.instanceType, options.zone);
  if (model.pools.has(key)) return false;
  model.pools.set(key, newPool(options, ctx));
  return true;
}

/** An absent member matches all pools, or both capacity types. */
export interface PoolFilter {
  readonly instanceType?: string;
  /** The part of a type's name after the dot, such as `8xlarge`. */
  readonly size?: string;
  readonly zone?: string;
  readonly capacityType?: CapacityType;
}

/** Sets the capacity of all matching pools. Launches beyond it fail with `code`. */
export function setCapacity(
  model: Ec2Model,
  where: PoolFilter,
  capacity: number | null,
  code = 'InsufficientInstanceCapacity',
): number {
  let matched = 0;
  for (const pool of model.pools.values()) {
    if (where.instanceType !== undefined && where.instanceType !== pool.options.instanceType) continue;
    if (where.size !== undefined && !pool.options.instanceType.endsWith(`.${where.size}`)) continue;
    if (where.zone !== undefined && where.zone !== pool.options.zone) continue;
    matched++;
    for (const capacityType of where.capacityType === undefined
      ? (['spot', 'on-demand'] as const)
      : [where.capacityType]) {
      pool.capacity[capacityType] = capacity;
      pool.shortage[capacityType] = code;
    }
  }
  return matched;
}

export function setSpotPrice(model: Ec2Model, instanceType: string, zone: string, price: number, ctx: Context): void {
  const pool = model.pools.get(poolKey(instanceType, zone));
  if (pool === undefined) throw new AwsError('InvalidParameterValue', `There is no pool of ${instanceType} in ${zone}`);
  pool.spotPrice = price;
  pool.prices.unshift({ atMs: ctx.wallMs, price });
  if (pool.prices.length > MAX_PRICES) pool.prices.length = MAX_PRICES;
}

/** The messages for quotas are EC2's own, because users see them. For the others, programs read only the code. */
export function shortageMessage(
  model: Ec2Model,
  code: string,
  instanceType: string,
  zone: string,
  capacityType: CapacityType,
): string {
  switch (code) {
    case 'MaxSpotInstanceCountExceeded':
      return 'Max spot instance count exceeded';
    case 'VcpuLimitExceeded':
      return `You have requested more vCPU capacity than your current vCPU limit of ${quotaOf(model, instanceType, capacityType) ?? 0} allows for the instance bucket that the specified instance type belongs to. Please visit http://aws.amazon.com/contact-us/ec2-request to request an adjustment to this limit.`;
    case 'Unsupported':
      return `Instance type ${instanceType} is not offered in ${zone}`;
    default:
      return `No ${capacityType} capacity for ${instanceType} in ${zone} at the moment`;
  }
}
