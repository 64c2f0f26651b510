/**
 * Finds what the nodes cannot reach, such as the VPC endpoints that isolated subnets lack. A node that cannot reach AWS
 * terminates at its boot.
 */
import { aws_ec2 as ec2, Stack, Token, TokenComparison } from 'aws-cdk-lib';
import { ecrLocation } from '../images.ts';
import { cachedRepositories } from '../node/pull-through.ts';
import type { OwnCluster } from '../own-cluster.ts';
import type { Facts } from './facts.ts';
import type { Finding } from './finding.ts';

export function* endpointProblems(cluster: OwnCluster, facts: Facts): Generator<Finding> {
  const { props, subnets, workloads } = facts;
  yield* logGroupProblems(Stack.of(cluster), facts);
  const isolated = new Set(props.vpc.isolatedSubnets.map(({ subnetId }) => subnetId));
  if (!subnets.some(({ subnetId }) => isolated.has(subnetId)) || props.machine?.proxy !== undefined) return;
  const stack = Stack.of(cluster);
  const existing = endpointsOf(props.vpc);
  const missing = neededServices(stack, facts).filter((service) => !existing.includes(service));
  if (missing.length > 0) {
    const named = missing.map((service) => (service === 's3' ? 's3 (a gateway endpoint)' : service)).join(', ');
    yield [
      'synkti:isolatedSubnets',
      `The nodes are in isolated subnets, and this app has no VPC endpoints for these services that they call: ${named}. Create the endpoints, or use subnets with access to the internet. If the endpoints exist elsewhere, acknowledge this warning.`,
    ];
  }
  const publishesMetrics = workloads.some(({ _access: access }) =>
    access.some(({ statement }) => statement.actions.includes('cloudwatch:PutMetricData')),
  );
  // The warning above must not grow, because it would fail the strict synth of apps that pass it today.
  if (publishesMetrics && ![...existing, ...missing].includes('monitoring')) {
    yield [
      'synkti:isolatedMetrics',
      "The relay's nodes are in isolated subnets, and this app has no VPC endpoint for monitoring. The relay cannot publish its metrics, so the engines' serverErrorAlarm would never fire. Create the endpoint with ec2.InterfaceVpcEndpointAwsService.CLOUDWATCH_MONITORING. If it exists elsewhere, acknowledge this message.",
    ];
  }
  const outside = workloads
    .flatMap((workload) => workload._containers)
    .filter(({ image, repository }) => repository === undefined && ecrLocation(stack, image) === undefined);
  if (outside.length > 0) {
    yield [
      'synkti:isolatedImages',
      `The nodes are in isolated subnets, but these images are not in a private ECR repository: ${outside.map(({ image }) => image).join(', ')}. Copy them to ECR. If the nodes can reach their registries, acknowledge this message.`,
    ];
  }
  const far = [
    ...workloads.flatMap(({ _secrets: secrets }) => secrets.map(([, { arn }]) => arn)),
    ...workloads.flatMap(({ _containers: all }) => all.flatMap(({ credentials }) => credentials?.secretArn ?? [])),
    ...facts.scaling.flatMap(({ _queue: queue }) => queue?.queueArn ?? []),
  ].filter((arn) => isInOtherRegion(stack, arn));
  if (far.length > 0) {
    yield [
      'synkti:isolatedRegions',
      `The nodes are in isolated subnets, whose VPC endpoints do not lead to other Regions: ${far.join(', ')}. Use resources in ${stack.region}, such as a replica of a secret, or subnets with a NAT gateway.`,
    ];
  }
  const cached = cachedRepositories(cluster).map(({ repositoryName }) => repositoryName);
  if (cached.length > 0) {
    yield [
      'synkti:isolatedCache',
      `The nodes are in isolated subnets, but the first pull of an image through a cache needs access to the internet: ${cached.join(', ')}. Pull each new image once from another network before you deploy it, or use subnets with a NAT gateway.`,
    ];
  }
}

function isInOtherRegion({ region }: Stack, arn: string): boolean {
  const [, other = region] = /:(?:secretsmanager|ssm|sqs):([a-z0-9-]+):/.exec(arn) ?? [];
  return Token.compareStrings(other, region) === TokenComparison.DIFFERENT;
}

/** The spec has only the name of the log group. */
function* logGroupProblems({ region }: Stack, { props: { workloadLogGroup: group } }: Facts): Generator<Finding> {
  const other = group?.env?.region ?? region;
  if (Token.compareStrings(other, region) !== TokenComparison.DIFFERENT) return;
  yield [
    'synkti:logGroupRegion',
    `workloadLogGroup is in ${other}, but nodes write logs only in their own Region, so it stays empty. Use a log group in ${region}.`,
  ];
}

/** Returns the services that the nodes call, as in the names of their endpoints. Workloads can call others. */
function neededServices(stack: Stack, { props, workloads, registered, scaling, deployment }: Facts): readonly string[] {
  const usesEcr = workloads.some(
    ({ _containers: containers, _tasks: tasks }) =>
      (tasks?.images ?? []).length > 0 ||
      containers.some(({ image, repository }) => repository !== undefined || ecrLocation(stack, image) !== undefined),
  );
  const isNeeded = {
    s3: true,
    ec2: true,
    ssm: true,
    ssmmessages: true,
    secretsmanager: true,
    lambda: true,
    elasticloadbalancing: registered.length > 0,
    'ecr.api': usesEcr,
    'ecr.dkr': usesEcr,
    sts: workloads.some(({ _options: options, _access: access }) => options.role !== undefined || access.length > 0),
    logs: props.workloadLogGroup !== undefined,
    monitoring: deployment.alarms.length > 0,
    sqs: scaling.some(({ _queue: queue }) => queue !== undefined && !isInOtherRegion(stack, queue.queueArn)),
  };
  return Object.entries(isNeeded).flatMap(([service, needed]) => (needed ? [service] : []));
}

/** Returns the services that have an endpoint in this VPC, in any stack of the app. */
function endpointsOf(vpc: ec2.IVpc): readonly string[] {
  return vpc.node.root.node.findAll().flatMap((one) => {
    if (!(one instanceof ec2.CfnVPCEndpoint) || one.vpcId !== vpc.vpcId) return [];
    const name = JSON.stringify(one.stack.resolve(one.serviceName) ?? '');
    return /\.((?:ecr\.)?[a-z0-9]+)(?:\.cn)?"[\]}]*$/.exec(name)?.[1] ?? [];
  });
}
