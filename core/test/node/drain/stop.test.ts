import { describe, expect, it } from 'vitest';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, failure, memberOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { drain, Host, SELF, servingHost } from '../host.ts';

const OK = { ok: true, value: null } as const;

describe('a requested stop', () => {
  it('fills the slot, drains, and terminates the instance', () => {
    const host = servingHost();
    const effects = host.step({ type: 'stop', reason: 'signal' });
    const calls = effects.flatMap((effect) => (effect.type === 'call' ? [effect.call.op] : []));
    expect(calls).toContain('readSpec');
    drain(host, 150_000);
    expect(host.calls('deregisterTarget').length).toBe(1);
    expect(host.calls('launch').length).toBe(1);
    expect(host.calls('terminate')).toEqual([{ op: 'terminate', instanceId: SELF }]);
    expect(host.done('exit').length).toBe(1);
    expect(host.state.phase).toBe('gone');
  });

  it('launches no replacement when the cluster scales to zero', () => {
    const host = servingHost();
    const ended = JSON.stringify({ ...host.state.spec, version: host.state.spec.version + 1, desired: 0 });
    host.step({ type: 'stop', reason: 'signal' });
    drain(host, 150_000, { readSpec: { ok: true, value: ended } });
    expect(host.calls('launch')).toEqual([]);
    expect(host.calls('terminate').length).toBe(1);
  });

  it('terminates only after the slot is filled, and retries the termination', () => {
    const host = servingHost();
    host.step({ type: 'stop', reason: 'crash-loop' });
    let refusals = 0;
    drain(host, 100_000, { launch: failure('throttle') });
    expect(host.state.phase).toBe('drained');
    expect(host.calls('terminate')).toEqual([]);
    drain(host, 300_000, { terminate: () => (refusals++ < 2 ? failure('throttle') : OK) });
    expect(host.calls('terminate').length).toBe(3);
    expect(host.done('exit').length).toBe(1);
  });

  it('powers off if EC2 denies the termination, because the launch template turns this into a termination', () => {
    const host = servingHost();
    host.step({ type: 'stop', reason: 'signal' });
    drain(host, 150_000, { terminate: failure('configuration', 'UnauthorizedOperation') });
    expect(host.calls('terminate').length).toBe(1);
    expect(host.done('exit')).toEqual([{ type: 'exit', powersOff: true }]);
  });

  it('keeps the instance when configured to', () => {
    const host = servingHost({ keepInstance: true });
    host.step({ type: 'stop', reason: 'signal' });
    drain(host, 150_000);
    expect(host.calls('terminate')).toEqual([]);
    expect(host.done('exit').length).toBe(1);
  });

  it('is remembered during the drain of an interruption', () => {
    const host = servingHost();
    host.interrupt(120_000);
    host.step({ type: 'stop', reason: 'signal' });
    drain(host, 110_000);
    expect(host.done('exit')).toEqual([{ type: 'exit', powersOff: false }]);
    expect(host.calls('terminate')).toEqual([]);
  });

  it('ends the agent before systemd kills it, and powers the machine off, although no call succeeds', () => {
    const host = servingHost();
    host.step({ type: 'stop', reason: 'signal' });
    const fails = failure('throttle');
    drain(host, 175_000, { deregisterTarget: fails, launch: fails, terminate: fails });
    expect(host.done('exit')).toEqual([{ type: 'exit', powersOff: true }]);
  });

  it('exits immediately when the node is already drained', () => {
    const host = servingHost();
    host.interrupt(10_000);
    drain(host, 30_000);
    host.step({ type: 'stop', reason: 'signal' });
    expect(host.done('exit').length).toBe(1);
    expect(host.calls('terminate')).toEqual([]);
  });
});

describe('a shutdown of all nodes at once', () => {
  const gossip = { preset: 'lan', port: 7946, secretId: 's' } as const;
  const peer = { slotLaunch: slotLaunchOf(0), workload: 'healthy' } as const;
  const leaving = { deadlineMs: wallMs(EPOCH_MS + 150_000), cause: 'stop' } as const;
  const deregistrations = (host: Host): number => host.calls('deregisterTarget').length;

  function stopped(reason: 'signal' | 'crash-loop' = 'signal'): Host {
    const host = new Host({ spec: specOf({ desired: 2, gossip }) });
    host.serve();
    host.receive(memberOf('i-9', peer, { incarnation: 1 }));
    host.step({ type: 'stop', reason });
    host.pass(1_000);
    host.receive(memberOf('i-9', { ...peer, leaving }, { incarnation: 2 }));
    return host;
  }

  it('leaves a node registered until a replacement has served for a while', () => {
    const host = stopped();
    drain(host, 50_000);
    for (let second = 0; second < 21; second++) {
      expect(deregistrations(host), `${second} s`).toBe(0);
      host.receive(memberOf('i-new', { ...peer, slotLaunch: slotLaunchOf(1, 5) }, { incarnation: host.now }));
      drain(host, second === 19 ? 750 : 1_000);
    }
    expect(deregistrations(host)).toBe(1);
  });

  it('serves as long as systemd allows without a replacement, and still gives the workload its stop timeout', () => {
    const host = stopped();
    drain(host, 103_000);
    expect(deregistrations(host)).toBe(0);
    drain(host, 2_000);
    expect(deregistrations(host)).toBe(1);
    drain(host, 13_000);
    expect(host.done('stop-workload')).toEqual([]);
    drain(host, 3_000);
    expect(host.done('stop-workload')).toMatchObject([{ timeoutMs: host.spec.workloads[0]?.stopTimeoutMs }]);
    expect(host.done('exit')).toEqual([{ type: 'exit', powersOff: false }]);
  });

  it('keeps its time limit when a notice arrives late', () => {
    const host = stopped();
    drain(host, 100_000);
    host.interrupt(120_000);
    drain(host, 45_000);
    expect(host.done('stop-workload')).toHaveLength(1);
  });

  it('does not wait if the cluster is being deleted', () => {
    const host = stopped();
    const ended = JSON.stringify({ ...host.spec, version: host.spec.version + 1, desired: 0 });
    drain(host, 500, { readSpec: { ok: true, value: ended } });
    expect(deregistrations(host)).toBe(1);
  });

  it('does not wait if the agent keeps crashing', () => {
    expect(deregistrations(stopped('crash-loop'))).toBe(1);
  });
});
