/**
 * A node is oversized if a node of about half its price would hold all of its tasks. It then takes no task that cannot
 * move and may be long, because it would have to stay for that task, however little else it has to do. The workers
 * (tasks/worker/queue/oversized.ts) and the sizer apply the same test, so that a task that one holds back gets a node from
 * the other. A node with GPUs is always oversized for such a task if one without GPUs would do, because its own
 * tasks may end much sooner. Where no smaller node can be had, the sizer exempts the slot.
 */
import type { Resources } from '../hardware/resources.ts';
import { holds, type LaunchedNode, type Offer, without } from '../sizes/fit.ts';
import { type Catalog, catalogOf, effectivePrice, sizeOfNode, sizeOfSlot } from '../sizes/node-sizes.ts';
import type { Spec } from '../spec/spec.ts';

/** The next smaller size of a family costs half as much, and a little more in a family with more memory. */
const ABOUT_HALF = 0.6;

/** Returns the capacities of the sizes that cost about half of this price, or less. A launch can ask for each model of a size, and for On-Demand. */
export const smallerSizes = ({ sizes, gpuModels }: Catalog, price: number): Offer[] =>
  sizes
    .filter((size) => size.price <= ABOUT_HALF * price)
    .flatMap((size) => {
      const models = gpuModels.get(size) ?? [];
      const capacity: Offer = { ...size.capacity, onDemand: true };
      return models.length === 0 ? capacity : models.map((model) => ({ ...capacity, gpuModels: [model] }));
    });

/** The same for a running node. If EC2 chose a larger type than its slot asked for, the slot's size counts. */
export function smallerThanNode(catalog: Catalog, spec: Spec, slot: number, node: LaunchedNode): Offer[] {
  const requested = sizeOfSlot(catalog, spec, slot);
  return smallerSizes(catalog, effectivePrice(sizeOfNode(catalog, spec, node) ?? requested, requested));
}

/** Returns the capacity of another node if that node costs about half as much as this one, or less. */
export function capacityIfSmaller(spec: Spec, ownType: string, otherType: string): Offer | undefined {
  const catalog = catalogOf(spec);
  if (catalog?.isMixed !== true) return undefined;
  const [own, other] = [ownType, otherType].map((instanceType) => sizeOfNode(catalog, spec, { instanceType }));
  return own && other && other.price <= ABOUT_HALF * own.price ? other.capacity : undefined;
}

/** Checks whether one of these capacities holds all of the tasks at once. */
export const fitInOne = (capacities: readonly Offer[], needs: readonly Resources[]): boolean =>
  capacities.some((capacity) => {
    let free = capacity;
    return needs.every((need) => {
      const fits = holds(free, need);
      free = without(free, need);
      return fits;
    });
  });
