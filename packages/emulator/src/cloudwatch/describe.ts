/** DescribeAlarms and DescribeAlarmHistory. The emulator records only changes of state. */
import { z } from 'zod';
import { AwsError } from '../wire/error.ts';
import { validated } from '../wire/json-service.ts';
import { type Alarms, typeOf } from './alarms.ts';
import { ALARM_STATES } from './evaluation.ts';

export type AlarmSource = Pick<Alarms, 'list' | 'history' | 'setState'>;

const common = {
  AlarmTypes: z.array(z.string()).default(['MetricAlarm']),
  MaxRecords: z.number().int().min(1).max(100).default(50),
  NextToken: z.string().optional(),
};

const alarmsInput = z.strictObject({
  ...common,
  AlarmNames: z.array(z.string()).max(100).optional(),
  AlarmNamePrefix: z.string().optional(),
  StateValue: z.enum(ALARM_STATES).optional(),
  ActionPrefix: z.string().optional(),
});

/** In JSON, a time is a number of seconds. */
const date = z.union([z.date(), z.number().transform((seconds) => new Date(seconds * 1_000))]);

const historyInput = z.strictObject({
  ...common,
  AlarmName: z.string().optional(),
  HistoryItemType: z.string().default('StateUpdate'),
  StartDate: date.optional(),
  EndDate: date.optional(),
  ScanBy: z.enum(['TimestampDescending', 'TimestampAscending']).default('TimestampDescending'),
});

/** @throws AwsError */
export function describeAlarms(alarms: AlarmSource, input: unknown) {
  const request = validated(alarmsInput, input);
  const { AlarmNames, AlarmNamePrefix, StateValue, ActionPrefix } = request;
  if (AlarmNames !== undefined && AlarmNamePrefix !== undefined) {
    throw new AwsError('ValidationError', 'AlarmNames and AlarmNamePrefix cannot be used together.');
  }
  const found = alarms.list().filter((alarm) => {
    const actions = [...alarm.AlarmActions, ...alarm.OKActions, ...alarm.InsufficientDataActions];
    return (
      request.AlarmTypes.includes(typeOf(alarm)) &&
      (AlarmNames?.includes(alarm.AlarmName) ?? alarm.AlarmName.startsWith(AlarmNamePrefix ?? '')) &&
      (StateValue === undefined || alarm.StateValue === StateValue) &&
      (ActionPrefix === undefined || actions.some((action) => action.startsWith(ActionPrefix)))
    );
  });
  const { items, NextToken } = pageOf(found, request);
  const MetricAlarms = items.flatMap((alarm) => ('AlarmRule' in alarm ? [] : alarm));
  return { MetricAlarms, CompositeAlarms: items.filter((alarm) => 'AlarmRule' in alarm), NextToken };
}

/** @throws AwsError */
export function describeAlarmHistory(alarms: AlarmSource, input: unknown) {
  const request = validated(historyInput, input);
  const found = alarms
    .history()
    .filter(
      ({ AlarmName, AlarmType, HistoryItemType, Timestamp }) =>
        request.AlarmTypes.includes(AlarmType) &&
        AlarmName === (request.AlarmName ?? AlarmName) &&
        HistoryItemType === request.HistoryItemType &&
        Timestamp >= (request.StartDate ?? Timestamp) &&
        Timestamp <= (request.EndDate ?? Timestamp),
    );
  const { items, NextToken } = pageOf(request.ScanBy === 'TimestampAscending' ? found : found.reverse(), request);
  return { AlarmHistoryItems: items, NextToken };
}

function pageOf<T>(all: readonly T[], { MaxRecords, NextToken = '0' }: z.output<z.ZodObject<typeof common>>) {
  if (!/^\d{1,6}$/.test(NextToken)) throw new AwsError('InvalidNextToken', 'The next token is not valid');
  const end = Number(NextToken) + MaxRecords;
  return { items: all.slice(Number(NextToken), end), NextToken: end < all.length ? String(end) : undefined };
}
