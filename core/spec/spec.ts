import { cached } from '../cached.ts';
import type { FORMAT } from '../formats.ts';
import type { InstanceSize } from '../hardware/instance-sizes.ts';
import { isTimeZone } from '../local-time.ts';
import { isObject, jsonIn } from '../text/json.ts';
import { type WallMs, wallMs } from '../time.ts';
import { DEPLOYMENT } from './deployment.ts';
import { type Field, optional, orNull, Problem, type ReadBy, type Readers } from './field.ts';
import type { CriuFailure, RefusedSize } from './obstacles.ts';
import { type PolicySpec, readPolicy } from './policy.ts';
import { readWorkload } from './workloads.ts';

export type { DeploymentSpec } from './deployment.ts';
export type { PolicySpec } from './policy.ts';
export type {
  ContainerSettingsSpec,
  ContainerWorkload,
  HealthCommandSpec,
  HealthSpec,
  PortRange,
  ProcessWorkload,
  SidecarSpec,
  TasksWorkload,
  WorkloadSpec,
} from './workloads.ts';

const MAX_NODES = 10_000;
const MAX_DATE_MS = 8_640_000_000_000_000;
const DAY_MINUTES = 1_440;

/** A capacity pool: an instance type in a zone. Each zone has one subnet. */
export const POOL = {
  instanceType: (field) => field.text(/^[a-z0-9-]+\.[a-z0-9-]+$/, 'an instance type such as m7g.large'),
  zone: (field) => field.text(/^[a-z0-9-]{3,40}$/, 'a zone such as us-east-1a'),
  subnetId: (field) => field.text(/^subnet-[0-9a-z]{1,17}$/, 'the ID of a subnet (subnet-...)'),
} satisfies Readers;

export interface PoolSpec extends ReadBy<typeof POOL> {}

/** The largest gp3 volume. */
const MAX_VOLUME_GIB = 65_536;

/** The encrypted gp3 volume of the launch template. A launch that enlarges it repeats every field: see slots/volume.ts. */
const ROOT_VOLUME = {
  deviceName: (field) => field.text(/^[\w/.-]{1,64}$/, 'a device name such as /dev/xvda'),
  sizeGiB: (field) => field.integer(1, MAX_VOLUME_GIB),
  iops: (field) => field.integer(3_000, 80_000),
  /** In MiB/s. */
  throughput: (field) => field.integer(125, 2_000),
  /** The throughput of an enlarged volume follows the instance type, up to this limit. */
  maxThroughput: (field) => field.integer(125, 2_000),
  /** The ARN of the KMS key. If it is absent, the account's default key encrypts the volume. */
  keyId: optional((field) => field.text(/^\S{1,2048}$/, 'the ARN of a KMS key')),
} satisfies Readers;

export interface RootVolumeSpec extends ReadBy<typeof ROOT_VOLUME> {}

