/** Traffic on the page of `synkti ui`: the queries to CloudWatch and their results. */
import type { MetricDataResult } from '@aws-sdk/client-cloudwatch';
import { explain } from '@synkti/aws/explain';
import { rememberCall } from '@synkti/aws/failed-call';
import type { Session } from '@synkti/client';
import { queriesOf } from '@synkti/client/test/internals';
import { NOW_MS } from '@synkti/client/test/scene';
import type { BalancedGroup } from '@synkti/client/view';
import { specOf } from '@synkti/core/test/fixtures';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { TrafficPoller, trafficOf } from '../src/source/traffic.ts';

const arnOf = (name: string) =>
  `arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/${name}/0123456789abcdef`;
const balancerArn = (name: string) =>
  `arn:aws:elasticloadbalancing:us-east-1:123456789012:loadbalancer/${name}/50dc6c495c0c9188`;
const group = (name: string, balancer = 'app/front/50dc6c495c0c9188'): BalancedGroup => ({
  group: `targetgroup/${name}/0123456789abcdef`,
  balancer,
});

/** Values of a metric by minutes before the end. 1 is the latest minute. */
const series = (id: string, ...points: (readonly [before: number, value: number])[]) => ({
  Id: id,
  Timestamps: points.map(([before]) => new Date(NOW_MS - before * 60_000)),
  Values: points.map(([, value]) => value),
});

describe('the traffic card', () => {
  it('needs four metrics for each group, and one for the rejected requests of each load balancer', () => {
    const queries = queriesOf([group('web'), group('api'), group('old', 'app/other/1')]);
    const metrics = queries.map(({ Id, MetricStat }) => ({ Id, ...MetricStat?.Metric, Stat: MetricStat?.Stat }));
    expect(metrics.map(({ Id, MetricName, Stat, Dimensions }) => [Id, MetricName, Stat, Dimensions?.length])).toEqual([
      ...[0, 1, 2].flatMap((i) => [
        [`requests${i}`, 'RequestCount', 'Sum', 2],
        [`failed${i}`, 'HTTPCode_Target_5XX_Count', 'Sum', 2],
        [`time${i}`, 'TargetResponseTime', 'p99', 2],
        [`healthy${i}`, 'HealthyHostCount', 'Minimum', 2],
      ]),
      ['refused0', 'HTTPCode_ELB_5XX_Count', 'Sum', 1],
      ['refused1', 'HTTPCode_ELB_5XX_Count', 'Sum', 1],
    ]);
    expect(metrics[0]?.Dimensions).toEqual([
      { Name: 'TargetGroup', Value: 'targetgroup/web/0123456789abcdef' },
      { Name: 'LoadBalancer', Value: 'app/front/50dc6c495c0c9188' },
    ]);
  });

  it('shows the rate and p99 of the latest minute, and the counts of the whole hour', () => {
    const { card, samples } = trafficOf(
      [
        series('requests0', [60, 600], [3, 1_200], [2, 3_000]),
        series('requests1', [2, 600]),
        series('failed0', [3, 2]),
        series('refused0', [3, 1], [10, 4]),
        series('time0', [60, 0.02], [3, 0.0123], [2, 0.04]),
        series('time1', [2, 0.1256]),
        series('healthy0', [3, 5], [2, 6]),
        series('healthy1', [3, 2]),
      ],
      NOW_MS,
    );
    // 600 + 1,200 + 3,600, and the four requests that the load balancer rejected.
    expect(card).toMatchObject({ sent: 5_404, failed: 7, rate: 60, p99Ms: 126, byMinute: { at: '10:58 UTC' } });
    expect(samples).toMatchObject({ startMs: NOW_MS - 3_600_000, everyMs: 60_000 });
    const at = [0, 50, 57, 58, 59];
    expect(at.map((minute) => samples.requests[minute])).toEqual([10, 0, 20, 60, null]);
    expect(at.map((minute) => samples.failed[minute])).toEqual([0, 4, 3, 0, 0]);
    expect(at.map((minute) => samples.healthy[minute])).toEqual([null, null, 5, 6, null]);
  });

  it('shows no current traffic after five minutes without data, and zero without any data', () => {
    const over = trafficOf([series('requests0', [20, 600]), series('time0', [20, 0.02])], NOW_MS).card;
    expect(over).toMatchObject({ sent: 600, rate: 0, p99Ms: null, byMinute: { at: '10:55 UTC' } });
    expect(trafficOf([], NOW_MS).card).toMatchObject({ sent: 0, failed: 0, rate: 0, p99Ms: null });
    expect(trafficOf([series('requests0', [1, 2])], NOW_MS).card.rate).toBe(0.03);
  });

  it('shows finite numbers for any response, and never more failed than sent requests', () => {
    const value = fc.oneof(fc.double(), fc.nat(1_000));
    const one = fc.record({
      Id: fc.constantFrom('requests0', 'failed0', 'refused0', 'time0', 'healthy0', ''),
      Timestamps: fc.array(
        fc.integer({ min: NOW_MS - 7_200_000, max: NOW_MS + 3_600_000 }).map((ms) => new Date(ms)),
        { maxLength: 20 },
      ),
      Values: fc.array(value, { maxLength: 20 }),
    });
    fc.assert(
      fc.property(fc.array(one, { maxLength: 8 }), (series) => {
        const { card, samples } = trafficOf(series, NOW_MS);
        const lists = [samples.requests, samples.failed, samples.healthy];
        expect(lists.map((list) => list.length)).toEqual([60, 60, 60]);
        for (const n of [card.rate, card.p99Ms, ...lists.flat()]) expect(n ?? 0).toBeGreaterThanOrEqual(0);
        expect(card.failed).toBeLessThanOrEqual(card.sent);
      }),
      { numRuns: 100 },
    );
  });
});

