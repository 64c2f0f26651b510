/** What the open tasks need. The worker of the deciding node surveys it, and the sizer plans nodes for it. */
import type { Resources } from '../resources.js';
import type { Offer } from '../tasks/fit.js';
import type { TaskSpec } from '../tasks/queue/task.js';

export interface TaskDemand {
  /** The needs of the first waiting tasks, in queue order. */
  readonly waiting: readonly Resources[];
  readonly running: readonly PlacedTask[];
  /** What the surveying node offers to tasks. It stands for all nodes if the sizes of their types are unknown. */
  readonly nodeCapacity?: Offer;
  /** The number of tasks with `suspend` that are left out, because CRIU works on no node. Absent: there are none. */
  readonly withoutCriu?: number;
}

export interface PlacedTask {
  readonly need: Resources;
  /** The instance ID of the node that holds the task's lease. */
  readonly node: string;
  /** False if the task has no checkpoints, so that it would start over on another node. */
  readonly isMovable: boolean;
}

/** The most waiting tasks for which nodes are planned at once. The others count only by their number. */
export const MAX_PLANNED_TASKS = 1_000;

/** What a task asks for. tasks/fit.ts compares it with what a node offers. */
export const taskNeed = ({ cpus = 0, memoryMiB, gpuMemoryMiB, work }: TaskSpec): Resources => ({
  cpus,
  memoryMiB,
  gpus: work.gpus ?? 0,
  gpuMemoryMiB,
});
