/** The responses of AWS about a cluster. */
import type { SpotPrice, TargetAnswer } from '@synkti/aws/describe';
import type { LaunchRefusal, NodeView } from '@synkti/core/cloud/calls';
import type { SlotLaunch } from '@synkti/core/cloud/slot-generation';
import type { ReleaseRecord } from '@synkti/core/release/record';
import type { Spec } from '@synkti/core/spec/spec';

export interface OpsNode extends NodeView {
  /** Requested version of the launch template. Null: the tag is missing. */
  readonly templateVersion: number | null;
  /** Digest from the spec that launched the node. Null: the tag is missing. */
  readonly templateDigest: string | null;
  readonly subnetId: string | null;
  readonly imageId: string | null;
  readonly architecture: string | null;
  readonly securityGroupIds: readonly string[];
  /** When the instance terminated. Null: it runs, or EC2 does not report the time. */
  readonly endedMs: number | null;
  /** Absent in AWS. */
  readonly hidden?: HiddenState;
}

/** States of a node that only a rehearsal knows. */
export interface HiddenState {
  /** When EC2 interrupts the node, after a notice. Null: no notice. */
  readonly deadlineMs: number | null;
  /** EC2 sent a rebalance recommendation. */
  readonly atRisk: boolean;
  /** The node reaches less than half of its peers. */
  readonly isDisconnected: boolean;
  readonly agentHangs: boolean;
}

export interface TargetGroupAnswer {
  readonly arn: string;
  readonly targets: readonly TargetAnswer[];
}

/** The target groups of the workloads, each once. */
export const targetGroupsOf = (workloads: Spec['workloads']): string[] => [
  ...new Set(workloads.flatMap(({ targetGroupArns }) => targetGroupArns)),
];

/** `targetgroup/name/id` without the rest. */
export const groupName = (arn: string): string => /targetgroup\/([^/]+)/.exec(arn)?.[1] ?? arn;

/** Names the list of incident reports in {@link Unseen}. */
export const REPORTS = 'incident reports';

/** Names a target group in {@link Unseen}. */
export const groupText = (arn: string): string => `target group ${groupName(arn)}`;

/**
 * True if the target is healthy, or if the group has no health checks because no listener uses it. All its targets are
 * `unused` then. A single one is in a zone that the load balancer has not enabled, and receives no requests.
 */
export const isHealthyIn = ({ targets }: TargetGroupAnswer, target: TargetAnswer | undefined): boolean =>
  target?.state === 'healthy' ||
  (target?.state === 'unused' && targets.every(({ state }) => state === 'unused' || state === 'draining'));

/** An incident report in the bucket's list. Its body is not read. */
export interface ReportHead {
  readonly key: string;
  readonly instanceId: string;
  readonly writtenMs: number;
}

/** Data that could not be read, and why in one sentence. */
export interface Unseen {
  readonly what: string;
  readonly why: string;
}

export interface BootFailure {
  readonly slot: number;
  /** The number of nodes in a row that could not boot. */
  readonly count: number;
  /** The last one. */
  readonly instanceId: string;
  /** From its console, or else from EC2. Null: neither has one. */
  readonly reason: string | null;
  /** True if EC2 ended it before it could boot, so that its console is empty. */
  readonly isUnstarted?: boolean;
}

export interface SlotRefusal {
  readonly refusal: LaunchRefusal;
  /** True if a later attempt has launched a node. */
  readonly hasLaunched: boolean;
}

export interface Answers {
  readonly atMs: number;
  /** When the spec last changed. Absent or null: unknown. */
  readonly specChangedMs?: number | null;
  /** Nodes of this cluster UID, including terminated ones. */
  readonly nodes: readonly OpsNode[];
  /** Groups that did not answer are missing here and listed in `unseen`. */
  readonly groups: readonly TargetGroupAnswer[];
  readonly prices: readonly SpotPrice[];
  /** Newest first. */
  readonly reports: readonly ReportHead[];
  /** Slot records of empty slots. */
  readonly slotRecords: ReadonlyMap<number, SlotLaunch>;
  /** Why EC2 last refused a launch, for slots that are empty or have fallen back to on-demand. Absent: not read. */
  readonly refusals?: ReadonlyMap<number, SlotRefusal>;
  /** Null: there is none. Absent: it was not read. */
  readonly release?: ReleaseRecord | null | undefined;
  /** Slots whose last nodes could not boot. Absent: not read. */
  readonly bootFailures?: readonly BootFailure[];
  readonly unseen: readonly Unseen[];
}

export const poolName = (instanceType: string, zone: string): string => `${instanceType} ${zone}`;
