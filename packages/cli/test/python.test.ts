/** python/tests has the tests of the whole API. */
import { expect, it } from 'vitest';
import { coalesced } from '../src/python/places.ts';

it('serves all who ask during a reading with the next one, also after a failure', async () => {
  const later: Promise<unknown>[] = [];
  const read = coalesced(async (names) => {
    if (names[0] !== 'a') return names.join();
    later.push(read(['b']), read(['c', 'b']));
    throw new Error('lost');
  });
  await expect(read(['a'])).rejects.toThrow('lost');
  expect(await Promise.all(later)).toEqual(['b,c', 'b,c']);
});
