/** Checks the property `deployment`, and the alarms that were added to it. */
import { type aws_cloudwatch as cloudwatch, Duration, Stack, Token, TokenComparison } from 'aws-cdk-lib';
import { ADVISED_BAKE_TIME, hasHttpMetrics, MAX_ALARMS } from '../deployment.ts';
import { maxBakeTime } from '../fallback/proof.ts';
import type { OwnCluster } from '../own-cluster.ts';
import type { Facts } from './facts.ts';
import type { Finding } from './finding.ts';

/** An alarm with periods of one minute needs about this long to notice the errors of the last nodes. */
const ALARM_DELAY = Duration.minutes(3);
/** A shorter trial would end between two health checks. */
const MIN_TRIAL_TIME = Duration.seconds(10);
/** Two trials and their boots must fit into a deployment. */
const MAX_TRIAL_TIME = Duration.hours(1);

export function* deploymentProblems(cluster: OwnCluster, { props, deployment, registered }: Facts): Generator<Finding> {
  const { options, alarms, bakeTime } = deployment;
  const { maxSurgePercent: percent } = options;
  if (
    percent != null &&
    !Token.isUnresolved(percent) &&
    !(Number.isInteger(percent) && percent >= 0 && percent <= 100)
  ) {
    yield `deployment.maxSurgePercent is ${percent}. Use a whole number from 0 to 100. A maximum of 125% in ECS is 25 here.`;
  }
  if (options.trialTime != null) yield* trialTimeProblems(options.trialTime);
  if (bakeTime != null) yield* bakeTimeProblems(cluster, bakeTime);
  if (deployment.isWatchedOnRequest && props.waitForHealthyNode === false) {
    yield 'waitForHealthyNode is false, but only a deployment that waits can fail in its bake time or by an alarm. Remove waitForHealthyNode, or remove the bakeTime and the alarms of deployment.';
  }
  if (options.serverErrorAlarm === true && !deployment.hasErrorMetrics) {
    yield 'deployment.serverErrorAlarm needs the metrics of an Application Load Balancer, and no workload has a target group of one. Remove it, and add an alarm of your own to deployment.alarms.';
  }
  for (const { targets, workload } of deployment.wantsServerErrorAlarm && alarms.length === 0 ? registered : []) {
    if (hasHttpMetrics(targets)) continue;
    yield [
      'synkti:noErrorMetrics',
      `The load balancer of the workload ${workload.name} does not count HTTP errors, so a release that fails its requests is not rolled back. Publish a metric of these errors, and add an alarm on it to deployment.alarms.`,
    ];
  }
  if (alarms.length > MAX_ALARMS) {
    yield `deployment has ${alarms.length} alarms, and the limit is ${MAX_ALARMS}. Combine them in a composite alarm.`;
  }
  for (const alarm of alarms) yield* placeProblems(Stack.of(cluster), alarm);
  if (alarms.length === 0 || bakeTime?.isUnresolved()) return;
  const isBelow = (limit: Duration): boolean => (bakeTime?.toMilliseconds() ?? 0) < limit.toMilliseconds();
  if (isBelow(ALARM_DELAY)) {
    yield [
      'synkti:shortBakeTime',
      `The deployment can succeed before its alarms have had time to fire. Set deployment.bakeTime to at least ${ADVISED_BAKE_TIME.toHumanString()}, and to more than the alarms need.`,
    ];
  } else if (isBelow(ADVISED_BAKE_TIME)) {
    yield [
      'synkti:lateMetrics',
      `The metrics of a load balancer reach its alarms about three minutes late. For such an alarm, set deployment.bakeTime to at least ${ADVISED_BAKE_TIME.toHumanString()}.`,
    ];
  }
}

function* trialTimeProblems(trialTime: Duration): Generator<Finding> {
  const advice = `Use a literal duration from ${MIN_TRIAL_TIME.toHumanString()} to ${MAX_TRIAL_TIME.toHumanString()}.`;
  if (trialTime.isUnresolved()) {
    yield `deployment.trialTime is a token, so the synth cannot tell how long a deployment must wait. ${advice}`;
    return;
  }
  const ms = trialTime.toMilliseconds();
  if (ms >= MIN_TRIAL_TIME.toMilliseconds() && ms <= MAX_TRIAL_TIME.toMilliseconds()) return;
  yield `deployment.trialTime is ${trialTime.toHumanString()}. ${advice} To watch a version for longer, set deployment.bakeTime.`;
}

function* bakeTimeProblems(cluster: OwnCluster, bakeTime: Duration): Generator<Finding> {
  if (bakeTime.isUnresolved()) {
    yield 'deployment.bakeTime is a token, so the synth cannot tell whether it fits into a deployment. Use a literal duration.';
    return;
  }
  const most = maxBakeTime(cluster);
  if (bakeTime.toMilliseconds() <= most.toMilliseconds()) return;
  const advice = most.toMilliseconds() > 0 ? `Use at most ${most.toHumanString()}.` : 'Remove it.';
  yield `deployment.bakeTime is ${bakeTime.toHumanString()}, which does not fit into a deployment after the start of the first nodes. ${advice} A shorter failover.bootTimeout leaves more time.`;
}

/** Agents ask for alarms by name, in their own account and Region. */
function* placeProblems(stack: Stack, { env, node, alarmArn }: cloudwatch.IAlarm): Generator<Finding> {
  // An imported alarm has the environment of its scope, and only its ARN tells where it is.
  const [, region = env.region, account = env.account] = /:cloudwatch:([a-z0-9-]+):(\d{12})?/.exec(alarmArn) ?? [];
  const place = { account, region };
  for (const part of ['account', 'region'] as const) {
    if (Token.compareStrings(place[part], stack[part]) !== TokenComparison.DIFFERENT) continue;
    yield `The deployment's alarm ${node.path} is in ${place[part]}, but the cluster is in ${stack[part]}. Use an alarm in the account and Region of the cluster.`;
  }
}
