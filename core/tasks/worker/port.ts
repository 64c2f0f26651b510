/**
 * The interface between a node's worker (`stepWorker` in worker.ts) and its host: the events that the host sends, and
 * the effects that it carries out. The host is the agent in production, and a simulated machine in fault schedules.
 *
 * The worker is the second controller on a node. The first one, core/node, treats it as a workload of kind `tasks`
 * whose in-flight requests are the unfinished tasks.
 */

import type { NodeView } from '../../cloud/calls.ts';
import type { StoreCall, StoreOutcome } from '../../cloud/store-calls.ts';
import type { Address, S3Lack } from '../../gossip/member.ts';
import type { LogFields, LogLevel } from '../../log.ts';
import type { Offer } from '../../sizes/fit.ts';
import type { Catalog } from '../../sizes/node-sizes.ts';
import type { TaskLaunch } from '../../slots/task-launch.ts';
import type { OnDemandWish } from '../../spec/on-demand.ts';
import type { MonoMs, WallMs } from '../../time.ts';
import type { CopiedLease } from '../continuation/carried.ts';
import type { ChangedFiles, SaveProblem } from '../queue/checkpoints/slow-save.ts';
import type { FilesAtRisk } from '../queue/files/at-risk.ts';
import type { PathList } from '../queue/files/path-list.ts';
import type { ResultFile } from '../queue/reports/result-file.ts';
import type { StartTimes } from '../queue/reports/start-times.ts';
import type { Findings } from '../queue/reports/tail-facts.ts';
import type { CheckpointRef, Lease, TaskSpec, Usage } from '../queue/task.ts';
import type { ActivitySample } from './running/activity.ts';

