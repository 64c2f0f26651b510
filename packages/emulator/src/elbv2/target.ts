/**
 * Health of one target, as in an Application Load Balancer. Pure: callers pass the check results and the time.
 *
 *     initial -> healthy <-> unhealthy          one passed check makes a new target healthy; later the thresholds apply
 *        \         |          /
 *         `---> draining <---'                  until the deregistration delay ends; then the target is removed
 *
 * The API reports "draining" immediately, but the load balancer sends new requests until `routableUntilMs`.
 */
import type { Result } from '@synkti/core/result';

type TargetPhase = 'initial' | 'healthy' | 'unhealthy' | 'draining';

export interface TargetHealth {
  phase: TargetPhase;
  /** True after the first health check started. */
  checked: boolean;
  /** Consecutive results. */
  successes: number;
  failures: number;
  lastFailure: CheckFailure | null;
  /** While draining: the end of the deregistration delay. */
  drainedAtMs: number;
  /** While draining: the load balancer sends new requests until this time. */
  routableUntilMs: number;
}

type CheckFailure =
  { readonly kind: 'code'; readonly status: number } | { readonly kind: 'timeout' } | { readonly kind: 'failed' };

export type CheckResult = Result<null, CheckFailure>;

interface Thresholds {
  /** Number of consecutive successes that make an unhealthy target healthy: 2 to 10. */
  readonly healthy: number;
  /** Number of consecutive failures that make a target unhealthy: 2 to 10. */
  readonly unhealthy: number;
}

export const newTarget = (): TargetHealth => ({
  phase: 'initial',
  checked: false,
  successes: 0,
  failures: 0,
  lastFailure: null,
  drainedAtMs: 0,
  routableUntilMs: 0,
});

/** Applies the result of a health check. Results for draining targets are ignored. */
export function afterCheck(target: TargetHealth, result: CheckResult, thresholds: Thresholds): TargetHealth {
  if (target.phase === 'draining') return target;
  target.checked = true;
  if (result.ok) {
    target.successes++;
    target.failures = 0;
    const enough = target.phase === 'unhealthy' ? thresholds.healthy : 1;
    if (target.successes >= enough) target.phase = 'healthy';
  } else {
    target.failures++;
    target.successes = 0;
    target.lastFailure = result.error;
    if (target.failures >= thresholds.unhealthy) target.phase = 'unhealthy';
  }
  return target;
}

/** DeregisterTargets. A second call does not extend the delay. */
export function deregister(target: TargetHealth, nowMs: number, delayMs: number, lagMs: number): TargetHealth {
  if (target.phase === 'draining') return target;
  target.routableUntilMs = target.phase === 'healthy' ? nowMs + lagMs : nowMs;
  target.drainedAtMs = nowMs + delayMs;
  target.phase = 'draining';
  return target;
}

/** Returns true when the deregistration delay is over. */
export const isGone = (target: TargetHealth, nowMs: number): boolean =>
  target.phase === 'draining' && nowMs >= target.drainedAtMs;

/**
 * Returns the targets for new requests: healthy ones, and recently deregistered ones during the lag. Without a healthy
 * target, the load balancer fails open and also uses unhealthy targets.
 */
export function routable<T extends { readonly health: TargetHealth }>(targets: readonly T[], nowMs: number): T[] {
  const lagging = (one: T): boolean => one.health.phase === 'draining' && nowMs < one.health.routableUntilMs;
  const failOpen = !targets.some((one) => one.health.phase === 'healthy');
  return targets.filter(
    (one) => one.health.phase === 'healthy' || lagging(one) || (failOpen && one.health.phase === 'unhealthy'),
  );
}

export type TargetHealthState = 'initial' | 'healthy' | 'unhealthy' | 'draining' | 'unused';

/** The health in a response of DescribeTargetHealth. */
export interface DescribedHealth {
  readonly state: TargetHealthState;
  readonly reason: string | null;
  readonly description: string | null;
}

const health = (
  state: TargetHealthState,
  reason: string | null = null,
  description: string | null = null,
): DescribedHealth => ({ state, reason, description });

export const NOT_REGISTERED = health('unused', 'Target.NotRegistered', 'Target is not registered to the target group');

export const ZONE_NOT_ENABLED = health(
  'unused',
  'Target.NotInUse',
  'Target is in an Availability Zone that is not enabled for the load balancer',
);

export const INVALID_STATE = health('unused', 'Target.InvalidState', 'Target is in the stopped or terminated state');

/** `inUse` is true when a listener forwards requests to the target group. */
export function describeHealth({ phase, checked, lastFailure }: TargetHealth, inUse: boolean): DescribedHealth {
  if (!inUse && phase !== 'draining') {
    const why = 'Target group is not configured to receive traffic from the load balancer';
    return health('unused', 'Target.NotInUse', why);
  }
  switch (phase) {
    case 'healthy':
      return health('healthy');
    case 'draining':
      return health('draining', 'Target.DeregistrationInProgress', 'Target deregistration is in progress');
    case 'initial':
      return checked
        ? health('initial', 'Elb.InitialHealthChecking', 'Initial health checks in progress')
        : health('initial', 'Elb.RegistrationInProgress', 'Target registration is in progress');
    case 'unhealthy':
      return describeFailure(lastFailure);
  }
}

function describeFailure(failure: CheckFailure | null): DescribedHealth {
  switch (failure?.kind) {
    case 'code': {
      const why = `Health checks failed with these codes: [${failure.status}]`;
      return health('unhealthy', 'Target.ResponseCodeMismatch', why);
    }
    case 'timeout':
      return health('unhealthy', 'Target.Timeout', 'Request timed out');
    default:
      return health('unhealthy', 'Target.FailedHealthChecks', 'Health checks failed');
  }
}
