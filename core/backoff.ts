/** Computes the pauses between retries. The defaults suit launch attempts. */

import { randomBetween } from './rng.ts';
import type { Rng } from './time.ts';

/** The pause after the first failure. A higher value delays the fallback to on-demand capacity. */
export const FIRST_PAUSE_MS = 500;
/** The longest pause. A higher value saves calls during a long capacity shortage, but notices its end later. */
export const LONGEST_PAUSE_MS = 120_000;

/**
 * Returns an exponential backoff with jitter. Its ceiling doubles with each attempt, and the result is a random time
 * between half of the ceiling and all of it.
 * @param attempt 0 for the pause after the first failure
 */
export function backoffMs(attempt: number, rng: Rng, firstMs = FIRST_PAUSE_MS, longestMs = LONGEST_PAUSE_MS): number {
  const ceilingMs = Math.min(longestMs, firstMs * 2 ** Math.min(attempt, 30));
  return Math.round(randomBetween(rng, ceilingMs / 2, ceilingMs));
}