interface Sent {
  readonly input: {
    readonly TargetGroupArns?: readonly string[];
    readonly MetricDataQueries?: readonly { readonly Id: string }[];
    readonly NextToken?: string;
  };
}

const refusal = (name: string, httpStatusCode: number, action: string) => {
  const error = Object.assign(new Error('refused'), { name, $metadata: { httpStatusCode, attempts: 4 } });
  rememberCall(error, { service: 'cloudwatch', action, input: {} });
  return error;
};

/** A session with these load balancers for its target groups, and with scripted CloudWatch responses. */
function stubbed(
  balancers: Readonly<Record<string, readonly string[]>>,
  answer: (input: Sent['input']) => { MetricDataResults?: MetricDataResult[]; NextToken?: string },
) {
  const asked: Sent['input'][] = [];
  const send = async ({ input }: Sent) => {
    asked.push(input);
    if (input.TargetGroupArns === undefined) return answer(input);
    const LoadBalancerArns = balancers[input.TargetGroupArns[0] ?? ''];
    if (LoadBalancerArns === undefined) throw refusal('TargetGroupNotFoundException', 400, 'DescribeTargetGroups');
    return { TargetGroups: [{ LoadBalancerArns }] };
  };
  const where = { region: 'us-east-1', endpoint: null, profile: null };
  const session = { client: async () => ({ send }), explain: (error: unknown) => explain(error, where) };
  const metrics = () => asked.filter(({ MetricDataQueries }) => MetricDataQueries !== undefined);
  return { session: session as unknown as Session, asked, metrics };
}

const specWith = (...names: string[]) => ({
  workloads: specOf().workloads.map((one) => ({ ...one, targetGroupArns: names.map(arnOf) })),
});
const MINUTE = 60_000;
const metric = (Id: string, value: number) => ({
  Id,
  StatusCode: 'Complete' as const,
  Timestamps: [new Date(NOW_MS - 2 * MINUTE)],
  Values: [value],
});

