import { isPlayed } from '@synkti/testing/campaign';
import { expect, it } from 'vitest';
import { playStates } from './states.ts';

const ALL = 100;
const SEEDS = Array.from({ length: ALL }, (_, i) => i + 1).filter((seed) => isPlayed(seed, ALL));

it(`gives each state one answer in ${SEEDS.length} fault schedules`, async () => {
  let answered = 0;
  for (const seed of SEEDS) {
    try {
      answered += (await playStates(seed)).answered;
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }
  expect(answered).toBeGreaterThan(SEEDS.length);
});
