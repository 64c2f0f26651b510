/**
 * Decides which task the kernel ends first when a node runs out of memory: the one that is furthest above its request.
 *
 * Linux ends the process with the most points. These are its memory, plus a thousandth of the machine's memory for each
 * unit of its `oom_score_adj` (proc(5)). The scores here give the largest process of each task the same base, plus what
 * the task uses above its request. The kernel itself adds what that process allocates after the last sample.
 */

export interface MemoryUse {
  readonly requestMiB: number;
  /** The memory of all processes of the task. */
  readonly usedMiB: number;
  /** The memory of its largest process. */
  readonly largestMiB: number;
}

const MAX_SCORE = 1_000;
/** A task can grow by this share of the machine between two samples, and still has fewer points than a command. */
const GROWTH_SHARE = 0.1;

const excessMiB = ({ usedMiB, requestMiB }: MemoryUse): number => usedMiB - requestMiB;
/** The points that the score must add, because the kernel sees neither the request nor the task's other processes. */
const correctionMiB = (use: MemoryUse): number => excessMiB(use) - use.largestMiB;

/**
 * Returns the `oom_score_adj` for all processes of a task. The base is as high as the scores allow, so that tasks end
 * before the agent. No score is negative, because that needs a privilege.
 *
 * A command of `tasks exec` has the highest score, and so more points than the machine has memory. While one runs, the
 * base keeps all tasks below that.
 */
export function outOfMemoryScore(
  use: MemoryUse,
  all: readonly MemoryUse[],
  totalMiB: number,
  hasCommands = false,
): number {
  const baseMiB = hasCommands
    ? (1 - GROWTH_SHARE) * totalMiB - Math.max(0, ...all.map(excessMiB))
    : totalMiB - Math.max(0, ...all.map(correctionMiB));
  return Math.max(0, Math.round((MAX_SCORE * (baseMiB + correctionMiB(use))) / totalMiB));
}

/** Returns undefined if all tasks keep to their requests. */
export const furthestAbove = (all: readonly MemoryUse[]): MemoryUse | undefined =>
  all.filter((use) => excessMiB(use) > 0).sort((a, b) => excessMiB(b) - excessMiB(a))[0];
