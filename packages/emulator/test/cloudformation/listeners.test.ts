import { expect, it, onTestFinished } from 'vitest';
import { deploy } from '../../src/cloudformation/deploy.ts';
import { startEmulator } from '../../src/emulator.ts';

const IMPORTED = 'arn:aws:elasticloadbalancing:us-east-1:111122223333:targetgroup/ecs/6d0ecf831eec9f09';
const subnet = (AvailabilityZone: string) => ({
  Type: 'AWS::EC2::Subnet',
  Properties: { VpcId: { Ref: 'Vpc' }, AvailabilityZone },
});

it('deploys a listener with a login, weights, and a target group of another stack, and says what it leaves out', async () => {
  const zones = ['a', 'b'].map((letter) => ({ name: `us-east-1${letter}`, subnetId: `subnet-${letter}` }));
  const cloud = await startEmulator({ seed: 1, zones, pools: [], machine: null });
  onTestFinished(() => cloud.stop());
  const TargetGroups = [
    { TargetGroupArn: IMPORTED, Weight: 100 },
    { TargetGroupArn: { Ref: 'Group' }, Weight: 0 },
  ];
  const DefaultActions = [
    { Type: 'authenticate-oidc', Order: 1, AuthenticateOidcConfig: { ClientId: 'shop' } },
    { Type: 'forward', Order: 2, ForwardConfig: { TargetGroups, TargetGroupStickinessConfig: { Enabled: true } } },
  ];
  const Resources = {
    Vpc: { Type: 'AWS::EC2::VPC', Properties: { CidrBlock: '10.0.0.0/16' } },
    A: subnet('us-east-1a'),
    B: subnet('us-east-1b'),
    Group: { Type: 'AWS::ElasticLoadBalancingV2::TargetGroup', Properties: { Port: 80, VpcId: { Ref: 'Vpc' } } },
    Balancer: {
      Type: 'AWS::ElasticLoadBalancingV2::LoadBalancer',
      Properties: { Subnets: [{ Ref: 'A' }, { Ref: 'B' }], Scheme: 'internal' },
    },
    Listener: {
      Type: 'AWS::ElasticLoadBalancingV2::Listener',
      Properties: { LoadBalancerArn: { Ref: 'Balancer' }, Port: 80, Protocol: 'HTTP', DefaultActions },
    },
  };
  const stack = await deploy({ template: { Resources }, stackName: 'Test' }, cloud);
  expect(
    stack
      .notes()
      .map(({ text }) => text)
      .join('\n'),
  ).toMatch(/skips the action authenticate-oidc.*belongs to another stack.*divides the requests.*stickiness/s);
  expect((await fetch(cloud.elb.balancers()[0]?.listeners[0]?.url ?? '')).status).toBe(503);
  await stack.delete();
  await stack.close();
  expect(cloud.elb.targetGroups()).toEqual([]);
});
