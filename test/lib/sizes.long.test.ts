import { _InstanceType } from '@aws-sdk/client-ec2';
import { instanceSize, taskCapacity } from '@synkti/core/hardware/instance-sizes';
import { fits } from '@synkti/core/hardware/resources';
import { parseSpec } from '@synkti/core/spec/parse';
import { CATALOGUE } from '@synkti/emulator';
import { aws_ec2 as ec2, Size, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { describe, expect, it } from 'vitest';
import { type CapacityOptions, Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { architectureOf, taskLimit, typesUpTo, vCpusFor, vCpusOf } from '../../lib/instance-sizes.ts';
import { deployed } from './resolve.ts';
import { complaints, messages, newApp, quickly } from './synth.ts';

const { X86_64, ARM_64 } = ec2.InstanceArchitecture;
const task = (cpus: number, gib: number) => ({ cpus, memory: Size.gibibytes(gib) });
const named = (...names: string[]) => names.map((name) => new ec2.InstanceType(name));
const LAB = { largestTask: task(32, 128), totalVCpuMax: 128 };

function stackOf(capacity: CapacityOptions, props: Partial<SynktiClusterProps> = {}, zones = 3): Stack {
  const stack = new Stack(newApp(), 'Test', { env: { region: 'us-east-1' } });
  const letters = [...'abcdef'].slice(0, zones);
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
    vpcId: 'vpc-1',
    availabilityZones: letters.map((letter) => `us-east-1${letter}`),
    privateSubnetIds: letters.map((letter) => `subnet-0123456789abcdef${letter}`),
    privateSubnetRouteTableIds: letters.map((letter) => `rtb-${letter}`),
  });
  const all = {
    vpc,
    clusterName: 'lab',
    scaling: Scaling.queue(),
    workload: Workload.tasks({ python: '3.12' }),
    ...props,
  };
  quickly(() => new SynktiCluster(stack, 'Lab', { ...all, capacity: { min: 0, max: 20, ...capacity } }));
  return stack;
}

function specText(stack: Stack): string {
  const { Resources } = Template.fromStack(stack).toJSON();
  const all = Object.values<{ Properties?: { Name?: string; Value?: unknown } }>(Resources);
  return deployed(all.find(({ Properties }) => Properties?.Name === '/synkti/lab/spec')?.Properties?.Value, Resources);
}

