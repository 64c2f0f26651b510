import { chance, randomInt, seededRng } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';

/** Joins the words of a line that are switched on. */
export const words = (...parts: readonly (string | false)[]): string => parts.filter(Boolean).join(' ');

/** The random choices of the generator. */
export class Dice {
  readonly seed: number;
  readonly #rng: Rng;

  /** Dice with different names are independent. */
  constructor(seed: number, name = 'story') {
    this.seed = seed;
    this.#rng = seededRng(`${name} ${seed}`);
  }

  chance(probability: number): boolean {
    return chance(this.#rng, probability);
  }

  pick<const T>(...choices: readonly T[]): T {
    return choices[randomInt(this.#rng, choices.length)] as T;
  }

  /** Both ends are included. */
  integer(least: number, most: number): number {
    return least + randomInt(this.#rng, most - least + 1);
  }

  /** Returns milliseconds, in steps of a tenth of a second. */
  ms(leastSeconds: number, mostSeconds: number): number {
    return 100 * this.integer(10 * leastSeconds, 10 * mostSeconds);
  }

  share(most: number): number {
    return this.integer(1, 100 * most) / 100;
  }
}
