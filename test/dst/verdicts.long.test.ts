/** A sample of `npm run dst -- --verdicts`. */
import { isPlayed } from '@synkti/testing/campaign';
import { expect, it } from 'vitest';
import { playRelease } from './story/generate-verdicts.ts';

const SEEDS = Array.from({ length: 24 }, (_, i) => i + 1).filter((seed) => isPlayed(seed, 24));

it.each(SEEDS)('the release of seed %i gets the right verdict', async (seed) => {
  const { outcome, failure } = await playRelease(seed);
  expect(failure).toBeUndefined();
  expect(outcome).toMatch(/^right/);
});
