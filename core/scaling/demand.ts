import type { Resources } from '../hardware/resources.ts';
import type { Offer } from '../sizes/fit.ts';
import type { MonoMs } from '../time.ts';
import { MINUTE_MS } from '../units.ts';

/** What a task needs, and what is known about its length: see sizer-placement.ts and oversized.ts. */
export interface Need extends Resources {
  /** The time of a task that is known to end within {@link PAYBACK_MS}. */
  readonly shortRunMs?: number;
  /** True if the task cannot move and may be long, so that its node has to stay for it. */
  readonly mayBlockScaleIn?: true;
  /** True if the task shares its node with no other, because it may be what crashes nodes: see tasks/queue/nodes/crashes.ts. */
  readonly isAlone?: true;
  /** True if the task has a deadline, which can get it an On-Demand node in any cluster. */
  readonly hasDeadline?: true;
  /** True if the task's deadline calls for On-Demand capacity. It still runs on any node that has room. */
  readonly isUrgent?: true;
}

export interface TaskDemand {
  /** The needs of the first waiting tasks, in queue order. */
  readonly waiting: readonly Need[];
  readonly running: readonly PlacedTask[];
  /** What the surveying node offers to tasks. It stands for all nodes if the sizes of their types are unknown. */
  readonly nodeCapacity?: Offer;
  /** The number of tasks with `suspend` that are left out, because CRIU works on no node. Absent: there are none. */
  readonly withoutCriu?: number;
  /** True if the surveying node has seen tasks that were submitted at different times. */
  readonly isStream?: true;
}

export interface PlacedTask {
  readonly id?: string;
  readonly need: Need;
  /** The instance ID of the node that holds the task's lease. */
  readonly node: string;
  /** False if the task could lose its work on another node: see tasks/queue/nodes/movable.ts. */
  readonly isMovable: boolean;
}

/** The most waiting tasks for which nodes are planned at once. The others count only by their number. */
export const MAX_PLANNED_TASKS = 1_000;

/** A node learns within this time that its slot is closed. Only a later survey shows all of its tasks. */
export const CLOSING_MS = 3_000;

/** A node is paid for about this long without working, while it boots and while it leaves. */
export const PAYBACK_MS = 2 * MINUTE_MS;

/** The task queue, as this node last read it. */
export interface OpenTasks {
  /** The number of waiting and running tasks. */
  readonly count: number;
  /** What the tasks need. Only the node that decides on the size knows it. */
  readonly demand?: TaskDemand;
  /** When the read started. */
  readonly seenMs: MonoMs;
}
