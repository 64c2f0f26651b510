/** Reads the facts that agents, functions, and tools all need. Each function throws the errors of the SDK. */
import {
  type _InstanceType,
  DescribeInstancesCommand,
  type DescribeInstancesRequest,
  DescribeSpotPriceHistoryCommand,
  type EC2Client,
  type Instance,
} from '@aws-sdk/client-ec2';
import {
  DescribeTargetHealthCommand,
  type ElasticLoadBalancingV2Client,
} from '@aws-sdk/client-elastic-load-balancing-v2';
import type { SendOptions } from './calls.ts';
import { allOf } from './pages.ts';

export const describeInstances = (
  ec2: EC2Client,
  request: DescribeInstancesRequest,
  options?: SendOptions,
): Promise<Instance[]> =>
  allOf(
    (NextToken) => ec2.send(new DescribeInstancesCommand({ ...request, NextToken }), options),
    ({ Reservations = [] }) => Reservations.flatMap(({ Instances = [] }) => Instances),
  );

export type HealthState = 'initial' | 'healthy' | 'unhealthy' | 'unused' | 'draining' | 'unavailable';

export interface TargetAnswer {
  readonly instanceId: string;
  readonly port: number;
  readonly state: HealthState;
  /** The reason from Elastic Load Balancing. */
  readonly reason: string | null;
  /** The request and the result of the last check of an unhealthy target. Only `describeTargetsWithChecks` sets it. */
  readonly failedCheck?: string;
}

export async function describeTargets(
  elbv2: ElasticLoadBalancingV2Client,
  TargetGroupArn: string,
  options?: SendOptions,
): Promise<TargetAnswer[]> {
  const answer = await elbv2.send(new DescribeTargetHealthCommand({ TargetGroupArn }), options);
  return (answer.TargetHealthDescriptions ?? []).flatMap(({ Target, TargetHealth }) => {
    if (Target?.Id === undefined) return [];
    const state = (TargetHealth?.State ?? 'unavailable') as HealthState;
    const reason = TargetHealth?.Description ?? TargetHealth?.Reason ?? null;
    return [{ instanceId: Target.Id, port: Target.Port ?? 0, state, reason }];
  });
}

/** Counts the targets that receive requests. */
export const healthyTargets = async (elbv2: ElasticLoadBalancingV2Client, targetGroupArn: string): Promise<number> =>
  (await describeTargets(elbv2, targetGroupArn)).filter(({ state }) => state === 'healthy').length;

/** The spot price of a capacity pool. */
export interface SpotPrice {
  readonly instanceType: string;
  readonly zone: string;
  readonly usdPerHour: number;
  readonly sinceMs: number;
}

/** The first price of each pool is at or before the start. So a period without length has the prices at that time. */
export function describeSpotPrices(
  ec2: EC2Client,
  pools: readonly Pick<SpotPrice, 'instanceType' | 'zone'>[],
  [fromMs, toMs]: readonly [number, number],
  options?: SendOptions,
): Promise<SpotPrice[]> {
  const input = {
    InstanceTypes: [...new Set(pools.map(({ instanceType }) => instanceType as _InstanceType))],
    Filters: [{ Name: 'availability-zone', Values: [...new Set(pools.map(({ zone }) => zone))] }],
    ProductDescriptions: ['Linux/UNIX'],
    StartTime: new Date(fromMs),
    EndTime: new Date(toMs),
    MaxResults: 1_000,
  };
  return allOf(
    (NextToken) => ec2.send(new DescribeSpotPriceHistoryCommand({ ...input, NextToken }), options),
    ({ SpotPriceHistory = [] }) =>
      SpotPriceHistory.flatMap(({ InstanceType: instanceType, AvailabilityZone: zone, SpotPrice, Timestamp }) => {
        const usdPerHour = Number(SpotPrice);
        if (!instanceType || !zone || !(usdPerHour > 0)) return [];
        return [{ instanceType, zone, usdPerHour, sinceMs: Timestamp?.getTime() ?? 0 }];
      }),
  );
}