export const LAUNCH = {
  /** `lt-...`. */
  templateId: (field) => field.text(/^lt-[0-9a-f]{8,17}$/, 'the ID of a launch template (lt-...)'),
  /** The exact version number. With `$Latest`, the launch requests of two callers could differ. */
  templateVersion: (field) => field.integer(1, 1_000_000),
  /**
   * Changes with the contents of the template. Nodes with the same digest are up to date, and release/drift.ts has the
   * rule for an image that AWS publishes under a name. Absent: only nodes of `templateVersion` are up to date.
   */
  templateDigest: optional((field) => field.text(/^[a-z0-9-]{1,64}$/, '1 to 64 lowercase letters, digits, or hyphens')),
  /**
   * Replaces nodes with another template version even if their digest is the same, for `synkti update`. Absent: false.
   */
  exactVersion: (field): boolean | undefined => field.boolean(false) || undefined,
  /** True after `synkti update --again`, whose trial resolves the tags of images anew: see release/pins.ts. */
  resolvesTags: (field): boolean | undefined => field.boolean(false) || undefined,
  /** Number of spot attempts before one on-demand attempt; null: spot only. */
  onDemandAfter: orNull((field) => field.integer(0, 1_000)),
  /** Slots below this number always use on-demand capacity; absent: 0. */
  onDemandBase: (field): number | undefined => field.integer(0, MAX_NODES, 0),
  /** False: EC2 chooses the zone of each node. Absent: the nodes of a service are balanced over the zones. */
  balanceZones: optional((field) => field.boolean(true)),
  /** The share of the slots that may have a Spot node in one zone: see zone-share.ts, which also has the default. */
  maxZoneSpotPercent: optional((field) => field.integer(1, 100)),
  /** Nodes that are older are replaced. Absent: there is no limit. */
  maxNodeAgeMs: optional((field) => field.integer(1, Number.MAX_SAFE_INTEGER)),
  /** The most disk that one task, or all tasks of a node together, may reserve. If it is absent, they may reserve none. */
  maxTaskDiskGiB: optional((field) => field.integer(1, MAX_VOLUME_GIB)),
  /** This is present only together with `maxTaskDiskGiB`. */
  rootVolume: optional((field): RootVolumeSpec => field.fields(ROOT_VOLUME)),
} satisfies Readers;

export interface LaunchSpec extends ReadBy<typeof LAUNCH> {
  readonly pools: readonly PoolSpec[];
  /** The tag of a launch that tries a new version. Only core/release/versions.ts sets it. */
  readonly trial?: string;
}

/**
 * - requests: requests per second
 * - concurrency: requests in flight
 * - cpu, gpu: utilization in percent
 * - tasks: open tasks in the queue, waiting and running
 * - sqs: messages in an SQS queue, waiting and in flight
 */
export const SCALING_METRICS = ['requests', 'concurrency', 'cpu', 'gpu', 'tasks', 'sqs'] as const;
export type ScalingMetric = (typeof SCALING_METRICS)[number];

/** The load that a node should have. */
const TARGET = {
  metric: (field) => field.oneOf(...SCALING_METRICS),
  perNode: (field) => field.number(0.001, 1e9),
} satisfies Readers;

export interface ScalingTarget extends ReadBy<typeof TARGET> {}

/** The mean load of the nodes. */
export type MeasuredLoad = ScalingTarget;

/**
 * The scaling target for an SQS queue. It is stored beside the other targets. Their list cannot be empty, so
 * lib/scaling.ts can write a placeholder there.
 */
const SQS_TARGET = {
  queueUrl: (field) => field.text(/^https?:\/\/\S{1,500}$/, 'the URL of an SQS queue'),
  /** The number of messages for each node. */
  perNode: (field) => field.number(0.001, 1e9),
} satisfies Readers;

function timeZone(field: Field): string {
  const name = field.text(/^[\w+/-]{1,64}$/, 'a time zone such as Europe/Berlin');
  if (!isTimeZone(name))
    throw new Problem(`${field.name}: this version of Node.js does not know the time zone ${name}.`);
  return name;
}

/** A minimum for a known peak. */
const SCHEDULED = {
  /** 0 is Sunday. Absent: every day. */
  days: optional((field) => field.list(1, 7).map((day) => day.integer(0, 6))),
  fromMinute: (field) => field.integer(0, DAY_MINUTES - 1),
  toMinute: (field) => field.integer(1, DAY_MINUTES),
  min: (field) => field.integer(0, MAX_NODES),
  /** The time zone of the days and minutes. Absent: UTC. */
  timeZone: optional(timeZone),
} satisfies Readers;

export interface ScheduledMinimum extends ReadBy<typeof SCHEDULED> {}

function scheduled(field: Field): ScheduledMinimum {
  const found = field.fields(SCHEDULED);
  field.at('toMinute').integer(found.fromMinute + 1, DAY_MINUTES);
  return found;
}

const MANUAL_SIZE = {
  desired: (field) => field.integer(0, MAX_NODES),
  untilMs: (field) => wallMs(field.integer(0, MAX_DATE_MS)),
} satisfies Readers;

