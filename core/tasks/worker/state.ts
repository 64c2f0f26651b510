import type { DeadlinePolicy } from '../../deadline/policy.js';
import type { Device } from '../../gpus.js';
import type { TasksWorkload } from '../../spec/spec.js';
import type { Context, MonoMs } from '../../time.js';
import type { ArrayPart } from '../queue/arrays.js';
import type { ArrayEntry, OpenEntry } from '../queue/keys.js';
import type { CheckpointRef, Lease, OutputRef, TaskRecord, TaskSpec } from '../queue/task.js';
import type { Note, OriginFacts, PeerView, StoreOutcome, WorkerEffect } from './port.js';
import type { WorkerTimings } from './timings.js';

export interface WorkerIdentity {
  /** The EC2 instance ID. */
  readonly id: string;
  readonly instanceType: string;
  readonly zone: string;
  readonly lifecycle: 'spot' | 'on-demand';
}

/** The memory that tasks can use, in MiB. */
export interface Room {
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
  /** The GPUs, with the memory that is free on each. Absent or empty: the node has none, or does not know them. */
  readonly devices?: readonly Device[];
}

/** Returns null if a task can start now beside the running ones, or the reason why not. */
export type Admission = (spec: TaskSpec, running: readonly TaskSpec[]) => string | null;

export interface WorkerOptions {
  readonly identity: WorkerIdentity;
  readonly workload: TasksWorkload;
  readonly room: Room;
  readonly preset: 'lan' | 'local';
  /** Digests of data that an earlier agent process cached. Default: none. */
  readonly cachedData?: readonly string[];
  /** Absent: every task that fits can start. */
  readonly admit?: Admission;
}

/**
 * - waiting: not started yet
 * - running: polls the queue and runs tasks
 * - stopping: ends all tasks
 * - stopped: runs no task and holds no lease
 */
type WorkerPhase = 'waiting' | 'running' | 'stopping' | 'stopped';

