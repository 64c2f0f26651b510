/** The passes of the sizer (sizer.ts) that add slots. */
import { fits } from '../hardware/resources.ts';
import { type NodeSize, plainSize } from '../sizes/node-sizes.ts';
import { awaitsSmallerSizes } from '../slots/refusal.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { sumOf } from '../sum.ts';
import { MINUTE_MS } from '../units.ts';
import type { Change } from './change.ts';
import { hasRecentLaunch } from './empty-slots.ts';
import { type SlotBin, vCpusOfSlot } from './layout.ts';
import { type Allowance, billOf, billOfAll, type Item, largestFirst, type Packer, vCpusFor } from './packing.ts';
import { AVOID_MS, findRefusal } from './refused-sizes.ts';
import { type Draft, followsOnlyTasks } from './sizer-draft.ts';

/** The free room of a node with at most this share of the cluster's vCPUs is not worth any caution. */
const SMALL_SHARE = 1 / 16;
/** How long a larger node first waits for its tasks, before it takes new ones again. */
const FIRST_TURN_MS = 20 * MINUTE_MS;

/** The smaller nodes may cost this multiple of the large one. That is still less than its on-demand price. */
const MAX_SPLIT_PRICE = 1.5;
/** Within the limits, they must hold this share of its work. Otherwise the tasks would wait much longer. */
const MIN_SPLIT_SHARE = 0.75;

/**
 * Gives a slot other sizes while its launch is in progress, in the two cases in which empty-slots.ts does not drop it:
 *
 * - The slot has a node that is being replaced, and EC2 has no capacity for its size. Its next node gets another size.
 * - The slot is empty, and only spot capacity has been refused so far. Smaller nodes take its tasks if they can. They may
 *   lack spot capacity too, so this repeats until no smaller size remains. That launch then falls back to on-demand.
 *
 * Without this, a slot would keep asking for a size that EC2 lacks, or pay the On-Demand price for it.
 */
export function substituteRefusedSizes({ change, refusals: { spec }, packers, emptySlots }: Draft): void {
  const { records, sick, wallMs } = emptySlots;
  const lackingSpot: SlotBin[] = [];
  for (const slot of change.kept) {
    const record = records.get(slot.slot);
    if (record === undefined || record.launched !== undefined || change.closed.has(slot)) continue;
    const { bin, nextSize } = slot;
    if (!slot.hasNode) {
      if (awaitsSmallerSizes(spec, record, wallMs)) lackingSpot.push(slot);
    } else if (
      slot.slot >= (spec.launch.onDemandBase ?? 0) &&
      findRefusal(spec, nextSize.instance, AVOID_MS, wallMs)?.kind === 'capacity'
    ) {
      const other = otherSize(slot, sick?.has(slot.slot) === true, packers.available, change.allowanceWithout(slot));
      // If all sizes are refused, a larger one that was tried last must not be the one that EC2 finally launches.
      slot.nextSize = other ?? (bin.size.price < nextSize.price ? bin.size : nextSize);
    }
  }
  const promising = packers.all.catalog.sizes.filter(
    ({ instance }) =>
      !lackingSpot.some(({ bin }) => bin.size.instance.vCpus === instance.vCpus) &&
      findRefusal(spec, instance, DISTRUST_MS, wallMs) === undefined,
  );
  for (const slot of lackingSpot) split(change, slot, promising, packers.all);
}

/** Tries the largest sizes first. Otherwise the first slot could use up the nodes that the limit leaves to the others. */
function split(change: Change, slot: SlotBin, sizes: readonly NodeSize[], all: Packer): void {
  const { items, size: large, value } = slot.bin;
  const smaller = sizes.filter(
    ({ instance }) => instance.vCpus < large.instance.vCpus && instance.gpus <= large.instance.gpus,
  );
  for (const vCpus of new Set(smaller.map(({ instance }) => instance.vCpus).sort((a, b) => b - a))) {
    const packer = all.restrictedTo(({ size }) => size.instance.vCpus === vCpus && smaller.includes(plainSize(size)));
    if (items.length === 0 || items.some((item) => packer.ownSizes(item).length === 0)) continue;
    const { bins, rest } = packer.pack(largestFirst(items), change.allowanceWithout(slot));
    const placed = sumOf(bins, (bin) => bin.value);
    if (placed < MIN_SPLIT_SHARE * value || billOfAll(bins) > MAX_SPLIT_PRICE * billOf(large)) continue;
    change.kept.delete(slot);
    change.added.push(...bins);
    change.unplaced = largestFirst([...change.unplaced, ...rest]);
    return;
  }
}

