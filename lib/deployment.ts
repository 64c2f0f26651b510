/** The alarms that can fail a deployment, and its part of the spec. core/release/rollout.ts has the rules. */

import type { DeploymentSpec } from '@synkti/core/spec/spec';
import {
  Annotations,
  AspectPriority,
  Aspects,
  CfnResource,
  aws_cloudwatch as cloudwatch,
  Duration,
  aws_elasticloadbalancingv2 as elbv2,
  type aws_iam as iam,
  Names,
  Stack,
} from 'aws-cdk-lib';
import { Dependable, type IConstruct } from 'constructs';
import type { DeploymentOptions } from './deployment-options.ts';
import { maxBakeTime, type ProofWait } from './fallback/proof.ts';
import { ClusterMetrics, relayedErrors } from './monitoring/metrics.ts';
import type { OwnCluster } from './own-cluster.ts';
import { addPermissions, allow, type Permission } from './policy.ts';
import type { Open } from './workload.ts';

/** core/release/server-errors.ts has the same threshold. */
const SERVER_ERROR_PERCENT = 5;
/** With fewer requests in a minute, a single error would exceed the percentage. */
const MIN_REQUESTS = 20;

/** Same limit as in core/spec/deployment.ts. */
export const MAX_ALARMS = 100;
/** The metrics of a load balancer reach its alarms about three minutes late. */
export const ADVISED_BAKE_TIME = Duration.minutes(6);
const DEFAULT_BAKE_TIME = Duration.minutes(10);
const DEFAULT_SURGE_PERCENT = 25;
/** CloudFormation allows 500 resources in a stack. The defaults leave room for those that the synth adds later. */
const MAX_RESOURCES = 480;
/** The error of a deployment that finds no quota prints this key: see core/fallback/untried.ts. */
const IN_PLACE_KEY = 'synkti:replaceInPlace';
/** The error of a deployment with too many server errors prints this key: see core/fallback/rollout-wait.ts. */
const IGNORE_ERRORS_KEY = 'synkti:ignoreServerErrors';

/** What an alarm on server errors would watch. The nodes find the metrics through the alarm: see aws/server-errors.ts. */
interface ErrorSource {
  readonly subject: string;
  readonly metric: () => cloudwatch.IMetric;
  /** False if an alarm would fail the synth. */
  readonly isUsable: () => boolean;
  /** In how many of three minutes the errors must occur. Default: 2 */
  readonly minutes?: number;
}

/** Collects the alarms of a cluster's deployments, lets the agents read them, and applies the defaults of a service. */
export class Deployment {
  readonly #cluster: OwnCluster;
  readonly #nodePolicy: iam.Policy;
  readonly #alarms = new Map<cloudwatch.IAlarm, string>();
  /** The keys are the IDs of the alarms. */
  readonly #errorSources = new Map<string, ErrorSource>();
  readonly #errorAlarms: string[] = [];
  /** The workloads behind an Application Load Balancer that is not the cluster's own. */
  readonly #sharedBalancers = new Set<string>();
  #mayReadAlarms = false;
  #hasRoomInSpec = true;
  #wait: ProofWait | undefined;

  constructor(cluster: OwnCluster, nodePolicy: iam.Policy) {
    this.#cluster = cluster;
    this.#nodePolicy = nodePolicy;
  }

  get options(): DeploymentOptions {
    return this.#cluster._props.deployment ?? {};
  }

