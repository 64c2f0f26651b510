import { MIB } from '../units.ts';

/**
 * Plans what a draining node does with each of its tasks in the remaining time, such as the 120 seconds of a notice:
 * full, partial, or no recovery. Partial recovery saves an earlier state, and never a part of one. A checkpoint is
 * useful only if it is complete, because its manifest is written last. The simulator uses the same plan.
 *
 * Planning is cheap, so callers repeat it when a size, the rate, or the deadline changes. For an upload in progress,
 * they pass the remaining bytes.
 */
export interface EvacuatedTask {
  /** `id.run`. It breaks ties. */
  readonly task: string;
  /**
   * The size of the checkpoint's folder. Before the first measurement, assume a small size, because an attempt costs
   * less than a restart.
   */
  readonly bytes: number;
  /** The bytes that changed since the last complete checkpoint and must be uploaded. */
  readonly changedBytes: number;
  /** The computing time since the last checkpoint, in ms. A restart would repeat it. */
  readonly sinceSavedMs: number;
  /** The total computing time of the task, in ms. */
  readonly doneMs: number;
  /** The remaining time by the owner's estimate, in ms. Null or not above 0: unknown. */
  readonly leftMs: number | null;
  /**
   * Whether the folder has a consistent state that the task marked and that is not saved yet. It can be uploaded while
   * the task runs.
   */
  readonly committed: boolean;
  /** False: the task has no checkpoints. Default: true. */
  readonly canSave?: boolean;
}

interface EvacuationLimits {
  /**
   * The share of a transfer that must fit into the time by the estimates of sizes and rates, so that the node stops the
   * task and uploads its final state. Default: 0.8.
   */
  readonly fullShare?: number;
  /** The same for the latest marked state. Below this share, the task restarts. Default: 0.3. */
  readonly partialShare?: number;
  /** The time until the node terminates or must be drained, in ms. */
  readonly leftMs: number;
  /** The measured rate of all simultaneous uploads, in bytes/s. */
  readonly bytesPerSecond: number;
  /** The time reserved before the end, in ms. Default: {@link settleMsOf} the remaining time. */
  readonly settleMs?: number;
  /** The maximum time between SIGTERM and SIGKILL, in ms. The task can use it to write its final state. */
  readonly stopTimeoutMs: number;
}

export interface Evacuation {
  readonly task: string;
  /**
   * - finish: the task continues and should complete before the end.
   * - full: the task is stopped at `startMs` and writes its state. The complete state is uploaded by `byMs`.
   * - partial: the latest marked state is uploaded from `startMs` on, while the task runs. Later work is lost.
   * - restart: nothing is uploaded. The task stops at `startMs` and continues elsewhere from its saved checkpoint.
   */
  readonly kind: 'finish' | 'full' | 'partial' | 'restart';
  /** In ms from now. */
  readonly startMs: number;
  /** When the program must have exited, in ms from now. Otherwise it is killed. For `full`, the upload starts then. */
  readonly stopByMs: number;
  /** When the action must be complete, in ms from now. It is never later than the node's termination. */
  readonly byMs: number;
}

/**
 * The maximum share of the remaining time for the stop of a task. Long stop timeouts are common, even for programs that
 * stop immediately, and the upload needs time, too.
 */
const GRACE_SHARE = 0.5;

/** The time reserved before the end for the manifest, the lease, and the message to the receiver. */
export const SETTLE_MS = 2_000;
/** The maximum share of a short notice that is reserved. */
const SETTLE_SHARE = 1 / 3;

export const settleMsOf = (leftMs: number): number =>
  Math.max(0, Math.min(SETTLE_MS, Math.floor(leftMs * SETTLE_SHARE)));

/** Returns one decision per task, in the order of `tasks`. The order does not change the decisions. */
export function planEvacuation(tasks: readonly EvacuatedTask[], limits: EvacuationLimits): Evacuation[] {
  const { fullShare = 0.8, partialShare = 0.3 } = limits;
  const endMs = Math.max(0, Math.floor(limits.leftMs));
  const windowMs = Math.max(0, endMs - (limits.settleMs ?? settleMsOf(endMs)));
  const timeoutMs = Math.min(Math.max(0, limits.stopTimeoutMs), Math.floor(windowMs * GRACE_SHARE));
  const decisions = new Map<string, Evacuation>();
  const movable: EvacuatedTask[] = [];
  for (const task of tasks) {
    if (task.leftMs !== null && task.leftMs > 0 && task.leftMs <= windowMs * fullShare) {
      decisions.set(task.task, { task: task.task, kind: 'finish', startMs: 0, stopByMs: endMs, byMs: endMs });
    } else if (task.canSave !== false && task.doneMs > 0 && task.sinceSavedMs > 0) movable.push(task);
  }
  movable.sort((a, b) => worth(b) - worth(a) || (a.task < b.task ? -1 : 1));
  const rate = Math.max(0, limits.bytesPerSecond) / MIB;
  let freeMs = 0;
  for (const task of movable) {
    const wholeMs = task.changedBytes <= 0 ? 0 : Math.ceil((task.changedBytes / MIB / rate) * 1000);
    // One task writes its final state while another one is uploaded.
    const fromMs = Math.max(freeMs, timeoutMs);
    if (windowMs > 0 && trusted(windowMs - fromMs, wholeMs) >= fullShare) {
      const byMs = Math.min(windowMs, fromMs + wholeMs);
      decisions.set(task.task, { task: task.task, kind: 'full', startMs: fromMs - timeoutMs, stopByMs: fromMs, byMs });
      freeMs = byMs;
    } else if (task.committed && windowMs > freeMs && trusted(windowMs - freeMs, wholeMs) >= partialShare) {
      const byMs = Math.min(windowMs, freeMs + wholeMs);
      decisions.set(task.task, { task: task.task, kind: 'partial', startMs: freeMs, stopByMs: endMs, byMs });
      freeMs = byMs;
    }
  }
  const byMs = Math.min(endMs, Math.max(0, limits.stopTimeoutMs));
  const restart = { kind: 'restart', startMs: 0, stopByMs: byMs, byMs } as const;
  return tasks.map(({ task }) => decisions.get(task) ?? { task, ...restart });
}

/** The most work per MiB is transferred first, because late transfers may not complete. */
const worth = (task: EvacuatedTask): number => task.sinceSavedMs / (Math.max(0, task.changedBytes) / MIB + 1);

/** The share of a transfer that fits into the time. */
const trusted = (roomMs: number, wholeMs: number): number =>
  wholeMs === 0 ? 1 : Math.max(0, Math.min(roomMs, wholeMs)) / wholeMs;
