import type { CloudWatchClient, DescribeAlarmsCommand } from '@aws-sdk/client-cloudwatch';
import { expect, it } from 'vitest';
import { readAlarms } from '../alarms.ts';

it('reads a log alarm, which CloudWatch returns only on request', async () => {
  const LogAlarms = [{ AlarmName: 'panics', StateValue: 'ALARM', StateTransitionedTimestamp: new Date(7) }];
  const send = async ({ input }: DescribeAlarmsCommand) =>
    input.AlarmTypes?.includes('LogAlarm') ? { LogAlarms } : {};
  const options = { abortSignal: new AbortController().signal };
  const found = await readAlarms({ send } as unknown as CloudWatchClient, ['panics'], options);
  expect(found).toMatchObject([{ name: 'panics', isFiring: true, sinceMs: 7 }]);
});
