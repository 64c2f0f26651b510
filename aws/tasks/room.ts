/**
 * Reads the capacity of the cluster's nodes for tasks. A task that needs more would wait indefinitely, so it is
 * rejected.
 */

import { DescribeInstanceTypesCommand, type EC2Client, type GpuDeviceInfo } from '@aws-sdk/client-ec2';
import { knownGpuModel } from '@synkti/core/hardware/gpu-models';
import { requestsMetBy } from '@synkti/core/sizes/fit';
import { assignDevices, idleDevices } from '@synkti/core/sizes/gpus';
import type { Spec, TasksWorkload } from '@synkti/core/spec/spec';
import { taskNeed } from '@synkti/core/tasks/need';
import {
  ADD_GPUS,
  type AllowedTypes,
  type Launchable,
  LEFT_FREE_MIB,
  lackingModelsText,
  launchable,
  mostMemoryMiB,
  type NodeType,
  namedTypes,
  whyNoLaunch,
  whyNoType,
} from '@synkti/core/tasks/node-types';
import { whyNoOnDemand } from '@synkti/core/tasks/on-demand-offer';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { violatedRule } from '@synkti/core/tasks/rules';
import { countText, showMiB } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { deniedAction } from '../failure.ts';
import { allOf } from '../pages.ts';

export interface Room {
  /** Capacity of the largest node in MiB. Null: unknown. */
  readonly memoryMiB: number | null;
  readonly gpuMemoryMiB: number;
  readonly gpus: number | null;
  /** The memory of each GPU in MiB, for each instance type whose GPUs are known. */
  readonly devices?: readonly (readonly number[])[];
  /** The numbers above can come from different types, but one type must hold the whole task. Absent: unknown. */
  readonly allowed?: AllowedTypes | undefined;
  /** If this is absent, no launch has a known GPU model, or disk to reserve. */
  readonly launchable?: Launchable;
  /** False: only containers are allowed. */
  readonly processes?: boolean;
  /** The names of the variables and secrets that the cluster gives to every task. */
  readonly variables?: readonly string[];
  /** Origin of the numbers, for messages. */
  readonly source: string;
}

/** Maximum number of values in an EC2 filter. */
const NAMES = 200;

/** @throws UserError if the cluster runs no tasks */
export function tasksOf(spec: Spec): TasksWorkload {
  const found = spec.workloads.find((workload) => workload.kind === 'tasks');
  if (found !== undefined) return found;
  throw new UserError(`Cluster "${spec.cluster}" does not run tasks. Add Workload.tasks() to it and deploy it.`);
}

/** Reads the sizes of the instance types from EC2 only if the spec and their names do not tell them. */
export async function roomOf(session: { client(name: 'ec2'): Promise<EC2Client> }, spec: Spec): Promise<Room> {
  const { memoryMiB, gpuMemoryMiB, processes = true, environment, secrets } = tasksOf(spec);
  const types = [...new Set(spec.launch.pools.map((pool) => pool.instanceType))].sort();
  const allow = (known: readonly NodeType[] | null): AllowedTypes | undefined =>
    known === null ? undefined : { types: known, memoryMiB, totalVCpuMax: spec.scaling?.totalVCpuMax };
  const allowed = allow(namedTypes(types));
  const given = {
    memoryMiB,
    gpuMemoryMiB,
    processes,
    variables: Object.keys({ ...environment, ...secrets }),
    gpus: null,
    allowed,
    launchable: launchable(spec.launch),
    source: 'Workload.tasks',
  };
  if (memoryMiB !== null && gpuMemoryMiB === 0 && allowed !== undefined) return given;
  try {
    const ec2 = await session.client('ec2');
    let most = 0;
    let gpus = 0;
    const devices: number[][] = [];
    const described: NodeType[] = [];
    for (let at = 0; at < types.length; at += NAMES) {
      // Use a filter, because EC2 rejects a list with an unknown instance type.
      const Filters = [{ Name: 'instance-type', Values: types.slice(at, at + NAMES) }];
      const pages = (NextToken?: string) => ec2.send(new DescribeInstanceTypesCommand({ Filters, NextToken }));
      for (const info of await allOf(pages, ({ InstanceTypes = [] }) => InstanceTypes)) {
        const { InstanceType: instanceType = '', VCpuInfo, MemoryInfo, GpuInfo } = info;
        most = Math.max(most, (MemoryInfo?.SizeInMiB ?? 0) - LEFT_FREE_MIB);
        gpus = Math.max(gpus, GpuInfo?.Gpus?.reduce((sum, gpu) => sum + gpuCount(gpu), 0) ?? 0);
        const sizes = (GpuInfo?.Gpus ?? []).flatMap((gpu) =>
          Array<number>(gpuCount(gpu)).fill(gpu.MemoryInfo?.SizeInMiB ?? 0),
        );
        if (sizes.length > 0 && !sizes.includes(0)) devices.push(sizes);
        const [vCpus, totalMiB] = [VCpuInfo?.DefaultVCpus, MemoryInfo?.SizeInMiB];
        if (vCpus === undefined || totalMiB === undefined) continue;
        described.push({
          vCpus,
          memoryMiB: totalMiB,
          gpus: sizes.length,
          devices: sizes.includes(0) ? [] : sizes,
          ...requestsMetBy({ instanceType }),
        });
      }
    }
    if (most <= 0) return given;
    const found = {
      ...given,
      gpus,
      // A type that EC2 did not describe might hold any task, so a partial list must not reject one.
      allowed: described.length === types.length ? allow(described) : allowed,
      ...(devices.length === 0 ? {} : { devices }),
    };
    if (memoryMiB !== null) return found;
    const source = types.length === 1 ? 'its instance type' : `the largest of its ${types.length} instance types`;
    return { ...found, memoryMiB: most, source };
  } catch (error) {
    // This check is optional, so a missing permission must not prevent the submission.
    if (deniedAction(error) !== null) return given;
    throw error;
  }
}

