/**
 * Groups the instance types of a cluster that scales with its tasks into sizes, and selects the types of a slot. A slot
 * has a size, not a type, so that EC2 still has several pools to choose from.
 *
 * The catalog lists plain sizes. A slot whose tasks reserve disk, name GPU models, or require On-Demand gets a variant
 * of one, with these requests. Each variant exists only once, so that sizes can be compared by identity.
 */
import { gpuModelOf, gpuModelsOf } from '../hardware/gpu-models.ts';
import { estimatedPrice, type InstanceSize, instanceSize, isKnown, unknownSize } from '../hardware/instance-sizes.ts';
import { fits, type Requests, type Resources, unmetRequest } from '../hardware/resources.ts';
import { allowedOnDemandSlots } from '../spec/on-demand.ts';
import type { Spec, TasksWorkload } from '../spec/spec.ts';
import { sumOf } from '../sum.ts';
import { devicesOf, holds, type LaunchedNode, type Offer, offerOf } from './fit.ts';
import { needsGpu } from './gpus.ts';

export interface NodeSize {
  readonly instance: InstanceSize;
  /** What a node of this size offers to tasks. */
  readonly capacity: Offer;
  /** A real node has a little more memory for tasks than it is certain to have, but always less than this. */
  readonly memoryBoundMiB: number;
  readonly price: number;
  /** The size without requests. Only a variant has this. */
  readonly plain?: NodeSize;
}

export interface Catalog {
  /** The distinct sizes, from the cheapest to the most expensive. There is at least one. */
  readonly sizes: readonly NodeSize[];
  readonly byType: ReadonlyMap<string, NodeSize>;
  /** True if nodes differ in their vCPUs, their number of GPUs, or their disk, or if some are On-Demand for a task. */
  readonly isMixed: boolean;
  /** The most disk that the tasks of one node may reserve together. */
  readonly maxDiskGiB: number;
  /** The most vCPUs that the limit of the cluster leaves to one node. */
  readonly maxVCpus: number;
  /** The slots below this number may be On-Demand for a task. */
  readonly onDemandSlots: number;
  /** The GPU models of the types of each plain size. */
  readonly gpuModels: ReadonlyMap<NodeSize, readonly string[]>;
}

/** The first request of a launch has the types that cost at most this multiple of the cheapest one. */
const SIMILAR_PRICE = 1.15;
/** The first request has at least this many types, because with fewer there is often no spot capacity. */
const ENOUGH_TYPES = 3;
/** A slot never gets a type that costs more than this multiple of its size, which limits what a shortage can cost. */
export const MAX_PRICE = 3;
/**
 * A node is given up if its tasks need at most this share of its price elsewhere. A smaller saving would not pay for
 * the boot and the restore that a move costs.
 */
export const WORTH_MOVING = 0.75;

/** An hour of one GiB of gp3. Volumes get no Spot discount, so this is three times their price. */
export const DISK_PRICE_PER_GIB = (3 * 0.08) / 730;

type SizesSpec = Pick<Spec, 'scaling' | 'workloads' | 'slotSizes'> & {
  readonly launch: Pick<Spec['launch'], 'pools' | 'maxTaskDiskGiB'> &
    Partial<Pick<Spec['launch'], 'onDemandAfter' | 'onDemandBase'>>;
};

/** Returns the tasks workload if the cluster scales with its tasks, or else null. */
export function scaledTasks({ scaling, workloads }: SizesSpec): TasksWorkload | null {
  const hasTarget = scaling?.targets.some(({ metric }) => metric === 'tasks') ?? false;
  return (hasTarget ? workloads.find((workload) => workload.kind === 'tasks') : undefined) ?? null;
}

const catalogs = new WeakMap<SizesSpec, Catalog | null>();

/** Returns null if the cluster does not scale with its tasks, or if all of its nodes must count as alike. */
export function catalogOf(spec: SizesSpec): Catalog | null {
  if (!catalogs.has(spec)) catalogs.set(spec, buildCatalog(spec));
  return catalogs.get(spec) ?? null;
}

