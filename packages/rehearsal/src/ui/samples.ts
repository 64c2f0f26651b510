import { SECOND_MS } from '@synkti/core/units';
import { type AxisCard, axisOf } from '@synkti/live-page';

interface Counts {
  readonly sent: number;
  readonly failed: number;
}

/** The axis shows this time, and older values disappear. */
const SECONDS = 300;
/** The rate is the average of this number of seconds, because a busy machine sends requests in bursts. */
const AVERAGED = 3;

/** Collects one value per second for the time axis. */
export class Samples {
  /** Start of the scenario, which is the zero of the axis. */
  readonly zeroMs: number;
  readonly #requests: (number | null)[] = [];
  readonly #failed: number[] = [];
  readonly #healthy: number[] = [];
  /** Counts at the ends of the last seconds, newest last. */
  readonly #counts: (Counts & { readonly atMs: number })[];
  #endMs: number;

  constructor(zeroMs: number) {
    this.zeroMs = zeroMs;
    this.#endMs = zeroMs;
    this.#counts = [{ atMs: zeroMs, sent: 0, failed: 0 }];
  }

  /** Returns false if the current second is not over. A delayed call fills all seconds since the last one. */
  sample(nowMs: number, counts: Counts | null, healthy: number): boolean {
    const seconds = Math.floor((nowMs - this.#endMs) / SECOND_MS);
    if (seconds < 1) return false;
    const now = { atMs: nowMs, sent: counts?.sent ?? 0, failed: counts?.failed ?? 0 };
    const first = this.#counts[0] ?? now;
    const rate = counts === null ? null : Math.round(((now.sent - first.sent) * SECOND_MS) / (nowMs - first.atMs));
    const failed = now.failed - (this.#counts.at(-1)?.failed ?? 0);
    for (let i = 0; i < Math.min(seconds, SECONDS); i++) {
      this.#requests.push(rate);
      this.#failed.push(i === 0 ? failed : 0);
      this.#healthy.push(healthy);
    }
    for (const list of [this.#requests, this.#failed, this.#healthy]) list.splice(0, list.length - SECONDS);
    this.#counts.push(now);
    if (this.#counts.length > AVERAGED) this.#counts.shift();
    this.#endMs += seconds * SECOND_MS;
    return true;
  }

  /** Current requests per second. */
  get rate(): number {
    return this.#requests.at(-1) ?? 0;
  }

  /** Null: the first second is not over. */
  get axis(): AxisCard | null {
    if (this.#healthy.length === 0) return null;
    const startMs = this.#endMs - this.#healthy.length * SECOND_MS;
    const lists = { requests: [...this.#requests], failed: [...this.#failed], healthy: [...this.#healthy] };
    return axisOf({ startMs, everyMs: SECOND_MS, ...lists }, this.zeroMs);
  }
}
