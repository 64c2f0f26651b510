/** Checks of quotas, subnets, pools, and placement scores. */

import type { Spec } from '@synkti/core/spec/spec';
import { specOf } from '@synkti/core/test/fixtures';
import { describe, expect, it } from 'vitest';
import {
  checkPools,
  checkQuotas,
  checkScores,
  checkSubnets,
  quotaGroup,
  quotaToRequest,
} from '../src/doctor/capacity-checks.ts';
import { examine } from '../src/doctor/checks.ts';
import { facts, levels, mends, ok, SUBNET } from './doctor-facts.ts';

describe('quotas', () => {
  it('compares the quota with the required vCPUs', () => {
    expect(levels(checkQuotas(facts()))).toEqual(['fine', 'fine']);
    const few = (value: number) =>
      checkQuotas(
        facts(
          { quotas: ok([{ code: 'L-34B43A08', name: 'All Standard (A) Spot Instance Requests', value }]) },
          { launch: { ...specOf().launch, onDemandAfter: null } },
        ),
      );
    expect(levels(few(8))).toEqual(['fine']);
    expect(levels(few(7))).toEqual(['problem']);
    expect(mends(few(7))).toContain('--quota-code L-34B43A08 --desired-value 8 --region us-east-1');
    expect(few(1)[0]?.text).toContain('so no spot node of these types can launch');
    expect(levels(checkQuotas(facts({ quotas: ok([]) })))).toEqual(['warning', 'warning']);
  });

  it('compares the quota and the subnets with the maximum size of the cluster', () => {
    const scaling = { min: 3, max: 200, targets: [] } as unknown as NonNullable<Spec['scaling']>;
    expect(checkQuotas(facts({}, { scaling }))[0]).toMatchObject({
      level: 'warning',
      text: 'The quota allows 64 spot vCPUs of Standard types. 200 nodes and one replacement need up to 402.',
    });
    expect(levels(checkQuotas(facts({}, { scaling, desired: 40 })))).toEqual(['problem', 'warning']);
    // Three nodes already have an address in subnet-a.
    expect(checkSubnets(facts({}, { scaling })).map(({ text }) => text)).toEqual([
      'Subnet subnet-b (us-east-1b) has 200 free addresses, but needs 201 if all nodes launch there.',
    ]);
  });

  describe('for nodes of 2 to 32 vCPUs', () => {
    const types = ok([2, 32].map((vCpus) => ({ instanceType: `m7i.${vCpus}`, vCpus, architectures: ['x86_64'] })));
    const check = (value: number, more: object = {}) => {
      const scaling = { min: 0, max: 20, targets: [{ metric: 'tasks', perNode: 32 }], ...more };
      const quotas = ok([
        { code: 'L-34B43A08', name: 'All Standard (A) Spot Instance Requests', value },
        { code: 'L-1216C47A', name: 'Running On-Demand Standard (A) instances', value },
      ]);
      return checkQuotas(
        facts({ types, quotas }, { desired: 0, scaling: scaling as unknown as NonNullable<Spec['scaling']> }),
      );
    };

    it('compares both quotas with totalVCpuMax and one replacement', () => {
      expect(levels(check(160, { totalVCpuMax: 128 }))).toEqual(['fine', 'fine']);
      const short = check(159, { totalVCpuMax: 128 });
      expect(levels(short)).toEqual(['warning', 'warning']);
      expect(short[0]?.text).toContain('The totalVCpuMax of 128 and one replacement need up to 160.');
      expect(short[1]?.fix).toContain('L-1216C47A --desired-value 160');
      expect(check(672, { totalVCpuMax: 5_000 })[0]).toMatchObject({
        level: 'fine',
        text: expect.stringContaining('20 nodes'),
      });
    });

    it('says which nodes the quota of a new account excludes', () => {
      const [spot] = check(5, { totalVCpuMax: 128 });
      expect(spot?.level).toBe('problem');
      expect(spot?.text).toContain('so no spot node with more than 5 vCPUs can launch');
    });

    it('gives a range without the limit, and advises a limit that passes the check', () => {
      expect(check(256)[0]).toMatchObject({
        level: 'warning',
        text: expect.stringContaining('need 42 to 672, depending on the tasks'),
        fix: expect.stringContaining('totalVCpuMax to at most 224'),
      });
      expect(levels(check(256, { totalVCpuMax: 224 }))).toEqual(['fine', 'fine']);
      expect(check(40)[0]?.fix).toContain('--desired-value 64');
      expect(levels(check(672))).toEqual(['fine', 'fine']);
    });
  });

  it('expects neither a spot quota nor spot capacity when the cluster never uses spot', () => {
    const launch = { ...specOf().launch, onDemandAfter: 0 };
    const [spot, onDemand] = [
      { code: 'L-34B43A08', name: 'All Standard (A) Spot Instance Requests', value: 0 },
      { code: 'L-1216C47A', name: 'Running On-Demand Standard (A) instances', value: 64 },
    ];
    const scores = ok([{ zoneId: 'use1-az1', score: 1 }]);
    const roles = ok([
      { name: 'AWSServiceRoleForEC2Spot', there: false },
      { name: 'AWSServiceRoleForEC2Fleet', there: true },
    ]);
    const findings = examine(facts({ quotas: ok([spot, onDemand]), scores, roles }, { launch }));
    expect(findings.filter(({ level }) => level !== 'fine')).toEqual([]);
    const few = facts({ quotas: ok([spot, { ...onDemand, value: 4 }]) }, { launch });
    expect(levels(checkQuotas(few))).toEqual(['problem']);
  });

  it.each([
    ['m7g.large', 'Standard'],
    ['im4gn.large', 'Standard'],
    ['g5.xlarge', 'G and VT'],
    ['vt1.3xlarge', 'G and VT'],
    ['p5.48xlarge', 'P'],
    ['inf2.xlarge', 'Inf'],
    ['trn1.2xlarge', 'Trn'],
    ['x2gd.medium', 'X'],
    ['hpc7g.4xlarge', 'HPC'],
    ['dl1.24xlarge', 'DL'],
    ['u7i-12tb.224xlarge', 'High Memory'],
  ])('%s belongs to %s', (type, group) => {
    expect(quotaGroup(type, 'on-demand')).toBe(group);
  });

  it('finds the spot quota of each generation of P types', () => {
    const older = { code: 'L-7212CCBC', name: 'All P4, P3 and P2 Spot Instance Requests', value: 768 };
    const p5 = { code: 'L-C4BD4855', name: 'All P5 Spot Instance Requests', value: 0 };
    const check = (instanceType: string, ...quotas: (typeof p5)[]) =>
      checkQuotas(
        facts(
          { types: ok([{ instanceType, vCpus: 96, architectures: ['x86_64'] }]), quotas: ok(quotas) },
          { launch: { ...specOf().launch, onDemandAfter: null } },
        ),
      );
    expect(levels(check('p4d.24xlarge', older, p5))).toEqual(['fine']);
    expect(levels(check('p5.48xlarge', older, p5))).toEqual(['problem']);
    expect(mends(check('p5.48xlarge', older, p5))).toContain('--quota-code L-C4BD4855');
    expect(levels(check('p5.48xlarge', older))).toEqual(['warning']);
    // One quota for all P types, as in China.
    expect(levels(check('p5.48xlarge', { ...older, name: 'All P Spot Instance Requests' }))).toEqual(['fine']);
  });
});

