import { localTime } from '../local-time.ts';
import type { ScalingMetric, ScalingSpec, ScalingTarget, SizeCause, SizeReason } from '../spec/spec.ts';
import type { Context, MonoMs, WallMs } from '../time.ts';

/**
 * Decides the number of slots from the load of the nodes, by target tracking. The cluster grows when the load was
 * higher for `scaleOutCooldownMs`, by as many nodes as the load needs when they serve. It shrinks when the load was lower
 * for `scaleInCooldownMs`, to the highest need in that time. So a short peak adds no nodes, and a short pause removes none.
 *
 * Nodes without a known load never cause a scale-in: they count as fully loaded. For a scale-out, they count as idle.
 * Nodes and the simulator use the same function.
 */

/** The load that a node reports: one value per target; null if it is unknown. */
export type NodeLoad = readonly (number | null)[];

export interface ScalerView {
  readonly scaling: ScalingSpec;
  /** Current number of slots. */
  readonly desired: number;
  readonly loads: readonly NodeLoad[];
  /** Number of slots whose node did not report recently. */
  readonly unreported: number;
  /** Additional nodes because of recent interruptions. */
  readonly headroom: number;
}

/** The memory of the node that decides. A new one shrinks the cluster only after the cooldown. */
export interface Scaler {
  sinceMs: MonoMs | null;
  /** The last scale-out. */
  grownMs: MonoMs | null;
  recent: readonly Need[];
  trend: readonly Sample[];
  periods: readonly Period[];
}

interface Need extends SizeReason {
  readonly atMs: MonoMs;
  readonly nodes: number;
  /** The same with decimals, and without additional nodes. Zero for a queue, which has no trend. */
  readonly exact: number;
}

/** The mean need in a part of the cooldown, because single measurements vary. */
interface Period {
  readonly fromMs: MonoMs;
  readonly sum: number;
  readonly count: number;
}

export interface Resize extends SizeReason {
  readonly desired: number;
}

const PERIODS = 10;
/** The cluster does not grow if the load exceeds the target by less than this share, because measurements vary. */
const TOLERANCE = 0.1;
/** After a scale-in, the load is at most this share of the target, so the cluster does not grow again immediately. */
const SCALE_IN_LOAD = 0.9;
/**
 * A scale-out asks for at most this multiple of the nodes that report. Requests pile up on overloaded nodes, so their
 * load overstates the need.
 */
const MAX_GROWTH = 4;
/**
 * New nodes serve after about this share of `scaleInCooldownMs` (75 of 300 s). The cluster grows for the load at that time.
 * A higher value shortens response times while the load grows, and adds more nodes that it does not need.
 */
const LOOK_AHEAD = 0.25;
/** Limits the nodes for the expected load, as a share of those for the current load. */
const MAX_EXPECTED = 0.5;

export const createScaler = (): Scaler => ({ sinceMs: null, grownMs: null, recent: [], trend: [], periods: [] });

/** Notes the current load, and returns the new number of slots; null if it stays the same. */
export function stepScaler(scaler: Scaler, view: ScalerView, ctx: Omit<Context, 'rng'>): Resize | null {
  const resize = nextSize(scaler, view, ctx);
  if (resize !== null && resize.desired > view.desired) scaler.grownMs = ctx.nowMs;
  return resize;
}

