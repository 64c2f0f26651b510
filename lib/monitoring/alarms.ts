/** Alarms that require an action by an operator. docs/runbook.md has a section for each. */
import { aws_cloudwatch_actions as actions, aws_cloudwatch as cloudwatch, Duration } from 'aws-cdk-lib';
import type { MonitoringOptions } from '../cluster-props.ts';
import { createAfterNodes } from '../fallback/slots.ts';
import type { OwnCluster } from '../own-cluster.ts';
import type { ClusterMetrics, Watched } from './metrics.ts';

/** A launch takes one or two minutes. After ten minutes, no replacement is on its way. */
const EMPTY_SLOT_MINUTES = 10;
/** Number of periods of five minutes. */
const EMPTY_SLOT_RUNS = 3;
/** Percentage of requests that can fail without an alarm. */
const FAILED_PERCENT = 1;
/** One lost event or one unresponsive agent is normal, and the fallback functions handle it. */
const ACTIONS_PER_HOUR = 3;
/** Shortages of spot capacity are often shorter than this number of hours. */
const COST_HOURS = 6;

/** An alarm when the metric is above 0 in one period, unless it has other settings. Missing data is normal. */
const DEFAULTS = {
  comparisonOperator: cloudwatch.ComparisonOperator.GREATER_THAN_THRESHOLD,
  threshold: 0,
  evaluationPeriods: 1,
  treatMissingData: cloudwatch.TreatMissingData.NOT_BREACHING,
};

interface Definition extends Partial<cloudwatch.AlarmProps> {
  readonly metric: cloudwatch.IMetric;
  readonly id: string;
  /** Anchor of the alarm's section in the runbook. */
  readonly anchor: string;
  readonly message: string;
}

export function addAlarms(
  cluster: OwnCluster,
  watched: Watched,
  runbook: string,
  { alarmTopic, notifyOnOk }: MonitoringOptions,
): void {
  for (const { id, anchor, message, ...props } of [...clusterAlarms(cluster, watched), ...balancerAlarms(watched)]) {
    const alarm = new cloudwatch.Alarm(cluster, id, {
      ...DEFAULTS,
      ...props,
      alarmDescription: `Synkti cluster ${cluster.clusterName}: ${message} ${runbook}#${anchor}`,
    });
    // An alarm on missing data must be created after the nodes, or it would fire during the first deployment.
    if (props.treatMissingData === cloudwatch.TreatMissingData.BREACHING) {
      createAfterNodes(cluster, watched.functions, alarm);
    }
    if (alarmTopic === undefined) continue;
    const action = new actions.SnsAction(alarmTopic);
    alarm.addAlarmAction(action);
    if (notifyOnOk === true) alarm.addOkAction(action);
  }
}

function clusterAlarms(cluster: OwnCluster, watched: Watched): readonly Definition[] {
  const { fallback } = watched;
  const hour = Duration.hours(1);
  return [
    {
      id: 'EmptySlots',
      anchor: 'empty-slots',
      message: `A slot had no node for ${EMPTY_SLOT_RUNS * 5} minutes, or the reconciler is not running.`,
      metric: fallback.emptySlots(),
      evaluationPeriods: EMPTY_SLOT_RUNS,
      // The reconciler reports a value in every run, so missing data means that it does not run.
      treatMissingData: cloudwatch.TreatMissingData.BREACHING,
    },
    {
      id: 'OperatorActionRequired',
      anchor: 'operator-action-required',
      message:
        'EC2 rejects launches or refuses to terminate nodes, AWS denies another call of the functions, a workload exits repeatedly, most nodes are unhealthy, a new version has failed, a rolling update has stopped, a rollback is delayed, an image is missing, files in S3 have changed, new nodes keep leaving before they serve, events are in the dead-letter queue, or nodes cannot reach each other. Run synkti status and synkti doctor to find the cause.',
      metric: new cloudwatch.MathExpression({
        label:
          'Dead-letter events, configuration errors, exceeded quotas, partitioned nodes, crash loops, shared failures, stopped updates, missing images, launch loops',
        expression:
          'FILL(letters, 0) + FILL(configuration, 0) + FILL(quota, 0) + FILL(partitioned, 0) + FILL(crashes, 0) + FILL(shared, 0) + FILL(updates, 0) + FILL(images, 0) + FILL(loops, 0)',
        usingMetrics: {
          letters: cluster.deadLetterQueue.metricApproximateNumberOfMessagesVisible({ statistic: 'Maximum' }),
          configuration: fallback.sum('ConfigurationError'),
          quota: fallback.sum('QuotaExceeded'),
          partitioned: fallback.most('PartitionedNodes'),
          crashes: fallback.most('CrashLoops'),
          shared: fallback.most('SharedFailures'),
          updates: fallback.most('StoppedUpdates'),
          images: fallback.most('MissingImages'),
          loops: fallback.most('LaunchLoops'),
        },
        period: Duration.minutes(5),
      }),
      evaluationPeriods: 3,
      // IAM permissions need some minutes to take effect, so errors directly after a deployment often disappear.
      datapointsToAlarm: 2,
    },
    {
      id: 'NodeLaunchesDenied',
      anchor: 'node-launches-denied',
      message:
        'EC2 denies launches by nodes, so the fallback functions launch the replacements. Check the policy of the node role.',
      metric: fallback.most('NodeLaunchesDenied'),
    },
    {
      id: 'FallbackActive',
      anchor: 'fallback-active',
      message: `The fallback functions acted ${ACTIONS_PER_HOUR} times in one hour because agents did not. Check the agents with synkti logs.`,
      metric: fallback.actions({ period: hour }),
      comparisonOperator: cloudwatch.ComparisonOperator.GREATER_THAN_OR_EQUAL_TO_THRESHOLD,
      threshold: ACTIONS_PER_HOUR,
    },
    {
      id: 'ExcessCost',
      anchor: 'excess-cost',
      ...excessCost(watched),
      evaluationPeriods: COST_HOURS,
    },
  ];
}

