/** How many slots may have an additional node at once, in an update and in a return to spot. */
import { catalogOf, sizeOfSlot } from '../sizes/node-sizes.js';
import { type Spec, slotsOf } from '../spec/spec.js';

/**
 * Returns `maxSurgePercent` of the slots, rounded up. Every replacement may exceed the limits of the cluster by one
 * node, because a cluster at its limit could otherwise never change. A larger batch must fit within them.
 */
export function surgeOf(spec: Spec): number {
  const { deployment, desired, scaling } = spec;
  if (deployment?.maxSurgePercent === undefined) return 1;
  const share = Math.ceil((desired * deployment.maxSurgePercent) / 100);
  const freeNodes = scaling === undefined ? share : scaling.max - desired;
  return Math.max(1, Math.min(share, freeNodes, nodesWithinVCpus(spec)));
}

/** Any slots can be in a batch, so the largest ones must fit. */
function nodesWithinVCpus(spec: Spec): number {
  const limit = spec.scaling?.totalVCpuMax;
  if (limit === undefined) return Number.POSITIVE_INFINITY;
  const catalog = catalogOf(spec);
  if (catalog === null) return 0;
  const vCpus = [...slotsOf(spec)].map((slot) => sizeOfSlot(catalog, spec, slot).instance.vCpus).sort((a, b) => b - a);
  let free = limit - vCpus.reduce((sum, count) => sum + count, 0);
  return vCpus.filter((count) => {
    free -= count;
    return free >= 0;
  }).length;
}
