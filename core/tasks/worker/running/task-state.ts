/** The state that the worker keeps for each task on this node. holding.ts describes the life cycle of such a task. */

import type { WritePermission } from '../../../access.ts';
import type { MonoMs } from '../../../time.ts';
import type { CopiedLease } from '../../continuation/carried.ts';
import type { ChangedFiles } from '../../queue/checkpoints/slow-save.ts';
import type { FilesAtRisk } from '../../queue/files/at-risk.ts';
import type { SavedCheckpoints } from '../../queue/reports/attempt-extras.ts';
import type { Quotable } from '../../queue/reports/excerpt.ts';
import type { IdleKind, Idleness } from '../../queue/reports/idleness.ts';
import type { ResultFile } from '../../queue/reports/result-file.ts';
import type { StartTimes } from '../../queue/reports/start-times.ts';
import type { Findings } from '../../queue/reports/tail-facts.ts';
import type { CheckpointRef, Lease, OutputRef, TaskSpec, Usage } from '../../queue/task.ts';
import type { CheckpointOrigin, IndexOutage, KeepReason } from '../port.ts';
import type { Activity } from './activity.ts';

/**
 * One execution of a task on this node, from the claim or handoff until the node lets go of the task. ../access.ts limits
 * which of its parts each function may change.
 */
export interface OwnedTask extends ChangingFields, WritePermission<keyof ChangingFields> {
  /** The task key, `id.run`. */
  readonly key: string;
  readonly spec: TaskSpec;
  /** The fencing token of this execution. The lease carries it once this node has become the holder. */
  readonly fencingToken: number;
  /** The indexes of the GPUs that the task may use. */
  readonly devices: readonly number[];
  /** When this node claimed or received the task. */
  readonly addedMs: MonoMs;
}

type ChangingFields = LeaseFields & DeadlineFields & ProgramFields & OutputFields & SaveFields & DrainFields;

/** The fields of each part of a task. */
export interface TaskParts {
  lease: LeaseFields;
  deadline: DeadlineFields;
  program: ProgramFields;
  output: OutputFields;
  saves: SaveFields;
  drain: DrainFields;
}

interface LeaseFields {
  readonly leaseState: LeaseState;
  /** When this node sent the most recent request that showed the task's open object. */
  openSeenMs: MonoMs;
  /** The check that the task is still open, which must pass before it runs (claim.ts), or null if none is needed. */
  openCheck: OpenCheck | null;
}

interface DeadlineFields {
  /** True once a note has said that the task will miss its deadline. */
  isKnownLate?: true;
  /** True if this node is On-Demand, and the task's deadline has left no time for Spot. */
  isAtRisk?: boolean;
}

interface ProgramFields {
  program: ProgramStatus;
  /** When the program started running, or null if it has not. */
  startedMs: MonoMs | null;
  /** The times in which the program ran without its lease because of an outage of S3 (outlast.ts), oldest first. */
  readonly waits: OutageWait[];
  /** The checkpoint that the program resumed from, or null if it started from scratch. */
  restoredFrom: CheckpointRef | null;
  /** The computing time in that checkpoint, if this execution has copied it, or has given up inherited work for it. */
  inheritedMs?: number;
  /** A carried member ends with these fields of its source's lease. */
  copy?: CopiedLease;
  /** What the host found out about that checkpoint. It is null until the program runs, and if nothing was restored. */
  origin: CheckpointOrigin | null;
  /** Why this execution of a task with `suspend` gave up an image. Each write of the lease records it. */
  restartReason?: string;
  /** The image that the program should have continued, if it started from an older one or from scratch instead. */
  abandonedImage?: CheckpointRef | null;
  /** How the program ended, or null if it has not. */
  exit: ProgramExit | null;
  /** What the program has used. It is absent until the host reports it, and each write of the lease records it. */
  usage?: Usage;
  /** Where the time before the program's start went. Each write of the lease records it. */
  start?: StartTimes;
  /** Whether the task may hang. It is absent until the host's first sample. */
  idle?: IdleWatch;
  /** What the program has written outside its checkpoint folder. Each write of the lease records the names. */
  atRisk?: { readonly files: FilesAtRisk; readonly bytes: number };
  /** Why the worker stopped the program or decided not to start it, or null if it has done neither. */
  stopReason: StopReason | null;
  /**
   * When the program was notified of a drain, or null if it was not. The notification counts as delivered unless the
   * host reports that no handler accepted it. It may have arrived all the same, such as a POST that got an error.
   */
  notification: { readonly atMs: MonoMs; readonly isDelivered: boolean; readonly mayHaveArrived?: boolean } | null;
  /** The names of the programs that got SIGUSR1, if any did. Each write of the lease records them. */
  signaled?: string;
  /** When the program was sent SIGTERM and when SIGKILL follows, or null if no SIGTERM was sent. */
  termination: { readonly atMs: MonoMs; readonly killMs: MonoMs } | null;
}

interface OutputFields {
  /** The progress or result of uploading the output folder, or null if the upload has not started. */
  output: 'uploading' | 'failed' | OutputRef | null;
  /** The deadline for uploading the files that the program left (keep-files.ts). It is absent until that starts. */
  keepUntilMs?: MonoMs | 'over';
  keepReason?: KeepReason;
}