describe('places', () => {
  it('reports subnets that are missing, in another zone, or nearly full', () => {
    expect(levels(checkSubnets(facts()))).toEqual(['fine']);
    const [a, b] = [
      { ...SUBNET, subnetId: 'subnet-a', zone: 'us-east-1c', zoneId: null },
      { ...SUBNET, subnetId: 'subnet-b', zone: 'us-east-1b', zoneId: null, freeAddresses: 3 },
    ];
    expect(
      checkSubnets(facts({ subnets: ok([a, b]) })).map(({ level, text }) => [
        level,
        text.includes('free') || text.includes('the spec expects'),
      ]),
    ).toEqual([
      ['problem', true],
      ['warning', true],
    ]);
    expect(levels(checkSubnets(facts({ subnets: ok([b]) })))).toEqual(['problem', 'warning']);
    expect(levels(checkSubnets(facts({ subnets: ok([a, { ...b, freeAddresses: 0 }]) })))).toContain('problem');
  });

  it('checks pools and placement scores', () => {
    expect(checkPools(facts())[0]?.text).toContain('3 capacity pools: 2 instance types in 2 zones');
    const one = specOf().launch.pools.slice(0, 1);
    expect(checkPools(facts({}, { launch: { ...specOf().launch, pools: one } }))[0]?.text).toContain(
      'A capacity shortage in this zone',
    );
    expect(checkScores(facts())[0]).toMatchObject({
      level: 'fine',
      text: expect.stringContaining('us-east-1a 9, us-east-1b 3'),
    });
    const scores = ok([{ zoneId: 'use1-az1', score: 2 }]);
    // With two instance types, the score is always low.
    expect(levels(checkScores(facts({ scores })))).toEqual(['unknown']);
    const third = { instanceType: 'c7g.large', zone: 'us-east-1a', subnetId: 'subnet-a' };
    const launch = { ...specOf().launch, pools: [...specOf().launch.pools, third] };
    expect(levels(checkScores(facts({ scores }, { launch })))).toEqual(['warning']);
  });
});

it('suggests a small first quota, unless the cluster always needs more', () => {
  const request = (desired: number, value: number, smallest: number) =>
    quotaToRequest({ ...specOf(), desired }, { code: 'L-1', name: 'G', value }, smallest, 176);
  expect([request(0, 0, 4), request(0, 0, 96), request(0, 8, 4), request(3, 0, 4)]).toEqual([8, 96, 176, 176]);
});
