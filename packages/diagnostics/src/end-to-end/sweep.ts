/**
 * Finds and removes what a run has created. The command and the timer both use this, and neither may depend on Synkti's own
 * functions: these are under test, and may launch nodes without end, or never answer CloudFormation.
 */
import type { CloudFormationClient, Stack } from '@aws-sdk/client-cloudformation';
import {
  DeleteLaunchTemplateCommand,
  DeleteVolumeCommand,
  DescribeLaunchTemplatesCommand,
  DescribeVolumesCommand,
  type EC2Client,
  TerminateInstancesCommand,
} from '@aws-sdk/client-ec2';
import {
  DeleteBucketCommand,
  DeleteObjectsCommand,
  ListBucketsCommand,
  ListObjectVersionsCommand,
  type S3Client,
} from '@aws-sdk/client-s3';
import { DeleteParameterCommand, GetParametersByPathCommand, type SSMClient } from '@aws-sdk/client-ssm';
import { describeInstances } from '@synkti/aws/describe';
import { allOf } from '@synkti/aws/pages';
import { findStack, stackResources, startDeletion } from '@synkti/client/stacks';
import { messageOf } from '@synkti/core/text/error-message';
import { clusterOf, type Part, stackOf } from './names.ts';

export interface SweepClients {
  readonly cloudformation: CloudFormationClient;
  readonly ec2: EC2Client;
  readonly s3: S3Client;
  readonly ssm: SSMClient;
}

export interface Leftover {
  readonly kind: 'launch template' | 'instance' | 'volume' | 'bucket' | 'parameter' | 'stack' | 'unknown';
  /** For `unknown`, this says why something could not be listed. */
  readonly name: string;
  /** Starts or continues its removal. */
  readonly remove: () => Promise<unknown>;
}

export const leftoverText = ({ kind, name }: Leftover): string => (kind === 'unknown' ? name : `the ${kind} ${name}`);

/** Returns what exists of one cluster, in the order of removal. Without its launch template, nobody can launch a node. */
export async function findLeftovers(clients: SweepClients, run: string, part: Part): Promise<Leftover[]> {
  const { cloudformation, ec2, s3, ssm } = clients;
  const [cluster, stackName] = [clusterOf(run, part), stackOf(run, part)];
  const Filters = [{ Name: 'tag:synkti:cluster', Values: [cluster] }];
  const stack = findStack(cloudformation, stackName);
  const unlessInStack = async (remove: () => Promise<unknown>): Promise<unknown> => (await stack) ?? remove();
  const each = (
    kind: Leftover['kind'],
    names: readonly (string | undefined)[],
    remove: (name: string) => Promise<unknown>,
  ) => names.flatMap((name): Leftover[] => (name === undefined ? [] : [{ kind, name, remove: () => remove(name) }]));
  const finders: (() => Promise<Leftover[]>)[] = [
    async () => {
      const ids = await allOf(
        (NextToken) => ec2.send(new DescribeLaunchTemplatesCommand({ Filters, NextToken })),
        ({ LaunchTemplates = [] }) => LaunchTemplates.map(({ LaunchTemplateId }) => LaunchTemplateId),
      );
      return each('launch template', ids, (id) => ec2.send(new DeleteLaunchTemplateCommand({ LaunchTemplateId: id })));
    },
    async () => {
      const live = (await describeInstances(ec2, { Filters })).filter(({ State }) => State?.Name !== 'terminated');
      const ids = live.map(({ InstanceId }) => InstanceId);
      return each('instance', ids, (id) => ec2.send(new TerminateInstancesCommand({ InstanceIds: [id] })));
    },
    async () => {
      const detached = [...Filters, { Name: 'status', Values: ['available'] }];
      const ids = await allOf(
        (NextToken) => ec2.send(new DescribeVolumesCommand({ Filters: detached, NextToken })),
        ({ Volumes = [] }) => Volumes.map(({ VolumeId }) => VolumeId),
      );
      return each('volume', ids, (id) => ec2.send(new DeleteVolumeCommand({ VolumeId: id })));
    },
    async () => {
      const Prefix = `${stackName}-`;
      const { Buckets = [] } = await s3.send(new ListBucketsCommand({ Prefix }));
      const names = Buckets.map(({ Name }) => Name).filter((name) => name?.startsWith(Prefix));
      return each('bucket', names, async (Bucket) => {
        await emptyBucket(s3, Bucket);
        await unlessInStack(() => s3.send(new DeleteBucketCommand({ Bucket })));
      });
    },
    async () => {
      const names = await allOf(
        (NextToken) => ssm.send(new GetParametersByPathCommand({ Path: `/synkti/${cluster}`, NextToken })),
        ({ Parameters = [] }) => Parameters.map(({ Name }) => Name),
      );
      return each('parameter', names, (Name) => unlessInStack(() => ssm.send(new DeleteParameterCommand({ Name }))));
    },
    async () => {
      const found = await stack;
      return found === null ? [] : each('stack', [stackName], () => deleteStack(cloudformation, found));
    },
  ];
  // One service that fails must not hide the nodes. What it may have counts as left.
  const unknown = (error: unknown): Leftover[] => [{ kind: 'unknown', name: messageOf(error), remove: async () => {} }];
  return (await Promise.all(finders.map((find) => find().catch(unknown)))).flat();
}

async function emptyBucket(s3: S3Client, Bucket: string): Promise<void> {
  // The next round continues with a bucket that is still being filled.
  for (let page = 0; page < 20; page++) {
    const { Versions = [], DeleteMarkers = [] } = await s3.send(new ListObjectVersionsCommand({ Bucket }));
    const Objects = [...Versions, ...DeleteMarkers].map(({ Key, VersionId }) => ({ Key, VersionId }));
    if (Objects.length === 0) return;
    await s3.send(new DeleteObjectsCommand({ Bucket, Delete: { Objects, Quiet: true } }));
  }
}

/** A custom resource of Synkti only stands for an action, so it is skipped after its function has failed to delete it. */
async function deleteStack(cloudformation: CloudFormationClient, { StackId = '', StackStatus }: Stack): Promise<void> {
  if (StackStatus === 'DELETE_IN_PROGRESS') return;
  const resources = StackStatus === 'DELETE_FAILED' ? await stackResources(cloudformation, StackId) : [];
  const stuck = resources.flatMap(({ ResourceType = '', ResourceStatus, LogicalResourceId = '' }) =>
    ResourceType.startsWith('Custom::') && ResourceStatus === 'DELETE_FAILED' ? [LogicalResourceId] : [],
  );
  await startDeletion(cloudformation, StackId, stuck);
}

/** Does one round of the removal, and returns a text for each thing that still existed. Repeat it until there is none. */
export async function sweep(clients: SweepClients, run: string, parts: readonly Part[]): Promise<string[]> {
  const left: string[] = [];
  for (const part of parts) {
    for (const leftover of await findLeftovers(clients, run, part)) {
      const problem = await leftover.remove().then(
        () => '',
        (error: unknown) => ` (${messageOf(error)})`,
      );
      left.push(leftoverText(leftover) + problem);
    }
  }
  return left;
}
