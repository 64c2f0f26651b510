/** One controller alone: its events and its effects. */

import { describe, expect, it } from 'vitest';
import type { NodeCall } from '../../cloud/calls.ts';
import type { NodeEffect } from '../../node/port.ts';
import { workloadsDigest } from '../../spec/revision.ts';
import { wallMs } from '../../time.ts';
import { failure, memberOf, nodeViewOf, policyOf, slotLaunchOf, specOf } from '../fixtures.ts';
import { drain, Host, type OpenCall, SELF, servingHost } from './host.ts';

const callsOf = (effects: readonly NodeEffect[]): NodeCall[] =>
  effects.flatMap((effect) => (effect.type === 'call' ? [effect.call] : []));
const opsOf = (effects: readonly NodeEffect[]): string[] => callsOf(effects).map(({ op }) => op);
const OK = { ok: true, value: null } as const;

describe('a controller before it serves', () => {
  it('checks EC2 before it starts a workload', () => {
    const host = new Host();
    expect(opsOf(host.step())).toEqual(['findNodes']);
    host.step();
    expect(host.done('start-workload')).toEqual([]);
    expect(opsOf(host.effects)).toEqual(['findNodes']);
    host.answer('findNodes', { ok: true, value: [nodeViewOf(SELF, slotLaunchOf(1, 4))] });
    expect(host.done('start-workload')).toEqual([{ type: 'start-workload', name: 'api' }]);
  });

  it.each([
    ['a duplicate node with priority', slotLaunchOf(1, 4), 'surplus'],
    ['a replacement', slotLaunchOf(1, 5), 'superseded'],
  ] as const)('drains and terminates without starting a workload when there is %s', (_, slotLaunch, cause) => {
    const host = new Host({ slotLaunch: slotLaunchOf(1, 4, 1) });
    host.step();
    host.answer('findNodes', { ok: true, value: [nodeViewOf('i-1', slotLaunch, { phase: 'serving' })] });
    expect(host.state.leaving?.cause).toBe(cause);
    drain(host, 60_000);
    expect(host.calls('terminate')).toEqual([{ op: 'terminate', instanceId: SELF }]);
    expect(host.done('exit').length).toBe(1);
    expect(host.done('start-workload')).toEqual([]);
    expect(host.calls('launch')).toEqual([]);
    expect(host.calls('registerTarget')).toEqual([]);
  });

  it('retries when EC2 does not answer, and starts its workloads after the timeout', () => {
    const host = new Host();
    host.pass(4_900, ({ call }) => (call.op === 'findNodes' ? failure('throttle') : null));
    expect(host.calls('findNodes').length).toBeGreaterThan(1);
    expect(host.done('start-workload')).toEqual([]);
    host.pass(200, () => failure('throttle'));
    expect(host.done('start-workload').length).toBe(1);
  });
});

describe('registration in a target group', () => {
  it('starts only when the workload is healthy', () => {
    const host = new Host();
    host.step();
    host.answer('findNodes', { ok: true, value: [] });
    host.health('starting', null);
    host.health('unhealthy', null);
    expect(host.calls('registerTarget')).toEqual([]);
    expect(opsOf(host.health('healthy'))).toContain('registerTarget');
  });

  it('is retried after a pause, not at every event', () => {
    const host = new Host();
    host.step();
    host.answer('findNodes', { ok: true, value: [] });
    host.health('healthy');
    host.answer('registerTarget', failure('throttle'));
    host.health('healthy');
    expect(host.calls('registerTarget').length).toBe(1);
    host.pass(1_000);
    expect(host.calls('registerTarget').length).toBe(2);
  });

  it('is required before the node reports itself as healthy', () => {
    const host = new Host();
    host.step();
    host.answer('findNodes', { ok: true, value: [] });
    host.health('healthy');
    expect(host.state.meta.workload).toBe('starting');
    host.answer('registerTarget', OK);
    expect(host.state.meta.workload).toBe('healthy');
    host.step();
    expect(host.asked('tagNode').map(({ call }) => call)).toEqual([
      {
        op: 'tagNode',
        instanceId: SELF,
        // The first write clears the tags of an earlier agent process.
        tags: {
          'synkti:state': 'serving',
          'synkti:disruption-blocked': '',
          'synkti:alive-members': '',
          'synkti:launch-denied': '',
          'synkti:crash-loop': '',
          'synkti:load': '',
          'synkti:answers': '',
          'synkti:failed-check': '',
          'synkti:repair': '',
          'synkti:workloads': workloadsDigest(host.spec),
        },
      },
    ]);
  });
});

