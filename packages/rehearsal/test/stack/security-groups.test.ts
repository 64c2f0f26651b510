import type { JsonObject, Standing } from '@synkti/emulator';
import { describe, expect, it } from 'vitest';
import { reachFinding, reachOf } from '../../src/stack/security-groups.ts';

const resource = (type: string, id: string, properties: JsonObject): Standing => ({
  type: `AWS::${type}`,
  logicalId: id,
  physicalId: id,
  properties,
  attributes: {},
  memo: {},
});
const tcp = (FromPort: number, ToPort = FromPort) => ({ IpProtocol: 'tcp', FromPort, ToPort });
const FROM_BALANCER = { ...tcp(0, 65_535), SourceSecurityGroupId: 'sg-balancer' };

interface Scene {
  readonly inbound?: readonly JsonObject[];
  readonly outbound?: readonly JsonObject[];
  readonly nodeGroups?: readonly string[];
  readonly balancerGroups?: readonly string[];
  readonly targets?: JsonObject;
  readonly isImported?: boolean;
}

function reach({
  inbound = [],
  outbound = [],
  nodeGroups = [],
  balancerGroups = ['sg-balancer'],
  targets = {},
  isImported = false,
}: Scene) {
  const launch = { templateId: 'lt', subnets: [{ subnetId: 'private' }] };
  const spec = { format: 1, launch, workloads: [{ name: 'api', port: 8080, targetGroupArns: ['arn:targets'] }] };
  const own = { ...tcp(0, 65_535), SourceSecurityGroupId: 'sg-nodes' };
  const balancer = [
    resource('EC2::SecurityGroup', 'sg-balancer', { SecurityGroupEgress: outbound }),
    resource('ElasticLoadBalancingV2::TargetGroup', 'arn:targets', targets),
    resource('ElasticLoadBalancingV2::LoadBalancer', 'Balancer', {
      SecurityGroups: balancerGroups,
      Subnets: ['public-a', 'public-b'],
    }),
    resource('ElasticLoadBalancingV2::Listener', 'listener', { LoadBalancerArn: 'Balancer' }),
    resource('ElasticLoadBalancingV2::ListenerRule', 'rule', {
      ListenerArn: 'listener',
      Actions: [{ TargetGroupArn: 'arn:targets' }],
    }),
  ];
  const resources = [
    resource('SSM::Parameter', '/synkti/web/spec', { Value: JSON.stringify(spec) }),
    resource('EC2::LaunchTemplate', 'lt', { LaunchTemplateData: { SecurityGroupIds: ['sg-nodes', ...nodeGroups] } }),
    resource('EC2::SecurityGroup', 'sg-nodes', {}),
    resource('EC2::SecurityGroupIngress', 'other', { ...FROM_BALANCER, GroupId: 'sg-other' }),
    ...[own, ...inbound].map((rule) => resource('EC2::SecurityGroupIngress', 'in', { ...rule, GroupId: 'sg-nodes' })),
    ...['public-a', 'public-b', 'private'].map((id, i) => resource('EC2::Subnet', id, { CidrBlock: `10.0.${i}.0/24` })),
    ...(isImported ? [] : balancer),
  ];
  return reachOf(resources, 'web');
}

describe('a load balancer', () => {
  it.each<[string, Scene]>([
    ['a rule for its group', { inbound: [FROM_BALANCER] }],
    [
      'rules in both directions',
      { inbound: [FROM_BALANCER], outbound: [{ ...tcp(8080), DestinationSecurityGroupId: 'sg-nodes' }] },
    ],
    [
      'a rule for its subnets',
      { balancerGroups: [], inbound: [{ ...tcp(8080), IpProtocol: '6', CidrIp: '10.0.0.0/23' }] },
    ],
    [
      'a rule for all traffic',
      { inbound: [{ IpProtocol: '-1', CidrIp: '0.0.0.0/0' }], targets: { Protocol: 'TCP_UDP' } },
    ],
    ['a prefix list', { inbound: [{ ...tcp(8080), SourcePrefixListId: 'pl-1' }] }],
    ['an imported group on the nodes', { nodeGroups: ['sg-imported'] }],
    ['any rule for the port, if it is imported', { isImported: true, inbound: [FROM_BALANCER] }],
  ])('reaches its targets with %s', (_, scene) => {
    expect(reachFinding(reach(scene))).toMatchObject({ because: [] });
  });

  it.each<[string, Scene, RegExp]>([
    [
      'no rule',
      {},
      /^Balancer cannot reach TCP port 8080 of api: the nodes have no inbound .*allowFrom\(loadBalancer, ec2.Port.tcp\(8080\)\)$/,
    ],
    ['no rule and no group', { balancerGroups: [] }, /allowFrom\(ec2.Peer.ipv4/],
    ['no rule, if it is imported', { isImported: true }, /^the load balancer cannot reach .*allowFrom\(securityGroup/],
    ['rules for other ports', { inbound: [80, 8081].map((port) => ({ ...FROM_BALANCER, ...tcp(port) })) }, /port 8080/],
    ['a rule for another group', { inbound: [{ ...FROM_BALANCER, SourceSecurityGroupId: 'sg-other' }] }, /inbound/],
    ['a rule for one of its subnets', { inbound: [{ ...tcp(8080), CidrIp: '10.0.1.0/24' }] }, /inbound/],
    [
      'no rule for the health check',
      { inbound: [{ ...FROM_BALANCER, ...tcp(8080) }], targets: { HealthCheckPort: '9000' } },
      /port 9000/,
    ],
    ['no rule for UDP', { inbound: [FROM_BALANCER], targets: { Protocol: 'UDP' } }, /UDP port 8080/],
    [
      'a closed group of its own',
      { inbound: [FROM_BALANCER], outbound: [{ IpProtocol: 'icmp', CidrIp: '255.255.255.255/32' }] },
      /no outbound rule/,
    ],
  ])('is kept out by %s', (_, scene, reason) => {
    expect(reach(scene).blocked).toEqual([expect.stringMatching(reason)]);
  });
});

it('is not checked without a load balancer', () => {
  expect(reachFinding(reachOf([], 'web'))).toBeNull();
});