/**
 * Returns another size for a slot's next node. The tasks that it cannot hold get further nodes. A healthy node stays if
 * one of them would get none, because that task can still run on it.
 */
function otherSize({ bin }: SlotBin, isSick: boolean, packer: Packer, allowance: Allowance): NodeSize | undefined {
  if (!isSick && bin.items.some((item) => packer.ownSizes(item).length === 0)) return undefined;
  const size = packer.pack(largestFirst(bin.items), { ...allowance, nodes: 1 }).bins[0]?.size ?? packer.emptySize;
  return size !== undefined && size.instance.vCpus <= vCpusFor(1, allowance) ? size : undefined;
}

/** The tasks without a place get new slots after the cooldown, in which a running task may end and make room. */
export function addSlotsForTasks(draft: Draft): void {
  const { sizer, view, slots, refusals, change, nowMs } = draft;
  const { scaling, sizeLimit } = view.spec;
  // The cooldown is skipped if the cluster changes its slots anyway, because the new nodes should suit the waiting
  // tasks. It is also skipped for tasks that have already waited at a limit.
  const isChanging =
    draft.minSlots > slots.length ||
    change.kept.size < slots.length ||
    refusals.slots.size > 0 ||
    sizeLimit !== undefined;
  // Without a node, no task can end, so there is nothing to wait for.
  const isEmpty = view.nodes.length === 0 || slots.length === 0;
  const hasWaited = nowMs - (sizer.shortSinceMs ?? nowMs) >= (scaling?.scaleOutCooldownMs ?? 0);
  if (isChanging || isEmpty || hasWaited)
    draft.limitedBy = change.grow(draft.wanted, draft.order, (slot) => mayEnlarge(slot, draft));
}

/**
 * True if a node may stop taking tasks to make way for a larger one. Its free room is wasted until its last task ends, so
 * a node with a large share of the cluster does so only if that is likely to be soon: it has no room beside its only task,
 * or its tasks are like the waiting ones. One of those can still be a straggler, so the node takes tasks again in between.
 */
function mayEnlarge(slot: SlotBin, { slots, wanted, sizer, nowMs }: Draft): boolean {
  const vCpus = sumOf(slots, (one) => vCpusOfSlot(one));
  if (slot.running === 0 || vCpusOfSlot(slot) <= SMALL_SHARE * vCpus) return true;
  const running = slot.bin.items.slice(0, slot.running);
  if (slot.bin.items.length === 1) return true;
  const isAlike = ({ need }: Item): boolean => wanted.some((item) => fits(need, item.need) && fits(item.need, need));
  return running.every(isAlike) && isTurnToEnlarge(nowMs - (sizer.shortSinceMs ?? nowMs));
}

/** The turns and the pauses between them double in length, so that even long tasks end within some turn. */
const isTurnToEnlarge = (shortForMs: number): boolean =>
  Math.floor(Math.log2(1 + shortForMs / FIRST_TURN_MS)) % 2 === 0;

/** If all sizes for a task are refused, one slot keeps asking. Nothing else would notice that EC2 has relented. */
export function retryRefusedSizes({ view: { spec }, change, limits, minSlots, refusals, emptySlots }: Draft): void {
  // A slot that only retries serves nobody, so it counts toward the scaler's number only if that number counts tasks.
  change.pad(followsOnlyTasks(spec) ? limits.min : minSlots);
  const isLaunching = ({ slot, hasNode }: SlotBin): boolean =>
    !hasNode && !refusals.slots.has(slot) && !hasRecentLaunch(emptySlots.records.get(slot), spec, emptySlots.wallMs);
  change.retryRefused(isLaunching);
}

/** Adds the cheapest nodes. If vCPUs are lacking, the record must say so, or the nodes would fill the minimum anyway. */
export function fillMinimum(draft: Draft): void {
  const { change, limits, minSlots } = draft;
  change.pad(minSlots);
  if (change.kept.size + change.added.length < limits.min) draft.limitedBy = 'totalVCpuMax';
}