/** The default times between a change of the load and a change of the size. */
export const DEFAULT_SCALING = { scaleOutCooldownMs: 5_000, scaleInCooldownMs: 300_000 } as const;

/** Changes the number of slots with the load, by target tracking. With several targets, the largest result applies. */
const SCALING = {
  max: (field) => field.integer(0, MAX_NODES),
  min: (field) => field.integer(0, MAX_NODES),
  targets: (field): readonly ScalingTarget[] => field.list(1, SCALING_METRICS.length).map((one) => one.fields(TARGET)),
  /** The queue of the metric `sqs`. Its target is the last one in `targets`. */
  sqs: optional((field) => field.fields(SQS_TARGET)),
  /** How long the load must be higher before the cluster grows, in ms. */
  scaleOutCooldownMs: (field) => field.integer(0, 86_400_000, DEFAULT_SCALING.scaleOutCooldownMs),
  /** How long the load must be lower before the cluster shrinks, in ms. */
  scaleInCooldownMs: (field) => field.integer(0, 86_400_000, DEFAULT_SCALING.scaleInCooldownMs),
  /** Maximum number of additional nodes after recent interruptions. */
  overprovision: (field) => field.integer(0, MAX_NODES, 0),
  schedule: (field): readonly ScheduledMinimum[] => field.list(0, 50).map(scheduled),
  /** The most vCPUs that the nodes of all slots may have together. Absent: there is no limit. */
  totalVCpuMax: optional((field) => field.integer(1, 1_000_000)),
  /** A user has set the number of slots until this time. */
  pin: optional((field) => field.fields(MANUAL_SIZE)),
} satisfies Readers;

export interface ScalingSpec extends ReadBy<typeof SCALING> {
  /** True if the user has not set `scaleInCooldownMs`. The idle time of a node for tasks then depends on its price. */
  readonly hasDefaultCooldown?: true;
  /** Until this time, a deployment keeps one node for its version. It comes from the size record. */
  readonly heldUntilMs?: WallMs | undefined;
}

function scaling(field: Field): ScalingSpec {
  const found = field.fields(SCALING);
  field.at('min').integer(0, found.max);
  const targets = withSqsTarget(found.targets, field.at('targets'), found.sqs);
  // `synkti scale` writes the parsed fields back.
  const isDefault = field.at('hasDefaultCooldown').boolean(field.at('scaleInCooldownMs').absent);
  const followsOnlyTasks = targets.every(({ metric }) => metric === 'tasks');
  return { ...found, targets, ...(isDefault && followsOnlyTasks && { hasDefaultCooldown: true }) };
}

/** At most 24 characters, so that a launch token fits into EC2's limit of 64. */
export const CLUSTER_NAME = /^[a-z][a-z0-9-]{0,23}$/;

const GOSSIP = {
  preset: (field) => field.oneOf('lan', 'local'),
  /** Only in rehearsals: the length of a notice, in percent of its length on AWS. See `nodeTimings`. */
  pacePercent: optional((field) => field.integer(1, 100)),
  /** UDP and TCP port. */
  port: (field) => field.integer(1, 65_535),
  /** The keyring in Secrets Manager. */
  secretId: (field) => field.text(/^.{1,2048}$/, 'the ID of a secret'),
} satisfies Readers;

const optionalSlots = optional((field) => field.integer(0, MAX_NODES));

/** It has either `desired` or the limits. */
const APP_SIZE = {
  desired: optionalSlots,
  min: optionalSlots,
  max: optionalSlots,
  totalVCpuMax: SCALING.totalVCpuMax,
  /** The number of slots that the cluster had before `scaling.pin` was set. */
  pinnedFrom: optionalSlots,
} satisfies Readers;

const specVersion = (field: Field): number => field.integer(1, Number.MAX_SAFE_INTEGER);

