/**
 * A simulator market from EC2's spot price history. A run starts at a chosen time of the history, and continues from the
 * beginning after its end. The history contains no interruptions, so each node is interrupted independently at an assumed rate.
 */

import type { PricePoint } from '@synkti/client/prices';
import { seededRng } from '@synkti/core/rng';
import { HOUR_MS } from '@synkti/core/units';
import { drawExponential, type Lane, type Market, type PoolMarket } from '@synkti/simulator/model';

export interface PoolHistory {
  /** For example `m7g.large us-east-1a`. */
  readonly name: string;
  readonly zone: string;
  /** 0: unknown, so the market offers no on-demand nodes. */
  readonly onDemandUsdPerHour: number;
  /** In chronological order, with at least one point. */
  readonly points: readonly PricePoint[];
}

interface HistoryMarketOptions {
  readonly seed: string;
  /** On-demand nodes have the type of the first pool. */
  readonly pools: readonly PoolHistory[];
  readonly fromMs: number;
  readonly toMs: number;
  /** Start of the run as a fraction of the history, 0 to 1. */
  readonly startShare: number;
  /** Interruptions per node and hour. */
  readonly interruptionsPerHour: number;
}

export function historyMarket(options: HistoryMarketOptions): Market {
  return { pools: options.pools.map((pool) => new HistoryPool(pool, options)) };
}

class HistoryPool implements PoolMarket {
  readonly name: string;
  readonly zone: string;
  readonly onDemandUsdPerHour: number;
  readonly classes = 1;
  readonly lanes = Number.POSITIVE_INFINITY;
  readonly #seed: string;
  readonly #rate: number;
  readonly #spanMs: number;
  readonly #offsetMs: number;
  /** Price steps, the first at time 0, and the cumulative cost of a node at each step. */
  readonly #times: number[] = [];
  readonly #prices: number[] = [];
  readonly #spent: number[] = [];

  constructor({ name, zone, onDemandUsdPerHour, points }: PoolHistory, options: HistoryMarketOptions) {
    this.name = name;
    this.zone = zone;
    this.onDemandUsdPerHour = onDemandUsdPerHour;
    this.#seed = `${options.seed}:${name}`;
    this.#rate = options.interruptionsPerHour;
    this.#spanMs = Math.max(1, options.toMs - options.fromMs);
    this.#offsetMs = Math.floor(options.startShare * this.#spanMs);
    for (const { fromMs, usdPerHour } of points) {
      // Before its first point, a pool has the price of that point. If several points precede the start, the last one applies.
      const at = this.#times.length === 0 ? 0 : Math.max(0, fromMs - options.fromMs);
      if (at >= this.#spanMs) break;
      if (at === this.#times.at(-1)) this.#prices[this.#prices.length - 1] = usdPerHour;
      else {
        const [last, price] = [this.#times.at(-1) ?? 0, this.#prices.at(-1) ?? 0];
        this.#spent.push((this.#spent.at(-1) ?? 0) + (price * (at - last)) / HOUR_MS);
        this.#times.push(at);
        this.#prices.push(usdPerHour);
      }
    }
  }

  priceAt(ms: number): number {
    return this.#prices[this.#step((this.#offsetMs + ms) % this.#spanMs)] ?? 0;
  }

  spend(fromMs: number, toMs: number): number {
    return this.#upTo(this.#offsetMs + toMs) - this.#upTo(this.#offsetMs + fromMs);
  }

  hazardAt(): number {
    return this.#rate;
  }

  isUp(): boolean {
    return true;
  }

  nextRise(): number {
    return Number.POSITIVE_INFINITY;
  }

  lane(index: number): Lane {
    const rng = seededRng(`${this.#seed}:${index}`);
    const gapMs = (): number => Math.ceil((drawExponential(rng) / this.#rate) * HOUR_MS);
    let nextMs = this.#rate === 0 ? Number.POSITIVE_INFINITY : gapMs();
    return {
      interruptionAfter: (ms) => {
        for (let i = 0; i < 1_000_000 && nextMs <= ms; i++) nextMs += gapMs();
        return nextMs;
      },
    };
  }

  /** Finds the price step at a time of the history. */
  #step(ms: number): number {
    let [low, high] = [0, this.#times.length];
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if ((this.#times[middle] as number) <= ms) low = middle;
      else high = middle;
    }
    return low;
  }

  #upTo(ms: number): number {
    const rounds = Math.floor(ms / this.#spanMs);
    return rounds * this.#within(this.#spanMs) + this.#within(ms - rounds * this.#spanMs);
  }

  #within(ms: number): number {
    const step = this.#step(ms);
    const [at, price] = [this.#times[step] ?? 0, this.#prices[step] ?? 0];
    return (this.#spent[step] ?? 0) + (price * (ms - at)) / HOUR_MS;
  }
}
