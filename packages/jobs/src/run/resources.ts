/** The vCPUs and the memory of a task of `synkti run` that does not name them. */
import { misfit, type Room } from '@synkti/aws/tasks/room';
import { gpusText } from '@synkti/core/tasks/node-types';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { countText, showMiB } from '@synkti/core/text/format';
import type { Table } from './tables.ts';

export const DEFAULT_RESOURCES = { cpus: 2, memory: 4_096 } as const;
const STEP_MIB = 128;

/**
 * Lowers the vCPUs and the memory that the user has not set until a node holds the task. If none does, it returns the
 * task unchanged, and the submission gives the reason.
 */
export function fitDefaultResources(task: TaskSpec, given: Table, room: Room): TaskSpec {
  const leastMiB = given.memory === undefined ? STEP_MIB : task.memoryMiB;
  for (let { memoryMiB } = task; memoryMiB >= leastMiB; memoryMiB -= STEP_MIB) {
    const candidates = [{ ...task, memoryMiB }, ...(given.cpus === undefined ? [{ ...task, memoryMiB, cpus: 1 }] : [])];
    const found = candidates.find((one) => misfit(one, room, '') === null);
    if (found !== undefined) return found;
  }
  return task;
}

/** Lists what a task reserves, such as "2 vCPUs" and its memory, GPUs, and disk. */
export const resourcesText = (task: TaskSpec): string =>
  [
    task.cpus === undefined ? [] : countText(task.cpus, 'vCPU'),
    `${showMiB(task.memoryMiB)} of memory`,
    gpusText(task) ?? [],
    task.gpuMemoryMiB === 0 ? [] : `${showMiB(task.gpuMemoryMiB)} of GPU memory`,
    task.diskGiB === undefined ? [] : `${task.diskGiB} GiB of disk`,
  ]
    .flat()
    .join(', ');
