/** Facts about a healthy cluster, for the tests of `doctor`. */

import { failure } from '@synkti/core/result';
import type { Spec } from '@synkti/core/spec/spec';
import { specOf, TARGET_GROUP } from '@synkti/core/test/fixtures';
import type { Finding } from '../src/doctor/check.ts';
import type { Facts } from '../src/doctor/gather.ts';
import type { Fact } from '../src/doctor/gather-iam.ts';
import type { GroupFacts } from '../src/doctor/traffic-checks.ts';
import { opsNode, view } from './scene.ts';

export const ok = <T>(value: T): Fact<T> => ({ ok: true, value });
export const denied: Fact<never> = failure({ kind: 'denied', message: 'ada may not call ec2:X.' });

export const GROUP: GroupFacts = {
  arn: TARGET_GROUP,
  name: 'web',
  vpcId: 'vpc-1',
  protocol: 'HTTP',
  targetType: 'instance',
  intervalMs: 10_000,
  unhealthyAfter: 2,
  deregistrationMs: 45_000,
  slowStartMs: 0,
  balancers: 1,
};

export const SUBNET = { vpcId: 'vpc-1', cidr: '10.0.0.0/24', freeAddresses: 200 };

export const HEALTHY_NODES = [
  opsNode(0),
  opsNode(1, 1, { instanceType: 'm6g.large' }),
  opsNode(2, 1, { zone: 'us-east-1b' }),
];

export function facts(change: Partial<Facts> = {}, spec: Partial<Spec> = {}): Facts {
  return {
    spec: specOf(spec),
    region: 'us-east-1',
    view: ok(view(HEALTHY_NODES)),
    plan: { isFree: false, allowed: null },
    identity: ok({ account: '123456789012', arn: 'arn:aws:iam::123456789012:user/ada' }),
    clockAheadMs: 300,
    types: ok([
      { instanceType: 'm7g.large', vCpus: 2, architectures: ['arm64'] },
      { instanceType: 'm6g.large', vCpus: 2, architectures: ['arm64'] },
    ]),
    subnets: ok([
      { ...SUBNET, subnetId: 'subnet-a', zone: 'us-east-1a', zoneId: 'use1-az1' },
      { ...SUBNET, subnetId: 'subnet-b', zone: 'us-east-1b', zoneId: 'use1-az2', cidr: '10.0.1.0/24' },
    ]),
    template: ok({
      imageId: 'ami-1',
      instanceProfile: 'web',
      securityGroupIds: ['sg-1'],
      tokensRequired: true,
      files: ['s3://b/agent.mjs'],
      newestVersion: 3,
    }),
    image: ok({ imageId: 'ami-1', state: 'available', architecture: 'arm64' }),
    files: ok([{ url: 's3://b/agent.mjs', there: true }]),
    quotas: ok([
      { code: 'L-34B43A08', name: 'All Standard (A, C, D, H, I, M, R, T, Z) Spot Instance Requests', value: 64 },
      { code: 'L-1216C47A', name: 'Running On-Demand Standard (A, C, D, H, I, M, R, T, Z) instances', value: 64 },
    ]),
    roles: ok([
      { name: 'AWSServiceRoleForEC2Spot', there: true },
      { name: 'AWSServiceRoleForEC2Fleet', there: true },
    ]),
    groups: ok([GROUP]),
    rules: ok([{ groupId: 'sg-1', protocol: '-1', fromPort: null, toPort: null, groups: ['sg-1'], cidrs: [] }]),
    permissions: ok([{ action: 'ec2:CreateFleet', resource: '*', allowed: true, missingKeys: [] }]),
    scores: ok([
      { zoneId: 'use1-az1', score: 9 },
      { zoneId: 'use1-az2', score: 3 },
    ]),
    containerImages: new Map(),
    bucket: ok(null),
    ...change,
  };
}

export const levels = (findings: readonly Finding[]): string[] => findings.map(({ level }) => level);
export const mends = (findings: readonly Finding[]): string => findings.map(({ fix }) => fix ?? '').join('\n');
