/** What the passes of the sizer (sizer.ts) know, and the draft of a plan that they change. */
import { fits } from '../hardware/resources.ts';
import { type Catalog, mostVCpusOfNode, scaledTasks } from '../sizes/node-sizes.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import { runsOnlyTasks, type Spec } from '../spec/spec.ts';
import { type MonoMs, NEVER, wallMs } from '../time.ts';
import { Change, fitsNoSlot, type Limits, type Packers } from './change.ts';
import { CLOSING_MS, type TaskDemand } from './demand.ts';
import { type EmptySlots, hasRecentLaunch, type Refusals, withoutRefusedSlots } from './empty-slots.ts';
import { hasImmovableTasks, type LiveNode, layOut, type SlotBin } from './layout.ts';
import { type Item, largestFirst, Packer } from './packing.ts';
import { AVOID_MS, avoidingRefused, withoutSpotRefusals } from './refused-sizes.ts';
import type { SizeLimit } from './size.ts';

export interface SizerView {
  /** The spec with the current slots. */
  readonly spec: Spec;
  readonly catalog: Catalog;
  readonly nodes: readonly LiveNode[];
  readonly demand: TaskDemand;
  /** When the survey of the demand started. */
  readonly demandSeenMs: MonoMs;
  /** The number of slots that the scaler asks for, by the number of tasks and by the other targets. */
  readonly scalerSlots: number;
  readonly slotRange: { readonly min: number; readonly max: number };
  /** The slots in the order in which to give them up, if their tasks and prices do not decide. */
  readonly removable: readonly number[];
  /** A paused cluster grows, but gives up no node. */
  readonly isPaused?: boolean;
  /** If this is absent, all launches are expected to succeed. */
  readonly emptySlots?: EmptySlots;
}

/** The memory of the deciding node. It is not stored, so these times start again when another node takes over. */
export interface Sizer {
  /** Since when each slot has been unneeded. */
  unneededSince: ReadonlyMap<number, MonoMs>;
  /** Since when each slot has been without a node. */
  emptySince: ReadonlyMap<number, MonoMs>;
  /** Since when each slot has been closed. */
  closedSince: ReadonlyMap<number, MonoMs>;
  /** Since when the replacement in each slot has been idle. */
  idleReplacementSince: ReadonlyMap<number, MonoMs>;
  /** Since when some task has had no place, or null if all have one. */
  shortSinceMs: MonoMs | null;
}

export interface Draft {
  readonly sizer: Sizer;
  readonly view: SizerView;
  readonly nowMs: MonoMs;
  readonly emptySlots: EmptySlots;
  readonly refusals: Refusals;
  readonly packers: Packers;
  readonly limits: Limits;
  /** The minimum, or the scaler's number of slots if that is higher and applies. */
  readonly minSlots: number;
  /** The present slots, without those that EC2 refuses to fill. */
  readonly slots: readonly SlotBin[];
  /** The removed slots whose nodes do not drain yet. */
  readonly outgoing: readonly SlotBin[];
  /** The tasks without a node that the limits could ever let run, in queue order. */
  readonly waiting: readonly Item[];
  /** Those of them that may get new nodes. */
  readonly wanted: readonly Item[];
  /** The slots that an earlier step has closed, and that this one has not opened again. */
  readonly closed: Set<SlotBin>;
  readonly change: Change;
  /** The slots that could all be given up together. */
  unneeded: readonly SlotBin[];
  /** The slots that may be given up, in the order in which they are. */
  order: readonly SlotBin[];
  /** The slots that need no replacement for now. */
  postponed: readonly number[];
  /** The limit that keeps the cluster from growing, if one does. */
  limitedBy: SizeLimit | null;
}

const NO_EMPTY_SLOTS: EmptySlots = { wallMs: wallMs(0), records: new Map(), vacant: new Set() };

