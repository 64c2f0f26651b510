/**
 * Validation at synth, before a deployment. Each message states the problem and the fix. Errors stop the deployment,
 * and users can acknowledge warnings and info messages by their ID.
 */

import { AspectPriority, Aspects, Duration, aws_ec2 as ec2, RemovalPolicy, Stack } from 'aws-cdk-lib';
import type { IConstruct } from 'constructs';
import type { SynktiClusterProps } from '../cluster-props.ts';
import { isReconcileInterval, reconcileInterval } from '../failover.ts';
import { DEFAULT_MAX_TYPES } from '../instance-requirements.ts';
import { architectureOf, MAX_POOLS } from '../instance-sizes.ts';
import { IOPS_PER_MIB, maxIops } from '../machine.ts';
import { serverOf } from '../model-paths.ts';
import { CLUSTER_NAME } from '../names.ts';
import { ROOMY_TAGS, stackTagProblems } from '../node/stack-tags.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { failoverDefaults, type Scaling } from '../scaling.ts';
import { specSizeProblems } from '../spec-size.ts';
import { balancerAccessProblems } from './balancer-access.ts';
import { deploymentProblems } from './deployment.ts';
import { diskProblems, mappingProblems } from './disk.ts';
import { endpointProblems } from './endpoints.ts';
import type { Facts } from './facts.ts';
import { counted, type Finding, report } from './finding.ts';
import { gpuMemoryProblems } from './gpu-memory.ts';
import { instanceTypeProblems } from './instance-types.ts';
import { nodeProblems } from './machine.ts';
import { publicModelProblems } from './public-models.ts';
import { requirementProblems } from './requirements.ts';
import { scalingProblems } from './scaling.ts';
import { sizeProblems } from './sizes.ts';
import { subnetProblems } from './subnets.ts';
import { targetGroupProblems, targetTypeProblems } from './targets.ts';
import { taskProblems, workloadProblems } from './workloads.ts';
import { zoneShareProblems } from './zone-share.ts';

/** EC2 allows 50 tags for an instance. Synkti uses 16 of them: see core/cloud/tags.ts. */
const MAX_TAGS = 34;
/** AWS recommends at least ten types over all zones. */
const BROAD_POOLS = 10;
/** The limit of EC2, before the encoding. */
const USER_DATA_LIMIT = 16_384;
/** Approximate length of an ID or ARN that replaces a token. */
const TOKEN_LENGTH = 30;

/** Validates the cluster once when the app is complete, and the launch template after its tags are set. */
export function validateCluster(cluster: OwnCluster, facts: Facts): void {
  const template = cluster.launchTemplate.node.defaultChild;
  const visit = (node: IConstruct): void => {
    if (node === template) report(cluster, templateProblems(cluster, facts));
    if (node === cluster) report(cluster, problems(cluster, facts));
  };
  Aspects.of(cluster).add({ visit }, { priority: AspectPriority.READONLY });
}

function* problems(cluster: OwnCluster, facts: Facts): Generator<Finding> {
  const { props, capacity, registered, workloads } = facts;
  yield* nameProblems(cluster);
  yield* capacityProblems(cluster, facts);
  yield* zoneShareProblems(facts);
  yield* sizeProblems(facts);
  yield* diskProblems(facts);
  yield* subnetProblems(cluster, facts);
  yield* endpointProblems(cluster, facts);
  yield* machineProblems(cluster, facts);
  yield* nodeProblems(cluster, capacity, facts.subnets);
  yield* specSizeProblems(Stack.of(cluster), facts.spec(), capacity);
  yield* scalingProblems(props.capacity ?? {}, capacity, facts.scaling, workloads);
  yield* fractionProblems(facts.scaling);
  yield* workloadProblems(Stack.of(cluster), facts);
  yield* taskProblems(workloads, capacity.gpu);
  for (const { targets } of registered) yield* targetTypeProblems(targets);
  yield* balancerAccessProblems(cluster, facts);
  for (const one of registered) {
    if (one.workload._modelServer ?? serverOf(one.workload)) yield* publicModelProblems(cluster, one, [one.workload]);
  }
  // EC2 does not interrupt on-demand nodes.
  if (capacity.onDemandBase < capacity.desired) {
    for (const { targets, workload } of registered) yield* targetGroupProblems(targets, workload);
  }
  yield* failoverProblems(props);
  yield* deploymentProblems(cluster, facts);
  yield* leaseProblems(Stack.of(cluster), facts);
}

