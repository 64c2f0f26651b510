import { expect, it } from 'vitest';
import { runs } from '../campaign.js';
import { playStates } from './states.js';

const SEEDS = runs(3, 60);

it(`gives each state one answer in ${SEEDS} fault schedules`, { timeout: 600_000 }, async () => {
  let answered = 0;
  for (let seed = 1; seed <= SEEDS; seed++) {
    try {
      answered += (await playStates(seed)).answered;
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }
  expect(answered).toBeGreaterThan(SEEDS);
});
