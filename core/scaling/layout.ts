/** Describes each slot of a cluster as a bin with the tasks that run in it, for the sizer. */
import type { LaunchedNode } from '../sizes/fit.ts';
import { needsGpu } from '../sizes/gpus.ts';
import { effectivePrice, type NodeSize, sizeOfNode, sizeOfSlot } from '../sizes/node-sizes.ts';
import { baseSlots } from '../spec/on-demand.ts';
import { type Spec, slotsOf } from '../spec/spec.ts';
import type { TaskDemand } from './demand.ts';
import { Bin, type Item, largestFirst, type Packer } from './packing.ts';

export interface LiveNode extends LaunchedNode {
  readonly id: string;
  readonly slot: number;
  readonly isLeaving: boolean;
  /** True if its workloads are known not to be healthy. */
  readonly isDown?: boolean;
  /** True if its slot also has an older node that does not drain. */
  readonly isReplacement?: boolean;
}

export interface SlotBin {
  readonly slot: number;
  /** It has the size of the slot's node, or of its next node if it has none that stays. */
  readonly bin: Bin;
  /** The size of the slot's next node. */
  nextSize: NodeSize;
  readonly hasNode: boolean;
  /** The number of tasks that run in the slot. The other items of its bin are only planned. */
  readonly running: number;
}

export interface Layout {
  readonly slots: readonly SlotBin[];
  /** The tasks that need a place: those that must leave a removed slot, and then the waiting ones in queue order. */
  readonly unplaced: readonly Item[];
  /** The removed slots whose nodes do not drain yet: they wait for their tasks, for a new node, or during a pause. */
  readonly outgoing: readonly SlotBin[];
}

/** @param bootsOnDemand tells whether the node that was launched for an empty slot is On-Demand */
export function layOut(
  spec: Spec,
  nodes: readonly LiveNode[],
  demand: TaskDemand,
  packer: Packer,
  bootsOnDemand: (slot: number) => boolean,
): Layout {
  const { catalog, maxTasks } = packer;
  const wanted = slotsOf(spec);
  const nodeById = new Map(nodes.map((node) => [node.id, node]));
  const holders = new Map(nodes.filter(({ isLeaving }) => !isLeaving).map((node) => [node.slot, node]));
  const tasksBySlot = new Map([...wanted, ...holders.keys()].map((slot): [number, Item[]] => [slot, []]));
  const displaced: Item[] = [];
  for (const { need, node: id, isMovable } of demand.running) {
    const node = nodeById.get(id);
    // After a deployment has removed the large types, a task may fit no node but its own.
    const placeable = packer.item(need, isMovable);
    const item = placeable ?? { need, value: 0, isMovable: false };
    if (node !== undefined && (wanted.has(node.slot) || !(node.isLeaving || item.isMovable)))
      tasksBySlot.get(node.slot)?.push(item);
    else if (placeable !== null) displaced.push(placeable);
  }
  const all = [...tasksBySlot].map(([slot, tasks]): SlotBin => {
    const holder = holders.get(slot);
    const held = holder && sizeOfNode(catalog, spec, holder);
    const recorded = (wanted.has(slot) ? undefined : held) ?? sizeOfSlot(catalog, spec, slot);
    const isOnDemand =
      holder === undefined ? slot < baseSlots(spec) || bootsOnDemand(slot) : holder.lifecycle === 'on-demand';
    const bin = new Bin(held ?? recorded, maxTasks, isOnDemand);
    bin.isForOnDemandTasks = holder === undefined && recorded.instance.onDemand === true && !isOnDemand;
    for (const task of tasks) bin.add(task);
    // EC2 may have launched a larger type than the slot asked for, and tasks may have come to depend on that.
    const isOutgrown =
      holder !== undefined && new Bin(recorded, tasks.length, true).fill(largestFirst(tasks)).length > 0;
    const needed = (): NodeSize | null => packer.sizeFor(tasks, bin.size.instance.vCpus);
    // Tasks without GPUs may use the free room of a GPU node. Its interruption must not get them another one.
    const hasSpareGpus = holder !== undefined && recorded.instance.gpus > 0 && tasks.length > 0 && !tasks.some(usesGpu);
    const withoutGpus = hasSpareGpus ? needed() : null;
    const usual = withoutGpus?.instance.gpus === 0 ? withoutGpus : recorded;
    const nextSize = isOutgrown ? (needed() ?? bin.size) : usual;
    return { slot, bin, nextSize, hasNode: holder !== undefined, running: tasks.length };
  });
  const waiting = demand.waiting.flatMap((need) => packer.item(need) ?? []);
  return {
    slots: all.filter(({ slot }) => wanted.has(slot)),
    unplaced: [...displaced, ...waiting],
    outgoing: all.filter(({ slot }) => !wanted.has(slot)),
  };
}

/** A slot counts toward `totalVCpuMax` with its node or its next node, whichever is larger. */
export const vCpusOfSlot = ({ bin, nextSize }: SlotBin): number =>
  Math.max(bin.size.instance.vCpus, nextSize.instance.vCpus);

export const priceToKeep = ({ bin, nextSize }: SlotBin): number => effectivePrice(bin.size, nextSize);

const usesGpu = ({ need }: Item): boolean => needsGpu(need);

export const hasImmovableTasks = ({ bin }: SlotBin): boolean => bin.items.some(({ isMovable }) => !isMovable);
