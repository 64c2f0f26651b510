/** Input of GetMetricData, from JSON or the query protocol. */
import { z } from 'zod';
import { AwsError, unsupportedParameter } from '../wire/error.ts';

const MAX_QUERIES = 500;
/** Maximum and default number of points per response. */
const MAX_DATAPOINTS = 100_800;
const HIGH_RESOLUTION = [1, 5, 10, 20, 30];

const text = z.string().min(1);

const isPeriod = (seconds: number): boolean =>
  HIGH_RESOLUTION.includes(seconds) || (Number.isSafeInteger(seconds) && seconds > 0 && seconds % 60 === 0);

export type Statistic =
  | { readonly kind: 'SampleCount' | 'Sum' | 'Average' | 'Minimum' | 'Maximum' }
  | { readonly kind: 'percentile'; readonly percent: number };

/** `Sum`, `p99`, `p99.9`, and others; null for an unsupported statistic. */
function readStatistic(text: string): Statistic | null {
  switch (text) {
    case 'SampleCount':
    case 'Sum':
    case 'Average':
    case 'Minimum':
    case 'Maximum':
      return { kind: text };
  }
  const percent = Number(/^p(\d{1,3}(?:\.\d{1,10})?)$/.exec(text)?.[1] ?? Number.NaN);
  return percent >= 0 && percent <= 100 ? { kind: 'percentile', percent } : null;
}

const metricStat = z.strictObject({
  Metric: z.strictObject({
    Namespace: text,
    MetricName: text,
    Dimensions: z
      .array(z.strictObject({ Name: text, Value: text }))
      .max(30)
      .default([]),
  }),
  Period: z.number().refine(isPeriod, `must be one of ${HIGH_RESOLUTION.join(', ')} or a multiple of 60.`),
  Stat: text.transform((given, context) => {
    const statistic = readStatistic(given);
    if (statistic === null) context.addIssue({ code: 'custom', message: 'is not a valid statistic.', input: given });
    return statistic ?? z.NEVER;
  }),
  Unit: z.string().optional(),
});

const query = z.strictObject({
  Id: z.string().regex(/^[a-z][a-zA-Z0-9_]{0,254}$/, {
    error: 'must begin with a lower-case letter and hold letters, digits and _ alone.',
  }),
  MetricStat: metricStat,
  Label: z.string().optional(),
  ReturnData: z.boolean().default(true),
});

/** In ms since 1970. In JSON, a time is a number of seconds. */
const time = z.union([z.date().transform(Number), z.number().transform((seconds) => seconds * 1_000)]);

const input = z
  .strictObject({
    StartTime: time,
    EndTime: time,
    NextToken: z.string().optional(),
    ScanBy: z.enum(['TimestampDescending', 'TimestampAscending'], 'is not valid.').default('TimestampDescending'),
    MaxDatapoints: z
      .number()
      .refine((count) => Number.isInteger(count) && count >= 1 && count <= MAX_DATAPOINTS, {
        error: `must be from 1 to ${MAX_DATAPOINTS}.`,
      })
      .default(MAX_DATAPOINTS),
    LabelOptions: z
      .strictObject({
        Timezone: z
          .string()
          .regex(/^[+-]\d{4}$/, 'must be a sign and four digits.')
          .optional(),
      })
      .optional(),
    MetricDataQueries: z.array(query).min(1).max(MAX_QUERIES).superRefine(checkIds),
  })
  .refine(({ StartTime, EndTime }) => StartTime < EndTime, {
    path: ['StartTime'],
    error: 'must be less than the parameter EndTime.',
  });

export type MetricStat = z.output<typeof metricStat>;
export type DataRequest = z.output<typeof input>;

function checkIds(queries: readonly z.output<typeof query>[], context: z.RefinementCtx): void {
  const ids = new Set<string>();
  for (const [index, { Id }] of queries.entries()) {
    if (ids.has(Id)) context.addIssue({ code: 'custom', path: [index, 'Id'], message: 'is not unique.', input: Id });
    ids.add(Id);
  }
}

/** As in AWS, one error lists all mistakes, one per line. The emulator reports the first twenty. @throws AwsError */
export function readDataRequest(value: unknown): DataRequest {
  const { data, error } = input.safeParse(value, { reportInput: true });
  for (const issue of error?.issues ?? []) {
    if (issue.code === 'unrecognized_keys') throw unsupportedParameter(nameOf([...issue.path, issue.keys[0] ?? '']));
  }
  const mistakes = (error?.issues ?? []).slice(0, 20).map(mistakeOf);
  if (data?.MetricDataQueries.some(({ ReturnData }) => ReturnData) === false) {
    mistakes.push('At least one query must return data.');
  }
  if (data === undefined || mistakes.length > 0) throw new AwsError('ValidationError', mistakes.join('\n'));
  return data;
}

/** Name of a parameter in the query protocol. */
const nameOf = (path: readonly PropertyKey[]): string =>
  path.map((part) => (typeof part === 'number' ? `member.${part + 1}` : String(part))).join('.') || 'input';

function mistakeOf(issue: z.core.$ZodIssue): string {
  const { input: given, message } = issue;
  const name = nameOf(issue.path);
  if (given === undefined || given === '') return `The parameter ${name} is required.`;
  switch (issue.code) {
    case 'too_small':
      return `The collection ${name} must not have a size less than ${issue.minimum}.`;
    case 'too_big':
      return `The collection ${name} must not have a size greater than ${issue.maximum}.`;
    case 'custom':
    case 'invalid_format':
    case 'invalid_value':
      return typeof given === 'object'
        ? `The parameter ${name} ${message}`
        : `The value ${String(given).slice(0, 60)} for parameter ${name} ${message}`;
    default:
      return `The parameter ${name} is not valid: ${message}`;
  }
}
