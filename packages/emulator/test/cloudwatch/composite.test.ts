/** Composite alarms, and the alarms as an agent reads them. */
import { CloudWatchClient, PutMetricDataCommand, SetAlarmStateCommand } from '@aws-sdk/client-cloudwatch';
import { readAlarms } from '@synkti/aws/alarms';
import { clientConfig } from '@synkti/rehearsal/test/internals';
import { expect, it } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { parseRule } from '../../src/cloudwatch/rule.ts';
import { startEmulator } from '../../src/emulator.ts';

it.each([
  ['ALARM(bad)', true],
  ['ALARM("arn:aws:cloudwatch:us-east-1:123456789012:alarm:bad") AND OK("good (p99)")', true],
  ['TRUE OR ALARM(bad) AND FALSE', true],
  ['(TRUE OR ALARM(bad)) AND FALSE', false],
  ['NOT (ALARM(bad)) OR INSUFFICIENT_DATA(unknown)', false],
  ['AT_LEAST(1, ALARM, (bad))', 'AT_LEAST'],
  ['(ALARM(bad)', 'its end'],
])('the rule %s is %s', (text, expected) => {
  const rule = parseRule(text);
  const stateOf = (name: string) => (({ bad: 'ALARM', 'good (p99)': 'OK' }) as const)[name];
  expect(rule.ok ? rule.value(stateOf) : rule.error).toBe(expected);
});

it('an agent reads metric alarms and composite alarms, which a program or a user has made fire', async () => {
  const zones = [{ name: 'us-east-1a', subnetId: 'subnet-a' }];
  const cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null, timeScale: 100 });
  const client = new CloudWatchClient(clientConfig(cloud));
  const metric = { Namespace: 'Shop', MetricName: 'Errors', Statistic: 'Sum', Period: 60 };
  const rule = { Threshold: 5, ComparisonOperator: 'GreaterThanThreshold', TreatMissingData: 'notBreaching' };
  const Resources = {
    Errors: { Type: 'AWS::CloudWatch::Alarm', Properties: { AlarmName: 'errors', ...metric, ...rule } },
    All: { Type: 'AWS::CloudWatch::CompositeAlarm', Properties: { AlarmName: 'all', AlarmRule: 'ALARM("errors")' } },
  };
  const stack = await deploy({ template: { Resources }, stackName: 'Test' }, cloud);
  const read = () => readAlarms(client, ['all', 'errors', 'missing'], { abortSignal: new AbortController().signal });
  const firing = async () => (await read()).map(({ name, isFiring }) => `${name} ${isFiring}`);
  try {
    expect(await firing()).toEqual(['errors false', 'all false']);
    const beforeMs = Date.now();
    const MetricData = [{ MetricName: 'Errors', Values: [1, 2], Counts: [2, 2] }];
    await client.send(new PutMetricDataCommand({ Namespace: 'Shop', MetricData }));
    cloud.alarms.endMinute();
    expect(await firing()).toEqual(['errors true', 'all true']);
    for (const { sinceMs } of await read()) expect(sinceMs).toBeGreaterThanOrEqual(beforeMs - 1);
    const clear = (AlarmName: string) =>
      client.send(new SetAlarmStateCommand({ AlarmName, StateValue: 'OK', StateReason: 'A test.' }));
    await clear('errors');
    expect(await firing()).toEqual(['errors false', 'all false']);
    await expect(clear('missing')).rejects.toThrow('does not exist');
  } finally {
    stack.close();
    client.destroy();
    await cloud.stop();
  }
});
