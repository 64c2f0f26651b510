import { seededRng } from '@synkti/core/rng';
import type { Rng } from '@synkti/core/time';
import { HOUR_MS } from '@synkti/core/units';
import type { SimulateOptions } from '../campaign/options.ts';
import { drawExponential, drawNormal, rounded } from '../draw.ts';
import { END_OF_TIME_MS, type Lane, type Market, type PoolMarket } from './market.ts';

/** A pool is one type in one zone. The volatilities are the stationary standard deviations of the logarithms. */
export type SyntheticMarketOptions = { readonly seed: number | string } & Pick<
  SimulateOptions,
  'zones' | 'types' | 'onDemandPrice' | 'spotPrice' | 'preemptionRate' | 'market' | 'volatility' | 'hazardVolatility'
>;

const STEP_MS = 300_000;
const STEPS_PER_DAY = (24 * HOUR_MS) / STEP_MS;
/** Correlation between the price and interruption rate of a pool. Both increase when capacity is scarce. */
const PRICE_HAZARD_CORRELATION = 0.5;
/** Correlation between the pools of a zone. */
const ZONE_CORRELATION = 0.6;
/** Speed of the return to the mean, in 1/h. */
const REVERSION_PER_HOUR = 0.5;
/** Amplitude of the daily cycle, as a share of the mean. */
const DAILY_AMPLITUDE = 0.1;

/**
 * Prices and interruption rates. Their logarithms are Ornstein-Uhlenbeck processes around a daily cycle, in steps of five
 * minutes. The discretization x(t+h) = x(t) e^(-kh) + s sqrt(1 - e^(-2kh)) N(0,1) has no error in h (D. T. Gillespie, "Exact
 * numerical simulation of the Ornstein-Uhlenbeck process and its integral", Physical Review E 54 (1996)). It keeps the means,
 * because exp(x - s^2/2) has mean 1. A spot price never exceeds the on-demand price, which is also its limit in AWS.
 */
export function syntheticMarket(options: SyntheticMarketOptions): Market {
  const pools: PoolMarket[] = [];
  for (let z = 0; z < options.zones; z++) {
    const shared = new SharedNoise(seededRng(`${options.seed}:zone:${z}`));
    for (let t = 0; t < options.types; t++) {
      const zone = `zone-${String.fromCharCode(97 + z)}`;
      pools.push(new SyntheticPool(`${zone}/type-${t + 1}`, zone, options, shared));
    }
  }
  return { pools };
}

/** Noise that all pools of a zone share. */
class SharedNoise {
  readonly #rng: Rng;
  readonly #values: number[] = [];

  constructor(rng: Rng) {
    this.#rng = rng;
  }

  at(index: number): number {
    while (this.#values.length <= index) this.#values.push(drawNormal(this.#rng));
    return this.#values[index] as number;
  }
}

class SyntheticPool implements PoolMarket {
  readonly name: string;
  readonly zone: string;
  readonly onDemandUsdPerHour: number;
  readonly classes = 1;
  readonly lanes = Number.POSITIVE_INFINITY;
  readonly #options: SyntheticMarketOptions;
  readonly #shared: SharedNoise;
  readonly #rng: Rng;
  readonly #price: number[] = [];
  /** Cumulative cost in USD and expected interruptions at the start of each step. */
  readonly #spent: number[] = [0];
  readonly #hazard: number[] = [0];
  #logPrice = 0;
  #logHazard = 0;

  constructor(name: string, zone: string, options: SyntheticMarketOptions, shared: SharedNoise) {
    this.name = name;
    this.zone = zone;
    this.onDemandUsdPerHour = options.onDemandPrice;
    this.#options = options;
    this.#shared = shared;
    this.#rng = seededRng(`${options.seed}:pool:${name}`);
  }

