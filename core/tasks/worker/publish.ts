/** Publishes the worker's part of this node's gossip record. Peers use it to steal tasks and to plan handoffs. */

import { sumOf } from '../../sum.ts';
import { after } from '../../time.ts';
import { SECOND_MS } from '../../units.ts';
import { isMovable } from '../queue/nodes/movable.ts';
import type { ReadonlyTask, Writable } from './access.ts';
import { countUnpreparedTasks, findIndexOutage } from './drain/prepare-sender.ts';
import { acceptsTasks, freeResources, isOnDemandNode } from './resources.ts';
import type { Capacity } from './state.ts';
import { emit, scheduleIfFuture } from './step.ts';

/** Publishes the record if it has changed, but at most once per `publishMs`. */
export function reconcilePublish(state: Writable<'gossip'>): void {
  const { lastPublished, timings, onDemand } = state;
  if (lastPublished !== null && scheduleIfFuture(state, after(lastPublished.atMs, timings.publishMs))) return;
  const free = freeResources(state);
  // Free memory is of no use to peers if this node would refuse their tasks anyway.
  const canTakeTask = acceptsTasks(state) && free.slots > 0;
  // A move takes time, and could end on a Spot node.
  const isPinned = ({ key }: ReadonlyTask): boolean => isOnDemandNode(state) && onDemand.urgentHere.has(key);
  const immovable = [...state.tasks.values()].filter(
    (task) => !isMovable(task.spec, task.leaseState.lease, task.canSave) || isPinned(task),
  );
  const record = {
    freeMemoryMiB: canTakeTask ? Math.max(0, free.memoryMiB) : 0,
    freeGpuMemoryMiB: canTakeTask ? Math.max(0, usableGpuMemoryMiB(free)) : 0,
    cachedData: state.cachedData,
    work: state.newestTaskAt,
    // Even a zero tells the peers to look for a deadline that is at risk: see queue/at-risk.ts.
    urgentTasks: onDemand.isRequested || onDemand.hasTaskAtRisk ? onDemand.urgentWaiting : undefined,
    onDemandWish: onDemand.wish,
    lacksS3: state.outage.lostSinceMs !== null,
    immovableTasks: immovable.length,
    immovableKeys: immovable.map(({ key }) => key),
    unpreparedTasks: countUnpreparedTasks(state),
    indexOutage: findIndexOutage(state),
  };
  const json = JSON.stringify(record);
  if (lastPublished?.json === json) return;
  state.lastPublished = { json, atMs: state.nowMs };
  emit(state, { type: 'publish', ...record });
}

/**
 * Makes the peers poll the queue, by announcing a task in gossip as if it had just been submitted. The announced time
 * is in seconds, and must grow with each task, because peers react only to a higher value.
 */
export function announceTask(state: Writable<'gossip'>): void {
  state.newestTaskAt = Math.max(state.newestTaskAt + 1, Math.floor(state.wallMs / SECOND_MS));
}

/** A task that takes whole GPUs declares no GPU memory, so the devices may have less free than the total suggests. */
function usableGpuMemoryMiB({ gpuMemoryMiB, devices = [] }: Capacity): number {
  if (devices.every(({ freeMiB, totalMiB }) => freeMiB === totalMiB)) return gpuMemoryMiB;
  const freeOnDevicesMiB = sumOf(devices, ({ freeMiB }) => Math.max(0, freeMiB));
  return Math.min(gpuMemoryMiB, freeOnDevicesMiB);
}
