/** The passes of the sizer (sizer.ts) that give up slots. */

import { fewestVCpus, isSameSize, plainSize, typesOfSlot, WORTH_MOVING } from '../sizes/node-sizes.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { runsOnlyTasks, slotsOf } from '../spec/spec.ts';
import { defaultIdleMs } from './idle-time.ts';
import { hasImmovableTasks, priceToKeep, type SlotBin } from './layout.ts';
import { type Bin, billOf, billOfAll, type Item, largestFirst, type Packer } from './packing.ts';
import { areNodesAlike, type Draft, type SizerView, since } from './sizer-draft.ts';
import { vacantBaseSlots } from './slot-plan.ts';

/** A slot is unneeded if its tasks would fit into the other slots, and into new nodes that cost much less. */
export function findUnneededSlots(draft: Draft): void {
  const { sizer, view, slots, change, nowMs } = draft;
  // The tasks of the slots that are given up below have not waited for a node, so they must not start this time.
  sizer.shortSinceMs = change.unplaced.length === 0 ? null : (sizer.shortSinceMs ?? nowMs);
  draft.unneeded = view.isPaused ? slots.filter((slot) => isUnused(slot, draft)) : findDispensable(draft);
  sizer.unneededSince = since(sizer.unneededSince, draft.unneeded, nowMs);
  draft.order = inOrderOfRemoval(draft).filter((slot) => !view.isPaused || isUnused(slot, draft));
}

/** Giving up such a slot ends no node, so neither a pause nor an idle time is a reason to keep it. */
const isUnused = ({ slot, hasNode, bin }: SlotBin, { emptySlots }: Draft): boolean =>
  !hasNode && bin.items.length === 0 && emptySlots.vacant.has(slot);

/** Finds slots that could all be given up together. Judged one by one, two half-empty nodes would each count on the other. */
function findDispensable(draft: Draft): SlotBin[] {
  const { closed, packers } = draft;
  const order = inOrderOfRemoval(draft);
  const staying = new Map(
    order
      .toReversed()
      .filter((slot) => !closed.has(slot))
      .map((slot) => [slot, slot.bin.copy()]),
  );
  const unneeded: SlotBin[] = [];
  for (const slot of order) {
    const own = staying.get(slot) ?? slot.bin;
    // A slot that takes the tasks of another must stay. An idle one would wait in vain for tasks that cannot move.
    const taken = own.items.slice(slot.bin.items.length);
    if (taken.some(({ isMovable }) => isMovable || slot.bin.items.length > 0)) continue;
    const receivers = new Map<SlotBin, Bin>();
    let rest: readonly Item[] = largestFirst(slot.bin.items);
    for (const [other, bin] of staying) {
      if (rest.length === 0) break;
      if (other === slot || bin.freeSlots <= 0 || !rest.some((item) => bin.hasRoomFor(item))) continue;
      // Tasks do not leave a Spot node for the free room of a node that is On-Demand only for a while.
      if (other.nextSize.instance.onDemand && !slot.bin.capacity.onDemand) continue;
      const fuller = bin.copy();
      rest = fuller.fill(rest);
      receivers.set(other, fuller);
    }
    if (rest.length > 0 && !draft.view.catalog.isMixed) continue;
    if (!isCheaperElsewhere(rest, slot, packers.trusted)) continue;
    unneeded.push(slot);
    staying.delete(slot);
    for (const [other, bin] of receivers) staying.set(other, bin);
  }
  return unneeded;
}

export function isCheaperElsewhere(items: readonly Item[], slot: SlotBin, packer: Packer): boolean {
  const { bins, rest } = packer.pack(items);
  return rest.length === 0 && billOfAll(bins) <= WORTH_MOVING * billOf({ price: priceToKeep(slot) });
}

/**
 * The On-Demand base goes last. Among the others, idle slots come first, because no task has to move. Then come those
 * that have been unneeded before, because a different choice would start the idle time again.
 */
function inOrderOfRemoval({ slots, sizer, view: { spec, removable, nodes } }: Draft): SlotBin[] {
  const serving = new Set(nodes.flatMap(({ slot, isLeaving, isDown }) => (isLeaving || isDown ? [] : slot)));
  const places = new Map(removable.map((slot, index) => [slot, index]));
  const rank = (entry: SlotBin): number[] => {
    const { slot, bin } = entry;
    const isBase = slot < (spec.launch.onDemandBase ?? 0);
    const isUnneeded = sizer.unneededSince.has(slot) || spec.closedSlots?.includes(slot) === true;
    // If an idle slot stayed whose service is down, the node of a removed slot would have to stand in for it.
    const isDown = !runsOnlyTasks(spec) && bin.items.length === 0 && !serving.has(slot);
    const flags = [isBase, bin.items.length > 0, !isDown, !isUnneeded, hasImmovableTasks(entry)].map(Number);
    return [...flags, bin.value / bin.size.price, -entry.nextSize.price, places.get(slot) ?? 0];
  };
  const ranked = slots.map((slot) => ({ slot, rank: rank(slot) }));
  ranked.sort((a, b) => a.rank.map((value, i) => value - (b.rank[i] ?? 0)).find((step) => step !== 0) ?? 0);
  return ranked.map(({ slot }) => slot);
}

