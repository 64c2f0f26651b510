import { runs } from '@synkti/testing/campaign';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { InstanceState } from '../../cloud/calls.ts';
import type { Leaving, Member } from '../../gossip/member.ts';
import { seededRng, shuffled } from '../../rng.ts';
import { isLiveNode } from '../../slots/nodes.ts';
import { decideAmongMembers, decideBeforeServing, type Holder, yieldsTo } from '../../slots/surplus.ts';
import { wallMs } from '../../time.ts';
import { EPOCH_MS, memberOf, nodeViewOf, slotLaunchOf } from '../fixtures.ts';

const LEAVING: Leaving = { deadlineMs: wallMs(EPOCH_MS), cause: 'surplus' };
const holderOf = (m: Member): Holder => ({ id: m.id, slotLaunch: m.meta.slotLaunch });
const decisionOf = (self: Member, all: readonly Member[]): string =>
  decideAmongMembers(
    holderOf(self),
    self.meta.standby !== 'none',
    all.filter((m) => m.id !== self.id),
  );

/** Some nodes in slot 0, each with its own ID. */
const crowd = (members: fc.Arbitrary<Omit<Member, 'id'>>): fc.Arbitrary<Member[]> =>
  fc.array(members, { minLength: 1, maxLength: 5 }).map((list) => list.map((m, i) => ({ ...m, id: `i-${i}` })));

const holder = (options: { standby: boolean; generations: number }): fc.Arbitrary<Omit<Member, 'id'>> =>
  fc
    .record({
      generation: fc.integer({ min: 1, max: options.generations }),
      attempt: fc.integer({ min: 0, max: 2 }),
      workload: fc.constantFrom('starting' as const, 'healthy' as const, 'unhealthy' as const),
      standby: options.standby
        ? fc.constantFrom('none' as const, 'keep' as const, 'release' as const)
        : fc.constant('none' as const),
      leaving: fc.constantFrom(null, null, null, LEAVING),
    })
    .map(({ generation, attempt, ...meta }) =>
      memberOf('i', { slotLaunch: slotLaunchOf(0, generation, attempt), ...meta }),
    );

describe('yieldsTo', () => {
  it('selects the node with the higher launch attempt, then with the higher ID', () => {
    expect(
      yieldsTo({ id: 'i-a', slotLaunch: slotLaunchOf(0, 1, 1) }, { id: 'i-b', slotLaunch: slotLaunchOf(0, 1, 0) }),
    ).toBe(true);
    expect(
      yieldsTo({ id: 'i-b', slotLaunch: slotLaunchOf(0, 1, 0) }, { id: 'i-a', slotLaunch: slotLaunchOf(0, 1, 0) }),
    ).toBe(true);
    expect(
      yieldsTo({ id: 'i-a', slotLaunch: slotLaunchOf(0, 1, 0) }, { id: 'i-b', slotLaunch: slotLaunchOf(0, 1, 0) }),
    ).toBe(false);
  });

  it('selects exactly one of two nodes', () => {
    const any = fc.record({ id: fc.constantFrom('i-1', 'i-2', 'i-3'), attempt: fc.integer({ min: 0, max: 3 }) });
    fc.assert(
      fc.property(any, any, (x, y) => {
        fc.pre(x.id !== y.id);
        const [a, b] = [x, y].map(({ id, attempt }) => ({ id, slotLaunch: slotLaunchOf(0, 1, attempt) })) as [
          Holder,
          Holder,
        ];
        return yieldsTo(a, b) !== yieldsTo(b, a);
      }),
    );
  });
});

describe('decideBeforeServing', () => {
  const self = { id: 'i-5', slotLaunch: slotLaunchOf(2, 4, 1) };

  it.each([
    ['no nodes', [], 'stay'],
    ['only itself', [nodeViewOf('i-5', self.slotLaunch)], 'stay'],
    ['a duplicate node with a lower launch attempt', [nodeViewOf('i-9', slotLaunchOf(2, 4, 0))], 'surplus'],
    ['a duplicate node with a higher launch attempt', [nodeViewOf('i-1', slotLaunchOf(2, 4, 2))], 'stay'],
    ['a duplicate node with the same attempt and a lower ID', [nodeViewOf('i-1', self.slotLaunch)], 'surplus'],
    ['a duplicate node with the same attempt and a higher ID', [nodeViewOf('i-9', self.slotLaunch)], 'stay'],
    [
      'a duplicate node with priority that has ended',
      [nodeViewOf('i-1', self.slotLaunch, { state: 'terminated' })],
      'stay',
    ],
    [
      'a duplicate node with priority that is shutting down',
      [nodeViewOf('i-1', self.slotLaunch, { state: 'shutting-down' })],
      'stay',
    ],
    [
      'a duplicate node with priority that is pending',
      [nodeViewOf('i-1', self.slotLaunch, { state: 'pending' })],
      'surplus',
    ],
    ['a replacement that serves', [nodeViewOf('i-9', slotLaunchOf(2, 5), { phase: 'serving' })], 'superseded'],
    ['a replacement that boots', [nodeViewOf('i-9', slotLaunchOf(2, 5))], 'stay'],
    ['a replacement that drains', [nodeViewOf('i-9', slotLaunchOf(2, 5), { phase: 'draining' })], 'stay'],
    [
      'a replacement that has ended',
      [nodeViewOf('i-9', slotLaunchOf(2, 5), { state: 'terminated', phase: 'serving' })],
      'stay',
    ],
    ['the previous node', [nodeViewOf('i-1', slotLaunchOf(2, 3))], 'stay'],
    ['a node in another slot', [nodeViewOf('i-1', slotLaunchOf(1, 9))], 'stay'],
    ['a node without slot tags', [nodeViewOf('i-1', null)], 'stay'],
  ] as const)('with %s: %s', (_, nodes, report) => {
    expect(decideBeforeServing(self, nodes)).toBe(report);
  });

  it('keeps exactly one of several duplicate nodes, in any order', () => {
    fc.assert(
      fc.property(
        fc.array(fc.integer({ min: 0, max: 3 }), { minLength: 1, maxLength: 6 }),
        fc.integer(),
        (attempts, seed) => {
          const rng = seededRng(seed);
          const nodes = attempts.map((attempt, i) => nodeViewOf(`i-${i}`, slotLaunchOf(0, 7, attempt)));
          const stay = nodes.filter(
            (n) =>
              decideBeforeServing(
                { id: n.instanceId, slotLaunch: n.slotLaunch ?? slotLaunchOf(0) },
                shuffled(rng, nodes),
              ) === 'stay',
          );
          return stay.length === 1;
        },
      ),
    );
  });

  it('keeps exactly one serving node in the slot: the one with priority in the newest generation', () => {
    const node = fc.record({
      generation: fc.integer({ min: 1, max: 4 }),
      attempt: fc.integer({ min: 0, max: 2 }),
      state: fc.constantFrom<InstanceState>('pending', 'running', 'terminated', 'stopped'),
    });
    fc.assert(
      fc.property(fc.array(node, { maxLength: 6 }), fc.integer(), (list, seed) => {
        const rng = seededRng(seed);
        const nodes = list.map((n, i) =>
          nodeViewOf(`i-${i}`, slotLaunchOf(0, n.generation, n.attempt), { state: n.state, phase: 'serving' }),
        );
        const live = nodes.filter((n) => isLiveNode(n));
        const stay = live.filter(
          (n) =>
            decideBeforeServing(
              { id: n.instanceId, slotLaunch: n.slotLaunch ?? slotLaunchOf(0) },
              shuffled(rng, nodes),
            ) === 'stay',
        );
        return stay.length === Math.min(1, live.length);
      }),
    );
  });
});

