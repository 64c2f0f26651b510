/** Finds mistakes in `capacity.largestTask` and `capacity.totalVCpuMax`, and instance types that do not go together. */
import { Token } from 'aws-cdk-lib';
import { hasGpu } from '../capacity.ts';
import { taskLimit, vCpusFor, vCpusOf } from '../instance-sizes.ts';
import type { Facts } from './facts.ts';
import { counted, type Finding } from './finding.ts';

/** The limit of the parser of the spec. */
const MAX_TOTAL_VCPUS = 1_000_000;

export function* sizeProblems(facts: Facts): Generator<Finding> {
  yield* largestTaskProblems(facts);
  yield* totalProblems(facts);
  yield* lackingGpuProblems(facts);
  yield* mixProblems(facts);
  yield* unknownSizeProblems(facts);
}

const scalesWithQueue = ({ scaling }: Facts): boolean => scaling.some(({ _metric }) => _metric === 'tasks');

function* largestTaskProblems(facts: Facts): Generator<Finding> {
  const { largestTask, instanceTypes = [], requirements } = facts.props.capacity ?? {};
  if (largestTask === undefined) return;
  const { architecture } = facts.capacity;
  if (instanceTypes.length > 0 || requirements !== undefined) {
    yield `capacity has both largestTask and ${requirements === undefined ? 'instanceTypes' : 'requirements'}, and each selects the instance types. Remove one of them.`;
  }
  if (!scalesWithQueue(facts)) {
    yield 'capacity.largestTask needs Scaling.queue, which selects the size of each node. Set scaling: Scaling.queue().';
  }
  if (!Number.isInteger(largestTask.cpus) || largestTask.cpus < 1) {
    yield `capacity.largestTask.cpus is ${largestTask.cpus}. Use a whole number of at least 1.`;
  } else if (vCpusFor(largestTask, architecture) === undefined) {
    const { cpus, gib } = taskLimit(architecture);
    yield `capacity.largestTask can have at most ${cpus} vCPUs and ${gib} GiB on ${architecture}. For larger tasks, list the types in capacity.instanceTypes instead.`;
  }
  if (facts.workloads.some(({ gpus }) => gpus > 0)) {
    yield 'capacity.largestTask selects types without GPUs, but a workload requires GPUs. List types with and without GPUs in capacity.instanceTypes instead.';
  }
  if (facts.workloads.some(({ _tasks }) => _tasks?.memory !== undefined)) {
    yield 'Workload.tasks has memory, which is the same on every node, but capacity.largestTask selects nodes of several sizes. Remove memory.';
  }
}

function* totalProblems(facts: Facts): Generator<Finding> {
  const { totalVCpuMax: total, types, requirements, largestVCpus, min, desired, schedule } = facts.capacity;
  if (total === undefined) return;
  if (!scalesWithQueue(facts)) {
    yield 'capacity.totalVCpuMax needs Scaling.queue. Set scaling: Scaling.queue(), or limit the cluster with its number of nodes.';
  }
  if (!Number.isInteger(total) || total < 1 || total > MAX_TOTAL_VCPUS) {
    yield `capacity.totalVCpuMax is ${total}. Use a whole number from 1 to ${MAX_TOTAL_VCPUS}.`;
    return;
  }
  if (requirements !== undefined) {
    yield 'capacity.totalVCpuMax needs the sizes of the instance types, but EC2 selects the types only at deployment. Use capacity.largestTask or capacity.instanceTypes.';
    return;
  }
  const names = types.map(String);
  const unknown = names.filter((name) => vCpusOf(name) === undefined);
  if (unknown.length > 0) {
    yield `capacity.totalVCpuMax needs the sizes of the instance types, but Synkti does not know that of ${unknown.join(', ')}. Use other types, or limit the cluster with capacity.max alone.`;
    return;
  }
  const sizes = names.map((name) => vCpusOf(name) ?? 0);
  const smallest = Math.min(...sizes);
  const nodes = Math.max(min, desired, ...schedule.map((one) => one.min));
  const tooLarge = names.filter((_, index) => (sizes[index] ?? 0) > total);
  const is = `capacity.totalVCpuMax is ${total}, but`;
  if (largestVCpus !== undefined && total < largestVCpus) {
    yield `${is} capacity.largestTask needs a node with ${largestVCpus} vCPUs. Use at least ${largestVCpus}, or a smaller task.`;
  } else if (total < smallest) {
    yield `${is} the smallest instance type has ${smallest} vCPUs, so no node can start. Use at least ${smallest}.`;
  } else if (total < nodes * smallest) {
    const option = nodes === min ? 'min' : nodes === desired ? 'desired' : 'schedule';
    yield `${is} the ${counted(nodes, 'node')} of capacity.${option} have at least ${nodes * smallest} vCPUs. Use at least ${nodes * smallest}, or fewer nodes.`;
  } else if (tooLarge.length > 0) {
    yield `${is} one node of ${tooLarge.join(', ')} has more vCPUs, so it can never start. Use at least ${Math.max(...sizes)}, or remove these types.`;
  }
}

function* unknownSizeProblems(facts: Facts): Generator<Finding> {
  const names = facts.capacity.types.map(String).filter((name) => !Token.isUnresolved(name));
  const unknown = names.filter((name) => vCpusOf(name) === undefined && !name.endsWith('.metal'));
  const isMixed = new Set(names.map((name) => name.split('.')[1])).size > 1;
  if (!scalesWithQueue(facts) || facts.capacity.totalVCpuMax !== undefined || unknown.length === 0 || !isMixed) return;
  const effect =
    unknown.length === names.length
      ? 'so it cannot select a type for a task, and assumes that all nodes are alike. Use types of one size.'
      : 'so it launches such a type only for a task that fits none of the others.';
  yield ['synkti:unknownSizes', `Synkti does not know the size of ${unknown.join(', ')}, ${effect}`];
}

/** Only the sizer gives a task a node with GPUs. Without it, or for a service, EC2 would launch the cheaper types without any. */
function* lackingGpuProblems(facts: Facts): Generator<Finding> {
  const { types, gpu, largestVCpus } = facts.capacity;
  const users = facts.workloads.filter(({ gpus }) => gpus > 0);
  const without = types.filter((type) => !hasGpu(type)).map(String);
  if (users.length === 0 || without.length === 0 || largestVCpus !== undefined) return;
  const lack = `${without.join(', ')} ${without.length > 1 ? 'have' : 'has'} none`;
  if (!gpu || users.some(({ _tasks }) => _tasks === undefined)) {
    yield `A workload requires GPUs, but ${lack}. Set the workload's gpuMemory, or use only capacity.instanceTypes of the p and g families.`;
  } else if (!scalesWithQueue(facts)) {
    yield `Tasks use GPUs, but ${lack}. Set scaling: Scaling.queue(), which selects a type for each task, or use only capacity.instanceTypes of the p and g families.`;
  }
}

/** Unless a workload uses the GPUs, the nodes get the AMI without drivers, and the GPUs only cost money. */
function* mixProblems({ capacity, workloads }: Facts): Generator<Finding> {
  const types = capacity.types.filter((type) => !Token.isUnresolved(type.toString()));
  const withGpus = types.filter(hasGpu);
  if (withGpus.length === 0 || withGpus.length === types.length || workloads.some(({ gpus }) => gpus > 0)) return;
  yield [
    'synkti:mixedGpus',
    `capacity.instanceTypes mixes types with GPUs (${withGpus.join(', ')}) and without. No workload uses the GPUs, so the AMI has no drivers. Remove one kind, or set gpuMemory of Workload.tasks, and use Scaling.queue.`,
  ];
}
