/** Derives the health check of a target group from that of its workload, so that both agree on a slow response. */
import { Duration, type aws_elasticloadbalancingv2 as elbv2, Token } from 'aws-cdk-lib';
import type { CommandHealthCheck, HealthCheck } from './workload-options.ts';

/** The ranges that AWS accepts. The lower ends are also our defaults, because they detect a failed node soonest. */
const TIMEOUT_S = [2, 120] as const;
const FAILURES = [2, 10] as const;
const MIN_INTERVAL_S = 5;

/** @param interval the interval that the user chose for the load balancer */
export function targetHealthCheck(
  check: HealthCheck | CommandHealthCheck | undefined,
  interval: Duration | undefined,
): elbv2.HealthCheck {
  const timeoutS = within(TIMEOUT_S, secondsOf(check?.timeout));
  // AWS requires an interval that is longer than the timeout.
  const intervalS = Math.max(secondsOf(interval) ?? MIN_INTERVAL_S, timeoutS + 1);
  return {
    path: check?.path ?? '/',
    ...(check?.port === undefined ? {} : { port: String(check.port) }),
    interval: interval?.isUnresolved() === true ? interval : Duration.seconds(intervalS),
    timeout: Duration.seconds(timeoutS),
    healthyThresholdCount: 2,
    unhealthyThresholdCount: within(FAILURES, check?.unhealthyAfter),
    healthyHttpCodes: '200-399',
  };
}

const secondsOf = (duration: Duration | undefined): number | undefined =>
  duration === undefined || duration.isUnresolved() ? undefined : duration.toSeconds({ integral: false });

const within = ([least, most]: readonly [number, number], value: number | undefined): number =>
  value === undefined || Token.isUnresolved(value) ? least : Math.min(most, Math.max(least, Math.ceil(value)));
