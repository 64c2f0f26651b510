/** The replicas of a simulated service, and a fleet that obeys a policy. synkti.ts has the other kind. */
import { decisionOf } from '../error.ts';
import type { Capacity, SimNode } from '../market/capacity.ts';
import type { Market } from '../market/market.ts';
import type { ServicePlan, ServicePolicy, ServiceView, ZoneView } from '../policies/service.ts';

export const STEP_MS = 30_000;

export interface FleetCounts {
  interruptions: number;
  launches: number;
  refused: number;
}

export interface Fleet {
  readonly counts: FleetCounts;
  replicas(): readonly SimNode[];
  /** Ends and launches replicas. It is called once in each step, with the load in requests per second. */
  step(nowMs: number, requestRate: number): void;
}

export class PolicyFleet implements Fleet {
  readonly counts: FleetCounts = { interruptions: 0, launches: 0, refused: 0 };
  readonly #market: Market;
  readonly #capacity: Capacity;
  readonly #policy: ServicePolicy;
  readonly #target: number;
  /** Spot replicas, and what changed since the last decision, by pool. */
  readonly #zones: { replicas: SimNode[]; lost: number; refused: number }[];
  readonly #onDemand: SimNode[] = [];

  constructor(market: Market, capacity: Capacity, policy: ServicePolicy, target: number) {
    this.#market = market;
    this.#capacity = capacity;
    this.#policy = policy;
    this.#target = target;
    this.#zones = market.pools.map(() => ({ replicas: [], lost: 0, refused: 0 }));
  }

  replicas(): SimNode[] {
    return [...this.#zones.flatMap(({ replicas }) => replicas), ...this.#onDemand];
  }

  step(nowMs: number): void {
    this.#reclaim(nowMs);
    this.#obey(nowMs);
  }

  #reclaim(nowMs: number): void {
    for (const zone of this.#zones) {
      for (const replica of zone.replicas.filter((r) => r.interruptedAtMs <= nowMs)) {
        this.#capacity.end(replica, replica.interruptedAtMs, true);
        this.counts.interruptions++;
      }
      // The policy learns about a loss at the notice, so count it from then.
      zone.lost += zone.replicas.filter((r) => r.noticeAtMs <= nowMs && r.noticeAtMs > nowMs - STEP_MS).length;
      zone.replicas = zone.replicas.filter((r) => r.interruptedAtMs > nowMs);
    }
  }

  #obey(nowMs: number): void {
    const plan = planOf(this.#policy, this.#view(nowMs));
    this.#zones.forEach((zone, pool) => {
      const wanted = plan.spot[pool] ?? 0;
      Object.assign(zone, { lost: 0, refused: 0 });
      const staying = zone.replicas.filter((r) => r.noticeAtMs > nowMs);
      // Terminate the newest replicas first, because they are not ready yet.
      const surplus = staying.slice(wanted);
      for (const replica of surplus) this.#capacity.end(replica, nowMs, false);
      if (surplus.length > 0) zone.replicas = zone.replicas.filter((r) => !surplus.includes(r));
      for (let i = staying.length; i < wanted; i++) {
        const replica = this.#capacity.launchSpot(pool, nowMs);
        if (replica === null) {
          zone.refused++;
          this.counts.refused++;
          break;
        }
        zone.replicas.push(replica);
        this.counts.launches++;
      }
    });
    while (this.#onDemand.length > plan.onDemand) this.#capacity.end(this.#onDemand.pop() as SimNode, nowMs, false);
    for (; this.#onDemand.length < plan.onDemand; this.counts.launches++) {
      this.#onDemand.push(this.#capacity.launchOnDemand(nowMs));
    }
  }

  #view(nowMs: number): ServiceView {
    const count = (replicas: readonly SimNode[]): { starting: number; ready: number } => {
      const staying = replicas.filter((r) => r.noticeAtMs > nowMs);
      const ready = staying.filter((r) => r.readyMs <= nowMs).length;
      return { starting: staying.length - ready, ready };
    };
    const { pools } = this.#market;
    const zones = this.#zones.map(({ replicas, lost, refused }, i): ZoneView => {
      const { name = '' } = pools[i] ?? {};
      return { name, spotUsdPerHour: pools[i]?.priceAt(nowMs) ?? 0, ...count(replicas), lost, refused };
    });
    const onDemandUsdPerHour = pools[0]?.onDemandUsdPerHour ?? 0;
    return { nowMs, target: this.#target, zones, onDemand: count(this.#onDemand), onDemandUsdPerHour };
  }
}

const isCount = (n: unknown): boolean => typeof n === 'number' && Number.isInteger(n) && n >= 0 && n <= 100_000;

function planOf(policy: ServicePolicy, view: ServiceView): ServicePlan {
  const zones = view.zones.length;
  return decisionOf<ServicePlan>(
    policy,
    () => policy.plan(view),
    ({ spot, onDemand }) => Array.isArray(spot) && spot.length === zones && spot.every(isCount) && isCount(onDemand),
    () => `{spot: [a whole number for each of ${zones} zones], onDemand: a whole number}`,
  );
}
