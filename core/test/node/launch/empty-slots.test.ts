import { describe, expect, it } from 'vitest';
import { responderRank } from '../../../slots/vacancy.ts';
import { memberOf, nodeViewOf, slotLaunchOf, specOf } from '../../fixtures.ts';
import { Host, SELF } from '../host.ts';

const gossip = { preset: 'lan', port: 7946, secretId: 's' } as const;

describe('an empty slot', () => {
  it('is filled after the timeout when this node never knew its unresponsive node', () => {
    const spec = specOf({ desired: 2, gossip });
    const host = new Host({ spec });
    host.serve();
    const hung = { ...nodeViewOf('i-1', slotLaunchOf(0)), phase: 'serving' as const };
    const self = { ...nodeViewOf(SELF, slotLaunchOf(1, 4)), phase: 'serving' as const };
    const pass = (ms: number): void =>
      host.pass(ms, ({ call }) => {
        if (call.op === 'findNodes') return { ok: true, value: [hung, self] };
        return call.op === 'describeNode' ? { ok: true, value: hung } : null;
      });
    const { unresponsiveTimeoutMs } = spec.policy;
    const isFilling = (): boolean => host.calls('readSlotRecord').length > 0;
    pass(unresponsiveTimeoutMs - 1_000);
    expect(isFilling()).toBe(false);
    pass(host.state.timings.recheckMs + 2_000);
    expect(isFilling()).toBe(true);
  });

  it('is checked immediately by a backup responder when the responders before it drain', () => {
    const host = new Host({ spec: specOf({ desired: 4, gossip }) });
    host.serve();
    const responders = [0, 2].map((slot) => memberOf(`i-${slot}`, { slotLaunch: slotLaunchOf(slot) }));
    const ids = [SELF, ...responders.map(({ id }) => id)];
    const isLast = (lastGeneration: number): boolean =>
      responderRank({ slot: 3, lastGeneration, lastHolder: null }, SELF, ids) === 2;
    const generation = [1, 2, 3, 4, 5, 6, 7, 8, 9].find(isLast);
    const lost = memberOf('i-3', { slotLaunch: slotLaunchOf(3, generation) });
    for (const member of [...responders, lost]) host.receive(member);
    host.receive({ ...lost, status: 'left' });
    const before = host.calls('findNodes').length;
    host.pass(900);
    expect(host.calls('findNodes').length).toBe(before);
    for (const member of responders) host.receive({ ...member, status: 'left' });
    host.pass(1);
    expect(host.calls('findNodes').length).toBe(before + 1);
  });
});
