/**
 * Gives a slot other sizes while its launch is in progress, in the two cases in which empty-slots.ts does not drop it:
 *
 * - The slot has a node that is being replaced, and EC2 has no capacity for its size. Its next node gets another size.
 * - The slot is empty, and only spot capacity has been refused so far. Smaller nodes take its tasks if they can. They may
 *   lack spot capacity too, so this repeats until no smaller size remains. That launch then falls back to on-demand.
 */

import { type NodeSize, plainSize } from '../sizes/node-sizes.ts';
import { awaitsSmallerSizes } from '../slots/refusal.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import type { Spec } from '../spec/spec.ts';
import { sumOf } from '../sum.ts';
import type { Change, Packers } from './change.ts';
import type { EmptySlots } from './empty-slots.ts';
import type { SlotBin } from './layout.ts';
import { type Allowance, billOf, billOfAll, largestFirst, type Packer, vCpusFor } from './packing.ts';
import { AVOID_MS, findRefusal } from './refused-sizes.ts';

/** The smaller nodes may cost this multiple of the large one. That is still less than its on-demand price. */
const MAX_SPLIT_PRICE = 1.5;
/** Within the limits, they must hold this share of its work. Otherwise the tasks would wait much longer. */
const MIN_SPLIT_SHARE = 0.75;

export function substituteSizes(change: Change, spec: Spec, packers: Packers, emptySlots: EmptySlots): void {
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
