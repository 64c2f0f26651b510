/** The passes of the sizer (sizer.ts) that plan the waiting tasks for the nodes that run or are being launched. */

import type { Catalog } from '../sizes/node-sizes.ts';
import { runsOnlyTasks } from '../spec/spec.ts';
import { hasImmovableTasks, type LiveNode, priceToKeep, type SlotBin } from './layout.ts';
import { fitInOne, smallerSizes } from './oversized.ts';
import { type Item, largestFirst } from './packing.ts';
import { withoutFollowers } from './short-tasks.ts';
import { type Draft, since } from './sizer-draft.ts';
import { isCheaperElsewhere } from './sizer-removal.ts';

/**
 * Finds the slots whose replacement has been idle for the cooldown, while the old node waits for tasks that cannot move.
 * Both nodes would otherwise be paid for until those tasks end: see node/drain/postponed-replacement.ts. The replacement
 * of a service is never idle.
 */
export function postponeIdleReplacements(draft: Draft): void {
  const { sizer, slots, waiting, nowMs } = draft;
  const { spec, nodes, demand, isPaused } = draft.view;
  if (!runsOnlyTasks(spec)) return;
  const busy = new Set(demand.running.map(({ node }) => node));
  const replacements = nodes.filter(({ isReplacement, isLeaving }) => isReplacement === true && !isLeaving);
  const replacementsIn = (slot: number): LiveNode[] => replacements.filter((node) => node.slot === slot);
  const wasPostponed = (slot: number): boolean => spec.postponedSlots?.includes(slot) === true;
  // The replacement in a closed slot takes no tasks, even if it has room for them.
  const hasWork = ({ slot, bin }: SlotBin): boolean =>
    spec.closedSlots?.includes(slot) !== true && waiting.some((item) => bin.hasRoomFor(item));
  const idle = slots
    .filter(({ slot }) => wasPostponed(slot) || (!isPaused && replacementsIn(slot).length > 0))
    .filter(({ slot }) => !replacementsIn(slot).some(({ id }) => busy.has(id)))
    .filter((slot) => hasImmovableTasks(slot) && !hasWork(slot));
  sizer.idleReplacementSince = since(sizer.idleReplacementSince, idle, nowMs);
  const cooldownMs = spec.scaling?.scaleInCooldownMs ?? 0;
  draft.postponed = [...sizer.idleReplacementSince].flatMap(([slot, sinceMs]) =>
    wasPostponed(slot) || nowMs - sinceMs >= cooldownMs ? slot : [],
  );
}

/** Slots with a node come first, because a task starts there at once. */
export function fillPresentSlots(draft: Draft): void {
  const { sizer, slots, closed, change, packers, nowMs } = draft;
  const empty = slots.filter(({ hasNode }) => !hasNode);
  sizer.emptySince = since(sizer.emptySince, empty, nowMs);
  const open = slots.filter((slot) => !closed.has(slot));
  for (const slot of open.sort((a, b) => Number(b.hasNode) - Number(a.hasNode))) {
    const { bin } = slot;
    const items = change.unplaced;
    bin.isForGpuTasks = bin.size.instance.gpus > 0 && draft.view.spec.waivedSlots?.includes(slot.slot) !== true;
    bin.isOversized = isOversizedFor(slot, items, draft);
    if (nowMs - (sizer.emptySince.get(slot.slot) ?? nowMs) <= draft.view.spec.policy.bootTimeoutMs) {
      change.unplaced = bin.fill(items);
      continue;
    }
    // EC2 may have no capacity for this size, so tasks that can use a cheaper one do not wait for it.
    const canAvoid = (item: Item): boolean => (packers.all.sizeFor([item])?.price ?? 0) < bin.size.price;
    change.unplaced = largestFirst([...items.filter(canAvoid), ...bin.fill(items.filter((item) => !canAvoid(item)))]);
    bin.freeSlots = 0;
  }
}

/** True if the tasks that could keep the slot's node running should get a smaller one. */
function isOversizedFor(slot: SlotBin, items: readonly Item[], { sizer, view, change, packers }: Draft): boolean {
  // A node that boots keeps the tasks that it was launched for, even if some of them have started elsewhere.
  if (!slot.hasNode && !sizer.unneededSince.has(slot.slot)) return false;
  // A node that stays in any case may as well work.
  if (view.isPaused || change.isBase(slot)) return false;
  // If an exemption ended before its tasks have started, the worker and the sizer would pass them back and forth.
  if (view.spec.waivedSlots?.includes(slot.slot) || !items.some(({ need }) => need.mayBlockScaleIn)) return false;
  const bin = slot.bin.copy();
  bin.fill(items);
  const planned = largestFirst(bin.items);
  return looksOversized({ ...slot, bin }, view.catalog) && isCheaperElsewhere(planned, slot, packers.trusted);
}

/** True if the slot's worker would refuse some of the tasks that are planned for it, so that nobody would run them. */
export function needsExemption(slot: SlotBin, catalog: Catalog): boolean {
  const { size, items } = slot.bin;
  const hasTaskWithoutGpus = size.instance.gpus > 0 && items.slice(slot.running).some(({ avoidsGpus }) => avoidsGpus);
  return hasTaskWithoutGpus || looksOversized(slot, catalog);
}

function looksOversized(slot: SlotBin, catalog: Catalog): boolean {
  const needs = slot.bin.items.map(({ need }) => need);
  return (
    needs.slice(slot.running).some(({ mayBlockScaleIn }) => mayBlockScaleIn) &&
    fitInOne(smallerSizes(catalog, priceToKeep(slot)), needs)
  );
}

/** Without this, each of many short tasks would get a place on a node that boots for longer than it works. */
export function letShortTasksTakeTurns({ view, slots, closed, change }: Draft): void {
  if (!view.catalog.isMixed) return;
  const planned = slots.flatMap((slot) => (closed.has(slot) ? [] : slot.bin.items));
  change.unplaced = withoutFollowers(change.unplaced, planned, view.demand.waiting.length);
}
