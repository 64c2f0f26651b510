import { chance, randomBetween } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';

/** The faults that hit datagrams and calls at random. All but `slowMs` are probabilities. */
export const CLEAR_WEATHER = {
  /** A datagram is lost, or arrives twice. */
  loss: 0,
  duplicate: 0,
  /** A datagram is up to two seconds late, which also reorders them, and a request for tasks is up to `slowMs` late. */
  slow: 0,
  slowMs: 0,
  throttle: 0,
  /** A call takes effect, but its response is lost. */
  lostReplies: 0,
  lostCalls: 0,
  /** A message between two workers, or its response, is lost. */
  lostNotes: 0,
  lostUploads: 0,
};

export type Weather = typeof CLEAR_WEATHER;

/** Decides which datagrams arrive, and when. */
export class Network {
  readonly #weather: Weather;
  readonly #rng: Rng;
  /** The group of each host during a partition, or null without one. Different groups cannot reach each other. */
  #groups: ReadonlyMap<string, number> | null = null;

  constructor(rng: Rng, weather: Weather) {
    this.#weather = weather;
    this.#rng = rng;
  }

  partition(groups: ReadonlyMap<string, number> | null): void {
    this.#groups = groups;
  }

  get partitioned(): boolean {
    return this.#groups !== null;
  }

  reachable(from: string, to: string): boolean {
    return this.#groups === null || (this.#groups.get(from) ?? 0) === (this.#groups.get(to) ?? 0);
  }

  /** Returns the delay in ms of each copy of a datagram that arrives. There can be none, one, or two. */
  datagram(from: string, to: string): number[] {
    if (!this.reachable(from, to) || chance(this.#rng, this.#weather.loss)) return [];
    return chance(this.#rng, this.#weather.duplicate) ? [this.#delay(), this.#delay()] : [this.#delay()];
  }

  /** Returns the one-way delay of a connection in ms, or null if the connection fails. */
  stream(from: string, to: string): number | null {
    if (!this.reachable(from, to) || chance(this.#rng, this.#weather.loss / 4)) return null;
    return this.#delay();
  }

  #delay(): number {
    if (chance(this.#rng, this.#weather.slow)) return randomBetween(this.#rng, 50, 2_000);
    return randomBetween(this.#rng, 0.3, 5);
  }
}
