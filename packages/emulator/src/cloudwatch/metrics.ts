/**
 * Metrics of AWS/ApplicationELB, from the counters of the emulator's load balancers. As in AWS, each metric has the
 * dimension of the load balancer, and most also exist with the target group. Other metrics of load balancers have no data.
 *
 * @see https://docs.aws.amazon.com/elasticloadbalancing/latest/application/load-balancer-cloudwatch-metrics.html
 */
import { Histogram } from '../balancer/histogram.ts';
import type { TrafficMinute, TrafficSeries } from '../balancer/traffic.ts';
import type { MetricStat, Statistic } from './input.ts';

export const BALANCER_NAMESPACE = 'AWS/ApplicationELB';

/** `app/NAME/ID` of `arn:...:loadbalancer/app/NAME/ID`. */
export const balancerName = (arn: string): string => arn.split(':loadbalancer/')[1] ?? '';
/** `targetgroup/NAME/ID` of `arn:...:targetgroup/NAME/ID`. */
export const groupName = (arn: string): string => arn.split(':').at(-1) ?? '';

/** Samples of a period: a count of events, or measured durations. */
type Samples =
  { readonly kind: 'ones'; readonly count: number } | { readonly kind: 'times'; readonly times: Histogram };

interface MetricKind {
  readonly unit: 'Count' | 'Seconds';
  /** False for responses that the load balancer generates. AWS reports them only by load balancer. */
  readonly byGroup: boolean;
  samples(minutes: readonly Readonly<TrafficMinute>[]): Samples;
}

interface Counter extends MetricKind {
  count(minute: Readonly<TrafficMinute>): number;
}

const counted = (byGroup: boolean, count: Counter['count']): Counter => ({
  unit: 'Count',
  byGroup,
  count,
  samples: (minutes) => ({ kind: 'ones', count: minutes.reduce((sum, minute) => sum + count(minute), 0) }),
});
const answered = (digit: number): Counter => counted(true, ({ targetAnswers }) => targetAnswers[digit] ?? 0);
const own = (...statuses: number[]): Counter =>
  counted(false, ({ ownAnswers }) => statuses.reduce((sum, status) => sum + (ownAnswers.get(status) ?? 0), 0));

export const COUNTERS: Readonly<Record<string, Counter>> = {
  RequestCount: counted(true, ({ requests }) => requests),
  HTTPCode_Target_2XX_Count: answered(2),
  HTTPCode_Target_3XX_Count: answered(3),
  HTTPCode_Target_4XX_Count: answered(4),
  HTTPCode_Target_5XX_Count: answered(5),
  HTTPCode_ELB_5XX_Count: own(502, 503, 504),
  HTTPCode_ELB_502_Count: own(502),
  HTTPCode_ELB_503_Count: own(503),
  HTTPCode_ELB_504_Count: own(504),
};

const METRICS: Readonly<Record<string, MetricKind>> = {
  ...COUNTERS,
  TargetResponseTime: {
    unit: 'Seconds',
    byGroup: true,
    samples: (minutes) => {
      const times = new Histogram();
      for (const minute of minutes) if (minute.times !== null) times.merge(minute.times);
      return { kind: 'times', times };
    },
  },
};

export interface Point {
  /** Start of the period. */
  readonly atMs: number;
  readonly value: number;
}

export interface Span {
  /** Inclusive; rounded down to the period. */
  readonly startMs: number;
  /** Exclusive. */
  readonly endMs: number;
  readonly nowMs: number;
}

/**
 * Points in chronological order. Periods without data have no point. Load balancers report a minute after it ends, so
 * the current minute has no data.
 */
export function pointsOf(
  { Metric, Period, Stat, Unit }: MetricStat,
  series: readonly TrafficSeries[],
  { startMs, endMs, nowMs }: Span,
): Point[] {
  const { Namespace, MetricName } = Metric;
  const metric = Object.hasOwn(METRICS, MetricName) ? METRICS[MetricName] : undefined;
  if (metric === undefined || Namespace !== BALANCER_NAMESPACE) return [];
  if (Unit !== undefined && Unit !== metric.unit) return [];
  const periodMs = Period * 1_000;
  const fromMs = Math.floor(startMs / periodMs) * periodMs;
  const periods = new Map<number, Readonly<TrafficMinute>[]>();
  for (const { traffic } of series.filter((one) => fits(Metric, metric.byGroup, one))) {
    for (const minute of traffic.minutes()) {
      const minuteMs = minute.minute * 60_000;
      const atMs = Math.floor(minuteMs / periodMs) * periodMs;
      if (atMs < fromMs || atMs >= endMs || minuteMs + 60_000 > nowMs) continue;
      const period = periods.get(atMs);
      if (period === undefined) periods.set(atMs, [minute]);
      else period.push(minute);
    }
  }
  return [...periods]
    .sort(([a], [b]) => a - b)
    .flatMap(([atMs, minutes]) => {
      const value = statisticOf(metric.samples(minutes), Stat);
      return value === null ? [] : [{ atMs, value }];
    });
}

/** The dimensions must match those of the metric exactly. */
function fits(
  { Dimensions }: MetricStat['Metric'],
  byGroup: boolean,
  { balancerArn, groupArn }: TrafficSeries,
): boolean {
  const of = (name: string): string | undefined => Dimensions.find(({ Name }) => Name === name)?.Value;
  if (of('LoadBalancer') !== balancerName(balancerArn)) return false;
  if (Dimensions.length === 1) return true;
  return byGroup && Dimensions.length === 2 && of('TargetGroup') === groupName(groupArn);
}

/** Null when there is no value. Durations are in seconds. */
function statisticOf(samples: Samples, statistic: Statistic): number | null {
  if (samples.kind === 'ones') {
    if (samples.count === 0) return null;
    // Each event is a sample with the value 1.
    return statistic.kind === 'Sum' || statistic.kind === 'SampleCount' ? samples.count : 1;
  }
  const { times } = samples;
  if (times.count === 0) return null;
  switch (statistic.kind) {
    case 'SampleCount':
      return times.count;
    case 'Sum':
      return times.sumMs / 1_000;
    case 'Average':
      return times.sumMs / times.count / 1_000;
    case 'Minimum':
      return times.minMs / 1_000;
    case 'Maximum':
      return times.maxMs / 1_000;
    case 'percentile':
      return (times.percentileMs(statistic.percent) ?? 0) / 1_000;
  }
}
