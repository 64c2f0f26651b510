import { DAY_MS } from '@synkti/core/units';
import { rounded } from '../draw.ts';
import { Capacity } from '../market/capacity.ts';
import type { Market } from '../market/market.ts';
import type { ServicePolicy } from '../policies/service.ts';
import { type Fleet, PolicyFleet, STEP_MS } from './fleet.ts';
import { SynktiFleet, type SynktiService } from './synkti.ts';

/** Simulates a service of equal replicas. Requests are a continuous flow with one queue for all replicas. */
interface ServiceOptions {
  readonly durationMs: number;
  readonly replicas: number;
  /** Requests per second that a replica can answer. */
  readonly replicaRate: number;
  /** Mean load as a share of the capacity of all replicas. It changes by +-30% over the day. */
  readonly load: number;
  readonly pendingMs: number;
  /** Time from running to ready, for the boot and the model. */
  readonly coldStartMs: number;
  readonly noticeMs: number;
  readonly slowMs: number;
  /** Drops requests that would wait longer. */
  readonly timeoutMs: number;
}

type ServiceResult = {
  readonly costUsd: number;
  readonly spotUsd: number;
  readonly onDemandUsd: number;
  /** Percentage of time with at least the desired number of ready replicas. */
  readonly availabilityPercent: number;
  readonly droppedPercent: number;
  readonly slowPercent: number;
  readonly interruptions: number;
  readonly launches: number;
  readonly refused: number;
  readonly meanReady: number;
};

const LOAD_SWING = 0.3;

export function runService(
  market: Market,
  policy: ServicePolicy | SynktiService,
  options: ServiceOptions,
): ServiceResult {
  return new Service(market, policy, options).run();
}

class Service {
  readonly #options: ServiceOptions;
  readonly #capacity: Capacity;
  readonly #fleet: Fleet;
  #queue = 0;

  constructor(market: Market, policy: ServicePolicy | SynktiService, options: ServiceOptions) {
    const { replicas, replicaRate, load, coldStartMs } = options;
    this.#options = options;
    this.#capacity = new Capacity(market, { ...options, bootMs: coldStartMs });
    this.#fleet =
      'plan' in policy
        ? new PolicyFleet(market, this.#capacity, policy, replicas)
        : new SynktiFleet(market, this.#capacity, policy, replicas, load * replicas * replicaRate * (1 + LOAD_SWING));
  }

  run(): ServiceResult {
    const o = this.#options;
    // Start the measurement after the first replicas have had time to start.
    const warmUpMs = 2 * (o.pendingMs + o.coldStartMs);
    let [asked, dropped, slow, upMs, measuredMs, readySum] = [0, 0, 0, 0, 0, 0];
    for (let nowMs = 0; nowMs < o.durationMs; nowMs += STEP_MS) {
      this.#fleet.step(nowMs, this.#requestRate(nowMs));
      if (nowMs < warmUpMs) continue;
      const ready = this.#fleet.replicas().filter((r) => r.readyMs <= nowMs && r.noticeAtMs > nowMs).length;
      const step = this.#serve(nowMs, ready);
      asked += step.asked;
      dropped += step.dropped;
      slow += step.slow;
      measuredMs += STEP_MS;
      readySum += ready * STEP_MS;
      if (ready >= o.replicas) upMs += STEP_MS;
    }
    for (const replica of this.#fleet.replicas()) this.#capacity.end(replica, o.durationMs, false);
    const { costUsd, spotUsd, onDemandUsd } = this.#capacity;
    return {
      costUsd,
      spotUsd,
      onDemandUsd,
      availabilityPercent: measuredMs === 0 ? 0 : (100 * upMs) / measuredMs,
      droppedPercent: asked === 0 ? 0 : (100 * dropped) / asked,
      slowPercent: asked === 0 ? 0 : (100 * slow) / asked,
      ...this.#fleet.counts,
      meanReady: measuredMs === 0 ? 0 : readySum / measuredMs,
    };
  }

  #requestRate(nowMs: number): number {
    const o = this.#options;
    const swing = 1 + LOAD_SWING * rounded(Math.sin((2 * Math.PI * nowMs) / DAY_MS));
    return o.load * o.replicas * o.replicaRate * swing;
  }

  /** Handles the requests of one step. The queue grows by the load above capacity, and requests beyond the timeout are dropped. */
  #serve(nowMs: number, ready: number): { asked: number; dropped: number; slow: number } {
    const o = this.#options;
    const seconds = STEP_MS / 1000;
    const asked = this.#requestRate(nowMs) * seconds;
    const rate = ready * o.replicaRate;
    const waitBeforeMs = rate === 0 ? Number.POSITIVE_INFINITY : (this.#queue / rate) * 1000;
    const open = this.#queue + asked;
    const answered = Math.min(open, rate * seconds);
    const bound = (rate * o.timeoutMs) / 1000;
    const left = open - answered;
    const dropped = Math.max(0, left - bound);
    this.#queue = left - dropped;
    const waitAfterMs = rate === 0 ? Number.POSITIVE_INFINITY : (this.#queue / rate) * 1000;
    const isSlow = (waitBeforeMs === Number.POSITIVE_INFINITY ? 0 : waitBeforeMs + waitAfterMs) / 2 > o.slowMs;
    return { asked, dropped, slow: isSlow ? Math.max(0, asked - dropped) : 0 };
  }
}
