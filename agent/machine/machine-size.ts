/** The vCPUs and the memory on which a node bases its decisions. */
import { availableParallelism, freemem } from 'node:os';
import { instanceSize } from '../../core/scaling/instance-sizes.js';
import type { Spec, TasksWorkload } from '../../core/spec/spec.js';
import { offerOf } from '../../core/tasks/fit.js';
import { MIB } from '../../core/units.js';
import type { RehearsalFolders } from './config.js';

export interface MachineSize {
  readonly cpus: number;
  readonly freeMemoryMiB: number;
}

/** The nodes of a rehearsal share one machine, so each acts as if it had the resources of its instance type. */
export function measureMachine(instanceType: string, rehearsal?: RehearsalFolders): MachineSize {
  const size = instanceSize(instanceType);
  const isRehearsed = typeof rehearsal?.shared === 'string';
  return {
    cpus: size?.vCpus ?? availableParallelism(),
    freeMemoryMiB: isRehearsed && size !== null ? size.memoryMiB : Math.floor(freemem() / MIB),
  };
}

/** If the spec sets no memory limit for tasks, they get all free memory except this reserve for the node itself. */
const RESERVED_MIB = 512;

export function memoryForTasks(
  { workloads }: Pick<Spec, 'workloads'>,
  workload: TasksWorkload,
  instanceType: string,
  freeMemoryMiB: number,
): number {
  if (workload.memoryMiB !== null) return workload.memoryMiB;
  const size = instanceSize(instanceType);
  // A node is launched for tasks that fit its type. If it refused them, they would wait, or cause one launch after another.
  const promisedMiB = size !== null && workloads.length === 1 ? offerOf(size, workloads).memoryMiB : 0;
  return Math.max(promisedMiB, freeMemoryMiB - RESERVED_MIB);
}