  priceAt(ms: number): number {
    if (this.#options.market === 'constant') return this.#options.spotPrice;
    const step = Math.floor(ms / STEP_MS);
    this.#extend(step);
    return this.#price[step] as number;
  }

  hazardAt(ms: number): number {
    if (this.#options.market === 'constant') return this.#options.preemptionRate;
    const step = Math.floor(ms / STEP_MS);
    this.#extend(step);
    return (((this.#hazard[step + 1] as number) - (this.#hazard[step] as number)) * HOUR_MS) / STEP_MS;
  }

  spend(fromMs: number, toMs: number): number {
    if (this.#options.market === 'constant') return ((toMs - fromMs) / HOUR_MS) * this.#options.spotPrice;
    return this.#sum(this.#spent, toMs) - this.#sum(this.#spent, fromMs);
  }

  isUp(): boolean {
    return true;
  }

  nextRise(): number {
    return Number.POSITIVE_INFINITY;
  }

  lane(index: number): Lane {
    const rng = seededRng(`${this.#options.seed}:lane:${this.name}:${index}`);
    // A Poisson process over the expected number of interruptions has the desired rate in real time.
    let next = drawExponential(rng);
    const nextAfter = (ms: number): number => {
      const from = this.#expectedUpTo(ms);
      for (let i = 0; i < 1_000_000 && next <= from; i++) next += drawExponential(rng);
      return next;
    };
    return {
      interruptionAfter: (ms) => this.#whenExpected(nextAfter(ms), ms),
      // A constant market can answer without drawing values.
      isSafeUntil: (ms, untilMs) => this.#options.market !== 'constant' && nextAfter(ms) > this.#expectedUpTo(untilMs),
    };
  }

  #expectedUpTo(ms: number): number {
    if (this.#options.market === 'constant') return (ms / HOUR_MS) * this.#options.preemptionRate;
    return this.#sum(this.#hazard, ms);
  }

  #whenExpected(expected: number, afterMs: number): number {
    const rate = this.#options.preemptionRate;
    if (rate === 0) return Number.POSITIVE_INFINITY;
    if (this.#options.market === 'constant') return Math.max(afterMs + 1, Math.ceil((expected / rate) * HOUR_MS));
    while ((this.#hazard.at(-1) as number) <= expected) {
      if (this.#price.length * STEP_MS > END_OF_TIME_MS) return Number.POSITIVE_INFINITY;
      this.#extend(this.#price.length + 63);
    }
    let low = Math.floor(afterMs / STEP_MS);
    let high = this.#hazard.length - 1;
    while (high - low > 1) {
      const middle = (low + high) >> 1;
      if ((this.#hazard[middle] as number) <= expected) low = middle;
      else high = middle;
    }
    const start = this.#hazard[low] as number;
    const share = (expected - start) / ((this.#hazard[low + 1] as number) - start);
    return Math.max(afterMs + 1, Math.ceil((low + share) * STEP_MS));
  }

  #sum(sums: readonly number[], ms: number): number {
    const step = Math.floor(ms / STEP_MS);
    this.#extend(step);
    const start = sums[step] as number;
    return start + (((sums[step + 1] as number) - start) * (ms - step * STEP_MS)) / STEP_MS;
  }

  #extend(step: number): void {
    // Each price query calls this. Usually, the value exists already.
    if (step >= this.#price.length) this.#draw(step);
  }

  #draw(step: number): void {
    const o = this.#options;
    const shared = this.#shared;
    const rng = this.#rng;
    const [prices, spent, hazards] = [this.#price, this.#spent, this.#hazard];
    const hours = STEP_MS / HOUR_MS;
    const decay = rounded(Math.exp(-REVERSION_PER_HOUR * hours));
    const noise = rounded(Math.sqrt(1 - decay * decay));
    const ownPart = Math.sqrt(1 - ZONE_CORRELATION);
    const zonePart = Math.sqrt(ZONE_CORRELATION);
    const otherPart = Math.sqrt(1 - PRICE_HAZARD_CORRELATION ** 2);
    const priceShift = o.volatility ** 2 / 2;
    const hazardShift = o.hazardVolatility ** 2 / 2;
    let logPrice = this.#logPrice;
    let logHazard = this.#logHazard;
    for (let i = prices.length; i <= step; i++) {
      const priceShock = zonePart * shared.at(2 * i) + ownPart * drawNormal(rng);
      const otherShock = zonePart * shared.at(2 * i + 1) + ownPart * drawNormal(rng);
      const hazardShock = PRICE_HAZARD_CORRELATION * priceShock + otherPart * otherShock;
      // Draw the first value from the stationary distribution, so that a run needs no warm-up.
      logPrice = i === 0 ? priceShock : rounded(logPrice * decay + noise * priceShock);
      logHazard = i === 0 ? hazardShock : rounded(logHazard * decay + noise * hazardShock);
      const cycle = 1 + DAILY_AMPLITUDE * rounded(Math.sin((2 * Math.PI * i) / STEPS_PER_DAY));
      const relativePrice = Math.exp(o.volatility * logPrice - priceShift);
      const relativeHazard = Math.exp(o.hazardVolatility * logHazard - hazardShift);
      const price = Math.min(o.onDemandPrice, rounded(o.spotPrice * cycle * relativePrice));
      prices.push(price);
      spent.push((spent[i] as number) + price * hours);
      const hazard = rounded(o.preemptionRate * cycle * relativeHazard * hours);
      hazards.push((hazards[i] as number) + hazard);
    }
    this.#logPrice = logPrice;
    this.#logHazard = logHazard;
  }
}
