/**
 * Decides when each workload of a draining node gets its stop signal, and how long it then has until SIGKILL. The
 * workload's `stopWhen` option selects the time:
 *
 *     (not set)              when the node's requests have ended, which is the drain step `stop`
 *     drain-starts           immediately
 *     replacement-is-ready   when its replacement is ready, but early enough to get its whole stop timeout
 *
 * Whatever the option says, a workload behind a load balancer also waits for the requests to end.
 */

import { after, type MonoMs, NEVER } from '../time.ts';
import type { Drain } from './drain.ts';

export interface StoppingWorkload {
  readonly stopWhen?: 'drain-starts' | 'replacement-is-ready' | undefined;
  readonly stopTimeoutMs: number;
  /** True if the workload is behind a load balancer. */
  readonly hasTargets: boolean;
  /** True if the workload's replacement is ready, or if it needs none. */
  readonly isReplaced: boolean;
}

/** True if the workload must keep running until the node's requests have ended. */
export const waitsForRequests = ({ stopWhen, hasTargets }: Omit<StoppingWorkload, 'isReplaced'>): boolean =>
  stopWhen === undefined || hasTargets;

/**
 * Returns when the workload's stop signal is due, which can be in the past. Returns `NEVER` while the workload waits
 * for requests, and once the step `stop` has ended.
 * @param drainMs how long a drain without a deadline waits for a replacement
 */
export function stopSignalMs(drain: Drain, workload: StoppingWorkload, drainMs: number): MonoMs {
  const stopStep = drain.drainSteps.steps.stop;
  if (stopStep.outcome !== null) return NEVER;
  if (waitsForRequests(workload) && stopStep.startedMs === null) return NEVER;
  if (workload.stopWhen !== 'replacement-is-ready' || workload.isReplaced) return drain.startedMs;
  return after(drain.startedMs, drain.hasDeadline ? drain.plan.stoppedBy - workload.stopTimeoutMs : drainMs);
}

/** Returns the time from a stop signal at `nowMs` until SIGKILL. Only a deadline shortens the stop timeout. */
export function timeToStopMs(drain: Drain, stopTimeoutMs: number, nowMs: MonoMs): number {
  if (!drain.hasDeadline) return stopTimeoutMs;
  const remainingMs = Math.max(0, Math.round(drain.startedMs + drain.plan.stoppedBy - nowMs));
  return Math.min(stopTimeoutMs, remainingMs);
}

/** Returns the longest stop timeout of these workloads, or 0 if there are none. */
export const longestStopMs = (workloads: readonly { readonly stopTimeoutMs: number }[]): number =>
  Math.max(0, ...workloads.map(({ stopTimeoutMs }) => stopTimeoutMs));
