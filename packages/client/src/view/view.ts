/** The state of a cluster for operators: slots, nodes, pools, workloads, and issues. */

import type { HealthState, SpotPrice } from '@synkti/aws/describe';
import type { NodeView } from '@synkti/core/cloud/calls';
import type { SlotGeneration, SlotLaunch } from '@synkti/core/cloud/slot-generation';
import type { ProvenVersion, ReleaseState } from '@synkti/core/release/record';
import type { RolloutSummary } from '@synkti/core/release/rollout';
import { withAwaitedSlots } from '@synkti/core/scaling/empty-slots';
import { isLiveNode } from '@synkti/core/slots/nodes';
import { type MeasuredLoad, type Spec, slotsOf } from '@synkti/core/spec/spec';
import { isCordoned } from '@synkti/core/stored/cloud/tags';
import type { Answers, OpsNode, ReportHead, Unseen } from './answers.ts';
import type { WaitReason } from './wait-reason.ts';

/**
 * - booting: launched, but does not serve yet
 * - serving: the node reports that it serves, and all target groups agree
 * - unhealthy: the node reports that it serves, but a target group disagrees
 * - draining, drained: reported by the node
 * - ending: EC2 stops or terminates the instance
 */
export type NodeCondition = 'booting' | 'serving' | 'unhealthy' | 'draining' | 'drained' | 'ending';

export interface NodeRow {
  readonly node: OpsNode;
  readonly condition: NodeCondition;
  /** By target group, in the order of the spec. Null: not registered there. */
  readonly health: readonly {
    readonly arn: string;
    readonly state: HealthState | null;
    readonly reason: string | null;
    readonly isHealthy: boolean;
    /** The last check of the load balancer, with its port, path, and result. Absent unless the target is unhealthy. */
    readonly failedCheck?: string;
  }[];
  readonly ageMs: number;
  /** Spot price of its pool. Null: on-demand or unknown. */
  readonly usdPerHour: number | null;
  /** The price of a volume with room for `--disk`. It is absent if the node has the usual volume. */
  readonly volumeUsdPerHour?: number;
  /** A rolling update will replace the node, because its launch template or its workloads differ. Null: unknown. */
  readonly old: boolean | null;
}

/** True if the node takes no new tasks, and drains when its current ones have ended. */
export const waitsForTasks = ({ node }: NodeRow): boolean => isCordoned(node.blockedDisruption);

/** A volume for `--disk` can cost more than its instance, so the price that users see includes it. */
export const priceWithVolume = ({ usdPerHour, volumeUsdPerHour = 0 }: NodeRow): number | null =>
  usdPerHour === null ? null : usdPerHour + volumeUsdPerHour;

/** True if the first node is in the slot of the second one, and of a later generation. */
export const isReplacement = (next: SlotGeneration | null, last: SlotGeneration | null): boolean =>
  next !== null && last !== null && next.slot === last.slot && next.generation > last.generation;

/** Nodes in slots that the spec does not include. The agents drain them. */
export const surplusNodes = (
  nodes: readonly NodeRow[],
  spec: Pick<Spec, 'desired' | 'removedSlots'>,
): readonly NodeRow[] =>
  nodes.filter(
    ({ node, condition }) =>
      condition !== 'ending' && node.slotLaunch !== null && !slotsOf(spec).has(node.slotLaunch.slot),
  );

/** The spec with the slots that have a node or can expect one. Like the agents, no command waits for the others. */
export const awaitedSpec = ({ spec, nodes }: { readonly spec: Spec; readonly nodes: readonly NodeRow[] }): Spec =>
  withAwaitedSlots(spec, (slot) =>
    nodes.some(({ node, condition }) => condition !== 'ending' && node.slotLaunch?.slot === slot),
  );

/** A node on trial reports that it serves only after the proof, but the load balancer sends it requests before that. */
export const servesOnTrial = ({ node, condition, health }: NodeRow): boolean =>
  condition === 'booting' && node.trial != null && health.length > 0 && health.every(({ isHealthy }) => isHealthy);

/** The load balancer sends requests to the node, although the node has not declared that it serves. */
export const servesEarly = ({ condition, health }: NodeRow): boolean =>
  condition === 'booting' && health.length > 0 && health.every(({ state }) => state === 'healthy');

