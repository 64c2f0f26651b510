import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { rangesOf, subtract } from '../../../tasks/gates/ranges.ts';

it('subtracts ranges like the sets that they stand for', () => {
  const indexes = fc.uniqueArray(fc.nat(15), { maxLength: 14 });
  fc.assert(
    fc.property(indexes, indexes, (all, removed) => {
      expect(subtract(rangesOf(all), rangesOf(removed))).toEqual(rangesOf(all.filter((one) => !removed.includes(one))));
    }),
  );
});
