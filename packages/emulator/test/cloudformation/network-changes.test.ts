import { DescribeSubnetsCommand, DescribeVpcsCommand, RunInstancesCommand } from '@aws-sdk/client-ec2';
import { DescribeLoadBalancersCommand, RegisterTargetsCommand } from '@aws-sdk/client-elastic-load-balancing-v2';
import { describe, expect, it, onTestFinished } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { startEmulator } from '../../src/emulator.ts';
import { eventually } from '../eventually.ts';

const ELB = 'AWS::ElasticLoadBalancingV2';

/** Two VPCs. The first has the subnets A, B, and C, and the second has X and Y. */
function network({ subnets = ['A', 'B'], group = 'G1', groupVpc = 'One', port = 80, rangeOfC = '10.0.2.0/24' } = {}) {
  const subnet = (vpc: string, letter: string, CidrBlock: string) => ({
    Type: 'AWS::EC2::Subnet',
    Properties: { VpcId: { Ref: vpc }, AvailabilityZone: `us-east-1${letter}`, CidrBlock },
  });
  const vpc = { Type: 'AWS::EC2::VPC', Properties: { CidrBlock: '10.0.0.0/16' } };
  const DefaultActions = [{ Type: 'forward', TargetGroupArn: { Ref: 'Targets' } }];
  const Resources = {
    One: vpc,
    Two: vpc,
    A: subnet('One', 'a', '10.0.0.0/24'),
    B: subnet('One', 'b', '10.0.1.0/24'),
    C: subnet('One', 'c', rangeOfC),
    X: subnet('Two', 'a', '10.0.0.0/24'),
    Y: subnet('Two', 'b', '10.0.1.0/24'),
    Targets: { Type: `${ELB}::TargetGroup`, Properties: { Port: port, VpcId: { Ref: groupVpc } } },
    Balancer: {
      Type: `${ELB}::LoadBalancer`,
      Properties: { Subnets: subnets.map((Ref) => ({ Ref })), SecurityGroups: [`sg-${group}`] },
    },
    Listener: {
      Type: `${ELB}::Listener`,
      Properties: { LoadBalancerArn: { Ref: 'Balancer' }, Port: 80, Protocol: 'HTTP', DefaultActions },
    },
  };
  return { template: { Resources } };
}

async function deployed() {
  const zones = ['a', 'b', 'c'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
  const prices = { spotPrice: 0.03, onDemandPrice: 0.1, capacity: null };
  const pools = zones.map(({ name: zone }) => ({ instanceType: 'm7i.large', zone, ...prices }));
  const cloud = await startEmulator({ seed: 1, zones, pools, machine: null, launchDelayMs: 0 });
  const stack = await deploy({ ...network(), stackName: 'Test' }, cloud);
  onTestFinished(() => cloud.stop());
  onTestFinished(() => stack.close());
  const ids = stack.resources();
  const { ec2, elb } = stack.clients;
  async function register(subnet: string): Promise<void> {
    const launch = { ImageId: 'ami-12345678', InstanceType: 'm7i.large', MinCount: 1, MaxCount: 1 } as const;
    const { Instances } = await ec2.send(new RunInstancesCommand({ ...launch, SubnetId: ids[subnet] }));
    await eventually('the launch', () => cloud.instances().every(({ state }) => state === 'running'));
    const Targets = [{ Id: Instances?.[0]?.InstanceId }];
    await elb.send(new RegisterTargetsCommand({ TargetGroupArn: ids.Targets, Targets }));
  }
  const balancer = async () => (await elb.send(new DescribeLoadBalancersCommand({}))).LoadBalancers?.[0];
  return { cloud, stack, ids, ec2, register, balancer };
}

describe('a stack', () => {
  it('gives each VPC its own ID, and a target group only the instances of its VPC', async () => {
    const { ids, ec2, register } = await deployed();
    expect(ids.One).not.toBe(ids.Two);
    const { Subnets = [] } = await ec2.send(
      new DescribeSubnetsCommand({ Filters: [{ Name: 'vpc-id', Values: [ids.Two ?? ''] }] }),
    );
    expect(Subnets.map(({ SubnetId }) => SubnetId).sort()).toEqual([ids.X, ids.Y].sort());
    expect((await ec2.send(new DescribeVpcsCommand({ VpcIds: [ids.Two ?? ''] }))).Vpcs).toMatchObject([
      { IsDefault: false },
    ]);
    await expect(register('X')).rejects.toThrow(/not in the target group VPC/);
  });

  it('changes the subnets and security groups of a load balancer in place, which then uses the new zones', async () => {
    const { cloud, stack, ids, register, balancer } = await deployed();
    for (const subnet of ['B', 'C']) await register(subnet);
    const unused = () => cloud.elb.targetGroups()[0]?.targets.map(({ state }) => state === 'unused');
    expect(unused()).toEqual([false, true]);
    await stack.update(network({ subnets: ['A', 'C'], group: 'G2' }));
    expect(stack.resources()).toEqual(ids);
    expect(await balancer()).toMatchObject({
      SecurityGroups: ['sg-G2'],
      AvailabilityZones: [{ SubnetId: ids.A }, { SubnetId: ids.C }],
    });
    expect(unused()).toEqual([true, false]);
    await eventually(
      'a check in the new zone',
      () => cloud.elb.targetGroups()[0]?.targets[1]?.reason !== 'Elb.RegistrationInProgress',
    );
  });

  it('keeps a listener whose target group is replaced', async () => {
    const { cloud, stack, ids } = await deployed();
    await stack.update(network({ port: 81 }));
    const { Listener, Targets = '' } = stack.resources();
    expect([Listener, Targets === ids.Targets]).toEqual([ids.Listener, false]);
    expect(cloud.elb.model.isInUse(Targets)).toBe(true);
  });

  it.each([
    ['moves a load balancer to another VPC', { subnets: ['X', 'Y'], groupVpc: 'Two' }, /cannot have subnets in vpc-/],
    ['forwards to a target group in another VPC', { groupVpc: 'Two' }, /different VPC than the load balancer/],
    ['replaces a subnet with one that overlaps it', { rangeOfC: '10.0.2.0/23' }, /conflicts with another subnet/],
  ])('rolls back an update that %s', async (_, change, reason) => {
    const { stack, ids, balancer } = await deployed();
    await expect(stack.update(network(change))).rejects.toThrow(reason);
    expect(stack.resources()).toEqual(ids);
    expect(await balancer()).toMatchObject({ VpcId: ids.One });
  });
});
