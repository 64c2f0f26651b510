/** Computes the memory on this node that tasks use, that is reserved for peers, and that is free. Tells it to peers. */
import { after } from '../../time.js';
import type { TaskSpec } from '../queue/task.js';
import { waitsUntil } from './calls.js';
import { allowedSlots } from './node-problem.js';
import type { Room, WorkerState } from './state.js';

export interface FreeRoom extends Room {
  /** The number of tasks that can be added. */
  readonly slots: number;
}

export function freeRoom(state: WorkerState): FreeRoom {
  const { room, workload } = state.options;
  let { memoryMiB, gpuMemoryMiB } = room;
  let slots = workload.maxTasks;
  const subtract = (spec: TaskSpec): void => {
    memoryMiB -= spec.memoryMiB;
    gpuMemoryMiB -= spec.gpuMemoryMiB;
    slots--;
  };
  for (const held of state.held.values()) subtract(held.spec);
  for (const [task, { spec }] of state.reserved) if (!state.held.has(task)) subtract(spec);
  return { memoryMiB, gpuMemoryMiB, slots: state.isCordoned ? 0 : allowedSlots(state, slots) };
}

export const fits = (spec: Pick<TaskSpec, 'memoryMiB' | 'gpuMemoryMiB'>, free: FreeRoom): boolean =>
  free.slots > 0 && spec.memoryMiB <= free.memoryMiB && spec.gpuMemoryMiB <= free.gpuMemoryMiB;

export const less = (free: FreeRoom, spec: TaskSpec): FreeRoom => ({
  memoryMiB: free.memoryMiB - spec.memoryMiB,
  gpuMemoryMiB: free.gpuMemoryMiB - spec.gpuMemoryMiB,
  slots: free.slots - 1,
});

/** Checks if a task could be added, so that a poll is useful. */
export const hasRoom = (free: FreeRoom): boolean => free.slots > 0 && free.memoryMiB > 0;

export const acceptsWork = (state: WorkerState): boolean => state.phase === 'running' && state.leaving === null;

/** Deletes expired reservations. */
export function dropExpired(state: WorkerState): void {
  for (const [task, { untilMs }] of state.reserved) {
    if (waitsUntil(state, untilMs)) continue;
    state.reserved.delete(task);
    state.queue.changed = true;
  }
}

/** Updates this node's gossip record for tasks. */
export function reconcilePublish(state: WorkerState): void {
  const { published, timings } = state;
  if (published !== null && waitsUntil(state, after(published.atMs, timings.publishMs))) return;
  const { memoryMiB, gpuMemoryMiB, slots } = freeRoom(state);
  // Publish only room that other nodes can use.
  const open = acceptsWork(state) && slots > 0;
  const reported = {
    freeMemoryMiB: open ? Math.max(0, memoryMiB) : 0,
    freeGpuMemoryMiB: open ? Math.max(0, gpuMemoryMiB) : 0,
    cachedData: state.cachedData,
    work: state.work,
    onDemandRequested: state.onDemandRequested.on,
    immovableTasks: [...state.held.values()].filter(({ spec }) => spec.checkpoint === null).length,
  };
  const text = JSON.stringify(reported);
  if (published?.text === text) return;
  state.published = { text, atMs: state.nowMs };
  state.emit({ type: 'publish', ...reported });
}
