import { CloudWatchClient, DescribeAlarmsCommand, GetMetricDataCommand } from '@aws-sdk/client-cloudwatch';
import { CreateServiceLinkedRoleCommand, IAMClient } from '@aws-sdk/client-iam';
import { clientOptions } from '../client.ts';
import type { OwnCalls } from './cloud.ts';

/** The calls to IAM and CloudWatch. A deployment makes them once, so their clients do not outlast them. */
export const deploymentCalls: OwnCalls = (config) => ({
  async createSpotRole(_, options) {
    const client = new IAMClient(clientOptions(config, 2));
    const command = new CreateServiceLinkedRoleCommand({ AWSServiceName: 'spot.amazonaws.com' });
    await client.send(command, options).finally(() => client.destroy());
    return null;
  },

  async countRequests({ alarm, fromMs, untilMs }, options) {
    const client = new CloudWatchClient(clientOptions(config, 2));
    try {
      const { MetricAlarms = [] } = await client.send(new DescribeAlarmsCommand({ AlarmNames: [alarm] }), options);
      const MetricStat = MetricAlarms[0]?.Metrics?.find(({ Id }) => Id === 'requests')?.MetricStat;
      if (MetricStat === undefined) return [];
      const period = { StartTime: new Date(fromMs), EndTime: new Date(untilMs) };
      const command = new GetMetricDataCommand({ MetricDataQueries: [{ Id: 'requests', MetricStat }], ...period });
      const { MetricDataResults = [] } = await client.send(command, options);
      return MetricDataResults[0]?.Values ?? [];
    } finally {
      client.destroy();
    }
  },
});
