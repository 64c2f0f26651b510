import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { assignedNode, hashNode, rankOf } from '../../../../tasks/worker/queue/ranking.ts';

describe('the order of nodes for a task', () => {
  it('is the same on every node, and spreads the tasks', () => {
    const ids = fc.uniqueArray(fc.stringMatching(/^i-[0-9a-f]{4}$/), { minLength: 2, maxLength: 8 });
    fc.assert(
      fc.property(ids, fc.stringMatching(/^[a-z]{1,8}\.1$/), (names, key) => {
        const all = names.map(hashNode);
        const ranks = all.map((self) =>
          rankOf(
            key,
            self,
            all.filter((node) => node !== self),
          ),
        );
        expect([...ranks].sort()).toEqual(names.map((_, i) => i));
        expect(all[ranks.indexOf(0)]?.id).toBe(assignedNode(key, all));
        expect(assignedNode(key, [...all].reverse())).toBe(assignedNode(key, all));
      }),
      { seed: 4, numRuns: 200 },
    );
    const all = Array.from({ length: 20 }, (_, i) => hashNode(`i-${i}`));
    const counts = new Map<string | null, number>();
    for (let i = 0; i < 2_000; i++) {
      const owner = assignedNode(`t-${i}.1`, all);
      counts.set(owner, (counts.get(owner) ?? 0) + 1);
    }
    expect(Math.max(...counts.values())).toBeLessThan(150);
    expect(counts.size).toBe(20);
  });
});
