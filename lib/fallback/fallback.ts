/**
 * The fallback functions, with their triggers and permissions. docs/design/failover.md describes what they do.
 *
 *     spot interruption notice, rebalance recommendation,
 *     scheduled change                                    -> queue (30 s) -> interruption
 *     state change of an instance                         -> queue (60 s) -> termination
 *     schedule                                                            -> reconciler
 *     CloudFormation (slots.ts, proof.ts)                                 -> lifecycle
 */
import {
  Duration,
  type aws_ec2 as ec2,
  aws_events as events,
  type aws_logs as logs,
  Stack,
  type aws_s3 as s3,
  type aws_sqs as sqs,
  aws_ssm as ssm,
  Tags,
  aws_events_targets as targets,
} from 'aws-cdk-lib';
import { Construct } from 'constructs';
import { TAG_CLUSTER } from '../names.ts';
import { launchPermissions } from '../node/launch-permissions.ts';
import type { OwnCluster } from '../own-cluster.ts';
import { sendEvents } from '../storage.ts';
import { EventQueue, eventQueue } from './event-queue.ts';
import { FallbackFunction } from './function.ts';
import {
  clearSpecPermissions,
  consolePermissions,
  drainPermissions,
  emptyBucketPermissions,
  eventPermissions,
  imagePermissions,
  incidentPermissions,
  leasePermissions,
  orphanPermissions,
  READ_ORPHANS,
  READ_TYPES,
  serviceRolePermissions,
  stackStatusPermissions,
  terminatePermissions,
} from './permissions.ts';

interface FallbackProps {
  readonly subnets: readonly ec2.ISubnet[];
  readonly retention: logs.RetentionDays;
  /** Allow the lifecycle function to empty the bucket. */
  readonly emptiesBucket: boolean;
  /** Allow the lifecycle function to find instance types. */
  readonly findsTypes: boolean;
  /** Limits the delay after a lost event. */
  readonly reconcileInterval: Duration;
  /** Undefined if the cluster is not temporary. */
  readonly lease: Duration | undefined;
  /** The bucket with the queue, if tasks start a cluster without nodes. */
  readonly startsWithTasks: s3.Bucket | undefined;
}

/** Same key as in core/tasks/queue/keys.ts. */
const SUBMITTED = 'tasks/submitted';
const FUNCTION_TIMEOUT = Duration.minutes(2);
/** The maximum of Lambda. CloudFormation waits for the same time. */
export const LIFECYCLE_TIMEOUT = Duration.minutes(15);
/** By then, EC2 has reclaimed the instance, and its termination is a separate event. */
const NOTICE_AGE = Duration.minutes(5);
const CHANGE_AGE = Duration.hours(1);
/** The maximum of SQS. */
const DEAD_LETTER_RETENTION = Duration.days(14);

export class Fallback extends Construct {
  readonly deadLetters: sqs.Queue;
  readonly interruption: FallbackFunction;
  readonly termination: FallbackFunction;
  readonly reconciler: FallbackFunction;
  readonly lifecycle: FallbackFunction;
  /** The rules that make the reconciler fill empty slots, even if the cluster never had a node. */
  readonly triggers: events.Rule[] = [];

  constructor(cluster: OwnCluster, props: FallbackProps) {
    super(cluster, 'Fallback');
    const { subnets, retention, emptiesBucket, findsTypes, reconcileInterval, lease } = props;
    const name = cluster.clusterName;
    const environment = { SYNKTI_CLUSTER: name };
    const common = { timeout: FUNCTION_TIMEOUT, retention, environment };
    const document = drainDocument(this, name);

    this.interruption = new FallbackFunction(this, 'Interruption', {
      bundle: 'interruption',
      description: `Synkti ${name}: handles interruption notices if the agent does not`,
      ...common,
      environment: { ...environment, SYNKTI_DRAIN_DOCUMENT: document.ref },
      permissions: [
        ...launchPermissions(cluster, subnets),
        ...drainPermissions(cluster, document),
        ...eventPermissions(cluster),
      ],
    });
    this.termination = new FallbackFunction(this, 'Termination', {
      bundle: 'termination',
      description: `Synkti ${name}: replaces terminated nodes if no peer does`,
      ...common,
      permissions: [
        ...launchPermissions(cluster, subnets, ['ec2:DescribeSpotPriceHistory']),
        ...incidentPermissions(cluster),
        ...eventPermissions(cluster),
      ],
    });
    this.reconciler = new FallbackFunction(this, 'Reconciler', {
      bundle: 'reconciler',
      description: `Synkti ${name}: compares the running nodes with the spec`,
      ...common,
      environment: { ...environment, ...leaseEnvironment(cluster, lease) },
      permissions: [
        ...launchPermissions(cluster, subnets, [
          'ec2:DescribeInstanceStatus',
          'ec2:DescribeSpotPriceHistory',
          ...READ_ORPHANS,
        ]),
        ...orphanPermissions(cluster),
        ...terminatePermissions(cluster),
        ...eventPermissions(cluster),
        ...imagePermissions(),
        ...(lease === undefined ? [] : leasePermissions(cluster)),
      ],
      // A retry would add nothing, because the next scheduled run does the same work.
      retryAttempts: 0,
      maxEventAge: reconcileInterval,
    });
    this.lifecycle = new FallbackFunction(this, 'Lifecycle', {
      bundle: 'lifecycle',
      description: `Synkti ${name}: launches the first nodes, and terminates all nodes at deletion`,
      ...common,
      timeout: LIFECYCLE_TIMEOUT,
      permissions: [
        ...launchPermissions(cluster, subnets, [...READ_ORPHANS, ...(findsTypes ? READ_TYPES : [])]),
        ...orphanPermissions(cluster),
        ...serviceRolePermissions(cluster),
        ...clearSpecPermissions(cluster),
        ...stackStatusPermissions(cluster),
        ...consolePermissions(cluster),
        ...eventPermissions(cluster),
        ...terminatePermissions(cluster),
      ],
      // In a separate policy, because the other one depends on the launch template and on all permissions of the nodes.
      // Resources such as the load balancer can depend on this one without a cycle, so the bucket is emptied after
      // their deletion.
      lastingPermissions: emptiesBucket ? emptyBucketPermissions(cluster) : [],
    });
    this.deadLetters = eventQueue(this, 'DeadLetters', { retentionPeriod: DEAD_LETTER_RETENTION });
    this.#feed(reconcileInterval);
    if (props.startsWithTasks !== undefined) this.#startWithTasks(props.startsWithTasks, reconcileInterval);
    if (lease !== undefined) this.#watchLease(reconcileInterval);
  }