/** Explains why the cluster cannot or may not run the task, as the end of a sentence. Returns null if it can. */
export function whyUnfit(task: TaskSpec, spec: Spec, room: Room): string | null {
  const violation = violatedRule(task, tasksOf(spec), spec.bucket);
  return misfit(task, room, spec.cluster) ?? whyNoOnDemand(task, spec) ?? (violation === null ? null : `${violation}.`);
}

/** Explains why no node can run the task, as the end of a sentence. Returns null if the task fits. */
export function misfit(task: TaskSpec, room: Room, cluster: string): string | null {
  const { memoryMiB, gpuMemoryMiB, work } = task;
  if (work.kind === 'process' && room.processes === false) {
    return `runs a command, but "${cluster}" runs only containers. Set an image, or allow processes in Workload.tasks.`;
  }
  const { launchable: offered = { gpuModels: [], maxDiskGiB: 0 } } = room;
  // Beside a model that the cluster has, a misspelled one would silently leave the task fewer nodes.
  const misspelled = task.gpuModels?.filter((name) => knownGpuModel(name) === undefined) ?? [];
  if (misspelled.length > 0) return lackingModelsText(misspelled, offered, cluster);
  const noLaunch = whyNoLaunch(task, offered, cluster);
  if (noLaunch !== null) return noLaunch;
  if (room.memoryMiB !== null && memoryMiB > room.memoryMiB) {
    const certainMiB = Math.min(room.memoryMiB, room.allowed === undefined ? memoryMiB : mostMemoryMiB(room.allowed));
    const [needs, has] = distinctMiB(memoryMiB, certainMiB);
    return `needs ${needs} of memory, but a node of "${cluster}" has ${has} for tasks (${room.source}). Request less memory, or use larger instance types${room.source === 'Workload.tasks' ? '' : ' (capacity.largestTask)'}.`;
  }
  const request = taskNeed(task);
  const { gpus } = request;
  const lacksDevices = room.devices?.every((sizes) => assignDevices(request, idleDevices(sizes)) === null) === true;
  if (gpuMemoryMiB > room.gpuMemoryMiB || (gpus > 0 && room.gpuMemoryMiB === 0)) {
    const needs = gpuMemoryMiB > 0 ? `${showMiB(gpuMemoryMiB)} of GPU memory` : `${gpus} GPU${gpus > 1 ? 's' : ''}`;
    const has = room.gpuMemoryMiB === 0 ? 'no GPU for tasks' : `${showMiB(room.gpuMemoryMiB)} of it`;
    const wayOut = room.gpuMemoryMiB === 0 ? ADD_GPUS : gpuMemoryAdvice(task, offered, lacksDevices);
    return `needs ${needs}, but a node of "${cluster}" has ${has}. ${wayOut}`;
  }
  if (room.gpus !== null && gpus > room.gpus) {
    return `needs ${gpus} GPUs, but a node of "${cluster}" has at most ${room.gpus}. Request fewer, or add larger types to capacity.instanceTypes.`;
  }
  if (room.devices !== undefined && lacksDevices) {
    const largest = showMiB(Math.max(...room.devices.flat()));
    const on = gpus === 0 ? '' : ` on ${countText(gpus, 'GPU')}`;
    return `needs ${showMiB(gpuMemoryMiB)} of GPU memory${on}, but no node of "${cluster}" has such GPUs. The largest one has ${largest}.`;
  }
  return room.allowed === undefined ? null : whyNoType(task, room.allowed, cluster);
}

/**
 * With several models, `gpuMemory` of the workload is that of the smallest one, so raising it would overbook those nodes.
 * It does not limit a task that takes whole devices.
 */
function gpuMemoryAdvice({ gpuModels }: TaskSpec, offered: Launchable, lacksDevices: boolean): string {
  if (lacksDevices || (gpuModels === undefined && offered.gpuModels.length < 2)) {
    return 'Request less, or deploy the cluster with larger GPUs, and raise gpuMemory of Workload.tasks.';
  }
  const model =
    gpuModels === undefined ? `, and name a large enough model in --gpus (${offered.gpuModels.join(', ')})` : '';
  return `That limit is for tasks that share GPUs. Leave out --gpu-memory${model}: the task then gets whole GPUs, with all their memory.`;
}

/** Formats two different amounts so that they also look different. */
function distinctMiB(a: number, b: number): readonly [string, string] {
  return showMiB(a) === showMiB(b) ? [`${a} MiB`, `${b} MiB`] : [showMiB(a), showMiB(b)];
}

/** The GPUs that a program sees. For a type with a part of a GPU, such as g6f, `Count` is 0. */
const gpuCount = ({ LogicalGpuCount, Count }: GpuDeviceInfo): number => LogicalGpuCount ?? Count ?? 0;
