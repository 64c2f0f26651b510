/** The intervals and timeouts of a worker, in ms, for the presets `lan` and `local`. They match those of gossip. */
const TIMINGS = {
  /** The interval per listing of an idle worker. A higher value saves requests but delays the start of new tasks. */
  pollMs: [30_000, 3_000],
  /** The first interval after a poll without a result. It doubles each time, up to `pollMs` per listing. */
  pollSpacingMs: [4_000, 200],
  /** The time before the first poll. The worker must know its peers by then, or all nodes claim the same tasks. */
  settleMs: [2_000, 500],
  /** A worker with assigned tasks polls again after this time, because a more urgent task may exist. */
  queueAgeMs: [60_000, 6_000],
  /**
   * If the assigned node does not claim a task, the next node in the ranking can claim it after this time. The one
   * after it waits twice as long.
   */
  stepMs: [3_000, 400],
  /** A node that does not claim its first task within this time has no room for it, so others can claim it. */
  headMs: [15_000, 1_500],
  /**
   * If a task has been a node's first one for this time and does not fit, the node reserves room for it: see keep.ts.
   */
  keepMs: [300_000, 10_000],
  /** How long an unclaimed task of another node can be claimed after a poll. */
  freshMs: [5_000, 1_000],
  /**
   * The time between the deletions of a task's open object and its lease. A first claim is valid without another read
   * if it succeeded within this time after the open object was seen: see claim.ts.
   */
  lingerMs: [60_000, 10_000],
  /**
   * How long a completed task waits for others, to be archived in one request. It must be at most half of the lease's
   * duration, because an older final lease suggests that its holder failed.
   */
  flushMs: [30_000, 2_000],
  /** The first pause after a failed request. It doubles each time, up to a minute. */
  retryMs: [1_000, 300],
  /** The first pause after a failed execution. It doubles each time. */
  backoffMs: [10_000, 1_000],
  backoffMaxMs: [600_000, 60_000],
  /** The minimum time between two checkpoints of a task that often replaces its marker. */
  saveSpacingMs: [5_000, 500],
  /** The timeout for a peer's response. */
  askMs: [3_000, 1_000],
  /** How long the sender waits until the receiver reports that the task runs. */
  runningMs: [30_000, 3_000],
  /** The minimum time between two updates of the published data. */
  publishMs: [1_000, 200],
  /** The time to continue a task elsewhere: a node's start plus the restore. Deadline policies use it. */
  changeoverMs: [120_000, 5_000],
  /** The minimum duration of an on-demand request. */
  onDemandRequestMs: [120_000, 10_000],
} as const;

export type WorkerTimings = Readonly<Record<keyof typeof TIMINGS, number>>;

const timingsOf = (preset: 0 | 1): WorkerTimings =>
  Object.fromEntries(Object.entries(TIMINGS).map(([name, values]) => [name, values[preset]])) as WorkerTimings;

export const WORKER_TIMINGS = { lan: timingsOf(0), local: timingsOf(1) };

/** S3 reports the time of an object's last change only in whole seconds. */
export const CLOCK_STEP_MS = 1_000;
/** The maximum pause between two attempts of a request. */
const MAX_RETRY_MS = 60_000;

export const retryDelayMs = (timings: WorkerTimings, tries: number): number =>
  Math.min(MAX_RETRY_MS, timings.retryMs * 2 ** Math.min(tries, 20));

/** Returns the pause after this number of failed executions. */
export const failureBackoffMs = (timings: WorkerTimings, failures: number): number =>
  failures === 0 ? 0 : Math.min(timings.backoffMaxMs, timings.backoffMs * 2 ** Math.min(failures - 1, 20));