  /** The alarms that the app has asked for. */
  get alarms(): readonly cloudwatch.IAlarm[] {
    return [...this.#alarms.keys()];
  }

  get hasErrorMetrics(): boolean {
    return this.#errorAlarms.length > 0 || this.#sharedBalancers.size > 0;
  }

  /** True if the app asks for the alarm, or if the default applies. In a short bake time, an alarm could not clear. */
  get wantsServerErrorAlarm(): boolean {
    const { bakeTime } = this;
    const isLongEnough =
      bakeTime?.isUnresolved() === false && bakeTime.toSeconds({ integral: false }) >= ADVISED_BAKE_TIME.toSeconds();
    return this.options.serverErrorAlarm ?? (this.#hasDefaults && isLongEnough);
  }

  /** The app's bake time or the default. It is undefined if there is none. */
  get bakeTime(): Duration | undefined {
    const fitting = (): Duration =>
      Duration.minutes(Math.min(DEFAULT_BAKE_TIME.toMinutes(), maxBakeTime(this.#cluster).toMinutes()));
    const bakeTime = this.options.bakeTime ?? (this.#hasDefaults ? fitting() : undefined);
    return bakeTime?.isUnresolved() || bakeTime?.toMilliseconds() ? bakeTime : undefined;
  }

  /** True if the app has asked a deployment to wait for its whole rollout. */
  get isWatchedOnRequest(): boolean {
    return (this.options.bakeTime != null && this.bakeTime !== undefined) || this.#alarms.size > 0;
  }

  /** Tasks retry by themselves, and a rollout can wait hours for them. So a cluster that runs nothing else has no defaults. */
  get #hasDefaults(): boolean {
    const { _props: props, _workloads: workloads } = this.#cluster;
    const hasService = workloads.some(({ _tasks: tasks }) => tasks === undefined);
    return hasService && props.waitForHealthyNode !== false && this.#hasRoomInSpec;
  }

  /** Undefined if nothing is set, so that the spec of such a cluster stays the same. */
  get written(): Open<DeploymentSpec> | undefined {
    const { bakeTime } = this;
    const percent = this.options.maxSurgePercent ?? (this.#hasDefaults ? DEFAULT_SURGE_PERCENT : 0);
    const isSet = (key: string): boolean => String(this.#cluster.node.tryGetContext(key)) === 'true';
    const counted = (names: string[]): string[] | undefined =>
      names.length > 0 && this.wantsServerErrorAlarm ? names : undefined;
    const written = {
      bakeTimeMs: bakeTime?.toMilliseconds(),
      isBakeTimeDefault: (bakeTime !== undefined && this.options.bakeTime == null) || undefined,
      alarms: this.#alarms.size === 0 ? undefined : [...new Set(this.#alarms.values())],
      errorAlarms: counted(this.#errorAlarms),
      sharedBalancers: counted([...this.#sharedBalancers]),
      ignoresErrors: (this.hasErrorMetrics && this.wantsServerErrorAlarm && isSet(IGNORE_ERRORS_KEY)) || undefined,
      maxSurgePercent: percent === 0 ? undefined : percent,
      replacesInPlace: isSet(IN_PLACE_KEY) || undefined,
    };
    return Object.values(written).some((value) => value !== undefined) ? written : undefined;
  }

  /** Adds the alarms of the options, and keeps the wait long enough for them and for the bake time. */
  bind(wait: ProofWait): void {
    this.#wait = wait;
    for (const alarm of this.options.alarms ?? []) this.addAlarm(alarm);
    if (this.isWatchedOnRequest) wait.extend();
    // The defaults depend on all workloads and alarms, and on the room that the app leaves in the stack.
    const visit = (node: IConstruct): void => {
      if (node !== this.#cluster) return;
      this.#addDefaults(wait);
      if (this.hasErrorMetrics && this.wantsServerErrorAlarm)
        addPermissions(this.#nodePolicy, countErrors(this.#sharedBalancers.size > 0));
    };
    Aspects.of(this.#cluster).add({ visit }, { priority: AspectPriority.MUTATING });
  }

  /** Drops the defaults if they are what makes the spec too long, even after its variables have moved to the bucket. */
  yieldTo(isSpecTooLong: () => boolean): void {
    const visit = (node: IConstruct): void => {
      if (node !== this.#cluster || !this.#hasDefaults || !isSpecTooLong()) return;
      this.#hasRoomInSpec = false;
      // If that does not help, the error must state the length that the app has to save.
      this.#hasRoomInSpec = isSpecTooLong();
      if (this.#hasRoomInSpec) return;
      const text =
        'The spec has no room for the default bake time, alarm, and surge, so they are off. Shorten it, or set them in deployment.';
      Annotations.of(node).addWarningV2('synkti:deploymentDefaults', text);
    };
    Aspects.of(this.#cluster).add({ visit }, { priority: AspectPriority.READONLY - 1 });
  }

  #addDefaults(wait: ProofWait): void {
    const stack = Stack.of(this.#cluster);
    const resources = stack.node.findAll().filter((one) => CfnResource.isCfnResource(one) && one.stack === stack);
    let room = MAX_RESOURCES - resources.length;
    for (const [id, source] of this.wantsServerErrorAlarm ? this.#errorSources : []) {
      const fits = room > 0 && this.#alarms.size + this.#errorAlarms.length < MAX_ALARMS;
      if (!fits || this.#cluster.node.tryFindChild(id) !== undefined || !source.isUsable()) continue;
      this.#addErrorAlarm(id, source);
      room--;
    }
    if (this.bakeTime !== undefined) wait.extend(room);
  }

  addAlarm(alarm: cloudwatch.IAlarm): void {
    this.#allowReading();
    this.#alarms.set(alarm, nameOf(alarm, this.#cluster));
    this.#wait?.extend();
  }

  #allowReading(): void {
    if (!this.#mayReadAlarms) addPermissions(this.#nodePolicy, readAlarms());
    this.#mayReadAlarms = true;
  }

  /** Each target group has its own alarm, so that the requests of a busy workload do not hide the errors of another. */
  addTargets(workload: string, targets: elbv2.ITargetGroup): void {
    if (hasHttpMetrics(targets)) this.#sharedBalancers.add(workload);
    if (!(targets instanceof elbv2.ApplicationTargetGroup)) return;
    this.#addErrorSource(`ServerErrors-${workload}`, {
      subject: `the workload ${workload} answers`,
      metric: () => new ClusterMetrics(targets).serverErrors(MIN_REQUESTS),
      isUsable: () => canWatch(targets, this.#cluster),
    });
  }

  /**
   * A version that drops or ignores requests sends no status, so only the load balancer counts them. A node that fails
   * causes such errors too, for seconds that can lie in two minutes. So this alarm needs all three.
   */
  addOwnBalancer(workload: string, targets: elbv2.ApplicationTargetGroup): void {
    this.#sharedBalancers.delete(workload);
    this.#addErrorSource(`UnansweredRequests-${workload}`, {
      subject: `the load balancer gets no response from the workload ${workload}, and so answers`,
      metric: () => new ClusterMetrics(targets).unansweredRequests(MIN_REQUESTS),
      isUsable: () => true,
      minutes: 3,
    });
  }

  /** The requests of a relay with affinity bypass the load balancer. All relays of the cluster share this alarm. */
  addRelay(): void {
    this.#addErrorSource('RelayedServerErrors', {
      subject: 'as its relays see it, the average node answers',
      metric: () => relayedErrors(this.#cluster.clusterName, MIN_REQUESTS),
      isUsable: () => true,
    });
  }

  #addErrorSource(id: string, source: ErrorSource): void {
    if (this.#errorSources.has(id)) return;
    this.#errorSources.set(id, source);
    if (this.options.serverErrorAlarm === true) this.addAlarm(this.#addErrorAlarm(id, source));
  }

  #addErrorAlarm(id: string, { subject, metric, minutes = 2 }: ErrorSource): cloudwatch.Alarm {
    const alarm = new cloudwatch.Alarm(this.#cluster, id, {
      alarmDescription: `Synkti cluster ${this.#cluster.clusterName}: ${subject} more than ${SERVER_ERROR_PERCENT}% of its requests with a 5xx status. Deployments are judged by the same metrics.`,
      metric: metric(),
      comparisonOperator: cloudwatch.ComparisonOperator.GREATER_THAN_THRESHOLD,
      threshold: SERVER_ERROR_PERCENT,
      evaluationPeriods: 3,
      datapointsToAlarm: minutes,
      treatMissingData: cloudwatch.TreatMissingData.NOT_BREACHING,
    });
    this.#allowReading();
    this.#errorAlarms.push(alarm.alarmName);
    return alarm;
  }
}

/** The spec refers to the alarm, and the alarm to a listener. So that listener must exist, and come before the cluster. */
function canWatch(targets: elbv2.ApplicationTargetGroup, cluster: OwnCluster): boolean {
  if (targets.node.scopes.includes(cluster)) return true;
  const listeners = Dependable.of(targets.loadBalancerAttached).dependencyRoots;
  const comesFirst = (one: IConstruct): boolean => Stack.of(one) === Stack.of(cluster) && !dependsOn(one, cluster);
  return listeners.length > 0 && listeners.every(comesFirst);
}

/** True for the target group of an Application Load Balancer, also if it is imported. */
export const hasHttpMetrics = (targets: elbv2.ITargetGroup): boolean => 'registerConnectable' in targets;

const countErrors = (findsBalancers: boolean): Permission =>
  allow(
    'CountErrors',
    ['cloudwatch:GetMetricData', ...(findsBalancers ? ['elasticloadbalancing:DescribeTargetGroups'] : [])],
    ['*'],
    {
      wildcards: 'Neither metrics nor the Describe actions of Elastic Load Balancing have resource ARNs.',
    },
  );

const readAlarms = (): Permission =>
  allow('ReadAlarms', ['cloudwatch:DescribeAlarms'], ['*'], {
    wildcards: 'CloudWatch returns composite alarms only to callers that may describe all alarms.',
  });

/**
 * Returns the name for the spec. A reference to the alarm would be circular if the alarm is created after the cluster,
 * or if its stack uses the cluster's metrics. So such an alarm gets a name here, unless it has one.
 */
function nameOf(alarm: cloudwatch.IAlarm, cluster: OwnCluster): string {
  const resource = alarm.node.defaultChild;
  if (!(resource instanceof cloudwatch.CfnAlarm || resource instanceof cloudwatch.CfnCompositeAlarm)) {
    return alarm.alarmName;
  }
  if (Stack.of(alarm) === Stack.of(cluster) && !dependsOn(alarm, cluster)) return alarm.alarmName;
  if (resource.alarmName === undefined || resource.stack.resolve(resource.alarmName) === undefined) {
    resource.alarmName = `${cluster.clusterName}-${Names.uniqueResourceName(alarm, { maxLength: 200 })}`;
  }
  return resource.alarmName;
}

/** True if a construct, or one around it, has an explicit dependency on the cluster or on a part of it. */
const dependsOn = (construct: IConstruct, cluster: IConstruct): boolean =>
  construct.node.scopes
    .flatMap(({ node }) => node.dependencies)
    .some((other) => other.node.scopes.includes(cluster) || cluster.node.scopes.includes(other));
