import type { CloudWatchClient, GetMetricDataCommand } from '@aws-sdk/client-cloudwatch';
import type { ElasticLoadBalancingV2Client } from '@aws-sdk/client-elastic-load-balancing-v2';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { readErrors } from '../server-errors.ts';

const ARN = 'arn:aws:elasticloadbalancing:us-east-1:123456789012';
const metricOf = (Id: string, MetricName: string) => ({ Id, MetricStat: { Metric: { MetricName } } });
const ALARM = {
  AlarmName: 'errors',
  DatapointsToAlarm: 2,
  Metrics: [{ Id: 'share' }, metricOf('errors', 'HTTPCode_Target_5XX_Count'), metricOf('requests', 'RequestCount')],
};
const GROUP = {
  TargetGroups: [{ LoadBalancerArns: [`${ARN}:loadbalancer/app/front/1`] }],
  TargetHealthDescriptions: [
    { Target: { Id: 'i-1' }, TargetHealth: { State: 'healthy' } },
    { Target: { Id: 'i-2' }, TargetHealth: { State: 'draining' } },
  ],
};

/** @param values the value of each metric in one minute */
function read(values: Readonly<Record<string, number>>, StatusCode = 'Complete') {
  const send = async ({ input: { MetricDataQueries } }: GetMetricDataCommand) => ({
    MetricAlarms: [ALARM],
    MetricDataResults: MetricDataQueries?.map(({ Id, MetricStat }) => {
      const Values = [values[MetricStat?.Metric?.MetricName ?? ''] ?? []].flat();
      return { Id, StatusCode, Values, Timestamps: Values.map(() => new Date(60_000)) };
    }),
  });
  const clients = {
    cloudwatch: { send } as unknown as CloudWatchClient,
    elbv2: () => ({ send: async () => GROUP }) as unknown as ElasticLoadBalancingV2Client,
  };
  const span = { fromMs: wallMs(0), untilMs: wallMs(120_000), periodMs: 60_000 };
  const call = { alarms: ['errors'], targetGroupArns: [`${ARN}:targetgroup/shop/2`], ...span };
  return readErrors(clients, call, { abortSignal: new AbortController().signal });
}

it('finds the metrics of an alarm and of a target group', async () => {
  const values = { RequestCount: 100, HTTPCode_Target_2XX_Count: 60, HTTPCode_Target_5XX_Count: 30 };
  const points = (errors: number) => [{ atMs: 60_000, requests: 100, errors }];
  expect(await read({ ...values, HTTPCode_ELB_502_Count: 4, HTTPCode_ELB_504_Count: 3 })).toEqual({
    series: [
      { name: 'errors', sparedMinutes: 1, points: points(30) },
      { name: 'targetgroup/shop/2', sparedMinutes: 1, points: points(30) },
      { name: 'targetgroup/shop/2 (no response)', sparedMinutes: 2, points: points(7) },
    ],
    healthyTargets: ['i-1'],
  });
});

it("does not charge a group for the 502 responses of the load balancer's other services", async () => {
  const { series } = await read({ RequestCount: 100, HTTPCode_Target_2XX_Count: 100, HTTPCode_ELB_502_Count: 500 });
  expect(series.map(({ points }) => points[0]?.errors)).toEqual([0, 0, 0]);
});

it('does not take a metric that CloudWatch withholds for one without errors', async () => {
  await expect(read({}, 'Forbidden')).rejects.toThrow('Forbidden');
});
