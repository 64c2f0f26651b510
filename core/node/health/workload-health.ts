/** Summarizes the state of this node's workloads, for its gossip record and for the controllers. */
import type { WorkloadHealth } from '../../gossip/member.ts';
import { after } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import { shouldRunHere } from '../replicas/replicas.ts';
import type { Step } from '../step.ts';
import { isCanary } from './canary-state.ts';
import { isActive } from './target-health.ts';
import { failsAtLoadBalancer, isInSpec, isUnprovenTarget } from './targets.ts';

/**
 * The health that this node reports to its peers. A node on trial or a canary reports `starting`, so that no node drains
 * for it and its failure does not count as a failure of the service.
 */
export function reportedHealth(state: ReadonlyState): WorkloadHealth {
  const health = workloadHealth(state);
  if ((state.release.isOnTrial || isCanary(state)) && health !== 'stopped') return 'starting';
  return health === 'healthy' && hasNeverPassed(state) ? 'unhealthy' : health;
}

/** True if the load balancer has always refused this outdated node. No node that works may make way for it. */
const hasNeverPassed = (state: ReadonlyState): boolean =>
  state.targets.some(
    (target) => target.health?.state === 'unhealthy' && isUnprovenTarget(state, target) && isActive(state, target),
  );

/**
 * The worst health among the workloads that should run here. A serving node is healthy only once their targets are
 * registered. A node without workloads is healthy.
 */
export function workloadHealth(state: ReadonlyState): WorkloadHealth {
  // This runs in every step, so it creates no lists.
  let worst: WorkloadHealth = 'healthy';
  for (const [name, { status }] of state.workloads) {
    if ((status.health === 'healthy' && !failsAtLoadBalancer(state, name)) || !shouldRunHere(state, name)) continue;
    // A workload that still reports `healthy` here is failing the load balancer's check.
    if (status.health === 'healthy' || status.health === 'unhealthy') return 'unhealthy';
    if (status.health === 'stopped' && state.phase !== 'serving') worst = 'stopped';
    else if (worst === 'healthy') worst = 'starting';
  }
  if (worst !== 'healthy' || state.phase !== 'serving') return worst;
  const isRegistered = state.targets.every(
    (target) => target.state === 'registered' || !shouldRunHere(state, target.workload) || !isInSpec(state, target),
  );
  return isRegistered ? 'healthy' : 'starting';
}

/** True if any workload may still have a process. */
export function isAnyWorkloadRunning(state: ReadonlyState): boolean {
  return [...state.workloads.values()].some(({ started, status }) => started && status.health !== 'stopped');
}

/** The number of tasks on this node. The task worker reports them as its requests in flight. */
export function countRunningTasks({ spec, workloads }: ReadonlyState): number {
  const name = spec.workloads.find(({ kind }) => kind === 'tasks')?.name;
  return name === undefined ? 0 : (workloads.get(name)?.status.inFlight ?? 0);
}

/** True if the node has been unhealthy for longer than a restart of the agent or a new target group would explain. */
export const isBroken = ({ unhealthySinceMs, timings }: ReadonlyState, step: Step): boolean =>
  unhealthySinceMs !== null && !step.scheduleIfFuture(after(unhealthySinceMs, timings.brokenMs));
