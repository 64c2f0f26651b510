/** `capacity.maxTaskDisk`, from the app to the volume that the emulator's EC2 makes. */
import type { LaunchTemplateBlockDeviceMappingRequest } from '@aws-sdk/client-ec2';
import { fleetInput } from '@synkti/aws/ec2';
import type { LaunchRequest, RootVolume } from '@synkti/core/cloud/calls';
import { launchRequest } from '@synkti/core/slots/launch';
import { parseSpec } from '@synkti/core/spec/parse';
import type { Spec } from '@synkti/core/spec/spec';
import { volumesOf } from '@synkti/emulator/test/internals';
import { aws_ec2 as ec2, aws_kms as kms, Size, type Stack, Tags } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { type CapacityOptions, Scaling, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { findMissingPermission } from '../dst/permissions.ts';
import { nodeRights } from './launches.ts';
import { deployed } from './resolve.ts';
import { complaints, newStack, quickly, WEB } from './synth.ts';

const KEY = 'arn:aws:kms:eu-west-1:111122223333:key/1234abcd-12ab-34cd-56ef-1234567890ab';
const maxTaskDisk = Size.gibibytes(1_000);
const TASKS = Workload.tasks({ python: '3.12' });
const named = (...names: string[]) => names.map((name) => new ec2.InstanceType(name));

function clusterOf(capacity: CapacityOptions, more: (stack: Stack) => Partial<SynktiClusterProps> = () => ({})) {
  const { stack, vpc } = newStack();
  const props = { vpc, clusterName: 'lab', scaling: Scaling.queue(), workload: TASKS, ...more(stack) };
  const cluster = quickly(
    () => new SynktiCluster(stack, 'Lab', { ...props, capacity: { min: 0, max: 4, ...capacity } }),
  );
  return { stack, cluster };
}

function deploy({ stack }: { stack: Stack }): { spec: Spec; mappings: LaunchTemplateBlockDeviceMappingRequest[] } {
  const { Resources } = Template.fromStack(stack).toJSON();
  const all = Object.values<{ Properties?: Record<string, never> }>(Resources).map((one) => one.Properties ?? {});
  const parsed = parseSpec(deployed(all.find(({ Name }) => Name === '/synkti/lab/spec')?.Value, Resources));
  if (!parsed.ok) throw new Error(parsed.error);
  const [{ BlockDeviceMappings: mappings = [] } = {}] = all.flatMap((one) => one.LaunchTemplateData ?? []);
  return { spec: parsed.value, mappings };
}

const requestOf = (spec: Spec, diskGiB: number): LaunchRequest => {
  const types = spec.launch.pools.map(({ instanceType }) => instanceType);
  return launchRequest(spec, { slot: 0, generation: 1, attempt: 0 }, 'spot', {
    zones: ['eu-west-1a'],
    without: [],
    types,
    diskGiB,
  });
};

it.each<[string, CapacityOptions]>([
  ['the default types', {}],
  ['instanceTypes', { instanceTypes: named('g6.xlarge', 'g5.xlarge') }],
  ['largestTask', { largestTask: { cpus: 32, memory: Size.gibibytes(128) } }],
  ['requirements', { requirements: { vCpuMin: 2, memoryMin: Size.gibibytes(8) } }],
])(
  'adds the limit and the volume to the spec, outdates the nodes, and keeps the volume of the template, with %s',
  (_, capacity) => {
    const [before, after] = [deploy(clusterOf(capacity)), deploy(clusterOf({ ...capacity, maxTaskDisk }))];
    const { maxTaskDiskGiB, rootVolume, ...launch } = after.spec.launch;
    const { templateDigest } = before.spec.launch;
    expect(launch.templateDigest).not.toBe(templateDigest);
    expect({ ...after.spec, launch: { ...launch, templateDigest } }).toEqual(before.spec);
    expect(after.mappings).toEqual(before.mappings);
    expect([maxTaskDiskGiB, rootVolume?.sizeGiB]).toEqual([1_000, before.mappings[0]?.Ebs?.VolumeSize]);
    expect(JSON.stringify(fleetInput(requestOf(before.spec, 500)))).not.toMatch(/BlockDevice|disk/);
  },
);

it('keeps the device, the encryption, and the key, even if an override replaces the mapping of the template', () => {
  const machine = (stack: Stack) => ({ volumeKey: kms.Key.fromKeyArn(stack, 'Key', KEY), rootDeviceName: '/dev/sda1' });
  const instanceTypes = named('m7i.large', 'm7i.4xlarge', 'm7i.16xlarge');
  const { spec, mappings } = deploy(
    clusterOf({ instanceTypes, maxTaskDisk }, (stack) => ({ machine: machine(stack) })),
  );
  const [usual] = volumesOf(mappings);
  expect(usual).toMatchObject({ deviceName: '/dev/sda1', isEncrypted: true, keyId: KEY, sizeGiB: 20 });
  const overrides = fleetInput(requestOf(spec, 500)).LaunchTemplateConfigs?.[0]?.Overrides ?? [];
  expect(overrides.map((one) => [one.InstanceType, volumesOf(mappings, one.BlockDeviceMappings)])).toEqual([
    ['m7i.16xlarge', [{ ...usual, sizeGiB: 530, throughput: 1_000, iops: 4_000 }]],
    ['m7i.4xlarge', [{ ...usual, sizeGiB: 530, throughput: 512 }]],
    ['m7i.large', [{ ...usual, sizeGiB: 530 }]],
  ]);
});

it.each([
  [{ rootVolumeThroughput: Size.mebibytes(200) }, { throughput: 200, iops: 3_000 }],
  [{ rootVolumeThroughput: Size.mebibytes(2_000) }, { throughput: 2_000, iops: 8_000 }],
  [{ rootVolumeIops: 3_000 }, { throughput: 750, iops: 3_000 }],
  [{ rootVolumeIops: 9_000 }, { throughput: 1_000, iops: 9_000 }],
])('keeps the speed that the app has set: %#', (machine, wanted) => {
  const { spec } = deploy(clusterOf({ instanceTypes: named('m7i.16xlarge'), maxTaskDisk }, () => ({ machine })));
  expect(requestOf(spec, 1).overrides[0]?.volume).toMatchObject(wanted);
});

it('lets nodes launch the largest volume that a task can cause, and no larger or faster one', () => {
  const types = ['m7i.16xlarge'];
  const { spec } = deploy(clusterOf({ instanceTypes: named(...types), maxTaskDisk }));
  const rights = nodeRights(types, {}, { workload: TASKS, capacity: { maxTaskDisk } });
  const largest = requestOf(spec, 1_000);
  const missing = (change: Partial<RootVolume>) => {
    const overrides = largest.overrides.map((one) => ({
      ...one,
      volume: { ...(one.volume as RootVolume), ...change },
    }));
    return findMissingPermission({ ...largest, overrides }, rights, {})?.resource;
  };
  expect(findMissingPermission(requestOf(spec, 0), rights, {})).toBeNull();
  expect(missing({})).toBeUndefined();
  for (const change of [{ sizeGiB: 1_041 }, { iops: 4_001 }, { throughput: 1_001 }]) {
    expect(missing(change)).toMatch(/:volume\/\*$/);
  }
});

it.each([
  [Size.mebibytes(1_536), TASKS, /maxTaskDisk is 1.5 GiB. Use a whole number/],
  [Size.gibibytes(0), TASKS, /maxTaskDisk is 0 GiB. Use a whole number/],
  [Size.tebibytes(64), TASKS, /needs a root volume of 66867 GiB, but a volume has at most 65536/],
  [maxTaskDisk, WEB, /no workload runs tasks. Use machine.rootVolumeSize/],
])('reports a mistake: %#', (size, workload, text) => {
  expect(complaints(clusterOf({ maxTaskDisk: size }, () => ({ workload })).stack).join('\n')).toMatch(text);
});

it('refuses a change of the template that launches would lose, and a tag for which nodes have no room', () => {
  const withKey = (stack: Stack) => ({ machine: { volumeKey: new kms.Key(stack, 'Key'), rootVolumeIops: 5_000 } });
  expect(complaints(clusterOf({ maxTaskDisk }, withKey).stack)).toEqual([]);
  const { stack, cluster } = clusterOf({ maxTaskDisk });
  const template = cluster.launchTemplate.node.defaultChild as ec2.CfnLaunchTemplate;
  template.addPropertyOverride('LaunchTemplateData.BlockDeviceMappings.0.Ebs.KmsKeyId', KEY);
  for (let index = 0; index < 34; index++) Tags.of(stack).add(`tag${index}`, 'x');
  expect(complaints(stack).join('\n')).toMatch(/would lose that change[\s\S]*Use at most 33 tags/);
});