function* nameProblems({ clusterName }: OwnCluster): Generator<Finding> {
  if (CLUSTER_NAME.test(clusterName)) return;
  yield `Invalid clusterName "${clusterName}". Use at most 24 lowercase letters, digits, and hyphens, and start with a letter.`;
}

function* capacityProblems(cluster: OwnCluster, { props, capacity, subnets, workloads }: Facts): Generator<Finding> {
  const zones = subnets.length;
  const { desired, max, onDemandBase, requirements, types } = capacity;
  if (!Number.isInteger(desired) || desired < 0 || desired > 10_000) {
    yield `capacity.desired is ${desired}. Use a whole number from 0 to 10000.`;
  }
  if (!Number.isInteger(onDemandBase) || onDemandBase < 0 || onDemandBase > max) {
    const limit = props.capacity?.max === undefined ? 'capacity.desired' : 'capacity.max';
    yield `capacity.onDemandBase is ${onDemandBase}, but ${limit} is ${max}. Use a whole number from 0 to ${limit}.`;
  }
  if (capacity.maxNodeAge?.isUnresolved() === false && capacity.maxNodeAge.toMilliseconds() < 60_000) {
    yield `capacity.maxNodeAge is ${capacity.maxNodeAge.toHumanString()}. Use at least one minute, such as Duration.days(14).`;
  }
  const architectures = new Set([...types.map(architectureOf), capacity.architecture]);
  if (architectures.size > 1) {
    yield 'The instance types and capacity.architecture mix x86-64 and arm64, but all nodes use the same machine image. Use one architecture.';
  }
  const gpus = Math.max(0, ...workloads.map((workload) => workload.gpus));
  if (requirements !== undefined) {
    for (const problem of requirementProblems(requirements, gpus)) yield `capacity.requirements: ${problem}`;
    if ((props.capacity?.instanceTypes ?? []).length > 0) {
      yield 'capacity has both instanceTypes and requirements. Remove one of them. To exclude types from requirements, use excludedInstanceTypes.';
    }
  }
  yield* instanceTypeProblems(types);
  yield* gpuMemoryProblems(types, workloads);
  if (zones < 2) {
    yield [
      'synkti:zones',
      'All nodes are in one Availability Zone, so EC2 can interrupt them together. Select subnets in at least two zones.',
    ];
  }
  const count = requirements === undefined ? types.length : (requirements.maxTypes ?? DEFAULT_MAX_TYPES);
  if (count * zones > MAX_POOLS) {
    yield `${counted(count, 'instance type')} in ${counted(zones, 'zone')} are ${count * zones} capacity pools, but a launch can use at most ${MAX_POOLS}. Use fewer types or zones.`;
  }
  if (count * zones < BROAD_POOLS && onDemandBase < desired) {
    yield [
      'synkti:pools',
      `With ${counted(count, 'instance type')} in ${counted(zones, 'zone')}, the cluster has only ${counted(count * zones, 'capacity pool')}, so replacements can be hard to find. Add types or zones to get at least ${BROAD_POOLS} pools.`,
    ];
  }
  if (zones < 2 && cluster.loadBalancer !== undefined) {
    yield 'An Application Load Balancer requires subnets in two Availability Zones. Select more subnets, or use LoadBalancing.none().';
  }
}

