import type {
  Duration,
  aws_ec2 as ec2,
  aws_events as events,
  aws_iam as iam,
  aws_logs as logs,
  RemovalPolicy,
  aws_s3 as s3,
  aws_sns as sns,
  aws_ssm as ssm,
} from 'aws-cdk-lib';
import type { IConstruct } from 'constructs';
import type { CapacityOptions } from './capacity.ts';
import type { DeploymentOptions } from './deployment-options.ts';
import type { FailoverOptions } from './failover.ts';
import type { LoadBalancing } from './load-balancing.ts';
import type { MachineOptions } from './machine.ts';
import type { Scaling } from './scaling.ts';
import type { Workload } from './workload.ts';

/** Properties of a {@link SynktiCluster}. */
export interface SynktiClusterProps {
  /** VPC for the nodes. */
  readonly vpc: ec2.IVpc;
  /** The program or tasks that every node runs. */
  readonly workload: Workload;
  /**
   * Name of the cluster. It must be unique in the account and Region. Use at most 24 lowercase letters, digits, and
   * hyphens, and start with a letter.
   *
   * @default - the construct's path; above 24 characters, its end and a hash
   */
  readonly clusterName?: string;
  /**
   * Subnets for the nodes. Synkti uses one subnet in each Availability Zone. Select at least two zones; more zones give
   * more capacity pools.
   *
   * @default - private subnets with a route to the internet
   */
  readonly subnets?: ec2.SubnetSelection;
  /**
   * More security groups for the nodes, such as the group that a database accepts. The nodes always have the cluster's
   * own group too, and `connections` changes only that one. A change replaces the nodes.
   *
   * @default - only the cluster's own group
   */
  readonly securityGroups?: ec2.ISecurityGroup[];
  /**
   * The number of nodes and their instance types.
   *
   * @default - three nodes, from twelve instance types
   */
  readonly capacity?: CapacityOptions;
  /**
   * The load that each node should have. Synkti changes the number of nodes between `capacity.min` and `capacity.max`.
   * For several targets, call `addScaling`; the largest result applies.
   *
   * @default - the number of nodes is fixed
   */
  readonly scaling?: Scaling;
  /**
   * The source of the workload's requests.
   *
   * @default - a new load balancer if the workload has a port, otherwise none
   */
  readonly loadBalancing?: LoadBalancing;
  /**
   * Timeouts and policies for interruptions, failures, and drains.
   *
   * @default - see {@link FailoverOptions}
   */
  readonly failover?: FailoverOptions;
  /**
   * The bake time of a new version, the alarms that roll it back, and the share of the nodes that it replaces at once.
   *
   * @default - a service has a bake time of 10 minutes, an alarm on server errors, and a surge of 25%
   */
  readonly deployment?: DeploymentOptions;
  /**
   * Make a deployment wait until one node has been healthy with the new version for a minute. If that fails, the
   * deployment fails with the reason, and CloudFormation restores the former version. An update also fails if no node can
   * be launched to try it.
   *
   * Without the wait, the defaults of `deployment` are off. The agents still keep a bad version from spreading, but only
   * `synkti status` reports it, and the former version loses its permissions.
   *
   * @default true
   */
  readonly waitForHealthyNode?: boolean;
  /**
   * The AMI and the root volume of the nodes.
   *
   * @default - Amazon Linux 2023
   */
  readonly machine?: MachineOptions;
  /**
   * Retention of incident reports, final logs of nodes, function logs, and the load balancer's access log. Raise it to
   * investigate older incidents. Lower it to save storage costs.
   *
   * @default logs.RetentionDays.THREE_MONTHS
   */
  readonly logRetention?: logs.RetentionDays;
  /**
   * Log group in CloudWatch Logs for the output of the workloads. Each workload has one stream per node. The output of
   * tasks is always in the cluster's bucket.
   *
   * @default - the output stays on the nodes, and `synkti logs --workload` shows it
   */
  readonly workloadLogGroup?: logs.ILogGroup;
  /**
   * Policy for the cluster's bucket when you delete the cluster. With `RemovalPolicy.DESTROY`, CloudFormation deletes the
   * bucket with all reports, files, and checkpoints in it. With `RemovalPolicy.RETAIN`, it keeps the bucket.
   *
   * @default - RETAIN if the cluster runs tasks and has no `lease`, otherwise DESTROY, unless the bucket has results of earlier tasks
   */
  readonly removalPolicy?: RemovalPolicy;
  /**
   * Lifetime of a temporary cluster, such as a preview environment. If no program renews the lease in this time, the
   * cluster deletes **its whole stack**, so put no other resources into the stack. To renew the lease, write the object
   * `owner/lease.json` to the cluster's bucket. The first lease starts when the reconciler runs for the first time.
   *
   * Use at least two times `failover.reconcileInterval`, and at most 30 days. The deletion can start up to one
   * `reconcileInterval` after the lease expires.
   *
   * The stack requires a service role, which `cdk deploy` sets by default. Without the role, CloudFormation uses the
   * permissions of the reconciler, which cannot delete all resources.
   *
   * @default - the cluster runs until you delete it
   */
  readonly lease?: Duration;
  /**
   * CloudWatch alarms, dashboard, and saved queries.
   *
   * @default - none
   */
  readonly monitoring?: MonitoringOptions;
}

