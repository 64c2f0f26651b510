import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { chance, forkRng, hash32, pick, randomBetween, randomInt, seededRng, shuffled } from '../rng.ts';

/** Recorded once. A change would break the replay of recorded seeds. */
const FIRST_OF_SEED_1 = [2_689_437_948, 1_659_906_244, 3_462_454_432];

const draws = (seed: number | string, n: number): number[] => {
  const rng = seededRng(seed);
  return Array.from({ length: n }, () => rng.next());
};

describe('seededRng', () => {
  it('returns the same numbers for the same seed, and others for another seed', () => {
    expect(draws(7, 50)).toEqual(draws(7, 50));
    expect(draws(7, 50)).not.toEqual(draws(8, 50));
    expect(draws('a', 50)).not.toEqual(draws('b', 50));
  });

  it('returns the recorded first numbers of seed 1 on every machine', () => {
    expect(draws(1, 3).map((x) => Math.floor(x * 2 ** 32))).toEqual(FIRST_OF_SEED_1);
  });

  it('stays in [0, 1)', () => {
    fc.assert(fc.property(fc.integer(), (seed) => draws(seed, 20).every((x) => x >= 0 && x < 1)));
  });

  it('is uniform: 100,000 draws over 16 bins, chi-square below the 99.99% quantile with 15 degrees of freedom', () => {
    const bins = new Array<number>(16).fill(0);
    for (const x of draws('bins', 100_000)) bins[Math.floor(x * 16)] = (bins[Math.floor(x * 16)] ?? 0) + 1;
    const expected = 100_000 / 16;
    expect(bins.reduce((sum, n) => sum + (n - expected) ** 2 / expected, 0)).toBeLessThan(44.3);
  });

  it('returns unrelated numbers for consecutive seeds', () => {
    const firsts = Array.from({ length: 2_000 }, (_, seed) => draws(seed, 1)[0] ?? 0);
    expect(new Set(firsts).size).toBe(2_000);
    const mean = firsts.reduce((sum, x) => sum + x, 0) / firsts.length;
    expect(Math.abs(mean - 0.5)).toBeLessThan(0.03);
  });

  it('is not affected by draws from a fork', () => {
    const [one, two] = [seededRng(3), seededRng(3)];
    const fork = forkRng(one, 'market');
    forkRng(two, 'market');
    for (let i = 0; i < 10; i++) fork.next();
    expect(one.next()).toBe(two.next());
  });

  it('returns different numbers for forks with different labels', () => {
    expect(forkRng(seededRng(3), 'a').next()).not.toBe(forkRng(seededRng(3), 'b').next());
  });

  it('keeps whole numbers, numbers in a range, and picks within their limits', () => {
    fc.assert(
      fc.property(fc.integer(), fc.integer({ min: 1, max: 1_000 }), (seed, bound) => {
        const rng = seededRng(seed);
        const n = randomInt(rng, bound);
        const x = randomBetween(rng, -bound, bound);
        const items = Array.from({ length: bound }, (_, i) => i);
        const picked = pick(rng, items);
        return Number.isInteger(n) && n >= 0 && n < bound && x >= -bound && x < bound && items.includes(picked ?? -1);
      }),
    );
    expect(pick(seededRng(1), [])).toBeUndefined();
  });

  it('never returns true for a chance of 0, and always for 1', () => {
    const rng = seededRng(5);
    for (let i = 0; i < 1_000; i++) {
      expect(chance(rng, 0)).toBe(false);
      expect(chance(rng, 1)).toBe(true);
    }
  });

  it('shuffles a copy with the same elements', () => {
    fc.assert(
      fc.property(fc.array(fc.integer()), fc.integer(), (items, seed) => {
        const before = [...items];
        const out = shuffled(seededRng(seed), items);
        expect(items).toEqual(before);
        expect([...out].sort((a, b) => a - b)).toEqual(before.sort((a, b) => a - b));
      }),
    );
  });

  it('returns each order of three elements equally often, within 15% in 6,000 shuffles', () => {
    const rng = seededRng('orders');
    const counts = new Map<string, number>();
    for (let i = 0; i < 6_000; i++) {
      const order = shuffled(rng, ['a', 'b', 'c']).join('');
      counts.set(order, (counts.get(order) ?? 0) + 1);
    }
    expect(counts.size).toBe(6);
    for (const n of counts.values()) expect(Math.abs(n - 1_000)).toBeLessThan(150);
  });
});

describe('hash32', () => {
  it('returns a 32-bit whole number that depends only on the text', () => {
    fc.assert(
      fc.property(fc.string(), (text) => {
        const h = hash32(text);
        return Number.isInteger(h) && h >= 0 && h < 2 ** 32 && h === hash32(`${text}`);
      }),
    );
  });

  it('distributes keys that differ in the last digit over all bits', () => {
    const bits = new Array<number>(32).fill(0);
    for (let i = 0; i < 4_000; i++) {
      const changed = hash32(`node-${i}`) ^ hash32(`node-${i + 1}`);
      for (let b = 0; b < 32; b++) bits[b] = (bits[b] ?? 0) + ((changed >>> b) & 1);
    }
    for (const n of bits) expect(Math.abs(n / 4_000 - 0.5)).toBeLessThan(0.05);
  });
});
