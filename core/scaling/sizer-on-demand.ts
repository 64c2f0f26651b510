/** The parts of the sizer (sizer.ts) for tasks that require On-Demand nodes, or whose deadlines call for them. */

import { holds } from '../sizes/fit.ts';
import { withOnDemand } from '../sizes/node-sizes.ts';
import { allowedOnDemandSlots } from '../spec/on-demand.ts';
import { slotsOf } from '../spec/spec.ts';
import type { Change } from './change.ts';
import { fitsNoSlot } from './change.ts';
import type { SlotBin } from './layout.ts';
import type { Bin, Item } from './packing.ts';
import type { Draft } from './sizer-draft.ts';

const requiresOnDemand = ({ need }: Item): boolean => need.onDemand === true;

/**
 * With `onDemandFallback: false`, keeps such tasks from asking for new nodes while the On-Demand base has no free slot. If
 * the first of them fits none of the base's nodes, one of those makes way for a node that it fits.
 */
export function confineToBase({ view: { spec, nodes, isPaused }, change, order }: Draft): void {
  const allowed = allowedOnDemandSlots(spec);
  const first = change.unplaced.find(requiresOnDemand);
  if (first === undefined || allowed === Number.POSITIVE_INFINITY) return;
  const taken = new Set([...slotsOf(spec), ...nodes.map(({ slot }) => slot)].filter((slot) => slot < allowed));
  if (taken.size < allowed) return;
  change.unplaced = change.unplaced.filter((item) => !requiresOnDemand(item));
  const base = order.filter((slot) => change.kept.has(slot) && slot.slot < allowed);
  const [victim] = base;
  if (victim === undefined || base.length < allowed || isPaused || !fitsNoSlot(first, base)) return;
  // A Spot node from before the base was raised can be replaced in its slot. Closing that would idle the replacement.
  if (victim.running > 0 && !victim.bin.capacity.onDemand) return;
  change.evicted.add(victim);
  change.vacatedSlot = victim.slot;
  change.giveUp(victim);
}

/** Lets each slot ask for On-Demand nodes for exactly as long as it has a task that requires them. */
export function settleCapacityTypes({ change }: Draft): void {
  for (const slot of change.kept) slot.nextSize = withOnDemand(slot.nextSize, slot.bin.items.some(requiresOnDemand));
}

/**
 * Returns the empty slots that the tasks with an urgent deadline wait for, and at most one for each task. If EC2 refuses its
 * size on Spot, the task has no place, and gets a slot that keeps asking for that size.
 * @param before the urgent slots of the last plan
 */
export function findUrgentSlots(
  emptySlots: ReadonlyMap<number, Bin>,
  { unplaced, kept, closed }: Change,
  before: readonly number[] = [],
): number[] {
  const empty = [...emptySlots].sort(([a], [b]) => a - b);
  const isSpare = (slot: SlotBin): boolean =>
    slot.hasNode && slot.running === 0 && !closed.has(slot) && !slot.bin.items.some(({ need }) => need.isUrgent);
  const spare = [...kept].filter(isSpare).flatMap(({ bin }) => (bin.capacity.onDemand ? bin : []));
  const groups = [
    ...empty.map(([slot, { items }]) => ({ slot, items: items.filter(({ need }) => need.isUrgent) })),
    ...unplaced.filter(({ need }) => need.isUrgent).map((item) => ({ slot: undefined, items: [item] })),
  ];
  const urgent = new Set<number>();
  for (const { slot: planned, items } of groups.filter((group) => group.items.length > 0)) {
    const suits = ({ capacity }: Bin): boolean => items.every(({ need }) => holds(capacity, need));
    // Each step plans anew, but the task takes the first On-Demand node that comes: see tasks/worker/queue/at-risk.ts.
    const coming = spare.findIndex(suits);
    if (coming >= 0) {
      spare.splice(coming, 1);
      continue;
    }
    const open = empty.filter(([slot, bin]) => !urgent.has(slot) && suits(bin));
    const [slot] =
      open.find(([, bin]) => bin.capacity.onDemand) ??
      open.find(([slot]) => before.includes(slot)) ??
      open.find(([slot]) => slot === planned) ??
      open[0] ??
      [];
    if (slot !== undefined) urgent.add(slot);
  }
  return [...urgent].sort((a, b) => a - b);
}
