/** Reads from CloudWatch what Application Load Balancers have measured for the target groups of a cluster. */
import type { Dimension, MetricDataQuery, MetricDataResult } from '@aws-sdk/client-cloudwatch';
import { classify } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { MINUTE_MS } from '@synkti/core/units';
import type { Session } from '../account/session.ts';

/** GetMetricData accepts at most this number of metrics per call. */
const MAX_QUERIES = 500;
/** One page is enough for one hour by minute, unless AWS splits the result. */
const MAX_PAGES = 10;

/** A target group and its Application Load Balancer, as CloudWatch dimensions. */
export interface BalancedGroup {
  /** `targetgroup/NAME/ID` */
  readonly group: string;
  /** `app/NAME/ID` */
  readonly balancer: string;
}

/** Returns an empty list if the target group does not exist. */
export async function readBalancers(
  session: Session,
  arn: string,
  abortSignal: AbortSignal,
): Promise<readonly string[]> {
  const { DescribeTargetGroupsCommand } = await import('@aws-sdk/client-elastic-load-balancing-v2');
  const elbv2 = await session.client('elbv2');
  try {
    const answer = await elbv2.send(new DescribeTargetGroupsCommand({ TargetGroupArns: [arn] }), { abortSignal });
    return answer.TargetGroups?.[0]?.LoadBalancerArns ?? [];
  } catch (error) {
    if (classify(error).kind === 'not-found') return [];
    throw error;
  }
}

/** Returns those of the target groups that have an Application Load Balancer. */
export async function balancedGroupsOf(
  session: Session,
  arns: readonly string[],
  signal: AbortSignal,
): Promise<BalancedGroup[]> {
  return pairsOf(arns, await inParallel(arns, (arn) => readBalancers(session, arn, signal)));
}

export const pairsOf = (arns: readonly string[], balancers: readonly (readonly string[])[]): BalancedGroup[] =>
  arns.flatMap((arn, i) => (balancers[i] ?? []).flatMap((balancer) => balancedGroup(arn, balancer) ?? []));

/** Returns the results of {@link queriesOf}, by minute. */
export async function readMetrics(
  session: Session,
  groups: readonly BalancedGroup[],
  startMs: number,
  endMs: number,
  abortSignal: AbortSignal,
): Promise<MetricDataResult[]> {
  const MetricDataQueries = queriesOf(groups);
  if (MetricDataQueries.length > MAX_QUERIES)
    throw new Error(`The cluster has too many target groups (${groups.length}).`);
  const { GetMetricDataCommand } = await import('@aws-sdk/client-cloudwatch');
  const cloudwatch = await session.client('cloudwatch');
  const results: MetricDataResult[] = [];
  let NextToken: string | undefined;
  for (let page = 0; page < MAX_PAGES; page++) {
    const answer = await cloudwatch.send(
      new GetMetricDataCommand({
        StartTime: new Date(startMs),
        EndTime: new Date(endMs),
        ScanBy: 'TimestampAscending',
        MetricDataQueries,
        NextToken,
      }),
      { abortSignal },
    );
    for (const result of answer.MetricDataResults ?? []) {
      if (result.StatusCode === 'Forbidden' || result.StatusCode === 'InternalError') {
        throw new Error(`CloudWatch returned ${result.StatusCode} for a metric.`);
      }
      results.push(result);
    }
    NextToken = answer.NextToken;
    if (!NextToken) break;
  }
  return results;
}

/** Returns null if the load balancer is not an Application Load Balancer. */
function balancedGroup(groupArn: string, balancerArn: string): BalancedGroup | null {
  const group = /:(targetgroup\/[^/]+\/[^/]+)$/.exec(groupArn)?.[1];
  const balancer = /:loadbalancer\/(app\/[^/]+\/[^/]+)$/.exec(balancerArn)?.[1];
  return group === undefined || balancer === undefined ? null : { group, balancer };
}

/**
 * Creates four queries for each target group, and one for each load balancer about requests that it rejected itself.
 */
export function queriesOf(groups: readonly BalancedGroup[]): MetricDataQuery[] {
  const query = (Id: string, MetricName: string, Stat: string, Dimensions: Dimension[]): MetricDataQuery => ({
    Id,
    MetricStat: {
      Metric: { Namespace: 'AWS/ApplicationELB', MetricName, Dimensions },
      Period: MINUTE_MS / 1_000,
      Stat,
    },
  });
  return [
    ...groups.flatMap(({ group, balancer }, i) => {
      const dimensions = [
        { Name: 'TargetGroup', Value: group },
        { Name: 'LoadBalancer', Value: balancer },
      ];
      return [
        query(`requests${i}`, 'RequestCount', 'Sum', dimensions),
        query(`failed${i}`, 'HTTPCode_Target_5XX_Count', 'Sum', dimensions),
        query(`time${i}`, 'TargetResponseTime', 'p99', dimensions),
        query(`healthy${i}`, 'HealthyHostCount', 'Minimum', dimensions),
      ];
    }),
    ...[...new Set(groups.map(({ balancer }) => balancer))].map((Value, i) =>
      query(`refused${i}`, 'HTTPCode_ELB_5XX_Count', 'Sum', [{ Name: 'LoadBalancer', Value }]),
    ),
  ];
}
