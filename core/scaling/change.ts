/** Collects the slots that one step of the sizer removes, closes, and adds, and keeps them within the limits. */
import { holds } from '../tasks/fit.js';
import { type SlotBin, vCpusOfSlot } from './layout.js';
import { cheapestSize, type NodeSize } from './node-sizes.js';
import { type Allowance, Bin, type Item, largestFirst, type Packer } from './packing.js';
import type { SizeLimit } from './size.js';

/** Checks whether none of these slots could hold the task, even without its other tasks. */
export const isHomeless = ({ need }: Item, slots: readonly SlotBin[]): boolean =>
  !slots.some(({ bin }) => holds(bin.size.capacity, need));

/** The packers of one step. They differ in the sizes that they may plan: see refused-sizes.ts. */
export interface Packers {
  readonly all: Packer;
  /** It avoids the sizes that EC2 has just refused. */
  readonly available: Packer;
  /** It also avoids those of a while ago. A node is given up only in favor of its sizes. */
  readonly trusted: Packer;
}

export class Change {
  readonly kept: Set<SlotBin>;
  /** The kept slots whose nodes take no new tasks. */
  readonly closed = new Set<SlotBin>();
  readonly added: Bin[] = [];
  /** The tasks without a place, from large to small. */
  unplaced: readonly Item[];
  /** True while a task waits for closed slots to empty. Nothing else may use up the limits then. */
  isMakingWay = false;
  readonly #limits: Allowance;
  readonly #packers: Packers;
  readonly #isRemovable: (slot: SlotBin) => boolean;

  /** @param isRemovable returns false for a slot that must be closed instead of removed */
  constructor(
    slots: readonly SlotBin[],
    unplaced: readonly Item[],
    limits: Allowance,
    packers: Packers,
    isRemovable: (slot: SlotBin) => boolean,
  ) {
    this.#isRemovable = isRemovable;
    this.kept = new Set(slots);
    this.unplaced = unplaced;
    this.#limits = limits;
    this.#packers = packers;
  }

  /** What the limits still allow. It is negative if the cluster exceeds them. */
  get allowance(): Allowance {
    let { nodes, vCpus } = this.#limits;
    for (const slot of this.kept) vCpus -= vCpusOfSlot(slot);
    for (const { size } of this.added) vCpus -= size.instance.vCpus;
    nodes -= this.kept.size + this.added.length;
    return { nodes, vCpus };
  }

