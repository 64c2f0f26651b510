import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import type { Leaving, Member } from '../../gossip/member.ts';
import { seededRng, shuffled } from '../../rng.ts';
import { MAX_RESPONDERS, responderRank, respondersAmong, type Vacancy, vacancies } from '../../slots/vacancy.ts';
import { slotsOf } from '../../spec/spec.ts';
import { wallMs } from '../../time.ts';
import { EPOCH_MS, memberOf, slotLaunchOf } from '../fixtures.ts';

const LEAVING: Leaving = { deadlineMs: wallMs(EPOCH_MS), cause: 'interruption' };

const population: fc.Arbitrary<Member[]> = fc
  .array(
    fc.record({
      slot: fc.integer({ min: 0, max: 6 }),
      generation: fc.integer({ min: 1, max: 4 }),
      status: fc.constantFrom('alive' as const, 'suspect' as const, 'dead' as const, 'left' as const),
      leaving: fc.constantFrom(null, null, LEAVING),
    }),
    { maxLength: 12 },
  )
  .map((list) =>
    list.map(({ slot, generation, status, leaving }, i) =>
      memberOf(`i-${i}`, { slotLaunch: slotLaunchOf(slot, generation), leaving }, { status }),
    ),
  );

describe('vacancies', () => {
  it('returns every slot when there are no members', () => {
    expect(vacancies(slotsOf({ desired: 2 }), [])).toEqual([
      { slot: 0, lastGeneration: 0, lastHolder: null },
      { slot: 1, lastGeneration: 0, lastHolder: null },
    ]);
  });

  it('returns slots of dead and departed members, but not of suspected and draining ones', () => {
    const members = [
      memberOf('i-0', { slotLaunch: slotLaunchOf(0) }, { status: 'suspect' }),
      memberOf('i-1', { slotLaunch: slotLaunchOf(1), leaving: LEAVING }),
      memberOf('i-2', { slotLaunch: slotLaunchOf(2, 5) }, { status: 'dead' }),
      memberOf('i-3', { slotLaunch: slotLaunchOf(3, 2) }, { status: 'left' }),
    ];
    const found = vacancies(slotsOf({ desired: 4 }), members);
    expect(found.map((v) => [v.slot, v.lastGeneration, v.lastHolder?.id])).toEqual([
      [2, 5, 'i-2'],
      [3, 2, 'i-3'],
    ]);
  });

  it('ignores slots beyond the desired number', () => {
    expect(
      vacancies(slotsOf({ desired: 1 }), [
        memberOf('i-0', { slotLaunch: slotLaunchOf(0) }),
        memberOf('i-9', { slotLaunch: slotLaunchOf(9) }, { status: 'dead' }),
      ]),
    ).toEqual([]);
    expect(vacancies(slotsOf({ desired: 0 }), [])).toEqual([]);
  });

  it('returns exactly the slots without a live member, with the newest known generation', () => {
    fc.assert(
      fc.property(population, fc.integer({ min: 0, max: 7 }), (members, desired) => {
        const found = new Map(vacancies(slotsOf({ desired }), members).map((v) => [v.slot, v]));
        for (let slot = 0; slot < desired; slot++) {
          const inSlot = members.filter((m) => m.meta.slotLaunch.slot === slot);
          const held = inSlot.some((m) => m.status === 'alive' || m.status === 'suspect');
          expect(found.has(slot)).toBe(!held);
          const newest = Math.max(0, ...inSlot.map((m) => m.meta.slotLaunch.generation));
          if (!held) expect(found.get(slot)?.lastGeneration).toBe(newest);
        }
        expect([...found.keys()].every((slot) => slot < desired)).toBe(true);
      }),
    );
  });
});

describe('responderRank', () => {
  const rankOf = (empty: Vacancy, id: string, members: readonly Member[]): number | null =>
    responderRank(empty, id, respondersAmong(members));
  const vacancy: Vacancy = { slot: 3, lastGeneration: 17, lastHolder: null };

  it('selects the same ranked responders for any order of the members', () => {
    fc.assert(
      fc.property(population, fc.integer(), (members, seed) => {
        const rng = seededRng(seed);
        const ranks = members
          .map((m) => rankOf(vacancy, m.id, shuffled(rng, members)))
          .filter((rank) => rank !== null)
          .sort();
        const able = members.filter((m) => m.status === 'alive' && m.meta.leaving === null).length;
        expect(ranks).toEqual([0, 1, 2].slice(0, Math.min(MAX_RESPONDERS, able)));
      }),
    );
  });

  it('skips draining, suspected, and unknown members', () => {
    const members = [
      memberOf('i-0', { leaving: LEAVING }),
      memberOf('i-1', {}, { status: 'suspect' }),
      memberOf('i-2'),
    ];
    expect(members.map((m) => rankOf(vacancy, m.id, members))).toEqual([null, null, 0]);
    expect(rankOf(vacancy, 'i-7', members)).toBeNull();
  });

  it('promotes the backup responder when the responder leaves', () => {
    const members = Array.from({ length: 8 }, (_, i) => memberOf(`i-${i}`));
    const ranked = members
      .map((m) => ({ m, rank: rankOf(vacancy, m.id, members) }))
      .filter(({ rank }) => rank !== null)
      .sort((a, b) => (a.rank ?? 0) - (b.rank ?? 0))
      .map(({ m }) => m);
    const rest = members.filter((m) => m.id !== ranked[0]?.id);
    expect(rankOf(vacancy, ranked[1]?.id ?? '', rest)).toBe(0);
    expect(rankOf(vacancy, ranked[2]?.id ?? '', rest)).toBe(1);
  });

  it('distributes the failures of one slot over all members', () => {
    const members = Array.from({ length: 10 }, (_, i) => memberOf(`i-${i}`));
    const chosen = new Set<string>();
    for (let lastGeneration = 1; lastGeneration <= 200; lastGeneration++) {
      for (const m of members) if (rankOf({ ...vacancy, lastGeneration }, m.id, members) === 0) chosen.add(m.id);
    }
    expect(chosen.size).toBe(10);
  });
});
