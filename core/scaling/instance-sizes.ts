/** Derives the size of an instance type from its name, so that nodes and functions agree on it without asking EC2. */
import type { Resources } from '../resources.js';

export interface InstanceSize {
  readonly vCpus: number;
  readonly memoryMiB: number;
  readonly gpus: number;
  /** The memory of all GPUs together. */
  readonly gpuMemoryMiB: number;
}

const GIB_PER_VCPU: Readonly<Record<string, number>> = { c: 2, m: 4, r: 8, i: 8 };

/** Returns null if the name does not tell the size. */
export function instanceSize(instanceType: string): InstanceSize | null {
  const [, series = '', size = '', factor = ''] =
    /^([a-z]+)\d[a-z0-9-]*\.(large|(\d*)xlarge)$/.exec(instanceType) ?? [];
  const gibPerVCpu = GIB_PER_VCPU[series];
  if (gibPerVCpu === undefined) return null;
  const vCpus = size === 'large' ? 2 : 4 * (factor === '' ? 1 : Number(factor));
  return { vCpus, memoryMiB: vCpus * gibPerVCpu * 1024, gpus: 0, gpuMemoryMiB: 0 };
}

/** What a node of this size offers to tasks at least, after the kernel, the system, and the agent have their share. */
export const taskCapacity = ({ vCpus, memoryMiB, gpus, gpuMemoryMiB }: InstanceSize): Resources => ({
  cpus: vCpus,
  memoryMiB: Math.max(0, Math.floor(memoryMiB * 0.95) - 1024),
  gpus,
  gpuMemoryMiB,
});

/** Estimates the hourly On-Demand price in dollars. It only ranks sizes: EC2 chooses among types by real prices. */
export const estimatedPrice = ({ vCpus, memoryMiB, gpuMemoryMiB }: InstanceSize): number =>
  0.034 * vCpus + (0.0036 * memoryMiB + 0.03 * gpuMemoryMiB) / 1024;
