/**
 * Registers this node in the load balancer's target groups, and deregisters it. Failed calls are retried with backoff.
 */

import { backoffMs } from '../../backoff.ts';
import type { CloudError, Outcome } from '../../cloud/calls.ts';
import { invariant } from '../../invariant.ts';
import { hasWorked } from '../../release/versions.ts';
import { isCurrent } from '../../spec/revision.ts';
import { type MonoMs, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCallPending, sendCall } from '../calls.ts';
import type { Step } from '../step.ts';
import type { Target } from './workload-state.ts';

type Action = 'register' | 'deregister';

/**
 * Adds a target for each of the spec's target groups that this node does not know yet. A deployment can replace a
 * target group. The existing nodes then join the new one, and serve from their old port until they are replaced.
 */
export function addNewTargets({ spec, workloads, targets }: Writable<'targets'>, nowMs: MonoMs): void {
  for (const { name: workload, targetGroupArns } of spec.workloads) {
    const port = workloads.get(workload)?.port ?? null;
    if (port === null) continue;
    const newArns = targetGroupArns.filter(
      (arn) => !targets.some((target) => target.arn === arn && target.workload === workload),
    );
    for (const arn of newArns) {
      targets.push({
        arn,
        port,
        workload,
        state: 'unknown',
        dueMs: nowMs,
        retries: 0,
        lastError: null,
        handOverMs: NEVER,
        replacedMs: NEVER,
        health: null,
        healthDueMs: nowMs,
        wasHealthy: false,
        isOverdue: false,
      });
    }
  }
}

/** False if a newer spec no longer contains the target's group. The node then has no permission for that group. */
export const isInSpec = ({ spec }: ReadonlyState, { arn }: Target): boolean =>
  spec.workloads.some(({ targetGroupArns }) => targetGroupArns.includes(arn));

/**
 * Sends the call, unless one is pending or a retry is not due yet. Callers repeat this until the target's state fits.
 */
export function changeRegistration(
  state: Writable<'targets' | 'calls'>,
  target: Target,
  action: Action,
  step: Step,
): void {
  invariant(action === 'deregister' || state.drain === null, 'A draining node registers no target.');
  const { arn: targetGroupArn, port, workload } = target;
  const purpose = `target ${workload} ${targetGroupArn}`;
  if (step.scheduleIfFuture(target.dueMs) || isCallPending(state, purpose)) return;
  // The call may take effect even if its response is lost.
  target.state = 'unknown';
  const op = action === 'register' ? 'registerTarget' : 'deregisterTarget';
  const call = { op, targetGroupArn, instanceId: state.identity.id, port } as const;
  sendCall(state, purpose, call, (node, outcome, later) => handleResponse(node, target, action, outcome, later), step);
}

function handleResponse(
  state: Writable<'targets'>,
  target: Target,
  action: Action,
  outcome: Outcome,
  step: Step,
): void {
  if (outcome.ok || (action === 'deregister' && countsAsDeregistered(state, target, outcome.error))) {
    target.state = action === 'register' ? 'registered' : 'removed';
    target.retries = 0;
    target.lastError = null;
    target.dueMs = step.nowMs;
    return;
  }
  target.dueMs = step.wakeIn(backoffMs(target.retries++, step.rng, 500, 10_000));
  target.lastError = outcome.error;
  const { code, message } = outcome.error;
  step.log('warn', `${action}-failed`, { targetGroup: target.arn, error: code, message });
}

/** True if the target or its group does not exist, or if the node has lost its permission along with the group. */
const countsAsDeregistered = (state: ReadonlyState, target: Target, { kind }: CloudError): boolean =>
  kind === 'not-found' || (kind === 'configuration' && !isInSpec(state, target));

/** True if the target has never passed the load balancer's check, and a deployment has cut short its version's proof. */
export const isUnprovenTarget = ({ revision, spec, release }: ReadonlyState, { wasHealthy }: Target): boolean =>
  !wasHealthy && !isCurrent(revision, spec) && !hasWorked(revision, spec, release.record);

export const isCheckedByLoadBalancerOnly = ({ workloads }: ReadonlyState, name: string): boolean =>
  workloads.get(name)?.hasHealthCheck === false;

/** True if only the load balancer checks the workload, and now reports it as unhealthy after its start should be over. */
export function failsAtLoadBalancer(state: ReadonlyState, name: string): boolean {
  if (!isCheckedByLoadBalancerOnly(state, name)) return false;
  for (const target of state.targets) {
    const isFailing =
      target.workload === name && (target.wasHealthy || target.isOverdue) && target.health?.state === 'unhealthy';
    if (isFailing && isInSpec(state, target)) return true;
  }
  return false;
}
