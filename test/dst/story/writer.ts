import { MINUTE_MS } from '@synkti/core/units';
import type { Moment } from '../world/moments.ts';
import { Dice } from './dice.ts';
import { timeText } from './words.ts';

/** Dice that write the times of one part of a story. */
export class Writer extends Dice {
  readonly #startMs: number;

  constructor(seed: number, name: string) {
    super(seed, name);
    this.#startMs = this.ms(0, 30);
  }

  /** Returns the time this many minutes after the start of the episode. */
  at(minutes = 0): string {
    return timeText(this.#startMs + minutes * MINUTE_MS);
  }

  when(moment: Moment, leastSeconds = 0, mostSeconds = 20): string {
    return `${this.at()} when ${moment} +${timeText(this.ms(leastSeconds, mostSeconds))}`;
  }

  repeated(times: number, minutes: number, command: string): string[] {
    return Array.from({ length: times }, (_, index) => `${this.at(index * minutes)} ${command}`);
  }

  sometimes(...choices: readonly string[]): string | false {
    return this.chance(0.3) && this.pick(...choices);
  }

  lasting(leastMinutes: number, mostMinutes: number): string {
    return `for=${timeText(this.ms(60 * leastMinutes, 60 * mostMinutes))}`;
  }
}

/** The words of a later `cluster` line replace those of an earlier one. */
type Lines = (w: Writer) => string[];

/** A kind of cluster, and what can happen to it. */
export interface Activity {
  readonly settings: Lines;
  /** A further, random fault can wait for one of these. */
  readonly phases: readonly Moment[];
  /** The number of stories among which the episodes are dealt. */
  readonly stories: number;
  /** Each one ends its faults and undoes its changes, because any other can follow it. */
  readonly episodes: Readonly<Record<string, Lines>>;
}
