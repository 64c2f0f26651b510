/**
 * Packs tasks into nodes, largest task first. Workers claim tasks in the same order (tasks/worker/by-size.ts), so the
 * nodes fill as planned without being told to.
 */

import { isKnown } from '../hardware/instance-sizes.ts';
import type { Resources } from '../hardware/resources.ts';
import { holds, type Offer, rarity, shareOf, without } from '../sizes/fit.ts';
import { needsGpu } from '../sizes/gpus.ts';
import {
  type Catalog,
  DISK_PRICE_PER_GIB,
  type NodeSize,
  plainSize,
  sizeMeeting,
  sizesHolding,
  sparesGpus,
} from '../sizes/node-sizes.ts';
import { sumOf } from '../sum.ts';
import type { Need } from './demand.ts';

export interface Item {
  readonly need: Need;
  /** What the task costs at least: its share of the size on which that share is cheapest. */
  readonly value: number;
  readonly isMovable: boolean;
  /** True if a GPU node might have to stay for the task, although a node without GPUs would do: see oversized.ts. */
  readonly avoidsGpus?: boolean;
}

/** A node, and the tasks that run on it or are planned for it. */
export class Bin {
  readonly size: NodeSize;
  readonly items: Item[] = [];
  /** What the node offers without any task. */
  readonly capacity: Offer;
  free: Offer;
  freeSlots: number;
  /** The sum of the values of its tasks. */
  value = 0;
  /** True if the node takes no further task that could block its scale-in: see oversized.ts. */
  isOversized = false;
  /** True if the node takes no task that avoids GPUs. */
  isForGpuTasks = false;
  /** True if the node has yet to be launched for tasks that require On-Demand. Other tasks must not make it larger. */
  isForOnDemandTasks = false;

  /** @param isOnDemand true if the node is On-Demand, even if its size does not ask for that */
  constructor(size: NodeSize, maxTasks: number, isOnDemand = false) {
    this.size = size;
    this.capacity = isOnDemand ? { ...size.capacity, onDemand: true } : size.capacity;
    this.free = this.capacity;
    this.freeSlots = maxTasks;
  }

  hasRoomFor({ need, avoidsGpus }: Item): boolean {
    if ((need.isAlone && this.items.length > 0) || (avoidsGpus && this.isForGpuTasks)) return false;
    if (this.isForOnDemandTasks && !need.onDemand) return false;
    return this.freeSlots > 0 && !(this.isOversized && need.mayBlockScaleIn) && holds(this.free, need);
  }

  add(item: Item): void {
    this.items.push(item);
    this.free = without(this.free, item.need);
    this.freeSlots = item.need.isAlone ? 0 : this.freeSlots - 1;
    this.value += item.value;
  }

  /** Adds each task that still fits, and returns the others. */
  fill(items: readonly Item[]): readonly Item[] {
    if (this.freeSlots <= 0) return items;
    const rest: Item[] = [];
    for (const item of items) {
      if (this.hasRoomFor(item)) this.add(item);
      else rest.push(item);
    }
    return rest;
  }

  copy(): Bin {
    const bin = new Bin(this.size, this.freeSlots + this.items.length, this.capacity.onDemand);
    for (const item of this.items) bin.add(item);
    return bin;
  }
}

/** What new nodes may add to the cluster. */
export interface Allowance {
  readonly nodes: number;
  readonly vCpus: number;
  /** The nodes that the cluster lacks for its minimum, and the fewest vCPUs that each of them needs. */
  readonly missing?: { readonly nodes: number; readonly vCpusEach: number };
}

/** Returns the vCPUs that this many new nodes may have together, so that enough are left for the minimum. */
export const vCpusFor = (nodes: number, { vCpus, missing }: Allowance): number =>
  vCpus - (missing === undefined ? 0 : missing.vCpusEach * Math.max(0, missing.nodes - nodes));

export interface Packing {
  readonly bins: readonly Bin[];
  /** The tasks for which the allowance was too small, or no size may be planned. */
  readonly rest: readonly Item[];
}

export const UNLIMITED: Allowance = { nodes: Number.POSITIVE_INFINITY, vCpus: Number.POSITIVE_INFINITY };

/**
 * A larger node is preferred only if it is used better by more than this factor. Its tasks end at different times, and
 * it costs its full price until the last one does.
 */
const LARGER_GAIN = 1.05;
/**
 * Among tasks of unknown length, one is assumed to take this many times as long as the others. The larger a node's share
 * of such tasks, the more likely it has to stay for that one. So nodes grow with the square root of their number.
 */
const STRAGGLER = 4;
/** Each node pays this much for its public address and its volume. They get no Spot discount, so the value is scaled up. */
const ADDRESS_AND_VOLUME = 0.035;

