/** Collects the slots that one step of the sizer removes, closes, and adds, and keeps them within the limits. */
import { holds } from '../sizes/fit.ts';
import { cheapestSize, fewestVCpus, type NodeSize } from '../sizes/node-sizes.ts';
import { type Layout, type SlotBin, vCpusOfSlot } from './layout.ts';
import { type Allowance, Bin, type Item, largestFirst, type Packer, vCpusFor } from './packing.ts';
import type { SizeLimit } from './size.ts';

/** Checks whether none of these slots could hold the task, even without its other tasks. */
export const fitsNoSlot = ({ need }: Item, slots: readonly SlotBin[]): boolean =>
  !slots.some(({ bin }) => holds(bin.capacity, need));

/** The packers of one step. They differ in the sizes that they may plan: see refused-sizes.ts. */
export interface Packers {
  readonly all: Packer;
  /** It avoids the sizes that EC2 has just refused. */
  readonly available: Packer;
  /** It also avoids those of a while ago. A node is given up only in favor of its sizes. */
  readonly trusted: Packer;
  /** The same for a task with a deadline. It does not avoid the sizes that only Spot has refused. */
  readonly forDeadlines: Packer;
}

export interface Limits {
  readonly min: number;
  readonly max: number;
  readonly vCpus: number;
  /** The slots below this number always use on-demand capacity. */
  readonly onDemandBase: number;
}

/** True if the limits hold with a new node of this size, or without one, and leave enough for the minimum. */
function hasRoom(allowance: Allowance, size: NodeSize | null): boolean {
  const nodes = size === null ? 0 : 1;
  return allowance.nodes >= nodes && vCpusFor(nodes, allowance) >= (size?.instance.vCpus ?? 0);
}

/** A node's free room is wasted while it makes way. That pays off only for a node of more than this many times its size. */
const WORTH_ENLARGING = 2;

export class Change {
  readonly kept: Set<SlotBin>;
  /** The kept slots whose nodes take no new tasks. */
  readonly closed = new Set<SlotBin>();
  readonly added: Bin[] = [];
  /** The slots that are closed or removed although they may be needed, because the limits leave no other way. */
  readonly evicted = new Set<SlotBin>();
  /** The slot of the On-Demand base whose node must leave, so that a larger one can have its number. */
  vacatedSlot: number | null = null;
  /** The tasks without a place, from large to small. */
  unplaced: readonly Item[];
  /** True while a task waits for closed slots to empty. Only the minimum may use up the limits then. */
  isMakingWay = false;
  readonly #outgoing: Set<SlotBin>;
  readonly #limits: Limits;
  readonly #packers: Packers;
  readonly #isRemovable: (slot: SlotBin) => boolean;

  /** @param isRemovable returns false for a slot that must be closed instead of removed */
  constructor(
    { slots, outgoing, unplaced }: Layout,
    limits: Limits,
    packers: Packers,
    isRemovable: (slot: SlotBin) => boolean,
  ) {
    this.#isRemovable = isRemovable;
    this.kept = new Set(slots);
    this.#outgoing = new Set(outgoing);
    this.unplaced = unplaced;
    this.#limits = limits;
    this.#packers = packers;
  }

  /** What the limits allow beside these slots and the added ones. It is negative if they exceed the limits. */
  #allowanceBeside(slots: readonly SlotBin[], outgoing: Iterable<SlotBin> = []): Allowance {
    const { min, max, vCpus } = this.#limits;
    const sizes = [...slots, ...outgoing].map(vCpusOfSlot).concat(this.added.map(({ size }) => size.instance.vCpus));
    const missing = {
      nodes: min - slots.length - this.added.length,
      vCpusEach: fewestVCpus(this.#packers.all.catalog),
    };
    return { nodes: max - sizes.length, vCpus: sizes.reduce((left, size) => left - size, vCpus), missing };
  }

