/** When a node launches its replacement, and when it does not. */
import { describe, expect, it } from 'vitest';
import type { Outcome } from '../../../cloud/calls.ts';
import type { Member, Meta } from '../../../gossip/member.ts';
import { EPOCH_MS, failure, memberOf, nodeViewOf, policyOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { drain, Host, type OpenCall, servingHost } from '../host.ts';

/** Another node in slot 1, where the host has generation 4. */
const inSlot = (generation: number, meta: Partial<Meta> = {}, incarnation = EPOCH_MS): Member => {
  const address = { host: '10.0.0.99', port: 7946 };
  return memberOf('i-9', { slotLaunch: slotLaunchOf(1, generation), ...meta }, { address, incarnation });
};
const launches = (host: Host): number => host.calls('readSlotRecord').length;
const maintenance = '[{"EventId":"e-1","State":"active","Code":"system-maintenance"}]';
const recommend = (host: Host, agoMs = 0): void => {
  const noticeTime = new Date(EPOCH_MS + host.now - agoMs).toISOString();
  host.imds('rebalance', 200, JSON.stringify({ noticeTime }));
};

describe('an interrupted node', () => {
  it('launches immediately although its standby node ended during the boot', () => {
    const host = servingHost({ spec: specOf({ policy: policyOf({ bootTimeoutMs: 5_000 }) }) });
    const unreachable = nodeViewOf('i-new', slotLaunchOf(1, 5), { phase: 'serving' });
    const answer = ({ call }: OpenCall): Outcome => {
      if (call.op === 'launch') return { ok: true, value: { instanceIds: ['i-new'], errors: [] } };
      if (call.op === 'findNodes') return { ok: true, value: [unreachable] };
      return call.op === 'writeSlotRecord' ? { ok: true, value: { etag: 'e' } } : { ok: true, value: null };
    };
    recommend(host);
    host.pass(45_000, answer);
    const before = launches(host);
    host.interrupt(120_000);
    expect(launches(host)).toBe(before + 1);
  });

  it('launches a replacement although its former standby node still drains', () => {
    const host = servingHost();
    host.receive(inSlot(5, { leaving: { deadlineMs: null, cause: 'surplus' } as never }));
    host.interrupt(120_000);
    expect(launches(host)).toBe(1);
  });

  it('launches another one when its replacement leaves', () => {
    const host = servingHost();
    host.receive(inSlot(5));
    host.interrupt(120_000);
    expect(launches(host)).toBe(0);
    host.receive({ ...inSlot(5, {}, EPOCH_MS + 1), status: 'left' });
    host.step();
    expect(launches(host)).toBe(1);
  });

  it('launches none when it was a surplus node', () => {
    const host = servingHost();
    host.receive(memberOf('i-0', { slotLaunch: slotLaunchOf(1, 4) }, { address: { host: '10.0.0.99', port: 7946 } }));
    expect(host.state.leaving?.cause).toBe('surplus');
    host.interrupt(120_000);
    expect(host.state.leaving?.cause).toBe('surplus');
    expect(launches(host)).toBe(0);
  });
});

it('an interrupted node rarely checks a replacement that gossip does not reach', () => {
  const host = servingHost({ spec: specOf({ policy: policyOf({ bootTimeoutMs: 5_000 }) }) });
  host.interrupt(120_000);
  const unreachable = nodeViewOf('i-new', slotLaunchOf(1, 5), { phase: 'serving' });
  host.pass(100_000, ({ call }) => {
    if (call.op === 'launch') return { ok: true, value: { instanceIds: ['i-new'], errors: [] } };
    if (call.op === 'findNodes') return { ok: true, value: [unreachable] };
    return call.op === 'writeSlotRecord' ? { ok: true, value: { etag: 'e' } } : { ok: true, value: null };
  });
  expect(host.calls('launch').length).toBe(1);
  expect(host.calls('findNodes').filter((call) => call.op === 'findNodes' && call.slot === 1).length).toBeLessThan(8);
});

describe('a node at risk', () => {
  it('launches a standby node as soon as it serves', () => {
    const host = new Host();
    host.step();
    host.imds('maintenance', 200, maintenance);
    expect(launches(host)).toBe(0);
    host.answer('findNodes', { ok: true, value: [] });
    expect(launches(host)).toBe(1);
  });

  it('ignores an old recommendation, which a restarted agent reads again', () => {
    const host = servingHost({ spec: specOf({ policy: policyOf({ atRiskMs: 600_000 }) }) });
    recommend(host, 700_000);
    expect(launches(host)).toBe(0);
    recommend(host, 500_000);
    expect(launches(host)).toBe(1);
  });

  it('launches no standby node if it is one', () => {
    const host = servingHost();
    host.receive(inSlot(3, { standby: 'keep' }));
    recommend(host);
    expect([launches(host), host.state.standby]).toEqual([0, 'none']);
  });

  it('lets its standby node take over when maintenance follows', () => {
    const host = servingHost();
    recommend(host);
    expect(host.state.standby).toBe('keep');
    host.imds('maintenance', 200, maintenance);
    expect(host.state.standby).toBe('none');
  });
});

it('a node ignores a target group that a newer spec no longer contains', () => {
  const host = new Host();
  host.step();
  host.answer('findNodes', { ok: true, value: [] });
  const { spec } = host.state;
  host.state.spec = { ...spec, workloads: spec.workloads.map((w) => ({ ...w, targetGroupArns: [] })) };
  host.health('healthy');
  expect([host.calls('registerTarget').length, host.state.meta.workload]).toEqual([0, 'healthy']);
});

it('a node drains although it may not deregister from a target group that the spec no longer contains', () => {
  const host = servingHost();
  const { spec } = host.state;
  host.state.spec = { ...spec, workloads: spec.workloads.map((w) => ({ ...w, targetGroupArns: [] })) };
  host.interrupt(120_000);
  drain(host, 60_000, { deregisterTarget: failure('configuration', 'AccessDenied') });
  expect(host.state.phase).toBe('drained');
});

it('a node joins the target groups of a newer spec with the port of its workload', () => {
  const host = servingHost();
  const { spec } = host.state;
  const added = 'arn:aws:elasticloadbalancing:us-east-1:123456789012:targetgroup/new/0123456789abcdef';
  const workloads = spec.workloads.map((w) => ({ ...w, port: 9_999, targetGroupArns: [added] }));
  host.pass(10_000, ({ call }) =>
    call.op === 'readSpec' ? { ok: true, value: JSON.stringify({ ...spec, version: 2, workloads }) } : null,
  );
  expect(host.calls('registerTarget').at(-1)).toMatchObject({ targetGroupArn: added, port: 8_080 });
});
