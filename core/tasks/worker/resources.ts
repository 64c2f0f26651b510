/** Works out which of this node's resources and task slots are free, and whether a task fits into them. */

import type { Resources } from '../../hardware/resources.ts';
import { holds, type Offer, without } from '../../sizes/fit.ts';
import { assignDevices } from '../../sizes/gpus.ts';
import { taskNeed } from '../need.ts';
import { runsAlone } from '../queue/nodes/crashes.ts';
import type { TaskSpec } from '../queue/task.ts';
import type { ReadonlyState, ReadonlyTask } from './access.ts';
import { allowedSlots } from './running/node-problem.ts';
import { canSuspend } from './running/suspend.ts';
import type { Capacity } from './state.ts';

export interface FreeResources extends Offer {
  /** How many more tasks the node may take. */
  readonly slots: number;
}

export const isOnDemandNode = ({ options }: ReadonlyState): boolean => options.identity.lifecycle === 'on-demand';

/** Returns the resources that this node would have free without any tasks or reservations. */
export const totalResources = (state: ReadonlyState): FreeResources => ({
  cpus: Number.POSITIVE_INFINITY,
  // The devices decide whether a task gets its GPUs.
  gpus: Number.POSITIVE_INFINITY,
  ...state.options.capacity,
  onDemand: isOnDemandNode(state) || undefined,
  slots: state.options.workload.maxTasks,
});

/**
 * True if the task runs here or is about to. A node also has a task while it only frees or fails the lease of a lost node.
 * It does that whether or not the task fits, and never starts it.
 */
export const isOccupying = ({ leaseState: { lease, pendingWrite } }: ReadonlyTask): boolean =>
  lease !== null || (pendingWrite?.next.state ?? 'held') === 'held';

export const occupyingTasks = ({ tasks }: ReadonlyState): ReadonlyTask[] => [...tasks.values()].filter(isOccupying);

/** True if the task must have this node to itself: see queue/nodes/crashes.ts. */
export function isAloneHere({ leaseState }: ReadonlyTask): boolean {
  const lease = leaseState.lease ?? leaseState.pendingWrite?.next;
  return lease !== undefined && runsAlone(lease);
}

const runsSuspect = ({ tasks }: ReadonlyState): boolean => [...tasks.values()].some(isAloneHere);

export const isEmptyNode = (state: ReadonlyState): boolean =>
  state.reservations.size === 0 && occupyingTasks(state).length === 0;

/** Returns the resources that neither a task on this node nor a reservation for a peer's task occupies. */
export function freeResources(state: ReadonlyState): FreeResources {
  let free = totalResources(state);
  for (const { spec, devices } of occupyingTasks(state)) free = subtractTask(free, spec, devices);
  for (const [key, { spec, devices }] of state.reservations) {
    if (!state.tasks.has(key)) free = subtractTask(free, spec, devices);
  }
  return { ...free, slots: state.isCordoned || runsSuspect(state) ? 0 : allowedSlots(state, free.slots) };
}

/** Returns the indexes of the GPUs that a task would get, or null if not enough of them are free. */
export const selectDevices = (spec: TaskSpec, { devices = [] }: Capacity): readonly number[] | null =>
  assignDevices(taskNeed(spec), devices);

const hasRoom = (need: Resources, free: FreeResources): boolean => free.slots > 0 && holds(free, need);

export const fits = (spec: TaskSpec, free: FreeResources): boolean => hasRoom(taskNeed(spec), free);

/** Checks whether this node could run the task if it ran no other. */
export const couldRun = (state: ReadonlyState, spec: TaskSpec, need = taskNeed(spec)): boolean =>
  canSuspend(state, spec) && hasRoom(need, totalResources(state));

/** Returns what remains free once a task runs on the given GPUs, which default to those that it would get. */
export const subtractTask = (free: FreeResources, spec: TaskSpec, devices?: readonly number[]): FreeResources => ({
  ...without(free, taskNeed(spec), devices),
  slots: free.slots - 1,
});

/** Checks whether at least a very small task would fit. */
export const hasSpareCapacity = (free: FreeResources): boolean => free.slots > 0 && free.memoryMiB > 0;

export const acceptsTasks = (state: ReadonlyState): boolean => state.phase === 'running' && state.drain === null;

/**
 * A node that runs a suspect takes no task, but still looks at the queue. Otherwise, while every node runs a suspect,
 * none would fail the task that has been found to crash its nodes. A node that has reserved its room looks too, in case
 * the task is released to the queue.
 */
export const looksAtQueue = (state: ReadonlyState, free: FreeResources): boolean =>
  hasSpareCapacity(free) || runsSuspect(state) || state.reservations.size > 0;
