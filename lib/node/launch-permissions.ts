/**
 * Permissions for launches, which nodes and fallback functions share because they send the same requests. They allow
 * only nodes of this cluster, with its launch template and its tags.
 */
import { type aws_ec2 as ec2, Stack } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { resolveCapacity } from '../capacity.ts';
import type { VolumeLimits } from '../machine.ts';
import { specParameterName, TAG_CLUSTER, TAG_CLUSTER_UID } from '../names.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { allow, type Permission } from '../policy.ts';
import { clusterUid } from '../spec-json.ts';

/** What the role of the nodes may launch. */
export interface LaunchLimits {
  readonly instanceTypes: readonly string[];
  /** This is undefined unless launches choose their volume. */
  readonly volume: VolumeLimits | undefined;
}

/**
 * @param reads additional read actions of EC2
 * @param limits undefined: the role may launch any type and any volume
 */
export const launchPermissions = (
  cluster: OwnCluster,
  subnets: readonly ec2.ISubnet[],
  reads: readonly string[] = [],
  limits?: LaunchLimits,
): readonly Permission[] => [
  ...startPermissions(cluster, subnets, limits),
  ...newNodePermissions(cluster),
  ...spotRolePermissions(cluster),
  allow('DescribeResources', ['ec2:DescribeInstances', 'ec2:DescribeInstanceTypeOfferings', ...reads], ['*'], {
    wildcards: 'EC2 does not support resource ARNs for Describe actions, which change nothing.',
  }),
  allow(
    'SlotRecords',
    ['s3:GetObject', 's3:PutObject'],
    [cluster.bucket.arnForObjects('slots/*'), cluster.bucket.arnForObjects('launches/*')],
    { wildcards: 'Each slot has a record.' },
  ),
  // Without this permission, S3 returns 403 instead of 404 if an object does not exist.
  allow('DetectMissingObjects', ['s3:ListBucket'], [cluster.bucket.bucketArn]),
  allow('ReadSpec', ['ssm:GetParameter'], [specParameterArn(cluster)]),
];

/** The publisher owns the image, so the ARN has no account. */
export const imageArn = (cluster: OwnCluster): string =>
  Stack.of(cluster).formatArn({ service: 'ec2', account: '', resource: 'image', resourceName: '*' });

/**
 * The ARN of a shared subnet has the account of its owner, which the app does not know. The ID alone identifies the subnet.
 * @see https://github.com/terraform-aws-modules/terraform-aws-iam/issues/227
 */
const subnetArn = (cluster: OwnCluster, subnetId: string): string =>
  Stack.of(cluster).formatArn({ service: 'ec2', account: '*', resource: 'subnet', resourceName: subnetId });

/** The ARN of a snapshot has no account. */
export const snapshotArn = (cluster: OwnCluster): string =>
  Stack.of(cluster).formatArn({ service: 'ec2', account: '', resource: 'snapshot', resourceName: '*' });

/**
 * Launches with `CreateFleet`. EC2 checks its own permission for each resource, and then `ec2:RunInstances` for each
 * launch of the fleet. AWS does not document which condition keys of the template the first check has.
 *
 * @param limits nodes may launch only within them, and only with the image and the security group of the
 *   template. Undefined: no limits. Functions have none, because no workload can use their roles, and they launch nodes
 *   if EC2 denies that to the nodes.
 * @see https://docs.aws.amazon.com/service-authorization/latest/reference/list_amazonec2.html
 */