function buildCatalog(spec: SizesSpec): Catalog | null {
  if (scaledTasks(spec) === null) return null;
  const sizes: NodeSize[] = [];
  const byType = new Map<string, NodeSize>();
  const gpuModels = new Map<NodeSize, string[]>();
  const types = [...new Set(spec.launch.pools.map(({ instanceType }) => instanceType))];
  for (const instanceType of types) {
    const instance = instanceSize(instanceType) ?? unknownSize(instanceType);
    const listed = sizes.find((size) => isSameSize(size.instance, instance));
    const size = listed ?? nodeSize(instance, spec, gpuModelsOf(types));
    if (listed === undefined) sizes.push(size);
    byType.set(instanceType, size);
  }
  for (const size of sizes) gpuModels.set(size, gpuModelsOf(types.filter((type) => byType.get(type) === size)));
  sizes.sort((a, b) => a.price - b.price);
  const known = sizes.filter(({ instance }) => isKnown(instance));
  const kinds = (some: readonly NodeSize[], kindOf: (size: InstanceSize) => unknown): number =>
    new Set(some.map(({ instance }) => kindOf(instance))).size;
  const isMixed = kinds(known, ({ gpus }) => gpus) > 1 || kinds(sizes, ({ vCpus }) => vCpus) > 1;
  // Types whose names have the same size are meant to replace each other, even if some of them are unknown.
  if (known.length === 0 || (known.length < sizes.length && !isMixed)) return null;
  const { maxTaskDiskGiB: maxDiskGiB = 0 } = spec.launch;
  const { min = 0, totalVCpuMax: vCpus = Number.POSITIVE_INFINITY } = spec.scaling ?? {};
  const maxVCpus = mostVCpusOfNode({ sizes }, { min, vCpus });
  // Nodes that count as alike are never exchanged for cheaper ones, so the minimum would keep a large volume forever.
  const hasRequests = maxDiskGiB > 0 || Object.values(spec.slotSizes ?? {}).some(({ onDemand }) => onDemand);
  const onDemandSlots = allowedOnDemandSlots(spec);
  return { sizes, byType, isMixed: isMixed || hasRequests, maxDiskGiB, maxVCpus, onDemandSlots, gpuModels };
}

/** A type of unknown size ranks behind all others. Only its name limits what it may hold. */
const UNKNOWN_PRICE = 1_000;

/** @param allModels the GPU models of the cluster, any of which a launch without requests may get */
function nodeSize(instance: InstanceSize, { workloads }: SizesSpec, allModels: readonly string[] = []): NodeSize {
  const price = estimatedPrice(instance);
  const memoryBoundMiB = workloads.find(({ kind }) => kind === 'tasks')?.memoryMiB ?? instance.memoryMiB;
  if (isKnown(instance)) {
    const gpuModels = instance.gpus > 0 && allModels.length > 0 ? allModels : undefined;
    return { instance, capacity: offerOf({ ...instance, gpuModels }, workloads), memoryBoundMiB, price };
  }
  const unlimited = { ...instance, memoryMiB: Number.POSITIVE_INFINITY, gpus: Number.POSITIVE_INFINITY };
  return { instance, capacity: offerOf(unlimited, workloads), memoryBoundMiB, price: UNKNOWN_PRICE + price };
}

/** The catalog of a cluster whose sizes are unknown. All nodes are assumed to have this capacity. */
export function uniformCatalog(offer: Offer): Catalog {
  const instance = { vCpus: 0, memoryMiB: offer.memoryMiB, gpus: 0, gpuMemoryMiB: 0 };
  const capacity = { devices: devicesOf(offer), ...offer, onDemand: undefined };
  return {
    sizes: [{ instance, capacity, memoryBoundMiB: offer.memoryMiB, price: 1 }],
    byType: new Map(),
    isMixed: false,
    maxDiskGiB: 0,
    maxVCpus: Number.POSITIVE_INFINITY,
    onDemandSlots: 0,
    gpuModels: new Map(),
  };
}

export const plainSize = (size: NodeSize): NodeSize => size.plain ?? size;

export const withoutRequests = ({ diskGiB, gpuModels, onDemand, ...plain }: InstanceSize): InstanceSize => plain;

const variants = new WeakMap<NodeSize, Map<string, NodeSize>>();

/** @param heldModel the model of a running node. It is no request, because the node's successor may have another. */
function variantOf(plain: NodeSize, { diskGiB = 0, gpuModels, onDemand }: Requests, heldModel?: string): NodeSize {
  if (diskGiB === 0 && !gpuModels && !onDemand && heldModel === undefined) return plain;
  const known = variants.get(plain) ?? new Map<string, NodeSize>();
  variants.set(plain, known);
  const key = `${diskGiB} ${gpuModels} ${onDemand} ${heldModel}`;
  const requests = { ...(diskGiB > 0 && { diskGiB }), ...(gpuModels && { gpuModels }), ...(onDemand && { onDemand }) };
  const variant = known.get(key) ?? {
    instance: { ...plain.instance, ...requests },
    capacity: { ...plain.capacity, ...requests, ...(heldModel !== undefined && { gpuModels: [heldModel] }) },
    memoryBoundMiB: plain.memoryBoundMiB,
    price: plain.price + DISK_PRICE_PER_GIB * diskGiB,
    plain,
  };
  known.set(key, variant);
  return variant;
}

