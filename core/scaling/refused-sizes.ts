/**
 * Remembers the sizes that EC2 has refused, so that the sizer plans around them. A slot record says that all launches
 * for its slot have failed (slots/refusal.ts). The size record keeps that fact after the slot is gone, for every later
 * deciding node, for the reconciler, and for `synkti status`.
 */

import type { LaunchRefusal } from '../cloud/calls.ts';
import { type InstanceSize, isKnown } from '../hardware/instance-sizes.ts';
import { unmetRequest } from '../hardware/resources.ts';
import { isSameSize, MAX_PRICE, mayStandIn, type NodeSize } from '../sizes/node-sizes.ts';
import { isSpotQuota } from '../slots/refusal.ts';
import type { RefusedSize } from '../spec/obstacles.ts';
import { DISTRUST_MS } from '../spec/obstacles.ts';
import type { Spec } from '../spec/spec.ts';
import type { WallMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';
import type { Bin, Packer } from './packing.ts';

/** For this long after a refusal, tasks get other sizes. A higher value notices the end of a shortage later. */
export const AVOID_MS = 5 * MINUTE_MS;
/** Every node reads a changed size record, so a repeated refusal renews its entry only this often. */
const RENEW_MS = MINUTE_MS;

/** Adds new refusals to the known ones, and forgets those that no longer matter. */
export function mergeRefusals(
  known: readonly RefusedSize[],
  latest: readonly RefusedSize[],
  wallMs: WallMs,
): RefusedSize[] {
  const merged = known.filter(({ atMs }) => wallMs - atMs < DISTRUST_MS);
  for (const refusal of latest) {
    const index = merged.findIndex(({ size }) => isSameSize(size, refusal.size));
    const before = merged[index];
    if (before === undefined) merged.push(refusal);
    else if (refusal.atMs - before.atMs >= RENEW_MS) merged[index] = { ...refusal, sinceMs: before.sinceMs };
  }
  return merged;
}

/** EC2 has one quota for the standard families, and others for families with GPUs, which differ by their model. */
const memoryPerGpu = ({ gpus, gpuMemoryMiB }: InstanceSize): number => (gpus === 0 ? 0 : gpuMemoryMiB / gpus);

/**
 * Returns a refusal of the given time span that rules a size out. A shortage concerns the sizes that the launch asked
 * for. A quota that does not allow some vCPUs does not allow more, and rules of an account, such as the Free plan, tend to
 * forbid the large types too. The cause can also be a request, such as a disk beyond the quota for volumes, so a refusal
 * must not keep tasks from a node with less disk, or with other GPU models.
 */
export function findRefusal(
  { refusedSizes = [], scaling }: Pick<Spec, 'refusedSizes' | 'scaling'>,
  size: InstanceSize,
  withinMs: number,
  wallMs: number,
): RefusedSize | undefined {
  const rulesOut = ({ kind, size: refused }: RefusedSize): boolean =>
    kind === 'capacity'
      ? mayStandIn(size, refused, scaling)
      : size.vCpus >= refused.vCpus &&
        memoryPerGpu(size) === memoryPerGpu(refused) &&
        isKnown(size) === isKnown(refused) &&
        unmetRequest(refused, size) === null;
  return refusedSizes.findLast((refusal) => wallMs - refusal.atMs < withinMs && rulesOut(refusal));
}

/**
 * Until a launch has asked for both capacity types, its refusal has only one cause. This adds the other one, if an earlier
 * launch has had the same answer, and if the other cause applies to this size too.
 */
export function withKnownMix(
  spec: Pick<Spec, 'refusedSizes' | 'scaling'>,
  size: InstanceSize | null,
  refusal: LaunchRefusal,
  wallMs: number,
): LaunchRefusal {
  if (size === null || refusal.sized?.onDemand !== undefined) return refusal;
  const kind = refusal.kind === 'quota' ? 'capacity' : 'quota';
  const refusedSizes = (spec.refusedSizes ?? []).flatMap((known): RefusedSize[] => {
    if (known.mixed === undefined || !Object.values(known.mixed).includes(refusal.code)) return [];
    // If Spot now lacks capacity, its quota has been raised.
    const isOutdated = refusal.isSpotOnly === true && isSpotQuota({ kind: 'quota', code: known.mixed.quota });
    return isOutdated ? [] : [{ ...known, kind }];
  });
  const mixed = findRefusal({ ...spec, refusedSizes }, size, DISTRUST_MS, wallMs)?.mixed;
  return mixed === undefined ? refusal : { ...refusal, mixed };
}

/** Without the fallback, a launch asks only for Spot, so its refusal says nothing about the On-Demand node for a deadline. */
export function withoutSpotRefusals(spec: Spec): Spec {
  if (spec.launch.onDemandAfter !== null || spec.refusedSizes === undefined) return spec;
  const isForSpot = (refusal: RefusedSize): boolean =>
    refusal.mixed === undefined && (refusal.kind === 'capacity' || isSpotQuota(refusal));
  return { ...spec, refusedSizes: spec.refusedSizes.filter((refusal) => !isForSpot(refusal)) };
}

/** Returns a packer that plans no node of a size that EC2 has refused within the given time. */
export function avoidingRefused(
  packer: Packer,
  spec: Pick<Spec, 'refusedSizes' | 'scaling'>,
  withinMs: number,
  wallMs: WallMs,
): Packer {
  if (!spec.refusedSizes?.some(({ atMs }) => wallMs - atMs < withinMs)) return packer;
  const refusals = new Map<NodeSize, RefusedSize | undefined>();
  const refusalOf = (size: NodeSize): RefusedSize | undefined => {
    if (!refusals.has(size)) refusals.set(size, findRefusal(spec, size.instance, withinMs, wallMs));
    return refusals.get(size);
  };
  return packer.restrictedTo(({ size, items }: Bin): boolean => {
    if (refusalOf(size) !== undefined) return false;
    // A shortage never puts tasks without GPUs on a GPU node, which would use up a scarce quota. A much more expensive
    // size is allowed only once the shortage has lasted, so that a brief one does not multiply the bill.
    const forFirst = packer.sizeFor(items.slice(0, 1));
    if (size.instance.gpus > 0 && forFirst?.instance.gpus === 0 && refusalOf(forFirst) !== undefined) return false;
    const forAll = packer.sizeFor(items) ?? size;
    const { sinceMs = -AVOID_MS } = refusalOf(forAll) ?? {};
    return size.price <= MAX_PRICE * forAll.price || wallMs - sinceMs >= AVOID_MS;
  });
}
