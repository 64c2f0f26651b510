/**
 * Reads the traffic of a cluster from CloudWatch once per minute. A single call covers all target groups of
 * Application Load Balancers, because CloudWatch charges for each metric. If the call fails, the page shows the
 * reason instead of the traffic.
 */
import type { MetricDataResult } from '@aws-sdk/client-cloudwatch';
import { classify } from '@synkti/aws/errors';
import { callOf } from '@synkti/aws/failed-call';
import { deniedAction } from '@synkti/aws/failure';
import { inParallel } from '@synkti/aws/parallel';
import type { Session } from '@synkti/client';
import {
  type BalancedGroup,
  pairsOf,
  readBalancers,
  readMetrics,
  targetGroupsOf,
  type Unseen,
} from '@synkti/client/view';
import type { Spec } from '@synkti/core/spec/spec';
import { sum, sumOf } from '@synkti/core/sum';
import { timeText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';
import type { Samples, TrafficCard } from '../picture.ts';

/** Interval after a denied or throttled call, and while a target group has no load balancer. */
const SELDOM_MS = 300_000;
/** Timeout. The rest of the poll waits for this call. */
const ANSWER_MS = 5_000;

interface TrafficSeen {
  /** Null: no Application Load Balancer, or not readable. */
  readonly traffic: Traffic | null;
  /** Why the traffic is not readable. */
  readonly unseen: Unseen | null;
}

const NOTHING: TrafficSeen = { traffic: null, unseen: null };

interface Balanced {
  readonly arns: string;
  readonly groups: readonly BalancedGroup[];
  /** When to read the load balancers again. Null: all target groups have one. */
  readonly againMs: number | null;
}

export class TrafficPoller {
  #balanced: Balanced | null = null;
  #seen = NOTHING;
  #nextMs = 0;

  /** Never rejects. */
  async poll(session: Session, spec: Pick<Spec, 'workloads'>, nowMs: number): Promise<TrafficSeen> {
    const arns = targetGroupsOf(spec.workloads).sort();
    if (arns.length === 0) return NOTHING;
    const changed = this.#balanced !== null && this.#balanced.arns !== arns.join();
    if (nowMs < this.#nextMs && !changed) return this.#seen;
    const signal = AbortSignal.timeout(ANSWER_MS);
    try {
      const groups = await this.#groupsOf(session, arns, nowMs, signal);
      this.#seen =
        groups.length === 0 ? NOTHING : { traffic: await readTraffic(session, groups, nowMs, signal), unseen: null };
      this.#nextMs = nowMs + MINUTE_MS;
    } catch (error) {
      const why = signal.aborted ? `No response within ${ANSWER_MS / 1_000} s.` : session.explain(error).message;
      this.#seen = { traffic: null, unseen: { what: 'traffic', why } };
      const lasting = deniedAction(error, callOf(error)) !== null || classify(error).kind === 'throttle';
      this.#nextMs = nowMs + (lasting ? SELDOM_MS : MINUTE_MS);
    }
    return this.#seen;
  }

  async #groupsOf(
    session: Session,
    arns: readonly string[],
    nowMs: number,
    signal: AbortSignal,
  ): Promise<readonly BalancedGroup[]> {
    const known = this.#balanced;
    if (known !== null && known.arns === arns.join() && (known.againMs === null || nowMs < known.againMs)) {
      return known.groups;
    }
    const answers = await inParallel(arns, (arn) => readBalancers(session, arn, signal));
    const groups = pairsOf(arns, answers);
    const againMs = answers.some((balancers) => balancers.length === 0) ? nowMs + SELDOM_MS : null;
    this.#balanced = { arns: arns.join(), groups, againMs };
    return groups;
  }
}

async function readTraffic(
  session: Session,
  groups: readonly BalancedGroup[],
  nowMs: number,
  signal: AbortSignal,
): Promise<Traffic> {
  const endMs = Math.floor(nowMs / MINUTE_MS) * MINUTE_MS;
  return trafficOf(await readMetrics(session, groups, endMs - MINUTES * MINUTE_MS, endMs, signal), endMs);
}

/** The last hour, by minute. */
export interface Traffic {
  readonly card: TrafficCard;
  readonly samples: Samples;
}

export const MINUTES = 60;
/** CloudWatch data is at most this late. An older minute without data had no requests. */
const LATE_MINUTES = 5;

/** @param endMs a full minute. The result covers the hour before it. */
export function trafficOf(results: readonly MetricDataResult[], endMs: number): Traffic {
  const startMs = endMs - MINUTES * MINUTE_MS;
  const requests = minutes(0);
  const failures = minutes(0);
  const p99 = minutes<number | null>(null);
  const healthy = minutes<number | null>(null);
  let last = MINUTES - LATE_MINUTES;
  for (const { Id: id = '', Timestamps = [], Values = [] } of results) {
    Timestamps.forEach((at, k) => {
      const value = Values[k];
      const i = Math.floor((at.getTime() - startMs) / MINUTE_MS);
      if (!(i >= 0 && i < MINUTES) || value === undefined || !(value >= 0 && value < Number.MAX_VALUE)) return;
      if (id.startsWith('time')) p99[i] = Math.max(p99[i] ?? 0, tidy(value * 1_000));
      // A node can be missing in a group, because some workloads run on few nodes.
      else if (id.startsWith('healthy')) healthy[i] = Math.max(healthy[i] ?? 0, Math.round(value));
      else {
        const counts = id.startsWith('requests') ? requests : failures;
        counts[i] = (counts[i] ?? 0) + value;
        last = Math.max(last, i);
      }
    });
  }
  // RequestCount of a target group does not include requests that the load balancer rejected before it chose a
  // target.
  const sent = sumOf(requests, (count, i) => Math.max(count, failures[i] ?? 0));
  const rates = requests.map((count, i) => (i > last ? null : tidy(count / (MINUTE_MS / 1_000))));
  return {
    card: {
      sent: Math.round(sent),
      failed: Math.round(sum(failures)),
      rate: rates[last] ?? 0,
      p99Ms: p99[last] ?? null,
      byMinute: { at: `${timeText(startMs + last * MINUTE_MS).slice(11, 16)} UTC` },
    },
    samples: { startMs, everyMs: MINUTE_MS, requests: rates, failed: failures.map(Math.round), healthy },
  };
}

const minutes = <T>(value: T): T[] => Array.from({ length: MINUTES }, () => value);

/** Rounds to the displayed precision. */
function tidy(value: number): number {
  const scale = value < 1 ? 100 : value < 100 ? 10 : 1;
  return Math.round(value * scale) / scale;
}
