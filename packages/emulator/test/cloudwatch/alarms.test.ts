import { CloudWatchClient, DescribeAlarmHistoryCommand, DescribeAlarmsCommand } from '@aws-sdk/client-cloudwatch';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { stateOf } from '../../src/cloudwatch/evaluation.ts';
import { parseExpression } from '../../src/cloudwatch/math.ts';
import { Samples } from '../../src/cloudwatch/samples.ts';
import { startEmulator } from '../../src/emulator.ts';
import type { AwsEmulator } from '../../src/types.ts';

describe('the state of an alarm', () => {
  // The examples of AWS's guide. The newest point is on the right: 0 is fine, X breaches, and - is missing.
  it.each([
    [3, '0-X-X', 'OK', 'OK', 'OK', 'OK'],
    [3, '0----', 'OK', 'OK', 'OK', 'OK'],
    [3, '-----', 'INSUFFICIENT_DATA', null, 'ALARM', 'OK'],
    [3, '0XX-X', 'ALARM', 'ALARM', 'ALARM', 'ALARM'],
    [3, '--X--', 'ALARM', null, 'ALARM', 'OK'],
    [3, '---X-', 'INSUFFICIENT_DATA', null, 'ALARM', 'OK'],
    [2, '0-X-X', 'ALARM', 'ALARM', 'ALARM', 'ALARM'],
    [2, '00X0X', 'ALARM', 'ALARM', 'ALARM', 'ALARM'],
    [2, '0-X--', 'OK', 'OK', 'ALARM', 'OK'],
    [2, '----0', 'OK', 'OK', 'ALARM', 'OK'],
    [2, '---X-', 'ALARM', null, 'ALARM', 'OK'],
  ])('with %i of 3 points and %s', (DatapointsToAlarm, points, ...states) => {
    const breaches = [...points].reverse().map((point) => (point === '-' ? null : point === 'X'));
    const found = ['missing', 'ignore', 'breaching', 'notBreaching'].map((TreatMissingData) =>
      stateOf(breaches, { EvaluationPeriods: 3, DatapointsToAlarm, TreatMissingData }),
    );
    expect(found).toEqual(states);
  });
});

describe('metric math', () => {
  const VALUES: Readonly<Record<string, number>> = { two: 2, six: 6, zero: 0 };
  it.each([
    ['two + six * 1.5 - -1', 12],
    ['(two + six) / two / two', 2],
    ['two + none', 2],
    ['none + 1', null],
    ['six / zero', null],
    ['FILL(none, 7) + FILL(two, 7)', 9],
    ['IF(six > 2, six - 2, 0)', 4],
    ['IF(two > 2, 1, 5)', 5],
    ['IF(two > 2, 1)', null],
    ['IF(none > 2, 1, 5)', null],
    ['two >= 2 AND six < 6', 0],
    ['two <= 2 OR zero == 1 && zero != 0', 1],
  ])('%s is %s', (text, value) => {
    const parsed = parseExpression(text);
    expect(parsed.ok ? parsed.value.formula((id) => VALUES[id] ?? null) : parsed.error).toBe(value);
  });

  it.each([
    ['RATE(two)', 'RATE'],
    ['FILL(two, REPEAT)', 'REPEAT'],
    ['IF(two)', 'IF'],
    ['(two', 'its end'],
    ['two ^ 2', '^'],
  ])('names what it lacks for %s', (text, error) => expect(parseExpression(text)).toEqual({ ok: false, error }));
});

