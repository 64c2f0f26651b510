import { expect, it } from 'vitest';
import { runs } from '../../campaign.js';
import { StatesWorld } from './states.js';

const SEEDS = runs(2, 100);
/** Step Functions sent an attempt again after the end of its state. */
const LATE_REQUEST = 903;

it(`gives each state one answer in ${SEEDS} fault schedules`, { timeout: 600_000 }, async () => {
  let answered = 0;
  for (const seed of [LATE_REQUEST, ...Array.from({ length: SEEDS }, (_, i) => i + 1)]) {
    try {
      answered += (await new StatesWorld(seed).run()).answered;
    } catch (error) {
      throw new Error(`seed ${seed}: ${error instanceof Error ? error.message : error}`, { cause: error });
    }
  }
  expect(answered).toBeGreaterThan(SEEDS);
});