/** Returns the same size, with or without the request for On-Demand capacity. */
export const withOnDemand = (size: NodeSize, isRequested: boolean): NodeSize =>
  isRequested === (size.instance.onDemand === true)
    ? size
    : variantOf(plainSize(size), { ...size.instance, onDemand: isRequested || undefined });

/**
 * Returns the variant of a size that meets the requests of all these tasks at once, or null if no launch may have it. The
 * limit for the disk applies to their sum, so that no submitter can raise the bill by asking many times.
 */
export function sizeMeeting(catalog: Catalog, size: NodeSize, needs: readonly Requests[]): NodeSize | null {
  const plain = plainSize(size);
  const sumGiB = sumOf(needs, (need) => need.diskGiB ?? 0);
  const diskGiB = Math.max(0, sumGiB - (plain.capacity.diskGiB ?? 0));
  const onDemand = needs.some((need) => need.onDemand) || undefined;
  if (diskGiB > catalog.maxDiskGiB || (onDemand && catalog.onDemandSlots === 0)) return null;
  if (needs.every(({ gpuModels }) => unmetRequest({ gpuModels }, plain.capacity) === null)) {
    return variantOf(plain, { diskGiB, onDemand });
  }
  const isAccepted = (model: string): boolean => needs.every(({ gpuModels }) => gpuModels?.includes(model) !== false);
  if (!catalog.gpuModels.get(plain)?.some(isAccepted)) return null;
  // The models of other sizes are listed too, so that the launch can fall back to their types.
  const gpuModels = [...new Set([...catalog.gpuModels.values()].flat())].filter(isAccepted).sort();
  return variantOf(plain, { diskGiB, gpuModels, onDemand });
}

/** True for the sizes that tasks without GPUs get if one of them will do. One that can never be launched will not. */
export const sparesGpus = ({ maxVCpus }: Catalog, { instance }: NodeSize): boolean =>
  instance.gpus === 0 && isKnown(instance) && instance.vCpus <= maxVCpus;

/**
 * Returns the sizes that a new node for this task may have, the cheapest first. A type of unknown size may not hold it
 * after all, and a GPU node uses up a scarce quota, so each is only for the tasks that no other size holds.
 */
export function sizesHolding(catalog: Catalog, need: Resources): readonly NodeSize[] {
  const sizes = catalog.sizes
    .flatMap((size) => sizeMeeting(catalog, size, [need]) ?? [])
    .filter(({ capacity }) => holds(capacity, need));
  const withoutGpus = needsGpu(need) ? [] : sizes.filter((size) => sparesGpus(catalog, size));
  const known = sizes.filter(({ instance }) => isKnown(instance));
  return [withoutGpus, known].find((some) => some.length > 0) ?? sizes;
}

export const isSameSize = (a: InstanceSize, b: InstanceSize): boolean => isAtLeast(a, b) && isAtLeast(b, a);

const isAtLeast = (size: InstanceSize, least: InstanceSize): boolean =>
  least.vCpus <= size.vCpus && fits(least, size) && isKnown(size) === isKnown(least);

/** True if the launch for a slot of the wanted size asks for this size too. Every type can get any disk. */
export const mayStandIn = (size: InstanceSize, wanted: InstanceSize, scaling: SizesSpec['scaling']): boolean =>
  isAtLeast(size, { ...wanted, diskGiB: 0 }) &&
  // Otherwise EC2 could answer the launch for a task without GPUs with a GPU node.
  (size.gpus === 0 || wanted.gpus > 0) &&
  // The limit counts the slot's size, so its node must have no further vCPUs.
  (scaling?.totalVCpuMax === undefined || size.vCpus === wanted.vCpus) &&
  estimatedPrice(size) <= MAX_PRICE * estimatedPrice(wanted);

/**
 * Returns the price that giving up a node would save. EC2 launches a larger type if the requested size has no capacity, and
 * asking for that size again would only exchange the node for another large one. A GPU node is never such a stand-in for
 * a size without GPUs, so it counts in full. It would otherwise stay for tasks that need no GPU.
 */
export const effectivePrice = (held: NodeSize, requested: NodeSize): number =>
  held.instance.gpus > 0 && requested.instance.gpus === 0 ? held.price : Math.min(held.price, requested.price);

