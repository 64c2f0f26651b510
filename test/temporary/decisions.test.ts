/** Pure decisions about names, subnets, stack states, and times. */

import type { StackEvent } from '@aws-sdk/client-cloudformation';
import { failureText, type Subnet, stageOf } from '@synkti/client/stacks';
import { existingResources, nextPollMs } from '@synkti/client/test/internals';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { servingSlots } from '../../lib/temporary/cluster.ts';
import { TemporaryClusterError } from '../../lib/temporary/error.ts';
import { hasLapsed, type LeaseState, nextRenewalMs, renewalFailed, renewed } from '../../lib/temporary/lease.ts';
import { randomName, stackName, tagValue } from '../../lib/temporary/names.ts';
import { chooseSubnets } from '../../lib/temporary/places.ts';
import type { TemporaryNode } from '../../lib/temporary/types.ts';

const bytes = fc.uint8Array({ minLength: 12, maxLength: 12 });

describe('names', () => {
  it('are valid for a cluster and its stack, for all random bytes', () => {
    fc.assert(
      fc.property(bytes, (drawn) => {
        expect(randomName(drawn)).toMatch(/^[a-z][a-z0-9-]{0,23}$/);
        expect(stackName(randomName(drawn))).toMatch(/^[A-Za-z][A-Za-z0-9-]{0,127}$/);
      }),
    );
  });

  it('differ when the random bytes differ', () => {
    const names = Array.from({ length: 36 }, (_, i) => randomName(new Uint8Array(12).fill(i)));
    expect(new Set(names).size).toBe(36);
  });

  it('of owners become valid tag values', () => {
    fc.assert(
      fc.property(fc.string({ unit: 'grapheme' }), (text) => {
        expect(tagValue(text)).toMatch(/^[\p{L}\p{N} _.:/=+\-@]{0,256}$/u);
      }),
    );
    expect(tagValue('me@host:1')).toBe('me@host:1');
  });
});

describe('a lease renewal', () => {
  const lease = (leaseMs: number): LeaseState => ({ leaseMs, renewedMs: 0, failures: 0 });

  it('is due after each third of the lease duration', () => {
    expect(nextRenewalMs(lease(900_000), 5)).toBe(300_000);
  });

  it('is retried within 1 to 30 s after a failure', () => {
    expect(nextRenewalMs(renewalFailed(lease(120_000)), 40_000)).toBe(50_000);
    expect(nextRenewalMs(renewalFailed(lease(86_400_000)), 1_000)).toBe(31_000);
  });

  it('keeps the lease valid when at least one try in the last third succeeds', () => {
    const outcomes = fc.array(fc.boolean(), { maxLength: 60 });
    fc.assert(
      fc.property(fc.integer({ min: 120_000, max: 86_400_000 }), outcomes, (leaseMs, works) => {
        let state = lease(leaseMs);
        let nowMs = 0;
        for (const ok of works) {
          const next = nextRenewalMs(state, nowMs);
          expect(next).toBeGreaterThanOrEqual(nowMs);
          nowMs = next;
          // Two consecutive renewals can fail.
          state = ok || state.failures >= 2 ? renewed(state, nowMs) : renewalFailed(state);
          expect(hasLapsed(state, nowMs)).toBe(false);
        }
      }),
    );
  });

  it('lets the lease expire when it never succeeds', () => {
    expect(hasLapsed(lease(120_000), 119_999)).toBe(false);
    expect(hasLapsed(lease(120_000), 120_000)).toBe(true);
  });
});