interface SaveFields {
  readonly saves: SaveState;
  /** When this execution has saved checkpoints. It is absent until the first, and each write of the lease records it. */
  checkpoints?: SavedCheckpoints;
  /** True once the program has saved, or has a signal handler. Each write of the lease records it. */
  canSave?: true;
}

interface DrainFields {
  /** What the current drain plans to do with this task, or null if there is no plan for it. */
  evacuation: TaskEvacuation | null;
  /** The handoff that brought the task to this node, or null if this node claimed it from the queue. */
  readonly incoming: IncomingHandoff | null;
  readonly outgoing: OutgoingHandoff;
  /** This is present once the node has asked a successor to prepare for the task. */
  preparation?: OutgoingPreparation;
}

/** The status is `none` until the worker asks the host to run the program. */
export type ProgramStatus = 'none' | 'starting' | 'running' | 'ended';

/** What the worker knows about the activity of one execution: see idle-reports.ts. */
export interface IdleWatch {
  activity: Activity;
  /** The current warning, or null if there is none. */
  idleness: Idleness | null;
  /** How many warnings of each kind the execution has had. */
  readonly warnings: Partial<Record<IdleKind, number>>;
  /** When to send the report of the current warning. It is `NEVER` if none is due. */
  reportDueMs: MonoMs;
}

export interface OutageWait {
  readonly fromMs: MonoMs;
  /** It is `NEVER` while the wait lasts. */
  untilMs: MonoMs;
}

export interface OpenCheck {
  /** When to read the open object. It is `NEVER` before the claim has succeeded, and while a read is in flight. */
  dueMs: MonoMs;
  failures: number;
}

/** What this node knows about the lease of one of its tasks. lease-writes.ts keeps it in step with S3. */
export interface LeaseState {
  /** The last version that this node wrote or that a peer wrote for it, or null if there has been none yet. */
  lease: Lease | null;
  /** The ETag on which the next write is conditional. If it is null, that write must create the object. */
  etag: string | null;
  /** When the lease expires on this node's clock. This is never later than other nodes would see it expire. */
  expiresMs: MonoMs;
  pendingWrite: LeaseWrite | null;
  /** What S3 held when this node learned that the lease is no longer its own, or null if that has not happened. */
  lost: LostLease | null;
}

export interface LostLease {
  /** The lease that was found, or null if the object is missing, invalid, or was not read. */
  readonly lease: Lease | null;
  /** Its ETag. It is null if the object is missing, and `UNKNOWN_ETAG` if it was not read. */
  readonly etag: string | null;
}

/** A conditional write of a lease. It is retried unchanged until its result is known. */
export interface LeaseWrite {
  readonly next: Lease;
  /** The ETag that the object must have, or null if the object must not exist. */
  readonly expectedEtag: string | null;
  readonly reason: WriteReason;
  /** When the first attempt was sent. If the write succeeds, the lease's duration counts from here. */
  readonly firstSentMs: MonoMs;
  /** Whether the current request writes the lease, or reads it back to learn whether the write took effect. */
  stage: 'put' | 'read-back';
  /** When to send the next request. It is `NEVER` while a request is in flight. */
  dueMs: MonoMs;
  retries: number;
}

/**
 * The purpose of a lease write. These words appear in the log.
 *
 * - claim: become the holder.
 * - renew: extend the lease.
 * - commit: record a new checkpoint, which also extends the lease.
 * - done, failed: record the task's final result.
 * - free: return the task to the queue.
 * - give: transfer the lease to the receiver of a handoff.
 */
export type WriteReason = 'claim' | 'renew' | 'commit' | 'done' | 'failed' | 'free' | 'give';

/**
 * Why the worker stopped a program. The exit code of a stopped program does not tell whether the task succeeded.
 * `kept-by-sender` means that the other node called off a handoff and continues to run the task itself.
 */
export type StopReason = 'drain' | 'lease-lost' | 'kept-by-sender' | 'time-limit';

export interface ProgramExit {
  readonly atMs: MonoMs;
  readonly exitCode: number | null;
  readonly signal: string | null;
  /** What went wrong outside the program, such as a failed start or upload, or null if nothing did. */
  readonly problem: string | null;
  readonly findings?: Findings;
  /** The program of the command, if the node lacks it. */
  readonly missingProgram?: string;
  /** True if this node caused the problem. It then does not count against the task's retries. */
  readonly isNodeProblem: boolean;
  /** True if every further execution would fail in the same way. */
  readonly isPermanent?: boolean;
  /** True if the program has failed, but has left a state that is worth saving, although no marker confirms it. */
  readonly hasState?: boolean;
  /** Why the program's last save has got no snapshot. This is absent if it has got one. */
  readonly skippedSave?: string;
  /** True if the program may have left files to keep, apart from its output folder and its checkpoint. */
  readonly hasOtherFiles?: boolean;
  /** True if the program failed so close to an outage of S3 that this may be the cause. That uses no retry either. */
  readonly followsOutage?: boolean;
  /** The end of the program's output. */
  readonly tail: string;
  /** The tail as the program has left it, with its excerpt. */
  readonly printed: Quotable;
  /** True if the output is longer than the tail. */
  readonly hasLongLog: boolean;
  readonly resultFile?: ResultFile;
}