function excessCost({ fallback, onDemandBase, hasZoneShare }: Watched): Pick<Definition, 'message' | 'metric'> {
  const hour = Duration.hours(1);
  // Only the reconciler knows how many nodes the share explains.
  if (hasZoneShare) {
    return {
      message: `For ${COST_HOURS} hours, the cluster had surplus or on-demand nodes that neither onDemandBase nor maxZoneSpotPercent explains.`,
      metric: fallback.least('ExcessNodes', { period: hour }),
    };
  }
  return {
    message: `For ${COST_HOURS} hours, the cluster had surplus nodes, or more on-demand nodes than onDemandBase.`,
    metric: new cloudwatch.MathExpression({
      label: 'Surplus nodes, and on-demand nodes above onDemandBase',
      expression: `surplus + IF(ondemand > ${onDemandBase}, ondemand - ${onDemandBase}, 0)`,
      usingMetrics: {
        // A minimum above 0 means that every run of the reconciler in this hour found them.
        surplus: fallback.least('SurplusNodes', { period: hour }),
        ondemand: fallback.least('OnDemandNodes', { period: hour }),
      },
      period: hour,
    }),
  };
}

/**
 * Load balancers report metrics only while requests flow, so an idle service has none. Without nodes, EmptySlots and
 * FailedRequests report it.
 */
function balancerAlarms(watched: Watched): readonly Definition[] {
  const { balancer, least } = watched;
  if (balancer === undefined) return [];
  return [
    {
      id: 'TooFewHealthyNodes',
      anchor: 'too-few-healthy-nodes',
      ...(least === 0 ? noNodeWhileWanted(balancer, watched) : fewerNodesThan(least, balancer)),
    },
    {
      id: 'FailedRequests',
      anchor: 'failed-requests',
      message: `More than ${FAILED_PERCENT}% of the requests failed for three minutes.`,
      metric: balancer.failedRequests(),
      threshold: FAILED_PERCENT,
      evaluationPeriods: 3,
    },
  ];
}

/** An alarm can look back for one day. */
const MAX_PERIODS = 288;

type Condition = Omit<Definition, 'id' | 'anchor'>;

const fewerNodesThan = (least: number, balancer: ClusterMetrics): Condition => ({
  message: `${least === 1 ? 'No node was' : `Fewer than ${least} nodes were`} healthy for ${EMPTY_SLOT_MINUTES} minutes. Run synkti status to find the cause.`,
  metric: balancer.healthyNodes(),
  comparisonOperator: cloudwatch.ComparisonOperator.LESS_THAN_THRESHOLD,
  threshold: least,
  evaluationPeriods: EMPTY_SLOT_MINUTES,
});

/**
 * For a cluster that can scale to zero. A load balancer without targets reports nothing, so the reconciler's count of
 * serving slots decides too. Each start from zero has the boot timeout to get its first node.
 */
function noNodeWhileWanted(balancer: ClusterMetrics, { fallback, bootTimeout }: Watched): Condition {
  const period = Duration.minutes(5);
  const bootMinutes = bootTimeout?.isUnresolved() === false ? bootTimeout.toMinutes({ integral: false }) : 0;
  const datapointsToAlarm = Math.min(MAX_PERIODS - 1, Math.ceil(Math.max(EMPTY_SLOT_MINUTES, bootMinutes) / 5) + 1);
  return {
    message: `No node was healthy for ${5 * datapointsToAlarm} minutes, although the cluster wants nodes. Run synkti status to find the cause.`,
    metric: new cloudwatch.MathExpression({
      label: 'Nodes are wanted, and none is healthy',
      expression: 'IF(wanted > 0 AND (serving < 1 OR FILL(healthy, 1) < 1), 1, 0)',
      usingMetrics: {
        wanted: fallback.least('DesiredSlots'),
        serving: fallback.most('ServingSlots'),
        healthy: balancer.healthyNodes({ statistic: 'Maximum', period }),
      },
      period,
    }),
    // FILL can give the newest period a value before the reconciler's metrics arrive, which must not end the alarm.
    evaluationPeriods: datapointsToAlarm + 1,
    datapointsToAlarm,
  };
}
