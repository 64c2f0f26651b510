/** Costs of a single task on a host, in ms of delay. */
import { numberArray } from './numbers.ts';

/** The default rate of a transfer between two nodes, in MiB/s: 1 Gbit/s, less the overhead of S3. */
const DEFAULT_MIBPS = 100;
/**
 * The cost of a data set that must be downloaded, in ms. A higher value increases the weight of cached data relative to
 * transfers and load.
 */
const COLD_MS = 60_000;
/** The additional cost of a fully loaded host compared to an idle one, in ms. */
export const LOAD_MS = 30_000;
/**
 * The cost of each additional task that the plan assigns to the same host, in ms. Such tasks share the network link and
 * the processors.
 */
export const CROWD_MS = 2_000;

/** Returns the time until the task runs on the host, in ms. */
export function startsInMs(task: DisplacedWork, host: WorkHost): number {
  const transferMs = ((task.stateMiB ?? 0) / Math.max(0.001, host.bandwidthMiBps ?? DEFAULT_MIBPS)) * 1_000;
  return Math.round(Math.max(transferMs, host.readyInMs ?? 0)) + coldData(task, host) * COLD_MS;
}

/** Returns the number of data sets that the host must download. */
export function coldData(task: DisplacedWork, host: WorkHost): number {
  let cold = 0;
  for (const digest of task.data ?? []) if (host.cachedData?.includes(digest) !== true) cold++;
  return cold;
}

/** Returns a value from 0 to 1. */
export const loadOf = (host: WorkHost): number => Math.min(1, Math.max(0, host.load ?? 0));

/**
 * Returns the cost of each task on each host without other tasks, row by row, in ms of delay. Infinity if it does not
 * fit. A node plans only once, so most of this code runs before the JIT compiler optimizes it. The code therefore uses a
 * short loop over columns, with corrections for cached data.
 */
export function costsOf(tasks: readonly DisplacedWork[], hosts: readonly WorkHost[]): number[] {
  const column = (read: (host: WorkHost) => number): number[] => {
    const values = numberArray(hosts.length, 0);
    for (const [j, host] of hosts.entries()) values[j] = read(host);
    return values;
  };
  const columns: Columns = {
    free: column((host) => (host.slots === 0 ? Number.NEGATIVE_INFINITY : host.freeMemoryMiB)),
    freeGpu: column((host) => host.freeGpuMemoryMiB),
    mibps: column((host) => Math.max(0.001, host.bandwidthMiBps ?? DEFAULT_MIBPS)),
    ready: column((host) => host.readyInMs ?? 0),
    load: column((host) => Math.round(loadOf(host) * LOAD_MS)),
  };
  const warm = whereCached(hosts);
  const costs = numberArray(tasks.length * hosts.length, Number.POSITIVE_INFINITY);
  tasks.forEach((task, i) => {
    const row = i * hosts.length;
    fillRow(costs, row, task, columns);
    for (const digest of task.data ?? []) {
      for (const j of warm.get(digest) ?? []) costs[row + j] = (costs[row + j] as number) - COLD_MS;
    }
  });
  return costs;
}

interface Columns {
  readonly free: readonly number[];
  readonly freeGpu: readonly number[];
  readonly mibps: readonly number[];
  readonly ready: readonly number[];
  readonly load: readonly number[];
}

/**
 * Writes a task's cost on each host where it fits, from the index `row` on, as if no host had its data. This is a
 * separate function because short functions are compiled earlier.
 */
function fillRow(costs: number[], row: number, task: DisplacedWork, columns: Columns): void {
  const { memoryMiB, gpuMemoryMiB, stateMiB = 0, data = [] } = task;
  const { free, freeGpu, mibps, ready, load } = columns;
  const coldMs = data.length * COLD_MS;
  for (let j = 0; j < free.length; j++) {
    if (memoryMiB > (free[j] as number) || gpuMemoryMiB > (freeGpu[j] as number)) continue;
    const ms = (stateMiB / (mibps[j] as number)) * 1_000;
    costs[row + j] = Math.round(Math.max(ms, ready[j] as number)) + coldMs + (load[j] as number);
  }
}

/** Returns the hosts that have each data set, without duplicates. */
function whereCached(hosts: readonly WorkHost[]): ReadonlyMap<string, readonly number[]> {
  const found = new Map<string, number[]>();
  hosts.forEach((host, j) => {
    for (const digest of host.cachedData ?? []) {
      const where = found.get(digest);
      if (where === undefined) found.set(digest, [j]);
      else if (where.at(-1) !== j) where.push(j);
    }
  });
  return found;
}

/** Work that needs a host. {@link WorkHost} is a node that can run it. */
export interface DisplacedWork {
  /** A unique ID: `id.run` of a task, or the name of a replica. */
  readonly task: string;
  readonly memoryMiB: number;
  readonly gpuMemoryMiB: number;
  /** The state that must be transferred, in MiB. Default: 0, for a restart. */
  readonly stateMiB?: number;
  /** Digests of the data that it reads. Peers publish theirs in the same form. Default: none. */
  readonly data?: readonly string[];
}

/** A node that can run work. Unknown values are optional. */
export interface WorkHost {
  readonly id: string;
  readonly freeMemoryMiB: number;
  readonly freeGpuMemoryMiB: number;
  readonly cachedData?: readonly string[];
  /** The load from 0 to 1. Default: 0. */
  readonly load?: number;
  /** The rate of a transfer to the node, in MiB/s. Default: {@link DEFAULT_MIBPS}. */
  readonly bandwidthMiBps?: number;
  /** The maximum number of additional tasks. Default: no limit. */
  readonly slots?: number;
  /** The time until the node has booted, in ms. Default: 0. */
  readonly readyInMs?: number;
}
