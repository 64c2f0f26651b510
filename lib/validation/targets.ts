/** Finds target groups that cannot contain the nodes, or whose timeouts do not fit into an interruption notice. */
import { aws_elasticloadbalancingv2 as elbv2, Stack } from 'aws-cdk-lib';
import { DEREGISTRATION_DELAY, defaultDelayOf, withDefaultDelay } from '../load-balancing.ts';
import type { Workload } from '../workload.ts';
import type { Finding } from './finding.ts';

const NOTICE_S = 120;
/** A health check must reach its verdict within this time. */
const FITTING_S = 60;
/** A drain waits about this long for long requests. */
const LONG_S = 100;
/** Defaults of AWS for missing settings. */
const AWS_DEFAULTS = { delay: 300, interval: 30, healthy: 5, unhealthy: 2, slowStart: 0 };

/** Nodes register by instance ID, which AWS rejects for other target types. The type of an imported group is unknown. */
export function* targetTypeProblems(targets: elbv2.ITargetGroup): Generator<Finding> {
  const resource = targets.node.defaultChild;
  if (!(resource instanceof elbv2.CfnTargetGroup)) return;
  const type: unknown = Stack.of(resource).resolve(resource.targetType);
  if (type === undefined || type === elbv2.TargetType.INSTANCE) return;
  yield `The target type of ${targets.node.path} is "${type}", so no node can register. Create a target group with the type "instance".`;
}

export function* targetGroupProblems(targets: elbv2.ITargetGroup, workload: Workload): Generator<Finding> {
  if (targets instanceof elbv2.NetworkTargetGroup) {
    yield [
      'synkti:nlb',
      'A Network Load Balancer can send requests to a deregistered node for two minutes, as long as the whole interruption notice. Use an Application Load Balancer.',
    ];
  }
  // The settings of an imported target group are unknown.
  const resource = targets.node.defaultChild;
  if (!(resource instanceof elbv2.CfnTargetGroup)) return;
  const name = targets.node.path;
  const numbers = read(resource);
  const isLong = workload._options.longRequests ?? false;
  const use = `Use ${defaultDelayOf(workload).toSeconds()} s.`;
  if (!isLong && numbers.delay >= NOTICE_S) {
    yield `The deregistration delay of ${name} is ${numbers.delay} s, but an interruption notice leaves only ${NOTICE_S} s for the whole drain. ${use}`;
  } else if (isLong && numbers.delay < LONG_S) {
    yield [
      'synkti:deregistrationDelay',
      `The deregistration delay of ${name} is ${numbers.delay} s, so the load balancer interrupts longer requests of the workload ${workload.name} in each drain. ${use}`,
    ];
  }
  if (numbers.slowStart > 0) {
    yield [
      'synkti:slowStart',
      `${name} has a slow start of ${numbers.slowStart} s, but Synkti does not wait for it. An old node leaves as soon as its replacement is healthy, so new nodes can get the full load while they are cold. Let the health check fail until your program has warmed up.`,
    ];
  }
  const toHealthy = numbers.interval * numbers.healthy;
  const toUnhealthy = numbers.interval * numbers.unhealthy;
  if (Math.max(toHealthy, toUnhealthy) > FITTING_S) {
    yield [
      'synkti:healthCheck',
      `The health check of ${name} needs ${toHealthy} s to report a node as healthy, and ${toUnhealthy} s to report it as unhealthy. This is too slow for interruptions. Use an interval of 5 s and thresholds of 2.`,
    ];
  }
}

/** Returns the longest deregistration delay of the target groups, or undefined if there is none or one is imported. */
export function deregistrationDelayMs(groups: readonly elbv2.ITargetGroup[]): number | undefined {
  const resources = groups.map(({ node }) => node.defaultChild);
  const known = resources.filter((one): one is elbv2.CfnTargetGroup => one instanceof elbv2.CfnTargetGroup);
  if (known.length === 0 || known.length < groups.length) return undefined;
  return 1_000 * Math.max(...known.map((resource) => read(resource).delay));
}

/** The 25 s in which a load balancer still sends requests to a deregistered node, and 5 s to answer the last one. */
const USUAL_REQUEST_S = 30;
/** A workload gets its stop signal this long before the end of the deregistration delay: see core/drain/plan.ts. */
const GOODBYE_S = 10;

/**
 * Returns how long requests need after a deregistration, or undefined if they may need the whole notice. That applies to long
 * requests, and to each target group that may belong to a Network Load Balancer.
 */
export function requestMs(
  registered: readonly { readonly targets: elbv2.ITargetGroup; readonly workload: Workload }[],
): number | undefined {
  const seconds = registered.map(({ targets, workload }) => {
    const resource = targets instanceof elbv2.ApplicationTargetGroup ? targets.node.defaultChild : undefined;
    if (!(resource instanceof elbv2.CfnTargetGroup) || workload._options.longRequests === true) return NOTICE_S;
    const { delay } = read(resource);
    return withDefaultDelay.has(targets) && delay === DEREGISTRATION_DELAY.toSeconds() ? 0 : delay - GOODBYE_S;
  });
  const longest = Math.max(USUAL_REQUEST_S, ...seconds);
  return registered.length === 0 || longest >= LONG_S ? undefined : 1_000 * longest;
}

function read(resource: elbv2.CfnTargetGroup): typeof AWS_DEFAULTS {
  const stack = Stack.of(resource);
  const resolve = (value: unknown, otherwise: number): number => {
    const number = Number(stack.resolve(value) ?? otherwise);
    return Number.isFinite(number) ? number : otherwise;
  };
  const attributes = (stack.resolve(resource.targetGroupAttributes) ?? []) as readonly { key: string; value: string }[];
  const attribute = (name: string): string | undefined => attributes.find(({ key }) => key === name)?.value;
  return {
    delay: resolve(attribute('deregistration_delay.timeout_seconds'), AWS_DEFAULTS.delay),
    slowStart: resolve(attribute('slow_start.duration_seconds'), AWS_DEFAULTS.slowStart),
    interval: resolve(resource.healthCheckIntervalSeconds, AWS_DEFAULTS.interval),
    healthy: resolve(resource.healthyThresholdCount, AWS_DEFAULTS.healthy),
    unhealthy: resolve(resource.unhealthyThresholdCount, AWS_DEFAULTS.unhealthy),
  };
}
