/** Turns the sizer's decision into the fields of the size record. */

import type { InstanceSize } from '../hardware/instance-sizes.ts';
import { unmetRequest } from '../hardware/resources.ts';
import { requestsMetBy } from '../sizes/fit.ts';
import { type Catalog, cheapestSize, isSameSize, type NodeSize, sizeOfNode, sizeOfSlot } from '../sizes/node-sizes.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import type { Change } from './change.ts';
import type { Refusals } from './empty-slots.ts';
import type { LiveNode } from './layout.ts';
import type { Bin } from './packing.ts';
import { type SizeLimit, type SizeRecord, withSlots } from './size.ts';
import { findUrgentSlots } from './sizer-on-demand.ts';

const PLAN_FIELDS = [
  'desired',
  'removedSlots',
  'sizes',
  'closedSlots',
  'postponedSlots',
  'waivedSlots',
  'urgentSlots',
  'keptNodes',
  'limitedBy',
  'waivesMinimum',
  'refused',
  'criuFailure',
] as const;

export type SlotPlan = Pick<SizeRecord, (typeof PLAN_FIELDS)[number]>;

interface Cluster {
  readonly catalog: Catalog;
  readonly nodes: readonly LiveNode[];
  readonly spec: Spec;
  readonly slotRange: { readonly min: number };
}

/** Returns the slots that the On-Demand base lacks within the minimum, as far as no node is left in them. */
export function vacantBaseSlots({ spec, nodes, slotRange }: Cluster, used: ReadonlySet<number>): number[] {
  const base = Array.from({ length: spec.launch.onDemandBase ?? 0 }, (_, slot) => slot);
  const lacking = Math.min(base.length, slotRange.min) - base.filter((slot) => used.has(slot)).length;
  const vacant = base.filter((slot) => !used.has(slot) && !nodes.some((node) => node.slot === slot));
  return vacant.slice(0, Math.max(0, lacking));
}

/**
 * Gives the new nodes the lowest free slots. A slot that still has a node is free only if that node has the right size,
 * because the node would stay, and none would be launched.
 */
export function numberSlots(
  change: Change,
  limitedBy: SizeLimit | null,
  cluster: Cluster,
  refusals: Refusals,
): SlotPlan {
  const { kept, closed, added, vacatedSlot } = change;
  const { catalog, nodes, spec } = cluster;
  const sizeBySlot = new Map([...kept].map(({ slot, nextSize }) => [slot, nextSize]));
  const holders = new Map(nodes.map((node) => [node.slot, node]));
  const previous = slotsOf(spec);
  const isFreeFor = (slot: number, size: NodeSize): boolean => {
    const holder = holders.get(slot);
    if (sizeBySlot.has(slot) || slot === vacatedSlot) return false;
    // The launch for a slot that was just removed may be in progress, with the former size.
    if (holder === undefined) return !previous.has(slot) || sizeOfSlot(catalog, spec, slot) === size;
    const held = sizeOfNode(catalog, spec, holder) ?? size;
    // The node would stay in the slot, so the tasks for which the slot is added would never get what they request.
    if (unmetRequest(size.instance, { ...held.capacity, ...requestsMetBy(holder) }) !== null) return false;
    const isAlike = isSameSize(held.instance, { ...size.instance, gpuModels: undefined, onDemand: undefined });
    return catalog.isMixed ? isAlike && !holder.isLeaving : held.price >= size.price;
  };
  // A refused slot that is planned again keeps its number, so that its launch continues with its backoff. So does a
  // slot whose node or launch would otherwise run beside the new one.
  const staying = nodes.flatMap(({ slot, isLeaving }) => (isLeaving ? [] : slot));
  const inUse = [...staying, ...previous].filter((slot) => !sizeBySlot.has(slot));
  const emptySlots = new Map([...kept].flatMap(({ slot, bin, hasNode }) => (hasNode ? [] : [[slot, bin] as const])));
  const assign = (slot: number, bin: Bin): void => {
    sizeBySlot.set(slot, bin.size);
    emptySlots.set(slot, bin);
  };
  const limitOf = ({ instance }: NodeSize): number =>
    instance.onDemand ? catalog.onDemandSlots : Number.POSITIVE_INFINITY;
  const isConfined = ({ size }: Bin): boolean => Number.isFinite(limitOf(size));
  // If only the base may be On-Demand, the nodes that must be get its slots first.
  const unnumbered = added
    .toSorted((a, b) => Number(isConfined(b)) - Number(isConfined(a)))
    .filter((bin) => {
      const { size } = bin;
      const same =
        [...refusals.slots].find((slot) => !sizeBySlot.has(slot) && sizeOfSlot(catalog, spec, slot) === size) ??
        vacantBaseSlots(cluster, new Set(sizeBySlot.keys())).find((slot) => isFreeFor(slot, size)) ??
        inUse.find((slot) => slot < limitOf(size) && isFreeFor(slot, size));
      if (same !== undefined) assign(same, bin);
      return same === undefined;
    });
  for (const bin of unnumbered) {
    let slot = 0;
    while (!isFreeFor(slot, bin.size)) slot++;
    if (slot < limitOf(bin.size)) assign(slot, bin);
  }
  const urgentSlots = findUrgentSlots(emptySlots, change, spec.urgentSlots);
  const { refusedSizes: refused = [] } = refusals.spec;
  const sizes: Record<number, InstanceSize> = {};
  for (const [slot, { instance }] of sizeBySlot) {
    if (!isSameSize(instance, cheapestSize(catalog).instance)) sizes[slot] = instance;
  }
  return {
    ...withSlots(new Set(sizeBySlot.keys())),
    ...(Object.keys(sizes).length > 0 && { sizes }),
    ...(closed.size > 0 && { closedSlots: [...closed].map(({ slot }) => slot).sort((a, b) => a - b) }),
    ...(urgentSlots.length > 0 && { urgentSlots }),
    ...(limitedBy !== null && { limitedBy }),
    ...(limitedBy === 'totalVCpuMax' && { waivesMinimum: true }),
    ...(refused.length > 0 && { refused }),
  };
}

const planText = (plan: SlotPlan): string => JSON.stringify(PLAN_FIELDS.map((field) => plan[field]));

export const isSamePlan = (a: SlotPlan, b: SlotPlan): boolean => planText(a) === planText(b);

/** Returns the fields of a record that a new plan leaves as they are, including those of later releases. */
export function withoutPlan(record: SizeRecord | null): Partial<SizeRecord> {
  const rest = { ...record };
  for (const field of PLAN_FIELDS) delete rest[field];
  return rest;
}
