/**
 * Groups the instance types of a cluster that scales with its tasks into sizes, and selects the types of a slot. A slot
 * has a size, not a type, so that EC2 still has several pools to choose from.
 */
import { fits, type Resources } from '../resources.js';
import type { Spec, TasksWorkload } from '../spec/spec.js';
import { estimatedPrice, type InstanceSize, instanceSize, taskCapacity } from './instance-sizes.js';

export interface NodeSize {
  readonly instance: InstanceSize;
  /** What a node of this size offers to tasks. */
  readonly capacity: Resources;
  readonly price: number;
}

export interface Catalog {
  /** The distinct sizes, from the cheapest to the most expensive. There is at least one. */
  readonly sizes: readonly NodeSize[];
  readonly byType: ReadonlyMap<string, NodeSize>;
  /** True if the sizes differ in more than their memory. */
  readonly isMixed: boolean;
}

/** The first request of a launch has the types that cost at most this multiple of the cheapest one. */
const SIMILAR_PRICE = 1.15;
/** With fewer types than this, there is often no spot capacity. */
const ENOUGH_TYPES = 3;
/** A slot never gets a type that costs more than this multiple of its size. */
const MAX_PRICE = 3;

type SizesSpec = Pick<Spec, 'scaling' | 'workloads' | 'slotSizes'> & { readonly launch: Pick<Spec['launch'], 'pools'> };

/** Returns the tasks workload if the cluster scales with its tasks, or else null. */
export function scaledTasks({ scaling, workloads }: SizesSpec): TasksWorkload | null {
  const hasTarget = scaling?.targets.some(({ metric }) => metric === 'tasks') ?? false;
  return (hasTarget ? workloads.find((workload) => workload.kind === 'tasks') : undefined) ?? null;
}

const catalogs = new WeakMap<SizesSpec, Catalog | null>();

/** Returns null if the cluster does not scale with its tasks, or if the size of one of its types is unknown. */
export function catalogOf(spec: SizesSpec): Catalog | null {
  if (!catalogs.has(spec)) catalogs.set(spec, buildCatalog(spec));
  return catalogs.get(spec) ?? null;
}

function buildCatalog(spec: SizesSpec): Catalog | null {
  const tasks = scaledTasks(spec);
  if (tasks === null) return null;
  const services = spec.workloads.filter(({ kind }) => kind !== 'tasks');
  const servicesMiB = services.reduce((sum, { memoryMiB }) => sum + (memoryMiB ?? 0), 0);
  const sizes: NodeSize[] = [];
  const byType = new Map<string, NodeSize>();
  for (const { instanceType } of spec.launch.pools) {
    const instance = instanceSize(instanceType);
    if (instance === null) return null;
    const offered = taskCapacity(instance);
    const memoryMiB = tasks.memoryMiB ?? Math.max(0, offered.memoryMiB - servicesMiB);
    const capacity = { ...offered, memoryMiB, gpuMemoryMiB: tasks.gpuMemoryMiB };
    const known = sizes.find((size) => isSameSize(size.instance, instance));
    const size = known ?? { instance, capacity, price: estimatedPrice(instance) };
    if (known === undefined) sizes.push(size);
    byType.set(instanceType, size);
  }
  sizes.sort((a, b) => a.price - b.price);
  const isMixed = new Set(sizes.map(({ instance }) => `${instance.vCpus} ${instance.gpus}`)).size > 1;
  return sizes.length === 0 ? null : { sizes, byType, isMixed };
}

/** The catalog of a cluster whose sizes are unknown. All nodes are assumed to have this capacity. */
export function uniformCatalog(capacity: Resources): Catalog {
  const instance = { vCpus: 0, memoryMiB: capacity.memoryMiB, gpus: 0, gpuMemoryMiB: 0 };
  return { sizes: [{ instance, capacity, price: 1 }], byType: new Map(), isMixed: false };
}

const isSameSize = (a: InstanceSize, b: InstanceSize): boolean => isAtLeast(a, b) && isAtLeast(b, a);

const isAtLeast = (size: InstanceSize, least: InstanceSize): boolean => least.vCpus <= size.vCpus && fits(least, size);

export const cheapestSize = ({ sizes }: Catalog): NodeSize => sizes[0] as NodeSize;

/** Returns the size of a slot's next node. A deployment may have removed the recorded one, so the next best is used. */
export function sizeOfSlot(catalog: Catalog, { slotSizes }: Pick<Spec, 'slotSizes'>, slot: number): NodeSize {
  const recorded = slotSizes?.[slot];
  if (recorded === undefined) return cheapestSize(catalog);
  return catalog.sizes.find(({ instance }) => isAtLeast(instance, recorded)) ?? (catalog.sizes.at(-1) as NodeSize);
}

/**
 * Returns the instance types of a slot's launch requests: first those that cost least, and then all that it may use.
 * Returns null if the slot may use every type of the cluster.
 */
export function typesOfSlot(spec: SizesSpec, slot: number): readonly (readonly string[])[] | null {
  const catalog = catalogOf(spec);
  if (catalog === null || catalog.sizes.length === 1) return null;
  const wanted = sizeOfSlot(catalog, spec, slot);
  // The limit counts the slot's size, so its node must have no further vCPUs.
  const maxVCpus = spec.scaling?.totalVCpuMax === undefined ? Number.POSITIVE_INFINITY : wanted.instance.vCpus;
  const allowed = [...catalog.byType]
    .filter(([, { instance }]) => isAtLeast(instance, wanted.instance) && instance.vCpus <= maxVCpus)
    .sort(([, a], [, b]) => a.price - b.price);
  const upTo = (price: number): string[] => allowed.flatMap(([type, size]) => (size.price <= price ? type : [])).sort();
  const all = upTo(Number.POSITIVE_INFINITY);
  if (!catalog.isMixed) return all.length === catalog.byType.size ? null : [all];
  const enoughPrice = allowed[Math.min(ENOUGH_TYPES, allowed.length) - 1]?.[1].price ?? 0;
  const preferred = upTo(Math.min(MAX_PRICE * wanted.price, Math.max(SIMILAR_PRICE * wanted.price, enoughPrice)));
  const affordable = upTo(MAX_PRICE * wanted.price);
  return preferred.length < affordable.length ? [preferred, affordable] : [preferred];
}
