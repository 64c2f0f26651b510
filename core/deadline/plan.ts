import { endsWithin, type HazardShape } from './hazard.ts';

/**
 * Computes the lowest expected cost of a job with a deadline when spot capacity is lost and regained with known
 * hazards. It is a backward dynamic program over time, used slack, the running capacity type, and the availability of
 * spot capacity with its age.
 *
 * A time step is h = max(changeover, deadline / 300). The tables contain the used slack instead of the remaining work:
 * debt = elapsed time - completed work. It changes only when the job makes no progress, so a narrow band of states is
 * sufficient.
 */
export interface PlanProblem {
  readonly workHours: number;
  readonly deadlineHours: number;
  readonly changeoverHours: number;
  readonly priceRatio: number;
  readonly stays: HazardShape;
  readonly staysAway: HazardShape;
  readonly staysMultiplier: number;
  readonly staysAwayMultiplier: number;
}

/** The start of each age class, in steps. The first classes have one step each, because hazards change fast there. */
const AGE_STARTS = [0, 1, 2, 3, 4, 6, 8, 12, 16, 24, 32, 48, 64, 96, 128] as const;
const AGE_CLASSES = AGE_STARTS.length;
const STEPS = 300;
/**
 * The cost of each step of debt beyond the slack, in steps of the spot price. It exceeds the cost of every alternative.
 */
const LATE = 1000;

function ageClass(steps: number): number {
  // Rounding must not move an age that is a whole number of steps to the class before.
  const later = AGE_STARTS.findIndex((start) => start > steps + 1e-9);
  return later === -1 ? AGE_CLASSES - 1 : later - 1;
}

/** The width in steps. The last class has no end. */
const classWidth = (k: number): number => (AGE_STARTS[k + 1] ?? 2 * (AGE_STARTS[k] ?? 0)) - (AGE_STARTS[k] ?? 0);
/** The age, in steps, at which the middle step of a class starts. */
const classMiddle = (k: number): number => (AGE_STARTS[k] ?? 0) + (classWidth(k) - 1) / 2;

/** The expected costs of the possible decisions, in hours of the spot price. Infinity for impossible ones. */
export interface Options {
  readonly idle: number;
  readonly onDemand: number;
  readonly spot: number;
}

export class Plan {
  readonly #problem: PlanProblem;
  readonly #h: number;
  readonly #steps: number;
  readonly #work: number;
  readonly #slack: number;
  readonly #debts: number;
  readonly #change: number;
  /**
   * Indexed by time step, state, and debt. The states are idle or on-demand by 2 x AGE_CLASSES, and spot by
   * AGE_CLASSES.
   */
  readonly #value: Float32Array[];
  readonly #lost: Float64Array;
  readonly #regained: Float64Array;
  readonly #older: Float64Array;

  constructor(problem: PlanProblem) {
    this.#problem = problem;
    this.#h = Math.max(problem.changeoverHours, problem.deadlineHours / STEPS);
    this.#steps = Math.ceil(problem.deadlineHours / this.#h);
    this.#work = problem.workHours / this.#h;
    this.#slack = problem.deadlineHours / this.#h - this.#work;
    this.#debts = Math.ceil(this.#slack) + 3;
    this.#change = problem.changeoverHours / this.#h;
    const classes = Array.from({ length: AGE_CLASSES }, (_, k) => k);
    this.#lost = Float64Array.from(classes, (k) =>
      endsWithin(problem.stays, problem.staysMultiplier, classMiddle(k) * this.#h, this.#h),
    );
    this.#regained = Float64Array.from(classes, (k) =>
      endsWithin(problem.staysAway, problem.staysAwayMultiplier, classMiddle(k) * this.#h, this.#h),
    );
    this.#older = Float64Array.from(classes, (k) => (k === AGE_CLASSES - 1 ? 0 : 1 / classWidth(k)));
    this.#value = this.#solve();
  }

