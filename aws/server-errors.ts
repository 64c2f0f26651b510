/**
 * Reads the counts of requests and server errors. An alarm of the construct names its metrics: the one with the ID
 * `requests`, and the others, which count errors. For a target group behind a shared load balancer, this file names them.
 *
 * @see https://docs.aws.amazon.com/elasticloadbalancing/latest/application/load-balancer-cloudwatch-metrics.html
 */
import {
  type CloudWatchClient,
  DescribeAlarmsCommand,
  GetMetricDataCommand,
  type Metric,
} from '@aws-sdk/client-cloudwatch';
import {
  DescribeTargetGroupsCommand,
  DescribeTargetHealthCommand,
  type ElasticLoadBalancingV2Client,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import type { CallOf, NodeCalls } from '@synkti/core/cloud/calls';
import { MAX_ALARMS } from '@synkti/core/spec/deployment';
import { sum } from '@synkti/core/sum';
import { wallMs } from '@synkti/core/time';
import { SECOND_MS } from '@synkti/core/units';

type Options = { readonly abortSignal: AbortSignal };
type Call = Omit<CallOf<NodeCalls, 'readErrors'>, 'op'>;

interface Source {
  readonly name: string;
  readonly sparedMinutes: number;
  /** The first one counts the requests. */
  readonly metrics: readonly Metric[];
  /** Returns the errors of a period from the values of all metrics. */
  readonly errorsIn: (values: readonly number[]) => number;
}

const sumOfErrors = (values: readonly number[]): number => sum(values.slice(1));

async function sourcesOfAlarms(
  client: CloudWatchClient,
  names: readonly string[],
  options: Options,
): Promise<Source[]> {
  if (names.length === 0) return [];
  const command = new DescribeAlarmsCommand({ AlarmNames: [...names], MaxRecords: MAX_ALARMS });
  const { MetricAlarms = [] } = await client.send(command, options);
  return MetricAlarms.map(({ AlarmName = '', DatapointsToAlarm = 2, Metrics = [] }) => ({
    name: AlarmName,
    sparedMinutes: DatapointsToAlarm - 1,
    metrics: Metrics.toSorted((a, b) => Number(b.Id === 'requests') - Number(a.Id === 'requests')).flatMap(
      ({ MetricStat }) => MetricStat?.Metric ?? [],
    ),
    errorsIn: sumOfErrors,
  }));
}

/**
 * CloudWatch counts 502 and 504 only for the whole load balancer. They are charged to a group as far as its own requests
 * lack a response. That difference alone would also contain the requests that clients have given up, and WebSockets.
 */
function sourcesOfGroup(groupArn: string, balancerArn: string): Source[] {
  const name = groupArn.split(':').at(-1) ?? '';
  const balancer = { Name: 'LoadBalancer', Value: balancerArn.split(':loadbalancer/')[1] };
  const metric = (MetricName: string, ...more: { Name: string; Value: string }[]): Metric => ({
    Namespace: 'AWS/ApplicationELB',
    MetricName,
    Dimensions: [balancer, ...more],
  });
  const own = (metricName: string): Metric => metric(metricName, { Name: 'TargetGroup', Value: name });
  const answers = (digit: number): Metric => own(`HTTPCode_Target_${digit}XX_Count`);
  const requests = own('RequestCount');
  return [
    { name, sparedMinutes: 1, metrics: [requests, answers(5)], errorsIn: sumOfErrors },
    {
      name: `${name} (no response)`,
      sparedMinutes: 2,
      metrics: [
        requests,
        metric('HTTPCode_ELB_502_Count'),
        metric('HTTPCode_ELB_504_Count'),
        ...[2, 3, 4, 5].map(answers),
      ],
      errorsIn: ([sent = 0, closed = 0, silent = 0, ...answered]) =>
        Math.max(0, Math.min(closed + silent, sent - sum(answered))),
    },
  ];
}

async function describeGroup(client: ElasticLoadBalancingV2Client, arn: string, options: Options) {
  const [{ TargetGroups = [] }, { TargetHealthDescriptions = [] }] = await Promise.all([
    client.send(new DescribeTargetGroupsCommand({ TargetGroupArns: [arn] }), options),
    client.send(new DescribeTargetHealthCommand({ TargetGroupArn: arn }), options),
  ]);
  const balancerArn = TargetGroups[0]?.LoadBalancerArns?.find((one) => one.includes(':loadbalancer/app/'));
  const healthy = TargetHealthDescriptions.filter(({ TargetHealth }) => TargetHealth?.State === 'healthy');
  return {
    sources: balancerArn === undefined ? [] : sourcesOfGroup(arn, balancerArn),
    targets: healthy.flatMap(({ Target }) => Target?.Id ?? []),
  };
}

async function readSeries(client: CloudWatchClient, source: Source, call: Call, options: Options) {
  const { name, sparedMinutes, metrics, errorsIn } = source;
  const MetricDataQueries = metrics.map((Metric, index) => ({
    Id: `m${index}`,
    MetricStat: { Metric, Period: call.periodMs / SECOND_MS, Stat: 'Sum' },
  }));
  const values = metrics.map(() => new Map<number, number>());
  let NextToken: string | undefined;
  do {
    const span = { StartTime: new Date(call.fromMs), EndTime: new Date(call.untilMs) };
    const page = await client.send(new GetMetricDataCommand({ MetricDataQueries, ...span, NextToken }), options);
    for (const { Id = '', StatusCode, Timestamps = [], Values = [] } of page.MetricDataResults ?? []) {
      // Such a result has no values, which would look like minutes without errors.
      if (StatusCode === 'InternalError' || StatusCode === 'Forbidden')
        throw new Error(`CloudWatch answered ${StatusCode} for a metric of ${name}`);
      for (const [index, at] of Timestamps.entries())
        values[Number(Id.slice(1))]?.set(at.getTime(), Values[index] ?? 0);
    }
    NextToken = page.NextToken;
  } while (NextToken);
  const points = [...(values[0] ?? [])].map(([atMs, requests]) => ({
    atMs: wallMs(atMs),
    requests,
    errors: errorsIn(values.map((one) => one.get(atMs) ?? 0)),
  }));
  return { name, sparedMinutes, points: points.filter(({ requests }) => requests > 0) };
}

export async function readErrors(
  { cloudwatch, elbv2 }: { readonly cloudwatch: CloudWatchClient; readonly elbv2: () => ElasticLoadBalancingV2Client },
  call: Call,
  options: Options,
): Promise<ReturnType<NodeCalls['readErrors']>> {
  const [ofAlarms, groups] = await Promise.all([
    sourcesOfAlarms(cloudwatch, call.alarms, options),
    Promise.all(call.targetGroupArns.map((arn) => describeGroup(elbv2(), arn, options))),
  ]);
  const sources = [...ofAlarms, ...groups.flatMap(({ sources }) => sources)];
  return {
    series: await Promise.all(sources.map((source) => readSeries(cloudwatch, source, call, options))),
    healthyTargets: groups.flatMap(({ targets }) => targets),
  };
}
