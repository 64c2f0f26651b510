/** Tests what fails only on AWS: roles that a new account lacks, other security groups, and the volumes and GPUs of LLMs. */

import { DEFAULT_IMAGE } from '@synkti/client/doctor';
import { aws_ec2 as ec2, Size, aws_s3 as s3 } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { instanceTypes } from '../../lib/capacity.ts';
import { ModelWeights, SynktiCluster, type SynktiClusterProps, Workload } from '../../lib/index.ts';
import { templateDigest } from '../../lib/node/launch-template.ts';
import { scriptOf } from './node/boot.ts';
import { newStack, quickly, synth, WEB } from './synth.ts';

/** Returns the statements of each policy that allows launches, as text. */
const launchers = (template: Template): string[] =>
  Object.values(template.findResources('AWS::IAM::Policy'))
    .map(({ Properties }) => JSON.stringify(Properties.PolicyDocument))
    .filter((policy) => policy.includes('ec2:CreateFleet'));

it.each([{ desired: 2, onDemandBase: 2 }, { desired: 0 }])(
  'lets each role that launches nodes create the role for Spot if the deployment of %j launches no Spot Instance',
  (capacity) => {
    const canCreate = (template: Template) => launchers(template).map((one) => one.includes('CreateServiceLinkedRole'));
    expect(canCreate(synth({ capacity }).template)).toEqual([true, true, true, true, true]);
    expect(canCreate(synth().template).filter(Boolean)).toHaveLength(1);
  },
);

it('has an AMI with Linux 6.12 by default, which each deployment resolves and verify-aws tests', () => {
  const images = (template: Template) =>
    Object.values(template.findParameters('*', { Type: 'AWS::SSM::Parameter::Value<AWS::EC2::Image::Id>' })).map(
      ({ Default }) => Default,
    );
  expect(images(synth().template)).toEqual([DEFAULT_IMAGE]);
  // docs.aws.amazon.com/linux/al2023/ug/kernel-update.html lists the names.
  expect(images(synth({ capacity: { architecture: ec2.InstanceArchitecture.ARM_64 } }).template)).toEqual([
    '/aws/service/ami-amazon-linux-latest/al2023-ami-kernel-6.12-arm64',
  ]);
});

function withGroup(description: string) {
  const { stack, vpc } = newStack();
  const own = new ec2.SecurityGroup(stack, 'Clients', { vpc, description });
  const securityGroups = [own, ec2.SecurityGroup.fromSecurityGroupId(stack, 'Company', 'sg-0c0ffee')];
  return { stack, cluster: quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload: WEB, securityGroups })) };
}

it('puts the nodes into more security groups, and allows each launcher to use them', () => {
  const template = Template.fromStack(withGroup('Clients').stack);
  const [launchTemplate] = Object.values(template.findResources('AWS::EC2::LaunchTemplate'));
  expect(JSON.stringify(launchTemplate?.Properties.LaunchTemplateData.SecurityGroupIds)).toMatch(
    /WebSecurityGroup.*Clients.*sg-0c0ffee/,
  );
  // Both `CreateFleet` and `RunInstances` check each group.
  const uses = launchers(template).map((one) => [one.match(/Clients/g)?.length, one.match(/sg-0c0ffee/g)?.length]);
  expect(uses).toEqual(Array(5).fill([2, 2]));
});

it('replaces the nodes if CloudFormation replaces one of these groups', () => {
  const digest = ({ cluster }: ReturnType<typeof withGroup>): string =>
    templateDigest(cluster.launchTemplate, cluster.securityGroup).slice(0, 12);
  expect(digest(withGroup('Clients'))).toBe(digest(withGroup('Clients')));
  expect(digest(withGroup('Clients'))).not.toBe(digest(withGroup('Clients of the database')));
});

const g6e = { instanceTypes: ['g6e.xlarge', 'g6e.2xlarge'].map((name) => new ec2.InstanceType(name)) };

it.each<[string, Partial<SynktiClusterProps>, number]>([
  ['a model without a size in its name', { workload: Workload.vllm({ model: 'microsoft/phi-4' }) }, 75 + 44],
  ['another container', { workload: Workload.container({ image: 'train:1', gpus: 1 }) }, 75],
  [
    'a small root volume',
    { workload: Workload.vllm({ model: 'Qwen/Qwen3-8B' }), machine: { rootVolumeSize: Size.gibibytes(80) } },
    75 + 19,
  ],
])('has room for the image and the weights with %s', (_, props, size) => {
  expect(scriptOf(synth({ capacity: g6e, ...props }).template)).toContain(`--size ${size} `);
});

it('selects types with the same number of GPUs if vLLM splits the model over them', () => {
  const isSame = (args: string[], capacity = {}): boolean => {
    const { template } = synth({ capacity, workload: Workload.vllm({ model: 'Qwen/Qwen3-30B-A3B-AWQ', args }) });
    return JSON.stringify(template.findResources('Custom::SynktiInstanceTypes')).includes('sameAccelerators');
  };
  const requirements = { vCpuMin: 4, memoryMin: Size.gibibytes(16), acceleratorCountMin: 1, acceleratorCountMax: 8 };
  expect([isSame([]), isSame(['-tp', '1']), isSame([], { requirements })]).toEqual([true, false, false]);
});

it('gives a large model a read buffer for its largest tensor', () => {
  const weights = ModelWeights.bucket(s3.Bucket.fromBucketName(newStack().stack, 'Models', 'models'), 'm');
  const buffer = (model: string): number =>
    Number(Workload.vllm({ model, weights })._options.environment?.RUNAI_STREAMER_MEMORY_LIMIT) / 2 ** 30;
  expect([buffer('Qwen3-8B'), buffer('gemma-3-27b-it'), buffer('command-r-plus-104b')]).toEqual([4, 7, 16]);
});

it('has no burstable default type', () => {
  expect(instanceTypes([], ec2.InstanceArchitecture.ARM_64).filter((type) => type.isBurstable())).toEqual([]);
});
