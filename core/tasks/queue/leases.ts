/**
 * Serializes leases and derives facts from them. Both the workers and the clients of the queue use these functions.
 * The changes that only a worker makes to a lease are in core/tasks/worker/running/next-lease.ts.
 */

import { FORMAT } from '../../formats.ts';
import { after, type MonoMs, type WallMs } from '../../time.ts';
import { toRaw } from './files/file-names.ts';
import {
  type Attempt,
  type CheckpointRef,
  type Lease,
  MAX_TAIL,
  type OutputRef,
  type Run,
  type TaskSpec,
} from './task.ts';

/**
 * A task fails once this many executions in a row have lost their node without saving a checkpoint, because the task
 * itself is then the likely cause. Nodes that EC2 took back do not count. nodes/crashes.ts finds most such tasks much earlier.
 */
export const MAX_LOST = 20;

/**
 * A free lease is padded to a multiple of this many bytes, and no other lease has such a size. Listings return sizes
 * but no contents, so this lets nodes spot free leases without reading every lease. The size is only a hint.
 */
const FREE_SIZE_MULTIPLE = 16;

/** Serializes a lease, padded with spaces so that its size shows whether it is free. */
export function serializeLease(lease: Lease): string {
  const json = JSON.stringify(lease);
  const remainder = new TextEncoder().encode(json).length % FREE_SIZE_MULTIPLE;
  if (lease.state === 'free') return json + ' '.repeat((FREE_SIZE_MULTIPLE - remainder) % FREE_SIZE_MULTIPLE);
  return remainder === 0 ? `${json} ` : json;
}

/** Guesses from an object's size in a listing whether the lease is free. */
export const isApparentlyFree = (bytes: number): boolean => bytes > 0 && bytes % FREE_SIZE_MULTIPLE === 0;

/** Returns the starting point for the first lease of a run. It is never written as it is. */
export const unclaimedLease = ({ id, run }: Run): Lease => ({
  format: FORMAT.lease,
  id,
  run,
  state: 'free',
  fencingToken: 0,
  holder: null,
  nonce: '',
  checkpoint: null,
  progress: null,
  attempts: [],
  failures: 0,
  saveProblem: null,
  tail: '',
});

/**
 * Counts how many of the latest executions in a row were lost without saving a checkpoint. An unfinished attempt of a
 * held lease counts as lost, because callers ask only about leases that are free or have expired.
 */
export function countConsecutiveLosses(lease: Lease): number {
  const checkpointToken = lease.checkpoint?.fencingToken ?? 0;
  let losses = 0;
  for (const attempt of [...lease.attempts].reverse()) {
    const isLost = attempt.end === 'lost' || (attempt.end === null && lease.state === 'held');
    if (!isLost || attempt.fencingToken <= checkpointToken) break;
    if (attempt.lossCause !== 'reclaimed') losses++;
  }
  return losses;
}

/** The fields that are filled in when an attempt ends. */
export interface AttemptEnd {
  readonly end: Exclude<Attempt['end'], null>;
  readonly exitCode: number | null;
  readonly redoneMs: number;
}

/** Returns the attempts, with the unfinished one that has this fencing token marked as ended at `wallMs`. */
export function closeAttempt(
  attempts: readonly Attempt[],
  fencingToken: number,
  end: AttemptEnd,
  wallMs: WallMs,
): readonly Attempt[] {
  return attempts.map((attempt) =>
    attempt.fencingToken === fencingToken && attempt.end === null
      ? { ...attempt, ...end, endedMs: Math.max(wallMs, attempt.startedMs) as WallMs }
      : attempt,
  );
}

/** The part of a lease that decides where its task resumes. */
type Progress = Pick<Lease, 'checkpoint'> & Partial<Pick<Lease, 'attempts'>>;

/** Returns the checkpoint that the task's next execution would resume from, or null if it would start from scratch. */
export function resumePoint(lease: Progress | null, { resume }: Pick<TaskSpec, 'resume'>): CheckpointRef | null {
  // A task with `suspend` that has given up an image must not fall back to `resume`, the image of an earlier run. It
  // could fail on that image in each execution, and never start over.
  const hasRestarted = lease?.attempts?.some(({ restartReason }) => restartReason !== undefined) === true;
  return lease?.checkpoint ?? (hasRestarted ? null : resume);
}

/** Returns the computing time in that checkpoint. */
export const committedWorkMs = (lease: Progress | null, spec: TaskSpec): number =>
  resumePoint(lease, spec)?.doneMs ?? 0;

/** Returns the computing time from an earlier run or another task that this run builds on. Its checkpoints include it. */
export const inheritedWorkMs = (lease: Lease | null, { resume }: TaskSpec): number =>
  lease?.inheritedMs ?? resume?.doneMs ?? 0;

/** Returns true if a task has an output, but has written no file of it. */
export const isEmptyOutput = (output: OutputRef | undefined): boolean =>
  output !== undefined && output.files <= (output.unchanged?.files ?? 0);

/** Returns true if an output has nothing new, or is incomplete. The checkpoints may then hold the only copy of the results. */
export const keepsCheckpoints = (output: OutputRef | undefined): boolean =>
  isEmptyOutput(output) || output?.omitted !== undefined;

/** Returns as much of the end of a program's output as fits into a lease. */
export const truncateTail = (output: string): string => output.slice(-MAX_TAIL);

/** Returns true if a tail may lack the start of its log. It can have lost three bytes of its first character. */
export const isFullTail = (tail: string): boolean => toRaw(tail).length >= MAX_TAIL - 3;

/** Appends a line to the tail of a program's output, and truncates the result to fit into a lease. */
export function withLine(tail: string, line: string): string {
  const separator = tail === '' || tail.endsWith('\n') ? '' : '\n';
  return truncateTail(`${tail}${separator}${line}\n`);
}

/**
 * Returns when the lease expires on this node's clock. After that, the task must not write. The lease counts from when
 * its last renewal was sent, because S3 cannot have stored the renewal any earlier.
 */
export const leaseEndMs = (renewalSentMs: MonoMs, leaseMs: number): MonoMs => after(renewalSentMs, leaseMs);