describe('an interruption notice', () => {
  it('notifies peers and requests a replacement in the same step, and deregisters the node soon after', () => {
    const host = servingHost();
    const effects = host.interrupt(120_000);
    expect(host.state.meta.leaving).toMatchObject({ cause: 'interruption' });
    const isNotified = effects.some(
      (e) =>
        e.type === 'datagram' &&
        e.messages.some((m) => m.type === 'alive' && m.member.id === SELF && m.member.meta.leaving !== null),
    );
    expect(isNotified).toBe(true);
    expect(opsOf(effects)).toContain('readSlotRecord');
    expect(effects.some((e) => e.type === 'stop-workload')).toBe(false);
    expect(callsOf(host.answer('readSlotRecord', { ok: true, value: null }))).toMatchObject([
      { op: 'writeSlotRecord', slotLaunch: slotLaunchOf(1, 5), claim: { by: expect.any(String) } },
      { op: 'launch', request: { slotLaunch: slotLaunchOf(1, 5), capacityType: 'spot' } },
    ]);
    host.pass(1_500);
    expect(host.asked('deregisterTarget')).toHaveLength(1);
  });

  it('has no further effect when it is polled again', () => {
    const host = servingHost();
    const body = JSON.stringify({ action: 'terminate', time: '2026-01-17T10:02:00Z' });
    host.imds('interruption', 200, body);
    const calls = host.done('call').length;
    for (let i = 0; i < 50; i++) host.imds('interruption', 200, body);
    expect(host.done('call').length).toBe(calls);
  });

  it('does not stop the workload before the node is deregistered and has kept serving', () => {
    const host = servingHost();
    host.interrupt(120_000);
    for (let s = 0; s < 60; s++) {
      host.pass(1_000, ({ call }) => (call.op === 'deregisterTarget' ? failure('throttle') : null));
      host.health('healthy', 0);
    }
    expect(host.done('stop-workload')).toEqual([]);
    host.pass(15_000, ({ call }) => (call.op === 'deregisterTarget' ? OK : null));
    const since = host.now;
    while (host.done('stop-workload').length === 0 && host.now < 120_000) {
      host.pass(250);
      host.health('healthy', 0);
    }
    expect(host.done('stop-workload')).toEqual([{ type: 'stop-workload', name: 'api', timeoutMs: 10_000 }]);
    expect(host.now).toBeGreaterThanOrEqual(since);
    expect(host.state.drain?.drainSteps.steps['keep-serving'].outcome).toBe('done');
  });

  it('drains the node without terminating it, because AWS does not bill its first hour', () => {
    const host = servingHost();
    host.interrupt(20_000);
    drain(host, 60_000);
    expect(host.state.phase).toBe('drained');
    expect(host.calls('terminate')).toEqual([]);
    expect(host.done('exit')).toEqual([]);
    expect(host.calls('putObject').length).toBeGreaterThan(0);
    expect(host.done('save-log').length).toBe(1);
  });

  it('prevents the termination even after a requested stop', () => {
    const host = servingHost();
    host.step({ type: 'stop', reason: 'signal' });
    host.interrupt(20_000);
    drain(host, 60_000);
    expect(host.state.drain?.drainSteps.cause).toBe('interruption');
    expect(host.calls('terminate')).toEqual([]);
  });

  it('adds a late replacement to the incident report', () => {
    const host = servingHost();
    host.interrupt(20_000);
    host.pass(1_500);
    host.answer('deregisterTarget', OK);
    const late = host.asked('readSlotRecord')[0];
    for (let s = 0; s < 80; s++) {
      host.pass(250, ({ call }) => (call.op === 'putObject' ? OK : null));
      host.health(host.done('stop-workload').length > 0 ? 'stopped' : 'healthy', 0);
      if (s === 60 && late !== undefined) {
        expect(host.state.phase).toBe('drained');
        drain(host, 20_000);
      }
    }
    const bodies = host.calls('putObject').map((call) => (call.op === 'putObject' ? call.body : ''));
    expect(bodies[0]).toContain('"replacement":null');
    expect(bodies[bodies.length - 1]).toContain('"replacement":"i-new"');
  });

  it('records the launcher of the replacement', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.answer('readSlotRecord', { ok: true, value: null });
    host.answer('launch', { ok: true, value: { instanceIds: ['i-new'], errors: [] } });
    const [record] = host.asked('putObject');
    expect(record?.call).toMatchObject({ key: 'launches/1.5.json' });
    const body = record?.call.op === 'putObject' ? record.call.body : '';
    expect(JSON.parse(body)).toMatchObject({
      instanceId: 'i-new',
      by: 'agent',
      launchedBy: SELF,
      slotLaunch: { generation: 5 },
    });
    expect(
      host.answer('putObject', { ok: false, error: { kind: 'configuration', code: 'AccessDenied', message: 'no' } }),
    ).toEqual([]);
  });
});

