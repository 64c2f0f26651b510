import type { aws_cloudwatch as cloudwatch, Duration } from 'aws-cdk-lib';

/** How a new version replaces the nodes, and what it must pass before `cdk deploy` succeeds. */
export interface DeploymentOptions {
  /**
   * Time for which a new version must stay healthy on its first node before it replaces any other, from 10 seconds to
   * 1 hour. That node serves requests meanwhile. Raise it to catch a program that crashes after some minutes. A rollback to a
   * version that has worked keeps the default.
   *
   * @default Duration.minutes(1)
   */
  readonly trialTime?: Duration;
  /**
   * Time for which a new version must serve on all nodes before the deployment succeeds. If its workloads keep failing
   * before then, the deployment fails, and the previous version returns. Raise it to catch later failures, and to give
   * the alarms time to fire. The limit is three hours, or less with a long `failover.bootTimeout`. With
   * `Duration.minutes(0)`, the deployment waits for one healthy node, or with alarms for the last node.
   *
   * @default - 10 minutes for the updates of a service, and none for a cluster that runs only tasks
   */
  readonly bakeTime?: Duration;
  /**
   * CloudWatch alarms that fail the deployment if they fire during the rollout or the bake time. An alarm that is already
   * firing at the start is ignored, and alarms do not judge a first deployment or a rollback. For an alarm that needs the
   * cluster's metrics, call `addDeploymentAlarm`.
   *
   * @default - none
   */
  readonly alarms?: cloudwatch.IAlarm[];
  /**
   * Fail a deployment if the new version answers more than 5% of the requests with a 5xx status, or not at all (502 and 504).
   * The rollout also waits up to five minutes for the metrics of its first nodes. It requires an Application Load Balancer, or
   * a relay with `affinity`. The cluster also gets CloudWatch alarms on these metrics, for the target groups that the app creates.
   *
   * @default - true for a service with such a load balancer and a bake time of at least 6 minutes
   */
  readonly serverErrorAlarm?: boolean;
  /**
   * Percentage of the nodes that are replaced at once after the first node has been healthy, from 0 to 100, rounded up. It also applies
   * to rollbacks and to the return to Spot. With 0, one node is replaced at a time. Raise it for faster updates. The additional nodes count toward your quotas.
   *
   * @default - 25 for a service, and 0 for a cluster that runs only tasks
   */
  readonly maxSurgePercent?: number;
}
