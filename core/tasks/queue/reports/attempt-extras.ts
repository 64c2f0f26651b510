/** The fields of an attempt that a lease may lack. Each decision is safe without them. */
import { type Field, optional, type ReadBy, type Readers } from '../../../spec/field.ts';
import type { WallMs } from '../../../time.ts';
import { wallTime } from '../fields.ts';
import { readFilesAtRisk } from '../files/at-risk.ts';

/** The maximum length of a lease's `saveProblem`. */
export const MAX_SAVE_PROBLEM = 200;

export const MAX_GPU_MODEL = 64;

/** A figure is absent if the driver does not report it. */
const GPU_USAGE = {
  /** The driver's name, such as `NVIDIA L4`. */
  model: (field) => field.text(/^[ -~]{0,64}$/, `text of at most ${MAX_GPU_MODEL} characters`),
  /** The share of the time in which a kernel ran, on average over the task's GPUs. */
  meanPercent: optional((field) => field.number(0, 100)),
  /** The most memory that was in use on one of them. */
  peakMemoryMiB: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
} satisfies Readers;

export interface GpuUsage extends ReadBy<typeof GPU_USAGE> {}

const USAGE = {
  /** The most memory that the program's processes held at one time. */
  peakMemoryMiB: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** The CPU time of all its processes and threads together. */
  cpuMs: (field) => field.integer(0, Number.MAX_SAFE_INTEGER),
  /** This is absent if the task has no GPU. */
  gpu: optional((field): GpuUsage => field.kept(GPU_USAGE)),
} satisfies Readers;

/** What an execution has used, as far as the node's samples show. */
export interface Usage extends ReadBy<typeof USAGE> {}

/** The most checkpoints of one execution whose times are recorded. */
export const MAX_CHECKPOINT_TIMES = 24;

const CHECKPOINTS = {
  count: (field) => field.integer(1, Number.MAX_SAFE_INTEGER),
  /** The moments whose states were saved, oldest first. If `count` is higher, this is a sample with the first and last. */
  atMs: (field) => field.list(1, MAX_CHECKPOINT_TIMES).map(wallTime),
  /** The progress of the last checkpoint. It is absent if the task reports none. */
  progress: optional((field) => field.number(0, 1)),
} satisfies Readers;

/** The checkpoints that an execution has uploaded. */
export interface SavedCheckpoints extends ReadBy<typeof CHECKPOINTS> {}

/** Adds a checkpoint. If the list is full, it drops the time with the closest neighbors, so the others stay spread out. */
export function withCheckpoint(
  saved: SavedCheckpoints | undefined,
  atMs: WallMs,
  progress: number | null,
): SavedCheckpoints {
  const times = [...(saved?.atMs ?? []), atMs];
  if (times.length > MAX_CHECKPOINT_TIMES) {
    const gaps = times.slice(2).map((laterMs, index) => laterMs - (times[index] ?? 0));
    times.splice(1 + gaps.indexOf(Math.min(...gaps)), 1);
  }
  return { count: (saved?.count ?? 0) + 1, atMs: times, ...(progress !== null && { progress }) };
}

export const saveProblem = (field: Field): string =>
  field.text(/^[\s\S]{0,200}$/, `text of at most ${MAX_SAVE_PROBLEM} characters`);

/** The maximum length of an attempt's `signaled`. */
export const MAX_SIGNALED = 200;

/** Why an execution needed an On-Demand node: `--on-demand`, `--on-demand-after`, or the policy of its deadline. */
export type OnDemandReason = 'requested' | 'lost-nodes' | 'deadline';

export const ATTEMPT_EXTRAS = {
  /** This is absent if the node took no sample. */
  usage: optional((field): Usage => field.kept(USAGE)),
  /** Why the last checkpoint of the execution could not be saved, if that cost work. */
  saveProblem: optional(saveProblem),
  /** Why the program's last save has got no snapshot, although nothing was wrong with it. */
  skippedSave: optional(saveProblem),
  /** This is absent if the execution has saved no checkpoint. */
  checkpoints: optional((field): SavedCheckpoints => field.kept(CHECKPOINTS)),
  /** The names of the programs that got SIGUSR1. This is absent if none did. */
  signaled: optional((field) => field.text(/^[\s\S]{0,200}$/, `text of at most ${MAX_SIGNALED} characters`)),
  /** True once the node has seen a save or a signal handler: see nodes/movable.ts. */
  canSave: optional((field) => field.boolean(false)),
  /** What the program has written outside its checkpoint. This is absent if the node has not looked. */
  filesAtRisk: optional(readFilesAtRisk),
  /** Why the task needed its On-Demand node. This is absent on Spot, and if the task only used such a node's free room. */
  onDemandReason: optional((field) => field.word<OnDemandReason>()),
  /** The time before the program ran, which grows until then. This is absent if it is under a second: see worked.ts. */
  setupMs: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
  /** How long the program was paused for outages of S3. This is absent if it was not. */
  pausedMs: optional((field) => field.integer(0, Number.MAX_SAFE_INTEGER)),
} satisfies Readers;

export interface AttemptExtras extends ReadBy<typeof ATTEMPT_EXTRAS> {
  /** Readers of leases keep this as it is, because only `tasks show` needs it: see start-times.ts. */
  readonly start?: unknown;
}
