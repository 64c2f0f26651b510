import { expect, it } from 'vitest';
import type { Session } from '../../src/account/session.ts';
import { diagnose } from '../../src/view/diagnosis.ts';
import { failuresIn, withFailedRequests } from '../../src/view/failed-requests.ts';
import { NOW_MS, opsNode, view } from '../scene.ts';

/** A metric with a value for each of the last minutes. Null: CloudWatch has none. */
function metric(Id: string, ...values: (number | null)[]) {
  const points = values.flatMap((value, i) => (value === null ? [] : [{ value, ago: values.length - i }]));
  return {
    Id,
    Values: points.map(({ value }) => value),
    Timestamps: points.map(({ ago }) => new Date(NOW_MS - ago * 60_000)),
  };
}

it.each([
  [[900, null], 1_000, undefined],
  [[null, 10], 1_000, undefined],
  [[null, 4], 4, undefined],
  [[null, 11], 1_000, 'risk'],
  [[null, 100], 1_000, 'down'],
])('rates the failures %j of %i requests a minute as %s', (failed, sent, level) => {
  expect(failuresIn('api', metric('', sent, sent), metric('', ...failed))[0]?.level).toBe(level);
});

it('finds an outage of healthy nodes, and reads the metrics once a minute', async () => {
  let calls = 0;
  const answer = {
    TargetGroups: [{ LoadBalancerArns: ['arn:aws:elasticloadbalancing:us-east-1:1:loadbalancer/app/web/1'] }],
    MetricDataResults: [metric('requests0', 50), metric('failed0', 50)],
  };
  const session = { client: async () => ({ send: async () => ({ ...answer, call: calls++ }) }) } as unknown as Session;
  const healthy = view([0, 1, 2].map((slot) => opsNode(slot)));
  await withFailedRequests(session, healthy);
  expect(diagnose((await withFailedRequests(session, healthy)).issues)[0]).toEqual({
    level: 'down',
    text: expect.stringContaining('api responded with 5xx to 50 of 50 requests'),
    command: 'synkti logs --workload api',
  });
  const replacing = view([...healthy.nodes.map(({ node }) => node), opsNode(0, 2, { crashLoop: 'api' })]);
  expect((await withFailedRequests(session, replacing)).issues[0]?.kind).toBe('failed-requests');
  expect(calls).toBe(2);
  const denied = { client: () => Promise.reject(new Error('Denied.')) } as unknown as Session;
  expect(await withFailedRequests(denied, healthy)).toEqual(healthy);
});
