/** Decides whether one of a cluster's instance types holds a whole task: its vCPUs, its memory, and its GPUs. */
import { idleDevices } from '../gpus.js';
import { taskNeed } from '../scaling/demand.js';
import { type InstanceSize, instanceSize, taskCapacity } from '../scaling/instance-sizes.js';
import { countText, showMiB } from '../text/format.js';
import { holds } from './fit.js';
import type { TaskSpec } from './queue/task.js';

export interface NodeType extends Omit<InstanceSize, 'gpuMemoryMiB'> {
  /** The memory of each GPU in MiB. It is empty if that is unknown. */
  readonly devices: readonly number[];
}

export interface AllowedTypes {
  readonly types: readonly NodeType[];
  /** The memory that `Workload.tasks` gives to tasks on every node. Null: it depends on the type. */
  readonly memoryMiB: number | null;
  readonly totalVCpuMax?: number | undefined;
}

/** Memory in MiB that an agent reserves for the system if the spec sets no limit for tasks. */
export const LEFT_FREE_MIB = 512;

/** Returns null unless every name tells its size, because an unknown type might hold any task. */
export function namedTypes(names: readonly string[]): readonly NodeType[] | null {
  const sizes = names.flatMap((name) => instanceSize(name) ?? []);
  if (sizes.length === 0 || sizes.length < names.length) return null;
  return sizes.map((size) => ({ ...size, devices: Array<number>(size.gpus).fill(size.gpuMemoryMiB / size.gpus) }));
}

const certainMiB = (type: NodeType): number => taskCapacity({ ...type, gpuMemoryMiB: 0 }).memoryMiB;

/** Returns the most memory that a task can count on. */
export const mostMemoryMiB = ({ types, memoryMiB }: AllowedTypes): number =>
  memoryMiB ?? Math.max(...types.map(certainMiB));

/** Earlier releases accept a task up to the memory that a node could have free at best, so that limit stays without `cpus`. */
const memoryLimitMiB = (task: TaskSpec, type: NodeType, { memoryMiB }: AllowedTypes): number =>
  memoryMiB ?? (task.cpus === undefined ? type.memoryMiB - LEFT_FREE_MIB : certainMiB(type));

function typesHolding(task: TaskSpec, allowed: AllowedTypes): readonly NodeType[] {
  // Without any GPU type, `gpuMemory` of the workload alone decides: see misfit.
  const hasGpus = allowed.types.some(({ gpus }) => gpus > 0);
  const unlimited = Number.POSITIVE_INFINITY;
  return allowed.types.filter((type) => {
    const gpus = { gpus: hasGpus ? type.gpus : unlimited, gpuMemoryMiB: unlimited, devices: idleDevices(type.devices) };
    return holds({ cpus: type.vCpus, memoryMiB: memoryLimitMiB(task, type, allowed), ...gpus }, taskNeed(task));
  });
}

const withinLimit = (types: readonly NodeType[], { totalVCpuMax }: AllowedTypes): readonly NodeType[] =>
  types.filter(({ vCpus }) => totalVCpuMax === undefined || vCpus <= totalVCpuMax);

/** Explains why no type can run the task, as the end of a sentence. Returns null if one can. */
export function whyNoType(task: TaskSpec, allowed: AllowedTypes, cluster: string): string | null {
  const holding = typesHolding(task, allowed);
  if (withinLimit(holding, allowed).length > 0) return null;
  if (holding.length > 0) {
    const least = Math.min(...holding.map(({ vCpus }) => vCpus));
    return `needs a node with ${least} vCPUs, but capacity.totalVCpuMax of "${cluster}" is ${allowed.totalVCpuMax}. Request less, or raise that limit and deploy the cluster.`;
  }
  const wayOut = 'or deploy the cluster with larger instance types (capacity.largestTask or capacity.instanceTypes).';
  const { cpus = 0, memoryMiB, gpuMemoryMiB, work } = task;
  const withCpus = allowed.types.filter(({ vCpus }) => vCpus >= cpus);
  if (withCpus.length === 0) {
    const most = Math.max(...allowed.types.map(({ vCpus }) => vCpus));
    return `needs ${cpus} vCPUs, but a node of "${cluster}" has at most ${most}. Request fewer, ${wayOut}`;
  }
  const needs = [
    ...(cpus > 0 ? [countText(cpus, 'vCPU')] : []),
    `${showMiB(memoryMiB)} of memory`,
    ...(work.gpus ? [countText(work.gpus, 'GPU')] : []),
    ...(gpuMemoryMiB > 0 ? [`${showMiB(gpuMemoryMiB)} of GPU memory`] : []),
  ];
  const mostMiB = mostMemoryMiB({ ...allowed, types: withCpus });
  const limit = memoryMiB > mostMiB ? ` Such a task can have at most ${mostMiB} MiB (${showMiB(mostMiB)}).` : '';
  return `needs ${needs.join(' and ')}, but no instance type of "${cluster}" has that much for tasks.${limit} Request less, ${wayOut}`;
}

/** True if the task is accepted, although no node is certain to have enough memory free for it. */
export const mayNotFit = (task: TaskSpec, allowed: AllowedTypes): boolean =>
  allowed.memoryMiB === null &&
  withinLimit(typesHolding(task, allowed), allowed).every((type) => task.memoryMiB > certainMiB(type));