function* machineProblems(cluster: OwnCluster, { props, capacity }: Facts): Generator<Finding> {
  const image = props.machine?.image;
  if (image !== undefined) {
    if (cluster.launchTemplate.osType === ec2.OperatingSystemType.WINDOWS) {
      yield 'The machine image is a Windows image. Use a Linux image with systemd.';
    }
    yield [
      'synkti:image',
      'Synkti cannot inspect the machine image. Make sure that it has systemd, and either Node.js 24 or later or dnf. Then acknowledge this warning.',
    ];
  }
  const size = props.machine?.rootVolumeSize?.toGibibytes();
  if (size !== undefined && image === undefined && capacity.gpu && size < 75) {
    yield `machine.rootVolumeSize is ${size} GiB, but the default GPU image requires 75 GiB. Use at least 75 GiB.`;
  }
}

/** Checks properties that a user can add to the launch template with an escape hatch. */
function* templateProblems(cluster: OwnCluster, { capacity, machine }: Facts): Generator<Finding> {
  const resource = cluster.launchTemplate.node.defaultChild as ec2.CfnLaunchTemplate;
  const rendered = Stack.of(cluster).resolve(resource._toCloudFormation()) as {
    Resources: Record<string, { Properties: { LaunchTemplateData: TemplateData } }>;
  };
  const data = Object.values(rendered.Resources)[0]?.Properties.LaunchTemplateData;
  if (data?.InstanceMarketOptions?.SpotOptions?.MaxPrice !== undefined) {
    yield [
      'synkti:maxPrice',
      'The launch template has a maximum spot price. It causes more interruptions and saves no money, because you always pay the current spot price. Remove it.',
    ];
  }
  for (const { Ebs } of data?.BlockDeviceMappings ?? []) yield* volumeProblems(Ebs);
  const choosesVolume = capacity.maxTaskDiskGiB !== undefined;
  if (choosesVolume) yield* mappingProblems(Stack.of(cluster), machine, data?.BlockDeviceMappings ?? []);
  const userData = lengthOf(data?.UserData?.['Fn::Base64'] ?? '');
  if (userData > USER_DATA_LIMIT) {
    yield `The boot script of the nodes has about ${userData} bytes, but EC2 allows ${USER_DATA_LIMIT} bytes of user data. It has lines for each entry in files and for each image. Use fewer entries, for example one folder instead of many files.`;
  }
  yield* stackTagProblems(cluster.launchTemplate);
  const keys = (data?.TagSpecifications ?? [])
    .filter((specification) => specification.ResourceType === 'instance')
    .flatMap(({ Tags }) => Tags.map(({ Key }) => Key));
  // A node with room for tasks has one more tag.
  const maxTags = MAX_TAGS - Number(choosesVolume);
  if (keys.length > maxTags) {
    yield `The app adds ${keys.length} tags to each node, but EC2 allows 50, and Synkti needs ${50 - maxTags}. Use at most ${maxTags} tags, or exclude AWS::EC2::LaunchTemplate from some of them.`;
  } else if (keys.length > ROOMY_TAGS) {
    yield [
      'synkti:tags',
      `The app adds ${keys.length} tags to each node. EC2 allows 50, so nodes may be unable to report their problems to synkti status and the alarms. Use at most ${ROOMY_TAGS} tags.`,
    ];
  }
}

/** EC2 rejects each launch with an invalid volume. */
function* volumeProblems(volume: Volume | undefined): Generator<Finding> {
  const { VolumeType, VolumeSize = 0, Iops = 3_000, Throughput = 125 } = volume ?? {};
  if (VolumeType !== 'gp3' || VolumeSize === 0) return;
  if (Iops > maxIops(VolumeSize)) {
    yield `A volume of ${VolumeSize} GiB can have at most ${maxIops(VolumeSize)} operations per second, not ${Iops}. Use a larger machine.rootVolumeSize, or less machine.rootVolumeIops and rootVolumeThroughput.`;
  }
  if (Throughput * IOPS_PER_MIB > Iops) {
    yield `A throughput of ${Throughput} MiB needs ${Throughput * IOPS_PER_MIB} operations per second, but the volume has ${Iops}. Raise machine.rootVolumeIops, or lower machine.rootVolumeThroughput.`;
  }
}

interface Volume {
  readonly VolumeType?: string;
  readonly VolumeSize?: number;
  readonly Iops?: number;
  readonly Throughput?: number;
}

