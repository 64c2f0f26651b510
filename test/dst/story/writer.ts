import { MINUTE_MS } from '../../../core/units.js';
import type { Moment } from '../world/moments.js';
import { Dice } from './dice.js';
import { timeText } from './words.js';

/** Dice that write the times of one part of a story. */
export class Writer extends Dice {
  readonly #startMs: number;

  constructor(seed: number, name: string, startMinutes: number) {
    super(seed, name);
    this.#startMs = startMinutes * MINUTE_MS + this.ms(20, 80);
  }

  /** Returns the time this many minutes after the start of the activity. */
  at(minutes = 0): string {
    return timeText(this.#startMs + minutes * MINUTE_MS);
  }

  when(moment: Moment, leastSeconds = 0, mostSeconds = 20): string {
    return `${this.at()} when ${moment} +${timeText(this.ms(leastSeconds, mostSeconds))}`;
  }

  lasting(leastMinutes: number, mostMinutes: number): string {
    return `for=${timeText(this.ms(60 * leastMinutes, 60 * mostMinutes))}`;
  }
}

/** The words of a later `cluster` line replace those of an earlier one. */
export type Lines = (w: Writer) => string[];
