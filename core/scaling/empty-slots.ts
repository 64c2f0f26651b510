/** Tells the sizer how the launches for its empty slots fare, from their slot records. */
import type { SlotRecord } from '../cloud/calls.ts';
import { type Catalog, catalogOf, cheapestSize, isSameSize, sizeOfSlot } from '../sizes/node-sizes.ts';
import { BOOT_FAILURE, finalRefusal } from '../slots/refusal.ts';
import type { RefusedSize } from '../spec/obstacles.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import type { LiveNode } from './layout.ts';
import { findRefusal, mergeRefusals } from './refused-sizes.ts';
import { withSlots } from './size.ts';

export interface EmptySlots {
  readonly wallMs: WallMs;
  /** The records of slots that have no node, or whose node launches its replacement, as far as they have been read. */
  readonly records: ReadonlyMap<number, SlotRecord>;
  /** The slots with a node that is unhealthy. */
  readonly sick?: ReadonlySet<number>;
  /** The slots that are known to have no node on its way. Giving them up ends nothing. */
  readonly vacant: ReadonlySet<number>;
  /** The slots whose nodes keep failing to boot. Their sizes count as refused. */
  readonly unbootable?: ReadonlySet<number>;
}

/** True if the record names a node that may still be booting. */
export const hasRecentLaunch = (record: SlotRecord | null | undefined, { policy }: Spec, wallMs: WallMs): boolean =>
  record?.launched !== undefined && wallMs - record.launched.atMs < policy.bootTimeoutMs;

/**
 * Returns the spec without the empty slots that only keep asking for a refused size. They can stay empty for good, so no
 * update, scale-in, or other voluntary disruption waits for them. Services need every slot of the cheapest size.
 */
export function withAwaitedSlots(spec: Spec, hasNode: (slot: number) => boolean): Spec {
  const catalog = spec.refusedSizes === undefined ? null : catalogOf(spec);
  if (catalog === null) return spec;
  const hasServices = spec.workloads.some(({ kind }) => kind !== 'tasks');
  const isAwaited = (slot: number): boolean => {
    const size = sizeOfSlot(catalog, spec, slot);
    if (hasNode(slot) || (hasServices && size === cheapestSize(catalog))) return true;
    // The sizer deletes old entries, so their age does not matter here.
    return findRefusal(spec, size.instance, Number.POSITIVE_INFINITY, 0) === undefined;
  };
  return { ...spec, ...withSlots(new Set([...slotsOf(spec)].filter(isAwaited))) };
}

export interface Refusals {
  /** The spec without the slots that EC2 cannot fill, and with all refused sizes. */
  readonly spec: Spec;
  /** Those slots. The slots that always use on-demand capacity stay in the spec, with the cheapest size. */
  readonly slots: ReadonlySet<number>;
}

export function withoutRefusedSlots(
  spec: Spec,
  catalog: Catalog,
  nodes: readonly LiveNode[],
  { records, unbootable, wallMs }: EmptySlots,
): Refusals {
  const held = new Set(nodes.flatMap(({ slot, isLeaving }) => (isLeaving ? [] : slot)));
  const remaining = new Set(slotsOf(spec));
  const slotSizes = { ...spec.slotSizes };
  const slots = new Set<number>();
  const latest: RefusedSize[] = [];
  for (const [slot, record] of records) {
    const size = sizeOfSlot(catalog, spec, slot);
    // If even the cheapest size does not boot, the size is not the cause.
    const failsToBoot = unbootable?.has(slot) === true && size !== cheapestSize(catalog);
    const bootFailure = failsToBoot ? { ...BOOT_FAILURE, size: size.instance, sinceMs: wallMs, atMs: wallMs } : null;
    const refusal = bootFailure ?? (record.launched === undefined ? finalRefusal(spec, record, wallMs) : null);
    if (refusal === null || !remaining.has(slot) || !isSameSize(refusal.size, size.instance)) continue;
    const isBase = slot < (spec.launch.onDemandBase ?? 0);
    if (held.has(slot)) {
      // Other errors say little about the size: the node itself uses the quota, and a new version may be misconfigured.
      if (refusal.kind === 'capacity' && !isBase) latest.push(refusal);
      continue;
    }
    slots.add(slot);
    delete slotSizes[slot];
    if (!isBase) remaining.delete(slot);
    // Such a slot has not asked for spot capacity, so it must not rule out the size that all others fall back to.
    if (!isBase || size !== cheapestSize(catalog)) latest.push(refusal);
  }
  const refusedSizes = mergeRefusals(spec.refusedSizes ?? [], latest, wallMs);
  return { spec: { ...spec, ...withSlots(remaining), slotSizes, refusedSizes }, slots };
}
