/**
 * Reads what the load balancer's health check says about this node. Elastic Load Balancing rate-limits these calls per
 * account, so a node asks only until its version has passed, and for workloads that the agent does not check itself.
 */
import type { Outcome, TargetHealth } from '../../cloud/calls.ts';
import { hasWorked } from '../../release/versions.ts';
import { randomInt } from '../../rng.ts';
import { after } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import type { Step } from '../step.ts';
import { isCheckedByLoadBalancerOnly, isInSpec, isUnprovenTarget } from './targets.ts';
import type { Target } from './workload-state.ts';

/**
 * In a cluster with more nodes than this, each node asks less often, so that the total rate of calls stays the same.
 */
const FULL_RATE_NODES = 10;

/** @param isProving true if the node needs the load balancer's verdicts to prove its version */
export function pollTargetHealth(state: Writable<'targets' | 'calls'>, isProving: boolean, step: Step): void {
  for (const target of state.targets) {
    if (target.state !== 'registered') target.health = null;
    if (!isActive(state, target)) continue;
    if (!isProving && !isCheckedByLoadBalancerOnly(state, target.workload) && !isUnprovenTarget(state, target))
      continue;
    const purpose = `health ${target.workload} ${target.arn}`;
    if (step.scheduleIfFuture(target.healthDueMs) || isCallPending(state, purpose)) continue;
    target.healthDueMs = step.wakeIn(pollDelayMs(state, isProving || !target.wasHealthy, step));
    const { arn: targetGroupArn, port } = target;
    const call = { op: 'readTargetHealth', targetGroupArn, instanceId: state.identity.id, port } as const;
    sendCall(state, purpose, call, (node, outcome, later) => handleTargetHealth(node, target, outcome, later), step);
  }
}

function pollDelayMs({ timings, spec, release }: ReadonlyState, isUrgent: boolean, { rng }: Step): number {
  const intervalMs = isUrgent ? timings.proofPollMs : timings.targetPollMs;
  // A random delay of this many intervals on average is added in a large cluster, except on a node on trial.
  const extraIntervals = release.isOnTrial ? 0 : Math.max(0, spec.desired / FULL_RATE_NODES - 1);
  return intervalMs + (extraIntervals === 0 ? 0 : randomInt(rng, 2 * extraIntervals * intervalMs));
}

/** True if the target is registered and should be receiving requests. */
export const isActive = (state: ReadonlyState, target: Target): boolean =>
  target.state === 'registered' && shouldRunHere(state, target.workload) && isInSpec(state, target);

function handleTargetHealth(
  state: Writable<'targets'>,
  target: Target,
  outcome: Outcome<'readTargetHealth'>,
  step: Step,
): void {
  if (outcome.ok) {
    target.health = outcome.value;
    target.wasHealthy ||= isPassing(outcome.value);
    target.isOverdue = isStartOverdue(state, target.workload, step);
  } else if (outcome.error.kind === 'configuration') {
    target.health = { state: 'unknown', reason: outcome.error.code, description: 'The node cannot read it' };
    target.healthDueMs = after(step.nowMs, state.timings.targetPollMs);
  }
}

/** Without a check of the agent, a node reports that it serves from its start, so the reconciler would never replace it. */
function isStartOverdue(
  { targets, workloads, revision, spec, release }: ReadonlyState,
  name: string,
  { nowMs }: Step,
): boolean {
  if (targets.some(({ workload, wasHealthy }) => workload === name && wasHealthy)) return false;
  const startedMs = workloads.get(name)?.startedMs ?? nowMs;
  return nowMs - startedMs > spec.policy.bootTimeoutMs && hasWorked(revision, spec, release.record);
}

/**
 * A target also passes if its group has no health checks: they are off, or no listener uses the group. It does not pass
 * in a zone that the load balancer has not enabled. That has the same reason code, so only the description tells.
 */
const isPassing = ({ state, reason, description }: TargetHealth): boolean =>
  state === 'healthy' ||
  reason === 'Target.HealthCheckDisabled' ||
  (reason === 'Target.NotInUse' && !/zone/i.test(description ?? ''));

/** Finds an active target that the load balancer does not report as healthy, or not yet. */
export const findUnconfirmedTarget = (state: ReadonlyState): Target | undefined =>
  state.targets.find((target) => isActive(state, target) && (target.health === null || !isPassing(target.health)));

/** Describes the load balancer's last check for an operator, or returns null if there was none. */
export function describeTargetHealth({ port, health }: Target): string | null {
  if (health === null) return null;
  const details = [health.reason, health.description].filter((text) => text !== null).join(': ');
  return `The load balancer's check of port ${port}: ${health.state}${details === '' ? '' : ` (${details})`}`;
}