describe('TrafficPoller', () => {
  it('queries CloudWatch once per minute for the previous full hour, and the load balancers once', async () => {
    const both = { [arnOf('web')]: [balancerArn('app/front')], [arnOf('api')]: [balancerArn('app/front')] };
    const { session, asked, metrics } = stubbed(both, ({ NextToken }) =>
      NextToken === undefined
        ? { MetricDataResults: [metric('requests0', 600), metric('refused0', 3)], NextToken: 'more' }
        : { MetricDataResults: [metric('requests1', 600)], NextToken: '' },
    );
    const poller = new TrafficPoller();
    for (const after of [1_000, 11_000, 21_000]) {
      const { traffic, unseen } = await poller.poll(session, specWith('web', 'api'), NOW_MS + after);
      expect(traffic?.card).toMatchObject({ sent: 1_200, failed: 3, rate: 20 });
      expect(unseen).toBeNull();
    }
    expect(metrics()).toHaveLength(2);
    expect(metrics()[0]).toMatchObject({ StartTime: new Date(NOW_MS - 60 * MINUTE), EndTime: new Date(NOW_MS) });
    expect(metrics()[0]?.MetricDataQueries).toHaveLength(9);
    await poller.poll(session, specWith('web', 'api'), NOW_MS + 61_000);
    expect(metrics()).toHaveLength(4);
    expect(asked).toHaveLength(6);
  });

  it.each<[string, Readonly<Record<string, readonly string[]>>]>([
    ['belongs to a Network Load Balancer', { [arnOf('web')]: [balancerArn('net/front')] }],
    ['has no load balancer', { [arnOf('web')]: [] }],
    ['makes no query and reports no issue when the group %s', {}],
  ])('makes no query and reports no issue when the group %s', async (_, balancers) => {
    const { session, asked, metrics } = stubbed(balancers, () => ({}));
    const poller = new TrafficPoller();
    for (let minute = 0; minute < 4; minute++) {
      expect(await poller.poll(session, specWith('web'), NOW_MS + minute * MINUTE)).toEqual({
        traffic: null,
        unseen: null,
      });
    }
    expect(metrics()).toEqual([]);
    expect(asked).toHaveLength(1);
  });

  it('finds a load balancer that is added later, and other groups immediately', async () => {
    const balancers: Record<string, string[]> = { [arnOf('web')]: [], [arnOf('api')]: [balancerArn('app/front')] };
    const { session } = stubbed(balancers, () => ({ MetricDataResults: [metric('requests0', 60)] }));
    const poller = new TrafficPoller();
    expect((await poller.poll(session, specWith('web'), NOW_MS)).traffic).toBeNull();
    expect((await poller.poll(session, specWith('api'), NOW_MS + 1_000)).traffic?.card.rate).toBe(1);
    balancers[arnOf('web')] = [balancerArn('app/front')];
    expect((await poller.poll(session, specWith('web'), NOW_MS + 2_000)).traffic?.card.rate).toBe(1);
    expect(await poller.poll(session, specWith(), NOW_MS + 3_000)).toEqual({ traffic: null, unseen: null });
  });

  it.each([
    ['is denied', () => refusal('AccessDenied', 403, 'GetMetricData'), 300, 'may not call cloudwatch:GetMetricData.'],
    ['is throttled', () => refusal('Throttling', 400, 'GetMetricData'), 300, 'AWS throttled cloudwatch:GetMetricData'],
    ['fails', () => refusal('InternalServiceFault', 500, 'GetMetricData'), 60, 'cloudwatch:GetMetricData failed'],
  ])('shows the reason instead of the traffic and retries later when the call %s', async (_, error, againS, why) => {
    let well = false;
    const { session, metrics } = stubbed({ [arnOf('web')]: [balancerArn('app/front')] }, () => {
      if (well) return { MetricDataResults: [] };
      throw error();
    });
    const poller = new TrafficPoller();
    const first = await poller.poll(session, specWith('web'), NOW_MS);
    expect(first).toMatchObject({ traffic: null, unseen: { what: 'traffic', why: expect.stringContaining(why) } });
    well = true;
    expect(await poller.poll(session, specWith('web'), NOW_MS + againS * 1_000 - 1)).toEqual(first);
    expect(metrics()).toHaveLength(1);
    const later = await poller.poll(session, specWith('web'), NOW_MS + againS * 1_000);
    expect(later).toMatchObject({ traffic: { card: { rate: 0 } }, unseen: null });
  });

  it('does not treat a rejected metric as zero', async () => {
    const { session } = stubbed({ [arnOf('web')]: [balancerArn('app/front')] }, () => ({
      MetricDataResults: [{ Id: 'requests0', StatusCode: 'Forbidden' }],
    }));
    const { traffic, unseen } = await new TrafficPoller().poll(session, specWith('web'), NOW_MS);
    expect([traffic, unseen?.why]).toEqual([null, 'CloudWatch returned Forbidden for a metric.']);
  });
});
