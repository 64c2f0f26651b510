/**
 * Durations in buckets whose bounds grow by 2%. Percentiles are accurate to 1% for any number of samples, in about 3
 * KiB. Bucket 0 contains durations up to {@link FLOOR_MS}. Bucket i > 0 contains FLOOR x 1.02^(i-1) < x <= FLOOR x
 * 1.02^i.
 */
export const GROWTH = 1.02;
/** Durations below this value share one bucket. */
export const FLOOR_MS = 0.1;
/** Longer than any load balancer timeout (4,000 s). Longer durations count in the last bucket. */
const CEILING_MS = 10_000_000;

const LOG_GROWTH = Math.log(GROWTH);
const BUCKETS = Math.ceil(Math.log(CEILING_MS / FLOOR_MS) / LOG_GROWTH) + 1;

export class Histogram {
  readonly #buckets = new Uint32Array(BUCKETS);
  #count = 0;
  #sumMs = 0;
  #minMs = Number.POSITIVE_INFINITY;
  #maxMs = 0;

  get count(): number {
    return this.#count;
  }

  get sumMs(): number {
    return this.#sumMs;
  }

  /** Infinity when the histogram is empty. */
  get minMs(): number {
    return this.#minMs;
  }

  get maxMs(): number {
    return this.#maxMs;
  }

  /** Invalid durations count as 0. */
  add(ms: number): void {
    const value = ms > 0 ? Math.min(ms, CEILING_MS) : 0;
    const index = value <= FLOOR_MS ? 0 : Math.min(BUCKETS - 1, Math.ceil(Math.log(value / FLOOR_MS) / LOG_GROWTH));
    this.#buckets[index] = (this.#buckets[index] ?? 0) + 1;
    this.#count++;
    this.#sumMs += value;
    if (value < this.#minMs) this.#minMs = value;
    if (value > this.#maxMs) this.#maxMs = value;
  }

  merge(other: Histogram): void {
    for (let i = 0; i < BUCKETS; i++) this.#buckets[i] = (this.#buckets[i] ?? 0) + (other.#buckets[i] ?? 0);
    this.#count += other.#count;
    this.#sumMs += other.#sumMs;
    this.#minMs = Math.min(this.#minMs, other.#minMs);
    this.#maxMs = Math.max(this.#maxMs, other.#maxMs);
  }

  /**
   * Returns the nearest-rank percentile: of n sorted values, the one at ceil(percent / 100 x n), from 1. The result is
   * the middle of its bucket, 2 x upper / (1 + 1.02), which differs from either bound by at most (1.02 - 1) / (1.02 +
   * 1) = 1%. It is never outside the range of the samples. Null when the histogram is empty.
   */
  percentileMs(percent: number): number | null {
    if (this.#count === 0) return null;
    const rank = Math.max(1, Math.ceil((percent / 100) * this.#count));
    let seen = 0;
    let index = 0;
    while (index < BUCKETS - 1) {
      seen += this.#buckets[index] ?? 0;
      if (seen >= rank) break;
      index++;
    }
    const upper = FLOOR_MS * GROWTH ** index;
    return Math.min(this.#maxMs, Math.max(this.#minMs, (2 * upper) / (1 + GROWTH)));
  }
}
