/**
 * The rules by which a cluster with several sizes avoids paying for nodes that do little work:
 *
 * - A node takes a task that could pin it only if no node of about half the price would do. The workers and the sizer
 *   apply the same test. Where no such node can be had, the sizer waives the rule for the slot.
 * - A task that could pin a node is offered to the smaller nodes with room first.
 * - Short tasks take turns, so that each new node works for about as long as it takes to boot and to leave.
 * - Unless the user has set a timeout, idle nodes share a budget, so expensive ones leave first.
 */

import type { Resources } from '../resources.js';
import type { Spec } from '../spec/spec.js';
import { holds, type LaunchedNode, type Offer, without } from '../tasks/fit.js';
import { MINUTE_MS, SECOND_MS } from '../units.js';
import { MAX_PLANNED_TASKS, PAYBACK_MS } from './demand.js';
import { type Catalog, catalogOf, type NodeSize, sizeOfNode, sizeOfSlot } from './node-sizes.js';
import { billOf, type Item, needKey } from './packing.js';

/** The next smaller size of a family costs half as much, and a little more in a family with more memory. */
const ABOUT_HALF = 0.6;

/** Returns the capacities of the sizes that cost about half of this price, or less. A launch can ask for each model of a size. */
export const smallerSizes = ({ sizes, gpuModels }: Catalog, price: number): Offer[] =>
  sizes
    .filter((size) => size.price <= ABOUT_HALF * price)
    .flatMap((size) => {
      const models = gpuModels.get(size) ?? [];
      return models.length === 0 ? size.capacity : models.map((model) => ({ ...size.capacity, gpuModels: [model] }));
    });

/** The same for a running node. If EC2 chose a larger type than its slot asked for, the slot's size counts. */
export function smallerThanNode(
  catalog: Catalog,
  spec: Spec,
  slot: number,
  { instanceType, diskGiB }: LaunchedNode,
): Offer[] {
  const { price } = sizeOfSlot(catalog, spec, slot);
  return smallerSizes(catalog, Math.min(price, sizeOfNode(catalog, spec, instanceType, diskGiB)?.price ?? price));
}

/** Returns the capacity of another node if that node costs about half as much as this one, or less. */
export function capacityIfSmaller(spec: Spec, ownType: string, otherType: string): Offer | undefined {
  const catalog = catalogOf(spec);
  if (catalog?.isMixed !== true) return undefined;
  const [own, other] = [ownType, otherType].map((type) => sizeOfNode(catalog, spec, type));
  return own && other && other.price <= ABOUT_HALF * own.price ? other.capacity : undefined;
}

/** Checks whether one of these capacities holds all of the tasks at once. */
export const fitInOne = (capacities: readonly Offer[], needs: readonly Resources[]): boolean =>
  capacities.some((capacity) => {
    let free = capacity;
    return needs.every((need) => {
      const fits = holds(free, need);
      free = without(free, need);
      return fits;
    });
  });

/** A task occupies its place for this long in addition to its work, for its claim, its start, and its uploads. */
const TURNOVER_MS = 5 * SECOND_MS;

/**
 * Returns the tasks that need a place of their own. The others are short, and can follow a task with the same needs.
 * @param placed the tasks that run or have a place
 */
export function withoutFollowers(
  waiting: readonly Item[],
  placed: readonly Item[],
  queueLength: number,
): readonly Item[] {
  // The tasks beyond the planned ones would use up the turns.
  if (queueLength >= MAX_PLANNED_TASKS) return waiting;
  const spareMs = new Map<string, number>();
  const add = ({ need }: Item, ms: number): void => {
    spareMs.set(needKey(need), (spareMs.get(needKey(need)) ?? 0) + ms);
  };
  const turnMs = ({ need }: Item): number => (need.shortRunMs ?? Number.POSITIVE_INFINITY) + TURNOVER_MS;
  const leftMs = (item: Item): number => Math.max(0, PAYBACK_MS - turnMs(item));
  for (const item of placed) add(item, leftMs(item));
  return waiting.filter((item) => {
    const follows = turnMs(item) <= (spareMs.get(needKey(item.need)) ?? 0);
    add(item, follows ? -turnMs(item) : leftMs(item));
    return !follows;
  });
}

/** The idle nodes of a cluster may together cost as much as a node of this price does in the cooldown. It has 2 vCPUs. */
const IDLE_PRICE = 0.12;
/**
 * If tasks are submitted at different times, another one is likely. Most tasks are small, and small nodes wait cheaply,
 * so their budget is then this many times as high.
 */
const STREAM_FACTOR = 4;
/** Up to the length of a boot, waiting is cheaper than a new launch. GPU nodes and their images take the whole cooldown. */
const BOOT_MS = 1.5 * MINUTE_MS;
/** The next step of a pipeline arrives within this time. */
const MIN_IDLE_MS = 30 * SECOND_MS;

/**
 * Returns how long a slot stays unneeded before it is given up, if the user has not set that time.
 * @param othersBill the hourly cost of the idle nodes that would be given up after it
 */
export function defaultIdleMs(size: NodeSize, othersBill: number, cooldownMs: number, awaitsStream: boolean): number {
  const bill = billOf(size);
  const longestMs = (awaitsStream ? STREAM_FACTOR : 1) * cooldownMs;
  const budget = Math.max(IDLE_PRICE * longestMs, bill * (size.instance.gpus > 0 ? cooldownMs : BOOT_MS));
  return Math.min(longestMs, Math.max(MIN_IDLE_MS, budget / (bill + othersBill)));
}