function nextSize(scaler: Scaler, view: ScalerView, { nowMs, wallMs }: Omit<Context, 'rng'>): Resize | null {
  const { scaling, desired } = view;
  const need = { ...growthNeed(view), atMs: nowMs };
  const settledMs = nowMs - scaling.scaleOutCooldownMs;
  scaler.sinceMs ??= nowMs;
  scaler.recent = [...scaler.recent.filter(({ atMs }) => atMs >= settledMs), need];
  scaler.trend = [...scaler.trend, { atMs: nowMs, nodes: need.exact }].slice(-TREND_SAMPLES);
  notePeriod(scaler, keptNeed(view), scaling.scaleInCooldownMs, nowMs);
  const manualSize = manualSizeAt(scaling, wallMs);
  if (manualSize !== null)
    return manualSize === desired ? null : { desired: manualSize, cause: 'pin', load: null, headroom: 0 };

  const { min, max, cause } = limitsAt(scaling, wallMs);
  const within = (nodes: number): number => Math.min(max, Math.max(min, nodes));
  if (scaler.sinceMs <= settledMs && scaler.recent.every(({ nodes }) => nodes > desired)) {
    // Requests arrive at random times, so growing only to the lowest recent need would leave nodes overloaded.
    const sorted = scaler.recent.map(({ nodes }) => nodes).sort((a, b) => a - b);
    const median = sorted[Math.floor(sorted.length / 2)] ?? 0;
    const expected = expectedGrowth(scaler.trend, LOOK_AHEAD * scaling.scaleInCooldownMs);
    const grown = within(median + Math.floor(Math.min(expected, MAX_EXPECTED * need.exact)));
    if (grown > desired) return { ...reasonOf(need), desired: grown };
  }
  // The cooldown also counts from the last scale-out. The means of the earlier periods are lower than the load that
  // caused it, and would undo it at once.
  if (nowMs - (scaler.grownMs ?? scaler.sinceMs) >= scaling.scaleInCooldownMs) {
    const peak = Math.max(...scaler.periods.map(({ sum, count }) => sum / count));
    const shrunk = within(Math.ceil(peak - 1e-9));
    if (shrunk < desired && max > 0) return { ...reasonOf(need), desired: shrunk };
  }
  const limited = within(desired);
  return limited === desired ? null : { desired: limited, cause, load: null, headroom: 0 };
}

const reasonOf = ({ cause, load, headroom }: SizeReason): SizeReason => ({ cause, load, headroom });

function notePeriod(scaler: Scaler, need: number, cooldownMs: number, nowMs: MonoMs): void {
  const lengthMs = cooldownMs / PERIODS;
  const kept = scaler.periods.filter(({ fromMs }) => fromMs + lengthMs > nowMs - cooldownMs);
  const last = kept.at(-1);
  if (last === undefined || last.fromMs + lengthMs <= nowMs) kept.push({ fromMs: nowMs, sum: need, count: 1 });
  else kept[kept.length - 1] = { ...last, sum: last.sum + need, count: last.count + 1 };
  scaler.periods = kept;
}

/** The number of nodes that the measured load needs at least. */
function growthNeed(view: ScalerView): Omit<Need, 'atMs'> {
  const { scaling, desired, loads, headroom } = view;
  const most = Math.max(MAX_GROWTH, MAX_GROWTH * loads.length);
  const needs = scaling.targets.map((target, i) => {
    const load = totalOf(target, knownLoads(loads, i));
    const exact = load / target.perNode;
    const isSimilar = !isQueue(target.metric) && exact > desired && exact <= desired * (1 + TOLERANCE);
    const nodes = isSimilar ? desired : Math.ceil(exact - 1e-9);
    if (isQueue(target.metric)) return { cause: target.metric, load, nodes, exact: 0 };
    return { cause: target.metric, load, nodes: Math.min(most, nodes), exact: Math.min(most, exact) };
  });
  const first = { cause: 'limits' as SizeCause, load: 0, nodes: 0, exact: 0 };
  const largest = needs.reduce((a, b) => (b.nodes > a.nodes ? b : a), needs[0] ?? first);
  return { ...largest, headroom, nodes: largest.nodes + headroom };
}

/** The number of nodes that must stay, with decimals. */
function keptNeed({ scaling, desired, loads, unreported, headroom }: ScalerView): number {
  const needs = scaling.targets.map((target, i) => {
    const known = knownLoads(loads, i);
    const total = totalOf(target, known);
    if (isQueue(target.metric)) return known.length === 0 ? desired : total / target.perNode;
    if (2 * unreported > desired) return desired;
    return total / (target.perNode * SCALE_IN_LOAD) + (loads.length - known.length) + unreported;
  });
  return Math.max(...needs) + headroom;
}

/** The simulator calls this for each second of a day, and flatMap() would be four times as slow. */
export function knownLoads(loads: readonly NodeLoad[], target: number): readonly number[] {
  const known: number[] = [];
  for (const load of loads) {
    const value = load[target] ?? null;
    if (value !== null) known.push(value);
  }
  return known;
}

/** True if the metric is the length of a queue, which belongs to the whole cluster and can start one without nodes. */
export const isQueue = (metric: ScalingMetric): boolean => metric === 'tasks' || metric === 'sqs';

