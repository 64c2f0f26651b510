/**
 * Says whether a task fits a node, and why not. The worker, the sizer, `submit`, and `tasks show` all ask here. If the
 * sizer had another answer than the worker, it would launch nodes that stay idle, or none for a task that waits.
 */
import { gpuModelOf, hasGpus } from '../hardware/gpu-models.ts';
import { type InstanceSize, taskCapacity } from '../hardware/instance-sizes.ts';
import {
  dominantShare,
  missingResource,
  type Requests,
  type ResourceName,
  type Resources,
  subtract,
} from '../hardware/resources.ts';
import type { PoolSpec, WorkloadSpec } from '../spec/spec.ts';
import { sumOf } from '../sum.ts';
import { assignDevices, assignToServices, type Device, idleDevices, needsGpu, withAssignment } from './gpus.ts';

/** What a node has free for tasks. */
export interface Offer extends Resources {
  /** The GPUs. If the list is absent or empty, only the number of GPUs and the sum of their memory are compared. */
  readonly devices?: readonly Device[];
}

export const devicesOf = ({ gpus, gpuMemoryMiB }: Pick<Resources, 'gpus' | 'gpuMemoryMiB'>): readonly Device[] =>
  Number.isFinite(gpus) && gpuMemoryMiB > 0 ? idleDevices(Array<number>(gpus).fill(gpuMemoryMiB / gpus)) : [];

/** Returns what an empty node of this size is certain to offer, beside the services among these workloads. */
export function offerOf(size: InstanceSize, workloads: readonly WorkloadSpec[]): Offer {
  const tasks = workloads.find((workload) => workload.kind === 'tasks');
  const servicesMiB = sumOf(workloads, ({ kind, memoryMiB }) => (kind === 'tasks' ? 0 : (memoryMiB ?? 0)));
  const whole = taskCapacity(size);
  return {
    ...whole,
    memoryMiB: tasks?.memoryMiB ?? Math.max(0, whole.memoryMiB - servicesMiB),
    // The workload has one figure for all nodes. A task that names only its GPU memory would fit a node without GPUs.
    gpuMemoryMiB: size.gpus === 0 ? 0 : (tasks?.gpuMemoryMiB ?? whole.gpuMemoryMiB),
    devices: assignToServices(workloads, devicesOf(size)).rest,
    diskGiB: size.diskGiB,
    gpuModels: size.gpuModels,
  };
}

/** A node, with the disk that its launch has given it for tasks. */
export interface LaunchedNode {
  readonly instanceType: string;
  readonly diskGiB?: number | undefined;
  readonly lifecycle?: 'spot' | 'on-demand' | undefined;
}

export function requestsMetBy({ instanceType, diskGiB, lifecycle }: LaunchedNode): Requests {
  const model = gpuModelOf(instanceType);
  return {
    ...(lifecycle === 'on-demand' && { onDemand: true }),
    ...(diskGiB !== undefined && { diskGiB }),
    ...(model !== undefined && { gpuModels: [model] }),
  };
}

/**
 * Returns the part of a node's capacity that follows from its launch. A node that finds no GPUs trusts the workload's
 * `gpuMemory`. So one without any would take the tasks that are meant for the GPU nodes of its cluster, unless its type counts.
 */
export function asLaunched(node: LaunchedNode, pools: readonly PoolSpec[]): Partial<Resources> {
  const lacksGpus = !hasGpus(node.instanceType) && pools.some(({ instanceType }) => hasGpus(instanceType));
  return { ...requestsMetBy(node), ...(lacksGpus && { gpus: 0, gpuMemoryMiB: 0 }) };
}

/**
 * Ranks a task by how few nodes can run it. The sizer and the workers place the highest first. Otherwise a task that any
 * node could run would take the node that was launched for another, which would then need a second one.
 */
export const rarity = (need: Resources): number =>
  (need.onDemand ? 4 : 0) +
  Number(needsGpu(need)) +
  Number(need.diskGiB !== undefined) +
  (need.gpuModels ? 1 / need.gpuModels.length : 0);

/** A task that names its GPU memory shares its GPUs with others, so it takes no whole GPU. */
export const exclusivePart = (need: Resources): Resources => (need.gpuMemoryMiB > 0 ? { ...need, gpus: 0 } : need);

/** Returns the first resource of which the offer has too little, or null if the task fits. */
export function whyNot(need: Resources, offer: Offer): ResourceName | null {
  const missing = missingResource(exclusivePart(need), offer);
  return missing ?? (needsGpu(need) && assignDevices(need, offer.devices ?? []) === null ? 'gpus' : null);
}

export const holds = (offer: Offer, need: Resources): boolean => whyNot(need, offer) === null;

/** Returns what remains once a task runs on the given GPUs, which default to those that it would get. */
export function without(offer: Offer, need: Resources, assigned?: readonly number[]): Offer {
  const { cpus, memoryMiB, gpus, gpuMemoryMiB, diskGiB, gpuModels, onDemand } = subtract(offer, exclusivePart(need));
  const { devices: before = [] } = offer;
  const devices = needsGpu(need) ? withAssignment(before, need, assigned ?? assignDevices(need, before) ?? []) : before;
  return { cpus, memoryMiB, gpus, gpuMemoryMiB, diskGiB, gpuModels, onDemand, devices };
}

/** Returns the task's share of the resource of which it takes the most. */
export const shareOf = (need: Resources, offer: Offer): number => dominantShare(exclusivePart(need), offer);
