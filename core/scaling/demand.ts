/** What the open tasks need. The worker of the deciding node surveys it, and the sizer plans nodes for it. */
import type { Resources } from '../resources.js';
import { type TaskSpec, taskResources } from '../tasks/queue/task.js';

export interface TaskDemand {
  /** The needs of the first waiting tasks, in queue order. */
  readonly waiting: readonly Resources[];
  readonly running: readonly PlacedTask[];
  /** What the surveying node offers to tasks. It stands for all nodes if the sizes of their types are unknown. */
  readonly nodeCapacity?: Resources;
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

/** A task can share a single GPU with others, but one that names several needs a node with that many. */
export function taskNeed(spec: TaskSpec): Resources {
  const { gpus = 0 } = spec.work;
  return { ...taskResources(spec), ...(gpus > 1 && { gpus }) };
}