/** Gives up the slots that have been unneeded for their whole idle time. Without that wait, each gap would cost a boot. */
export function giveUpUnneededSlots(draft: Draft): void {
  const { view, unneeded, closed, change } = draft;
  const idleTimes = findIdleTimes(unneeded, view);
  const isDue = (slot: SlotBin): boolean =>
    closed.has(slot) ||
    isUnused(slot, draft) ||
    unneededMs(slot, draft) >= (idleTimes.get(slot) ?? view.spec.scaling?.scaleInCooldownMs ?? 0) ||
    // A node that was taken for lost has returned with its tasks, and the cluster would exceed its limits meanwhile.
    (change.isCrowded && slot.bin.items.length === 0);
  for (const slot of unneeded.filter(isDue)) {
    if (change.isBase(slot) && slot.slot < draft.minSlots) shrinkBaseSlot(slot, draft);
    else if (change.kept.size - change.closed.size > draft.minSlots) change.giveUp(slot);
    else if (!change.isBase(slot)) exchangeInMinimum(slot, draft);
    // A slot that stays would otherwise ask for the GPU model and the disk of a past task for good.
    if (slot.bin.items.length === 0) slot.nextSize = plainSize(slot.nextSize);
  }
}

const unneededMs = ({ slot }: SlotBin, { sizer, nowMs }: Draft): number =>
  nowMs - (sizer.unneededSince.get(slot) ?? nowMs);

/** Returns the idle times that differ from the cooldown. */
function findIdleTimes(unneeded: readonly SlotBin[], { spec, catalog, demand }: SizerView): Map<SlotBin, number> {
  const times = new Map<SlotBin, number>();
  if (spec.scaling?.hasDefaultCooldown !== true || !catalog.isMixed || !runsOnlyTasks(spec)) return times;
  const { scaleInCooldownMs } = spec.scaling;
  // Idle nodes may hold the quota that a refused size needs.
  const isStream = demand.isStream === true && spec.refusedSizes === undefined;
  let idleBill = 0;
  for (const slot of unneeded.toReversed().sort((a, b) => a.bin.size.price - b.bin.size.price)) {
    const { size, items } = slot.bin;
    // A move costs a save and a restore, so it waits for the whole cooldown.
    if (items.some(({ isMovable }) => isMovable)) continue;
    const awaitsStream = isStream && size.instance.vCpus === fewestVCpus(catalog);
    times.set(slot, defaultIdleMs(size, idleBill, scaleInCooldownMs, awaitsStream));
    if (items.length === 0) idleBill += billOf(size);
  }
  return times;
}

/**
 * If this slot were given up, a busy spot node would take the place of the On-Demand base in the minimum, and keep it. So
 * only its size changes, and the node is replaced in its slot: see `oversizedBaseNodes`.
 */
function shrinkBaseSlot(slot: SlotBin, draft: Draft): void {
  if (slot.bin.items.length > 0 || !isTooLarge(slot, draft)) return;
  slot.nextSize = draft.packers.trusted.emptySize ?? slot.nextSize;
}

/** The minimum needs a slot in place of this one, so it goes only if that other slot is better. */
function exchangeInMinimum(slot: SlotBin, draft: Draft): void {
  const { view, outgoing, change, refusals } = draft;
  const isIdle = slot.bin.items.length === 0;
  // The minimum gets other slots while nodes of the base drain, and would otherwise keep them for good.
  const displacesBase =
    outgoing.length === 0 &&
    isIdle &&
    unneededMs(slot, draft) > 0 &&
    vacantBaseSlots(view, slotsOf(refusals.spec)).length > 0;
  if (displacesBase || isTooLarge(slot, draft)) change.giveUp(slot);
  else if (isIdle && (change.isCrowded || (areNodesAlike(view) && slot.hasNode))) change.swapForBusy(slot);
}

/** True if the minimum could have a much cheaper node. It would otherwise keep a large one for good. */
function isTooLarge(slot: SlotBin, draft: Draft): boolean {
  const { view, outgoing, packers } = draft;
  // The node of an earlier exchange must drain first, so that a minimum that does not serve collects no nodes.
  if (!view.catalog.isMixed || outgoing.length > 0) return false;
  const leastPrice = packers.trusted.emptySize?.price ?? Number.POSITIVE_INFINITY;
  const idleMs = slot.bin.items.length === 0 ? unneededMs(slot, draft) : 0;
  const size = idleMs > patienceMs(slot, view, leastPrice) ? slot.bin.size : slot.nextSize;
  return leastPrice <= WORTH_MOVING * size.price;
}

/** Returns how long an idle node may be larger than its slot's size. A new launch could get the same type again. */
function patienceMs({ slot, bin, nextSize }: SlotBin, { spec, catalog }: SizerView, leastPrice: number): number {
  // The new launch would ask for a cheaper size than this slot did.
  if (nextSize.price > leastPrice) return 0;
  const hasSize = (types: readonly string[]): boolean =>
    types
      .flatMap((type) => catalog.byType.get(type) ?? [])
      .some(({ instance }) => isSameSize(instance, bin.size.instance));
  const request = typesOfSlot(spec, slot)?.findIndex(hasSize) ?? 0;
  // The first request could return this size at any time, so an exchange might never end. Only a shortage leads to the
  // later requests, and it may be over after a while.
  return request === 0 ? Number.POSITIVE_INFINITY : request > 0 ? DISTRUST_MS : 0;
}

/** A deployment, a user, or a schedule can lower a limit or raise the minimum, while all slots are busy. */
export function shrinkToLimits({ change, order, slots, view }: Draft): void {
  // A pause keeps the nodes, but is no reason to launch beyond the limits for a minimum that has just been raised.
  const empty = view.isPaused ? slots.filter(({ hasNode, running }) => !hasNode && running === 0).toReversed() : [];
  change.shrinkToLimits([...order, ...empty]);
  change.makeWayForMinimum(order.filter((slot) => change.kept.has(slot)));
}
