/**
 * Everything that a node knows. `stepNode` changes this state in place. The controllers see it through the types of
 * access.ts, which say who changes which field, and invariants.ts lists the relations between the fields. The larger
 * parts are defined in the other `*-state.ts` files.
 */

import type { SlotLaunch } from '../cloud/slot-generation.ts';
import type { Drain } from '../drain/drain.ts';
import type { GossipState } from '../gossip/gossip.ts';
import type { Address, Leaving, Meta } from '../gossip/member.ts';
import { NO_INTERRUPTION } from '../interruption/tracker.ts';
import type { TurnResult } from '../launches/turn.ts';
import { effectiveRevision } from '../release/drift.ts';
import type { ReleaseRecord } from '../release/record.ts';
import type { Provisioning } from '../slots/provisioning-state.ts';
import type { OnDemandWish } from '../spec/on-demand.ts';
import type { Spec } from '../spec/spec.ts';
import type { IndexOutage } from '../tasks/worker/port.ts';
import { after, type MonoMs, type WallMs } from '../time.ts';
import { Calls } from './calls-state.ts';
import type { BlockedDisruption, IndexWait, Postponement, RollingUpdate, TaskWait } from './drain/disruption-state.ts';
import { RepairState } from './health/repair-state.ts';
import { initialWorkloadState, type Target, type WorkloadState } from './health/workload-state.ts';
import { type OwnTag, type PhaseTag, type TagState, UNWRITTEN_PHASE_TAG, unwrittenTags } from './peers/tag-state.ts';
import type { RunningTask } from './port.ts';
import { BatchState } from './release/batch-state.ts';
import { ReleaseProgress } from './release/release-state.ts';
import { ReplicaState } from './replicas/replica-state.ts';
import { ScalingState } from './scaling/scaling-state.ts';
import type { RunningScript } from './script-state.ts';
import { LONG_AGO } from './step.ts';
import { type NodeTimings, nodeTimings } from './timings.ts';

/** The facts that a node knows about itself when it starts. */
export interface NodeIdentity {
  /** The EC2 instance ID. */
  readonly id: string;
  /** The address at which peers reach this node's gossip. */
  readonly address: Address;
  readonly slotLaunch: SlotLaunch;
  /** The version of the launch template, from the instance's launch tag, or 0 if the tag is missing. */
  readonly templateVersion: number;
  /** The digest of the launch template, from the same source. It is absent or null if the tag is missing. */
  readonly templateDigest?: string | null;
  /** The launch tag that marks a node which was launched to try a new version. It is absent or null on other nodes. */
  readonly trial?: string | null;
  readonly zone: string;
  /** It is absent or null if the node does not know its subnet. */
  readonly subnetId?: string | null;
  readonly instanceType: string;
  readonly lifecycle: 'spot' | 'on-demand';
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  /** The disk that tasks may reserve, from the instance's launch tag. If this is absent, they may reserve none. */
  readonly diskGiB?: number | undefined;
}

/**
 * The phases of a node. It never returns to an earlier one.
 * - `checking`: it asks EC2 whether it is needed, before it starts any workload.
 * - `serving`: its workloads are starting or running.
 * - `leaving`: it drains.
 * - `drained`: the drain is over. Once its slot is taken care of, the node terminates itself or waits to be reclaimed.
 * - `gone`: it has told the host to exit, and ignores all further events.
 */
type Phase = 'checking' | 'serving' | 'leaving' | 'drained' | 'gone';

/** The part of a node's gossip record that tells its peers which tasks it could take. */
export interface Resources extends Pick<Meta, 'freeMemoryMiB' | 'freeGpuMemoryMiB' | 'cachedData'> {
  /** True if it can take none, because it lacks S3. */
  readonly lacksS3?: boolean;
}

/** An empty slot that this node watches: see launch/empty-slots.ts. */
export interface WatchedVacancy {
  /** When this node first saw that the slot was empty. */
  readonly sinceMs: MonoMs;
  /** The start of the timeout for an unresponsive node. Each check that finds a network partition resets it. */
  readonly timeoutFromMs: MonoMs;
  /** The time to which the next check was last postponed. It is kept when the responders change. */
  readonly notBeforeMs: MonoMs;
  /** When this node checks the slot next, or `NEVER` if it is not one of the slot's responders. */
  readonly dueMs: MonoMs;
}

interface FailedReplacements {
  readonly count: number;
  /** The newest of them, and when it ended. */
  readonly generation: number;
  readonly atMs: MonoMs;
  readonly specVersion: number;
  /** True if the spec's version has failed, so that replacements get the former one. */
  readonly hasVersionFailed: boolean;
  /** The last generation that has failed in each zone. */
  readonly zones: Readonly<Record<string, number>>;
  /** The last generations that were healthy when a user or the sizer sent them away. They say nothing against their zones. */
  readonly sound: readonly number[];
}

