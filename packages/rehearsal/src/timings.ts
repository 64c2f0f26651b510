/**
 * The times of a rehearsal. They are of two kinds:
 *
 * - A time that races the notice is its value on AWS times the pace. So the steps of an interruption happen in the same
 *   order as on AWS, and with a notice of 120 s, a program has the time that it has there.
 * - A time that only makes people wait, such as a cooldown or a schedule, is short unless the user asks for real times.
 */
import type { Limits } from '@synkti/client/checks';
import type { FaultInput } from '@synkti/emulator';

/** EC2 announces an interruption this long before it. */
export const REAL_NOTICE_MS = 120_000;
/** Processes on one machine cannot follow a faster pace. A shorter notice only ends the drain earlier. */
const MIN_PACE = 0.1;
/** Health checks of a faster load balancer would time out on a busy machine. */
const MIN_BALANCER_SCALE = 0.2;
const SHORT_WAIT_SCALE = 0.1;

/** Returns the factor for all times that race a notice of this length. */
export const paceFor = (noticeMs: number): number => Math.min(1, Math.max(MIN_PACE, noticeMs / REAL_NOTICE_MS));

export interface Timings {
  readonly noticeMs: number;
  /** The factor for the times that race the notice: lags, launches, queue delays, drains, and leases. */
  readonly pace: number;
  /** The factor for the settings of a load balancer. It is the pace, with a higher floor. */
  readonly balancerScale: number;
  /** The factor for the times that only make people wait. */
  readonly waitScale: number;
  readonly gossip: 'lan' | 'local';
  /** Time from pending to running. */
  readonly launchDelayMs: number;
  /** Time for which a load balancer still sends requests to a deregistered target. An ALB does so for 10 to 25 s. */
  readonly deregistrationLagMs: number;
  readonly deregistrationDelayMs: number;
  /** EC2 Describe calls can omit a new instance or tag for up to this time. */
  readonly describeLagMs: number;
  /** The run ends if the first targets are not healthy by then. */
  readonly startMs: number;
  /** Time limit for the recovery after the last action. */
  readonly healMs: number;
  /** Time limit from the failure of a node to the request for its replacement, without the lag of Describe calls. */
  readonly silentLimitMs: number;
  /** Time limit from the failure of a node until the load balancer stops using it. */
  readonly outageLimitMs: number;
  /** True if a service that keeps crashing gets all of `startMs`, because it may wait for another program. */
  readonly waitsForCrashes?: boolean;
}

/** Among ten real nodes, a suspicion lasts up to 24 s. Then a node asks EC2. */
const SILENT_LIMIT_MS = { lan: 45_000, local: 10_000 };
/** Limit for a node's first action: up to 1 s until the next poll of IMDS, and 1 s for the call. */
const FIRST_ACT_LIMIT_MS = 2_000;
/** Time until one of two nodes in the same slot terminates. They find each other through gossip or tags. */
const SURPLUS_LIMIT_MS = 10_000;
/** A longer request counts as slow. */
export const SLOW_MS = 1_000;
export const REQUEST_TIMEOUT_MS = 5_000;
const SERVICE_NOTICE_MS = 20_000;
/** The deployment and the deletion of a stack take time, so its scenario has the fastest pace. */
const STACK_NOTICE_MS = 12_000;
/** Example tasks of ten seconds represent tasks of hours, so most must not complete within the notice. */
const TASKS_NOTICE_MS = 6_000;

/**
 * @param realTime true for the times of AWS, whatever the notice is
 * @param givenNoticeMs null: the default
 * @param stack true for the user's stack, whose template has its own times
 * @param tasks true if the rehearsal has tasks
 */
export function timings(realTime: boolean, givenNoticeMs: number | null, stack = false, tasks = false): Timings {
  const usualMs = realTime ? REAL_NOTICE_MS : tasks ? TASKS_NOTICE_MS : stack ? STACK_NOTICE_MS : SERVICE_NOTICE_MS;
  const noticeMs = givenNoticeMs ?? usualMs;
  const pace = realTime ? 1 : paceFor(noticeMs);
  const balancerScale = Math.max(MIN_BALANCER_SCALE, pace);
  const gossip = realTime ? 'lan' : 'local';
  const paced = (realMs: number): number => Math.round(realMs * pace);
  return {
    noticeMs,
    pace,
    balancerScale,
    waitScale: realTime ? 1 : SHORT_WAIT_SCALE,
    gossip,
    launchDelayMs: paced(16_000),
    deregistrationLagMs: paced(15_000),
    // The floor is a delay of 30 s at the fastest load balancer.
    deregistrationDelayMs: Math.max(6_000, paced(115_000)),
    describeLagMs: paced(60_000),
    startMs: Math.max(45_000, paced(180_000)),
    healMs: Math.max(60_000, paced(300_000)),
    silentLimitMs: SILENT_LIMIT_MS[gossip],
    // Two health checks 5 s apart and their timeouts, plus a margin for this machine.
    outageLimitMs: Math.round(17_500 * balancerScale) + 2_500,
  };
}

/** With more tasks at the same time, agents on two cores often respond later than the fast gossip allows. */
const MAX_TASKS_FOR_FAST_GOSSIP = 30;

/**
 * Selects the gossip of real nodes if many tasks share this machine. With the fast one, late responses cause false
 * suspicions, whose messages delay the agents even more, until leases expire and tasks repeat work.
 */
export function withGossipFor(concurrentTasks: number, times: Timings): Timings {
  if (concurrentTasks <= MAX_TASKS_FOR_FAST_GOSSIP) return times;
  return { ...times, gossip: 'lan', silentLimitMs: SILENT_LIMIT_MS.lan };
}

/** True if a program has less time in a drain than on AWS. */
export const isHurried = ({ noticeMs }: Timings): boolean => noticeMs < REAL_NOTICE_MS;

/** True if any time is shorter than on AWS. */
export const isShortened = (times: Timings): boolean => isHurried(times) || times.waitScale < 1;

/** Extends the limits for the injected faults. */
export function limitsOf(times: Timings, faults: FaultInput): Limits {
  return {
    // A burst of IMDS errors can delay a notice by its length and one more poll.
    firstActMs: FIRST_ACT_LIMIT_MS + (faults.imds?.burstMs === undefined ? 0 : faults.imds.burstMs + 1_000),
    failureMs: times.silentLimitMs + (faults.describeLagMs ?? 0),
    outageMs: times.outageLimitMs,
    lagMs: times.deregistrationLagMs,
    surplusMs: SURPLUS_LIMIT_MS + (faults.describeLagMs ?? 0),
  };
}
