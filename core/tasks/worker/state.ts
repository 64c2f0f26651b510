/**
 * The options and the state of a node's worker. Two large parts of the state have their own files: task-state.ts
 * describes each task on this node, and queue-state.ts describes what the node knows about the queue.
 */

import type { StoreCall, StoreOutcome } from '../../cloud/store-calls.ts';
import type { DeadlinePolicy } from '../../deadline/policy.ts';
import type { Resources } from '../../hardware/resources.ts';
import type { Device } from '../../sizes/gpus.ts';
import type { OnDemandWish } from '../../spec/on-demand.ts';
import type { TasksWorkload } from '../../spec/spec.ts';
import type { MonoMs, Rng, WallMs } from '../../time.ts';
import type { Ending } from '../gates/decide.ts';
import type { Lease, TaskRecord, TaskSpec } from '../queue/task.ts';
import type { Outage } from './outage/outage-state.ts';
import type { ExecutionId, PeerMessage, PeerView, WorkerEffect, WorkerRole } from './port.ts';
import type { Losses, QueueView, SubmissionWatch, Survey } from './queue/queue-state.ts';
import type { OwnedTask } from './running/task-state.ts';
import type { WorkerTimings } from './timings.ts';

export interface WorkerIdentity {
  /** The EC2 instance ID. Leases name their holder by it. */
  readonly id: string;
  readonly instanceType: string;
  readonly zone: string;
  readonly lifecycle: 'spot' | 'on-demand';
  /** The price of the root volume. It is present only if that has room for tasks to reserve. */
  readonly volumeUsdPerHour?: number;
}

/** The resources that are available to tasks. */
export interface Capacity extends Omit<Resources, 'cpus' | 'gpus'> {
  /** The number of GPUs. If this is absent, the devices decide. */
  readonly gpus?: number;
  /** The number of vCPUs. If this is absent, there is no limit. */
  readonly cpus?: number;
  /** The GPUs and their free memory. The list is absent or empty if the node has no GPUs or cannot detect them. */
  readonly devices?: readonly Device[];
}

/** Returns the reason why a task must not start alongside the running ones, or null if it may start. */
export type Admission = (spec: TaskSpec, running: readonly TaskSpec[]) => string | null;

export interface WorkerOptions {
  readonly identity: WorkerIdentity;
  readonly workload: TasksWorkload;
  /** The total resources that this node offers to tasks. */
  readonly capacity: Capacity;
  readonly preset: 'lan' | 'local';
  /** Digests of the data that an earlier agent process left in the cache. */
  readonly cachedData?: readonly string[];
  /** The fingerprint of this node's CPU. It is absent if the node cannot suspend tasks. */
  readonly cpu?: string | undefined;
  /** An extra check before each claim. Without it, any task that fits may start. */
  readonly admit?: Admission;
}

/**
 * - waiting: the node has not started the worker yet.
 * - running: the worker polls the queue and runs tasks.
 * - stopping: the worker is stopping its tasks and releasing their leases.
 * - stopped: the worker has finished or run out of time, and ignores all further events.
 */
export type WorkerPhase = 'waiting' | 'running' | 'stopping' | 'stopped';

/** The state of a node's worker. `stepWorker` changes it in place, and access.ts limits what each function may change. */
export interface WorkerState
  extends SharedFields,
    NodeFields,
    TaskFields,
    DrainFields,
    HandoffFields,
    QueueFields,
    ArchiveFields,
    ReportFields,
    GossipFields {
  readonly options: WorkerOptions;
  readonly timings: WorkerTimings;
  readonly survey: Survey;
  readonly outage: Outage;
  readonly onDemand: OnDemandState;
}

/** The fields that each protocol owns. */
export interface Protocols {
  node: NodeFields;
  tasks: TaskFields;
  drain: DrainFields;
  handoff: HandoffFields;
  queue: QueueFields;
  archive: ArchiveFields;
  reports: ReportFields;
  gossip: GossipFields;
  survey: Pick<WorkerState, 'survey'>;
  outage: Pick<WorkerState, 'outage'>;
  onDemand: Pick<WorkerState, 'onDemand'>;
}

/** What all protocols need in order to act: see step.ts and requests.ts. */
export interface SharedFields {
  // These five fields belong to the current step, and each step begins by resetting them.
  nowMs: MonoMs;
  wallMs: WallMs;
  rng: Rng;
  /** When the host must run the next step if no event arrives first. `scheduleIfFuture` brings it forward. */
  wakeMs: MonoMs;
  /** The effects that the step has produced so far. */
  effects: WorkerEffect[];