function specOf(stack: Stack) {
  const parsed = parseSpec(specText(stack));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

const holds = (type: string, cpus: number, memoryMiB: number): boolean => {
  const size = instanceSize(type);
  return size !== null && fits({ cpus, memoryMiB }, taskCapacity(size));
};

describe('a type of unknown size', () => {
  it.each([
    ['p6-b200.48xlarge', X86_64],
    ['u-3tb1.56xlarge', X86_64],
    ['u7in-16tb.224xlarge', X86_64],
    ['p6e-gb200.36xlarge', ARM_64],
    ['c7i-flex.large', X86_64],
  ])('%s has the architecture %s', (name, architecture) => {
    expect(architectureOf(new ec2.InstanceType(name))).toBe(architecture);
  });

  it('synthesizes, and gets a note on when it is launched', () => {
    const stack = stackOf({ instanceTypes: named('u-3tb1.56xlarge', 'c7a.large', 'c7a.8xlarge') });
    expect(complaints(stack)).toEqual([]);
    expect(messages(stack).join()).toContain('does not know the size of u-3tb1.56xlarge, so it launches');
    expect(specText(stack)).toContain('u-3tb1.56xlarge');
  });
});

describe('the sizes of the construct', () => {
  it('are those of the nodes, for every type that the SDK names', () => {
    const names = Object.values(_InstanceType).filter((name) => !name.endsWith('.metal'));
    expect(names.length).toBeGreaterThan(900);
    expect(names.filter((name) => vCpusOf(name) !== instanceSize(name)?.vCpus)).toEqual([]);
  });

  it.each([X86_64, ARM_64])('on %s are real, have three types each, and are known to the emulator', (architecture) => {
    const names = typesUpTo(taskLimit(architecture).cpus, architecture, 3).map(String);
    const sizes = names.map((name) => JSON.stringify(instanceSize(name)));
    for (const size of sizes) expect(sizes.filter((one) => one === size)).toHaveLength(3);
    for (const name of names) {
      expect(Object.values(_InstanceType)).toContain(name);
      const { vCpus, memoryMiB } = instanceSize(name) ?? {};
      expect(CATALOGUE.get(name), name).toMatchObject({ vCpus, memoryMiB, architecture });
    }
  });

  it.each([X86_64, ARM_64])('on %s end with the first size that holds the task', (architecture) => {
    const all = typesUpTo(taskLimit(architecture).cpus, architecture, 3).map(String);
    const edges = all.flatMap((name) => instanceSize(name) ?? []).map((size) => taskCapacity(size).memoryMiB);
    for (const mib of new Set(edges.flatMap((edge) => [edge, edge + 1]))) {
      for (const cpus of [1, 3, 32, 33, 96, 97]) {
        const first = all.find((name) => holds(name, cpus, mib));
        expect(vCpusFor({ cpus, memory: Size.mebibytes(mib) }, architecture)).toBe(first && vCpusOf(first));
      }
    }
  });
});

describe('capacity.largestTask', () => {
  it('selects types, and lets small tasks fill the largest', () => {
    const stack = stackOf(LAB);
    const { launch, scaling, workloads } = specOf(stack);
    expect(launch.pools).toHaveLength(45 * 3);
    expect(scaling).toMatchObject({ totalVCpuMax: 128, targets: [{ metric: 'tasks', perNode: 32 }] });
    expect(workloads).toMatchObject([{ maxTasks: 32, memoryMiB: null }]);
    const template = JSON.stringify(Template.fromStack(stack).findResources('AWS::EC2::LaunchTemplate'));
    expect(template).toContain('SYNKTI_TASK_USERS=70000-70032');
    expect(template).toContain('"VolumeSize":84');
  });

  it('keeps the numbers that the app sets', () => {
    const workload = Workload.tasks({ maxTasksPerNode: 6 });
    expect(specOf(stackOf(LAB, { workload })).scaling?.targets).toMatchObject([{ perNode: 6 }]);
    const spec = specOf(stackOf(LAB, { workload, scaling: Scaling.queue({ tasksPerNode: 9 }) }));
    expect(spec).toMatchObject({ scaling: { targets: [{ perNode: 9 }] }, workloads: [{ maxTasks: 6 }] });
  });

  it.each([
    [X86_64, 3, 96, 728],
    [X86_64, 6, 96, 728],
    [X86_64, 6, 32, 128],
    [ARM_64, 3, 64, 485],
    [ARM_64, 6, 48, 1],
  ])('fits the limits of AWS on %s in %i zones, for %i vCPUs and %i GiB', (architecture, zones, cpus, gib) => {
    const capacity = { architecture, largestTask: task(cpus, gib) };
    expect(messages(stackOf(capacity, {}, zones))).toEqual([]);
    const stack = stackOf(capacity, {}, zones);
    expect(specText(stack).length).toBeLessThan(4_096);
    const types = [...new Set(specOf(stack).launch.pools.map(({ instanceType }) => instanceType))];
    expect(types.filter((type) => holds(type, cpus, gib * 1_024)).length).toBeGreaterThanOrEqual(3);
    expect(types.filter((type) => type.endsWith('.large'))).toHaveLength(9);
  });
});

describe('capacity.totalVCpuMax', () => {
  it('is absent from the spec of other apps, which keep four tasks for each node', () => {
    const text = specText(stackOf({}));
    expect(text).not.toMatch(/totalVCpuMax|maxTasks/);
    expect(JSON.parse(text).scaling.targets).toEqual([{ metric: 'tasks', perNode: 4 }]);
  });
});

describe('mistakes in sizes', () => {
  const byCpu = { scaling: Scaling.cpu(60) };
  const gpus = { workload: Workload.tasks({ gpuMemory: Size.gibibytes(16) }) };
  const schedule = [{ min: 5, start: '08:00', end: '09:00' }];
  it.each<[CapacityOptions, Partial<SynktiClusterProps>, RegExp]>([
    [{ ...LAB, instanceTypes: named('m5.large') }, {}, /both largestTask and instanceTypes/],
    [{ ...LAB, requirements: { vCpuMin: 2, memoryMin: Size.gibibytes(4) } }, {}, /both largestTask and requirements/],
    [{ min: 1, largestTask: task(2, 2) }, byCpu, /largestTask needs Scaling.queue/],
    [{ largestTask: task(0.5, 2) }, {}, /cpus is 0.5. Use a whole number/],
    [{ largestTask: task(8, 729) }, {}, /at most 96 vCPUs and 728 GiB on x86_64/],
    [{ largestTask: task(65, 1), architecture: ARM_64 }, {}, /at most 64 vCPUs and 485 GiB on arm64/],
    [LAB, gpus, /selects types without GPUs/],
    [LAB, { workload: Workload.tasks({ memory: Size.gibibytes(6) }) }, /Remove memory/],
    [{ min: 1, totalVCpuMax: 8 }, byCpu, /totalVCpuMax needs Scaling.queue/],
    [{ totalVCpuMax: 0 }, {}, /is 0. Use a whole number/],
    [{ totalVCpuMax: 1 }, {}, /smallest instance type has 2 vCPUs/],
    [{ totalVCpuMax: 5, min: 3 }, {}, /3 nodes of capacity.min have at least 6 vCPUs/],
    [{ totalVCpuMax: 8, schedule }, {}, /5 nodes of capacity.schedule have at least 10 vCPUs/],
    [{ ...LAB, totalVCpuMax: 31 }, {}, /largestTask needs a node with 32 vCPUs/],
    [{ totalVCpuMax: 8, instanceTypes: named('m5.large', 'm5.4xlarge') }, {}, /m5.4xlarge has more vCPUs/],
    [{ totalVCpuMax: 8, instanceTypes: named('m5.large', 'inf2.xlarge') }, {}, /does not know that of inf2.xlarge/],
    [
      { totalVCpuMax: 64, requirements: { vCpuMin: 2, memoryMin: Size.gibibytes(4) } },
      {},
      /EC2 selects the types only at deployment/,
    ],
  ])('%#: has one error', (capacity, props, expected) => {
    expect(complaints(stackOf(capacity, props))).toEqual([expect.stringMatching(expected)]);
  });

  it('names a memory that is no Size', () => {
    expect(() => stackOf({ largestTask: { cpus: 2, memory: 8 as never } })).toThrow(/largestTask\.memory.*Size/);
  });

  it('only informs about a mix of types with and without GPUs', () => {
    const stack = stackOf({ instanceTypes: named('m5.xlarge', 'g5.xlarge') });
    expect(messages(stack)).toEqual([expect.stringMatching(/^info: .*mixes types with GPUs \(g5.xlarge\)/)]);
  });

  const mixed = { instanceTypes: named('m5.xlarge', 'g5.xlarge') };
  const gpuTasks = () => Workload.tasks({ python: '3.12', gpuMemory: Size.gibibytes(22) });

  it('gives such a mix the AMI for GPUs if tasks use them', () => {
    const stack = stackOf(mixed, { workload: gpuTasks() });
    expect(messages(stack)).toEqual([]);
    expect(JSON.stringify(Template.fromStack(stack).toJSON().Parameters)).toContain('nvidia-driver');
  });

  it('refuses such a mix if nothing selects the GPU types, or if a service needs a GPU on each node', () => {
    const fixed = stackOf({ ...mixed, min: 2, max: 2 }, { workload: gpuTasks(), scaling: undefined as never });
    expect(messages(fixed)).toContainEqual(expect.stringMatching(/^error: .*m5.xlarge has none. Set scaling/));
    const stack = stackOf(mixed, { workload: gpuTasks() });
    (stack.node.findChild('Lab') as SynktiCluster).addWorkload(Workload.container({ image: 'x', gpus: 1 }));
    expect(messages(stack)).toContainEqual(expect.stringMatching(/^error: .*requires GPUs, but m5.xlarge has none/));
  });
});