/** Returns a draft that keeps every slot that EC2 can fill, and has no place for the waiting tasks yet. */
export function startDraft(sizer: Sizer, view: SizerView, nowMs: MonoMs): Draft {
  const { catalog, demand, emptySlots = NO_EMPTY_SLOTS } = view;
  const refusals = withoutRefusedSlots(view.spec, catalog, view.nodes, emptySlots);
  const { spec } = refusals;
  const maxTasks = scaledTasks(spec)?.maxTasks ?? 1;
  const perNode = spec.scaling?.targets.find(({ metric }) => metric === 'tasks')?.perNode ?? maxTasks;
  const all = new Packer(catalog, Math.min(maxTasks, Math.ceil(perNode)));
  const packers = {
    all,
    available: avoidingRefused(all, spec, AVOID_MS, emptySlots.wallMs),
    trusted: avoidingRefused(all, spec, DISTRUST_MS, emptySlots.wallMs),
    forDeadlines: avoidingRefused(all, withoutSpotRefusals(spec), DISTRUST_MS, emptySlots.wallMs),
  };
  const bootsOnDemand = (slot: number): boolean => {
    const record = emptySlots.records.get(slot);
    const hasJoined = view.nodes.some(({ id }) => id === record?.launched?.instanceId);
    return record?.launched?.isOnDemand === true && !hasJoined && hasRecentLaunch(record, spec, emptySlots.wallMs);
  };
  const { slots, unplaced, outgoing } = layOut(spec, view.nodes, demand, all, bootsOnDemand);
  // A refused slot of the On-Demand base stays, but a task that was planned for it would never start.
  for (const { slot, bin } of slots) if (refusals.slots.has(slot)) bin.freeSlots = 0;
  const vCpus = spec.scaling?.totalVCpuMax ?? Number.POSITIVE_INFINITY;
  const limits = { ...view.slotRange, vCpus, onDemandBase: spec.launch.onDemandBase ?? 0 };
  // The scaler's count lags behind the tasks, and would keep launching small nodes that nothing needs. It also counts
  // the tasks of a refused GPU model, for which it would keep idle nodes that hold their quota.
  const isCountWrong = catalog.isMixed || spec.refusedSizes?.some(({ size }) => size.gpuModels !== undefined);
  const minSlots = Math.max(limits.min, followsOnlyTasks(spec) && isCountWrong ? 0 : view.scalerSlots);
  const mostVCpus = mostVCpusOfNode(catalog, limits);
  const waiting = unplaced.filter((item) => all.sizeFor([item], mostVCpus) !== null);
  const wanted = withoutBacklog(waiting, demand.running.length, maxTasks / perNode, slots);
  const closed = slots.filter(({ slot }) => !view.isPaused && spec.closedSlots?.includes(slot));
  sizer.closedSince = since(sizer.closedSince, closed, nowMs);
  const layout = { slots, outgoing, unplaced: largestFirst(wanted) };
  const change = new Change(layout, limits, packers, (slot) => isRemovable(slot, draft));
  const facts = {
    sizer,
    view,
    nowMs,
    emptySlots,
    refusals,
    packers,
    limits,
    minSlots,
    slots,
    outgoing,
    waiting,
    wanted,
  };
  const draft: Draft = {
    ...facts,
    closed: new Set(closed),
    change,
    unneeded: [],
    order: [],
    postponed: [],
    limitedBy: null,
  };
  return draft;
}

export const followsOnlyTasks = ({ scaling }: Spec): boolean =>
  scaling?.targets.length === 1 && scaling.overprovision === 0;

/** True if all nodes are alike, and only their number is limited. */
export const areNodesAlike = ({ catalog, spec }: SizerView): boolean =>
  !catalog.isMixed && spec.scaling?.totalVCpuMax === undefined;

/** False if the slot's node would stay after the removal of its slot, while others get its share of the limits. */
function isRemovable(slot: SlotBin, { sizer, view, outgoing, change, minSlots }: Draft): boolean {
  // No larger node waits for its vCPUs, so such a node may wait for its tasks by itself.
  if (areNodesAlike(view)) return true;
  if (hasImmovableTasks(slot)) return false;
  if (!slot.hasNode) return true;
  // A removed node of a service stands in for a slot that does not serve. Further exchanges would collect such nodes.
  const hasStandIn = !runsOnlyTasks(view.spec) && outgoing.some(({ running }) => running === 0);
  if (hasStandIn && change.kept.size <= minSlots) return false;
  // A node can claim a task at any time, so only a survey from after it was closed shows all of them.
  return view.demandSeenMs - (sizer.closedSince.get(slot.slot) ?? NEVER) >= CLOSING_MS;
}

/** Keeps the times of the slots that were listed before, and starts those of the others. */
export const since = (
  before: ReadonlyMap<number, MonoMs>,
  slots: readonly SlotBin[],
  nowMs: MonoMs,
): Map<number, MonoMs> => new Map(slots.map(({ slot }) => [slot, before.get(slot) ?? nowMs]));

/**
 * A target above the number of tasks that a node runs at once asks for a backlog. The tasks in it get no nodes of their
 * own, unless no present node could ever hold them.
 */
function withoutBacklog(items: readonly Item[], running: number, share: number, slots: readonly SlotBin[]): Item[] {
  const count = Math.max(0, Math.ceil(share * (items.length + running)) - running);
  const wanted = items.slice(0, count);
  const needsOwnNode = (item: Item): boolean =>
    fitsNoSlot(item, slots) && !wanted.some(({ need }) => fits(item.need, need));
  const unfit = items.slice(count).find(needsOwnNode);
  return unfit === undefined ? wanted : [...wanted, unfit];
}