export const cheapestSize = ({ sizes }: Catalog): NodeSize => sizes[0] as NodeSize;

/** Returns the size of a running node, also if a deployment has removed its type. It is absent if it is unknown. */
export function sizeOfNode(
  { byType }: Catalog,
  spec: SizesSpec,
  { instanceType, diskGiB }: LaunchedNode,
): NodeSize | undefined {
  const listed = byType.get(instanceType);
  const instance = listed === undefined && byType.size > 0 ? instanceSize(instanceType) : null;
  const plain = instance === null ? listed : nodeSize(instance, spec);
  return plain && variantOf(plain, { diskGiB }, gpuModelOf(instanceType));
}

export const fewestVCpus = ({ sizes }: Pick<Catalog, 'sizes'>): number =>
  Math.min(...sizes.map(({ instance }) => instance.vCpus));

/** Returns the vCPUs that the limit leaves to one node, if the other nodes of the minimum are as small as possible. */
export const mostVCpusOfNode = (
  catalog: Pick<Catalog, 'sizes'>,
  { min, vCpus }: { min: number; vCpus: number },
): number => vCpus - fewestVCpus(catalog) * Math.max(0, min - 1);

/** Returns the size of a slot's next node. A deployment may have removed the recorded one, so the next best is used. */
export function sizeOfSlot(catalog: Catalog, { slotSizes }: Pick<Spec, 'slotSizes'>, slot: number): NodeSize {
  const recorded = slotSizes?.[slot];
  if (recorded === undefined) return cheapestSize(catalog);
  const least = withoutRequests(recorded);
  const sizes = catalog.sizes.filter(({ instance }) => isAtLeast(instance, least));
  // The record may be older than the deployment, and only the deployment may raise the bill.
  const diskGiB = Math.min(recorded.diskGiB ?? 0, catalog.maxDiskGiB);
  const onDemand = slot < catalog.onDemandSlots ? recorded.onDemand : undefined;
  for (const size of sizes) {
    const variant = sizeMeeting(catalog, size, [{ diskGiB, gpuModels: recorded.gpuModels, onDemand }]);
    if (variant !== null) return variant;
  }
  return variantOf(sizes[0] ?? (catalog.sizes.at(-1) as NodeSize), { diskGiB, onDemand });
}

/**
 * Returns the instance types of a slot's launch requests: first those that cost least, and then all that it may use.
 * Returns null if the slot may use every type of the cluster.
 */
export function typesOfSlot(spec: SizesSpec, slot: number): readonly (readonly string[])[] | null {
  const catalog = catalogOf(spec);
  if (catalog === null) return null;
  const requested = sizeOfSlot(catalog, spec, slot);
  const { gpuModels } = requested.instance;
  if (catalog.sizes.length === 1 && gpuModels === undefined) return null;
  const wanted = plainSize(requested);
  const allowed = [...catalog.byType]
    .filter(([type]) => gpuModels?.includes(gpuModelOf(type) ?? '') !== false)
    .filter(([, { instance }]) =>
      catalog.isMixed ? mayStandIn(instance, wanted.instance, spec.scaling) : isAtLeast(instance, wanted.instance),
    )
    .sort(([, a], [, b]) => a.price - b.price);
  const upTo = (price: number): string[] => allowed.flatMap(([type, size]) => (size.price <= price ? type : [])).sort();
  const all = upTo(Number.POSITIVE_INFINITY);
  if (!catalog.isMixed) return all.length === catalog.byType.size ? null : [all];
  const enoughPrice = allowed[Math.min(ENOUGH_TYPES, allowed.length) - 1]?.[1].price ?? 0;
  const preferred = upTo(Math.max(SIMILAR_PRICE * wanted.price, enoughPrice));
  return preferred.length < all.length ? [preferred, all] : [preferred];
}

/** True if a node costs much more than its slot's size, and the slot's first launch request could not get such a node again. */
export function isLargerThanAsked(spec: SizesSpec, slot: number, { instanceType, diskGiB = 0 }: LaunchedNode): boolean {
  const catalog = catalogOf(spec);
  const size = catalog?.byType.get(instanceType);
  if (catalog?.isMixed !== true || size === undefined) return false;
  const { instance, price } = sizeOfSlot(catalog, spec, slot);
  const isAsked = typesOfSlot(spec, slot)?.[0]?.includes(instanceType) !== false && diskGiB <= (instance.diskGiB ?? 0);
  return !isAsked && price <= WORTH_MOVING * variantOf(size, { diskGiB }).price;
}
