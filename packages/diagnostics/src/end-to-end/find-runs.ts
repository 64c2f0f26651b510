/** Finds the runs of the end-to-end test that have left anything in a Region. */
import { DescribeLaunchTemplatesCommand, DescribeVolumesCommand } from '@aws-sdk/client-ec2';
import { ListBucketsCommand } from '@aws-sdk/client-s3';
import { GetParametersByPathCommand } from '@aws-sdk/client-ssm';
import { describeInstances } from '@synkti/aws/describe';
import { allOf } from '@synkti/aws/pages';
import type { Session } from '@synkti/client';
import { listStacks } from '@synkti/client/stacks';
import { runIn, TIMER_STACK } from './names.ts';

const CLUSTER_TAG = 'synkti:cluster';

/** Someone can delete a run's timer, or its other stacks, while its nodes go on. */
export async function findRuns(session: Session): Promise<string[]> {
  const [ec2, s3, ssm] = [await session.client('ec2'), await session.client('s3'), await session.client('ssm')];
  const Filters = [{ Name: `tag:${CLUSTER_TAG}`, Values: ['e2e-*'] }];
  const [stacks, { Buckets = [] }, parameters, instances, templates, volumes] = await Promise.all([
    listStacks(await session.client('cloudformation')),
    s3.send(new ListBucketsCommand({ Prefix: 'synkti-e2e-', BucketRegion: session.region })),
    allOf(
      (NextToken) => ssm.send(new GetParametersByPathCommand({ Path: '/synkti', Recursive: true, NextToken })),
      ({ Parameters = [] }) => Parameters,
    ),
    describeInstances(ec2, { Filters }),
    allOf(
      (NextToken) => ec2.send(new DescribeLaunchTemplatesCommand({ Filters, NextToken })),
      ({ LaunchTemplates = [] }) => LaunchTemplates,
    ),
    allOf(
      (NextToken) => ec2.send(new DescribeVolumesCommand({ Filters, NextToken })),
      ({ Volumes = [] }) => Volumes,
    ),
  ]);
  const tagged = [...instances.filter(({ State }) => State?.Name !== 'terminated'), ...templates, ...volumes];
  const names = [
    ...stacks.map(({ StackName }) => StackName),
    ...[...Buckets, ...parameters].map(({ Name }) => Name),
    ...tagged.map(({ Tags = [] }) => Tags.find(({ Key }) => Key === CLUSTER_TAG)?.Value),
  ];
  // The description identifies a timer, whatever its checksum is.
  const timers = stacks.flatMap(({ StackName = '', Description = '' }) =>
    Description.includes('synkti verify-aws --end-to-end') ? (TIMER_STACK.exec(StackName)?.[1] ?? []) : [],
  );
  return [...new Set([...timers, ...names.flatMap((name = '') => runIn(name) ?? [])])];
}