/** The hourly cost of a node, on the scale of the estimated prices. */
export const billOf = ({ price }: Pick<NodeSize, 'price'>): number => price + ADDRESS_AND_VOLUME;

const countBlocking = (items: readonly Item[]): number => items.filter(({ need }) => need.mayBlockScaleIn).length;

/** A plan should take at most this share of the nodes that `max` still allows, because later tasks need the rest. */
const USUAL_SHARE = 2 / 3;
/** If a plan takes more, each node is charged these amounts in turn. So the nodes grow only as far as necessary. */
const SURCHARGES = [1, 3, 7, 15].map((times) => times * ADDRESS_AND_VOLUME);
/**
 * If the number of nodes is the limit, the size that takes the most work wins, as long as its utilization is at least
 * this share of the best. Otherwise small, well-used nodes would use up `max` and leave tasks waiting.
 */
const SCARCE_GAIN = 0.75;

/** The tasks that few nodes can run come before all others: see `rarity`. */
export const largestFirst = (items: readonly Item[]): Item[] =>
  items.toSorted((a, b) => rarity(b.need) - rarity(a.need) || b.value - a.value);

export const needKey = ({ cpus, memoryMiB, gpus, gpuMemoryMiB, diskGiB, gpuModels, onDemand }: Resources): string =>
  `${cpus} ${memoryMiB} ${gpus} ${gpuMemoryMiB} ${diskGiB} ${gpuModels} ${onDemand}`;

export class Packer {
  readonly catalog: Catalog;
  readonly maxTasks: number;
  readonly #allows: (bin: Bin) => boolean;
  readonly #values = new Map<string, number | null>();
  readonly #ownSizes = new Map<string, readonly NodeSize[]>();

  /** @param allows returns false for a new node that must not be planned */
  constructor(catalog: Catalog, maxTasks: number, allows: (bin: Bin) => boolean = () => true) {
    this.catalog = catalog;
    this.maxTasks = maxTasks;
    this.#allows = allows;
  }

  restrictedTo(allows: (bin: Bin) => boolean): Packer {
    return new Packer(this.catalog, this.maxTasks, allows);
  }

  /** Returns the cheapest size that may be planned without any task, if there is one. */
  get emptySize(): NodeSize | undefined {
    return this.catalog.sizes.find((size) => isKnown(size.instance) && this.#allows(new Bin(size, this.maxTasks)));
  }

  /** Returns the sizes that may be planned for this task alone, the cheapest first. */
  ownSizes(item: Item): readonly NodeSize[] {
    const key = needKey(item.need);
    const sizes =
      this.#ownSizes.get(key) ??
      sizesHolding(this.catalog, item.need).filter((size) => {
        const bin = new Bin(size, this.maxTasks);
        bin.add(item);
        return this.#allows(bin);
      });
    this.#ownSizes.set(key, sizes);
    return sizes;
  }

  /** Fills a new node of this size. It gets as much disk as the tasks that it takes reserve. */
  #fillNew(size: NodeSize, items: readonly Item[]): { readonly bin: Bin; readonly rest: readonly Item[] } {
    const { catalog, maxTasks } = this;
    const withDisk = (diskGiB: number): NodeSize => sizeMeeting(catalog, size, [{ ...size.instance, diskGiB }]) ?? size;
    const largest = new Bin(withDisk(catalog.maxDiskGiB), maxTasks);
    largest.isForGpuTasks = size.instance.gpus > 0;
    largest.isForOnDemandTasks = size.instance.onDemand === true;
    const rest = largest.fill(items);
    if (catalog.maxDiskGiB === 0) return { bin: largest, rest };
    const bin = new Bin(withDisk(catalog.maxDiskGiB - (largest.free.diskGiB ?? 0)), maxTasks);
    for (const item of largest.items) bin.add(item);
    return { bin, rest };
  }

  /** Returns null if no size holds the task. */
  item(need: Need, isMovable = true): Item | null {
    const value = this.#valueOf(need);
    // A task that shares its node with no other costs the whole node.
    const ownPrice = need.isAlone ? sizesHolding(this.catalog, need)[0]?.price : undefined;
    if (value !== null) return { need, value: ownPrice ?? value, isMovable, avoidsGpus: this.#avoidsGpus(need) };
    // Real nodes have a little more memory than their size promises, so such a task gets a node of its own.
    const roomiest = this.catalog.sizes.findLast(({ memoryBoundMiB }) => need.memoryMiB < memoryBoundMiB);
    const whole = { ...need, memoryMiB: roomiest?.capacity.memoryMiB ?? need.memoryMiB };
    const wholeValue = this.#valueOf(whole);
    return wholeValue === null ? null : { need: whole, value: wholeValue, isMovable };
  }

  #avoidsGpus(need: Need): boolean {
    const { catalog } = this;
    if (need.mayBlockScaleIn !== true || !catalog.sizes.some(({ instance }) => instance.gpus > 0)) return false;
    return !needsGpu(need) && sizesHolding(catalog, need).some((size) => sparesGpus(catalog, size));
  }