function startPermissions(
  cluster: OwnCluster,
  subnets: readonly ec2.ISubnet[],
  limits?: LaunchLimits,
): readonly Permission[] {
  const { instanceTypes, volume: largest } = limits ?? {};
  const template = ec2Arn(cluster, 'launch-template', cluster.launchTemplate.launchTemplateId ?? '');
  const [instance, networkInterface, volume] = ['instance', 'network-interface', 'volume'].map((kind) =>
    ec2Arn(cluster, kind, '*'),
  ) as [string, string, string];
  const places = [template, ...subnets.map(({ subnetId }) => subnetArn(cluster, subnetId))];
  const groups = cluster.launchTemplate.connections.securityGroups.map(({ securityGroupId }) => securityGroupId);
  const ofTemplate = [...groups.map((id) => ec2Arn(cluster, 'security-group', id)), imageArn(cluster)];
  const tags = tagsOf(cluster, 'aws:RequestTag');
  const types = instanceTypes === undefined ? {} : { 'ec2:InstanceType': instanceTypes };
  const wildcards = "New resources have no ID before the launch. Nodes must have the cluster's tags.";
  const tagged = { wildcards, conditions: { StringEquals: tags } };
  const fromTemplate = {
    ArnEquals: { 'ec2:LaunchTemplate': template },
    Bool: { 'ec2:IsLaunchTemplateResource': 'true' },
  };
  return [
    allow('CreateFleet', ['ec2:CreateFleet'], [ec2Arn(cluster, 'fleet', '*'), instance], tagged),
    allow('UseForFleet', ['ec2:CreateFleet'], [...places, volume, networkInterface, ...ofTemplate], { wildcards }),
    allow('LaunchInstance', ['ec2:RunInstances'], [instance], {
      wildcards,
      conditions: { StringEquals: { ...tags, ...types } },
    }),
    allow('LaunchInterface', ['ec2:RunInstances'], [networkInterface], tagged),
    // Each launch needs an image and a security group, so this statement alone limits nodes to the template.
    allow('UseFromTemplate', ['ec2:RunInstances'], ofTemplate, {
      wildcards,
      ...(instanceTypes && { conditions: fromTemplate }),
    }),
    allow(
      'UseForLaunch',
      ['ec2:RunInstances'],
      [...places, ...(largest ? [] : [volume]), ec2Arn(cluster, 'spot-instances-request', '*')],
      {
        wildcards,
      },
    ),
    ...(largest
      ? [allow('LaunchVolume', ['ec2:RunInstances'], [volume], { wildcards, conditions: within(largest) })]
      : []),
  ];
}

/** AWS documents these keys for `RunInstances`, but not that a fleet passes them on. Their absence must deny no launch. */
const within = ({ sizeGiB, iops, throughput }: VolumeLimits): Record<string, unknown> => ({
  NumericLessThanEqualsIfExists: {
    'ec2:VolumeSize': String(sizeGiB),
    'ec2:VolumeIops': String(iops),
    'ec2:VolumeThroughput': String(throughput),
  },
  BoolIfExists: { 'ec2:Encrypted': 'true' },
});

/** Nodes and functions need the same permissions for the tags and the role of a new node. */
const newNodePermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow(
    'TagAtLaunch',
    ['ec2:CreateTags'],
    ['fleet', 'instance', 'volume', 'network-interface'].map((kind) => ec2Arn(cluster, kind, '*')),
    {
      // EC2 may check the tags of the template separately, and an app can add tags to it.
      conditions: { StringEquals: { 'ec2:CreateAction': ['CreateFleet', 'RunInstances'] } },
      wildcards: 'Only a launch can set the tags.',
    },
  ),
  allow('PassNodeRole', ['iam:PassRole'], [cluster.role.roleArn], {
    // China Regions use both names.
    conditions: { StringEquals: { 'iam:PassedToService': ['ec2.amazonaws.com', 'ec2.amazonaws.com.cn'] } },
  }),
];

/**
 * The first Spot request of an account creates a service-linked role, if the caller may create it. Usually that caller is
 * the deployment. If the deployment launches no Spot Instance, it can be any role that launches nodes.
 */
function spotRolePermissions(cluster: OwnCluster): readonly Permission[] {
  const { desired, onDemandBase } = resolveCapacity(cluster._props.capacity ?? {}, cluster._props.workload);
  if (onDemandBase < desired) return [];
  return [
    allow('CreateSpotRole', ['iam:CreateServiceLinkedRole'], [serviceRoleArn(cluster, 'spot.amazonaws.com/*')], {
      conditions: { StringEquals: { 'iam:AWSServiceName': 'spot.amazonaws.com' } },
      wildcards: 'The service has one role, and AWS chooses its name.',
    }),
  ];
}

/** Conditions for the cluster's two tags, for example with the key `aws:ResourceTag`. */
export const tagsOf = (cluster: OwnCluster, key: string): Record<string, string> => ({
  [`${key}/${TAG_CLUSTER}`]: cluster.clusterName,
  [`${key}/${TAG_CLUSTER_UID}`]: clusterUid(Stack.of(cluster)),
});

/** Uses the name, because CloudFormation creates the parameter after the permissions to read it. */
export const specParameterArn = (cluster: OwnCluster): string =>
  Stack.of(cluster).formatArn({
    service: 'ssm',
    resource: 'parameter',
    resourceName: specParameterName(cluster.clusterName).slice(1),
  });

/** @param name service and name of a role that belongs to an AWS service */
export const serviceRoleArn = (scope: Construct, name: string): string =>
  Stack.of(scope).formatArn({ service: 'iam', region: '', resource: 'role/aws-service-role', resourceName: name });

export const ec2Arn = (scope: Construct, resource: string, resourceName: string): string =>
  Stack.of(scope).formatArn({ service: 'ec2', resource, resourceName });