export class NodeState {
  // Fixed at the start

  readonly identity: NodeIdentity;
  readonly timings: NodeTimings;
  /** If true, the agent exits after its drain without terminating the instance. */
  readonly keepInstance: boolean;
  readonly startedMs: MonoMs;
  /** The workloads that this node runs. Those in `spec` may be newer. */
  readonly initialWorkloads: Spec['workloads'];

  // Steps and calls (node.ts, calls.ts)

  phase: Phase = 'checking';
  /** Counts the steps. Controllers mark a block or a wait with this number, so that it lapses unless it is renewed. */
  stepNumber = 0;
  /** The latest time at which the next step must run. */
  wakeMs = LONG_AGO;
  readonly calls = new Calls<NodeState>();
  readonly counters = { launchesRequested: 0, replacementsLaunched: 0, failuresConfirmed: 0, surplusLeft: 0 };

  // The spec (spec-watch.ts, scaling.ts)

  /** The newest spec that this node has read, with the cluster's current size. */
  spec: Spec;
  /** When the node next considers reading the spec. */
  specDueMs: MonoMs;
  /** The newest spec version that this node has heard of through gossip, and when it first did. */
  newestSpec: { readonly version: number; readonly sinceMs: MonoMs };
  /** A version that peers see for a while instead of the spec's, so that they read a spec whose version has not grown. */
  specAnnouncement: { readonly version: number; readonly untilMs: MonoMs } | null = null;
  readonly scaling: ScalingState;
  /** The last time that AWS reported, and when it did, or null if it has reported none: see aws-time.ts. */
  awsClock: { readonly wallMs: WallMs; readonly atMs: MonoMs } | null = null;

  // Gossip (gossiping.ts). `createNode` sets the first two fields, because they are computed from the others.

  gossip!: GossipState;
  /** This node's own gossip record, as it was last published. */
  meta!: Meta;
  /** Changes of free memory and cached data are rate-limited, so the published values can lag behind. */
  resources: { readonly published: Resources; readonly current: Resources; readonly nextPublishMs: MonoMs };
  /** True if the members or the spec have changed since the last search for empty slots. */
  membersChanged = true;
  /** The most free memory that each live member has ever reported. It serves as an estimate of its total memory. */
  readonly peakFreeMemory = new Map<string, { readonly memoryMiB: number; readonly gpuMemoryMiB: number }>();
  partition: {
    /** When this node began to reach at most half of the cluster, or null if it reaches more. */
    readonly isolatedSinceMs: MonoMs | null;
    /** True once that has lasted long enough to be reported as a network partition. */
    readonly detected: boolean;
  } = { isolatedSinceMs: null, detected: false };

  // Workloads (serving.ts, replicas.ts, release.ts, repair.ts)

  /** When the node may next list the cluster's instances in EC2: at its start, and later if it has no peers. */
  ec2CheckDueMs = LONG_AGO;
  readonly workloads: Map<string, WorkloadState>;
  readonly targets: Target[] = [];
  readonly replicas: ReplicaState;
  readonly release: ReleaseProgress;
  readonly repair = new RepairState();
  /** A path on a disk that is full, or null if none is. It keeps its value once a drain has begun. */
  fullDisk: string | null = null;

  // Batch tasks, as the host reports them

  /** The time of the newest task that this node knows of, in seconds since 1970. Peers learn of new tasks from it. */
  newestTaskAt = 0;
  /** True if a task would miss its deadline on spot capacity. */
  /** What this node's tasks want of its successor, and how many waiting tasks it has found urgent. */
  onDemand: { readonly wish: OnDemandWish | null; readonly urgentTasks?: number | undefined } = { wish: null };
  /** The tasks that run on this node, or null if the host does not report them. */
  tasks: readonly RunningTask[] | null = null;
  /** The number of running tasks that cannot move: see tasks/queue/nodes/movable.ts. */
  immovableTasks = 0;
  /** The number of tasks whose inputs a successor has yet to fetch. */
  unpreparedTasks = 0;
  /** Set while the successor cannot download the packages of a task. */
  indexOutage: IndexOutage | null = null;
  /** When each task that cannot move started, by key and oldest first, and how the last one ended: see long-tasks.ts. */
  readonly longTasks = { starts: new Map<string, { nowMs: MonoMs; wallMs: WallMs }>(), wasLastShort: false };

  // Slots (launch/)

