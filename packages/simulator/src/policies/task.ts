/**
 * Policies for a stream of tasks. They decide the capacity type for the next task. The interface is small, so that users can
 * write their own (`synkti simulate --policy ./mine.ts`).
 */
export interface TaskView {
  readonly nowMs: number;
  /** Number of interruptions of this task. */
  readonly interruptions: number;
  /** Remaining run time, in ms. */
  readonly leftMs: number;
  /** Total time without capacity, in ms. */
  readonly waitedMs: number;
  readonly onDemandUsdPerHour: number;
  /** Running instances by capacity type. */
  readonly spotInstances: number;
  readonly onDemandInstances: number;
  readonly pools: readonly PoolView[];
}

export interface PoolView {
  readonly name: string;
  readonly zone: string;
  readonly spotUsdPerHour: number;
  /** True if spot capacity is available now. */
  readonly available: boolean;
  readonly instances: number;
}

/**
 * `spot` uses any instance with free capacity, or launches one in `pool` (default: the cheapest with capacity), and waits if
 * there is none. `on-demand` uses or launches only on-demand instances. `wait` asks again when the capacity changes.
 */
export type TaskChoice =
  { readonly kind: 'spot'; readonly pool?: number } | { readonly kind: 'on-demand' } | { readonly kind: 'wait' };

export interface TaskPolicy {
  readonly name: string;
  choose(view: TaskView): TaskChoice;
}

const SPOT: TaskChoice = { kind: 'spot' };
const ON_DEMAND: TaskChoice = { kind: 'on-demand' };

export const onDemandOnly = (): TaskPolicy => ({ name: 'ondemand', choose: () => ON_DEMAND });

/** Always uses spot, and waits if there is no capacity. */
export const greedySpot = (): TaskPolicy => ({ name: 'greedy', choose: () => SPOT });

/** Uses spot until a task has been interrupted `after` times, and then on-demand. */
export const onDemandFallback = (after: number): TaskPolicy => ({
  name: 'ondemand-fallback',
  choose: (view) => (view.interruptions >= after ? ON_DEMAND : SPOT),
});

/** Fills `base` on-demand instances before it uses spot. If no pool has spot capacity, it uses on-demand. */
export const onDemandBase = (base: number): TaskPolicy => ({
  name: 'base',
  choose: (view) => {
    if (view.onDemandInstances < base) return ON_DEMAND;
    return view.pools.some((pool) => pool.available) ? SPOT : ON_DEMAND;
  },
});