/** Also counts a node that serves early, as during the trial of a new version. */
export const healthySlots = (view: ClusterView | null): number =>
  view?.slots.filter(({ state, nodes }) => state === 'serving' || nodes.some(servesEarly)).length ?? 0;

/** The command that shows what a node has logged. An agent uploads its final log only at the end of its drain. */
export const logCommand = (node: NodeView, flags = ''): string =>
  isLiveNode(node) || node.phase === 'drained'
    ? `synkti logs ${node.instanceId}${flags}`
    : `aws ec2 get-console-output --instance-id ${node.instanceId} --output text`;

/** The node drains, or it terminates. */
export const isLeaving = ({ condition }: NodeRow): boolean =>
  condition === 'draining' || condition === 'drained' || condition === 'ending';

/**
 * - serving: a node of the slot serves
 * - starting: its node boots
 * - unhealthy: its node does not answer
 * - leaving: its node drains and has no replacement
 * - empty: the slot has no node
 */
export type SlotState = 'serving' | 'starting' | 'unhealthy' | 'leaving' | 'empty';

export interface SlotRow {
  readonly slot: number;
  readonly state: SlotState;
  /** Running nodes, newest generation first. */
  readonly nodes: readonly NodeRow[];
  /** Slot record of an empty slot. */
  readonly hint: SlotLaunch | null;
  /** When the last node of an empty slot terminated, if EC2 still shows it. */
  readonly emptySinceMs: number | null;
}

export interface PoolRow {
  readonly instanceType: string;
  readonly zone: string;
  readonly spot: number;
  readonly onDemand: number;
  /** Null: unknown. */
  readonly spotUsdPerHour: number | null;
  /** The spec includes the pool. False: only old nodes use it. */
  readonly wanted: boolean;
}

export interface ZoneRow {
  readonly zone: string;
  /** The number of slots whose newest node is in this zone and does not drain. */
  readonly nodes: number;
  /** The spec includes the zone. */
  readonly wanted: boolean;
  /** An operator keeps new nodes out of it, with `synkti avoid-zone`. */
  readonly avoided: boolean;
  /** A node has failed in it, so new nodes go to the other zones while those have capacity. */
  readonly broken: boolean;
  /** A subnet of the zone that a deployment added, and in which nodes fail. Absent: there is none. */
  readonly brokenSubnet?: {
    readonly subnetId: string;
    /** The failure belongs to the last change of the spec, or EC2 still lists the node. */
    readonly isRecent: boolean;
  };
}

export interface WorkloadRow {
  readonly name: string;
  readonly kind: string;
  /** Number of replicas in the spec. Null: one on every node. */
  readonly replicas: number | null;
  /**
   * Number of healthy targets, or of serving nodes for a workload without target groups. Null: a group did not answer,
   * or a workload with replicas has no target group.
   */
  readonly healthy: number | null;
  readonly registered: number | null;
  readonly hasTargets: boolean;
}

/**
 * The level of each kind of issue:
 * - down: users of the service are affected now
 * - risk: one more loss would affect users, or an operator should act
 * - waiting: a change is in progress or paused on purpose
 */
const ISSUE_LEVELS = {
  'nothing-serves': 'down',
  'empty-slot': 'down',
  unhealthy: 'down',
  'crash-loop': 'down',
  'failed-requests': 'down',
  'shared-failure': 'down',
  'full-disk': 'risk',
  repair: 'risk',
  'stuck-boot': 'risk',
  'stuck-drain': 'risk',
  'launch-loop': 'risk',
  'launch-denied': 'risk',
  'awaits-probes': 'waiting',
  'replacement-refused': 'risk',
  'missing-image': 'risk',
  'untried-image': 'risk',
  'boot-failure': 'down',
  duplicates: 'risk',
  'no-slot': 'risk',
  partition: 'risk',
  'largest-pool': 'risk',
  'few-replicas': 'down',
  'replicas-pool': 'risk',
  'few-pools': 'risk',
  leaving: 'risk',
  'spot-quota': 'risk',
  'below-minimum': 'risk',
  'tasks-blocked': 'risk',
  'no-affinity': 'risk',
  'criu-fails': 'risk',
  'crashing-task': 'risk',
  'idle-task': 'risk',
  'late-task': 'risk',
  'tasks-waiting': 'waiting',
  starting: 'waiting',
  standby: 'waiting',
  canary: 'waiting',
  draining: 'waiting',
  'replacement-delayed': 'waiting',
  unbalanced: 'waiting',
  'avoided-zone': 'waiting',
  'broken-zone': 'risk',
  'broken-subnet': 'risk',
  update: 'waiting',
  'update-stopped': 'risk',
  'version-failed': 'risk',
  'version-on-trial': 'waiting',
  'unwatched-alarm': 'risk',
  'ignored-alarm': 'waiting',
  'scale-in': 'waiting',
  'kept-node': 'waiting',
  'on-demand': 'waiting',
  'zone-share': 'waiting',
  'zone-share-exceeded': 'risk',
  probation: 'waiting',
  unsafe: 'waiting',
  paused: 'waiting',
} as const satisfies Readonly<Record<string, Level>>;