  /** The launches that this node is carrying out or watching, by slot. */
  readonly provisionings = new Map<number, Provisioning>();
  /** The newer nodes in this slot that have left again since the spec last changed: see own-replacement.ts. */
  failedReplacements: FailedReplacements = {
    count: 0,
    generation: 0,
    atMs: LONG_AGO,
    specVersion: 0,
    hasVersionFailed: false,
    zones: {},
    sound: [],
  };
  /** How many nodes of this slot in a row failed to start before this one, or 0 once its workloads have been healthy. */
  failedStartsBefore = 0;
  /** The empty slots, by slot. */
  readonly vacancies = new Map<number, WatchedVacancy>();
  /** When the node next considers its voluntary replacement, or the script that is doing so: see turn.ts. */
  turn: { readonly dueMs: MonoMs } | RunningScript<TurnResult> = { dueMs: LONG_AGO };
  /** When EC2 launched this instance, or null if the listing at the start of this agent did not show that. */
  launchTimeMs: number | null = null;

  // Risks and voluntary disruptions (interruption.ts, rolling-update.ts, safety.ts)

  interruption = NO_INTERRUPTION;
  /** True from the report of a risk, such as a rebalance recommendation, until the node has reacted to it. */
  isRiskUnhandled = false;
  /** True while an early replacement is wanted but has not passed the safety check. */
  wantsEarlyReplacement = false;
  /** How long the node must have run before it launches that replacement: see slots/rebalance-pause.ts. */
  rebalancePauseMs = 0;
  /** Whether this node wants to keep or to release a standby node in its slot. */
  standby: Meta['standby'] = 'none';
  /** When each newer node in this slot became healthy, by instance ID. Nodes that are not healthy are not listed. */
  readonly healthyReplacements = new Map<string, MonoMs>();
  /** When this node last stopped reporting itself as healthy, or null if it is healthy. A new node is not healthy. */
  unhealthySinceMs: MonoMs | null = null;
  /** This node's part in a rolling update, or null if it is up to date or its turn has not come. */
  update: RollingUpdate | null = null;
  readonly batch = new BatchState();
  /** The voluntary disruption that this node wants to start but must not, or null if there is none. */
  blockedDisruption: BlockedDisruption | null = null;
  /** Set while a voluntary drain waits for tasks that cannot move. */
  taskWait: TaskWait | null = null;
  /** Set once a planned move has waited for a package index. */
  indexWait: IndexWait | null = null;
  /** Set from the release of an idle replacement until the next one takes over. */
  postponement: Postponement | null = null;

  // The drain (draining.ts)

  /** The progress of the drain, or null if none has started. */
  drain: Drain | null = null;
  /** The cause and the deadline of the drain as peers see them, or null if none has started. */
  leaving: Leaving | null = null;
  /** When the agent must exit after a request to stop, or null without one. It is `NEVER` if there is no time limit. */
  stopDueMs: MonoMs | null = null;
  /** The text of the incident report in S3, or null before the first write, and when a write may be tried next. */
  incidentReport: { readonly written: string | null; readonly dueMs: MonoMs } = { written: null, dueMs: LONG_AGO };
  /** When the node may next ask EC2 to terminate it. */
  terminateDueMs = LONG_AGO;
  /** True once the node has announced its departure to the other members. */
  hasLeftGossip = false;

  // Tags of the instance (own-tags.ts)

  phaseTag: PhaseTag = UNWRITTEN_PHASE_TAG;
  readonly ownTags: Record<OwnTag, TagState> = unwrittenTags();
  /** The last launch that EC2 denied to this node, or null if there was none recently. */
  launchDenied: { readonly code: string; readonly atMs: MonoMs } | null = null;

  constructor(identity: NodeIdentity, spec: Spec, keepInstance: boolean, record: ReleaseRecord | null, nowMs: MonoMs) {
    const { freeMemoryMiB, freeGpuMemoryMiB } = identity;
    const resources = { freeMemoryMiB, freeGpuMemoryMiB, cachedData: [] };
    this.identity = identity;
    this.timings = nodeTimings(spec.gossip);
    this.keepInstance = keepInstance;
    this.startedMs = nowMs;
    this.initialWorkloads = spec.workloads;
    this.spec = spec;
    this.specDueMs = after(nowMs, this.timings.specPollMs);
    this.newestSpec = { version: spec.version, sinceMs: nowMs };
    this.scaling = new ScalingState(nowMs);
    this.resources = { published: resources, current: resources, nextPublishMs: nowMs };
    this.workloads = new Map(spec.workloads.map((workload) => [workload.name, initialWorkloadState(workload, nowMs)]));
    this.replicas = new ReplicaState(spec);
    this.release = new ReleaseProgress(record, spec.version);
  }

  /** The revision that this node runs. Its verdict on the node's pool and image follows the spec and the record. */
  get revision(): string {
    const { spec, identity, initialWorkloads: workloads } = this;
    const { record } = this.release;
    if (this.#revision?.spec !== spec || this.#revision.record !== record) {
      this.#revision = { spec, record, text: effectiveRevision(identity, { workloads }, spec, record) };
    }
    return this.#revision.text;
  }

  /** Each step needs the revision several times. */
  #revision: { readonly spec: Spec; readonly record: ReleaseRecord | null; readonly text: string } | null = null;
}
