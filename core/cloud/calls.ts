/**
 * The interface between the core and AWS. The core does no I/O: it describes each call as a value, and later receives
 * the outcome. `aws/` makes the calls with the SDK, and the fault schedules run them on a model. A call never throws,
 * because errors are part of its outcome.
 */

import type { InstanceSize } from '../hardware/instance-sizes.ts';
import type { Result } from '../result.ts';
import type { RefusalCause } from '../spec/obstacles.ts';
import type { PoolSpec, RootVolumeSpec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import type { SlotLaunch } from './slot-generation.ts';
import type { NodeTags } from './tags.ts';

/** The calls that both nodes and fallback functions make. Each method declares a call's fields and its result. */
export interface CloudCalls {
  launch(call: { request: LaunchRequest }): LaunchResponse;
  /** Finds the cluster's nodes by tag, in all slots if `slot` is null. Includes ended nodes that EC2 still lists. */
  findNodes(call: { cluster: string; clusterUid: string; slot: number | null }): readonly NodeView[];
  /**
   * Returns an instance's state and status checks, or null if EC2 does not know the ID. That can also happen for a new
   * instance, because EC2's Describe calls are eventually consistent.
   */
  describeNode(call: { instanceId: string }): NodeView | null;
  registerTarget(call: Target): null;
  /** Also succeeds if the target is not registered. */
  deregisterTarget(call: Target): null;
  readSlotRecord(call: { bucket: string; slot: number }): SlotRecord | null;
  /** A conditional write. If `etag` is null, it succeeds only if there is no record. */
  writeSlotRecord(call: { bucket: string; slot: number } & SlotRecord<string | null>): { readonly etag: string };
  readSize(call: { bucket: string }): StoredText | null;
  /** A conditional write. If `etag` is null, it succeeds only if there is no size record. */
  writeSize(call: { bucket: string; body: string; etag: string | null }): { readonly etag: string };
  readRelease(call: { bucket: string }): StoredText | null;
  readTurn(call: { bucket: string }): StoredText | null;
  /** A conditional write. If `etag` is null, it succeeds only if there is no turn record. */
  writeTurn(call: { bucket: string; body: string; etag: string | null }): { readonly etag: string };
  putObject(call: { bucket: string; key: string; body: string }): null;
  /** Returns the spec as unparsed text. The `version` in it is at least the SSM parameter's version. */
  readSpec(call: { parameter: string }): string;
  /** Terminates an instance. Agents are allowed to terminate only their own. */
  terminate(call: { instanceId: string }): null;
  tagNode(call: { instanceId: string; tags: Readonly<Record<string, string>> }): null;
}

/** The calls that only nodes make. */
export interface NodeCalls extends CloudCalls {
  /** A conditional write. If `etag` is null, it succeeds only if there is no release record. */
  writeRelease(call: { bucket: string; body: string; etag: string | null }): { readonly etag: string };
  /** Reads the lock of a workload that must never run twice. */
  readLock(call: { bucket: string; workload: string }): StoredText | null;
  /** A conditional write. If `etag` is null, it succeeds only if there is no lock. */
  writeLock(call: { bucket: string; workload: string; body: string; etag: string | null }): { readonly etag: string };
  /** Returns the result of the load balancer's health check for a target. */
  readTargetHealth(call: Target): TargetHealth;
  /** Returns those of the CloudWatch alarms that exist. */
  readAlarms(call: { names: readonly string[] }): readonly AlarmView[];
  /**
   * Returns the counts of requests and server errors in the metrics of these alarms and of these target groups, and the IDs
   * of the groups' healthy targets.
   */
  readErrors(call: {
    alarms: readonly string[];
    targetGroupArns: readonly string[];
    fromMs: WallMs;
    untilMs: WallMs;
    periodMs: number;
  }): { readonly series: readonly ErrorSeries[]; readonly healthyTargets: readonly string[] };
  /** Asks the fallback function `interruption` to fill a slot, and does not wait. See fallback/functions.ts. */
  requestNode(call: { slot: number }): null;
}

/** The key of the object that `readLock` and `writeLock` access. */
export const lockKey = (workload: string): string => `slots/locks/${workload}.json`;

/** The key of the object that `readTurn` and `writeTurn` access: see launches/turn.ts. */
export const TURN_KEY = 'slots/turn.json';

interface Target {
  targetGroupArn: string;
  instanceId: string;
  port: number;
}

export interface TargetHealth {
  /** The state in the terms of Elastic Load Balancing, such as `initial`, `healthy`, `unhealthy`, or `unused`. */
  readonly state: string;
  /** The reason code, such as `Target.ResponseCodeMismatch`, or null if there is none. */
  readonly reason: string | null;
  /** The explanation, such as `Health checks failed with these codes: [500]`, or null if there is none. */
  readonly description: string | null;
}

export interface AlarmView {
  readonly name: string;
  /** False if the alarm is OK, or has insufficient data. */
  readonly isFiring: boolean;
  /** When the alarm entered its state, by CloudWatch's clock. */
  readonly sinceMs: WallMs;
  /** CloudWatch's explanation of the state. */
  readonly reason: string;
}

/** The requests, and those of them that have failed in one way, such as with a 5xx status or without a response. */
export interface ErrorSeries {
  readonly name: string;
  /** In how many minutes a single node's failure can cause these errors. */
  readonly sparedMinutes: number;
  /** The periods that had requests, each with its start. */
  readonly points: readonly { readonly atMs: WallMs; readonly requests: number; readonly errors: number }[];
}

/** The constraint for an interface that declares calls, such as {@link CloudCalls}. */
export type Calls<C> = { readonly [Op in keyof C]: (call: never) => unknown };

/** A call as a value, which consists of the operation's name in `op` and the call's fields. */
export type CallOf<C extends Calls<C>, Op extends keyof C = keyof C> = {
  [K in Op]: { readonly op: K } & Readonly<Parameters<C[K]>[0]>;
}[Op];

export type CloudCall = CallOf<CloudCalls>;
export type NodeCall = CallOf<NodeCalls>;

/** The result of an AWS call. */
export type CloudResult<T> = Result<T, CloudError>;

/** The result of a call with the operation `Op`. */
export type Outcome<Op extends keyof NodeCalls = keyof NodeCalls> = CloudResult<ReturnType<NodeCalls[Op]>>;

/** An outcome together with its operation. Checking `op` narrows the type of `outcome`. */
export type TaggedOutcome<Op extends keyof NodeCalls = keyof NodeCalls> = {
  [K in Op]: { readonly op: K; readonly outcome: Outcome<K> };
}[Op];

/** Tags an outcome with the operation of the call that produced it. */
export const tagOutcome = <Op extends keyof NodeCalls>(
  { op }: { readonly op: Op },
  outcome: Outcome<Op>,
): TaggedOutcome<Op> => ({ op, outcome });

/**
 * AWS error codes, grouped by what they mean for the caller:
 *
 * - capacity, quota: nothing was launched. Another pool or capacity type may help.
 * - throttle: the call was rejected. Retry it later.
 * - configuration: a retry does not help until an operator fixes the permissions, the template, or the parameters.
 * - mismatch: another caller already used the token with other parameters.
 * - ended: the instance that the token launched has ended.
 * - conflict: another caller made a conditional write first.
 * - not-found: the resource does not exist or is not visible yet.
 * - unknown: there was no usable response. The call may have taken effect.
 */
export type CloudErrorKind =
  'capacity' | 'quota' | 'throttle' | 'configuration' | 'mismatch' | 'ended' | 'conflict' | 'not-found' | 'unknown';

export interface CloudError {
  readonly kind: CloudErrorKind;
  /** The error code from AWS, such as `InsufficientInstanceCapacity`. */
  readonly code: string;
  readonly message: string;
}

/**
 * True if the zone does not offer the instance type, or not as spot capacity. Other pools or on-demand capacity may
 * still work. If they do not, the spec lists the wrong types.
 */
export const isNotOffered = ({ code }: Pick<CloudError, 'code'>): boolean =>
  code === 'InvalidFleetConfiguration' || code === 'Unsupported';

/**
 * True for the entry that a failed fleet has for the pools that EC2 did not try. It stands beside the real error, which
 * can be a throttled call, a quota, or a missing role. Only where it stands alone does it mean a lack of capacity.
 */
export const isUnfulfillable = ({ code }: Pick<CloudError, 'code'>): boolean => code === 'UnfulfillableCapacity';

/** True while AWS verifies an account after its first launch in a Region. That ends by itself, within four hours. */
export const isPendingVerification = ({ code }: Pick<CloudError, 'code'>): boolean => code === 'PendingVerification';

/** True for the codes with which EC2 may refuse a whole call because the Region lacks one of its instance types. */
export const mayLackTypes = ({ code }: Pick<CloudError, 'code'>): boolean =>
  /^Invalid(FleetConfig|ParameterValue|InstanceType)$/.test(code);

/**
 * Returns the instance types for which EC2 has refused a whole call, because the Region lacks them. Only the message names
 * them. If EC2's own message does not, aws/ec2.ts adds them.
 */
export const lackingTypesIn = ({ code, message }: CloudError): string[] =>
  mayLackTypes({ code })
    ? (message.match(/\b[a-z][a-z0-9-]*\.(?:nano|micro|small|medium|\d*x?large|metal(?:-\d+xl)?)\b/g) ?? [])
    : [];

/** True if the caller lacks a permission, whether for the whole call or for one pool of a fleet. */
export const isDenied = ({ code }: Pick<CloudError, 'code'>): boolean =>
  /^(UnauthorizedOperation|AccessDenied)/.test(code);

/**
 * A `CreateFleet` request of type `instant` for one instance. It is the same for every caller. Only slots/launch.ts
 * builds it.
 */
export interface LaunchRequest {
  readonly token: string;
  readonly slotLaunch: SlotLaunch;
  readonly capacityType: 'spot' | 'on-demand';
  readonly templateId: string;
  readonly templateVersion: number;
  /** The capacity pools that EC2 may choose from, sorted by zone, instance type, and subnet. */
  readonly overrides: readonly (PoolSpec & { readonly volume?: RootVolume })[];
  /** The tags for the instance and the fleet, sorted by key. */
  readonly tags: readonly (readonly [key: string, value: string])[];
  /** Further tags for the fleet alone, because an instance has room for only 50. */
  readonly fleetTags?: LaunchRequest['tags'];
}

/** An encrypted gp3 volume that takes the place of the launch template's. */
export type RootVolume = Omit<RootVolumeSpec, 'maxThroughput'>;

/** A `CreateFleet` response with status 200. It can list instances, errors for single pools, both, or neither. */
export interface LaunchResponse {
  readonly instanceIds: readonly string[];
  readonly errors: readonly PoolError[];
}

export interface PoolError extends CloudError {
  readonly instanceType: string | null;
  readonly zone: string | null;
}

export type InstanceState = 'pending' | 'running' | 'shutting-down' | 'terminated' | 'stopping' | 'stopped';

/**
 * A node as EC2 describes it. cloud/tags.ts explains the fields that come from its tags. All of those are optional,
 * except for `slotLaunch`.
 */
export interface NodeView extends Partial<Omit<NodeTags, 'slotLaunch'>>, Pick<NodeTags, 'slotLaunch'> {
  readonly instanceId: string;
  readonly state: InstanceState;
  /** False if an EC2 status check fails, or null if that is unknown. Only `describeNode` reports it. */
  readonly statusOk: boolean | null;
  readonly privateIp: string | null;
  /** Absent or null: unknown, as for a node that has ended. */
  readonly subnetId?: string | null;
  readonly zone: string;
  readonly instanceType: string;
  readonly lifecycle: 'spot' | 'on-demand';
  readonly launchTimeMs: number;
  /** EC2's code for why the instance ended, such as `Server.SpotInstanceTermination`. */
  readonly endReason?: string | null;
}

/**
 * The S3 object through which callers coordinate the launches for a slot (see slots/provisioning.ts). It names the
 * latest launch attempt. All earlier attempts are finished.
 */
export interface SlotRecord<ETag = string> {
  readonly slotLaunch: SlotLaunch;
  readonly etag: ETag;
  /** Present while a caller is making this attempt. Other callers wait, and take over if it fails. */
  readonly claim?: Claim;
  /** True if the node is to try a new version. A fallback function that takes over must launch that version too. */
  readonly isTrial?: boolean;
  /** Present once this attempt has launched a node. */
  readonly launched?: LaunchedNode;
  /** The pools that the owner of the claim asks for. Without a plan, it asks for all pools. */
  readonly plan?: LaunchPlan;
  /** Why EC2 last refused a launch of this generation. It stays after a later attempt has launched a node. */
  readonly refusal?: LaunchRefusal;
}

/** See slots/refusal.ts. */
export interface LaunchRefusal extends RefusalCause {
  readonly generation: number;
  /** This is present only for a slot that has a size. */
  readonly sized?: SizeRefusal;
  /** True if EC2 has refused only spot capacity for this generation so far. */
  readonly isSpotOnly?: boolean;
  /** When EC2 refused a best-effort launch, or absent for a required one. */
  readonly bestEffortMs?: WallMs;
  /** When EC2 refused an agent or an operator, or absent for a function. */
  readonly activeMs?: WallMs;
}

/** Why the widest requests for one size have failed. */
export interface SizeRefusal {
  readonly size: InstanceSize;
  /** When EC2 last refused one of them. */
  readonly atMs: WallMs;
  readonly spot?: RefusalCause;
  readonly onDemand?: RefusalCause;
}

/** The pools of one request: those of some zones, with exceptions. */
export interface PoolChoice {
  readonly zones: readonly string[];
  /** The pools that are left out, with names such as `m7g.large in us-east-1a`. */
  readonly without: readonly string[];
  /** The instance types of the slot's size. If this is absent, the request has all types. */
  readonly types?: readonly string[];
}

/** The pools of one launch attempt: see slots/plan.ts. */
export interface LaunchPlan extends PoolChoice {
  readonly generation: number;
  readonly attempt: number;
  /** True if other pools remain to be tried, so that a failure does not count toward the fallback to on-demand. */
  readonly isNarrow: boolean;
  /** True if the node will take a place of its zone's share of Spot nodes. The record then keeps the plan after the launch. */
  readonly isSpot?: boolean | undefined;
  /** The room for the disk that tasks reserve: see slots/volume.ts. If this is absent, the node has none. */
  readonly diskGiB?: number;
}

/** An S3 object as unparsed text. */
export interface StoredText {
  readonly text: string;
  readonly etag: string;
  /** When the object was last written, by S3's clock. */
  readonly changedMs: WallMs;
  /** When S3 responded, by its clock. Absent if the response has no date. */
  readonly awsNowMs?: WallMs;
}

/** Reserves a launch attempt for one caller. */
export interface Claim {
  /** Identifies the caller. */
  readonly by: string;
  /**
   * When the caller wrote the claim. S3 gives the same ETag to the same content, so without this time, others could not
   * see that the caller renewed its claim.
   */
  readonly atMs: WallMs;
  /** When the caller began to search for a node that the attempt may have launched. Absent if it is not searching. */
  readonly searchingSinceMs?: WallMs;
}

export interface LaunchedNode {
  readonly instanceId: string;
  readonly atMs: WallMs;
  /** True if the node is known to be On-Demand. */
  readonly isOnDemand?: boolean | undefined;
}