  /** The requests to S3 and to peers that are waiting for a response, by request ID. */
  readonly requests: Map<number, PendingRequest>;
  nextRequestId: number;
  /** A random prefix that keeps this process's nonces and journal keys distinct from those of earlier processes. */
  readonly noncePrefix: string;
  nextNonce: number;
  readonly counters: WorkerCounters;
}

/** What the node has told the worker: see worker.ts. */
interface NodeFields {
  phase: WorkerPhase;
  /** True while the node postpones a drain until its tasks that cannot move have ended. It claims nothing then. */
  isCordoned: boolean;
  peers: readonly PeerView[];
  role: WorkerRole;
}

interface TaskFields {
  /** The tasks that this node is claiming, receiving, running, or releasing, by task key. */
  readonly tasks: Map<string, OwnedTask>;
  /** The problem that has recently kept tasks from starting on this node, or null if there is none. */
  nodeProblem: NodeProblem | null;
}

interface DrainFields {
  /** The drain in progress, or null if the node has been told neither to drain nor to stop. */
  drain: Drain | null;
  readonly rescues: Set<Rescue>;
  /** The measured transfer rate to S3, or null before the first measurement. */
  bytesPerSecond: number | null;
}

interface HandoffFields {
  /** The resources that are set aside for tasks that draining peers have offered, by task key. */
  readonly reservations: Map<string, Reservation>;
  /** The tasks of an older node in this slot whose inputs this node fetches or keeps, by task key, in order. */
  readonly preparations: Map<string, Preparation>;
  /** The leases that this node most recently transferred to peers, by task key, in case a receiver asks again. */
  readonly transferredLeases: Map<string, TransferredLease>;
}

interface QueueFields {
  readonly queue: QueueView;
  readonly submissions: SubmissionWatch;
  readonly losses: Losses;
}

interface ArchiveFields {
  readonly archive: Archive;
  readonly gateUpdates: GateUpdates;
}

interface ReportFields {
  readonly idleList: IdleList;
}

/** What the node publishes to its peers: see publish.ts. */
interface GossipFields {
  /** Digests of the data in this node's cache, most recently used first. */
  cachedData: readonly string[];
  /**
   * The time of the newest task that this node leaves to its peers, in seconds since the epoch. It is published in
   * gossip, where an increase makes the peers poll the queue.
   */
  newestTaskAt: number;
  /** The last update of this node's gossip record. It is kept to limit the rate of updates and to skip duplicates. */
  lastPublished: { readonly json: string; readonly atMs: MonoMs } | null;
}

interface WorkerCounters {
  requests: number;
  claims: number;
  claimsLost: number;
  done: number;
  failed: number;
  interrupted: number;
  handedOver: number;
  received: number;
  checkpoints: number;
  leasesLost: number;
}

/** The time that the worker has to move its tasks off this node: see drain.ts. */
export interface Drain {
  /** When the drain started, or when its deadline was last brought forward. stop-times.ts counts from here. */
  readonly startedMs: MonoMs;
  readonly deadlineMs: MonoMs;
  /** How much time before the deadline is set aside for the final writes of leases and journals. */
  readonly settleMs: number;
  /** Why the drain began. */
  readonly cause: string;
  /** True if EC2 takes the node back, so that its tasks lose it. */
  isLoss: boolean;
  /** When the evacuation plan must be recomputed. */
  nextPlanMs: MonoMs;
}

/** A run of task starts that failed because of this node: see node-problem.ts. */
export interface NodeProblem {
  /** The keys of the first few distinct tasks that failed. */
  readonly failedTasks: readonly string[];
  /** Whether the most recent of the failed tasks was a process or a container. */
  readonly kind: TaskSpec['work']['kind'];
  /** How many times claims have been paused so far. */
  readonly pauses: number;
  readonly isPaused: boolean;
  /** During a pause, this is when it ends. Afterwards, it is when a node that has no task to try reports healthy. */
  readonly untilMs: MonoMs;
}

export interface PendingRequest {
  readonly purpose: RequestPurpose;
  /** The operation of a request to S3. It is absent for a request to a peer. */
  readonly op?: StoreCall['op'];
  /** The response to assume if the host never delivers one: an error for S3, or null for a peer. */
  readonly timeoutResponse: StoreOutcome | null;
  /** Lease writes have no callback. worker.ts passes their responses to holding.ts, which avoids an import cycle. */
  readonly onResponse: ((response: StoreOutcome | PeerMessage | null, sentMs: MonoMs) => void) | undefined;
  readonly sentMs: MonoMs;
  readonly expiresMs: MonoMs;
}

