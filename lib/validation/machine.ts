/** Finds mistakes in the proxy and the security groups, GPU types that would fail later, and avoidable NAT charges. */
import { aws_ec2 as ec2, Token } from 'aws-cdk-lib';
import type { Capacity } from '../capacity.ts';
import type { MachineOptions } from '../machine.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { splitsOverGpus } from '../vllm.ts';
import type { Finding } from './finding.ts';
import { gpuCount } from './gpu-memory.ts';

/** The default quota for a network interface. */
const MAX_GROUPS = 5;
/** The default AMI for GPUs has no driver for these families. */
const WITHOUT_DRIVER = /^(g2|g3s?|g4ad|p2|p3|p3dn)\./;

export function* nodeProblems(
  cluster: OwnCluster,
  capacity: Capacity,
  subnets: readonly ec2.ISubnet[],
): Generator<Finding> {
  const { machine = {} } = cluster._props;
  yield* proxyProblems(machine);
  yield* gpuProblems(cluster, capacity);
  yield* natProblems(cluster, capacity, subnets);
  yield* groupProblems(cluster);
}

function* groupProblems({ launchTemplate, securityGroup, _props: props }: OwnCluster): Generator<Finding> {
  const all = launchTemplate.connections.securityGroups;
  for (const group of all.filter((one) => one !== securityGroup && !props.securityGroups?.includes(one))) {
    yield `The security group ${group.node.path} was added to the launch template, but the cluster's roles may not use it, so EC2 would deny each launch. Add it to securityGroups of the cluster instead.`;
  }
  const groups = all.length;
  if (groups > MAX_GROUPS) {
    yield [
      'synkti:securityGroups',
      `The nodes have ${groups} security groups, including the cluster's own, but by default EC2 allows ${MAX_GROUPS}. Use fewer, or raise the quota "Security groups per network interface" and acknowledge this warning.`,
    ];
  }
}

function* proxyProblems({ proxy }: MachineOptions): Generator<Finding> {
  if (proxy === undefined) return;
  const { url, noProxy = [] } = proxy;
  if (!Token.isUnresolved(url)) {
    if (!/^https?:\/\/[^\s'/]+\/?$/.test(url) || !URL.canParse(url)) {
      yield 'machine.proxy.url is not the URL of an HTTP proxy. Use the form http://proxy.example.com:3128.';
    } else if (new URL(url).password !== '') {
      yield [
        'synkti:proxyPassword',
        'machine.proxy.url contains a password, which everyone who can read the template or the user data can see. Let the proxy allow the subnets of the nodes instead, or acknowledge this warning.',
      ];
    }
  }
  for (const host of noProxy.filter((one) => !Token.isUnresolved(one) && !/^[\w.:/-]+$/.test(one))) {
    yield `machine.proxy.noProxy contains ${JSON.stringify(host)}. Use one host name or domain per entry, without wildcards, such as .corp.example.com.`;
  }
}

function* gpuProblems(
  { _props: { machine }, _workloads: workloads }: OwnCluster,
  { types }: Capacity,
): Generator<Finding> {
  const names = types.map(String);
  const unsupported = names.filter((name) => WITHOUT_DRIVER.test(name));
  if (machine?.image === undefined && unsupported.length > 0) {
    yield [
      'synkti:gpuDriver',
      `The default AMI does not support the GPUs of ${unsupported.join(', ')}. Use other capacity.instanceTypes, such as g5 or g6, or set machine.image to an AMI with their driver.`,
    ];
  }
  const counts = [...new Set(names.flatMap((name) => gpuCount(name) ?? []))].sort((a, b) => a - b);
  const model = workloads.find((workload) => splitsOverGpus(workload._container));
  if (model !== undefined && counts.length > 1) {
    yield [
      'synkti:gpuCounts',
      `capacity.instanceTypes have ${counts.join(' or ')} GPUs, and the workload ${model.name} splits its model over all GPUs of a node. Many models start only with some of these numbers, so a replacement on another type can fail. Use types with the same number of GPUs, or test each number and acknowledge this message.`,
    ];
  }
}

/** Only the endpoints and NAT gateways of a VPC in the same app are known. */
function* natProblems(cluster: OwnCluster, { gpu }: Capacity, subnets: readonly ec2.ISubnet[]): Generator<Finding> {
  const { vpc } = cluster._props;
  const movesData = gpu || cluster._workloads.some((workload) => workload._tasks !== undefined);
  const isBehindNat = subnets.some((subnet) => vpc.privateSubnets.includes(subnet));
  if (!movesData || !isBehindNat || !vpc.node.findAll().some((one) => one instanceof ec2.CfnNatGateway)) return;
  const hasEndpoint = cluster.node.root.node
    .findAll()
    .some(
      (one) => one instanceof ec2.CfnVPCEndpoint && /\bs3\b/.test(JSON.stringify(one.stack.resolve(one.serviceName))),
    );
  if (hasEndpoint) return;
  yield [
    'synkti:s3Endpoint',
    "The VPC has no S3 gateway endpoint, so checkpoints, data, and model weights pass through a NAT gateway, which charges for each GB. Add the free endpoint: vpc.addGatewayEndpoint('S3', { service: ec2.GatewayVpcEndpointAwsService.S3 }).",
  ];
}