export type WorkerEvent =
  /** The state's `wakeMs` has been reached. */
  | { readonly type: 'tick' }
  /** Starts the worker. The node's controller sends this once. */
  | { readonly type: 'start' }
  /** The worker must stop all tasks within `timeoutMs`. It saves their state if there is time. */
  | { readonly type: 'stop'; readonly timeoutMs: number }
  /**
   * The node is draining. If the deadline is null, the drain lasts until the tasks are settled. Another such event can
   * bring the deadline forward.
   */
  | { readonly type: 'leaving'; readonly deadlineMs: WallMs | null; readonly cause: string }
  /** A cordoned node is waiting to drain and must not take new tasks. The cordon is lifted if it stays after all. */
  | { readonly type: 'cordon'; readonly isCordoned: boolean }
  /** The host sends this after each change of the role. */
  | { readonly type: 'role'; readonly role: WorkerRole }
  /** Lists the other live nodes, including draining ones. The host sends this after each change. */
  | { readonly type: 'peers'; readonly peers: readonly PeerView[] }
  /** A peer announced new tasks: `newestTaskAt` in its gossip record increased to `at`. */
  | { readonly type: 'work-announced'; readonly at?: number }
  /** The bucket's response to the `store` effect with this ID. */
  | { readonly type: 'stored'; readonly id: number; readonly outcome: StoreOutcome }
  /** EC2's response to `describe-node`. The node is null if the call failed, or if EC2 does not know the instance. */
  | { readonly type: 'node-described'; readonly instanceId: string; readonly node: NodeView | null }
  /** EC2's response to `find-nodes`. The host sends nothing if the call failed. */
  | { readonly type: 'nodes-found'; readonly nodes: readonly NodeView[] }
  /** A request from a peer. The worker must soon respond with an `answer` effect on the same connection. */
  | { readonly type: 'asked'; readonly connection: number; readonly from: string; readonly note: PeerMessage }
  /** A peer's response to the `ask` effect with this ID, or null if none arrived in time. */
  | { readonly type: 'answered'; readonly id: number; readonly note: PeerMessage | null }
  /** The outcome of the `prepare-inputs` effect with this ID. `problem` is null if the host has all inputs. */
  | {
      readonly type: 'inputs-prepared';
      readonly id: number;
      readonly problem: string | null;
      /** True if the problem is that the task's packages could not be downloaded. */
      readonly isIndexDown?: boolean;
    }
  /** Before its program starts, a continued task has copied the checkpoint of its source, as its own first one. */
  | ({ readonly type: 'checkpoint-inherited'; readonly checkpoint: CheckpointRef } & ExecutionId)
  /** A carried member has the files of its source. It runs no program, so this takes the place of `task-ended`. */
  | ({ readonly type: 'task-carried'; readonly copy: CopiedLease } & ExecutionId)
  /** The task's program has started. */
  | ({
      readonly type: 'task-started';
      readonly origin?: CheckpointOrigin;
      readonly restart?: Restart;
      readonly start?: StartTimes;
    } & ExecutionId)
  /**
   * The program has ended or could not start. In the second case, `exitCode` is null and `problem` gives the cause.
   * `tail` is the end of the program's output.
   */
  | ({
      readonly type: 'task-ended';
      readonly exitCode: number | null;
      readonly signal: string | null;
      readonly problem: string | null;
      /** True if the node caused the problem, for example with a full disk. By default, the task is blamed. */
      readonly isNodeProblem?: boolean;
      /** True if every further execution would fail in the same way, so that the task gets none. */
      readonly isPermanent?: boolean;
      /** True if the program has failed, but has left a state that is worth saving, although no marker confirms it. */
      readonly hasState?: boolean;
      /** Why the program's last save has got no snapshot. This is absent if it has got one. */
      readonly skippedSave?: string;
      /** True if the program may have left files to keep, apart from its output folder and its checkpoint. */
      readonly hasOtherFiles?: boolean;
      /** True if the program is known to have ended without a signal of the agent, even if a stop had been requested. */
      readonly endedByItself?: boolean;
      /** The program of the command, if the node lacks it. */
      readonly missingProgram?: string | undefined;
      readonly tail: string;
      /** The tail without the task's secrets. By default, it has none. */
      readonly maskedTail?: string;
      /** True if the output is longer than the tail. The full log is then on this node. */
      readonly longLog: boolean;
      readonly resultFile?: ResultFile;
      readonly usage?: Usage;
    } & Findings &
      ExecutionId)
  /** What the running program has used so far. */
  | ({ readonly type: 'task-usage'; readonly usage: Usage } & ExecutionId)
  /** What the setup or the program has done since the last such event. The host sends it at least once a minute. */
  | ({ readonly type: 'task-activity'; readonly sample: ActivitySample } & ExecutionId)
  /** SIGUSR1 reached the programs with these names. */
  | ({ readonly type: 'task-signaled'; readonly names: readonly string[] } & ExecutionId)
  /** A notification reached no handler, so the task will not save its state before SIGTERM. */
  | ({ readonly type: 'task-not-notified'; readonly mayHaveArrived?: true } & ExecutionId)
  /** The program has written into its checkpoint folder, or has a handler for the signals of a drain. */
  | ({ readonly type: 'task-can-save' } & ExecutionId)
  /** What the program has written outside its checkpoint folder so far. */
  | ({ readonly type: 'files-at-risk'; readonly files: FilesAtRisk; readonly bytes: number } & ExecutionId)
  /**
   * The task replaced its checkpoint marker, or has waited for a snapshot, so its folder was consistent. `wasDue` means that
   * the program saves when the node asks, and so has no reason to save again at SIGTERM.
   */
  | ({ readonly type: 'task-marked'; readonly progress: number | null; readonly wasDue?: true } & ExecutionId)
  /**
   * The size of the next upload. The host reports it at least every 10 s while the task runs, and every second during a
   * drain.
   */
  | ({
      readonly type: 'task-size';
      /** How much has changed since the last complete checkpoint. */
      readonly changedBytes: number;
      /** The total size of the checkpoint folder. */
      readonly bytes: number;
    } & ExecutionId)
  /** A save has its snapshot, and starts to read these files. */
  | ({ readonly type: 'save-begun'; readonly seq: number; readonly files: ChangedFiles } & ExecutionId)
  /** The measured combined rate of all concurrent uploads or downloads. */
  | { readonly type: 'bandwidth'; readonly bytesPerSecond: number }
  /** A checkpoint's files and manifest are in S3, but the lease does not refer to them yet. */
  | ({
      readonly type: 'saved';
      readonly checkpoint: SavedCheckpoint;
      /** The computing time up to the last change to the saved files, if the host knows it. */
      readonly stateDoneMs?: number;
      /** How many bytes had to be uploaded because they were not in the bucket yet. */
      readonly sentBytes?: number;
      /** Why the state is that of an older marker. It is absent if the state is the latest. */
      readonly whyOutdated?: string | undefined;
    } & Pick<SaveProblem, 'isRestless'> &
      ExecutionId)
  /** The program has no state that may be saved, as before its first `synkti.checkpoint.save`. */
  | ({ readonly type: 'save-needless' } & ExecutionId)
  /** `isBlocked` is true if the task's folder is the cause, so that only the task can make another save succeed. */
  | ({ readonly type: 'save-failed'; readonly isBlocked?: boolean } & SaveProblem & ExecutionId)
  /** The output folder is in S3. `note` tells the submitter what was left out. */
  | ({
      readonly type: 'output-saved';
      /** The paths of the uploaded files that the task did not write. */
      readonly unchanged?: readonly string[];
      /** The uploaded files that are known to hold credentials. */
      readonly credentials?: PathList | undefined;
      readonly files: number;
      readonly bytes: number;
      /** The number of entries that could not be uploaded. */
      readonly omitted?: number;
      readonly note: string | null;
    } & ExecutionId)
  | ({ readonly type: 'output-failed'; readonly why: string; readonly isNodeProblem: boolean } & ExecutionId)
  /** The host has done what it could for `keep-files`. */
  | ({ readonly type: 'files-kept' } & ExecutionId);

