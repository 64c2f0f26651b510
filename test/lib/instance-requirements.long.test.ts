import { readTypeRequirements, type TypeRequirements } from '@synkti/core/sizes/allowed-types';
import { parseSpec } from '@synkti/core/spec/parse';
import { aws_ec2 as ec2, Size } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { type InstanceRequirements, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { makersOf, requireGpu } from '../../lib/instance-requirements.ts';
import { deployed } from './resolve.ts';
import { complaints, synth } from './synth.ts';

const SMALL: InstanceRequirements = { vCpuMin: 2, vCpuMax: 4, memoryMin: Size.gibibytes(4) };
const GPU: InstanceRequirements = { ...SMALL, acceleratorCountMin: 1 };
const { A10G, INFERENTIA, L4 } = ec2.AcceleratorName;
const { AMD, AWS, NVIDIA } = ec2.AcceleratorManufacturer;
const GPU_WORKLOAD = Workload.container({ image: 'model:1', gpus: 1 });

const withThem = (requirements: InstanceRequirements, more: Partial<SynktiClusterProps> = {}) =>
  synth({ ...more, capacity: { ...more.capacity, requirements } });

interface Resource {
  readonly Type: string;
  readonly Properties: Readonly<Record<string, unknown>>;
  readonly DependsOn?: readonly string[];
}

function resourcesOf(requirements: InstanceRequirements, more: Partial<SynktiClusterProps> = {}) {
  return withThem(requirements, more).template.toJSON().Resources as Readonly<Record<string, Resource>>;
}

/** The property that the lifecycle function receives. */
function requestOf(requirements: InstanceRequirements, more: Partial<SynktiClusterProps> = {}): TypeRequirements {
  const resources = resourcesOf(requirements, more);
  const found = Object.values(resources).find(({ Type }) => Type === 'Custom::SynktiInstanceTypes');
  const parsed = readTypeRequirements(deployed(found?.Properties.Requirements, resources));
  if (!parsed.ok) throw new Error(parsed.error);
  return parsed.value;
}

describe('requirements for the lifecycle function', () => {
  it('have defaults', () => {
    expect(requestOf(SMALL)).toEqual({
      architecture: 'x86_64',
      acceleratorMemoryCeilingMiB: null,
      vCpus: { min: 2, max: 4 },
      memoryMiB: { min: 4096, max: null },
      accelerators: { min: 0, max: 0 },
      acceleratorMemoryMiB: 0,
      sameAccelerators: false,
      acceleratorTypes: [],
      acceleratorManufacturers: [],
      acceleratorNames: [],
      cpuManufacturers: [],
      generations: ['current'],
      burstable: 'excluded',
      excluded: [],
      zones: ['eu-west-1a', 'eu-west-1b', 'eu-west-1c'],
      most: 12,
    });
  });

  it('contain all options', () => {
    const wanted = requestOf(
      {
        vCpuMin: 4,
        memoryMin: Size.gibibytes(16),
        memoryMax: Size.gibibytes(64),
        acceleratorCountMin: 1,
        acceleratorCountMax: 2,
        acceleratorNames: [A10G, L4],
        cpuManufacturers: [ec2.CpuManufacturer.AMD],
        burstablePerformance: ec2.BurstablePerformance.INCLUDED,
        instanceGenerations: [ec2.InstanceGeneration.CURRENT, ec2.InstanceGeneration.PREVIOUS],
        excludedInstanceTypes: ['g5g.*'],
        maxTypes: 20,
      },
      { capacity: { architecture: ec2.InstanceArchitecture.ARM_64 }, workload: GPU_WORKLOAD },
    );
    expect(wanted).toMatchObject({
      architecture: 'arm64',
      vCpus: { min: 4, max: null },
      memoryMiB: { min: 16_384, max: 65_536 },
      accelerators: { min: 1, max: 2 },
      acceleratorTypes: ['gpu'],
      acceleratorManufacturers: ['nvidia'],
      acceleratorNames: ['a10g', 'l4'],
      cpuManufacturers: ['amd'],
      generations: ['current', 'previous'],
      burstable: 'included',
      excluded: ['g5g.*'],
      most: 20,
    });
  });

  it('contain the manufacturer of named accelerators', () => {
    expect(makersOf(SMALL)).toEqual([]);
    expect(makersOf(GPU)).toEqual([NVIDIA]);
    expect(makersOf({ ...GPU, acceleratorNames: [INFERENTIA] })).toEqual([AWS]);
    expect(requireGpu({ ...GPU, acceleratorNames: [INFERENTIA] })).toBe(false);
    expect(requireGpu({ ...GPU, acceleratorManufacturers: [NVIDIA, AMD] })).toBe(false);
    expect(requireGpu({ ...GPU, acceleratorNames: [L4] })).toBe(true);
  });
});

describe('template with requirements', () => {
  const resources = resourcesOf(SMALL);

  it('has the selected types in the spec, in every zone', () => {
    const parameter = Object.values(resources).find(
      ({ Type, Properties }) => Type === 'AWS::SSM::Parameter' && Properties.Name === '/synkti/web/spec',
    );
    const parsed = parseSpec(deployed(parameter?.Properties.Value, resources));
    if (!parsed.ok) throw new Error(parsed.error);
    expect(parsed.value.launch.pools.map(({ zone, instanceType }) => `${zone} ${instanceType}`)).toEqual([
      'eu-west-1a m7g.large',
      'eu-west-1a m8g.large',
      'eu-west-1b m7g.large',
      'eu-west-1b m8g.large',
      'eu-west-1c m7g.large',
      'eu-west-1c m8g.large',
    ]);
  });

  it('allows only the lifecycle function to find types', () => {
    const policies = Object.entries(resources).filter(
      ([, { Type, Properties }]) =>
        Type === 'AWS::IAM::Policy' && JSON.stringify(Properties).includes('GetInstanceTypesFromInstanceRequirements'),
    );
    expect(policies.map(([id]) => id)).toEqual([expect.stringMatching(/FallbackLifecyclePolicy/)]);
    const asks = Object.values(resources).find(({ Type }) => Type === 'Custom::SynktiInstanceTypes');
    expect(asks?.DependsOn).toContain(policies[0]?.[0]);
  });

  it('allows nodes to launch only the selected types', () => {
    const [id = ''] = Object.entries(resources).find(([, { Type }]) => Type === 'Custom::SynktiInstanceTypes') ?? [];
    const [, policy] = Object.entries(resources).find(([name]) => name.includes('NodePolicy')) ?? [];
    const types = { 'ec2:InstanceType': { 'Fn::Split': [',', { 'Fn::GetAtt': [id, 'Names'] }] } };
    expect(policy?.Properties.PolicyDocument).toMatchObject({
      Statement: expect.arrayContaining([
        expect.objectContaining({
          Sid: 'LaunchInstance',
          Condition: { StringEquals: expect.objectContaining(types) },
        }),
      ]),
    });
  });

  it('uses the GPU image if all types have NVIDIA GPUs', () => {
    const text = (requirements: InstanceRequirements): string => JSON.stringify(withThem(requirements).template);
    expect(text(GPU)).toContain('base-oss-nvidia-driver-gpu');
    expect(text(SMALL)).not.toContain('base-oss-nvidia-driver-gpu');
    expect(text({ ...GPU, acceleratorNames: [INFERENTIA] })).not.toContain('base-oss-nvidia-driver-gpu');
  });

  it('has no such resource with instanceTypes', () => {
    synth().template.resourceCountIs('Custom::SynktiInstanceTypes', 0);
  });
});

describe('invalid requirements', () => {
  type Case = readonly [
    what: string,
    requirements: InstanceRequirements,
    says: RegExp,
    more: Partial<SynktiClusterProps>,
  ];
  const CASES: readonly Case[] = [
    ['half a vCPU', { ...SMALL, vCpuMin: 0.5 }, /vCpuMin is 0.5. Use a whole number of at least 1/, {}],
    ['a maximum below the minimum', { ...SMALL, vCpuMin: 8 }, /vCpuMin is 8, but vCpuMax is 4/, {}],
    [
      'a memory maximum below the minimum',
      { ...SMALL, memoryMax: Size.gibibytes(2) },
      /memoryMin is 4 GiB, but memoryMax is 2 GiB/,
      {},
    ],
    [
      'too much memory per vCPU',
      { vCpuMin: 2, vCpuMax: 2, memoryMin: Size.gibibytes(128) },
      /No instance type has 128 GiB of memory and at most 2 vCPUs. Raise vCpuMax/,
      {},
    ],
    [
      'too little memory per vCPU',
      { vCpuMin: 16, memoryMin: Size.gibibytes(1), memoryMax: Size.gibibytes(16) },
      /No instance type without burstable performance has 16 vCPUs and at most 16 GiB/,
      {},
    ],
    ['too many types', { ...SMALL, maxTypes: 21 }, /maxTypes is 21. Use a whole number from 1 to 20/, {}],
    [
      'few types',
      { ...SMALL, maxTypes: 2 },
      /warning: .*2 instance types in 3 zones, the cluster has only 6 capacity pools.*synkti:pools/,
      {},
    ],
    [
      'an invalid pattern',
      { ...SMALL, excludedInstanceTypes: ['c5 large'] },
      /"c5 large". Use a type such as m5.large/,
      {},
    ],
    [
      'a pattern that excludes all types',
      { ...SMALL, excludedInstanceTypes: ['*'] },
      /"\*", which excludes all types/,
      {},
    ],
    ['accelerators without a minimum count', { ...SMALL, acceleratorNames: [L4] }, /but acceleratorCountMin is 0/, {}],
    [
      'an accelerator of another manufacturer',
      { ...GPU, acceleratorNames: [INFERENTIA], acceleratorManufacturers: [NVIDIA] },
      /acceleratorNames contains inferentia, but no manufacturer in acceleratorManufacturers \(nvidia\) makes it/,
      {},
    ],
    [
      'burstable types with accelerators',
      { ...GPU, burstablePerformance: ec2.BurstablePerformance.REQUIRED },
      /No burstable type has accelerators/,
      {},
    ],
    [
      'a GPU workload without GPUs',
      SMALL,
      /A workload requires 1 GPUs on its node. Set acceleratorCountMin to at least 1\./,
      { workload: GPU_WORKLOAD },
    ],
    [
      'a GPU workload on other accelerators',
      { ...GPU, acceleratorManufacturers: [AMD] },
      /requires NVIDIA GPUs, but the requirements allow accelerators of amd/,
      { workload: GPU_WORKLOAD },
    ],
    [
      'requirements together with instanceTypes',
      SMALL,
      /both instanceTypes and requirements. Remove one of them/,
      { capacity: { instanceTypes: [new ec2.InstanceType('m7i.large')] } },
    ],
  ];

  it.each(CASES)('%s', (_what, requirements, says, more) => {
    const { stack } = withThem(requirements, more);
    expect(complaints(stack).join('\n')).toMatch(says);
  });

  it('have no error if they are valid', () => {
    expect(complaints(withThem(SMALL).stack)).toEqual([]);
    expect(complaints(withThem(GPU, { workload: GPU_WORKLOAD }).stack)).toEqual([]);
  });
});
