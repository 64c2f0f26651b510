/**
 * Decides whether the next `synkti.checkpoint.save` gets a snapshot, and how long the program may wait for it. The manual
 * promises that waiting costs at most 10% of the program's time plus ten seconds, apart from one snapshot in each checkpoint
 * interval. These limits leave room for its polling.
 */
import { MINUTE_MS, SECOND_MS } from '../units.ts';

export interface SaveCosts {
  readonly count: number;
  /** How long the program has waited for all snapshots. */
  readonly waitedMs: number;
  /** How long the last snapshot took, also if the program has not waited for its end. */
  readonly lastMs: number;
  /** When that snapshot ended, since the program's start. */
  readonly endedMs: number;
}

export const NO_SAVES: SaveCosts = { count: 0, waitedMs: 0, lastMs: 0, endedMs: 0 };

/** With this much, a short program gets all its snapshots on a busy machine too. */
const INITIAL_MS = 9_000;
const SHARE = 0.08;
/** A snapshot that outlasts the program's patience is wasted, so the next one gets this multiple of the last one's time. */
const MARGIN = 1.25;
/** Cheap snapshots need not use up the share. After the first ones, a few per second lose no work worth speaking of. */
const BURST = 200;
const PER_SECOND = 2;
const MAX_PATIENCE_MS = 10 * MINUTE_MS;
/** A program that was told to stop has no better use for its time than its last save. */
const URGENT_PATIENCE_MS = 2 * MINUTE_MS;

/** Returns how long a save may wait now. With 0, it gets no snapshot. */
export function patienceMs(costs: SaveCosts, elapsedMs: number, intervalMs: number, isUrgent: boolean): number {
  const { count, waitedMs, lastMs, endedMs } = costs;
  if (isUrgent) return URGENT_PATIENCE_MS;
  // However slow the last snapshot was, the user has asked for one in each interval.
  if (count > 0 && elapsedMs - endedMs >= intervalMs) return MAX_PATIENCE_MS;
  const leftMs = Math.min(MAX_PATIENCE_MS, Math.floor(INITIAL_MS + SHARE * elapsedMs - waitedMs));
  const isTooOften = count >= BURST + (PER_SECOND * elapsedMs) / SECOND_MS;
  return isTooOften || leftMs < Math.min(MAX_PATIENCE_MS, MARGIN * lastMs) ? 0 : leftMs;
}

/** Adds a snapshot that took this long, while the program had this much patience. */
export const withSnapshot = (
  { count, waitedMs }: SaveCosts,
  tookMs: number,
  patience: number,
  endedMs: number,
): SaveCosts => ({
  count: count + 1,
  waitedMs: waitedMs + Math.min(tookMs, patience),
  lastMs: tookMs,
  endedMs,
});
