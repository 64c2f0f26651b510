/** Decides how long the targets of an interrupted node stay in the load balancer. drain/drain.ts ends both waits in time. */
import { heldUntil } from '../../drain/plan.ts';
import { longestStopMs, waitsForRequests } from '../../drain/stop-order.ts';
import { after, earliest, type MonoMs, NEVER } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { failsAtLoadBalancer } from '../health/targets.ts';
import type { Target } from '../health/workload-state.ts';
import { isServedByPeer } from '../replicas/replica-layout.ts';
import type { Step } from '../step.ts';
import { isWorkloadReplaced, ownWorkloads, stopSettings } from './stopping.ts';

/**
 * How long a draining node waits before it relies on a peer to take its requests. EC2 often interrupts several nodes at
 * once, and gossip needs this long to spread their notices. A higher value delays each deregistration.
 */
const PEER_NOTICE_DELAY_MS = 1_500;

/** Notes who already serves the targets at the start of a drain. Such a node needs no time to settle. */
export function beginHandOver(state: Writable<'targets'>, needsReplacement: boolean, step: Step): void {
  for (const target of state.targets) {
    target.dueMs = step.nowMs;
    target.handOverMs = isServedByPeer(state, target.workload) ? after(step.nowMs, PEER_NOTICE_DELAY_MS) : NEVER;
    target.replacedMs = isWorkloadReplaced(state, target.workload, needsReplacement) ? step.nowMs : NEVER;
  }
}

/**
 * True until another node has served the target's workload for long enough, because requests would fail without one. Also
 * true until this node's own replacement has done so, because the service would be one node short.
 */
export function staysRegistered(
  state: Writable<'targets'>,
  target: Target,
  needsReplacement: boolean,
  step: Step,
): boolean {
  if (target.state !== 'registered') return false;
  const settledMs = after(step.nowMs, state.timings.replacementSettleMs);
  const since = (isTrue: boolean, knownMs: MonoMs): MonoMs => (isTrue ? earliest(knownMs, settledMs) : NEVER);
  target.handOverMs = since(isServedByPeer(state, target.workload), target.handOverMs);
  target.replacedMs = since(isWorkloadReplaced(state, target.workload, needsReplacement), target.replacedMs);
  return (
    step.scheduleIfFuture(target.handOverMs) ||
    step.scheduleIfFuture(earliest(target.replacedMs, endOfHoldMs(state, target, step)))
  );
}

/** Returns until when the target may wait for a replacement. One that fails its checks adds nothing to the service's size. */
function endOfHoldMs(state: ReadonlyState, { workload }: Target, step: Step): MonoMs {
  const { drain, spec, workloads } = state;
  const isHealthy = workloads.get(workload)?.status.health === 'healthy' && !failsAtLoadBalancer(state, workload);
  if (drain?.hasDeadline !== true || !isHealthy) return step.nowMs;
  // Tasks, and workloads that do not wait for requests, get their signals at the same time in either case.
  const delayed = ownWorkloads(state).filter(
    (one) => one.kind !== 'tasks' && waitsForRequests(stopSettings(state, one)),
  );
  return after(drain.startedMs, heldUntil(drain.plan, spec.policy, longestStopMs(delayed)));
}