describe("the zone of a node's replacement", () => {
  function firstZones(host: Host): string[] {
    host.step({ type: 'stop', reason: 'signal' });
    host.pass(3_000, ({ call }) =>
      call.op === 'readSlotRecord' ? { ok: true, value: null } : call.op === 'readSpec' ? failure('throttle') : null,
    );
    const [launch] = host.calls('launch');
    return launch?.op === 'launch' ? [...new Set(launch.request.overrides.map(({ zone }) => zone))] : [];
  }

  it("is the node's own, unless the node was unhealthy when it was stopped", () => {
    expect(firstZones(servingHost())).toEqual(['us-east-1a']);
    const host = servingHost();
    host.step({ type: 'workload', name: 'api', status: { health: 'unhealthy', inFlight: 0 } });
    host.pass(2_000);
    expect(firstZones(host)).toEqual(['us-east-1b']);
  });

  it.each([
    ['unhealthy', 'us-east-1b'],
    ['healthy', 'us-east-1a'],
  ] as const)('after a replacement in zone a that was stopped while %s, is %s', (workload, zone) => {
    const host = servingHost();
    const leaving = { cause: 'stop', deadlineMs: wallMs(0) } as const;
    host.receive(memberOf('i-6', { slotLaunch: slotLaunchOf(1, 5), zone: 'us-east-1a', leaving, workload }));
    expect(firstZones(host)).toEqual([zone]);
  });
});

describe('a rebalance recommendation', () => {
  const recommend = (host: Host): readonly NodeEffect[] =>
    host.imds('rebalance', 200, '{"noticeTime":"2026-01-17T10:00:00Z"}');

  it('launches a standby node once and keeps serving when there is no capacity', () => {
    const host = servingHost();
    expect(opsOf(recommend(host))).toEqual(['readSlotRecord']);
    host.answer('readSlotRecord', { ok: true, value: null });
    const refuse = ({ call }: OpenCall) => (call.op === 'launch' ? failure('capacity') : null);
    host.pass(60_000, refuse);
    expect(host.state.phase).toBe('serving');
    const asked = host.calls('launch').map((call) => (call.op === 'launch' ? call.request.overrides.length : 0));
    // The zone's other pool, the other zone, both of them, and at last the pool at risk too.
    expect(asked).toEqual([1, 1, 2, 3]);
    expect(host.calls('deregisterTarget')).toEqual([]);
  });

  it('keeps the node beside its standby node, and releases the standby node when the risk ends', () => {
    const host = servingHost({ spec: specOf({ policy: policyOf({ atRiskMs: 30_000 }) }) });
    recommend(host);
    expect(host.state.meta.standby).toBe('keep');
    host.receive(memberOf('i-6', { slotLaunch: slotLaunchOf(1, 5) }, { address: { host: '10.0.0.6', port: 7946 } }));
    host.now += 10_000;
    host.step();
    expect(host.state.phase).toBe('serving');
    host.now += 25_000;
    host.receive(memberOf('i-6', { slotLaunch: slotLaunchOf(1, 5) }, { address: { host: '10.0.0.6', port: 7946 } }));
    expect(host.state.meta.standby).not.toBe('keep');
  });

  it('is ignored when the policy says so', () => {
    const host = servingHost({ spec: specOf({ policy: policyOf({ rebalance: 'ignore' }) }) });
    expect(opsOf(recommend(host))).toEqual([]);
  });
});