  /** The schedule exists only as long as the slots. This rule also ends a creation that hangs, or repeats a deletion. */
  #watchLease(interval: Duration): void {
    const event = events.RuleTargetInput.fromObject({ only: 'lease' });
    new events.Rule(this, 'LeaseSchedule', {
      description: 'Checks the lease of the Synkti cluster',
      schedule: events.Schedule.rate(interval),
      targets: [new targets.LambdaFunction(this.reconciler.handler, { event, maxEventAge: interval })],
    });
  }

  /** S3 sends an event after each submission of tasks, and the reconciler launches the first nodes. */
  #startWithTasks(bucket: s3.Bucket, maxEventAge: Duration): void {
    sendEvents(bucket);
    const rule = new events.Rule(this, 'Submissions', {
      description: 'Starts the Synkti cluster when tasks are submitted',
      eventPattern: {
        source: ['aws.s3'],
        detailType: ['Object Created'],
        detail: { bucket: { name: [bucket.bucketName] }, object: { key: [SUBMITTED] } },
      },
      targets: [new targets.LambdaFunction(this.reconciler.handler, { maxEventAge })],
    });
    this.triggers.push(rule);
  }

  #feed(reconcileInterval: Duration): void {
    const { deadLetters } = this;
    const notices = new EventQueue(this, 'Notices', {
      // With a window of any length, Lambda can wait 20 s on a quiet queue. A notice has no time for that.
      delay: Duration.seconds(30),
      window: Duration.seconds(0),
      deadLetters,
      consumer: this.interruption,
    });
    notices.listen('Interruptions', 'Interruption notices and rebalance recommendations', NOTICE_AGE, {
      source: ['aws.ec2'],
      detailType: ['EC2 Spot Instance Interruption Warning', 'EC2 Instance Rebalance Recommendation'],
    });
    notices.listen('Maintenance', 'Scheduled changes to instances', CHANGE_AGE, {
      source: ['aws.health'],
      detailType: ['AWS Health Event'],
      detail: { service: ['EC2'], eventTypeCategory: ['scheduledChange'] },
    });
    const terminations = new EventQueue(this, 'Terminations', {
      delay: Duration.seconds(45),
      window: Duration.seconds(15),
      deadLetters,
      consumer: this.termination,
    });
    terminations.listen('StateChanges', 'Instances that start, stop, or terminate', CHANGE_AGE, {
      source: ['aws.ec2'],
      detailType: ['EC2 Instance State-change Notification'],
      // `running` is for the event NodeReplaced. Nodes have no permission to publish it themselves.
      detail: { state: ['running', 'shutting-down', 'terminated', 'stopping', 'stopped'] },
    });
    const schedule = new events.Rule(this, 'Schedule', {
      description: 'Runs the reconciler of the Synkti cluster',
      schedule: events.Schedule.rate(reconcileInterval),
      targets: [new targets.LambdaFunction(this.reconciler.handler, { maxEventAge: reconcileInterval })],
    });
    this.triggers.push(schedule);
  }
}

const leaseEnvironment = (cluster: OwnCluster, lease: Duration | undefined): Record<string, string> =>
  lease === undefined
    ? {}
    : {
        SYNKTI_LEASE_MS: String(lease.toMilliseconds()),
        SYNKTI_LEASE_BUCKET: cluster.bucket.bucketName,
        SYNKTI_STACK_ID: Stack.of(cluster).stackId,
      };

/**
 * The SSM document that drains a node. The fallback functions send it if an agent does not act, and operators send it
 * to remove a node. If the agent does not respond, systemd kills it. Operators find the document by its tag.
 */
function drainDocument(scope: Construct, cluster: string): ssm.CfnDocument {
  const document = new ssm.CfnDocument(scope, 'Drain', {
    documentType: 'Command',
    targetType: '/AWS::EC2::Instance',
    content: {
      schemaVersion: '2.2',
      description: 'Drains a node: its Synkti agent deregisters it, stops the workloads, and terminates it',
      mainSteps: [
        {
          action: 'aws:runShellScript',
          name: 'drain',
          inputs: { timeoutSeconds: '30', runCommand: ['systemctl stop --no-block synkti.service'] },
        },
      ],
    },
  });
  Tags.of(document).add(TAG_CLUSTER, cluster);
  return document;
}
