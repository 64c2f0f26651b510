import { Duration } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { type HealthCheck, LoadBalancing, type TargetOptions, Workload } from '../../lib/index.ts';
import { synth } from './synth.ts';

const { seconds, millis } = Duration;
type Row = readonly [
  what: string,
  check: Omit<HealthCheck, 'path'>,
  options: TargetOptions,
  expected: readonly number[],
];

it.each<Row>([
  ['the defaults', {}, {}, [2, 5, 2]],
  ['a slow page', { timeout: seconds(5), interval: seconds(10), unhealthyAfter: 5 }, {}, [5, 6, 5]],
  ['values below the limits of AWS', { timeout: millis(500), unhealthyAfter: 1 }, {}, [2, 5, 2]],
  ['a fraction of a second', { timeout: millis(2_500) }, { healthCheckInterval: seconds(10) }, [3, 10, 2]],
  ['an interval that AWS would reject', { timeout: seconds(5) }, { healthCheckInterval: seconds(5) }, [5, 6, 2]],
])('the target group has the timeout, interval, and threshold for %s', (_what, check, options, expected) => {
  const workload = Workload.container({ image: 'web', port: 80, healthCheck: { path: '/health', ...check } });
  const { template } = synth({ workload, loadBalancing: LoadBalancing.ownBalancer(options) });
  const [group] = Object.values(template.findResources('AWS::ElasticLoadBalancingV2::TargetGroup'));
  const { HealthCheckTimeoutSeconds, HealthCheckIntervalSeconds, UnhealthyThresholdCount } = group?.Properties ?? {};
  expect([HealthCheckTimeoutSeconds, HealthCheckIntervalSeconds, UnhealthyThresholdCount]).toEqual(expected);
});