  /** Returns the expected cost of each decision if all later decisions are optimal. */
  options(
    elapsedHours: number,
    leftHours: number,
    running: 'idle' | 'on-demand' | 'spot',
    up: boolean,
    ageHours: number,
    changeoverLeftHours: number,
  ): Options {
    // The remaining changeover time counts as used slack.
    const debt = (elapsedHours - (this.#problem.workHours - leftHours) + changeoverLeftHours) / this.#h;
    const step = Math.min(this.#steps - 1, Math.max(0, Math.floor(elapsedHours / this.#h)));
    const k = ageClass(ageHours / this.#h);
    const next = this.#value[step + 1] as Float32Array;
    const left = leftHours / this.#h;
    const cost = (value: number): number => value * this.#h;
    return {
      idle: cost(this.#idle(next, debt, up, k)),
      onDemand: cost(this.#onDemand(next, debt, left, up, k, running === 'on-demand')),
      spot: up ? cost(this.#spot(next, debt, left, k, running === 'spot')) : Number.POSITIVE_INFINITY,
    };
  }

  #solve(): Float32Array[] {
    const states = 5 * AGE_CLASSES;
    const value: Float32Array[] = Array.from({ length: this.#steps + 1 });
    const end = new Float32Array(states * this.#debts);
    for (let state = 0; state < states; state++) {
      for (let debt = 0; debt < this.#debts; debt++)
        end[state * this.#debts + debt] = this.#ending(this.#steps, debt, state);
    }
    value[this.#steps] = end;
    for (let step = this.#steps - 1; step >= 0; step--) {
      const next = value[step + 1] as Float32Array;
      const now = new Float32Array(states * this.#debts);
      for (let debt = 0; debt < this.#debts; debt++) this.#solveAt(step, debt, next, now);
      value[step] = now;
    }
    return value;
  }

  #solveAt(step: number, debt: number, next: Float32Array, now: Float32Array): void {
    const left = this.#work - (step - debt);
    const size = this.#debts;
    for (let k = 0; k < AGE_CLASSES; k++) {
      for (const up of [false, true]) {
        const at = (up ? 0 : AGE_CLASSES) + k;
        const onDemandAt = 2 * AGE_CLASSES + at;
        if (left <= 0 || debt > this.#slack) {
          now[at * size + debt] = this.#ending(step, debt, at);
          now[onDemandAt * size + debt] = this.#ending(step, debt, onDemandAt);
          continue;
        }
        const idle = this.#idle(next, debt, up, k);
        const start = up ? this.#spot(next, debt, left, k, false) : Number.POSITIVE_INFINITY;
        const other = Math.min(idle, start);
        now[at * size + debt] = Math.min(other, this.#onDemand(next, debt, left, up, k, false));
        now[onDemandAt * size + debt] = Math.min(other, this.#onDemand(next, debt, left, up, k, true));
      }
      const spotAt = 4 * AGE_CLASSES + k;
      const over = left <= 0 || debt > this.#slack;
      now[spotAt * size + debt] = over
        ? this.#ending(step, debt, spotAt)
        : Math.min(this.#spot(next, debt, left, k, true), this.#onDemand(next, debt, left, true, k, false));
    }
  }

  /**
   * Returns the cost without further decisions: the job is complete, or it runs on-demand to the end and misses the
   * deadline.
   */
  #ending(step: number, debt: number, state: number): number {
    const left = this.#work - (step - debt);
    if (left <= 0) return 0;
    const running = state >= 2 * AGE_CLASSES && state < 4 * AGE_CLASSES;
    const change = running ? 0 : this.#change;
    return this.#problem.priceRatio * (left + change) + LATE * Math.max(0, debt + change - this.#slack);
  }

  #idle(next: Float32Array, debt: number, up: boolean, k: number): number {
    return this.#after(next, 0, debt + 1, up, k);
  }

  #onDemand(next: Float32Array, debt: number, left: number, up: boolean, k: number, runs: boolean): number {
    const change = runs ? 0 : this.#change;
    const used = change + Math.min(1 - change, left);
    return this.#problem.priceRatio * used + this.#after(next, 2 * AGE_CLASSES, debt + change, up, k);
  }

  #spot(next: Float32Array, debt: number, left: number, k: number, runs: boolean): number {
    const change = runs ? 0 : this.#change;
    const used = change + Math.min(1 - change, left);
    const lost = this.#lost[k] as number;
    const older = this.#older[k] as number;
    const base = 4 * AGE_CLASSES;
    const stays =
      older === 0
        ? this.#read(next, base + k, debt + change)
        : older * this.#read(next, base + k + 1, debt + change) +
          (1 - older) * this.#read(next, base + k, debt + change);
    // On average, spot capacity is lost in the middle of a step. A changeover is then useless. Otherwise, half of the
    // step's work is done.
    const spent = debt + 0.5 + Math.min(0.5, change);
    const gone = this.#read(next, AGE_CLASSES, spent);
    return (1 - lost) * (used + stays) + lost * (0.5 + gone);
  }

  /**
   * Returns the expected value after the next step of a state that does not depend on spot. `base` is the first state
   * of its kind.
   */
  #after(next: Float32Array, base: number, debt: number, up: boolean, k: number): number {
    const flip = up ? (this.#lost[k] as number) : (this.#regained[k] as number);
    const older = this.#older[k] as number;
    const same = base + (up ? 0 : AGE_CLASSES) + k;
    const other = base + (up ? AGE_CLASSES : 0);
    const stays =
      older === 0
        ? this.#read(next, same, debt)
        : older * this.#read(next, same + 1, debt) + (1 - older) * this.#read(next, same, debt);
    return (1 - flip) * stays + flip * this.#read(next, other, debt);
  }

  #read(table: Float32Array, state: number, debt: number): number {
    const clamped = Math.min(this.#debts - 1, Math.max(0, debt));
    const low = Math.floor(clamped);
    const part = clamped - low;
    const at = state * this.#debts + low;
    const first = table[at] as number;
    return part === 0 ? first : first + part * ((table[at + 1] as number) - first);
  }
}
