/** Divides the time of a drain among its steps, which drain.ts explains. */
import type { PolicySpec } from '../spec/spec.ts';

/** The time budget of a drain. The points in time are in ms after the drain's start. */
export interface DrainPlan {
  /** A target stays registered until this time and the slack, if no other node serves its workload. */
  readonly registeredUntil: number;
  /** How long `keep-serving` lasts. */
  readonly keepServingMs: number;
  /** When the drain stops waiting for requests in flight. */
  readonly inFlightUntil: number;
  /** When the workloads must have stopped. With a deadline, a stop signal's timeout ends at this time. */
  readonly stoppedBy: number;
  /** When the drain stops trying to upload the final log. */
  readonly logUploadedBy: number;
}

/** A safety margin for clock skew, because EC2 reclaims an instance on time. */
const CLOCK_MARGIN_MS = 2_000;
/** The time for the upload of the final log, which allows for two attempts. */
export const FINAL_LOG_MS = 5_000;
/** The upload gets at least this long, even if the deadline leaves less. */
export const MIN_FINAL_LOG_MS = 2_000;
/**
 * The only node that serves a workload deregisters this long before `inFlightUntil`, because the load balancer still
 * sends requests afterward. Its `keep-serving` is cut to this time. A higher value ends the service earlier if no
 * replacement is ready in time.
 */
const LATE_DEREGISTRATION_MS = 15_000;
/** The end of the deregistration delay in which a workload already has its stop signal, and can still reach its clients. */
const GOODBYE = { share: 0.25, maxMs: 10_000 } as const;

/**
 * Divides the remaining time among the steps, working backward from the deadline. A step that ends early leaves its
 * time to the later ones. Each part is capped at a share of the remaining time, so that a short notice works too: 5%
 * for the clock margin, 10% for the final log, 25% to stop, and 40% to keep serving. Requests in flight get the rest.
 *
 * With the default policy, this gives:
 *
 *     Notice   Only node registered until   Keep serving for   Requests until   Stopped by   Log by
 *     120 s    68 s                         25 s               83 s             113 s        118 s
 *     20 s     8 s                          8 s                12 s             17 s         19 s
 *
 * @param remainingMs the time until the deadline. If it is 0 or less, all steps are due immediately.
 * @param stopTimeoutMs the longest stop timeout of the node's workloads
 */
export function planDrain(remainingMs: number, policy: PolicySpec, stopTimeoutMs: number): DrainPlan {
  const totalMs = Math.max(0, remainingMs);
  const logUploadedBy = totalMs - Math.min(CLOCK_MARGIN_MS, 0.05 * totalMs);
  const stoppedBy = logUploadedBy - Math.min(FINAL_LOG_MS, 0.1 * totalMs);
  const inFlightUntil = stoppedBy - Math.min(stopTimeoutMs, 0.25 * totalMs);
  return {
    registeredUntil: Math.round(Math.max(0, inFlightUntil - Math.min(LATE_DEREGISTRATION_MS, 0.2 * totalMs))),
    keepServingMs: Math.round(Math.min(policy.keepServingMs, 0.4 * totalMs, inFlightUntil)),
    inFlightUntil: Math.round(inFlightUntil),
    stoppedBy: Math.round(stoppedBy),
    logUploadedBy: Math.round(logUploadedBy),
  };
}

/**
 * Returns until when a target may wait for its replacement although a peer serves, in ms after the drain's start. What
 * follows must get its whole time: `keep-serving`, the requests in flight, and the stop timeout. With the construct's defaults
 * and a notice of 120 s, that is second 53.
 *
 * @param stopTimeoutMs the longest stop timeout of the workloads that wait for the requests
 */
export function heldUntil(plan: DrainPlan, { keepServingMs, requestMs }: PolicySpec, stopTimeoutMs: number): number {
  if (requestMs === null) return 0;
  const signalMs = Math.min(plan.inFlightUntil, plan.stoppedBy - stopTimeoutMs);
  return Math.max(0, signalMs - Math.max(keepServingMs, requestMs));
}

/** Without a deadline, the plan divides `policy.drainMs`, but the workloads get their whole stop timeout. */
export function planWithoutDeadline(policy: PolicySpec, stopTimeoutMs: number): DrainPlan {
  const plan = planDrain(policy.drainMs, policy, stopTimeoutMs);
  return { ...plan, stoppedBy: Math.max(plan.stoppedBy, plan.inFlightUntil + stopTimeoutMs) };
}

/** Moves all points in time of a plan later, for a plan that takes effect after the drain's start. */
export function shiftPlan(plan: DrainPlan, byMs: number): DrainPlan {
  return {
    registeredUntil: plan.registeredUntil + byMs,
    keepServingMs: plan.keepServingMs,
    inFlightUntil: plan.inFlightUntil + byMs,
    stoppedBy: plan.stoppedBy + byMs,
    logUploadedBy: plan.logUploadedBy + byMs,
  };
}

/** Returns how long after the deregistration the workloads must get their stop signal, before the load balancer's cut. */
export const signalAfterMs = ({ deregistrationDelayMs: delayMs }: PolicySpec): number =>
  delayMs === null ? Number.POSITIVE_INFINITY : Math.round(delayMs - Math.min(GOODBYE.maxMs, GOODBYE.share * delayMs));
