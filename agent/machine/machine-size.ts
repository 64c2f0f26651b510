/** The vCPUs and the memory on which a node bases its decisions. */
import { availableParallelism, freemem } from 'node:os';
import { instanceSize, unknownSize } from '@synkti/core/hardware/instance-sizes';
import { offerOf } from '@synkti/core/sizes/fit';
import type { Spec, TasksWorkload } from '@synkti/core/spec/spec';
import { MIB } from '@synkti/core/units';
import type { RehearsalFolders } from './config.ts';

export interface MachineSize {
  readonly cpus: number;
  readonly freeMemoryMiB: number;
}

/** A rehearsed node of an unknown type has as much memory per vCPU as a general purpose instance. */
const ASSUMED_MIB_PER_VCPU = 4_096;

/** The nodes of a rehearsal share one machine, so each acts as if it had the resources of its instance type. */
export function measureMachine(instanceType: string, rehearsal?: RehearsalFolders): MachineSize {
  const size = instanceSize(instanceType);
  if (typeof rehearsal?.shared !== 'string') {
    return { cpus: size?.vCpus ?? availableParallelism(), freeMemoryMiB: Math.floor(freemem() / MIB) };
  }
  const { vCpus } = size ?? unknownSize(instanceType);
  return { cpus: vCpus, freeMemoryMiB: size?.memoryMiB ?? vCpus * ASSUMED_MIB_PER_VCPU };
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
