/** The worker's intervals and timeouts. Each has one value for the `lan` preset and one for `local`, as in gossip. */
import { MINUTE_MS, SECOND_MS } from '../../units.ts';

const TIMINGS = {
  /** How long an idle worker waits per list request. A higher value saves requests but delays new tasks. */
  pollMs: [30_000, 3_000],
  /** The wait after a poll that found nothing to claim. It doubles each time, up to `pollMs` per list request. */
  minPollMs: [4_000, 200],
  /** How often a node with room looks for a new submission: see submissions.ts. On AWS, this costs $0.0007 an hour. */
  submissionReadMs: [2_000, 2_000],
  /** How long an idle node leaves a new task to the busy node that it is assigned to. */
  submissionRecheckMs: [1_000, 400],
  /** The first wait for a program's next call: see follow-up.ts. */
  followUpMs: [300, 80],
  /** The wait before the first poll. The worker must know its peers by then, or all nodes claim the same tasks. */
  startupDelayMs: [2_000, 500],
  /** How long a poll's result is used. A worker with candidates then polls again, in case a more urgent task came. */
  maxQueueAgeMs: [60_000, 6_000],
  /** If the assigned node does not claim a task, the next nodes in the ranking may steal it after this time. */
  stealDelayMs: [3_000, 400],
  /** A task that no node has claimed within this time is assumed to have found no room. */
  stalledNodeMs: [15_000, 1_500],
  /** How long a task must have been first in line before a node holds back resources for it: see starvation.ts. */
  starvationMs: [300_000, 10_000],
  /** How long after a poll this node may still steal a task that the poll found unclaimed. */
  stealWindowMs: [5_000, 1_000],
  /**
   * How long a lease outlives its task's open object. A first claim needs no further check if it succeeds within this
   * time after the open object was seen: see claim.ts.
   */
  leaseRetentionMs: [60_000, 10_000],
  /**
   * How long a finished task waits for others, so that one request can archive them all. The wait is capped at half of
   * the lease's duration, because an older final lease suggests that its holder has failed.
   */
  flushMs: [30_000, 2_000],
  /** The delay after a failed request. It doubles with each further failure, up to a minute. */
  retryMs: [1_000, 300],
  /** The delay after a failed execution. It doubles with each further failure, up to `maxBackoffMs`. */
  backoffMs: [10_000, 1_000],
  maxBackoffMs: [600_000, 60_000],
  /** The minimum time between two checkpoints of a task that often replaces its marker. */
  minSaveIntervalMs: [5_000, 500],
  /** How long to wait for a peer's response. */
  peerTimeoutMs: [3_000, 1_000],
  /** How long the sender of a handoff waits for the receiver to report that the task is running. */
  handoffStartMs: [30_000, 3_000],
  /** How often a node asks its successor whether it has prepared for a task, and how often after the answer. */
  preparationPollMs: [2_000, 400],
  preparationRenewalMs: [60_000, 10_000],
  /** The minimum time between two updates of this node's gossip record. */
  publishMs: [1_000, 200],
  /** How long deadline policies assume that it takes to move a task: a node's start plus the restore. */
  changeoverMs: [120_000, 5_000],
  /** The minimum duration of a request for on-demand capacity. */
  onDemandRequestMs: [120_000, 10_000],
} as const;

export type WorkerTimings = Readonly<Record<keyof typeof TIMINGS, number>>;

const selectColumn = (column: 0 | 1): WorkerTimings =>
  Object.fromEntries(Object.entries(TIMINGS).map(([name, values]) => [name, values[column]])) as WorkerTimings;

export const WORKER_TIMINGS = { lan: selectColumn(0), local: selectColumn(1) };

/** S3 reports an object's modification time in whole seconds, so an age can be off by this much. */
export const S3_CLOCK_RESOLUTION_MS = SECOND_MS;
const MAX_RETRY_MS = MINUTE_MS;

/** Returns the delay before the next attempt of a request that has already been retried this many times. */
export const retryDelayMs = (timings: WorkerTimings, retries: number): number =>
  Math.min(MAX_RETRY_MS, timings.retryMs * 2 ** Math.min(retries, 20));

/** Returns the delay before the next execution after this many failed ones. */
export const failureBackoffMs = (timings: WorkerTimings, failures: number): number =>
  failures === 0 ? 0 : Math.min(timings.maxBackoffMs, timings.backoffMs * 2 ** Math.min(failures - 1, 20));

/** Returns how long a lease must have been orphaned before it is deleted. Its archiver needs a third of that time. */
export const orphanGraceMs = (timings: WorkerTimings): number => 3 * timings.leaseRetentionMs;