  #valueOf(need: Resources): number | null {
    const key = needKey(need);
    const known = this.#values.get(key);
    if (known !== undefined) return known;
    // The disk of a variant is this task's alone. Its share of that would make it cost a whole node, which others can use.
    const costs = sizesHolding(this.catalog, need)
      .map(plainSize)
      .map(({ capacity, price }) => {
        const share = shareOf(need, { ...capacity, diskGiB: capacity.diskGiB ?? this.catalog.maxDiskGiB });
        return price * Math.max(1 / this.maxTasks, share);
      });
    const value = costs.length === 0 ? null : Math.min(...costs) + DISK_PRICE_PER_GIB * (need.diskGiB ?? 0);
    this.#values.set(key, value);
    return value;
  }

  /** Returns the cheapest size that holds all of the tasks at once, or null if there is none. */
  sizeFor(items: readonly Item[], maxVCpus = Number.POSITIVE_INFINITY): NodeSize | null {
    const { catalog } = this;
    const needs = items.map(({ need }) => need);
    const wantsGpus = needs.some(needsGpu);
    let cheapest: NodeSize | null = null;
    for (const plain of catalog.sizes) {
      const size = plain.instance.vCpus <= maxVCpus ? sizeMeeting(catalog, plain, needs) : null;
      if (size === null || new Bin(size, items.length).fill(items).length > 0) continue;
      if (wantsGpus || sparesGpus(catalog, size)) return size;
      cheapest ??= size;
    }
    return cheapest;
  }

  /** Plans new nodes for tasks that are sorted from large to small. */
  pack(items: readonly Item[], allowance: Allowance = UNLIMITED): Packing {
    let packing = this.#pack(items, allowance, 0);
    if (!this.catalog.isMixed) return packing;
    const lacksNodes =
      packing.bins.length >= allowance.nodes && packing.rest.some((item) => this.ownSizes(item).length > 0);
    if (lacksNodes) return this.#pack(items, allowance, null);
    for (const surcharge of SURCHARGES) {
      if (packing.bins.length <= Math.max(1, USUAL_SHARE * allowance.nodes)) break;
      const fewer = this.#pack(items, allowance, surcharge);
      if (fewer.rest.length <= packing.rest.length) packing = fewer;
    }
    return packing;
  }

  /** @param surcharge what each node costs beyond its bill, or null if there are too few nodes for the tasks */
  #pack(items: readonly Item[], allowance: Allowance, surcharge: number | null): Packing {
    const areNodesScarce = surcharge === null;
    const bins: Bin[] = [];
    const skipped: Item[] = [];
    const unplannable = new Set<string>();
    const blocking = Math.max(1, countBlocking(items));
    const costOf = (bin: Bin): number =>
      billOf(bin.size) + (surcharge ?? 0) + (STRAGGLER * bin.size.price * countBlocking(bin.items)) / blocking;
    let usedVCpus = 0;
    let rest = items;
    for (let first = rest[0]; first !== undefined && bins.length < allowance.nodes; first = rest[0]) {
      const { need } = first;
      const options = (unplannable.has(needKey(need)) ? [] : sizesHolding(this.catalog, need))
        .filter(({ instance }) => usedVCpus + instance.vCpus <= vCpusFor(bins.length + 1, allowance))
        .map((size) => {
          const { bin, rest: left } = this.#fillNew(size, rest);
          return { bin, rest: left, use: bin.value / (areNodesScarce ? bin.size.price : costOf(bin)) };
        })
        .filter(({ bin }) => this.#allows(bin));
      const bestUse = Math.max(...options.map(({ use }) => use));
      const [chosen] = areNodesScarce
        ? options.filter(({ use }) => use >= SCARCE_GAIN * bestUse).sort((a, b) => b.bin.value - a.bin.value)
        : options.filter(({ use }) => use * LARGER_GAIN >= bestUse);
      if (chosen === undefined) {
        unplannable.add(needKey(need));
        skipped.push(first);
        rest = rest.slice(1);
        continue;
      }
      bins.push(chosen.bin);
      usedVCpus += chosen.bin.size.instance.vCpus;
      rest = chosen.rest;
    }
    return { bins, rest: [...skipped, ...rest] };
  }
}

/** Returns a test for the tasks that no size holds, for example after a deployment has removed the large types. */
export function fitsNoSize(catalog: Catalog | null): (need: Resources) => boolean {
  const packer = catalog === null ? null : new Packer(catalog, 1);
  return (need) => packer?.item(need) === null;
}

export const billOfAll = (bins: readonly Bin[]): number => sumOf(bins, ({ size }) => billOf(size));
