import type { Limits } from '../client/checks/timeline.js';
import type { FaultInput } from '../emulator/index.js';

/** Times of the emulator and of the cluster's policy: those of a short rehearsal, and the values of AWS. */
const TIMES = {
  /** Time from pending to running. */
  launchDelayMs: [3_000, 16_000],
  /** Duration of one second of the load balancer's settings, because AWS requires at least 5 s between health checks. */
  balancerScale: [0.2, 1],
  /** Time for which a load balancer still sends requests to a deregistered target. An ALB does so for 10 to 25 s. */
  deregistrationLagMs: [1_500, 15_000],
  deregistrationDelayMs: [6_000, 45_000],
  /** EC2 Describe calls can omit a new instance for up to this time. */
  describeLagMs: [6_000, 60_000],
  /** The run ends if the first targets are not healthy by then. */
  startMs: [45_000, 180_000],
  /** Time limit for the recovery after the last action. */
  healMs: [60_000, 300_000],
  /** Among ten nodes, a suspicion lasts up to 24 s. Then a node asks EC2. */
  silentLimitMs: [10_000, 45_000],
  /** Two health checks 5 s apart, and a connection timeout. */
  outageLimitMs: [6_000, 20_000],
  /** Duration of one second of a stack's queues and schedules. */
  functionScale: [0.1, 1],
  /** Duration of one second of the policy in a stack's spec. */
  policyScale: [0.1, 1],
} as const;

export interface Timings extends Readonly<Record<keyof typeof TIMES, number>> {
  readonly noticeMs: number;
  readonly gossip: 'lan' | 'local';
  /** True if a service that keeps crashing gets all of `startMs`, because it may wait for another program. */
  readonly waitsForCrashes?: boolean;
}

/** Limit for a node's first action: up to 1 s until the next poll of IMDS, and 1 s for the call. */
const FIRST_ACT_LIMIT_MS = 2_000;
/** Time until one of two nodes in the same slot terminates. They find each other through gossip or tags. */
const SURPLUS_LIMIT_MS = 10_000;
/** A longer request counts as slow. */
export const SLOW_MS = 1_000;
export const REQUEST_TIMEOUT_MS = 5_000;
/** A tenth of the AWS values, like all times of a stack. */
const STACK_NOTICE_MS = 12_000;
/** Example tasks of ten seconds represent tasks of hours, so most must not complete within the notice. */
const TASKS_NOTICE_MS = 6_000;

/**
 * @param noticeMs null: the default
 * @param stack true for the user's stack, whose template has its own times
 * @param tasks true if the rehearsal has tasks
 */
export function timings(realTime: boolean, noticeMs: number | null, stack = false, tasks = false): Timings {
  const times = Object.entries(TIMES).map(([name, [short, real]]) => [name, realTime ? real : short]);
  const usualMs = realTime ? 120_000 : tasks ? TASKS_NOTICE_MS : stack ? STACK_NOTICE_MS : 20_000;
  return { ...Object.fromEntries(times), noticeMs: noticeMs ?? usualMs, gossip: realTime ? 'lan' : 'local' };
}

/** With more tasks at the same time, agents on two cores often respond later than the fast gossip allows. */
const MAX_TASKS_FOR_FAST_GOSSIP = 30;

/**
 * Selects the gossip of real nodes if many tasks share this machine. With the fast one, late responses cause false
 * suspicions, whose messages delay the agents even more, until leases expire and tasks repeat work.
 */
export function withGossipFor(concurrentTasks: number, times: Timings): Timings {
  if (concurrentTasks <= MAX_TASKS_FOR_FAST_GOSSIP) return times;
  const [, silentLimitMs] = TIMES.silentLimitMs;
  return { ...times, gossip: 'lan', silentLimitMs };
}

/** True if notices or the times of the policy are shorter than on AWS. */
export const isShortened = ({ noticeMs, policyScale }: Timings): boolean => noticeMs < 120_000 || policyScale < 1;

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