/** Labels a request, so that the worker can tell which of its requests are in flight. */
export interface RequestPurpose {
  readonly kind:
    | 'poll'
    | 'read-spec'
    | 'read-lease'
    | 'read-gates'
    | 'read-submitted'
    | 'write-lease'
    | 'report-running'
    | 'archive'
    | 'orphan'
    | 'probe'
    | 'other';
  /** The key of the queued task that is being read. */
  readonly taskKey?: string;
  /** The task on whose behalf the request was sent. The response is ignored if that task has since left the node. */
  readonly owner?: Pick<OwnedTask, 'key'>;
}

export interface Reservation {
  readonly spec: TaskSpec;
  /** The indexes of the GPUs that are set aside for the task. */
  readonly devices: readonly number[];
  readonly senderId: string;
  readonly expiresMs: MonoMs;
  /** When the last offer arrived. */
  readonly offeredMs: MonoMs;
}

/** See drain/prepare-receiver.ts. */
export interface Preparation {
  /** The ID in the effects and in the event of this preparation. */
  readonly id: number;
  readonly spec: TaskSpec;
  status: 'waiting' | 'running' | 'prepared' | 'failed';
  expiresMs: MonoMs;
  /** When a failed preparation may start again. It is present from a failure of the package index until another outcome. */
  retryMs?: MonoMs | undefined;
}

interface TransferredLease {
  readonly lease: Lease;
  readonly etag: string;
  readonly receiverId: string;
}

/** What this node still has to tell the gates: see queue/gates.ts. */
export interface GateUpdates {
  /** The endings that the gates have yet to learn, by task key. */
  readonly endings: Map<string, Ending & { readonly mayBeInGate: boolean }>;
  isRunning: boolean;
  /** When the last pass started, or null before the first one. */
  startedMs: MonoMs | null;
  /** The earliest start of the next pass. */
  nextMs: MonoMs;
  /** True if the last pass found that the cluster has no gates. */
  foundNoGates: boolean;
  /** How many passes in a row have failed. */
  failures: number;
}

/** The finished tasks that this node still has to archive: see archive.ts. */
interface Archive {
  items: ArchiveItem[];
  /** The sequence number in the key of the next journal. */
  nextJournal: number;
}

/** The steps of archiving, named after the objects that they write (the first two) or delete (the others). */
export type ArchiveStage = 'failed' | 'journal' | 'open' | 'checkpoints' | 'lease';

export interface ArchiveItem {
  readonly taskKey: string;
  /** The record for the journal. It is null for an orphaned lease, where only leftover objects must be deleted. */
  readonly record: TaskRecord | null;
  /** True if only a gate has the task's spec. The gate learns of the end once the record is in a journal. */
  readonly isOnlyInGate?: boolean;
  /** The key prefixes of the checkpoints that have yet to be deleted. */
  readonly checkpointPrefixes: string[];
  /** The next step for this task. */
  stage: ArchiveStage;
  dueMs: MonoMs;
  /** The stage of the in-flight request that covers this item, or null if there is no such request. */
  inFlight: ArchiveStage | null;
  /** How many requests for the current stage have failed. */
  failures: number;
}

/** Whether this node asks the cluster for on-demand capacity: see on-demand-request.ts. */
interface OnDemandState {
  /** The policy of each task with a deadline, by task key. Policies learn over time, so tasks cannot share one. */
  readonly policies: Map<string, DeadlinePolicy>;
  nextCheckMs: MonoMs;
  /** What the last check depended on. A change causes another one at once. */
  checkedInputs: string;
  /** The keys of this node's tasks whose deadlines call for On-Demand, and the number of such waiting tasks. */
  urgentHere: ReadonlySet<string>;
  urgentWaiting: number;
  /** True if this node is the watcher, and knows of a waiting task whose deadline is at risk: see queue/at-risk.ts. */
  hasTaskAtRisk?: boolean;
  wish: OnDemandWish | null;
  /** The node publishes its urgent tasks, even if there are none, until the first check after this time. */
  requestedUntilMs: MonoMs;
  isRequested: boolean;
}

/** An execution whose task has left this node, but whose files are still to be uploaded: see drain/rescue.ts. */
export interface Rescue {
  readonly execution: ExecutionId;
  readonly reason: 'interruption' | 'move';
  readonly isLarge: boolean;
  /** The deadline of the upload, or null before its start. */
  untilMs: MonoMs | null;
}

/** The node's list of idle executions in the bucket: see running/idle-reports.ts. */
export interface IdleList {
  /** The text that the bucket has, which is empty if it has no list. It is null after a request that failed. */
  stored: string | null;
  /** This is wall time, which also passes while a laptop sleeps. */
  storedMs: WallMs;
  /** The earliest time of the next request. It is `NEVER` while one is in flight. */
  nextMs: MonoMs;
}
