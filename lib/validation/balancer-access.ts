/**
 * Finds a load balancer that the nodes' security groups keep out. The CDK opens them only for an Application Load
 * Balancer whose target group is in the app. The construct adds no rule for others, because a Network Load Balancer
 * without a security group shows the addresses of its clients, and only the app knows who they are.
 */
import { aws_ec2 as ec2, aws_elasticloadbalancingv2 as elbv2, Stack, Token } from 'aws-cdk-lib';
import { Dependable } from 'constructs';
import type { OwnCluster } from '../own-cluster.ts';
import type { Facts } from './facts.ts';
import type { Finding } from './finding.ts';

export function* balancerAccessProblems(cluster: OwnCluster, { registered }: Facts): Generator<Finding> {
  for (const { targets, workload } of registered) {
    const { name, port } = workload;
    if (targets instanceof elbv2.ApplicationTargetGroup || port === undefined || Token.isUnresolved(port)) continue;
    const rules = rulesForOthers(cluster);
    const closed = neededPorts(targets, port).find((needed) => !rules.some((rule) => covers(rule, needed)));
    if (closed === undefined) continue;
    yield [
      `synkti:balancerAccess:${name}`,
      `No rule of the nodes' security groups lets the load balancer of ${targets.node.path} reach the ${closed.protocol.toUpperCase()} port ${closed.port} of the workload ${name}, so no node gets requests. ${fixFor(targets)}`,
    ];
  }
}

interface Needed {
  readonly protocol: 'tcp' | 'udp';
  readonly port: number;
}

/** The ports for requests and for health checks, which always use TCP. An imported target group counts as TCP. */
function neededPorts({ node: { defaultChild: group } }: elbv2.ITargetGroup, port: number): readonly Needed[] {
  if (!(group instanceof elbv2.CfnTargetGroup)) return [{ protocol: 'tcp', port }];
  const healthPort = Number(Stack.of(group).resolve(group.healthCheckPort)) || port;
  const name = group.protocol ?? '';
  const needed: Needed[] = [];
  if (!/^(UDP|QUIC)$/.test(name)) needed.push({ protocol: 'tcp', port });
  if (/UDP|QUIC/.test(name)) needed.push({ protocol: 'udp', port });
  return [...needed, { protocol: 'tcp', port: healthPort }];
}

function fixFor(targets: elbv2.ITargetGroup): string {
  const resource = targets.node.defaultChild;
  const hasUdp = resource instanceof elbv2.CfnTargetGroup && /UDP|QUIC/.test(resource.protocol ?? '');
  const allow = (source: string): string =>
    `cluster.connections.allowFrom(${source}, ec2.Port.${hasUdp ? 'allTraffic' : 'allTcp'}())`;
  const listener = Dependable.of(targets.loadBalancerAttached).dependencyRoots.find(
    (one) => one instanceof elbv2.NetworkListener,
  );
  if (!(listener instanceof elbv2.NetworkListener)) return `Add ${allow('securityGroup')} with its security group.`;
  if (listener.loadBalancer.connections.securityGroups.length > 0) return `Add ${allow('loadBalancer')}.`;
  return `The load balancer has no security group, so add ${allow('ec2.Peer.ipv4(vpc.vpcCidrBlock)')} for its health checks, and a rule for the addresses of any clients outside the VPC.`;
}

type Rule = Pick<ec2.CfnSecurityGroupIngressProps, 'ipProtocol' | 'fromPort' | 'toPort'>;

/** The inbound rules of the nodes' security groups in all stacks of the app, except those between the nodes. */
function rulesForOthers(cluster: OwnCluster): readonly Rule[] {
  const groups = cluster.launchTemplate.connections.securityGroups;
  const inline = groups.flatMap(({ node: { defaultChild: group } }): readonly Rule[] =>
    group instanceof ec2.CfnSecurityGroup ? (Stack.of(group).resolve(group.securityGroupIngress) ?? []) : [],
  );
  const separate = cluster.node.root.node
    .findAll()
    .filter((one): one is ec2.CfnSecurityGroupIngress => one instanceof ec2.CfnSecurityGroupIngress)
    .filter(({ groupId }) => groups.some(({ securityGroupId }) => securityGroupId === groupId))
    .filter(({ sourceSecurityGroupId }) => sourceSecurityGroupId !== cluster.securityGroup.securityGroupId);
  return [...inline, ...separate];
}

const covers = ({ ipProtocol, fromPort = 0, toPort = 0 }: Rule, { protocol, port }: Needed): boolean =>
  ipProtocol === '-1' || (ipProtocol === protocol && fromPort <= port && port <= toPort);
