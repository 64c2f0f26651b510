/** GPU models and disks: each task gets what it asks for, and no node has more than some task has asked for. */
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { Node } from '../world/node.ts';
import { modelOf, sizeOf } from '../world/setup.ts';
import { capacityOf } from '../world/worker.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

const usesGpus = ({ work, gpuMemoryMiB }: TaskSpec): boolean => (work.gpus ?? 0) > 0 || gpuMemoryMiB > 0;

export const acceptsModel = ({ gpuModels }: TaskSpec, instanceType: string): boolean =>
  gpuModels === undefined || gpuModels.includes(modelOf(instanceType) ?? '');

export function checkRequestsOnStart(node: Node, spec: TaskSpec): void {
  const { instanceType } = node.record;
  if (!acceptsModel(spec, instanceType) || (usesGpus(spec) && sizeOf(instanceType).gpus === 0)) {
    throw new Violation('Safety', `${spec.id} starts on ${instanceType}, which lacks its GPU`);
  }
  const tasks = [...(node.machine?.bridge?.worker.state.tasks.values() ?? [])];
  const others = tasks.filter((task) => task.program === 'running' && task.spec.id !== spec.id);
  const reservedGiB = others.reduce((sum, other) => sum + (other.spec.diskGiB ?? 0), spec.diskGiB ?? 0);
  if (reservedGiB > node.diskGiB) {
    throw new Violation('Safety', `tasks reserve ${reservedGiB} GiB on ${node.name}, which has ${node.diskGiB}`);
  }
}

export function checkRequestsOnLaunch({ name, diskGiB, record }: Node, world: World): void {
  const { setup, spec, tasks } = world;
  const waste = (text: string): Violation => new Violation('No waste', `${name} ${text}`);
  if (diskGiB > (setup.maxDiskGiB ?? 0)) throw waste(`has ${diskGiB} GiB for tasks, which exceeds the limit`);
  if (setup.scale !== 'tasks') return;
  const submitted = [...tasks.all.values()].map((task) => task.spec);
  const askedGiB = submitted.reduce((sum, task) => sum + (task.diskGiB ?? 0), 0);
  if (diskGiB > askedGiB) throw waste(`has ${diskGiB} GiB for tasks, but all tasks together reserve ${askedGiB}`);

  const withoutGpus = spec.launch.pools
    .filter(({ instanceType }) => sizeOf(instanceType).gpus === 0)
    .map(({ instanceType }) => capacityOf(instanceType, setup))
    .filter(({ cpus }) => cpus <= (setup.totalVCpuMax ?? cpus));
  const needsGpuNode = (task: TaskSpec): boolean =>
    usesGpus(task) ||
    !withoutGpus.some(({ cpus, memoryMiB }) => (task.cpus ?? 0) <= cpus && task.memoryMiB <= memoryMiB);
  if (sizeOf(record.instanceType).gpus > 0 && withoutGpus.length > 0 && !submitted.some(needsGpuNode)) {
    throw waste(`is a ${record.instanceType}, but no task needs a GPU`);
  }
}