/** Whether a successor that cannot reach a package index has tasks of its own. */
export type IndexOutage = 'idle' | 'busy';

/** An `interruption` leaves results of the output folder behind, and a `move` only other files. */
export type KeepReason = 'done' | 'empty-output' | 'failure' | 'cancel' | 'interruption' | 'move';

export const isAfterSuccess = (reason: KeepReason): boolean => reason === 'done' || reason === 'empty-output';

/** What the host found out about the checkpoint that it restored: see checkpoint-states.ts. */
export interface CheckpointOrigin {
  /** True if the task confirmed this state with its marker. */
  readonly isConfirmed: boolean;
  /** The other state of an unconfirmed checkpoint, or null if it has only one. */
  readonly otherState: CheckpointRef | null;
}

/** The host could not continue the image of a task with `suspend`. */
export interface Restart {
  /** The older image that it continued instead, or null if the task started over. */
  readonly from: CheckpointRef | null;
  /** Whole sentences for the user. */
  readonly reason: string;
}

/** Identifies an execution of a task on this node. */
export interface ExecutionId {
  /** The task key, `id.run`. */
  readonly task: string;
  readonly fencingToken: number;
}

/** A checkpoint as the host reports it. The worker adds the computing time, and the progress if that is missing. */
export type SavedCheckpoint = Omit<CheckpointRef, 'doneMs'>;

/** The worker's part in the sizing of the cluster. */
export interface WorkerRole {
  /** True if this node decides on the size, and therefore needs to know what all tasks need: see survey.ts. */
  readonly surveysDemand: boolean;
  /** True if the nodes differ in size: see by-size.ts. */
  readonly hasMixedSizes: boolean;
  /** On the deciding node, the number of closed slots. Each can be removed only after a new survey. */
  readonly closedSlots?: number;
  /** If one of these capacities would hold all of its tasks, this node is oversized: see oversized.ts. */
  readonly smallerSizes?: readonly Offer[] | undefined;
  /** True while the cluster waits for Spot capacity, because it has no fallback to On-Demand. */
  readonly lacksSpot?: boolean;
  /** This is present if the node is On-Demand only because a task has asked for that. */
  readonly launchedFor?: TaskLaunch | undefined;
  /** Only an On-Demand node is told the sizes of the cluster: see queue/at-risk.ts. */
  readonly catalog?: Catalog | undefined;
  /** Until the node's service has started: how long the node can stay if it never does. See queue/nodes/unserved.ts. */
  readonly unservedLifeMs?: number | undefined;
}

