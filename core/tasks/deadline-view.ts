/** Describes a real task in the terms of the deadline policies (core/deadline), for the workers and for the reconciler. */

import type { DeadlineView, Placement } from '../deadline/policy.ts';
import type { TaskSpec } from './queue/task.ts';

/** The assumed ratio of the on-demand price to the spot price. AWS advertises up to 90% off; two thirds is typical. */
const PRICE_RATIO = 3;

export interface TaskSituation {
  readonly wallMs: number;
  /** The computing time that the task would continue from. */
  readonly doneMs: number;
  readonly running: Placement;
  readonly hasSpot: boolean;
  /** The time from the launch of a node until the task works there. */
  readonly startMs: number;
  /** The time until the next decision. */
  readonly tickMs: number;
}

/** Returns null if the task has no deadline, or has already worked for longer than expected. */
export function deadlineView(spec: TaskSpec, situation: TaskSituation): DeadlineView | null {
  const { deadline, expectedMs, submittedMs, checkpoint } = spec;
  const { wallMs, doneMs, running, hasSpot, startMs, tickMs } = situation;
  if (deadline === null || expectedMs === null || doneMs >= expectedMs || deadline.atMs <= submittedMs) return null;
  const deadlineMs = deadline.atMs - submittedMs;
  return {
    elapsedMs: Math.max(0, Math.min(deadlineMs, wallMs - submittedMs)),
    deadlineMs,
    workMs: expectedMs,
    leftMs: expectedMs - doneMs,
    // The safety net keeps time for two changeovers. A Spot node that fails between them also costs its unsaved work.
    changeoverMs: startMs + (checkpoint?.intervalMs ?? 0) / 2,
    changeoverLeftMs: 0,
    tickMs,
    running,
    available: [hasSpot],
    priceRatio: PRICE_RATIO,
  };
}
