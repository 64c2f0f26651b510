/** Permissions of the fallback functions, except those for launches and logs. docs/permissions.md lists them. */
import { Stack, type aws_ssm as ssm } from 'aws-cdk-lib';
import { EVENT_SOURCE } from '../events.ts';
import { LEASE_KEY } from '../names.ts';
import { ec2Arn, serviceRoleArn, snapshotArn, specParameterArn, tagsOf } from '../node/launch-permissions.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { allow, type Permission } from '../policy.ts';

/** Send the drain document, and no other, to nodes of this cluster. */
export const drainPermissions = (cluster: OwnCluster, document: ssm.CfnDocument): readonly Permission[] => [
  allow(
    'SendDrain',
    ['ssm:SendCommand'],
    [Stack.of(cluster).formatArn({ service: 'ssm', resource: 'document', resourceName: document.ref })],
  ),
  allow('SendToNodes', ['ssm:SendCommand'], [ec2Arn(cluster, 'instance', '*')], {
    conditions: { StringEquals: tagsOf(cluster, 'ssm:resourceTag') },
    wildcards: OF_CLUSTER,
  }),
  allow('ReadDrainResult', ['ssm:GetCommandInvocation'], ['*'], {
    wildcards: 'SSM has no narrower permission to read the result of a command.',
  }),
];

const SERVICES_WITH_ROLES = ['spot.amazonaws.com', 'ec2fleet.amazonaws.com'];

/**
 * Create the service-linked roles that EC2 requires for spot instances and fleets. The deployment creates the first one itself,
 * and EC2 creates the second for the first caller in an account that has this permission.
 */
export const serviceRolePermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow(
    'CreateServiceLinkedRoles',
    ['iam:CreateServiceLinkedRole'],
    SERVICES_WITH_ROLES.map((service) => serviceRoleArn(cluster, `${service}/*`)),
    {
      conditions: { StringEquals: { 'iam:AWSServiceName': SERVICES_WITH_ROLES } },
      wildcards: 'Each service has one role, and AWS chooses its name.',
    },
  ),
];

/** Terminate nodes of this cluster. */
export const terminatePermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow('TerminateNodes', ['ec2:TerminateInstances'], [ec2Arn(cluster, 'instance', '*')], ofCluster(cluster)),
];

/** Read why nodes of this cluster could not boot, for the error of a deployment. */
export const consolePermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow('ReadConsoles', ['ec2:GetConsoleOutput'], [ec2Arn(cluster, 'instance', '*')], ofCluster(cluster)),
];

/**
 * Delete old snapshots of images, and orphaned volumes and network interfaces. EC2 rejects the deletion of resources
 * that are in use.
 */
export const orphanPermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow(
    'DeleteOrphans',
    ['ec2:DeleteVolume', 'ec2:DeleteNetworkInterface', 'ec2:DeleteSnapshot'],
    [ec2Arn(cluster, 'volume', '*'), ec2Arn(cluster, 'network-interface', '*'), snapshotArn(cluster)],
    ofCluster(cluster),
  ),
];

/** Actions that find orphaned resources. */
export const READ_ORPHANS: readonly string[] = [
  'ec2:DescribeVolumes',
  'ec2:DescribeNetworkInterfaces',
  'ec2:DescribeSnapshots',
];

/** Actions that find instance types by requirements. */
export const READ_TYPES: readonly string[] = [
  'ec2:GetInstanceTypesFromInstanceRequirements',
  'ec2:DescribeInstanceTypes',
];

/** Find out whether ECR still has the images of the workloads. Neither action reads their contents. */
export const imagePermissions = (): readonly Permission[] => [
  allow('FindImages', ['ecr:DescribeImages', 'ecr:DescribePullThroughCacheRules'], ['*'], {
    wildcards: 'The name of an image can be unknown until the deployment, and rules have no ARN.',
  }),
];

const READ_AND_WRITE = ['s3:GetObject', 's3:PutObject'];

/** Read the incident report of a drained node, and write the report of a failed node. */
export const incidentPermissions = ({ bucket }: OwnCluster): readonly Permission[] => [
  allow('Reports', READ_AND_WRITE, [bucket.arnForObjects('incidents/*')], { wildcards: 'Each incident has a report.' }),
];

/** Publish the events of {@link ISynktiCluster.onEvent}, and remember which ones are published. */
export const eventPermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow(
    'PublishEvents',
    ['events:PutEvents'],
    [Stack.of(cluster).formatArn({ service: 'events', resource: 'event-bus', resourceName: 'default' })],
    { conditions: { 'ForAllValues:StringEquals': { 'events:source': EVENT_SOURCE } } },
  ),
  allow('PublishedEvents', READ_AND_WRITE, [cluster.bucket.arnForObjects('events/*')], {
    wildcards: 'Each event has a marker.',
  }),
];

/**
 * Set the spec to 0 nodes, so that agents launch no replacements while CloudFormation deletes the cluster. Restore a
 * larger size from `synkti scale` after a deployment.
 */
export const clearSpecPermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow('ClearSpec', ['ssm:PutParameter'], [specParameterArn(cluster)]),
];

/**
 * Read the lease, and delete the stack when it expires. CloudFormation uses the service role of the stack, so
 * `iam:PassRole` is not required.
 */
export const leasePermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow('Lease', READ_AND_WRITE, [cluster.bucket.arnForObjects(LEASE_KEY)]),
  allow('DeleteStack', ['cloudformation:DeleteStack'], [Stack.of(cluster).stackId]),
];

/** Tell a rollback from a deployment. CloudFormation sends the same request for both. */
export const stackStatusPermissions = (cluster: OwnCluster): readonly Permission[] => [
  allow('ReadStackStatus', ['cloudformation:DescribeStacks'], [Stack.of(cluster).stackId]),
];

/** Empty the cluster's own bucket before CloudFormation deletes it, unless it has results that must stay. */
export const emptyBucketPermissions = ({ bucket }: OwnCluster): readonly Permission[] => [
  allow('ListVersions', ['s3:ListBucketVersions'], [bucket.bucketArn]),
  allow('FindResults', ['s3:ListBucket'], [bucket.bucketArn], {
    conditions: { StringLike: { 's3:prefix': 'tasks/*' } },
  }),
  allow('EmptyBucket', ['s3:DeleteObject', 's3:DeleteObjectVersion'], [bucket.arnForObjects('*')], {
    wildcards: "The removalPolicy deletes the cluster's own bucket with all objects.",
  }),
];

const OF_CLUSTER = "The IDs change. The condition allows only resources with this cluster's tags.";

const ofCluster = (cluster: OwnCluster) => ({
  conditions: { StringEquals: tagsOf(cluster, 'aws:ResourceTag') },
  wildcards: OF_CLUSTER,
});
