/**
 * The market of a run. It draws prices and interruptions before any policy acts, so all policies get the same ones (common
 * random numbers). An instance uses a lane of its pool. Each lane has fixed interruption times, so two policies with the same
 * lane lose it at the same time.
 */
export interface Market {
  readonly pools: readonly PoolMarket[];
}

export interface PoolMarket {
  readonly name: string;
  readonly zone: string;
  readonly onDemandUsdPerHour: number;
  /** Spot price at that time, in USD per hour. */
  priceAt(ms: number): number;
  /** Cost of an instance between two times, in USD. */
  spend(fromMs: number, toMs: number): number;
  /** Interruption rate per hour. Null for recorded markets. */
  hazardAt(ms: number): number | null;
  /** Lanes l, l + classes, l + 2 classes, ... are up or down at the same time. */
  readonly classes: number;
  /** Number of lanes. Infinity: unlimited. */
  readonly lanes: number;
  isUp(laneClass: number, ms: number): boolean;
  /** Next time after `ms` with more capacity than at `ms`. Infinity: never. */
  nextRise(ms: number): number;
  /** Interruptions of a lane. Call it with increasing times. */
  lane(index: number): Lane;
}

export interface Lane {
  /** Time of the interruption of an instance that starts at `ms` in this lane. Infinity: never. */
  interruptionAfter(ms: number): number;
  /**
   * True if such an instance is not interrupted before `untilMs`. Markets implement it if they can answer without drawing
   * further ahead. Otherwise, use `interruptionAfter`.
   */
  isSafeUntil?(ms: number, untilMs: number): boolean;
}

/** Longest simulated time: ten years. */
export const END_OF_TIME_MS = 10 * 365 * 24 * 3_600_000;