describe('answers to calls', () => {
  it('expire, and a lost launch is retried with the same token', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.answer('readSlotRecord', { ok: true, value: null });
    host.pass(40_000, ({ call }) => (call.op === 'readSlotRecord' ? OK : null));
    const tokens = host.calls('launch').map((call) => (call.op === 'launch' ? call.request.token : ''));
    expect(tokens.length).toBeGreaterThan(1);
    expect(new Set(tokens).size).toBe(1);
  });

  it('are ignored when they are late', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.answer('readSlotRecord', { ok: true, value: null });
    const late = host.asked('launch')[0];
    host.pass(21_000);
    const before = host.state.provisionings.get(1);
    if (late !== undefined) host.reply(late, { ok: true, value: { instanceIds: ['i-new'], errors: [] } });
    expect(host.state.provisionings.get(1)).toEqual(before);
  });

  it('are ignored when they are repeated or unknown', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.pass(1_500);
    const call = host.asked('deregisterTarget')[0];
    if (call === undefined) throw new Error('Nothing was deregistered.');
    host.reply(call, OK);
    const before = host.done('call').length;
    host.step({ type: 'outcome', id: call.id, outcome: failure('throttle') });
    host.step({ type: 'outcome', id: 9_999, outcome: OK });
    expect(host.state.targets[0]?.state).toBe('removed');
    expect(host.done('call').length).toBe(before);
  });
});

describe('two launches for one slot', () => {
  it('do not share their answers', () => {
    const host = servingHost({ spec: specOf({ policy: policyOf({ atRiskMs: 1_000 }) }) });
    host.imds('rebalance', 200, '{"noticeTime":"2026-01-17T10:00:00Z"}');
    const first = host.asked('readSlotRecord')[0];
    host.now += 1_500;
    host.step();
    expect(host.state.provisionings.size).toBe(0);
    host.interrupt(120_000);
    const second = host.asked('readSlotRecord')[1];
    if (first === undefined || second === undefined) throw new Error('Expected two reads of the slot record.');
    host.reply(second, OK);
    expect(host.asked('launch').length).toBe(1);
    host.reply(first, OK);
    expect(host.state.provisionings.get(1)).toMatchObject({ stage: 'launch', isCallOpen: true });
    host.answer('launch', { ok: true, value: { instanceIds: ['i-new'], errors: [] } });
    expect(host.state.provisionings.get(1)?.launched?.instanceId).toBe('i-new');
  });
});

describe('a controller that has exited', () => {
  it('returns no effects and no deadline', () => {
    const host = servingHost({ keepInstance: true });
    host.step({ type: 'stop', reason: 'signal' });
    drain(host, 150_000);
    expect(host.state.phase).toBe('gone');
    const before = host.effects.length;
    host.interrupt(120_000);
    for (const call of [...host.open]) host.reply(call, failure('unknown'));
    host.now += 600_000;
    host.step();
    expect(host.effects.length).toBe(before);
    expect(host.nextMs()).toBe(Number.POSITIVE_INFINITY);
  });
});

describe('IMDS', () => {
  it('has no effect when it returns errors or invalid bodies', () => {
    const host = servingHost();
    const notice = '{"action":"terminate","time":"2026-01-17T10:02:00Z"}';
    for (const [status, body] of [
      [0, ''],
      [404, notice],
      [503, notice],
      [401, ''],
      [200, '<html>'],
      [200, '[[['],
    ] as const) {
      host.imds('interruption', status, body);
    }
    expect(host.state.phase).toBe('serving');
    expect(host.calls('deregisterTarget')).toEqual([]);
  });
});
