import { HOUR_MS } from '../units.ts';
import { HazardEstimate, SPOT_STAYS, SPOT_STAYS_AWAY } from './hazard.ts';
import { Plan, type PlanProblem } from './plan.ts';
import { type DeadlinePolicy, type DeadlineView, IDLE, mustRunOnDemand, ON_DEMAND, type Placement } from './policy.ts';

/**
 * Synkti's own policy. It learns how often spot capacity is lost and regained, by age, and applies the optimal
 * decisions of `plan.ts` for these rates. With several zones, it uses the one with the longest uninterrupted spot
 * capacity. Spot capacity counts as unavailable only if no zone has any. The paper's safety net and exploitation rule
 * have priority, so the policy never risks a deadline.
 */
export function adaptive(plans: PlanCache = new PlanCache()): DeadlinePolicy {
  return new Adaptive(plans);
}

/** Multipliers are rounded to powers of this factor, so that small changes need no new plan. */
const GRID = 1.3;
/** The maximum number of plans in the cache. Each needs about 3 MB. */
const MAX_PLANS = 24;
/**
 * The minimum advantage of a change, in hours of the spot price. It prevents frequent changes between equal options.
 */
const MARGIN_HOURS = 0.01;

/** A cache of plans by problem. The jobs of a simulation share it. */
export class PlanCache {
  readonly #plans = new Map<string, Plan>();

  get(problem: PlanProblem): Plan {
    const key = JSON.stringify(problem);
    const known = this.#plans.get(key);
    if (known !== undefined) {
      this.#plans.delete(key);
      this.#plans.set(key, known);
      return known;
    }
    const plan = new Plan(problem);
    this.#plans.set(key, plan);
    const oldest = this.#plans.keys().next().value;
    if (this.#plans.size > MAX_PLANS && oldest !== undefined) this.#plans.delete(oldest);
    return plan;
  }
}

class Adaptive implements DeadlinePolicy {
  readonly name = 'adaptive';
  readonly #plans: PlanCache;
  readonly #stays = new HazardEstimate(SPOT_STAYS);
  readonly #staysAway = new HazardEstimate(SPOT_STAYS_AWAY);
  /** For each zone: whether spot capacity is available, and since when in ms. */
  #zones: { up: boolean; sinceMs: number }[] = [];
  #allDownSinceMs = 0;
  #wasAllDown = false;
  #lastMs = -1;
  #committed = false;

  constructor(plans: PlanCache) {
    this.#plans = plans;
  }

  step(view: DeadlineView): Placement {
    this.#learn(view);
    if (this.#committed) return ON_DEMAND;
    const must = mustRunOnDemand(view);
    // The start of a spot instance already required time for another changeover.
    if (view.running.kind === 'spot') return view.running;
    if (must) {
      this.#committed = true;
      return ON_DEMAND;
    }
    const zone = this.#oldest(view);
    const up = zone !== -1;
    const sinceMs = up ? (this.#zones[zone]?.sinceMs ?? 0) : this.#allDownSinceMs;
    const options = this.#plans
      .get(this.#problem(view))
      .options(
        view.elapsedMs / HOUR_MS,
        view.leftMs / HOUR_MS,
        view.running.kind,
        up,
        (view.elapsedMs - sinceMs) / HOUR_MS,
        view.changeoverLeftMs / HOUR_MS,
      );
    const stay = view.running.kind === 'on-demand' ? options.onDemand : options.idle;
    const least = Math.min(options.idle, options.onDemand, options.spot);
    if (stay <= least + MARGIN_HOURS) return view.running;
    if (least === options.spot) return { kind: 'spot', zone };
    return least === options.onDemand ? ON_DEMAND : IDLE;
  }

  /** Returns the zone with the longest uninterrupted spot capacity. Its hazard is the lowest. */
  #oldest(view: DeadlineView): number {
    let best = -1;
    view.available.forEach((up, zone) => {
      if (!up) return;
      if (best === -1 || (this.#zones[zone]?.sinceMs ?? 0) < (this.#zones[best]?.sinceMs ?? 0)) best = zone;
    });
    return best;
  }

  #problem(view: DeadlineView): PlanProblem {
    return {
      workHours: view.workMs / HOUR_MS,
      deadlineHours: view.deadlineMs / HOUR_MS,
      changeoverHours: view.changeoverMs / HOUR_MS,
      priceRatio: view.priceRatio,
      stays: this.#stays.shape,
      staysAway: this.#staysAway.shape,
      staysMultiplier: gridded(this.#stays.multiplier),
      staysAwayMultiplier: gridded(this.#staysAway.multiplier),
    };
  }

  #learn(view: DeadlineView): void {
    const nowMs = view.elapsedMs;
    const allDown = !view.available.includes(true);
    if (this.#lastMs === -1) {
      this.#zones = view.available.map((up) => ({ up, sinceMs: nowMs }));
    } else {
      view.available.forEach((up, zone) => {
        this.#learnZone(zone, up, nowMs);
      });
      if (this.#wasAllDown) {
        const since = this.#allDownSinceMs;
        this.#staysAway.observe((this.#lastMs - since) / HOUR_MS, (nowMs - since) / HOUR_MS, !allDown);
      }
    }
    if (allDown && !this.#wasAllDown) this.#allDownSinceMs = nowMs;
    this.#wasAllDown = allDown;
    this.#lastMs = nowMs;
  }

  #learnZone(zone: number, up: boolean, nowMs: number): void {
    const known = this.#zones[zone];
    if (known === undefined) return;
    if (known.up) {
      this.#stays.observe((this.#lastMs - known.sinceMs) / HOUR_MS, (nowMs - known.sinceMs) / HOUR_MS, !up);
    }
    if (known.up !== up) this.#zones[zone] = { up, sinceMs: nowMs };
  }
}

function gridded(x: number): number {
  return Math.round(GRID ** Math.round(Math.log(x) / Math.log(GRID)) * 1e6) / 1e6;
}