describe('the state of a stack', () => {
  it.each([
    ['CREATE_IN_PROGRESS', 'creating'],
    ['REVIEW_IN_PROGRESS', 'creating'],
    ['CREATE_COMPLETE', 'ready'],
    ['UPDATE_ROLLBACK_COMPLETE', 'ready'],
    ['CREATE_FAILED', 'failed'],
    ['ROLLBACK_IN_PROGRESS', 'failed'],
    ['ROLLBACK_COMPLETE', 'failed'],
    ['DELETE_IN_PROGRESS', 'deleting'],
    ['DELETE_FAILED', 'stuck'],
    ['DELETE_COMPLETE', 'deleted'],
  ] as const)('is %s → %s', (status, stage) => {
    expect(stageOf(status)).toBe(stage);
  });

  const event = (id: string, status: string, reason = '', type = 'AWS::X::Y') =>
    ({
      LogicalResourceId: id,
      ResourceStatus: status,
      ResourceStatusReason: reason,
      ResourceType: type,
    }) as StackEvent;

  it('has the first independent failure as its cause, not canceled operations', () => {
    const events = [
      event('A', 'CREATE_IN_PROGRESS'),
      event('B', 'CREATE_FAILED', 'Resource creation cancelled'),
      event('C', 'CREATE_FAILED', 'No such\n  role.'),
      event('D', 'CREATE_FAILED', 'Later'),
    ];
    expect(failureText(events)).toBe('C (AWS::X::Y): No such role');
    expect(failureText(events.slice(0, 2))).toContain('B (AWS::X::Y)');
    expect(failureText(events.slice(0, 1))).toBeNull();
  });

  it('includes the created resources that are not deleted', () => {
    const events = [
      event('S', 'CREATE_COMPLETE', '', 'AWS::CloudFormation::Stack'),
      event('A', 'CREATE_COMPLETE'),
      event('B', 'CREATE_COMPLETE'),
      event('A', 'DELETE_COMPLETE'),
      event('B', 'DELETE_FAILED', 'in use'),
    ];
    expect([...existingResources(events).keys()]).toEqual(['B']);
  });

  it('is polled often at first, and at least at a fixed interval', () => {
    fc.assert(
      fc.property(fc.integer({ min: 0, max: 10_000_000 }), (elapsedMs) => {
        expect(nextPollMs(elapsedMs)).toBeGreaterThanOrEqual(300);
        expect(nextPollMs(elapsedMs)).toBeLessThanOrEqual(5_000);
      }),
    );
  });
});

describe('chooseSubnets', () => {
  const subnet = fc.record({
    id: fc.integer({ min: 1, max: 999 }).map((n) => `subnet-${n}`),
    vpcId: fc.constant('vpc-1'),
    zone: fc.constantFrom('a', 'b', 'c'),
    freeAddresses: fc.nat(250),
    isPublic: fc.boolean(),
  });
  const options = { vpcId: 'vpc-1', zones: 1 };
  const pick = (all: readonly Subnet[], subnetIds: readonly string[] = [], zones = 1): Subnet[] =>
    chooseSubnets(all, { ...options, subnetIds, zones });

  it('selects the subnet with the most free addresses in each zone, independent of the order', () => {
    fc.assert(
      fc.property(fc.uniqueArray(subnet, { selector: ({ id }) => id, minLength: 1 }), (all) => {
        const isUsable = all.some(({ isPublic }) => isPublic);
        if (!isUsable) {
          expect(() => pick(all)).toThrow(/no subnet that assigns public addresses/);
          return;
        }
        const chosen = pick(all);
        expect(pick([...all].reverse())).toEqual(chosen);
        expect(new Set(chosen.map(({ zone }) => zone)).size).toBe(chosen.length);
        for (const one of chosen) {
          const rivals = all.filter(({ zone, isPublic }) => zone === one.zone && isPublic);
          expect(one.freeAddresses).toBe(Math.max(...rivals.map(({ freeAddresses }) => freeAddresses)));
        }
      }),
    );
  });

  const made = (id: string, zone: string, more: Partial<Subnet> = {}): Subnet => ({
    id,
    zone,
    vpcId: 'vpc-1',
    freeAddresses: 9,
    isPublic: false,
    ...more,
  });

  it('uses the requested subnets, public or private', () => {
    expect(pick([made('s1', 'a'), made('s2', 'b')], ['s1', 's2']).map(({ id }) => id)).toEqual(['s1', 's2']);
  });

  it('requires one VPC, and two zones for a load balancer', () => {
    const strange = made('s2', 'b', { vpcId: 'vpc-2' });
    expect(() => pick([made('s1', 'a'), strange], ['s1', 's2'])).toThrow(TemporaryClusterError);
    expect(() => pick([made('s1', 'a'), strange], ['s1', 's2'])).toThrow(/s2 is in vpc-2, not in vpc-1/);
    expect(() => pick([made('s1', 'a'), made('s2', 'a')], ['s1', 's2'], 2)).toThrow(/two Availability Zones/);
  });
});

describe('servingSlots', () => {
  it('counts each slot with a running node once', () => {
    const node = (slot: number | null, state: string, phase: TemporaryNode['phase']): TemporaryNode => ({
      id: `i-${slot}`,
      slot,
      state,
      phase,
      zone: 'a',
      instanceType: 'm7g.large',
      capacityType: 'spot',
      address: null,
      privateAddress: null,
    });
    const nodes = [
      node(0, 'running', 'serving'),
      node(0, 'running', 'serving'),
      node(1, 'running', 'starting'),
      node(2, 'shutting-down', 'serving'),
      node(null, 'running', 'serving'),
    ];
    expect(servingSlots(nodes)).toBe(1);
  });
});
