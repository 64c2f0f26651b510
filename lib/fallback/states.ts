/**
 * The function that connects the tasks of a cluster with state machines. Only clusters that a state uses have it.
 * aws/tasks/states.ts describes what it does.
 */
import { Duration, aws_events as events, aws_events_targets as targets } from 'aws-cdk-lib';
import { specParameterArn } from '../node/launch-permissions.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { allow, type Permission } from '../policy.ts';
import { LOG_RETENTION, sendEvents } from '../storage.ts';
import { FallbackFunction } from './function.ts';

export function statesFunction(cluster: OwnCluster): FallbackFunction {
  const known = cluster.node.tryFindChild('States');
  if (known instanceof FallbackFunction) return known;
  const { bucket, clusterName } = cluster;
  const made = new FallbackFunction(cluster, 'States', {
    bundle: 'states',
    description: `Synkti ${clusterName}: submits the tasks of state machines, and reports their ends`,
    // Nodes keep the lease of an ended task for this time, so a late request cannot submit the task again.
    timeout: Duration.minutes(1),
    // It copies working folders of up to 200 MiB.
    memorySize: 1_024,
    retention: cluster._props.logRetention ?? LOG_RETENTION,
    environment: { SYNKTI_CLUSTER: clusterName, SYNKTI_BUCKET: bucket.bucketName },
    permissions: permissions(cluster),
  });
  sendEvents(bucket);
  const description = `Connects the tasks of the Synkti cluster ${clusterName} with state machines`;
  const listen = (id: string, rule: events.RuleProps): events.Rule =>
    new events.Rule(made, id, { ...rule, description, targets: [new targets.LambdaFunction(made.handler)] });
  const detail = { bucket: { name: [bucket.bucketName] }, object: { key: [{ prefix: 'tasks/ended/' }] } };
  listen('EndedTasks', { eventPattern: { source: ['aws.s3'], detailType: ['Object Created'], detail } });
  const status = ['ABORTED', 'FAILED', 'TIMED_OUT'];
  listen('EndedExecutions', { eventPattern: { source: ['aws.states'], detail: { status } } });
  // Limits the delay after a lost event.
  listen('Schedule', { schedule: events.Schedule.rate(Duration.minutes(5)) });
  return made;
}

function permissions(cluster: OwnCluster): readonly Permission[] {
  const { bucket } = cluster;
  const objects = (...prefixes: readonly string[]): string[] => prefixes.map((p) => bucket.arnForObjects(`${p}*`));
  const puts = objects('tasks/open/', 'tasks/lease/', 'tasks/submitted', 'tasks/workdirs/', 'states/');
  const ofTasks = { wildcards: 'Each task has its own objects.' };
  return [
    allow(null, ['s3:GetObject'], objects('tasks/', 'states/'), ofTasks),
    allow(null, ['s3:PutObject'], puts, ofTasks),
    allow(null, ['s3:DeleteObject'], objects('states/', 'tasks/open/'), ofTasks),
    allow(null, ['s3:ListBucket'], [bucket.bucketArn]),
    allow(null, ['ssm:GetParameter'], [specParameterArn(cluster)]),
    allow(null, ['ec2:DescribeInstanceTypes'], ['*'], {
      wildcards: 'EC2 has no narrower permission to describe instance types.',
    }),
    allow(null, ['states:SendTaskSuccess', 'states:SendTaskFailure', 'states:SendTaskHeartbeat'], ['*'], {
      wildcards: 'These actions have no resources. They require the token of a waiting state.',
    }),
  ];
}
