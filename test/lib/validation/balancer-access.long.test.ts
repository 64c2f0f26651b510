import { Duration, aws_ec2 as ec2, aws_elasticloadbalancingv2 as elbv2 } from 'aws-cdk-lib';
import { describe, expect, it } from 'vitest';
import { LoadBalancing, SynktiCluster } from '../../../lib/index.ts';
import { messages, newStack, WEB } from '../synth.ts';

function behindNlb(hasGroup: boolean, protocol = elbv2.Protocol.TCP) {
  const { stack, vpc } = newStack();
  const deregistrationDelay = Duration.seconds(30);
  const targets = new elbv2.NetworkTargetGroup(stack, 'Targets', { vpc, port: 8080, protocol, deregistrationDelay });
  const cluster = new SynktiCluster(stack, 'Web', {
    vpc,
    workload: WEB,
    loadBalancing: LoadBalancing.targetGroup(targets),
  });
  const groups = hasGroup ? { securityGroups: [new ec2.SecurityGroup(stack, 'Group', { vpc })] } : {};
  const balancer = new elbv2.NetworkLoadBalancer(stack, 'Balancer', { vpc, ...groups });
  balancer.addListener('Listener', { port: 1883, protocol, defaultTargetGroups: [targets] });
  return {
    targets,
    balancer,
    connections: cluster.connections,
    said: () => messages(stack).filter((text) => text.includes('balancerAccess')),
  };
}

describe('a Network Load Balancer that cannot reach the nodes', () => {
  it.each([
    [true, elbv2.Protocol.TCP, 'allowFrom(loadBalancer, ec2.Port.allTcp())'],
    [true, elbv2.Protocol.UDP, 'allowFrom(loadBalancer, ec2.Port.allTraffic())'],
    [false, elbv2.Protocol.TCP, 'allowFrom(ec2.Peer.ipv4(vpc.vpcCidrBlock), ec2.Port.allTcp())'],
  ])('gets an info message with the rule to add (security group: %s, %s)', (hasGroup, protocol, rule) => {
    const [message, ...others] = behindNlb(hasGroup, protocol).said();
    expect(message).toMatch(/^info: .*port 8080 of the workload main/);
    expect([message, others]).toEqual([expect.stringContaining(rule), []]);
  });

  it.each([
    [ec2.Port.allTcp(), 0],
    [ec2.Port.allTraffic(), 0],
    [ec2.Port.tcp(8080), 0],
    [ec2.Port.udp(8080), 1],
    [ec2.Port.tcp(1883), 1],
    [ec2.Port.tcp(8081), 1],
  ])('with a rule for %s gets %i messages', (port, count) => {
    for (const hasGroup of [true, false]) {
      const { balancer, connections, said } = behindNlb(hasGroup);
      connections.allowFrom(hasGroup ? balancer : ec2.Peer.ipv4('10.0.0.0/16'), port);
      expect(said()).toHaveLength(count);
    }
  });

  it('needs a rule for the port of its health check', () => {
    const { targets, balancer, connections, said } = behindNlb(true);
    targets.configureHealthCheck({ port: '9000' });
    connections.allowFrom(balancer, ec2.Port.tcp(8080));
    expect(said()).toEqual([expect.stringContaining('TCP port 9000')]);
  });

  it('is not admitted by a rule between the nodes', () => {
    const { connections, said } = behindNlb(true);
    connections.allowInternally(ec2.Port.allTcp());
    expect(said()).toHaveLength(1);
  });
});

it('says what to add for an imported target group', () => {
  const { stack, vpc } = newStack();
  const targetGroupArn = 'arn:aws:elasticloadbalancing:eu-west-1:1:targetgroup/a/b';
  const targets = elbv2.ApplicationTargetGroup.fromTargetGroupAttributes(stack, 'T', { targetGroupArn });
  new SynktiCluster(stack, 'Web', { vpc, workload: WEB, loadBalancing: LoadBalancing.targetGroup(targets) });
  expect(messages(stack).join()).toMatch(/info: No rule .*allowFrom\(securityGroup, /);
});
