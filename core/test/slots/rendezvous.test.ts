import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { rendezvousRank, seededRng, shuffled } from '../../rng.ts';

const ids = fc.uniqueArray(fc.stringMatching(/^i-[0-9a-f]{1,17}$/), { minLength: 1, maxLength: 30 });

const rendezvousOrder = (key: string, list: readonly string[]): string[] =>
  list.toSorted((a, b) => rendezvousRank(key, list, a) - rendezvousRank(key, list, b));

describe('rendezvousRank', () => {
  it('does not depend on the order of the members', () => {
    fc.assert(
      fc.property(fc.string(), ids, fc.integer(), (key, list, seed) => {
        expect(rendezvousOrder(key, shuffled(seededRng(seed), list))).toEqual(rendezvousOrder(key, list));
      }),
    );
  });

  it('ranks each member once', () => {
    fc.assert(
      fc.property(fc.string(), ids, (key, list) => {
        const ranks = list.map((id) => rendezvousRank(key, list, id)).sort((a, b) => a - b);
        expect(ranks).toEqual(list.map((_, i) => i));
      }),
    );
  });

  it('keeps the order of the other members when one leaves', () => {
    fc.assert(
      fc.property(fc.string(), ids, fc.nat(), (key, list, which) => {
        const gone = list[which % list.length];
        const rest = list.filter((id) => id !== gone);
        expect(rendezvousOrder(key, rest)).toEqual(rendezvousOrder(key, list).filter((id) => id !== gone));
      }),
    );
  });

  it('stops at the limit', () => {
    fc.assert(
      fc.property(fc.string(), ids, fc.nat({ max: 5 }), (key, list, limit) => {
        for (const id of list) {
          expect(rendezvousRank(key, list, id, limit)).toBe(Math.min(limit, rendezvousRank(key, list, id)));
        }
      }),
    );
  });

  it('returns -1 for an unknown member', () => {
    expect(rendezvousRank('3.17', ['i-1', 'i-2'], 'i-3')).toBe(-1);
    expect(rendezvousOrder('3.17', [])).toEqual([]);
  });

  it('gives each of 10 members its share of 10,000 keys within 10%', () => {
    const list = Array.from({ length: 10 }, (_, i) => `i-0abc${i}`);
    const chosen = new Map(list.map((id) => [id, 0]));
    for (let key = 0; key < 10_000; key++) {
      const first = rendezvousOrder(`${key % 100}.${Math.floor(key / 100)}`, list)[0] ?? '';
      chosen.set(first, (chosen.get(first) ?? 0) + 1);
    }
    for (const n of chosen.values()) expect(Math.abs(n - 1_000)).toBeLessThan(100);
  });
});
