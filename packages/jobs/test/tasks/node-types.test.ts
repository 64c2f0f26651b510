/** A task is accepted only if one instance type holds all of it. */
import type { EC2Client } from '@aws-sdk/client-ec2';
import { misfit, roomOf } from '@synkti/aws/tasks/room';
import type { Spec } from '@synkti/core/spec/spec';
import { mayNotFit } from '@synkti/core/tasks/node-types';
import { expect, it } from 'vitest';
import { nameOfTask, submissionOf } from '../../src/tasks/submit/submission.ts';
import { sdkError } from './fake-queue.ts';

interface Cluster {
  readonly types: readonly string[];
  readonly tasks?: object;
  readonly totalVCpuMax?: number;
  readonly maxTaskDiskGiB?: number;
  /** What EC2 describes. Without it, the call is denied. */
  readonly described?: readonly object[];
}

async function verdict(
  line: object,
  { types, tasks, totalVCpuMax, maxTaskDiskGiB, described }: Cluster,
): Promise<string> {
  const spec = {
    workloads: [{ kind: 'tasks', memoryMiB: null, gpuMemoryMiB: 0, ...tasks }],
    launch: { pools: types.map((instanceType) => ({ instanceType })), maxTaskDiskGiB },
    scaling: { totalVCpuMax },
  } as unknown as Spec;
  const send = async () => {
    if (described !== undefined) return { InstanceTypes: described };
    const message = 'User: x is not authorized to perform: ec2:DescribeInstanceTypes because no policy allows it';
    throw Object.assign(sdkError('UnauthorizedOperation', 403), { message });
  };
  const room = await roomOf({ client: async () => ({ send }) as unknown as EC2Client }, spec);
  const [task] = submissionOf([{ command: ['true'], ...line }]).tasks;
  if (task === undefined) throw new Error('There is no task.');
  return misfit(task, room, 'lab') ?? (room.allowed && mayNotFit(task, room.allowed) ? 'may not fit' : 'it fits');
}

const MIXED = { types: ['c7g.4xlarge', 'r7g.2xlarge'] };
const SMALL = { types: ['m7g.large'] };
const LAB = { types: ['m7g.large', 'r7g.8xlarge'] };
const GPUS = { types: ['g5.12xlarge', 'g5.16xlarge'], tasks: { gpuMemoryMiB: 90_000 } };
const MODELS = { types: ['r7i.8xlarge', 'g5.12xlarge', 'g6.xlarge'], tasks: { gpuMemoryMiB: 20_000 } };
const L40S = { types: ['g4dn.xlarge', 'g6e.xlarge'], tasks: { gpuMemoryMiB: 15_360 } };
const DISK = { ...SMALL, maxTaskDiskGiB: 500 };
const UNKNOWN = { types: ['m7g.large', 'future.huge'] };
const size = (DefaultVCpus: number, SizeInMiB = 8_192) => ({ VCpuInfo: { DefaultVCpus }, MemoryInfo: { SizeInMiB } });
const withGpu = (SizeInMiB: number) => ({ ...size(4), GpuInfo: { Gpus: [{ Count: 1, MemoryInfo: { SizeInMiB } }] } });

