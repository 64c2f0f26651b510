import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CfnParameter, aws_ec2 as ec2, aws_ecr as ecr, type Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { DockerImageAsset, Platform } from 'aws-cdk-lib/aws-ecr-assets';
import { afterAll, describe, expect, it } from 'vitest';
import { type CapacityOptions, type ContainerOptions, SynktiCluster, Workload } from '../../../lib/index.ts';
import { messages, newStack } from '../synth.ts';

const directory = mkdtempSync(join(tmpdir(), 'synkti-image-'));
writeFileSync(join(directory, 'Dockerfile'), 'FROM scratch\n');
afterAll(() => rmSync(directory, { recursive: true }));

const asset = (stack: Stack, platform = Platform.LINUX_AMD64) =>
  new DockerImageAsset(stack, 'Image', { directory, platform });

function stackWith(image: (stack: Stack) => ContainerOptions['image'], capacity: CapacityOptions = {}): Stack {
  const { stack, vpc } = newStack();
  new SynktiCluster(stack, 'Web', { vpc, capacity, workload: Workload.container({ image: image(stack) }) });
  return stack;
}

const textOf = (stack: Stack, type: string): string => JSON.stringify(Template.fromStack(stack).findResources(type));

describe('nodes log in to ECR and may pull, without the option repository', () => {
  it.each<[string, (stack: Stack) => ContainerOptions['image'], RegExp]>([
    ['an asset', asset, /repository\/[^"]*"?.{0,80}container-assets/],
    ['the URI of an asset', (stack) => asset(stack).imageUri, /repository\/cdk-hnb659fds-container-assets/],
    [
      'a repository of the stack',
      (stack) => new ecr.Repository(stack, 'Shop').repositoryUriForTag('1'),
      /repository\/",\{"Ref":"Shop/,
    ],
    [
      'a literal name',
      () => '444455556666.dkr.ecr.us-west-2.amazonaws.com/team/shop:1',
      /:ecr:us-west-2:444455556666:repository\/team\/shop"/,
    ],
  ])('%s', (_, image, resource) => {
    const stack = stackWith(image);
    expect(textOf(stack, 'AWS::IAM::Policy')).toMatch(resource);
    expect(textOf(stack, 'AWS::EC2::LaunchTemplate')).toContain('docker login');
    expect(messages(stack)).toEqual([]);
  });
});

it('warns if the registry is known only at deployment', () => {
  const stack = stackWith((scope) => new CfnParameter(scope, 'Image').valueAsString);
  expect(messages(stack)).toEqual([expect.stringContaining('set repository for ECR')]);
});

it.each(['nginx:latest', 'registry.example.com:5000/nginx'])('accepts %s, because nodes record its digest', (image) => {
  expect(messages(stackWith(() => image))).toEqual([]);
});

describe('the platform of an asset', () => {
  const forArm = (stack: Stack) => asset(stack, Platform.LINUX_ARM64);

  it('selects the instance types and the AMI', () => {
    const stack = stackWith(forArm);
    expect(textOf(stack, 'AWS::SSM::Parameter')).toContain('m7g.large');
    expect(JSON.stringify(Template.fromStack(stack).toJSON().Parameters)).toContain('arm64');
  });

  it('must match the instance types of the app', () => {
    const stack = stackWith(forArm, { architecture: ec2.InstanceArchitecture.X86_64 });
    expect(messages(stack)).toEqual([expect.stringMatching(/^error: .*built for arm64, but the nodes are x86_64/)]);
  });

  it('is that of this computer by default', () => {
    const architecture = process.arch === 'arm64' ? ec2.InstanceArchitecture.X86_64 : ec2.InstanceArchitecture.ARM_64;
    const stack = stackWith((scope) => new DockerImageAsset(scope, 'Image', { directory }), { architecture });
    expect(messages(stack)).toEqual([expect.stringContaining('synkti:platform')]);
  });
});
