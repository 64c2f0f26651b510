/** The instance types of the tutorial's cluster, and what they cost. The prices are independent of the product's estimates. */

import { taskCapacity } from '@synkti/core/hardware/instance-sizes';
import { dominantShare, fits, type Resources } from '@synkti/core/hardware/resources';
import { sizeOf } from '../../dst/world/setup.ts';

/** The types that `largestTask` selects in examples/init/tasks.ts. C5 lacks the largest size. */
export const TYPES = ['large', 'xlarge', '2xlarge', '4xlarge', '8xlarge']
  .flatMap((size) => ['c5', 'c6i', 'c7i', 'm5', 'm6i', 'm7i', 'r5', 'r6i', 'r7i'].map((family) => `${family}.${size}`))
  .map((type) => (type === 'c5.8xlarge' ? 'c6in.8xlarge' : type));

/** The On-Demand prices of C6i, M6i, and R6i in us-east-1, in dollars per vCPU and hour. They stand for all generations. */
const PER_VCPU: Readonly<Record<string, number>> = { c: 0.0425, m: 0.048, r: 0.063 };
const SPOT_SHARE = 0.4;

/** A public IPv4 address and a volume of 84 GiB, in dollars per hour: see docs/cost.md. */
export const ADDRESS_AND_VOLUME = 0.005 + 0.009;
/** In dollars per S3 request. Deletions are free. */
export const PUT_OR_LIST = 0.005 / 1_000;
export const GET = 0.0004 / 1_000;

/** In dollars per hour. */
export const hourlyPrice = (type: string, lifecycle: string): number =>
  (PER_VCPU[type.charAt(0)] ?? Number.NaN) * sizeOf(type).vCpus * (lifecycle === 'spot' ? SPOT_SHARE : 1);

export const capacityOf = (type: string): Resources => taskCapacity(sizeOf(type));

const OFFERS = TYPES.map((type) => ({ capacity: capacityOf(type), price: hourlyPrice(type, 'spot') }));

/** The hourly price of a task's share of the Spot type that is cheapest for it. It is infinite if no type holds the task. */
export const lowestPrice = (need: Resources): number =>
  Math.min(
    ...OFFERS.flatMap(({ capacity, price }) => (fits(need, capacity) ? price * dominantShare(need, capacity) : [])),
  );