/** What gossip says about another node. */
export interface PeerView {
  readonly id: string;
  readonly address: Address;
  /** True if the peer is draining. */
  readonly leaving: boolean;
  readonly isOnDemand?: boolean;
  /** True if the peer may know of a waiting task whose deadline is at risk: see queue/at-risk.ts. */
  readonly seesTaskAtRisk?: boolean;
  /** True if the peer is not healthy while this node is. Its worker may not be running. */
  readonly isLessHealthy?: boolean;
  /** True if the peer is a newer node in this node's slot, is healthy, and stays: see drain/prepare-sender.ts. */
  readonly isSuccessor?: boolean;
  /** The peer's capacity, if the peer is much cheaper than this node: see oversized.ts. */
  readonly smallerCapacity?: Offer | undefined;
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  /** Present if the peer says that it lacks S3: see outage/access.ts. */
  readonly s3?: S3Lack | undefined;
  /** Digests of the data in the peer's cache: see cached-data.ts. */
  readonly cachedData: readonly string[];
}

export type WorkerEffect =
  /** Sends a request to the bucket. The host must respond with `stored` and the same ID within `timeoutMs`. */
  | { readonly type: 'store'; readonly id: number; readonly call: StoreCall; readonly timeoutMs: number }
  /** Asks EC2 about a node that was lost. The worker waits for `node-described` for at most `timeoutMs`. */
  | { readonly type: 'describe-node'; readonly instanceId: string; readonly timeoutMs: number }
  /** Asks EC2 for the cluster's nodes. `nodes-found` follows if it answers within `timeoutMs`. */
  | { readonly type: 'find-nodes'; readonly timeoutMs: number }
  /** Sends a request to a peer. The host must respond with `answered` and the same ID within `timeoutMs`. */
  | {
      readonly type: 'ask';
      readonly id: number;
      readonly to: Address;
      readonly note: PeerMessage;
      readonly timeoutMs: number;
    }
  /** Responds to the request that a peer sent on this connection. */
  | { readonly type: 'answer'; readonly connection: number; readonly note: PeerMessage }
  /**
   * Downloads the data, restores and verifies the checkpoint, and starts the program. `task-started` or `task-ended`
   * follows.
   */
  | {
      readonly type: 'run-task';
      readonly spec: TaskSpec;
      readonly fencingToken: number;
      readonly restore: CheckpointRef | null;
      /** The indexes of the task's GPUs. They are absent if it needs none, or if the node cannot detect its GPUs. */
      readonly devices?: readonly number[];
    }
  /** Fetches the inputs of a peer's task into the caches: see drain/prepare-receiver.ts. `inputs-prepared` follows. */
  | { readonly type: 'prepare-inputs'; readonly id: number; readonly spec: TaskSpec }
  /** Cancels that preparation, or lets the caches evict its inputs again. */
  | { readonly type: 'release-inputs'; readonly id: number }
  /** Notifies the task of a drain, as `checkpoint.notify` specifies. `task-not-notified` follows if that fails. */
  | ({ readonly type: 'notify-task'; readonly deadlineMs: WallMs } & ExecutionId)
  /**
   * Sends SIGTERM now and SIGKILL after the timeout. Repeating it only shortens the timeout. `task-ended` follows. With
   * `suspends`, the host writes an image for the final save in place of sending SIGTERM.
   */
  | ({ readonly type: 'stop-task'; readonly timeoutMs: number; readonly suspends?: true } & ExecutionId)
  /**
   * Uploads the checkpoint folder: new contents first, then the manifest. `saved` or `save-failed` follows by `byMs`.
   * If the task uses checkpoint markers, the upload contains the state at the latest marker. After `task-ended`, it
   * contains the final state, and after `save-output` it does so even without a marker.
   */
  | ({ readonly type: 'save-task'; readonly seq: number; readonly byMs: MonoMs } & ExecutionId)
  /**
   * Allows the host to delete the contents that neither the checkpoints in `keep` nor later ones use. It must not do so
   * during a save, and never deletes those of a later holder. chunks/ledger.ts has the rules.
   */
  | ({ readonly type: 'prune'; readonly keep: readonly CheckpointRef[] } & ExecutionId)
  /** Uploads the output folder under this prefix. `output-saved` or `output-failed` follows. */
  | ({ readonly type: 'save-output'; readonly prefix: string } & ExecutionId)
  /**
   * Uploads the files that the program has left until `byMs`, and then their summary (queue/files/kept-files.ts). Repeating it
   * only brings the deadline forward. `files-kept` follows.
   */
  | ({
      readonly type: 'keep-files';
      readonly reason: KeepReason;
      readonly byMs: MonoMs;
      /** The summary names this checkpoint, which no lease does. */
      readonly checkpoint?: CheckpointRef;
    } & ExecutionId)
  /** Adds a line to the log of an execution. Few lines belong there: see queue/reports/notes.ts. */
  | ({ readonly type: 'note-task'; readonly text: string } & ExecutionId)
  /** Adds to the notes of an execution. */
  | ({ readonly type: 'add-note'; readonly text: string } & ExecutionId)
  /** Uploads the full log of an execution to this key. */
  | ({ readonly type: 'save-task-log'; readonly key: string } & ExecutionId)
  /** Deletes the task's working folder. */
  | ({ readonly type: 'drop-task' } & ExecutionId)
  /** Updates the worker's part of this node's gossip record. */
  | {
      readonly type: 'publish';
      readonly freeMemoryMiB: number;
      readonly freeGpuMemoryMiB: number;
      readonly cachedData: readonly string[];
      /** The value for `newestTaskAt` in gossip, in seconds since the epoch. It never decreases. */
      readonly work: number;
      /** These two say what the tasks want of new nodes: see on-demand-request.ts, and `Publication` in node/port.ts. */
      readonly urgentTasks?: number | undefined;
      readonly onDemandWish?: OnDemandWish | null;
      /** True if this node lacks S3: see outage/access.ts. */
      readonly lacksS3: boolean;
      /** The number of tasks that would lose their work in a drain: see queue/nodes/movable.ts. */
      readonly immovableTasks: number;
      /** The keys of those tasks. */
      readonly immovableKeys: readonly string[];
      /** The number of tasks whose inputs a successor has yet to fetch: see drain/prepare-sender.ts. */
      readonly unpreparedTasks: number;
      /** Present while the successor cannot download the packages of a task. */
      readonly indexOutage?: IndexOutage | undefined;
    }
  /** Reports a change in whether this node can run tasks: see node-problem.ts. */
  | { readonly type: 'health'; readonly health: 'healthy' | 'unhealthy' }
  | { readonly type: 'log'; readonly level: LogLevel; readonly code: string; readonly fields: LogFields }
  /** Follows `stop` once all tasks are settled, or when the timeout has passed. */
  | { readonly type: 'stopped' };