/** Each node reports its own requests and utilization, but all nodes see the same queue. */
export const totalOf = ({ metric }: ScalingTarget, known: readonly number[]): number =>
  isQueue(metric) ? Math.max(0, ...known) : known.reduce((sum, load) => sum + load, 0);

/**
 * The limits at a time, with the schedule. A cluster with a minimum of 0 and no queue has no nodes outside its schedule,
 * whatever its load, because even an idle node has some.
 */
export function limitsAt(
  { min, max, schedule, targets, heldUntilMs }: ScalingSpec,
  wallMs: WallMs,
): { readonly min: number; readonly max: number; readonly cause: SizeCause } {
  const planned = schedule
    .filter(({ days, fromMinute, toMinute, timeZone }) => {
      const { day, minute } = localTime(wallMs, timeZone);
      return (days?.includes(day) ?? true) && minute >= fromMinute && minute < toMinute;
    })
    .map((one) => one.min);
  const highest = Math.min(max, Math.max(min, ...planned));
  const isOff = highest === 0 && schedule.some((one) => one.min > 0) && !targets.some(({ metric }) => isQueue(metric));
  if (highest === 0 && max > 0 && wallMs < (heldUntilMs ?? 0))
    return { min: 1, max: isOff ? 1 : max, cause: 'deployment' };
  return { min: highest, max: isOff ? 0 : max, cause: isOff || highest > min ? 'schedule' : 'limits' };
}

/** Returns the number of slots that a user has set with `synkti scale`, or null if there is none or its time is over. */
const manualSizeAt = ({ min, max, pin }: ScalingSpec, wallMs: WallMs): number | null =>
  pin === undefined || pin.untilMs <= wallMs ? null : Math.min(max, Math.max(min, pin.desired));

/** The fewest and the most slots that the cluster may have now. */
export function slotRange(scaling: ScalingSpec, wallMs: WallMs): { readonly min: number; readonly max: number } {
  const manualSize = manualSizeAt(scaling, wallMs);
  return manualSize === null ? limitsAt(scaling, wallMs) : { min: manualSize, max: manualSize };
}

/** The first size of a cluster without nodes; null if it needs none. The fallback functions use it. */
export function sizeFromZero(scaling: ScalingSpec, openTasks: number, wallMs: WallMs, messages = 0): Resize | null {
  const manualSize = manualSizeAt(scaling, wallMs);
  if (manualSize !== null)
    return manualSize === 0 ? null : { desired: manualSize, cause: 'pin', load: null, headroom: 0 };
  const { min, max, cause } = limitsAt(scaling, wallMs);
  const needs = scaling.targets
    .filter(({ metric }) => isQueue(metric))
    .map(({ metric, perNode }) => {
      const load = metric === 'sqs' ? messages : openTasks;
      return { desired: Math.min(max, Math.ceil(load / perNode)), cause: metric, load, headroom: 0 };
    });
  const [largest] = needs.sort((a, b) => b.desired - a.desired);
  if (largest !== undefined && largest.desired >= Math.max(1, min)) return largest;
  return min === 0 ? null : { desired: min, cause, load: null, headroom: 0 };
}

export interface Sample {
  readonly atMs: MonoMs;
  readonly nodes: number;
}

/** Number of samples for an estimate. */
const TREND_SAMPLES = 41;
/** Compares the means of this number of samples, because single measurements vary. */
const PART = 13;

/**
 * The additional nodes that the load will need after `aheadMs`, when new nodes serve, if it continues to grow. The load
 * must have grown in both halves of the samples. So a sudden change is no trend.
 */
function expectedGrowth(samples: readonly Sample[], aheadMs: number): number {
  if (samples.length < TREND_SAMPLES) return 0;
  const middle = (TREND_SAMPLES - PART) / 2;
  const [first, second, last] = [0, middle, 2 * middle].map((from) => samples.slice(from, from + PART));
  return Math.max(0, Math.min(growthPerMs(first, second), growthPerMs(second, last)) * aheadMs);
}

function growthPerMs(before: readonly Sample[] = [], after: readonly Sample[] = []): number {
  const growthOf = (key: keyof Sample): number =>
    after.reduce((sum, sample, i) => sum + sample[key] - (before[i]?.[key] ?? 0), 0);
  const elapsedMs = growthOf('atMs');
  return elapsedMs <= 0 ? 0 : growthOf('nodes') / elapsedMs;
}