it.each<[object, Cluster, string]>([
  [{ gpus: 'L40S:1', gpuMemory: '40GiB' }, L40S, 'Leave out --gpu-memory: the task then gets whole GPUs'],
  [{ gpus: 'L40S:1' }, L40S, 'it fits'],
  [{ gpuMemory: '40GiB' }, L40S, 'Leave out --gpu-memory, and name a large enough model in --gpus ('],
  [{ gpus: 'L40S:1', gpuMemory: '40GiB' }, { ...L40S, described: [withGpu(45_776)] }, 'Leave out --gpu-memory:'],
  [{ gpus: 'L40S:1', gpuMemory: '80GiB' }, { ...L40S, described: [withGpu(45_776)] }, 'with larger GPUs'],
  [{ gpuMemory: '100GiB' }, GPUS, 'with larger GPUs, and raise gpuMemory'],
  [{ gpus: 'l4:1' }, MODELS, 'it fits'],
  [{ gpus: 'L4,L40S:1' }, MODELS, 'it fits'],
  [{ gpus: 'L40S:1' }, MODELS, 'names the GPU model L40S, but "lab" has only A10G, L4. Name one of these'],
  [{ gpus: 'L4,L44:1' }, MODELS, 'names the GPU model L44, but "lab" has only A10G, L4.'],
  [{ gpus: 'L4:1' }, SMALL, 'names the GPU model L4, but "lab" has no instance type with a known GPU model'],
  [{ gpus: 'L4:2' }, MODELS, 'needs 512 MiB of memory and 2 GPUs of the model L4, but no instance type'],
  [{ gpus: 'A10G,L4:2' }, MODELS, 'it fits'],
  [{ gpuMemory: '1GiB', memory: '200GiB' }, MODELS, 'needs 200 GiB of memory and 1 GiB of GPU memory, but no'],
  [{ disk: '500GiB' }, DISK, 'it fits'],
  [{ disk: '501GiB' }, DISK, 'reserves 501 GiB of disk, but capacity.maxTaskDisk of "lab" is 500 GiB.'],
  [{ disk: '1GiB' }, SMALL, 'reserves 1 GiB of disk, but "lab" has none to reserve. Deploy the cluster with'],
  [{ cpus: 16 }, MIXED, 'it fits'],
  [{ cpus: 8, memory: '50GiB' }, MIXED, 'it fits'],
  [{ cpus: 17 }, MIXED, 'needs 17 vCPUs, but a node of "lab" has at most 16. Request fewer, or deploy'],
  [{ cpus: 16, memory: '50GiB' }, MIXED, 'needs 16 vCPUs and 50 GiB of memory, but no instance type of "lab"'],
  [{ cpus: 9 }, { ...MIXED, totalVCpuMax: 8 }, 'needs a node with 16 vCPUs, but capacity.totalVCpuMax of "lab" is 8'],
  [{ cpus: 8 }, { ...MIXED, totalVCpuMax: 8 }, 'it fits'],
  [{ memory: 6_758 }, SMALL, 'it fits'],
  [{ memory: 6_759 }, SMALL, 'may not fit'],
  [{ memory: 7_680 }, SMALL, 'may not fit'],
  [{ memory: 7_681 }, SMALL, 'at most 6758 MiB'],
  [{ memory: '243GiB', cpus: 1 }, LAB, 'at most 248012 MiB (242 GiB)'],
  [{ memory: '243GiB' }, LAB, 'may not fit'],
  [{ memory: '242GiB' }, LAB, 'it fits'],
  [{ memory: '300GiB' }, { ...LAB, described: [size(2), size(32, 262_144)] }, 'has 242 GiB for tasks'],
  [{ gpus: 1 }, LAB, 'has no GPU for tasks. Submit it to a cluster with GPUs, or deploy'],
  [{ cpus: 1, memory: 6_759 }, SMALL, 'at most 6758 MiB'],
  [{ cpus: 2, memory: 9_000 }, { ...SMALL, tasks: { memoryMiB: 9_000 } }, 'it fits'],
  [{ cpus: 3 }, { ...SMALL, tasks: { memoryMiB: 9_000 } }, 'has at most 2'],
  [{ cpus: 48, gpus: 4 }, GPUS, 'it fits'],
  [{ cpus: 64, gpus: 1 }, GPUS, 'it fits'],
  [{ cpus: 64, gpus: 4 }, GPUS, 'and 4 GPUs, but no instance type'],
  [{ cpus: 64, gpuMemory: '60GiB' }, GPUS, '60 GiB of GPU memory, but no instance type'],
  [{ cpus: 500 }, UNKNOWN, 'it fits'],
  [{ cpus: 500 }, { ...UNKNOWN, described: [size(2), size(96)] }, 'has at most 96'],
])('judges the task %j on %j', async (line, cluster, expected) => {
  expect(await verdict(line, cluster)).toContain(expected);
});

it('names a refused task by its ID only if the user has set one', () => {
  const submission = submissionOf([{ command: ['true'] }, { id: 'mine', command: ['true'] }]);
  expect([0, 1].map((index) => nameOfTask(submission, index))).toEqual(['Task 1', 'Task 2: mine']);
});
