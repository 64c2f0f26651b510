import { networkOf } from '@synkti/cli/test/internals';
import { aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import { Template } from 'aws-cdk-lib/assertions';
import { expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster } from '../../../lib/index.ts';
import { messages, newApp, quickly, WEB } from '../synth.ts';

it.each([
  [{ account: '111111111111', region: 'eu-west-1' }, 'dummy1a'],
  [{}, 'one Availability Zone'],
])('refuses two subnets of one zone in a stack with the environment %o', (env, zone) => {
  const stack = new Stack(newApp(), 'Test', { env });
  const { PUBLIC, PRIVATE_WITH_EGRESS: subnetType } = ec2.SubnetType;
  const subnetConfiguration = [
    { name: 'public', subnetType: PUBLIC },
    { name: 'small', subnetType },
    { name: 'large', subnetType },
  ];
  const vpc = new ec2.Vpc(stack, 'Vpc', { subnetConfiguration });
  quickly(() => new SynktiCluster(stack, 'Web', { vpc, subnets: { subnets: vpc.privateSubnets }, workload: WEB }));
  expect(messages(stack).join('\n')).toContain(`error: subnets lists several subnets in ${zone}, but`);
});

it('names a zone in which a public load balancer has no subnet', () => {
  const stack = new Stack(newApp(), 'Test', { env: { region: 'eu-west-1' } });
  const [a = '', b = '', c = ''] = [...'abc'].map((letter) => `eu-west-1${letter}`);
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', {
    vpcId: 'vpc-1',
    vpcCidrBlock: '10.0.0.0/16',
    availabilityZones: [a, b],
    publicSubnetIds: ['subnet-1', 'subnet-2'],
  });
  const subnets = [a, b, c].map((availabilityZone, index) =>
    ec2.Subnet.fromSubnetAttributes(stack, availabilityZone, { subnetId: `subnet-a${index}`, availabilityZone }),
  );
  const loadBalancing = LoadBalancing.ownBalancer({ internetFacing: true });
  quickly(() => new SynktiCluster(stack, 'Web', { vpc, subnets: { subnets }, workload: WEB, loadBalancing }));
  expect(messages(stack).join('\n')).toContain('info: The VPC has no public subnet in eu-west-1c');
});

it.each(['dummy', 'eu-west-1a'])('accepts imported subnets that all have the placeholder %s as their zone', (zone) => {
  const stack = new Stack(newApp(), 'Test', { env: { region: 'eu-west-1' } });
  const [privateSubnetIds, publicSubnetIds] = [
    ['subnet-1', 'subnet-2'],
    ['subnet-3', 'subnet-4'],
  ];
  const attributes = {
    vpcId: 'vpc-1',
    vpcCidrBlock: '10.0.0.0/16',
    privateSubnetIds,
    publicSubnetIds,
    privateSubnetNames: ['a', 'b'],
    publicSubnetNames: ['c', 'd'],
  };
  const vpc = ec2.Vpc.fromVpcAttributes(stack, 'Vpc', { ...attributes, availabilityZones: [zone] });
  quickly(() => new SynktiCluster(stack, 'Web', { vpc, subnets: { subnets: vpc.privateSubnets }, workload: WEB }));
  expect(messages(stack).filter((text) => text.startsWith('error'))).toEqual([]);
  expect(messages(stack).join('\n')).toContain(`info: Several imported subnets have ${zone} as their zone.`);
});

it.each([undefined, true])(
  'reports public subnets of a dual-stack VPC with mapPublicIpOnLaunch: %s',
  (mapPublicIpOnLaunch) => {
    const stack = new Stack(newApp(), 'Test', { env: { region: 'eu-west-1' } });
    const subnets = { subnetType: ec2.SubnetType.PUBLIC };
    const subnetConfiguration = [{ name: 'Public', ...subnets, mapPublicIpOnLaunch }];
    const vpc = new ec2.Vpc(stack, 'Vpc', { ipProtocol: ec2.IpProtocol.DUAL_STACK, subnetConfiguration });
    quickly(() => new SynktiCluster(stack, 'Web', { vpc, subnets, workload: WEB }));
    expect(/^info: .*assign no public IPv4/m.test(messages(stack).join('\n'))).toBe(!mapPublicIpOnLaunch);
    const template = Template.fromStack(stack).toJSON();
    expect(networkOf([{ name: 'Test', template } as never], []).stranded).toHaveLength(
      mapPublicIpOnLaunch ? 0 : vpc.publicSubnets.length,
    );
  },
);
