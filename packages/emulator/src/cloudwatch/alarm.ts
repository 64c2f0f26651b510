/** The settings of an alarm, with the names of the API, and how the values of a metric alarm follow from the samples. */

import { failure, type Result, success } from '@synkti/core/result';
import { z } from 'zod';
import { parseExpression } from './math.ts';
import type { MetricId, Samples } from './samples.ts';
import { isEmulated } from './service-metrics.ts';

/** Templates may contain numbers and booleans as strings. */
const count = z.coerce.number().int().positive();
const flag = z.union([z.boolean(), z.stringbool()]);
const texts = z.array(z.string()).default([]);
const dimensions = z.array(z.object({ Name: z.string(), Value: z.coerce.string() })).default([]);

const metricStat = z.object({
  Metric: z.object({
    Namespace: z.string().default(''),
    MetricName: z.string().default(''),
    Dimensions: dimensions,
  }),
  Period: count,
  Stat: z.string(),
});

const common = {
  AlarmDescription: z.string().optional(),
  ActionsEnabled: flag.default(true),
  OKActions: texts,
  AlarmActions: texts,
  InsufficientDataActions: texts,
};

export const compositeSettings = z.object({ ...common, AlarmRule: z.string().max(10_240) });

export type CompositeSettings = z.output<typeof compositeSettings>;

export const alarmSettings = z.object({
  ...common,
  Namespace: z.string().optional(),
  MetricName: z.string().optional(),
  Dimensions: dimensions,
  Statistic: z.string().optional(),
  ExtendedStatistic: z.string().optional(),
  Period: count.optional(),
  Metrics: z
    .array(
      z.object({
        Id: z.string(),
        MetricStat: metricStat.optional(),
        Expression: z.string().optional(),
        Label: z.string().optional(),
        ReturnData: flag.default(true),
      }),
    )
    .max(20)
    .optional(),
  EvaluationPeriods: count.max(10_080).default(1),
  DatapointsToAlarm: count.optional(),
  Threshold: z.coerce.number().optional(),
  ComparisonOperator: z.string().default(''),
  TreatMissingData: z.string().optional(),
});

export type AlarmSettings = z.output<typeof alarmSettings>;

/** Returns the value of a period, or null if it has none. @param ago 0 is the latest period */
type Reader = (samples: Samples, ago: number) => number | null;

export interface Watch {
  readonly read: Reader;
  readonly breaches: (value: number) => boolean;
  /** The comparison in words, such as `greater than the threshold (0)`. */
  readonly condition: string;
}

const COMPARISONS = new Map<string, readonly [string, (value: number, threshold: number) => boolean]>([
  ['GreaterThanThreshold', ['greater than', (value, threshold) => value > threshold]],
  ['GreaterThanOrEqualToThreshold', ['greater than or equal to', (value, threshold) => value >= threshold]],
  ['LessThanThreshold', ['less than', (value, threshold) => value < threshold]],
  ['LessThanOrEqualToThreshold', ['less than or equal to', (value, threshold) => value <= threshold]],
]);

const STATISTICS = ['SampleCount', 'Sum', 'Minimum', 'Maximum', 'Average'] as const;

/** The error names the feature that the emulator lacks to evaluate the alarm. */
export function watchOf(settings: AlarmSettings): Result<Watch, string> {
  const { Threshold = 0, ComparisonOperator, Metrics, Namespace = '', MetricName = '', Dimensions } = settings;
  const comparison = COMPARISONS.get(ComparisonOperator);
  if (comparison === undefined) return failure(`the comparison ${ComparisonOperator}`);
  const statistic = settings.Statistic ?? settings.ExtendedStatistic ?? '';
  const reader =
    Metrics === undefined
      ? metricReader({ Namespace, MetricName, Dimensions }, settings.Period ?? 60, statistic)
      : queryReader(Metrics.find(({ ReturnData }) => ReturnData)?.Id ?? '', Metrics);
  if (!reader.ok) return reader;
  const [words, compare] = comparison;
  const condition = `${words} the threshold (${Threshold})`;
  return success({ read: reader.value, breaches: (value) => compare(value, Threshold), condition });
}

function metricReader(metric: MetricId, seconds: number, name: string): Result<Reader, string> {
  if (!isEmulated(metric)) return failure(`the metric ${metric.MetricName} of ${metric.Namespace}`);
  const statistic = STATISTICS.find((one) => one === name);
  if (statistic === undefined) return failure(`the statistic ${name}`);
  if (seconds % 60 !== 0) return failure(`a period of ${seconds} s`);
  return success((samples, ago) => {
    const summary = samples.period(metric, seconds / 60, ago);
    if (summary === null) return null;
    return statistic === 'Average' ? summary.Sum / summary.SampleCount : summary[statistic];
  });
}

function queryReader(id: string, queries: NonNullable<AlarmSettings['Metrics']>): Result<Reader, string> {
  const query = queries.find(({ Id }) => Id === id);
  if (query === undefined) return failure(`the missing or circular query "${id}"`);
  const { MetricStat, Expression = '' } = query;
  if (MetricStat !== undefined) return metricReader(MetricStat.Metric, MetricStat.Period, MetricStat.Stat);
  const expression = parseExpression(Expression);
  if (!expression.ok) return failure(`${expression.error} in metric math`);
  // Operands cannot see this query, so a circular expression ends with an error instead of an endless recursion.
  const others = queries.filter((other) => other !== query);
  const readers = new Map<string, Reader>();
  for (const operand of new Set(expression.value.ids)) {
    const reader = queryReader(operand, others);
    if (!reader.ok) return reader;
    readers.set(operand, reader.value);
  }
  const { formula } = expression.value;
  return success((samples, ago) => formula((operand) => readers.get(operand)?.(samples, ago) ?? null));
}