/** The fields that do not depend on others. `parse.ts` checks the rest. */
export const SPEC = {
  /** Increases with each change of the spec, unless its parameter is deleted and created again. */
  version: specVersion,
  /** When the parameter was written, by SSM's clock. It is not stored: {@link countedSpec} adds it. */
  changedMs: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
  /** The versions that commands have written since the last deployment: see commands.ts. */
  commands: optional((field) => field.fields({ after: specVersion, until: specVersion })),
  cluster: (field) =>
    field.text(CLUSTER_NAME, 'at most 24 lowercase letters, digits, and hyphens, starting with a letter'),
  /** Distinguishes clusters that reuse a name. Each launch token contains it. */
  clusterUid: (field) => field.text(/^[a-z0-9]{1,12}$/, '1 to 12 lowercase letters or digits'),
  /** Number of slots. With `scaling`, it is the first number, and core/scaling/size.ts replaces it by the current one. */
  desired: (field) => field.integer(0, MAX_NODES),
  /** Absent: only users change the number of slots. */
  scaling: optional(scaling),
  /** The size in the app, if `synkti scale` has changed the spec since: see size-override.ts. */
  appSize: optional((field) => field.fields(APP_SIZE)),
  workloads: (field) => field.list(0, 20).map(readWorkload),
  policy: (field): PolicySpec => readPolicy(field),
  /** Absent: a version spreads one node at a time once it has proved itself, and nothing judges it afterwards. */
  deployment: optional((field) => field.fields(DEPLOYMENT)),
  gossip: (field) => field.fields(GOSSIP),
  /** S3 bucket for slot records, incident reports, final logs, and tasks. */
  bucket: (field) => field.text(/^[a-z0-9][a-z0-9.-]{1,61}[a-z0-9]$/, 'the name of an S3 bucket'),
  /** Log group in CloudWatch Logs for the output of the workloads, without tasks. Absent: the output stays on the nodes. */
  logGroup: optional((field) => field.text(/^[\w./#-]{1,512}$/, 'the name of a log group')),
} satisfies Readers;

/**
 * The spec is the desired state of a cluster: versioned JSON in an SSM parameter. The construct or a rehearsal writes
 * it. Agents and fallback functions read it, always through the checks in `parse.ts`.
 */
export interface Spec extends ReadBy<typeof SPEC> {
  readonly format: typeof FORMAT.spec;
  readonly launch: LaunchSpec;
  /** Numbers that a scale-in skips, so that it can remove any node. Only core/scaling/size.ts sets them. */
  readonly removedSlots?: readonly number[];
  /** The last change of the number of slots. Only core/scaling/size.ts sets it. */
  readonly sizeChange?: SizeChange;
  /** The sizes of the slots' next nodes, from the size record. Only core/scaling/size.ts sets them. */
  readonly slotSizes?: Readonly<Record<number, InstanceSize>>;
  /** The slots whose nodes take no new tasks. Only core/scaling/size.ts sets them. */
  readonly closedSlots?: readonly number[];
  /** The slots whose replacement would be idle. Only core/scaling/size.ts sets them. */
  readonly postponedSlots?: readonly number[];
  /** The slots whose nodes take all tasks, even if they are oversized. Only core/scaling/size.ts sets them. */
  readonly waivedSlots?: readonly number[];
  /** The empty slots that ask for On-Demand first, for a task's deadline. No stored spec has them. */
  readonly urgentSlots?: readonly number[];
  /** The nodes that stay only for a task. Only core/scaling/size.ts sets them. */
  readonly keptNodes?: readonly KeptNode[];
  /** The limit that keeps the cluster from adding a node for a waiting task. Only core/scaling/size.ts sets it. */
  readonly sizeLimit?: 'max' | 'totalVCpuMax';
  /** The sizes that EC2 has refused lately. Only core/scaling sets them. */
  readonly refusedSizes?: readonly RefusedSize[];
  /** This is present if CRIU works on no node. Only core/scaling/size.ts sets it. */
  readonly criuFailure?: CriuFailure;
}

/** A node that is oversized or has been given up, and the ID of the first immovable task that it waits for. */
export interface KeptNode {
  readonly node: string;
  readonly task: string;
}

export const runsTasks = ({ workloads }: Pick<Spec, 'workloads'>): boolean =>
  workloads.some(({ kind }) => kind === 'tasks');

export const runsOnlyTasks = ({ workloads }: { readonly workloads: readonly { readonly kind: string }[] }): boolean =>
  workloads.every(({ kind }) => kind === 'tasks');

/** The slots of the cluster, in order: the lowest numbers that a scale-in has not removed. */
export const slotsOf = cached((spec: Pick<Spec, 'desired' | 'removedSlots'>): ReadonlySet<number> => {
  const removed = new Set(spec.removedSlots);
  const slots = new Set<number>();
  for (let slot = 0; slots.size < spec.desired; slot++) if (!removed.has(slot)) slots.add(slot);
  return slots;
});

/** The reason for a size: a metric of a target, a limit of the spec, its schedule, a user, or a deployment. */
export type SizeCause = ScalingMetric | 'limits' | 'schedule' | 'pin' | 'deployment';

export interface SizeReason {
  readonly cause: SizeCause;
  /** The measured load of the whole cluster; null if the cause is no metric. */
  readonly load: number | null;
  /** Additional nodes because of recent interruptions. */
  readonly headroom: number;
}

export interface SizeChange extends SizeReason {
  readonly from: number;
  readonly atMs: WallMs;
  /** The node or function that wrote it. */
  readonly by: string;
}

export const isPaused = ({ paused, pausedUntilMs }: PolicySpec, nowMs: WallMs): boolean =>
  paused && (pausedUntilMs === null || nowMs < pausedUntilMs);

/** The SSM parameter with the spec of a cluster. An agent knows only the name of its cluster. */
export const specParameterName = (cluster: string): string => `/synkti/${cluster}/spec`;

/**
 * JSON for the value of an SSM parameter. SSM rejects `{{`, because it marks a reference to another parameter. In JSON,
 * two consecutive braces can occur only inside a string, where an escape can replace the second one. lib/spec-json.ts
 * does the same.
 */
export const ssmJson = (value: object): string => JSON.stringify(value).replaceAll('{{', '{\\u007b');

/**
 * Uses the parameter's version as the spec's version if it is higher. CloudFormation cannot increment the version in
 * the spec, and people forget to. SSM increments the parameter's version with every change.
 *
 * @param changedMs when the parameter was written. It orders the specs of a parameter that counts from 1 again.
 */
export function countedSpec(text: string, version: number, changedMs?: number | null): string {
  const spec = jsonIn(text);
  // The parser reports what is wrong with the text.
  if (!isObject(spec) || typeof spec.version !== 'number' || (spec.version >= version && !changedMs)) return text;
  return JSON.stringify({ ...spec, version: Math.max(spec.version, version), ...(changedMs ? { changedMs } : {}) });
}

/** Adds the delay to a spec that has none. Nodes get it from their boot script. */
export function withDeregistrationDelay(text: string, deregistrationDelayMs: number | null): string {
  const spec = jsonIn(text);
  if (deregistrationDelayMs === null || !isObject(spec)) return text;
  const policy = spec.policy ?? {};
  return isObject(policy) ? JSON.stringify({ ...spec, policy: { deregistrationDelayMs, ...policy } }) : text;
}

/**
 * Returns the targets with the one for SQS. It comes last, because nodes report their loads in the order of the targets.
 *
 * @param stored the field from which `targets` were read
 */
function withSqsTarget<T extends { readonly metric: string }>(
  targets: readonly T[],
  stored: Field,
  sqs: ReadBy<typeof SQS_TARGET> | undefined,
): readonly (T | { readonly metric: 'sqs'; readonly perNode: number })[] {
  if (sqs === undefined) return targets;
  const isPlaceholder = stored.list(0, targets.length).map((one) => one.at('placeholder').boolean(false));
  const others = targets.filter(({ metric }, index) => metric !== 'sqs' && !isPlaceholder[index]);
  return [...others, { metric: 'sqs', perNode: sqs.perNode }];
}
