/** Counts the requests of a drill from the CloudWatch metrics of the cluster's Application Load Balancers. */
import type { MetricDataResult } from '@aws-sdk/client-cloudwatch';
import { pause } from '@synkti/aws/pause';
import type { Session } from '@synkti/client';
import type { Finding } from '@synkti/client/checks';
import { balancedGroupsOf, readMetrics, targetGroupsOf } from '@synkti/client/view';
import { isLoopback } from '@synkti/core/loopback';
import type { Spec } from '@synkti/core/spec/spec';
import { countText } from '@synkti/core/text/format';
import { MINUTE_MS } from '@synkti/core/units';

export interface RequestCounts {
  readonly sent: number;
  /** Responses with a status from 500 to 599, from a target or from the load balancer itself. */
  readonly failed: number;
}

export interface CountedRequests {
  /** The whole minutes that overlap with the drill. */
  readonly during: RequestCounts;
  readonly before: RequestCounts;
}

export interface Period {
  readonly startedMs: number;
  readonly endedMs: number;
}

const BEFORE_MINUTES = 15;
/** How long CloudWatch can take to publish a minute. */
const LATE_MS = 5 * MINUTE_MS;
const POLL_MS = 20_000;

const minutesOf = ({ startedMs, endedMs }: Period) => ({
  fromMs: Math.floor(startedMs / MINUTE_MS) * MINUTE_MS,
  toMs: Math.ceil(endedMs / MINUTE_MS) * MINUTE_MS,
});

/** Waits until CloudWatch has the last minute of the drill. Returns the counts, or the reason why there are none. */
export async function countRequests(
  session: Session,
  spec: Pick<Spec, 'workloads'>,
  period: Period,
  { signal, say }: { readonly signal: AbortSignal; readonly say: (text: string) => void },
): Promise<CountedRequests | string> {
  const { fromMs, toMs } = minutesOf(period);
  // The emulator publishes a minute as soon as it ends.
  const lateMs = session.endpoint !== null && isLoopback(session.endpoint) ? 0 : LATE_MS;
  try {
    const groups = await balancedGroupsOf(session, targetGroupsOf(spec.workloads), signal);
    if (groups.length === 0) return 'the cluster has no Application Load Balancer';
    say('Waiting up to 6 minutes for the metrics of the load balancer. Ctrl-C writes the record without them.');
    await pause(Math.max(0, toMs + 1_000 - Date.now()), signal);
    while (!signal.aborted) {
      const isLast = Date.now() >= toMs + lateMs;
      const results = await readMetrics(session, groups, fromMs - BEFORE_MINUTES * MINUTE_MS, toMs + LATE_MS, signal);
      // The newest minute can still grow, so a minute is complete only when a later one exists.
      const isComplete = results.some(({ Timestamps = [] }) => Timestamps.some((at) => at.getTime() >= toMs));
      if (isComplete || isLast) return countsIn(results, period);
      await pause(POLL_MS, signal);
    }
  } catch (error) {
    if (!signal.aborted) return session.explain(error).message.replace(/\.$/, '');
  }
  return 'the wait for the metrics was canceled';
}

export function countsIn(results: readonly MetricDataResult[], period: Period): CountedRequests {
  const { fromMs, toMs } = minutesOf(period);
  const counts = (isIn: (ms: number) => boolean): RequestCounts => {
    const sum = (kind: string): number =>
      results
        .filter(({ Id }) => Id?.startsWith(kind))
        .flatMap(({ Timestamps = [], Values = [] }) => Values.filter((_, i) => isIn(Number(Timestamps[i]))))
        .reduce((total, value) => total + value, 0);
    const failed = Math.round(sum('failed') + sum('refused'));
    // RequestCount omits the requests for which the load balancer found no target.
    return { sent: Math.max(failed, Math.round(sum('requests'))), failed };
  };
  return { during: counts((ms) => ms >= fromMs && ms < toMs), before: counts((ms) => ms < fromMs) };
}

/**
 * A service in production can have errors all the time. So a drill fails if it has more errors than the preceding minutes
 * suggest, by three standard deviations of a Poisson distribution. Without earlier errors, a single one fails it.
 */
export function findingOf({ during, before }: CountedRequests): Finding {
  const textOf = ({ sent, failed }: RequestCounts): string => `${failed} of ${countText(sent, 'request')}`;
  const usual = before.sent === 0 ? 0 : (during.sent * before.failed) / before.sent;
  const isUsual = during.failed <= usual + 3 * Math.sqrt(usual);
  const earlier = `${textOf(before)} in the ${BEFORE_MINUTES} minutes before`;
  return {
    ...(isUsual && during.failed > 0 && { text: 'No more requests fail than before the drill' }),
    figure: `${textOf(during)} failed at the load balancer, ${earlier}`,
    because: isUsual ? [] : [`CloudWatch counted ${countText(during.failed, 'response')} with a 5xx status`],
  };
}
