/** The resources that tasks need and that nodes offer, with the arithmetic that every placement decision shares. */

export interface Resources {
  /** The number of vCPUs. A task that names none needs 0, so it fits beside any other. */
  readonly cpus: number;
  readonly memoryMiB: number;
  /** The number of whole GPUs. Tasks that share GPUs name only their GPU memory. gpus.ts assigns the devices. */
  readonly gpus: number;
  readonly gpuMemoryMiB: number;
}

const RESOURCE_NAMES = ['cpus', 'memoryMiB', 'gpus', 'gpuMemoryMiB'] as const;
export type ResourceName = (typeof RESOURCE_NAMES)[number];

export const NO_RESOURCES: Resources = { cpus: 0, memoryMiB: 0, gpus: 0, gpuMemoryMiB: 0 };

/** Checks whether there is enough of everything. A resource that either side leaves out is not compared. */
export const fits = (need: Partial<Resources>, free: Partial<Resources>): boolean =>
  isEnough(need.memoryMiB, free.memoryMiB) &&
  isEnough(need.cpus, free.cpus) &&
  isEnough(need.gpus, free.gpus) &&
  isEnough(need.gpuMemoryMiB, free.gpuMemoryMiB);

/** Returns the first resource of which there is not enough, or null if the need fits. */
export const missingResource = (need: Partial<Resources>, free: Partial<Resources>): ResourceName | null =>
  RESOURCE_NAMES.find((name) => !isEnough(need[name], free[name])) ?? null;

const isEnough = (need = 0, free = Number.POSITIVE_INFINITY): boolean => need === 0 || need <= free;

const combine =
  (operation: (a: number, b: number) => number) =>
  (a: Resources, b: Resources): Resources => ({
    cpus: operation(a.cpus, b.cpus),
    memoryMiB: operation(a.memoryMiB, b.memoryMiB),
    gpus: operation(a.gpus, b.gpus),
    gpuMemoryMiB: operation(a.gpuMemoryMiB, b.gpuMemoryMiB),
  });

export const add = combine((a, b) => a + b);
export const subtract = combine((a, b) => a - b);
/** Returns the least resources into which each of the two fits. */
export const largest = combine(Math.max);

/** Returns the need's share of the resource of which it takes the most. Resources that the total lacks do not count. */
export function dominantShare(need: Resources, total: Resources): number {
  let share = 0;
  for (const name of RESOURCE_NAMES) if (total[name] > 0) share = Math.max(share, need[name] / total[name]);
  return share;
}
