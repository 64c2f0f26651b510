/** The passes of the sizer (sizer.ts) that plan the waiting tasks for the nodes that run or are being launched. */

import type { Catalog } from '../sizes/node-sizes.ts';
import { runsOnlyTasks } from '../spec/spec.ts';
import { SECOND_MS } from '../units.ts';
import { MAX_PLANNED_TASKS, PAYBACK_MS } from './demand.ts';
import { hasImmovableTasks, type LiveNode, priceToKeep, type SlotBin } from './layout.ts';
import { fitInOne, smallerSizes } from './oversized.ts';
import { type Item, largestFirst, needKey } from './packing.ts';
import { type Draft, since } from './sizer-draft.ts';
import { isCheaperElsewhere } from './sizer-removal.ts';

/** A task occupies its place for this long in addition to its work, for its claim, its start, and its uploads. */
const TURNOVER_MS = 5 * SECOND_MS;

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

/**
 * Short tasks take turns, so that each new node works for about as long as it is paid for to boot and to leave.
 *
 * Returns the tasks that need a place of their own. The others are short, and can follow a task with the same needs.
 * @param placed the tasks that run or have a place
 */
function withoutFollowers(waiting: readonly Item[], placed: readonly Item[], queueLength: number): readonly Item[] {
  // Further tasks wait beyond the planned ones and would use up the turns, so the cluster would stay too small.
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
