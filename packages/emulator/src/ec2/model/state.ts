import { DEFAULT_BEHAVIOR } from '@synkti/aws/behavior';
import { randomBetween } from '@synkti/core/rng';
import { after, type Context, type MonoMs, type Rng } from '@synkti/core/time';
import { trim } from '../../trim.ts';
import { AwsError } from '../../wire/error.ts';
import type {
  Ec2Model,
  Ec2Options,
  EndCause,
  Instance,
  InstanceRecord,
  InstanceState,
  Pool,
  PoolOptions,
} from './types.ts';

/** Bounds of all growing collections. The oldest items are deleted first. */
const MAX_TOKENS = 50_000;
const MAX_FLEETS = 10_000;
const MAX_OUTBOX = 100_000;

export const DEFAULT_EC2 = {
  accountId: '123456789012',
  launchDelayMs: 16_000,
  shutdownMs: 5_000,
  statusCheckMs: 0,
  visibleMs: 3_600_000,
  describeLagMs: 0,
  behavior: DEFAULT_BEHAVIOR,
} as const;

export function createModel(options: Ec2Options, ctx: Context): Ec2Model {
  return {
    options,
    subnets: [...options.zones],
    instances: new Map(),
    pools: new Map(options.pools.map((pool) => [poolKey(pool.instanceType, pool.zone), newPool(pool, ctx)])),
    quotas: { spot: { standard: null, other: null }, 'on-demand': { standard: null, other: null } },
    lock: null,
    settings: { vpcQuota: 5, blockPublicAccess: 'off', exclusions: [], defaultEbsKey: 'alias/aws/ebs' },
    declared: new Map(),
    lackingFamilies: new Set(),
    fleets: new Map(),
    templates: new Map(),
    tokens: new Map(),
    serviceRoles: new Set(),
    leftovers: new Map(),
    outbox: [],
    nextSeq: 1,
  };
}

export const poolKey = (instanceType: string, zone: string): string => `${zone}/${instanceType}`;

export function newPool(options: PoolOptions, ctx: Context): Pool {
  return {
    options,
    capacity: { spot: options.capacity, 'on-demand': null },
    shortage: { spot: 'InsufficientInstanceCapacity', 'on-demand': 'InsufficientInstanceCapacity' },
    spotPrice: options.spotPrice,
    prices: [{ atMs: ctx.wallMs, price: options.spotPrice }],
  };
}

/** `i-0123456789abcdef0`: a prefix and 17 hexadecimal digits. */
export function newId(prefix: string, rng: Rng): string {
  let hex = '';
  while (hex.length < 17) hex += Math.floor(rng.next() * 16).toString(16);
  return `${prefix}-${hex}`;
}

const STATE_CODE: Readonly<Record<InstanceState, number>> = {
  pending: 0,
  running: 16,
  'shutting-down': 32,
  terminated: 48,
  stopping: 64,
  stopped: 80,
};

export const stateOutput = (state: InstanceState) => ({ Code: STATE_CODE[state], Name: state });

export const isEnded = (state: InstanceState): boolean => state === 'shutting-down' || state === 'terminated';

/** @throws AwsError `InvalidInstanceID.Malformed`, `InvalidInstanceID.NotFound` while a new instance is not visible yet. */
export function visibleInstance(model: Ec2Model, instanceId: string, asOfMs: MonoMs): Instance {
  const instance = instanceOf(model, instanceId);
  if (visibleRecord(instance, asOfMs) === null) throw noSuchInstance(instanceId);
  return instance;
}

/** @throws AwsError `InvalidInstanceID.Malformed`, `InvalidInstanceID.NotFound`. */
export function instanceOf(model: Ec2Model, instanceId: string): Instance {
  const instance = model.instances.get(instanceId);
  if (instance === undefined) throw noSuchInstance(instanceId);
  return instance;
}

export function noSuchInstance(instanceId: string): AwsError {
  return /^i-([0-9a-f]{8}|[0-9a-f]{17})$/.test(instanceId)
    ? new AwsError('InvalidInstanceID.NotFound', `The instance ID '${instanceId}' does not exist`)
    : new AwsError('InvalidInstanceID.Malformed', `Invalid id: "${instanceId.slice(0, 100)}"`);
}

/** Replaces an instance's record. Keeps the old record for Describe calls that return older data. */
export function change(model: Ec2Model, instance: Instance, update: Partial<InstanceRecord>, ctx: Context): void {
  remember(model, instance, instance.record, ctx.nowMs);
  instance.record = { ...instance.record, ...update };
}

export function remember(model: Ec2Model, instance: Instance, was: InstanceRecord | null, nowMs: MonoMs): void {
  const { describeLagMs } = model.options;
  if (describeLagMs === 0) {
    instance.past.length = 0;
    return;
  }
  instance.past.push({ untilMs: nowMs, record: was });
  const keepFrom = nowMs - describeLagMs;
  while ((instance.past[0]?.untilMs ?? keepFrom) < keepFrom) instance.past.shift();
}

/** Age of the data in a call. It is random for each call. */
export function seenMs({ options }: Ec2Model, { nowMs, rng }: Context): MonoMs {
  return options.describeLagMs === 0 ? nowMs : after(nowMs, -Math.round(randomBetween(rng, 0, options.describeLagMs)));
}

/** Returns the instance's record at that time; null before its launch. */
export function visibleRecord(instance: Instance, asOfMs: MonoMs): InstanceRecord | null {
  for (const version of instance.past) if (asOfMs < version.untilMs) return version.record;
  return instance.record;
}

export function setState(
  model: Ec2Model,
  instance: Instance,
  to: InstanceState,
  cause: 'launch' | EndCause,
  ctx: Context,
  more: Partial<InstanceRecord> = {},
): void {
  const from = instance.record.state;
  change(model, instance, { ...more, state: to }, ctx);
  emit(model, { type: 'state', instanceId: instance.instanceId, from, to, cause, wallMs: ctx.wallMs });
}

export function emit(model: Ec2Model, transition: Ec2Model['outbox'][number]): void {
  // Limit the memory of a host that never calls advance().
  if (model.outbox.length < MAX_OUTBOX) model.outbox.push(transition);
}

/** Deletes the oldest tokens and fleets beyond the limits. */
export function bound(model: Ec2Model): void {
  trim(model.tokens, MAX_TOKENS);
  trim(model.fleets, MAX_FLEETS);
}
