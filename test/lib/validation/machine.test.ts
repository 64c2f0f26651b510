import { aws_ec2 as ec2 } from 'aws-cdk-lib';
import { expect, it } from 'vitest';
import { SynktiCluster, type SynktiClusterProps, Workload } from '../../../lib/index.ts';
import { messages, newStack, quickly, synth, WEB } from '../synth.ts';

const types = (...names: string[]) => ({ instanceTypes: names.map((name) => new ec2.InstanceType(name)) });
const MODEL = Workload.vllm({ model: 'Qwen/Qwen3-8B' });
const URL = 'http://proxy.invalid:3128';

it.each<[string, Partial<SynktiClusterProps>, RegExp]>([
  ['a proxy without a protocol', { machine: { proxy: { url: 'proxy:3128' } } }, /^error: machine.proxy.url is not/],
  ['a password', { machine: { proxy: { url: 'http://a:b@proxy:3128' } } }, /^warning: machine.proxy.url contains/],
  ['a wildcard', { machine: { proxy: { url: URL, noProxy: ['*.corp'] } } }, /^error: .*noProxy contains "\*.corp"/],
  ['GPUs without a driver', { capacity: types('g4ad.xlarge', 'g5.xlarge') }, /^info: .* the GPUs of g4ad.xlarge\./],
  ['different numbers of GPUs', { workload: MODEL, capacity: types('g5.xlarge', 'g5.12xlarge') }, /have 1 or 4 GPUs/],
])('reports %s', (_, props, expected) => {
  expect(messages(synth(props).stack)).toContainEqual(expect.stringMatching(expected));
});

it('reports nothing for a valid proxy, and explains its form to apps without type checks', () => {
  expect(messages(synth({ machine: { proxy: { url: URL, noProxy: ['.corp', '10.0.0.0/8'] } } }).stack)).toEqual([]);
  expect(() => synth({ machine: { proxy: URL as never } })).toThrow('machine.proxy is a string');
});

it('names the option for a security group that an app adds to the launch template', () => {
  const { stack, cluster } = synth({});
  cluster.launchTemplate.addSecurityGroup(ec2.SecurityGroup.fromSecurityGroupId(stack, 'Clients', 'sg-1'));
  expect(messages(stack)).toEqual([expect.stringMatching(/^error: .*Test\/Clients.*Add it to securityGroups/)]);
});

it.each([
  ['tasks', Workload.tasks(), false, 1],
  ['tasks with an endpoint', Workload.tasks(), true, 0],
  ['a web service', WEB, false, 0],
])('warns about S3 through a NAT gateway where it is expensive: %s', (_, workload, hasEndpoint, count) => {
  const { stack } = newStack();
  const vpc = new ec2.Vpc(stack, 'Own', { maxAzs: 2, natGateways: 1 });
  quickly(() => new SynktiCluster(stack, 'Web', { vpc, workload }));
  if (hasEndpoint) vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 });
  expect(messages(stack).filter((one) => one.includes('no S3 gateway endpoint'))).toHaveLength(count);
});
