import { describe, expect, it } from 'vitest';
import type { WorkloadHealth } from '../../../gossip/member.ts';
import { wallMs } from '../../../time.ts';
import { EPOCH_MS, memberOf, nodeViewOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host } from '../host.ts';

describe('a node without peers in a cluster with one slot', () => {
  const gossip = { preset: 'lan', port: 7946, secretId: 's' } as const;
  const alone = (): Host => new Host({ slotLaunch: slotLaunchOf(0), spec: specOf({ desired: 1, gossip }) });
  const searches = (host: Host): number => host.calls('findNodes').length;

  it('finds a standby node that EC2 lists late', () => {
    const host = alone();
    host.serve();
    const standby = { ...nodeViewOf('i-1', slotLaunchOf(0, 2)), privateIp: '10.0.1.9' };
    host.pass(150_000, ({ call }) => (call.op === 'findNodes' ? { ok: true, value: [standby] } : null));
    expect(JSON.stringify(host.effects)).toContain('10.0.1.9');
  });

  it('searches at most once in two minutes, once EC2 lists the nodes from before its start', () => {
    const host = alone();
    host.serve();
    host.pass(host.state.timings.visibleMs, ({ call }) => (call.op === 'findNodes' ? { ok: true, value: [] } : null));
    const before = searches(host);
    host.pass(1_200_000, ({ call }) => (call.op === 'findNodes' ? { ok: true, value: [] } : null));
    expect(searches(host) - before).toBeGreaterThan(0);
    expect(searches(host) - before).toBeLessThanOrEqual(10);
  });
});

describe('the only serving node after an interruption notice', () => {
  const interrupted = (): Host => {
    const host = new Host({ slotLaunch: slotLaunchOf(0), spec: specOf({ desired: 1 }) });
    host.serve();
    host.interrupt(120_000);
    return host;
  };
  /** The replacement repeats its record, so it stays a live member. */
  const passWith = (host: Host, workload: WorkloadHealth, ms: number): void => {
    for (let i = 0; i < ms / 100; i++) {
      host.receive(memberOf('i-9', { slotLaunch: slotLaunchOf(0, 2), workload }, { incarnation: host.now }));
      host.pass(100);
    }
  };

  it('stays registered until its replacement has passed the health checks of the load balancer', () => {
    const host = interrupted();
    host.pass(40_000);
    passWith(host, 'starting', 5_000);
    passWith(host, 'healthy', 1_900);
    expect(host.calls('deregisterTarget')).toEqual([]);
    passWith(host, 'healthy', 200);
    expect(host.calls('deregisterTarget')).toHaveLength(1);
  });

  it('leaves the target group in time for its requests if no replacement serves', () => {
    const host = interrupted();
    host.pass(87_900);
    expect(host.calls('deregisterTarget')).toEqual([]);
    host.pass(200);
    expect(host.calls('deregisterTarget')).toHaveLength(1);
  });

  it('stays registered if its workload is unhealthy for a moment', () => {
    const host = interrupted();
    host.health('starting');
    host.health('healthy');
    expect(host.calls('deregisterTarget')).toEqual([]);
  });

  it('stays registered if its only peer is interrupted at the same time', () => {
    const host = new Host({ slotLaunch: slotLaunchOf(0), spec: specOf({ desired: 2 }) });
    host.serve();
    const peer = { slotLaunch: slotLaunchOf(1), workload: 'healthy' } as const;
    host.receive(memberOf('i-9', peer, { incarnation: 1 }));
    host.interrupt(120_000);
    host.pass(1_000);
    const leaving = { deadlineMs: wallMs(EPOCH_MS + 120_000), cause: 'interruption' } as const;
    host.receive(memberOf('i-9', { ...peer, leaving }, { incarnation: 2 }));
    host.pass(20_000);
    expect(host.calls('deregisterTarget')).toEqual([]);
  });
});
