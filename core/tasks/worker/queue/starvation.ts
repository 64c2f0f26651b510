/**
 * Keeps large tasks from starving. A stream of small tasks could take every bit of memory as soon as it becomes free,
 * and so delay a large task forever. Once a task has been first in a node's line for a long time, that node holds back
 * resources for it: later tasks start only if they leave enough for the starving one. As in EASY backfilling, each node
 * does this for at most one task, the first. Unlike EASY backfilling, it needs no estimates of when tasks will end.
 *
 * The assigned node may be too small or stay full, so the next nodes in the ranking eventually join in. Each waits
 * twice as long as the one before it, which keeps the number of nodes that hold back resources for one task small.
 * Tasks that are older or more urgent, and tasks that arrive by handoff, are never delayed.
 */

import { fits as fitsResources, subtract } from '../../../hardware/resources.ts';
import { exclusivePart } from '../../../sizes/fit.ts';
import { taskNeed } from '../../need.ts';
import type { TaskSpec } from '../../queue/task.ts';
import type { ReadonlyState } from '../access.ts';
import { couldRun, type FreeResources, fits, selectDevices, subtractTask } from '../resources.ts';

/** Checks whether the node with this rank treats a task as starving. The task's assigned node has rank 0. */
export const isStarvingAtRank = (rank: number, firstInLineMs: number, starvationMs: number): boolean =>
  firstInLineMs >= starvationMs * 2 ** Math.min(rank, 30);

/** Checks whether the task could start here if no other task ran. If not, holding back resources would be useless. */
export const fitsOnEmptyNode = (state: ReadonlyState, spec: TaskSpec, need = taskNeed(spec)): boolean =>
  couldRun(state, spec, need) && (state.options.admit?.(spec, []) ?? null) === null;

/** Checks whether a task fits without using any of the resources that the starving task needs. */
export const fitsBeside = (spec: TaskSpec, free: FreeResources, starving: TaskSpec): boolean =>
  fits(spec, free) &&
  free.slots > 1 &&
  fitsResources(exclusivePart(taskNeed(spec)), subtract(free, exclusivePart(taskNeed(starving)))) &&
  (selectDevices(spec, free)?.length === 0 || selectDevices(starving, subtractTask(free, spec)) !== null);