describe('decideAmongMembers', () => {
  const self = memberOf('i-5', { slotLaunch: slotLaunchOf(2, 4, 1) });
  const look = (other: Member, keepsStandby = false): string =>
    decideAmongMembers(holderOf(self), keepsStandby, [other]);

  it('returns surplus when a duplicate node has priority, unless that node already drains', () => {
    const duplicate = memberOf('i-1', { slotLaunch: slotLaunchOf(2, 4, 1) });
    expect(look(duplicate)).toBe('surplus');
    expect(look(memberOf('i-1', { ...duplicate.meta, leaving: LEAVING }))).toBe('stay');
    expect(look(memberOf('i-9', duplicate.meta))).toBe('stay');
  });

  it('returns superseded only when the replacement is healthy and does not drain', () => {
    const slotLaunch = slotLaunchOf(2, 5);
    expect(look(memberOf('i-9', { slotLaunch }))).toBe('superseded');
    expect(look(memberOf('i-9', { slotLaunch, workload: 'starting' }))).toBe('stay');
    expect(look(memberOf('i-9', { slotLaunch, leaving: LEAVING }))).toBe('stay');
  });

  it('keeps a node that requested a standby node', () => {
    expect(look(memberOf('i-9', { slotLaunch: slotLaunchOf(2, 5) }), true)).toBe('stay');
  });

  it('drains a standby node when the node that requested it is healthy and releases it', () => {
    const slotLaunch = slotLaunchOf(2, 3);
    expect(look(memberOf('i-1', { slotLaunch, standby: 'release' }))).toBe('surplus');
    expect(look(memberOf('i-1', { slotLaunch, standby: 'keep' }))).toBe('stay');
    expect(look(memberOf('i-1', { slotLaunch, standby: 'none' }))).toBe('stay');
    expect(look(memberOf('i-1', { slotLaunch, standby: 'release', leaving: LEAVING }))).toBe('stay');
    expect(look(memberOf('i-1', { slotLaunch, standby: 'release', workload: 'unhealthy' }))).toBe('stay');
  });

  it('keeps exactly one of several duplicate nodes, regardless of which of them drain', () => {
    fc.assert(
      fc.property(crowd(holder({ standby: false, generations: 1 })), fc.integer(), (all, seed) => {
        const staying = all.filter((m) => m.meta.leaving === null);
        const stay = staying.filter((m) => decisionOf(m, shuffled(seededRng(seed), all)) === 'stay');
        expect(stay.length).toBe(Math.min(1, staying.length));
      }),
    );
  });

  it('never empties a slot when all nodes see the same members', () => {
    fc.assert(
      fc.property(crowd(holder({ standby: true, generations: 3 })), fc.integer(), (all, seed) => {
        const staying = all.filter((m) => m.meta.leaving === null);
        const stay = staying.filter((m) => decisionOf(m, shuffled(seededRng(seed), all)) === 'stay');
        expect(stay.length).toBeGreaterThanOrEqual(Math.min(1, staying.length));
      }),
      { numRuns: runs(600, 3_000) },
    );
  });

  it('keeps a healthy node if the slot had one', () => {
    fc.assert(
      fc.property(crowd(holder({ standby: false, generations: 3 })), (all) => {
        const good = (m: Member): boolean => m.meta.workload === 'healthy' && m.meta.leaving === null;
        fc.pre(all.some(good));
        // Duplicate nodes are resolved regardless of their health, without waiting for an unhealthy one.
        fc.pre(new Set(all.map((m) => m.meta.slotLaunch.generation)).size === all.length);
        expect(all.filter((m) => good(m) && decisionOf(m, all) === 'stay').length).toBeGreaterThanOrEqual(1);
      }),
    );
  });
});
