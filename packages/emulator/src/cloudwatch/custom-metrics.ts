/** The metrics that programs and functions have sent, as GetMetricData and ListMetrics return them. */
import { z } from 'zod';
import { validated } from '../wire/json-service.ts';
import type { MetricStat } from './input.ts';
import type { Point, Span } from './metrics.ts';
import type { Samples } from './samples.ts';

/** Returns the points in chronological order. Only sums are kept of the values, so a percentile has no points. */
export function customPoints({ Metric, Period, Stat }: MetricStat, samples: Samples, span: Span): Point[] {
  if (Stat.kind === 'percentile') return [];
  const periodMs = Period * 1_000;
  return [...samples.byPeriod(Metric, periodMs)]
    .filter(([atMs]) => atMs >= Math.floor(span.startMs / periodMs) * periodMs && atMs < span.endMs)
    .map(([atMs, sums]) => ({ atMs, value: Stat.kind === 'Average' ? sums.Sum / sums.SampleCount : sums[Stat.kind] }));
}

const listInput = z.strictObject({
  Namespace: z.string().optional(),
  MetricName: z.string().optional(),
  Dimensions: z.array(z.strictObject({ Name: z.string(), Value: z.string().optional() })).default([]),
  RecentlyActive: z.literal('PT3H').optional(),
  NextToken: z.string().optional(),
});

/** @throws AwsError */
export function listMetrics(samples: Samples, input: unknown): object {
  const { Namespace, MetricName, Dimensions } = validated(listInput, input);
  const Metrics = samples
    .metrics()
    .filter(
      (one) => one.Namespace === (Namespace ?? one.Namespace) && one.MetricName === (MetricName ?? one.MetricName),
    )
    .filter((metric) =>
      Dimensions.every(({ Name, Value }) =>
        metric.Dimensions.some((one) => one.Name === Name && one.Value === (Value ?? one.Value)),
      ),
    );
  return { Metrics };
}
