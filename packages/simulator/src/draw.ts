import type { Rng } from '@synkti/core/time';

/**
 * Draws random values. It rounds them, because the last bits of `Math.log` and `Math.exp` differ between machines.
 */
const DIGITS = 1e9;

export const rounded = (x: number): number => Math.round(x * DIGITS) / DIGITS;

/** Exponential distribution with mean 1. */
export function drawExponential(rng: Rng): number {
  return rounded(-Math.log(1 - rng.next()));
}

/** Standard normal distribution, by G. Marsaglia's polar method (SIAM Review 6, 1964). */
export function drawNormal(rng: Rng): number {
  for (let tries = 0; tries < 1000; tries++) {
    const x = 2 * rng.next() - 1;
    const y = 2 * rng.next() - 1;
    const s = x * x + y * y;
    if (s > 0 && s < 1) return rounded(x * Math.sqrt((-2 * Math.log(s)) / s));
  }
  throw new Error('Internal error: the random generator returns invalid values.');
}