/** The checkpoints of one execution: see saves.ts. */
export interface SaveState {
  nextSeq: number;
  /** When the next regular save is due. */
  dueMs: MonoMs;
  /** The upload in progress, or null if there is none. */
  upload: CheckpointUpload | null;
  /** A complete checkpoint in S3 that the lease does not refer to yet. */
  uncommitted: CheckpointRef | null;
  /** The checkpoint that the next commit will replace. That commit keeps it, since a receiver may be restoring it. */
  lastCommitted: CheckpointRef | null;
  /** When the program last replaced its checkpoint marker, or null if it has not done so in this execution. */
  markerMs: MonoMs | null;
  /** True if that marker has answered `synkti.checkpoint.due`. */
  wasDue?: true | undefined;
  /** True if an upload has started since the last marker and has not failed. */
  isMarkerSaved: boolean;
  /** The completed share of the work, from 0 to 1, or null if the task has not reported it. */
  progress: number | null;
  lastStartedMs: MonoMs | null;
  lastFailedMs: MonoMs | null;
  /** When the last successful save began, or null if there has been none. */
  lastSavedMs: MonoMs | null;
  /** Since when the folder has had unsaved changes, or null if it has none. */
  changedSinceMs: MonoMs | null;
  /** When to send the report of a missed interval (unsaved.ts). It is null until then, and `NEVER` once it is sent. */
  reportDueMs: MonoMs | null;
  /** Why the last save failed, or null if it did not. Renewals copy this into the lease, where users can see it. */
  problem: string | null;
  /** The size of the checkpoint folder and of its unsaved changes, or null until the host has measured them. */
  size: { readonly bytes: number; readonly changedBytes: number } | null;
  /** True once this execution has saved a state that differs from the one it started from. */
  hasNewState: boolean;
  /** True once the node has checked whether this execution has started from the last save of the previous one. */
  isStartChecked?: true;
  /** How many bytes the last save uploaded, or null if that is unknown. It serves as an estimate for the next save. */
  lastUploadedBytes: number | null;
  /** True once the save after the program's exit has succeeded, or has failed for the last time. */
  isFinalSaveOver: boolean;
}

export interface CheckpointUpload {
  /** The files that it has to read. They are known once the host has its snapshot. */
  files?: ChangedFiles;
  readonly seq: number;
  readonly startedMs: MonoMs;
  /** The moment that the saved state represents, as far as the worker can tell. */
  readonly snapshotMs: MonoMs;
  readonly deadlineMs: MonoMs;
  /** True if the program has exited, so that this is its final state. */
  readonly isFinal: boolean;
}

/** A decision of `planEvacuation` in core/placement/evacuate.ts, with its times on this node's clock. */
export interface TaskEvacuation {
  readonly kind: 'finish' | 'full' | 'partial' | 'restart';
  readonly startMs: MonoMs;
  readonly stopByMs: MonoMs;
}

/** The sender's side of a handoff: see handoff.ts. */
export interface OutgoingHandoff {
  /**
   * - none: no receiver has been chosen.
   * - offered: `offer` was sent.
   * - accepted: the receiver has reserved resources.
   * - taking: `take` was sent.
   * - waiting: the receiver is presumably starting the task, and the lease will be transferred to it.
   */
  stage: 'none' | 'offered' | 'accepted' | 'taking' | 'waiting';
  /** The receiver's instance ID. It is null exactly when the stage is `none`. */
  receiverId: string | null;
  /** When the sender stops waiting for the receiver in the current stage. */
  deadlineMs: MonoMs;
  /** The peers that refused the task or did not respond to the offer. */
  readonly refusedBy: Set<string>;
  /** The connection on which the receiver waits for the lease, or null if it has not sent `running`. */
  connection: number | null;
}

/** The receiver's side of a handoff: see receive.ts. */
export interface IncomingHandoff {
  readonly senderId: string;
  readonly startedMs: MonoMs;
  /** True once this node has tried to send `running`, which it does only once. */
  hasReportedRunning: boolean;
  /** When to read the lease from S3, in case the sender does not deliver it. */
  nextReadMs: MonoMs;
  isReading: boolean;
  /** The ETag of the sender's lease and when this node first saw it. A lease that stays unchanged has expired. */
  senderLease: { readonly etag: string; readonly sinceMs: MonoMs } | null;
}

/** What the old node knows about its successor's preparation for a task: see drain/prepare-sender.ts. */
export interface OutgoingPreparation {
  readonly peerId: string;
  /** The last response. Several missing ones count as `refused`. */
  status: 'preparing' | 'prepared' | 'refused';
  /** Present if the successor has refused because it cannot download the packages. */
  indexOutage?: IndexOutage | undefined;
  /** How many requests in a row have had no response. */
  unanswered: number;
  /** When to ask again. It is `NEVER` while a request is in flight. */
  nextRequestMs: MonoMs;
}
