import { z } from 'zod';

const between = (least: number, most: number) => {
  const error = `must be from ${least} to ${most}`;
  return z.number(error).min(least, error).max(most, error);
};
const atLeast = (least: number) => {
  const error = `must be a number of at least ${least}`;
  return z.number(error).min(least, error);
};
/** Probability. */
const rate = between(0, 1).default(0);
const ms = atLeast(0).default(0);
const packetMs = between(0, 60_000).default(0);
/** Selects API calls. An absent field matches all. The service is a signing name, such as `ec2`. */
const call = { service: z.string().exactOptional(), action: z.string().exactOptional() };

/** Selects capacity pools. An absent field matches all pools and both capacity types. */
const shortage = z.object({
  instanceType: z.string().exactOptional(),
  size: z.string().exactOptional(),
  zone: z.string().exactOptional(),
  capacityType: z.enum(['spot', 'on-demand']).exactOptional(),
  capacity: atLeast(0).default(0),
  /** Default `InsufficientInstanceCapacity`; also `MaxSpotInstanceCountExceeded`, `VcpuLimitExceeded`, ... */
  code: z.string().exactOptional(),
});

/**
 * All options for fault injection, with their defaults. The same seed and the same order of calls produce the same
 * faults.
 */
const FAULTS = z.object({
  /**
   * The first matching rule applies. Each service and action has its own token bucket. `burst` is its size: the number
   * of calls that may arrive together.
   */
  throttles: z
    .array(z.object({ ...call, burst: atLeast(1), perSecond: atLeast(0) }))
    .readonly()
    .default([]),
  /** Lose the response after the action was performed. The first matching rule applies. */
  lostReplies: z
    .array(z.object({ ...call, rate: between(0, 1) }))
    .readonly()
    .default([]),
  /** Age of the data that Describe calls return. */
  describeLagMs: ms,
  /** Capacity of pools at the start. */
  shortages: z.array(shortage).readonly().default([]),
  /** The account has the default vCPU quotas. Otherwise it has no limit. */
  isNewAccount: z.boolean().default(false),
  /** Faults of EventBridge, which does not guarantee delivery, uniqueness, or order. The delay is random. */
  events: z.object({ lossRate: rate, duplicateRate: rate, minDelayMs: ms, maxDelayMs: ms }).prefault({}),
  /** Rates of interruptions without a notice and with a shorter notice, and the range of its duration. */
  notices: z.object({ missingRate: rate, shortRate: rate, shortMinMs: ms, shortMaxMs: ms }).prefault({}),
  imds: z
    .object({
      /** If true, the metadata shows no notice or recommendation, although EC2 sends their events. */
      hidesNotices: z.boolean().default(false),
      /** Probability that a request starts a burst, during which the node receives only 503 responses. */
      burstRate: rate,
      burstMs: ms,
      /** Rate of slow responses, and the range of their delay. */
      slowRate: rate,
      slowMinMs: ms,
      slowMaxMs: ms,
      /** Requests per second from one node before it receives 503 responses; null for no limit. */
      perSecond: atLeast(0).nullable().default(null),
    })
    .prefault({}),
  /** Faults for datagrams between nodes. */
  network: z
    .object({
      lossRate: rate,
      /** Probability that a datagram arrives twice. */
      duplicateRate: rate,
      /** Probability that it is delayed by another `reorderMs`, so that later ones arrive first. */
      reorderRate: rate,
      reorderMs: packetMs.default(50),
      /** One-way delay, random between these values. */
      minDelayMs: packetMs,
      maxDelayMs: packetMs,
    })
    .refine(({ minDelayMs, maxDelayMs }) => minDelayMs <= maxDelayMs, 'minDelayMs must not exceed maxDelayMs')
    .prefault({}),
  /** Upload limit of each node for S3, in bytes/s; null for no limit. */
  uploads: z.object({ bytesPerSecond: atLeast(1).nullable().default(null) }).prefault({}),
});

export type FaultOptions = z.output<typeof FAULTS>;
/** User input: every option is optional. */
export type FaultInput = z.input<typeof FAULTS>;
export type Shortage = z.input<typeof shortage>;
export type CallFilter = Pick<FaultOptions['lostReplies'][number], keyof typeof call>;
export type NetworkFaults = FaultOptions['network'];

/** Adds defaults. @throws RangeError that names a value out of range. */
export function faultOptions(input: FaultInput = {}): FaultOptions {
  const { data, error } = FAULTS.safeParse(input, { reportInput: true });
  if (data !== undefined) return data;
  const [issue] = error.issues;
  const value = typeof issue?.input === 'object' ? '' : `, not ${issue?.input}`;
  throw new RangeError(`faults.${issue?.path.join('.')} ${issue?.message}${value}`);
}
