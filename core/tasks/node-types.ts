/** Decides whether one of a cluster's instance types holds a whole task: its vCPUs, its memory, and its GPUs. */
import { gpuModelsOf } from '../hardware/gpu-models.ts';
import { type InstanceSize, instanceSize, taskCapacity } from '../hardware/instance-sizes.ts';
import { holds, requestsMetBy } from '../sizes/fit.ts';
import { idleDevices } from '../sizes/gpus.ts';
import { catalogOf } from '../sizes/node-sizes.ts';
import { allowedOnDemandSlots, baseSlots } from '../spec/on-demand.ts';
import type { LaunchSpec, Spec } from '../spec/spec.ts';
import { countText, showMiB } from '../text/format.ts';
import { taskNeed } from './need.ts';
import type { TaskSpec } from './queue/task.ts';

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
  return sizes.map((size, at) => ({
    ...size,
    ...requestsMetBy({ instanceType: names[at] ?? '' }),
    devices: Array<number>(size.gpus).fill(size.gpuMemoryMiB / size.gpus),
  }));
}

const certainMiB = (type: NodeType): number => taskCapacity({ ...type, gpuMemoryMiB: 0 }).memoryMiB;

/** Returns the most memory that a task can count on. */
export const mostMemoryMiB = ({ types, memoryMiB }: AllowedTypes): number =>
  memoryMiB ?? Math.max(...types.map(certainMiB));

/** Without `cpus`, a task may ask for all the memory that a node could have free at best. */
const memoryLimitMiB = (task: TaskSpec, type: NodeType, { memoryMiB }: AllowedTypes): number =>
  memoryMiB ?? (task.cpus === undefined ? type.memoryMiB - LEFT_FREE_MIB : certainMiB(type));

function typesHolding(task: TaskSpec, allowed: AllowedTypes): readonly NodeType[] {
  // Without any GPU type, `gpuMemory` of the workload alone decides: see misfit.
  const hasGpus = allowed.types.some(({ gpus }) => gpus > 0);
  const unlimited = Number.POSITIVE_INFINITY;
  return allowed.types.filter((type) => {
    const gpuMemoryMiB = hasGpus && type.gpus === 0 ? 0 : unlimited;
    const gpus = { gpus: hasGpus ? type.gpus : unlimited, gpuMemoryMiB, devices: idleDevices(type.devices) };
    // Every type can get any disk, and can be On-Demand. `whyNoLaunch` and `offersOnDemand` check the limits.
    const requests = { gpuModels: type.gpuModels, diskGiB: unlimited, onDemand: true } as const;
    return holds(
      { cpus: type.vCpus, memoryMiB: memoryLimitMiB(task, type, allowed), ...gpus, ...requests },
      taskNeed(task),
    );
  });
}

const withinLimit = (types: readonly NodeType[], { totalVCpuMax }: AllowedTypes): readonly NodeType[] =>
  types.filter(({ vCpus }) => totalVCpuMax === undefined || vCpus <= totalVCpuMax);

/**
 * True if the cluster can have a node for a task that requires On-Demand. Only a cluster that sizes its slots for its tasks
 * launches one on request, so any other needs an On-Demand base.
 */
export const offersOnDemand = (spec: Spec): boolean =>
  spec.launch.onDemandAfter === 0 || (catalogOf(spec) === null ? baseSlots(spec) : allowedOnDemandSlots(spec)) > 0;

/** What the launches of a cluster can give to a task. */
export interface Launchable {
  readonly gpuModels: readonly string[];
  /** This is 0 without `capacity.maxTaskDisk`. */
  readonly maxDiskGiB: number;
}

interface LaunchFacts extends Pick<LaunchSpec, 'maxTaskDiskGiB'> {
  readonly pools: readonly { readonly instanceType: string }[];
}

export const launchable = ({ pools, maxTaskDiskGiB = 0 }: LaunchFacts): Launchable => ({
  gpuModels: gpuModelsOf(pools.map(({ instanceType }) => instanceType)),
  maxDiskGiB: maxTaskDiskGiB,
});

