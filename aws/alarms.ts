import { type CloudWatchClient, DescribeAlarmsCommand } from '@aws-sdk/client-cloudwatch';
import type { AlarmView } from '@synkti/core/cloud/calls';
import { MAX_ALARMS } from '@synkti/core/spec/deployment';
import { wallMs } from '@synkti/core/time';

/**
 * Returns those of the alarms that exist. Without `AlarmTypes`, CloudWatch returns only metric alarms.
 * `StateUpdatedTimestamp` also moves when only the details of a state change, so it is the second choice.
 *
 * @see https://docs.aws.amazon.com/AmazonCloudWatch/latest/APIReference/API_DescribeAlarms.html
 */
export async function readAlarms(
  client: CloudWatchClient,
  names: readonly string[],
  options: { readonly abortSignal: AbortSignal },
): Promise<readonly AlarmView[]> {
  const found: AlarmView[] = [];
  let NextToken: string | undefined;
  do {
    const command = new DescribeAlarmsCommand({
      AlarmNames: [...names],
      AlarmTypes: ['MetricAlarm', 'CompositeAlarm', 'LogAlarm'],
      MaxRecords: MAX_ALARMS,
      NextToken,
    });
    const page = await client.send(command, options);
    for (const alarm of [...(page.MetricAlarms ?? []), ...(page.CompositeAlarms ?? []), ...(page.LogAlarms ?? [])]) {
      const since = alarm.StateTransitionedTimestamp ?? alarm.StateUpdatedTimestamp;
      found.push({
        name: alarm.AlarmName ?? '',
        isFiring: alarm.StateValue === 'ALARM',
        sinceMs: wallMs(since?.getTime() ?? 0),
        reason: alarm.StateReason ?? '',
      });
    }
    NextToken = page.NextToken;
  } while (NextToken);
  return found;
}
