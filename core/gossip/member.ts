import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { DrainCause } from '../interruption/causes.ts';
import type { WallMs } from '../time.ts';

export interface Address {
  readonly host: string;
  readonly port: number;
}

export type WorkloadHealth = 'starting' | 'healthy' | 'unhealthy' | 'stopped';

export const TURN_PHASES = ['wait', 'try', 'pause', 'pass'] as const;
/** A gossip record has room for two digits. */
export const MAX_FAILED_CANARIES = 99;

/** A node's part in healing a sick cluster: see node/health/canary-state.ts. */
export interface PublishedTurn {
  /** With `pass`, the node has passed its test as a canary. */
  readonly phase: (typeof TURN_PHASES)[number];
  /** How many canaries had failed in the cluster when this node's last one did, or 0 if none of its own has. */
  readonly failures: number;
}

/** `untried`: the node's task worker has yet to reach S3. `lost`: its requests keep failing. */
export const S3_LACKS = ['untried', 'lost'] as const;
export type S3Lack = (typeof S3_LACKS)[number];

/** The fields that the fixed layout lacks: see entries.ts. */
export interface LaterFields {
  readonly turn?: PublishedTurn | undefined;
  /** The smaller batch that the node asks for, because EC2 has refused its launch. */
  readonly batchLimit?: number | undefined;
  /** The disk that tasks may reserve on the node. The size record describes only the slot's next node. */
  readonly diskGiB?: number | undefined;
  /** Present if the node can take no task, because it lacks S3: see tasks/worker/running/pause.ts. */
  readonly s3?: S3Lack | undefined;
  /** How many waiting tasks want On-Demand for their deadlines. */
  readonly urgentTasks?: number | undefined;
}

/** The record that a node publishes about itself. Only the node changes it, together with its incarnation. */
export interface Meta extends LaterFields {
  readonly slotLaunch: SlotLaunch;
  readonly zone: string;
  readonly instanceType: string;
  readonly lifecycle: 'spot' | 'on-demand';
  /** Free memory for tasks, in MiB. */
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  /** Time of the newest known task, in seconds since 1970. It only increases; 0: none. */
  readonly newestTaskAt: number;
  /**
   * Digests of cached data: at most {@link MAX_CACHED_DATA}, each with at most {@link CACHED_DATA_LENGTH} characters.
   * The list also keeps the fields of later releases.
   */
  readonly cachedData: readonly string[];
  /** The fixed layout has a byte for this. No node of this release sets or reads it, but each passes it on. */
  readonly spareFlag?: true;
  readonly workload: WorkloadHealth;
  /**
   * Workloads with a running or a healthy replica on this node. Bit n belongs to workload n in the spec of its
   * revision.
   */
  readonly runningReplicas: number;
  readonly healthyReplicas: number;
  /** Memory for replicas on an idle node, in MiB. */
  readonly replicaMemoryMiB: number;
  readonly replicaGpuMemoryMiB: number;
  readonly specVersion: number;
  /** The revision of the size record that it knows; 0: none. */
  readonly sizeRevision: number;
  /** The revision that it runs: see spec/revision.ts. */
  readonly revision: string;
  /**
   * `keep`: this node is at risk and requests a standby node. `release`: the risk has ended, and the standby node may
   * drain.
   */
  readonly standby: 'none' | 'keep' | 'release';
  /** The slots that this node is filling, with the current launch attempt. At most {@link MAX_PROVISIONING}. */
  readonly provisioning: readonly SlotLaunch[];
  /** Set as soon as the node knows that it will drain. */
  readonly leaving: Leaving | null;
}

/** Limits the size of the record. A node that fills more slots at the same time publishes only the first ones. */
export const MAX_PROVISIONING = 4;

/** These also limit the size of the record. */
export const MAX_CACHED_DATA = 8;
export const CACHED_DATA_LENGTH = 16;

export interface Leaving {
  readonly deadlineMs: WallMs;
  readonly cause: DrainCause;
}

export type MemberStatus = 'alive' | 'suspect' | 'dead' | 'left';

/** One member, as one node sees it. `id` is the EC2 instance ID. */
export interface Member {
  readonly id: string;
  readonly address: Address;
  /**
   * Only the member sets it. It starts at the wall clock in ms, so that the record after a restart replaces older ones.
   */
  readonly incarnation: number;
  readonly status: MemberStatus;
  readonly meta: Meta;
}

/**
 * Decides which of two facts about a member is valid. Facts are ordered by incarnation, then by status. So nodes that
 * receive the same facts reach the same result, regardless of order and repetition.
 */
export interface Fact {
  readonly incarnation: number;
  readonly status: MemberStatus;
}

/**
 * Only the member itself reports `left`, as its last status in an incarnation. So it replaces the reports of other
 * members.
 */
const RANK: Readonly<Record<MemberStatus, number>> = { alive: 0, suspect: 1, dead: 2, left: 3 };

/** True if `incoming` replaces `current`. False if they are equal. */
export function supersedes(incoming: Fact, current: Fact): boolean {
  if (incoming.incarnation !== current.incarnation) return incoming.incarnation > current.incarnation;
  return RANK[incoming.status] > RANK[current.status];
}

/** True for an alive member, and for a suspected one. */
export const isLive = (member: Pick<Member, 'status'>): boolean =>
  member.status === 'alive' || member.status === 'suspect';

/** One SWIM message. Several share a datagram. `seq` links an answer to its probe. */
export type Message =
  /** `target` is the ID that must answer. So a new node with a reused address does not answer for the old one. */
  | { readonly type: 'ping'; readonly seq: number; readonly sender: string; readonly target: string }
  | {
      readonly type: 'ping-req';
      readonly seq: number;
      readonly sender: string;
      readonly target: string;
      readonly targetAddress: Address;
    }
  | { readonly type: 'ack'; readonly seq: number; readonly sender: string }
  /** Lifeguard: the helper works, but has no answer from the target yet. */
  | { readonly type: 'nack'; readonly seq: number; readonly sender: string }
  /** A member's report about itself, also when it leaves. `status` is alive or left. */
  | { readonly type: 'alive'; readonly member: Member }
  | { readonly type: 'suspect'; readonly id: string; readonly incarnation: number; readonly accuser: string }
  | { readonly type: 'dead'; readonly id: string; readonly incarnation: number; readonly accuser: string }
  /** The load of a node, for the node that decides about the size of the cluster. */
  | {
      readonly type: 'load';
      readonly sender: string;
      readonly specVersion: number;
      /** Number of tasks on the node. */
      readonly running: number;
      /** One value per target of the spec, with at most two decimals; null: unknown. */
      readonly values: readonly (number | null)[];
    };

/** The full state over TCP: all members that the sender knows, including itself. */
export interface Exchange {
  readonly sender: string;
  readonly members: readonly Member[];
}