/** True if a launch can have the task's disk and one of its GPU models. */
export const hasLaunch = ({ diskGiB = 0, gpuModels }: TaskSpec, offered: Launchable): boolean =>
  diskGiB <= offered.maxDiskGiB && (gpuModels?.some((model) => offered.gpuModels.includes(model)) ?? true);

/** Explains why no launch suits the task, as the end of a sentence. Returns null if one does. */
export function whyNoLaunch(task: TaskSpec, offered: Launchable, cluster: string): string | null {
  if (hasLaunch(task, offered)) return null;
  const { diskGiB = 0, gpuModels = [] } = task;
  const { maxDiskGiB } = offered;
  if (diskGiB > maxDiskGiB) {
    return maxDiskGiB === 0
      ? `reserves ${diskGiB} GiB of disk, but "${cluster}" has none to reserve. Deploy the cluster with capacity.maxTaskDisk, such as Size.gibibytes(${diskGiB}).`
      : `reserves ${diskGiB} GiB of disk, but capacity.maxTaskDisk of "${cluster}" is ${maxDiskGiB} GiB. Request less, or raise that limit and deploy the cluster.`;
  }
  return lackingModelsText(gpuModels, offered, cluster);
}

/** A spec does not tell whether its types come from `largestTask`. The synth fails unless the app gets all of these edits. */
export const ADD_GPUS =
  'Submit it to a cluster with GPUs, or deploy this one with three edits. In capacity, remove any largestTask or requirements. List types in capacity.instanceTypes, such as g6.xlarge for L4, and with Scaling.queue also m6i.xlarge for other tasks. Set gpuMemory in Workload.tasks, such as Size.gibibytes(22) for L4.';

export function lackingModelsText(lacking: readonly string[], { gpuModels }: Launchable, cluster: string): string {
  const names = `names the GPU ${lacking.length === 1 ? 'model' : 'models'} ${lacking.join(', ')}`;
  return gpuModels.length === 0
    ? `${names}, but "${cluster}" has no instance type with a known GPU model. ${ADD_GPUS}`
    : `${names}, but "${cluster}" has only ${gpuModels.join(', ')}. Name one of these, or add a type to capacity.instanceTypes.`;
}

/** "2 GPUs of the model A10G or L4". Returns null for a task that names neither a number nor a model. */
export function gpusText({ work: { gpus = 0 }, gpuModels }: TaskSpec): string | null {
  if (gpuModels === undefined) return gpus === 0 ? null : countText(gpus, 'GPU');
  return `${gpus === 0 ? 'GPUs' : countText(gpus, 'GPU')} of the model ${gpuModels.join(' or ')}`;
}

export const hasType = (task: TaskSpec, allowed: AllowedTypes): boolean =>
  withinLimit(typesHolding(task, allowed), allowed).length > 0;

/** Explains why no type can run the task, as the end of a sentence. Returns null if one can. */
export function whyNoType(task: TaskSpec, allowed: AllowedTypes, cluster: string): string | null {
  if (hasType(task, allowed)) return null;
  const holding = typesHolding(task, allowed);
  if (holding.length > 0) {
    const least = Math.min(...holding.map(({ vCpus }) => vCpus));
    return `needs a node with ${least} vCPUs, but capacity.totalVCpuMax of "${cluster}" is ${allowed.totalVCpuMax}. Request less, or raise that limit and deploy the cluster.`;
  }
  const wayOut = 'or deploy the cluster with larger instance types (capacity.largestTask or capacity.instanceTypes).';
  const { cpus = 0, memoryMiB, gpuMemoryMiB } = task;
  const withCpus = allowed.types.filter(({ vCpus }) => vCpus >= cpus);
  if (withCpus.length === 0) {
    const most = Math.max(...allowed.types.map(({ vCpus }) => vCpus));
    return `needs ${cpus} vCPUs, but a node of "${cluster}" has at most ${most}. Request fewer, ${wayOut}`;
  }
  const needs = [
    ...(cpus > 0 ? [countText(cpus, 'vCPU')] : []),
    `${showMiB(memoryMiB)} of memory`,
    ...[gpusText(task) ?? []].flat(),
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
