/** SetAlarmState and PutMetricData, with which users and their programs make alarms fire. */
import { z } from 'zod';
import { AwsError } from '../wire/error.ts';
import { validated } from '../wire/json-service.ts';
import type { Alarms } from './alarms.ts';
import { ALARM_STATES } from './evaluation.ts';
import type { Samples } from './samples.ts';

const stateInput = z.strictObject({
  AlarmName: z.string(),
  StateValue: z.enum(ALARM_STATES),
  StateReason: z.string().max(1_023),
  StateReasonData: z.string().optional(),
});

/** @throws AwsError */
export function setAlarmState(alarms: Pick<Alarms, 'setState'>, input: unknown): object {
  const { AlarmName, StateValue, StateReason } = validated(stateInput, input);
  if (alarms.setState(AlarmName, StateValue, StateReason)) return {};
  throw new AwsError('ResourceNotFound', `The alarm ${AlarmName} does not exist.`, 404);
}

const datum = z.strictObject({
  MetricName: z.string(),
  Dimensions: z.array(z.strictObject({ Name: z.string(), Value: z.string() })).default([]),
  Value: z.number().optional(),
  Values: z.array(z.number()).max(150).default([]),
  Counts: z.array(z.number().nonnegative()).default([]),
  // The time is ignored, and a value counts toward the current minute, because the emulator's minutes are shortened.
  Timestamp: z.unknown().optional(),
  Unit: z.string().optional(),
  StorageResolution: z.number().optional(),
});

const dataInput = z.strictObject({ Namespace: z.string(), MetricData: z.array(datum).max(1_000) });

/** @throws AwsError */
export function putMetricData(samples: Pick<Samples, 'add'>, input: unknown): object {
  const { Namespace, MetricData } = validated(dataInput, input);
  for (const { MetricName, Dimensions, Value, Values, Counts } of MetricData) {
    const values = Value === undefined ? Values : [Value];
    for (const [i, value] of values.entries())
      samples.add({ Namespace, MetricName, Dimensions }, value, Counts[i] ?? 1);
  }
  return {};
}
