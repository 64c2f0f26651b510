/**
 * The AWS calls that scripts can make, with their parameters and results. aws/fallback/cloud.ts implements them with
 * the SDK.
 */

import type { CandidateType, TypeRequirements } from '../sizes/allowed-types.ts';
import type { WallMs } from '../time.ts';
import type { CallOf, CloudCalls, CloudResult } from './calls.ts';

/** Adds the calls that only the fallback functions make. Agents have neither the code nor the permissions for them. */
export interface FallbackCalls extends CloudCalls {
  readSpecParameter(call: { parameter: string }): SpecParameter;
  writeSpecParameter(call: { parameter: string; text: string }): null;
  /** Returns those of the given instances that fail EC2's status checks. */
  findImpaired(call: { instanceIds: readonly string[] }): readonly ImpairedInstance[];
  /** Lists all targets in a target group. */
  findTargets(call: { targetGroupArn: string }): readonly RegisteredTarget[];
  /**
   * Finds unused volumes and network interfaces with the cluster's tags, and all image snapshots. With `attached`, also
   * finds volumes that are attached to an instance.
   */
  findOrphans(call: { cluster: string; clusterUid: string; attached?: boolean }): readonly Orphan[];
  deleteOrphan(call: { kind: Orphan['kind']; id: string }): null;
  /** Checks whether the bucket has an incident report for this instance. */
  findReport(call: { bucket: string; instanceId: string }): boolean;
  /**
   * Returns the unvalidated text of the instance's incident report, or null if there is none. If both the agent and a
   * fallback function wrote one, it returns the agent's.
   */
  readReport(call: { bucket: string; instanceId: string }): string | null;
  /** Reads the current spot prices. Pools without a price are missing from the result. */
  findSpotPrices(call: { pools: readonly Pool[] }): readonly SpotPrice[];
  /** Lists a page of object versions, including delete markers. */
  findVersions(call: { bucket: string }): readonly ObjectVersion[];
  /** Deletes object versions. It fails if any of them cannot be deleted. */
  deleteVersions(call: { bucket: string; versions: readonly ObjectVersion[] }): null;
  /** Counts the open tasks in the queue, up to 1,000. */
  countOpenTasks(call: { bucket: string }): number;
  /** Counts the messages in an SQS queue, both waiting and in flight. */
  countMessages(call: { queueUrl: string }): number;
  /** Checks whether the registry of a container image has it. It fails if the registry gives no clear answer. */
  hasImage(call: { image: string }): boolean;
  /** Finds the instance types that meet the requirements. */
  findInstanceTypes(call: { requirements: TypeRequirements }): readonly CandidateType[];
  /** Creates a marker, an object whose content does not matter. It fails with a conflict if the object exists. */
  createMarker(call: { bucket: string; key: string }): null;
  /** Returns when a marker was last written, by S3's clock, or null if S3 did not say. */
  readMarker(call: { bucket: string; key: string }): WallMs | null;
  /** Starts deleting a stack. It also succeeds if the stack no longer exists. */
  deleteStack(call: { stackId: string }): null;
  /** Creates the service-linked role for Spot Instances. It fails if the account has it already. */
  createSpotRole(call: object): null;
  /** Reads the status of a stack, such as `UPDATE_ROLLBACK_IN_PROGRESS`. */
  readStackStatus(call: { stackId: string }): string;
  /** Returns the end of what an instance has printed to its console, which may be empty. See fallback/consoles.ts. */
  readConsole(call: { instanceId: string; isLatest: boolean }): string;
  /** Sends at most ten events to EventBridge. It fails if EventBridge rejects any of them. */
  publish(call: { events: readonly ClusterEvent[] }): null;
  /** Lists a page of the objects with this prefix, starting after the key `after`. */
  findObjects(call: { bucket: string; prefix: string; after: string; limit: number }): ListedPage;
  /** Rewrites an object with the same content, which resets its age for the bucket's lifecycle rules. */
  renewObject(call: { bucket: string; key: string }): null;
  /** Returns an object's text, or null if it does not exist. It fails if the object is larger than `maxBytes`. */
  readObject(call: { bucket: string; key: string; maxBytes: number }): string | null;
  /** Makes SQS redeliver a message after this delay, instead of after the queue's visibility timeout. */
  returnMessage(call: { queue: string; receipt: string; afterSeconds: number }): null;
  /**
   * Runs the cluster's drain document on a node through SSM, and returns the command's ID. Success proves little,
   * because SSM also accepts commands for nodes that it cannot reach.
   */
  sendDrain(call: { document: string; instanceId: string }): string;
  /** Checks whether the node has run a command from `sendDrain`. */
  findDrain(call: { commandId: string; instanceId: string }): 'pending' | 'done' | 'failed';
}

export type AnyCall = CallOf<FallbackCalls>;

export type AnyOutcome = CloudResult<unknown>;

/** An event that Synkti publishes for users. cluster-events.ts builds them. */
export interface ClusterEvent {
  readonly name: string;
  /** Identifies the occurrence that the event describes, so duplicates have the same ID. */
  readonly id: string;
  readonly detail: Readonly<Record<string, unknown>>;
}

export interface ListedPage {
  readonly objects: readonly ListedObject[];
  /** Whether another page follows. */
  readonly more: boolean;
}

/** An S3 object that contains the records of ended tasks, one per line. */
export type Journal = ListedObject;

export interface ListedObject {
  readonly key: string;
  /** When the object was last written. S3 reports this in whole seconds. */
  readonly modifiedMs: WallMs;
  readonly bytes: number;
}

/** The SSM parameter that contains the spec. */
export interface SpecParameter {
  /** The parameter's value, not yet validated. */
  readonly text: string;
  /** The parameter's version, which SSM increments on every write. */
  readonly version: number;
  readonly changedMs: WallMs;
}

export interface ImpairedInstance {
  readonly instanceId: string;
  /** When the first check failed, or null if EC2 does not say. */
  readonly sinceMs: WallMs | null;
}

export interface RegisteredTarget {
  readonly instanceId: string;
  readonly port: number;
  readonly healthy: boolean;
  /** True if the load balancer does not check this target: no listener uses its group, or the checks are off. */
  readonly isUnchecked?: true;
}

/** A resource of the cluster that can outlive its node and keep costing money. */
export interface Orphan {
  readonly kind: 'volume' | 'network-interface' | 'snapshot';
  readonly id: string;
  /** When the resource was created. It is null for network interfaces, because EC2 does not report that. */
  readonly createdMs: WallMs | null;
  /** Whether a volume is still attached to an instance, in which case EC2 refuses to delete it. */
  readonly attached?: boolean;
}

/** A version of an object. In a bucket without versioning, its ID is the string `null`. */
export interface ObjectVersion {
  readonly key: string;
  readonly versionId: string;
}

/** A capacity pool: one instance type in one Availability Zone. */
export interface Pool {
  readonly instanceType: string;
  readonly zone: string;
}

export interface SpotPrice extends Pool {
  readonly usdPerHour: number;
}
