/** Says how much of an execution was work. Time limits, lateness, and the timeline all use this one figure. */
import type { Attempt } from '../task.ts';
import { startTimesOf } from './start-times.ts';

/**
 * Returns the time in which the execution's program ran. That leaves out its setup, and its pauses for an outage of S3.
 * If the attempt has recorded neither, all time counts.
 * @param nowMs the end of an execution that has none yet
 */
export function workedMs(attempt: Attempt, nowMs: number): number {
  const { startedMs, endedMs, pausedMs = 0, setupMs = startTimesOf(attempt)?.totalMs ?? 0 } = attempt;
  return Math.max(0, (endedMs ?? nowMs) - startedMs - setupMs - pausedMs);
}

/** Returns the work that later executions build on. */
export const keptWorkMs = (attempt: Attempt, nowMs: number): number =>
  Math.max(0, workedMs(attempt, nowMs) - attempt.redoneMs);
