/** The passes of the sizer (sizer.ts) that add slots. */
import { fits } from '../hardware/resources.ts';
import { sumOf } from '../sum.ts';
import { MINUTE_MS } from '../units.ts';
import { hasRecentLaunch } from './empty-slots.ts';
import { type SlotBin, vCpusOfSlot } from './layout.ts';
import type { Item } from './packing.ts';
import { type Draft, followsOnlyTasks } from './sizer-draft.ts';
import { substituteSizes } from './substitutes.ts';

/** The free room of a node with at most this share of the cluster's vCPUs is not worth any caution. */
const SMALL_SHARE = 1 / 16;
/** How long a larger node first waits for its tasks, before it takes new ones again. */
const FIRST_TURN_MS = 20 * MINUTE_MS;

/** Without this, a slot would keep asking for a size that EC2 lacks, or pay the On-Demand price for it. */
export function substituteRefusedSizes({ change, refusals, packers, emptySlots }: Draft): void {
  substituteSizes(change, refusals.spec, packers, emptySlots);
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