/** The state of a node's worker. `stepWorker` owns and changes it. Each step starts with its own time and randomness. */
export interface WorkerState extends Context {
  /** When the next step is due at the latest. */
  wakeMs: MonoMs;
  /** Adds an effect to those of the current step. */
  readonly emit: (effect: WorkerEffect) => void;
  readonly options: WorkerOptions;
  readonly timings: WorkerTimings;
  /** The prefix of all nonces of this process. It must differ between two processes on a node. */
  readonly life: string;
  phase: WorkerPhase;
  /** Set when this node drains or stops. */
  leaving: Leaving | null;
  /** True while the node waits to drain until its tasks without checkpoints have ended. It then claims nothing. */
  isCordoned: boolean;
  peers: readonly PeerView[];
  /** Tasks that this node claims, runs, receives, or ends, by task key. */
  readonly held: Map<string, Held>;
  /** Room that is reserved for tasks of draining peers, by task key. */
  readonly reserved: Map<string, Reservation>;
  /** The latest leases that this node transferred, for receivers that ask again. */
  readonly transferred: Map<string, Transferred>;
  readonly queue: Queue;
  readonly archive: Archive;
  readonly onDemandRequested: OnDemandRequestState;
  /** Null: the last task could start. */
  nodeProblem: NodeProblem | null;
  /** Digests of the cached data. */
  cachedData: readonly string[];
  /** The submission time of the newest known task, in seconds. */
  work: number;
  published: { readonly text: string; readonly atMs: MonoMs } | null;
  /** The measured upload rate in bytes/s. Null: not measured yet. */
  bytesPerSecond: number | null;
  readonly calls: Map<number, OpenCall>;
  nextId: number;
  nextNonce: number;
  readonly counters: WorkerCounters;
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

/** Problems of this node that prevented the start of tasks: see node-problem.ts. */
interface NodeProblem {
  /** The first tasks that failed in a row, by task key. */
  readonly tasks: readonly string[];
  readonly kind: TaskSpec['work']['kind'];
  readonly pauses: number;
  readonly isPaused: boolean;
  /** The end of the pause. After it: when the node is healthy again, unless it tries a task. */
  readonly untilMs: MonoMs;
}

export interface Leaving {
  /** When the drain started, or when a notice gave it a deadline. The times of stop-times.ts count from here. */
  readonly sinceMs: MonoMs;
  readonly deadlineMs: MonoMs;
  /** The time reserved before the deadline for the last writes. */
  readonly settleMs: number;
  /** When to update the plan. */
  planDueMs: MonoMs;
}

export interface OpenCall {
  readonly purpose: Purpose;
  /** The result if there is no response: null for a request to a peer. */
  readonly silence: StoreOutcome | null;
  readonly onAnswer: ((answer: StoreOutcome | Note | null, sentMs: MonoMs) => void) | undefined;
  readonly sentMs: MonoMs;
  readonly expiresMs: MonoMs;
}

export interface Purpose {
  readonly for: 'poll' | 'spec' | 'lease' | 'archive' | 'orphan' | 'register' | 'running' | 'other';
  readonly task?: string;
  /** The response is ignored if this execution has left the node. */
  readonly held?: Held;
}

/** The queue as this node knows it. */
export interface Queue {
  entries: readonly OpenEntry[];
  /** Tasks that this node can claim, in order, with the time when this knowledge expires. */
  turn: Turn[];
  readonly leases: Map<string, SeenLease>;
  readonly specs: Map<string, SeenSpec>;
  /** The parts of arrays that the last poll read, by key. */
  parts: Map<string, SeenPart>;
  /**
   * Since when each task has been claimable in all polls, and when it was first seen as the first one of a node. Null: it
   * was not.
   */
  claimableSince: Map<string, { readonly sinceMs: MonoMs; readonly firstMs: MonoMs | null }>;
  /** Since when no task is assigned to this node. Null: one is. */
  idleSinceMs: MonoMs | null;
  /** Leases without an open object, with the first and the last poll that showed them. */
  orphans: Map<string, { readonly sinceMs: MonoMs; readonly seenMs: MonoMs }>;
  /** The start time of the last complete poll. Null: there was none. */
  seenMs: MonoMs | null;
  /** When that poll ended. A poll of a long queue can take longer than its result is used. */
  polledMs: MonoMs;
  /** Whether the last poll listed all open tasks. */
  isWhole: boolean;
  /** The tasks of arrays that the last poll listed but did not read. Some of them may have ended. */
  unread: number;
  /** The number of pages of open tasks that a poll lists, and the claims before the last one. */
  pages: number;
  claims: number;
  poll: QueuePoll | null;
  dueMs: MonoMs;
  fruitless: number;
  /** When the next poll must list the leases even if no task is open. */
  leaseListDueMs: MonoMs;
  /** Whether a change may allow a claim. */
  changed: boolean;
  /** When to select tasks again, because a backoff or a waiting time ends. */
  chooseDueMs: MonoMs;
}

export interface Turn {
  readonly entry: OpenEntry;
  readonly untilMs: MonoMs;
  /** Whether the node reserves room for the task if it does not fit. */
  readonly keeps: boolean;
}

export interface QueuePoll {
  stage: 'open' | 'parts' | 'leases';
  /** The listed parts of arrays. Only the first ones are read. */
  readonly parts: (ArrayEntry & { readonly etag: string })[];
  readonly sentMs: MonoMs;
  readonly includeLeases: boolean;
  readonly open: OpenEntry[];
  /** Whether the poll listed all open tasks. */
  isWhole: boolean;
  unread: number;
  readonly leases: Map<string, SeenLease>;
  after: string | null;
  pages: number;
  retryMs: MonoMs;
  tries: number;
  requests: number;
}

/** A lease as a listing or a read showed it. Its current age is at least `ageMs` plus the time since then. */
export interface SeenLease {
  readonly etag: string;
  readonly ageMs: number;
  readonly seenMs: MonoMs;
  /** Null: not read yet. `bad`: the object is not a valid lease. */
  readonly lease: Lease | null | 'bad';
  /** The lease's length suggests that it is free, so it is worth a read. */
  readonly free?: boolean;
}

interface SeenPart {
  readonly etag: string;
  readonly seenMs: MonoMs;
  /** Null: the object is not valid. */
  readonly part: ArrayPart | null;
}

export interface SeenSpec {
  /** Null: the object is not a valid task. */
  readonly spec: TaskSpec | null;
  /** When the request that returned it was sent. */
  readonly seenMs: MonoMs;
}

/** A lease that this node holds or tries to get. */
export interface Register {
  /** This node's last known version of the lease in S3. */
  lease: Lease | null;
  etag: string | null;
  /** When the lease expires for this node. */
  endMs: MonoMs;
  write: Write | null;
  /** Set if another node changed the lease, with the found version. */
  lost: { readonly lease: Lease | null; readonly etag: string | null } | null;
}

/** A write in progress. It is repeated without changes until its result is known: see register.ts. */
export interface Write {
  readonly next: Lease;
  readonly etag: string | null;
  readonly why: WriteReason;
  readonly firstSentMs: MonoMs;
  stage: 'put' | 'check';
  /** When to send it again. {@link NEVER}: a request is open. */
  dueMs: MonoMs;
  tries: number;
}

export type WriteReason = 'claim' | 'renew' | 'commit' | 'done' | 'failed' | 'free' | 'give';

export interface Held {
  readonly key: string;
  readonly spec: TaskSpec;
  readonly fencingToken: number;
  /** The indexes of the GPUs that the task may use. */
  readonly devices: readonly number[];
  /** When the last request that showed the open object was sent. */
  openSeenMs: MonoMs;
  /** Null: this node claimed the task itself. */
  readonly received: Receipt | null;
  /** The next check that the open object exists. The task must not run before. Null: none is necessary. */
  verification: { dueMs: MonoMs; tries: number } | null;
  readonly register: Register;
  program: 'none' | 'starting' | 'running' | 'ended';
  startedMs: MonoMs | null;
  /** The checkpoint that the program started from, or null if it started from the beginning. */
  restored: CheckpointRef | null;
  /** Null until the program runs, and if it started from the beginning. */
  origin: OriginFacts | null;
  ended: Ended | null;
  stop: StopReason | null;
  /** When the task was notified of the drain, and whether a handler may have received that. Null: it was not. */
  notification: { readonly atMs: MonoMs; readonly isDelivered: boolean } | null;
  /** When the program received SIGTERM, and when SIGKILL follows. Null: it has received no SIGTERM. */
  termination: { readonly atMs: MonoMs; readonly killMs: MonoMs } | null;
  /** The upload of the output folder, or null if it has not started. */
  output: 'uploading' | 'failed' | OutputRef | null;
  readonly saves: Saves;
  evacuation: {
    readonly kind: 'finish' | 'full' | 'partial' | 'restart';
    readonly startMs: MonoMs;
    readonly stopByMs: MonoMs;
  } | null;
  handoff: Handoff;
}

/** Why the worker stopped a program. Then its exit code does not show whether the task failed. */
export type StopReason = 'leaving' | 'lost' | 'kept' | 'time-limit';

export interface Ended {
  readonly atMs: MonoMs;
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly problem: string | null;
  readonly isNodeProblem: boolean;
  readonly tail: string;
  readonly longLog: boolean;
}

/** The upload of a checkpoint. */
export interface Sending {
  readonly seq: number;
  readonly startedMs: MonoMs;
  /** The time of the saved state, as far as the worker knows it. */
  readonly pointMs: MonoMs;
  readonly byMs: MonoMs;
  /** True if the program has ended. */
  readonly last: boolean;
}

export interface Saves {
  nextSeq: number;
  dueMs: MonoMs;
  sending: Sending | null;
  /** A complete checkpoint in S3 that the lease does not refer to yet. */
  uncommitted: CheckpointRef | null;
  /** The checkpoint before the one in the lease. It is kept, too. */
  previous: CheckpointRef | null;
  markerMs: MonoMs | null;
  markerSaved: boolean;
  progress: number | null;
  sentMs: MonoMs | null;
  /** When the last save failed. */
  failedMs: MonoMs | null;
  /** Why saves fail. Null after a successful one. */
  problem: string | null;
  size: { readonly bytes: number; readonly changedBytes: number } | null;
  /** True once this execution has saved a state that differs from the one that it started from. */
  hasNewState: boolean;
  /** The bytes that the last save uploaded, as an estimate for the next one. Null: there was no save on this node. */
  sentBytes: number | null;
  /** Whether the task's final state is saved or cannot be saved. */
  lastDone: boolean;
}

/** The sender's side of a handoff: see handoff.ts. */
interface Handoff {
  stage: 'none' | 'offered' | 'accepted' | 'taking' | 'waiting';
  peer: string | null;
  untilMs: MonoMs;
  readonly refusedBy: Set<string>;
  /** The receiver's open request for the lease. */
  connection: number | null;
}

/** The receiver's side of a handoff: see receive.ts. */
export interface Receipt {
  readonly from: string;
  readonly sinceMs: MonoMs;
  /** Whether the sender received `running`. */
  reported: boolean;
  pollMs: MonoMs;
  asking: boolean;
  /** The lease as last read, and since when it is unchanged. */
  seen: { readonly etag: string; readonly sinceMs: MonoMs } | null;
}

export interface Reservation {
  readonly spec: TaskSpec;
  readonly devices: readonly number[];
  readonly from: string;
  readonly untilMs: MonoMs;
}

interface Transferred {
  readonly lease: Lease;
  readonly etag: string;
  readonly peer: string;
}

/** Completed tasks that must be archived: see archive.ts. */
interface Archive {
  readonly items: ArchiveItem[];
  nextJournal: number;
}

export interface ArchiveItem {
  readonly task: string;
  /** Null: a journal already has the record, and only other objects are left. */
  readonly record: TaskRecord | null;
  /** The prefixes of the checkpoints that must be deleted. */
  readonly prefixes: string[];
  stage: 'failed' | 'journal' | 'open' | 'checkpoints' | 'lease';
  dueMs: MonoMs;
  /** The stage of the open request that contains this item. Null: there is none. */
  sentWith: ArchiveItem['stage'] | null;
  tries: number;
}

interface OnDemandRequestState {
  /** One policy per task with a deadline, because policies learn. */
  readonly policies: Map<string, DeadlinePolicy>;
  dueMs: MonoMs;
  untilMs: MonoMs;
  on: boolean;
}
