/**
 * Prevents starvation. Small tasks that fit into the free memory could delay a large task indefinitely. If a task is
 * the first one of a node for a long time, that node reserves room for it. It then starts later tasks only if they fit
 * beside the reservation, so the room becomes free. As in EASY backfilling, each node reserves room for at most one
 * task, the first one. Unlike EASY backfilling, this does not depend on estimates of when other tasks end.
 *
 * If the assigned node is too small or stays full, the next nodes in the ranking also reserve room. Each one waits
 * twice as long as the one before, so few nodes have reserved room for the same task. Reservations do not delay tasks
 * that are more urgent or older, or tasks from a handoff.
 */

import type { TaskSpec } from '../queue/task.js';
import { devicesFor, type FreeRoom, fits, less } from './room.js';
import type { WorkerState } from './state.js';

/** Checks if a node reserves room for a task that has been first for `standsFirstMs`. The assigned node has rank 0. */
export const shouldReserveRoom = (rank: number, standsFirstMs: number, keepMs: number): boolean =>
  standsFirstMs >= keepMs * 2 ** Math.min(rank, 30);

/** Checks if the task can start on this node when no other task runs. Otherwise, a reservation would be useless. */
export const couldHold = ({ options: { room, workload, admit } }: WorkerState, spec: TaskSpec): boolean =>
  fits(spec, { ...room, slots: workload.maxTasks }) && (admit?.(spec, []) ?? null) === null;

/** Checks if a task fits without the reserved room. */
export const fitsBeside = (spec: TaskSpec, free: FreeRoom, kept: TaskSpec): boolean =>
  fits(spec, free) &&
  free.slots > 1 &&
  spec.memoryMiB <= free.memoryMiB - kept.memoryMiB &&
  (spec.gpuMemoryMiB === 0 || spec.gpuMemoryMiB <= free.gpuMemoryMiB - kept.gpuMemoryMiB) &&
  (devicesFor(spec, free)?.length === 0 || devicesFor(kept, less(free, spec)) !== null);
