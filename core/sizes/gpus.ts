/**
 * Assigns the GPUs of a node to its services and tasks. Docker does not: each container that asks for one GPU gets the
 * first. A program that names its GPU memory shares devices as far as they have room. One that only names a number of
 * GPUs gets them for itself.
 */
import type { WorkloadSpec } from '../spec/spec.ts';

/** A GPU. Its position in the list of a node is its index in `nvidia-smi`. */
export interface Device {
  readonly totalMiB: number;
  readonly freeMiB: number;
}

export interface GpuRequest {
  /** The number of GPUs. 0: as few as have the memory. -1: all. */
  readonly gpus: number;
  /** The memory over all GPUs, in MiB. 0: the whole devices. */
  readonly gpuMemoryMiB: number;
}

/** The driver keeps a part of the memory that EC2 advertises, so a request for a whole GPU can be this much too large. */
const ADVERTISED_SHARE = 1.1;

export const idleDevices = (totalsMiB: readonly number[]): readonly Device[] =>
  totalsMiB.map((totalMiB) => ({ totalMiB, freeMiB: totalMiB }));

/** On a user's machine, this variable of the agent lists the indexes of the devices that it may assign. */
export const VISIBLE_GPUS = 'SYNKTI_VISIBLE_GPUS';

/** The other devices count as taken, so that all keep their indexes. With an empty list, no program is assigned any. */
export function onlyVisible(devices: readonly Device[], visible: readonly number[] | null): readonly Device[] {
  if (visible?.length === 0) return [];
  return devices.map((device, index) => (visible?.includes(index) === false ? { ...device, freeMiB: 0 } : device));
}

export const needsGpu = ({ gpus, gpuMemoryMiB }: GpuRequest): boolean => gpus !== 0 || gpuMemoryMiB > 0;

/** Returns the indexes of the devices for a request, or null if they are not free. Without known devices, it gets none. */
export function assignDevices(request: GpuRequest, devices: readonly Device[]): readonly number[] | null {
  if (!needsGpu(request) || devices.length === 0) return [];
  const count = countFor(request, devices);
  const fitting = [...devices.entries()].filter(([, device]) => shareOf(request, count, device) <= device.freeMiB);
  if (fitting.length < count) return null;
  // Programs on one device also share its processors, so idle devices come first.
  fitting.sort(([a, one], [b, other]) => other.freeMiB - one.freeMiB || a - b);
  return fitting
    .slice(0, count)
    .map(([index]) => index)
    .sort((a, b) => a - b);
}

/** Returns the devices after a program has taken its share of these ones. */
export const withAssignment = (
  devices: readonly Device[],
  request: GpuRequest,
  assigned: readonly number[],
): readonly Device[] =>
  devices.map((device, index) =>
    assigned.includes(index)
      ? { ...device, freeMiB: device.freeMiB - shareOf(request, assigned.length, device) }
      : device,
  );

function countFor({ gpus, gpuMemoryMiB }: GpuRequest, devices: readonly Device[]): number {
  if (gpus !== 0) return gpus < 0 ? devices.length : gpus;
  const largestMiB = Math.max(...devices.map(({ totalMiB }) => totalMiB));
  return Math.ceil(gpuMemoryMiB / (largestMiB * ADVERTISED_SHARE));
}

function shareOf({ gpuMemoryMiB }: GpuRequest, count: number, { totalMiB }: Device): number {
  const shareMiB = Math.ceil(gpuMemoryMiB / count);
  const isWhole = shareMiB === 0 || (shareMiB > totalMiB && shareMiB <= totalMiB * ADVERTISED_SHARE);
  return isWhole ? totalMiB : shareMiB;
}

export interface ServiceDevices {
  /** The indexes of the devices of each service that needs some, by its name. */
  readonly byService: ReadonlyMap<string, readonly number[]>;
  /** The services that got devices without room for them. */
  readonly crowded: readonly string[];
  /** What is left for tasks. */
  readonly rest: readonly Device[];
}

export function serviceRequest(workload: WorkloadSpec): GpuRequest {
  if (workload.kind === 'tasks') return { gpus: 0, gpuMemoryMiB: 0 };
  return { gpus: workload.kind === 'container' ? workload.gpus : 0, gpuMemoryMiB: workload.gpuMemoryMiB ?? 0 };
}

/**
 * Assigns devices in the order of the spec, so that a restarted agent finds its containers on the same ones. A service
 * must run, so one that finds no room gets the emptiest devices anyway.
 */
export function assignToServices(workloads: readonly WorkloadSpec[], all: readonly Device[]): ServiceDevices {
  const byService = new Map<string, readonly number[]>();
  const crowded: string[] = [];
  let rest = all;
  for (const workload of workloads) {
    const request = serviceRequest(workload);
    if (!needsGpu(request) || all.length === 0) continue;
    let assigned = assignDevices(request, rest);
    if (assigned === null) {
      crowded.push(workload.name);
      const emptiest = [...rest.entries()].sort(([a, one], [b, other]) => other.freeMiB - one.freeMiB || a - b);
      assigned = emptiest.slice(0, countFor(request, rest)).map(([index]) => index);
    }
    byService.set(workload.name, assigned);
    rest = withAssignment(rest, request, assigned);
  }
  // If services take everything, `gpuMemory` of the task workload is the owner's decision to share the devices.
  return { byService, crowded, rest: rest.some(({ freeMiB }) => freeMiB > 0) ? rest : all };
}

/** Returns the variables that limit a process to its devices. CUDA's own order of devices can differ from the driver's. */
export const deviceVariables = (assigned: readonly number[]): Readonly<Record<string, string>> =>
  assigned.length === 0 ? {} : { CUDA_DEVICE_ORDER: 'PCI_BUS_ID', CUDA_VISIBLE_DEVICES: assigned.join(',') };