interface TemplateData {
  readonly UserData?: { readonly 'Fn::Base64': unknown };
  readonly BlockDeviceMappings?: readonly { readonly Ebs?: Volume }[];
  readonly InstanceMarketOptions?: { readonly SpotOptions?: { readonly MaxPrice?: unknown } };
  readonly TagSpecifications?: readonly {
    readonly ResourceType: string;
    readonly Tags: readonly { readonly Key: string }[];
  }[];
}

/** Returns the bytes of a resolved text, which is a string, a join of strings and references, or a join of a list. */
function lengthOf(value: unknown): number {
  if (typeof value === 'string') return Buffer.byteLength(value);
  const template = (value as { readonly 'Fn::Sub'?: unknown })['Fn::Sub'];
  if (typeof template === 'string') return Buffer.byteLength(template);
  const parts = (value as { readonly 'Fn::Join'?: readonly [string, unknown] })['Fn::Join']?.[1];
  return Array.isArray(parts) ? parts.reduce<number>((sum, part) => sum + lengthOf(part), 0) : TOKEN_LENGTH;
}

/** Other autoscalers take their target as a fraction of 1, so a user who writes 0.6 probably means 60%. */
function* fractionProblems(targets: readonly Scaling[]): Generator<Finding> {
  for (const { _metric: metric, _perNode: percent = 0 } of targets) {
    if ((metric !== 'cpu' && metric !== 'gpu') || !(percent > 0 && percent <= 1)) continue;
    yield [
      'synkti:scalingPercent',
      `Scaling.${metric}(${percent}) is a target of ${percent}%, so the cluster grows to capacity.max and stays there. Did you mean Scaling.${metric}(${Math.round(percent * 100)})?`,
    ];
  }
}

function* failoverProblems({ failover }: SynktiClusterProps): Generator<Finding> {
  const interval = failover?.reconcileInterval;
  if (interval !== undefined && !isReconcileInterval(interval)) {
    yield `failover.reconcileInterval is ${interval.toMinutes({ integral: false })} minutes. Use 1 to 5 whole minutes.`;
  }
  const hours = failover?.taskWaitTime?.toHours({ integral: false }) ?? 0;
  if (hours > 24) yield `failover.taskWaitTime is ${hours} hours. Use at most 24 hours.`;
  const seconds = failover?.keepServing?.toSeconds() ?? 0;
  if (seconds > 90) {
    yield `failover.keepServing is ${seconds} s, but an interruption notice leaves only 120 s for the whole drain. Use at most 90 s.`;
  }
}

const LONGEST_LEASE = Duration.days(30);

function* leaseProblems(stack: Stack, { props, capacity }: Facts): Generator<Finding> {
  const { lease, failover, scaling, removalPolicy } = props;
  if (lease === undefined) return;
  const interval = reconcileInterval({ ...failoverDefaults(scaling, capacity), ...failover });
  const ms = lease.toMilliseconds();
  if (ms < 2 * interval.toMilliseconds() || ms > LONGEST_LEASE.toMilliseconds()) {
    yield `lease is ${lease.toHumanString()}, but the reconciler runs every ${interval.toHumanString()}. Use ${2 * interval.toMinutes()} minutes to 30 days.`;
  }
  if (stack.nestedStackParent !== undefined) {
    yield 'A cluster with a lease deletes its stack, but this stack is nested in another one. Put the cluster into a separate stack.';
  }
  if (stack.nestedStackParent === undefined && stack.synthesizer.cloudFormationExecutionRole === undefined) {
    yield [
      'synkti:leaseRole',
      'The stack has no service role, so the cluster cannot delete it when the lease expires. Use the DefaultStackSynthesizer, or deploy with `cdk deploy --role-arn` and acknowledge this warning.',
    ];
  }
  if (removalPolicy === RemovalPolicy.RETAIN) {
    yield [
      'synkti:lease',
      'removalPolicy keeps the bucket when the lease expires, so each temporary cluster leaves a bucket behind. Remove removalPolicy, or acknowledge this warning.',
    ];
  }
}
