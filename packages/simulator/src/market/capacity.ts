import { chargedMs } from '@synkti/core/billing';
import { HOUR_MS } from '@synkti/core/units';
import { EventHeap } from '../tasks/heap.ts';
import type { Lane, Market, PoolMarket } from './market.ts';

export interface NodeTimes {
  readonly pendingMs: number;
  /** Time from running to ready. */
  readonly bootMs: number;
  /** After an interruption notice, a node accepts no new requests. */
  readonly noticeMs: number;
}

export interface SimNode {
  readonly pool: number;
  /** -1: on-demand. */
  readonly lane: number;
  readonly runFromMs: number;
  readonly readyMs: number;
  readonly noticeAtMs: number;
  readonly interruptedAtMs: number;
}

/** Launches and ends nodes of a service, and adds up their cost. */
export class Capacity {
  readonly pools: readonly PoolMarket[];
  readonly #lanes: readonly Lanes[];
  readonly #times: NodeTimes;
  spotUsd = 0;
  onDemandUsd = 0;
  costUsd = 0;
  nodeHours = 0;

  constructor({ pools }: Market, times: NodeTimes) {
    this.pools = pools;
    this.#lanes = pools.map((pool) => new Lanes(pool));
    this.#times = times;
  }

  /** Null: the pool has no capacity. `isReady` starts a node without a boot. */
  launchSpot(pool: number, nowMs: number, isReady = false): SimNode | null {
    const lanes = this.#lanes[pool] as Lanes;
    const lane = lanes.claim(nowMs);
    return lane === -1 ? null : this.#node(pool, lane, lanes.fateOf(lane).interruptionAfter(nowMs), nowMs, isReady);
  }

  launchOnDemand(nowMs: number, isReady = false): SimNode {
    return this.#node(0, -1, Number.POSITIVE_INFINITY, nowMs, isReady);
  }

  end({ pool, lane, runFromMs }: SimNode, nowMs: number, interruptedByAws: boolean): void {
    const spot = lane !== -1;
    if (spot) this.#lanes[pool]?.release(lane);
    const runningMs = Math.max(0, nowMs - runFromMs);
    const charged = chargedMs({ runningMs, spot, interruptedByAws });
    const market = this.pools[pool] as PoolMarket;
    const cost = spot ? market.spend(runFromMs, runFromMs + charged) : (charged / HOUR_MS) * market.onDemandUsdPerHour;
    this.nodeHours += runningMs / HOUR_MS;
    this.costUsd += cost;
    if (spot) this.spotUsd += cost;
    else this.onDemandUsd += cost;
  }

  #node(pool: number, lane: number, interruptedAtMs: number, nowMs: number, isReady: boolean): SimNode {
    const { pendingMs, bootMs, noticeMs } = this.#times;
    const runFromMs = isReady ? nowMs : nowMs + pendingMs;
    const readyMs = isReady ? nowMs : runFromMs + bootMs;
    return { pool, lane, runFromMs, readyMs, noticeAtMs: interruptedAtMs - noticeMs, interruptedAtMs };
  }
}

/** Assigns the lanes of a pool. It always uses the lowest free lane, so that similar policies get similar interruptions. */
export class Lanes {
  readonly #pool: PoolMarket;
  /** Released lanes by class, the lowest first. */
  readonly #free: EventHeap<null>[];
  readonly #opened: number[];
  readonly #lanes = new Map<number, Lane>();

  constructor(pool: PoolMarket) {
    this.#pool = pool;
    this.#free = Array.from({ length: pool.classes }, () => new EventHeap());
    this.#opened = Array.from({ length: pool.classes }, () => 0);
  }

  isAvailable(ms: number): boolean {
    return this.#lowest(ms) !== -1;
  }

  /** Assigns a lane without computing its interruption. -1: no capacity. */
  claim(ms: number): number {
    const lane = this.#lowest(ms);
    if (lane === -1) return -1;
    const laneClass = lane % this.#pool.classes;
    const free = this.#free[laneClass] as EventHeap<null>;
    if (free.size > 0) free.pop();
    else this.#opened[laneClass] = (this.#opened[laneClass] as number) + 1;
    return lane;
  }

  fateOf(lane: number): Lane {
    let interruption = this.#lanes.get(lane);
    if (interruption === undefined) {
      interruption = this.#pool.lane(lane);
      this.#lanes.set(lane, interruption);
    }
    return interruption;
  }

  release(lane: number): void {
    this.#free[lane % this.#pool.classes]?.push(lane, null);
  }

  /** Released lanes of a class are lower than its new ones. -1: no capacity. */
  #lowest(ms: number): number {
    let best = this.#pool.lanes;
    for (let c = 0; c < this.#pool.classes; c++) {
      if (!this.#pool.isUp(c, ms)) continue;
      const released = this.#free[c]?.peekMs() ?? Number.POSITIVE_INFINITY;
      best = Math.min(best, released, c + (this.#opened[c] as number) * this.#pool.classes);
    }
    return best === this.#pool.lanes ? -1 : best;
  }
}