/**
 * A message between two workers during a handoff (handoff.ts). It travels over the encrypted gossip streams, as JSON
 * that note.ts validates. These are the requests and their responses:
 *
 *     prepare    preparing,         Before a handoff, the sender asks its successor to fetch the inputs of a task, and
 *                prepared, refuse   to keep them.
 *     offer      accept, refuse     The sender asks the receiver to reserve resources for a task.
 *     release    ok                 The sender no longer needs the reservation.
 *     take       taking, refuse     The sender asks the receiver to start the task from its last checkpoint.
 *     running    yours, keep, ok    The receiver asks for the lease. `yours` carries it, `keep` means that the sender
 *                                   continues the task itself, and `ok` means that the receiver must check the bucket.
 *     yours      ok                 The sender delivers the lease without having been asked.
 */
export type PeerMessage =
  | {
      readonly type: 'offer';
      readonly spec: TaskSpec;
      /** The size of the task's checkpoint. */
      readonly stateMiB: number;
      /** How long the receiver should keep the reservation. */
      readonly keepMs: number;
      /** For a task with `suspend`, the fingerprint of the sender's CPU. */
      readonly cpu?: string;
    }
  | { readonly type: 'prepare'; readonly spec: TaskSpec }
  | { readonly type: 'preparing' | 'prepared'; readonly task: string }
  | { readonly type: 'accept'; readonly task: string }
  | { readonly type: 'refuse'; readonly task: string; readonly reason: string }
  | {
      readonly type: 'take';
      readonly task: string;
      readonly fencingToken: number;
      readonly checkpoint: CheckpointRef | null;
    }
  | { readonly type: 'taking'; readonly task: string }
  | { readonly type: 'running'; readonly task: string }
  | { readonly type: 'yours'; readonly task: string; readonly lease: Lease; readonly etag: string }
  | { readonly type: 'keep'; readonly task: string }
  | { readonly type: 'release'; readonly task: string }
  | { readonly type: 'ok' };

/**
 * The local cluster sends this signal to its agent after a submission, in place of a peer's `work-announced`. A process
 * ignores it by default, so it does no harm to an agent that is still starting.
 */
export const NEW_WORK_SIGNAL = 'SIGURG';