/**
 * CloudWatch alarms, dashboard, and saved queries. docs/cost.md lists their cost, and docs/runbook.md explains the
 * alarms.
 */
export interface MonitoringOptions {
  /**
   * SNS topic that receives the alarms.
   *
   * @default - no notifications
   */
  readonly alarmTopic?: sns.ITopic;
  /**
   * Also notify `alarmTopic` when an alarm returns to the state OK, so that a paging service can close its incident. A new
   * alarm sends such a message too, when it first has data.
   *
   * @default false
   */
  readonly notifyOnOk?: boolean;
  /**
   * Create alarms.
   *
   * They report these problems:
   *
   * - Slots stay empty.
   * - An operator must act, for example on missing permissions, quotas, or events in the dead-letter queue.
   * - EC2 denies launches to the nodes.
   * - The fallback functions act because agents do not.
   * - The cluster costs more than expected.
   * - With a load balancer: too few nodes are healthy, or requests fail.
   *
   * The description of each alarm links to its section in the runbook.
   *
   * @default - true if you set `alarmTopic`
   */
  readonly alarms?: boolean;
  /**
   * Create a CloudWatch dashboard with health, versions, utilization, tasks, losses, replacements, cost, and the state of
   * the fallback functions. The cluster then writes up to eight more metrics, which add at most $3 a month.
   *
   * @default false
   */
  readonly dashboard?: boolean;
  /**
   * Save queries for CloudWatch Logs Insights: incidents with their metrics, and actions of the fallback functions.
   *
   * @default - same as `dashboard`
   */
  readonly queries?: boolean;
  /**
   * URL of the runbook that the alarms link to. Set it if you maintain your own runbook, and keep the headings.
   *
   * @default - the path of the runbook in the installed package
   */
  readonly runbookUrl?: string;
}

/** A cluster in this app, or an imported one. */
export interface ISynktiCluster extends IConstruct, ec2.IConnectable, iam.IGrantable {
  /** Name of the cluster. */
  readonly clusterName: string;
  /** IAM role of the nodes. */
  readonly role: iam.IRole;
  /** Security group of the nodes. */
  readonly securityGroup: ec2.ISecurityGroup;
  /** Bucket for slot records, incident reports, final logs, and the task queue. */
  readonly bucket: s3.IBucket;
  /** Parameter with the spec, the desired state that agents and functions read. */
  readonly specParameter: ssm.IStringParameter;
  /** Add another target for the load of each node. Only the app that defines the cluster can do this. */
  addScaling(target: Scaling): void;
  /**
   * Send an event of the cluster to a target, such as a Lambda function, a queue, or a topic. For more targets of the same
   * event, use `addTarget` of the returned rule. See `docs/events.md` for the contents of the events.
   *
   * @param eventName `NodeInterrupted`, `NodeReplaced`, `SlotEmpty`, `OperatorActionRequired`, `WorkloadRestarted`,
   *   `TaskCompleted`, `TaskFailed`, `TaskCheckpointMissed`, `TaskIdle`, `DeploymentStarted`, `DeploymentCompleted`, or
   *   `DeploymentFailed`
   */
  onEvent(eventName: string, options?: events.OnEventOptions): events.Rule;
  /**
   * Allow a principal to submit, list, cancel, and retry tasks with `synkti submit` and `synkti tasks`.
   *
   * **Tasks are programs that run on the nodes.** A user who can submit tasks can run any program there.
   */
  grantSubmit(grantee: iam.IGrantable): iam.Grant;
}