it('reads the embedded metric format: each set of dimensions is a metric of its own', () => {
  const samples = new Samples();
  const Metrics = [{ Name: 'Jobs' }, { Name: 'Absent' }];
  const _aws = { CloudWatchMetrics: [{ Namespace: 'Shop', Dimensions: [['a', 'b'], ['unknown']], Metrics }] };
  samples.addFromLog(JSON.stringify({ _aws, a: '1', b: '2', Jobs: [3, 5] }));
  samples.addFromLog('{"_aws": cut off');
  const read = (MetricName: string, dimensions: object, ago = 0) => {
    const Dimensions = Object.entries(dimensions).map(([Name, Value]) => ({ Name, Value }));
    return samples.period({ Namespace: 'Shop', MetricName, Dimensions }, 2, ago);
  };
  expect(read('Jobs', {})).toBeNull();
  samples.endMinute();
  expect(read('Jobs', { b: '2', a: '1' })).toEqual({ SampleCount: 2, Sum: 8, Minimum: 3, Maximum: 5 });
  expect([read('Jobs', {})?.Sum, read('Jobs', { a: '1' }), read('Absent', {})]).toEqual([8, null, null]);
  samples.endMinute();
  samples.endMinute();
  expect([read('Jobs', {}), read('Jobs', {}, 1)?.Sum]).toEqual([null, 8]);
});

describe('the alarms of a stack', () => {
  let cloud: AwsEmulator;
  beforeAll(async () => {
    const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
    cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null, timeScale: 100 });
  });
  afterAll(() => cloud.stop());

  const alarm = (AlarmName: string, more: object = {}) => ({
    Type: 'AWS::CloudWatch::Alarm',
    Properties: {
      AlarmName,
      Namespace: 'AWS/SQS',
      MetricName: 'ApproximateNumberOfMessagesVisible',
      Dimensions: [{ Name: 'QueueName', Value: 'jobs' }],
      Statistic: 'Average',
      Period: '120',
      EvaluationPeriods: 1,
      Threshold: 1,
      ComparisonOperator: 'GreaterThanOrEqualToThreshold',
      ...more,
    },
  });

  it('fire, recover, and are deleted with it; one that the emulator cannot evaluate says so', async () => {
    const Resources = {
      Queue: { Type: 'AWS::SQS::Queue', Properties: { QueueName: 'jobs' } },
      Backlog: alarm('backlog', { AlarmActions: ['arn:aws:sns:us-east-1:123456789012:pager'] }),
      Cpu: alarm('cpu', { Namespace: 'AWS/EC2', MetricName: 'CPUUtilization', TreatMissingData: 'breaching' }),
    };
    const stack = await deploy({ template: { Resources }, stackName: 'Test' }, cloud);
    const client = new CloudWatchClient(clientConfig(cloud));
    const states = async (input = {}) =>
      (await client.send(new DescribeAlarmsCommand(input))).MetricAlarms?.map(
        ({ AlarmName, StateValue }) => `${AlarmName} ${StateValue}`,
      );
    cloud.alarms.endMinute();
    cloud.queues.send('jobs', 'one');
    cloud.alarms.endMinute();
    expect(await states()).toEqual(['backlog OK', 'cpu INSUFFICIENT_DATA']);
    cloud.alarms.endMinute();
    for (const input of [
      { StateValue: 'ALARM' },
      { AlarmNamePrefix: 'b' },
      { ActionPrefix: 'arn' },
      { MaxRecords: 1 },
    ]) {
      expect(await states(input)).toEqual(['backlog ALARM']);
    }
    expect(await states({ NextToken: '1' })).toEqual(['cpu INSUFFICIENT_DATA']);
    expect(await states({ AlarmNames: ['cpu'] })).toEqual(['cpu INSUFFICIENT_DATA']);
    expect(await states({ AlarmTypes: ['CompositeAlarm'] })).toEqual([]);
    expect(cloud.alarms.list().map(({ StateReason }) => StateReason)).toEqual([
      '1 of the last 1 datapoints [1] were greater than or equal to the threshold (1).',
      'The emulator cannot evaluate the metric CPUUtilization of AWS/EC2.',
    ]);
    cloud.queues.purge('jobs');
    cloud.alarms.endMinute();
    const { AlarmHistoryItems } = await client.send(new DescribeAlarmHistoryCommand({ AlarmName: 'backlog' }));
    expect(AlarmHistoryItems?.map(({ HistorySummary }) => HistorySummary?.split(' from ')[1])).toEqual([
      'ALARM to OK',
      'OK to ALARM',
      'INSUFFICIENT_DATA to OK',
    ]);
    await stack.delete();
    stack.close();
    expect(await states()).toEqual([]);
    client.destroy();
  });
});