/** The most severe level comes first. */
export const LEVELS = ['down', 'risk', 'waiting'] as const;
export type Level = (typeof LEVELS)[number];

export interface Issue {
  readonly level: Level;
  readonly kind: keyof typeof ISSUE_LEVELS;
  readonly text: string;
  readonly slots: readonly number[];
  readonly nodes: readonly string[];
  /** The problem of one slot or node in words that do not name it, so that diagnosis.ts can merge equal ones. */
  readonly cause?: string;
  /** Causes with the same key count as equal. Without one, their texts must be equal. */
  readonly causeKey?: string;
  /** The command that shows more about the cause. */
  readonly command?: string;
  /** Only for tasks that wait. */
  readonly reason?: WaitReason['kind'];
}

/** @param rows the affected nodes */
export const issueOf = (kind: Issue['kind'], text: string, rows: readonly NodeRow[] = []): Issue => ({
  level: ISSUE_LEVELS[kind],
  kind,
  text,
  slots: [...new Set(rows.flatMap(({ node }) => node.slotLaunch?.slot ?? []))],
  nodes: rows.map(({ node }) => node.instanceId),
});

/** A view before its issues are known. */
export type Observed = Omit<ClusterView, 'issues'>;

export interface ClusterView {
  readonly atMs: number;
  readonly region: string;
  readonly spec: Spec;
  /** Whether the version of the spec has proved itself. Null: the agents have recorded nothing, or it is unknown. */
  readonly release: ReleaseState | null;
  /** The last rollout with a bake time or alarms. Absent or null: there is none, or it is unknown. */
  readonly rollout?: RolloutSummary | null;
  /** True if the spec's version has come back in a rollback. Absent: false. */
  readonly isRestored?: boolean;
  /** True if the spec's version worked before the cluster last scaled to zero. Absent: false, or it is unknown. */
  readonly hasWorkedBefore?: boolean;
  /** The last versions that have proved themselves. Absent: none is known. */
  readonly provenVersions?: readonly ProvenVersion[];
  readonly slots: readonly SlotRow[];
  /**
   * All nodes that are not terminated, by slot and generation. Nodes without a slot or outside of the spec come last.
   */
  readonly nodes: readonly NodeRow[];
  /** Pools with nodes first, then by price. */
  readonly pools: readonly PoolRow[];
  /** Sorted by name. */
  readonly zones: readonly ZoneRow[];
  readonly workloads: readonly WorkloadRow[];
  readonly spot: number;
  readonly onDemand: number;
  /** Sum over the spot nodes whose price is known. */
  readonly spotUsdPerHour: number;
  /** The price of the volumes that those nodes have for `--disk`. */
  readonly spotVolumesUsdPerHour: number;
  /** Terminated nodes that EC2 still shows (for about one hour), newest first. */
  readonly ended: readonly OpsNode[];
  readonly refusals?: Answers['refusals'];
  readonly reports: readonly ReportHead[];
  readonly prices: readonly SpotPrice[];
  /** The measured load of a cluster that scales with it. Empty: unknown. */
  readonly load: readonly MeasuredLoad[];
  readonly issues: readonly Issue[];
  readonly unseen: readonly Unseen[];
  /** Why nodes may count as serving although they fail, in sentences. Null: all target groups answered. */
  readonly unknownHealth: string | null;
}
