/** How many slots may have an additional node at once, in an update and in a return to spot. */
import { catalogOf, sizeOfSlot } from '../sizes/node-sizes.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import { sum } from '../sum.ts';

/** The most nodes that are down and get replaced at once. EC2 throttles larger bursts of launches. */
export const MAX_TOGETHER = 50;

/** The share of the slots that may lack a serving node, so that a failed version leaves sooner. */
const MAX_UNAVAILABLE = 1 / 4;

const requestedSurge = ({ desired, deployment }: Spec): number =>
  Math.max(1, Math.ceil((desired * (deployment?.maxSurgePercent ?? 0)) / 100));

/** Returns `maxSurgePercent` of the slots, rounded up, as far as the limits allow. It is at least 1. */
export const surgeWithinLimits = (spec: Spec): number =>
  requestedSurge(spec) === 1 ? 1 : withinLimits(spec, requestedSurge(spec));

/** Returns how many nodes of a failed version may drain at once, to make up for the surge that the limits do not allow. */
export const missingSurge = (spec: Spec): number =>
  Math.min(requestedSurge(spec) - surgeWithinLimits(spec), Math.floor(MAX_UNAVAILABLE * spec.desired), MAX_TOGETHER);

/**
 * Returns how many of these additional nodes the cluster may have. Every replacement may exceed its limits by one node,
 * because a cluster at its limit could otherwise never change. A larger batch must fit within them.
 */
export function withinLimits(spec: Spec, requested: number): number {
  const freeNodes = spec.scaling === undefined ? requested : spec.scaling.max - spec.desired;
  return Math.max(1, Math.min(requested, freeNodes, nodesWithinVCpus(spec)));
}

/**
 * Returns how many additional nodes fit within the cluster's limit on vCPUs. Any slots can be in a batch, so the
 * largest ones must fit.
 */
function nodesWithinVCpus(spec: Spec): number {
  const limit = spec.scaling?.totalVCpuMax;
  if (limit === undefined) return Number.POSITIVE_INFINITY;
  const catalog = catalogOf(spec);
  if (catalog === null) return 0;
  const vCpus = [...slotsOf(spec)].map((slot) => sizeOfSlot(catalog, spec, slot).instance.vCpus).sort((a, b) => b - a);
  let free = limit - sum(vCpus);
  return vCpus.filter((count) => {
    free -= count;
    return free >= 0;
  }).length;
}