  /** What the limits still allow. The nodes of removed slots count until they drain. */
  get #allowance(): Allowance {
    return this.#allowanceBeside([...this.kept], this.#outgoing);
  }

  /** What the limits would allow in place of this slot. */
  allowanceWithout(slot: SlotBin): Allowance {
    return this.#allowanceBeside(this.#keptWithout([slot]), this.#outgoing);
  }

  /** Removes the first of these slots until the others keep the limits. */
  shrinkToLimits(order: readonly SlotBin[]): void {
    for (const slot of order) {
      const { nodes, vCpus } = this.#allowanceBeside([...this.kept]);
      if (nodes >= 0 && vCpus >= 0) return;
      this.evicted.add(slot);
      this.remove(slot);
    }
  }

  /** True if the slots exceed a limit together with the removed nodes that finish tasks. One may have been taken for lost. */
  get isCrowded(): boolean {
    const busy = [...this.#outgoing].filter(({ running }) => running > 0);
    const { nodes, vCpus } = this.#allowanceBeside([...this.kept], busy);
    return busy.length > 0 && (nodes < 0 || vCpus < 0);
  }

  isBase({ slot }: SlotBin): boolean {
    return slot < this.#limits.onDemandBase;
  }

  get #open(): SlotBin[] {
    return [...this.kept].filter((slot) => !this.closed.has(slot));
  }

  /** The removed slots that the cluster may take back with their nodes. */
  get #returnable(): SlotBin[] {
    return hasRoom(this.#allowanceBeside([...this.kept, ...this.#outgoing]), null) ? [...this.#outgoing] : [];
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

  restore(slot: SlotBin): void {
    this.kept.add(slot);
    this.closed.delete(slot);
  }

  /** Removes an idle slot if a removed one can take its place, whose node has to stay for its tasks anyway. */
  swapForBusy(idle: SlotBin): void {
    const fits = (slot: SlotBin): boolean => hasRoom(this.#allowanceBeside([...this.#keptWithout([idle]), slot]), null);
    const busy = [...this.#outgoing].find((slot) => slot.running > 0 && fits(slot));
    if (busy === undefined) return;
    this.remove(idle);
    this.#outgoing.delete(busy);
    this.kept.add(busy);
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
   * @param mayEnlarge returns false for a slot whose node should not make way for a larger one now
   */
  grow(
    inQueueOrder: readonly Item[],
    order: readonly SlotBin[],
    mayEnlarge: (slot: SlotBin) => boolean,
  ): SizeLimit | null {
    const { available } = this.#packers;
    if (this.unplaced.length === 0) return null;
    const isAtLimit = this.isMakingWay || available.pack(this.unplaced, this.#allowance).rest.length > 0;
    if (isAtLimit) this.#useOversized();
    if (this.isMakingWay) return this.#bindingLimit();
    if (isAtLimit) {
      const unplaced = new Set(this.unplaced);
      const index = inQueueOrder.findIndex((item) => unplaced.has(item) && this.#trustedSizes(item).length > 0);
      const first = inQueueOrder[index];
      if (first !== undefined && fitsNoSlot(first, [...this.kept, ...this.#returnable])) {
        // A slot that holds a task from earlier in the queue stays. Otherwise a large task would overtake that one.
        const older = new Set(inQueueOrder.slice(0, index));
        const kept = order.filter((slot) => this.kept.has(slot));
        this.#makeWayFor(first, kept, (slot) => !slot.bin.items.some((item) => older.has(item)));
        if (this.isMakingWay) return this.#bindingLimit();
      }
      // At the limit, every node that can take a task is needed.
      for (const slot of [...this.closed, ...this.#returnable]) {
        if (!this.unplaced.some((item) => slot.bin.hasRoomFor(item))) continue;
        this.closed.delete(slot);
        if (this.#outgoing.delete(slot)) this.kept.add(slot);
      }
    }
    for (const { bin } of this.#open) this.unplaced = bin.fill(this.unplaced);
    const { bins, rest } = available.pack(this.unplaced, this.#allowance);
    this.added.push(...bins);
    this.unplaced = rest;
    if (!rest.some((item) => available.ownSizes(item).length > 0)) return null;
    if (bins.length === 0) this.#enlargeSmallest(order, mayEnlarge);
    return this.#bindingLimit();
  }

  #trustedSizes(item: Item): readonly NodeSize[] {
    return this.#packers[item.need.hasDeadline ? 'forDeadlines' : 'trusted'].ownSizes(item);
  }

  /**
   * If small nodes use up `max` while many tasks wait, one of them at a time finishes its tasks and makes way. The larger
   * node gets another slot, so a node of the on-demand base would be exchanged for a spot node.
   */
  #enlargeSmallest(order: readonly SlotBin[], mayEnlarge: (slot: SlotBin) => boolean): void {
    if (this.#allowance.nodes !== 0 || this.#outgoing.size > 0) return;
    const [slot] = order
      .filter((one) => one.hasNode && this.kept.has(one) && !this.isBase(one) && mayEnlarge(one))
      .sort((a, b) => vCpusOfSlot(a) - vCpusOfSlot(b));
    if (slot === undefined) return;
    const [bin] = this.#packers.trusted.pack(this.unplaced, this.allowanceWithout(slot)).bins;
    if (bin === undefined || bin.size.instance.vCpus <= WORTH_ENLARGING * vCpusOfSlot(slot)) return;
    this.closed.add(slot);
    if (slot.running > 0 || !this.#isRemovable(slot)) return;
    this.remove(slot);
    this.added.push(bin);
    this.unplaced = this.unplaced.filter((item) => !bin.items.includes(item));
  }

  /** At a limit, a task would wait in vain for a smaller node, so it takes an oversized one, or one with GPUs. */
  #useOversized(): void {
    for (const { bin } of this.#open.filter(({ bin }) => bin.isOversized || bin.isForGpuTasks)) {
      bin.isOversized = false;
      bin.isForGpuTasks = false;
      this.unplaced = bin.fill(this.unplaced);
    }
  }

  /**
   * Adds a node for a task that no slot could hold, and first gives up as many of these slots as the limits require. The
   * on-demand base makes way only if the task could otherwise never start.
   * @param mayYield returns false for a slot that is needed for the time being
   */
  #makeWayFor(item: Item, slots: readonly SlotBin[], mayYield: (slot: SlotBin) => boolean): void {
    const fitting = this.#trustedSizes(item);
    const size = fitting.reduce((least, other) => (other.instance.vCpus < least.instance.vCpus ? other : least));
    const aboveBase = slots.filter((slot) => !this.isBase(slot));
    const candidates = this.#findVictims(size, aboveBase) === null ? slots : aboveBase;
    const victims = this.#findVictims(size, candidates.filter(mayYield));
    if (victims === null) return;
    const awaitsDrain = !hasRoom(this.#allowanceBeside(this.#keptWithout(victims), this.#outgoing), size);
    if (awaitsDrain && victims.length === 0) return;
    for (const slot of victims) this.evicted.add(slot);
    const bin = this.#newBin(size);
    bin.add(item);
    // No task is stopped for another. It finishes where it is, unless it can continue elsewhere at once.
    const receivers = [...this.#open.filter((slot) => !victims.includes(slot)).map((slot) => slot.bin), bin];
    const running = largestFirst(victims.flatMap((slot) => slot.bin.items.slice(0, slot.running)));
    const stranded = receivers.reduce((rest: readonly Item[], receiver) => receiver.copy().fill(rest), running);
    if (stranded.length > 0 || awaitsDrain || !victims.every(this.#isRemovable)) {
      this.#awaitVictims(victims);
      return;
    }
    for (const slot of victims) this.remove(slot);
    this.unplaced = bin.fill(this.unplaced.filter((other) => other !== item));
    this.added.push(bin);
  }

  /** Lets large nodes make way if they leave too few vCPUs for the minimum, which a user or a schedule has raised. */
  makeWayForMinimum(order: readonly SlotBin[]): void {
    const victims = this.#findVictims(null, order) ?? [];
    for (const slot of victims) this.evicted.add(slot);
    for (const slot of victims) if (slot.running === 0 && this.#isRemovable(slot)) this.remove(slot);
    const busy = victims.filter((slot) => this.kept.has(slot));
    if (busy.length > 0) this.#awaitVictims(busy);
  }

  /** Returns the first of the candidates that leave room for the size, or null if all of them together do not. */
  #findVictims(size: NodeSize | null, candidates: readonly SlotBin[]): SlotBin[] | null {
    const isEnough = (freed: readonly SlotBin[]): boolean =>
      hasRoom(this.#allowanceBeside(this.#keptWithout(freed)), size);
    const victims: SlotBin[] = [];
    for (const slot of candidates) {
      if (isEnough(victims)) break;
      victims.push(slot);
    }
    if (!isEnough(victims)) return null;
    // The last one can free so much that earlier ones may stay.
    return victims.reduceRight((needed, slot) => {
      const others = needed.filter((other) => other !== slot);
      return isEnough(others) ? others : needed;
    }, victims);
  }

  #keptWithout(slots: readonly SlotBin[]): SlotBin[] {
    const omitted = new Set(slots);
    return [...this.kept].filter((slot) => !omitted.has(slot));
  }

  /** Closes the slots until their tasks have ended. Idle nodes leave at once, instead of being paid for meanwhile. */
  #awaitVictims(victims: readonly SlotBin[]): void {
    this.isMakingWay = true;
    for (const slot of victims) this.closed.add(slot);
    const idle = victims.filter(({ running }) => running === 0);
    if (idle.length < victims.length) for (const slot of idle.filter(this.#isRemovable)) this.remove(slot);
  }

  #bindingLimit(): SizeLimit {
    return this.#allowance.nodes < 1 ? 'max' : 'totalVCpuMax';
  }

  /** Adds nodes of the cheapest size until the cluster has this many slots, as far as the limits allow. */
  pad(slots: number): void {
    const { available } = this.#packers;
    const size = available.emptySize ?? cheapestSize(available.catalog);
    const { nodes, vCpus } = this.#allowanceBeside([...this.kept]);
    const missing = Math.min(
      (this.isMakingWay ? this.#limits.min : slots) - this.kept.size - this.added.length,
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
    // The slot for a deadline can also ask for On-Demand, so it comes first.
    const rank = ({ need }: Item): number => (need.isUrgent ? 2 : need.hasDeadline ? 1 : 0);
    for (const item of this.unplaced.toReversed().sort((a, b) => rank(b) - rank(a))) {
      const [size] = all.ownSizes(item);
      if (size === undefined || tried.has(size) || available.ownSizes(item).length > 0) continue;
      tried.add(size);
      if (hasRoom(this.#allowance, size)) this.added.push(this.#newBin(size));
    }
  }

  #newBin(size: NodeSize): Bin {
    return new Bin(size, this.#packers.all.maxTasks);
  }
}