  get #open(): SlotBin[] {
    return [...this.kept].filter((slot) => !this.closed.has(slot));
  }

  giveUp(slot: SlotBin): void {
    if (this.#isRemovable(slot)) {
      this.remove(slot);
      return;
    }
    this.closed.add(slot);
    this.#replan(slot.bin.items.slice(slot.running));
  }

  remove(slot: SlotBin): void {
    if (!this.kept.delete(slot)) return;
    const wasClosed = this.closed.delete(slot);
    this.#replan(slot.bin.items.slice(0, wasClosed ? slot.running : undefined).filter(({ isMovable }) => isMovable));
  }

  #replan(items: readonly Item[]): void {
    if (items.length === 0) return;
    let rest: readonly Item[] = largestFirst(items);
    for (const { bin } of this.#open) rest = bin.fill(rest);
    this.unplaced = largestFirst([...this.unplaced, ...rest]);
  }

  /**
   * Adds nodes for the tasks without a place. Returns the limit that leaves some of them waiting, if one does.
   * @param order the slots that may make way for a task, in the order in which they do
   */
  grow(inQueueOrder: readonly Item[], order: readonly SlotBin[]): SizeLimit | null {
    const { available, trusted } = this.#packers;
    if (this.unplaced.length === 0) return null;
    if (available.pack(this.unplaced, this.allowance).rest.length > 0) {
      const unplaced = new Set(this.unplaced);
      const index = inQueueOrder.findIndex((item) => unplaced.has(item) && trusted.ownSizes(item).length > 0);
      const first = inQueueOrder[index];
      if (first !== undefined && isHomeless(first, [...this.kept])) {
        const older = new Set(inQueueOrder.slice(0, index));
        const yielding = order.filter((slot) => this.kept.has(slot) && !slot.bin.items.some((item) => older.has(item)));
        this.#makeWayFor(first, yielding);
        if (this.isMakingWay) return this.#bindingLimit();
      }
      // At the limit, every node that can take a task is needed.
      for (const slot of this.closed)
        if (this.unplaced.some((item) => slot.bin.hasRoomFor(item))) this.closed.delete(slot);
    }
    for (const { bin } of this.#open) this.unplaced = bin.fill(this.unplaced);
    const { bins, rest } = available.pack(this.unplaced, this.allowance);
    this.added.push(...bins);
    this.unplaced = rest;
    return rest.some((item) => available.ownSizes(item).length > 0) ? this.#bindingLimit() : null;
  }

  /** Adds a node for a task that no slot could hold, and first gives up as many of these slots as the limits require. */
  #makeWayFor(item: Item, candidates: readonly SlotBin[]): void {
    const fitting = this.#packers.trusted.ownSizes(item);
    const size = fitting.reduce((least, other) => (other.instance.vCpus < least.instance.vCpus ? other : least));
    const { nodes, vCpus } = this.allowance;
    const isEnough = (freed: readonly SlotBin[]): boolean =>
      nodes + freed.length >= 1 && freed.reduce((sum, slot) => sum + vCpusOfSlot(slot), vCpus) >= size.instance.vCpus;
    const victims: SlotBin[] = [];
    for (const slot of candidates) if (!isEnough(victims)) victims.push(slot);
    if (!isEnough(victims)) return;
    const bin = this.#newBin(size);
    bin.add(item);
    // No task is stopped for another. It finishes where it is, unless it can continue elsewhere at once.
    const receivers = [...this.#open.filter((slot) => !victims.includes(slot)).map((slot) => slot.bin), bin];
    const running = largestFirst(victims.flatMap((slot) => slot.bin.items.slice(0, slot.running)));
    const stranded = receivers.reduce((rest: readonly Item[], receiver) => receiver.copy().fill(rest), running);
    this.isMakingWay = stranded.length > 0 || !victims.every(this.#isRemovable);
    if (this.isMakingWay) {
      for (const slot of victims) this.closed.add(slot);
      return;
    }
    for (const slot of victims) this.remove(slot);
    this.unplaced = bin.fill(this.unplaced.filter((other) => other !== item));
    this.added.push(bin);
  }

  #bindingLimit(): SizeLimit {
    return this.allowance.nodes < 1 ? 'max' : 'totalVCpuMax';
  }

  /** Adds nodes of the cheapest size until the cluster has this many slots, as far as the limits allow. */
  pad(slots: number): void {
    if (this.isMakingWay) return;
    const { available } = this.#packers;
    const size = available.emptySize ?? cheapestSize(available.catalog);
    const { nodes, vCpus } = this.allowance;
    const missing = Math.min(
      slots - this.kept.size - this.added.length,
      nodes,
      vCpus / Math.max(1, size.instance.vCpus),
    );
    for (let count = 1; count <= missing; count++) this.added.push(this.#newBin(size));
  }

  /**
   * Keeps one launch going for each size that tasks wait for although EC2 refuses it, so that they start when EC2 relents.
   * These slots get only what the limits leave over.
   * @param isLaunching returns true for a slot whose launch has not succeeded yet
   */
  retryRefused(isLaunching: (slot: SlotBin) => boolean): void {
    if (this.isMakingWay) return;
    const { all, available } = this.#packers;
    const tried = new Set([...this.kept].filter(isLaunching).map(({ nextSize }) => nextSize));
    for (const { size } of this.added) tried.add(size);
    for (const item of this.unplaced.toReversed()) {
      const [size] = all.ownSizes(item);
      if (size === undefined || tried.has(size) || available.ownSizes(item).length > 0) continue;
      tried.add(size);
      const { nodes, vCpus } = this.allowance;
      if (nodes >= 1 && vCpus >= size.instance.vCpus) this.added.push(this.#newBin(size));
    }
  }

  #newBin(size: NodeSize): Bin {
    return new Bin(size, this.#packers.all.maxTasks);
  }
}
