import { describe, expect, it } from 'vitest';
import { LONG, runs } from '../campaign.js';
import { playSchedules } from './schedules.js';
import { World } from './world.js';

describe('fault schedules with replicas', () => {
  // Seed 1 needs four times as long as seed 2.
  playSchedules(LONG ? 1 : 2, runs(2, 6), { replicas: true });
  // An older node that EC2 never ended was mistaken for the replacement.
  if (LONG) playSchedules(50_725, 50_725, { replicas: true, gossip: 'local' });
  // A denied node used up a second client token while S3 failed, so its peer had to search twice.
  if (LONG) playSchedules(22, 22, { replicas: true });
});

describe('the checkers of replicas', () => {
  const calm = { ...new World(5).plan, loss: 0, duplicate: 0, slow: 0, throttle: 0, lostReply: 0, lostCall: 0 };
  const few = { replicas: true, gossip: 'local' as const, plan: { ...calm, nodes: 3, events: [] } };

  it('report a missing replica that its node counts as running', () => {
    const world = new World(5, {
      ...few,
      tamper: (_, effect) =>
        effect.type === 'start-workload' && effect.name === 'alpha'
          ? [effect, { type: 'stop-workload', name: 'alpha', timeoutMs: 0 }]
          : [effect],
    });
    expect(() => world.run()).toThrow(/replicas serve instead of|serves alpha|alpha has|target of alpha/);
  });

  it('report a replica that never starts, and one that is not a target', { skip: !LONG }, () => {
    const never = new World(5, {
      ...few,
      tamper: (_, e) => (e.type === 'start-workload' && e.name === 'beta' ? [] : [e]),
    });
    expect(() => never.run()).toThrow(/replicas serve instead of/);
    const hidden = new World(5, {
      ...few,
      tamper: (_, e) => {
        if (e.type !== 'call' || e.call.op !== 'registerTarget' || !e.call.targetGroupArn.includes('/beta/'))
          return [e];
        return [{ ...e, call: { ...e.call, op: 'tagNode', tags: {} } }];
      },
    });
    expect(() => hidden.run()).toThrow(/serves beta, but is not a target/);
  });

  it('report a replica that stops before its deregistration', () => {
    const world = new World(5, {
      ...few,
      tamper: (_, e) => {
        if (e.type !== 'call' || e.call.op !== 'deregisterTarget') return [e];
        return [{ ...e, call: { op: 'tagNode', instanceId: e.call.instanceId, tags: {} } }];
      },
      plan: { ...calm, nodes: 3, events: [{ atMs: 40_000, type: 'scale', desired: 1 }] },
    });
    expect(() => world.run()).toThrow(/stops its workload while its target is registered/);
  });
});
