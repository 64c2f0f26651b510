/**
 * The test of a canary, which is the additional node that a sick cluster tries (shared-failure.ts). The canary registers
 * with the load balancer and gets its share of the requests, but reports `starting` to its peers, so that the sick node
 * does not drain for it. It takes no tasks, because it may have to leave again.
 *
 *     it passes the agent's and the load balancer's checks for three minutes without a break -> it takes over the slot
 *     it does not pass them at any moment after the boot timeout                             -> it drains as surplus
 *
 * The canary judges itself, because only it learns the load balancer's verdict. A workload without a health check of the
 * agent counts as healthy from its start, even if its database is down.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import { isCurrent } from '../../spec/revision.ts';
import { after, type MonoMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { type LeaveFields, leave } from '../drain/draining.ts';
import { isInLaunchLoop } from '../drain/long-tasks.ts';
import { predecessors } from '../peers/membership.ts';
import type { Step } from '../step.ts';
import type { CanaryState } from './canary-state.ts';
import { areMostNodesUnhealthy } from './repair.ts';
import { failuresInCluster, MEMORY_FACTOR, recordFailure } from './shared-failure.ts';

/**
 * The length of the test, as a multiple of `provingMs`. If too much load has made the nodes sick, a new one is healthy at
 * first, and fails only after the load balancer has found it, its queues have filled, and several checks have failed.
 */
const TEST_FACTOR = 3;

export function reconcileCanary(state: Writable<'repair' | LeaveFields>, step: Step): void {
  if (state.phase !== 'serving') return;
  const { repair } = state;
  const next = nextCanaryState(state, step);
  if (next === null) return;
  repair.canary = next;
  if (next.phase === 'test') {
    step.log('info', 'canary-started', {});
  } else if (next.phase === 'failed') {
    step.log('warn', 'canary-leaving', { isCutShort: isTestCutShort(state) });
    leave(state, 'surplus', null, step);
  } else if (next.phase === 'probation') {
    repair.shared.failures = failuresInCluster(state);
    step.log('info', 'canary-admitted', { hasPassed: next.hasPassed });
  } else if (repair.shared.illness !== null) {
    recordFailure(state, 'it fell ill after its test', step);
  }
}

/** Returns null if the state stays as it is. */
function nextCanaryState(state: ReadonlyState, step: Step): CanaryState | null {
  const { repair, release, spec, timings } = state;
  const hasLasted = (sinceMs: MonoMs, forMs: number): boolean => !step.scheduleIfFuture(after(sinceMs, forMs));
  switch (repair.canary.phase) {
    case 'none': {
      // A node that tries a new version has a test of its own.
      if (release.isOnTrial) return null;
      return isRequested(state) || failsLikeOldNodes(state, step) ? { phase: 'test' } : null;
    }
    case 'test': {
      const { passingSinceMs } = release;
      const isPassing = passingSinceMs !== null;
      const hasPassed = isPassing && hasLasted(passingSinceMs, TEST_FACTOR * timings.provingMs);
      if (hasPassed || (isPassing && isTestCutShort(state)) || predecessors(state).length === 0)
        return { phase: 'probation', sinceMs: step.nowMs, hasPassed };
      if (isPassing) return null;
      return isTestCutShort(state) || hasLasted(state.startedMs, spec.policy.bootTimeoutMs)
        ? { phase: 'failed' }
        : null;
    }
    case 'probation': {
      const isOver =
        repair.shared.illness !== null || hasLasted(repair.canary.sinceMs, MEMORY_FACTOR * timings.provingMs);
      return isOver ? { phase: 'over' } : null;
    }
    case 'failed':
    case 'over':
      return null;
  }
}

const isRequested = (state: ReadonlyState): boolean =>
  predecessors(state).some(({ meta }) => meta.turn?.phase === 'try');

/**
 * A deployment may bring the fix, and the update of this slot must not wait for the test of the former version. The sick
 * node withdraws its request when its update starts.
 */
const isTestCutShort = (state: ReadonlyState): boolean => !isCurrent(state.revision, state.spec) && !isRequested(state);

/**
 * True if this node was launched for another reason, such as `synkti replace` in an outage, and has not become healthy
 * either. It then leaves as a failed canary. If the reconciler ended it, its zone would get the blame, and it would launch
 * a replacement in spite of the cluster's backoff.
 */
function failsLikeOldNodes(state: ReadonlyState, step: Step): boolean {
  if (state.phaseTag.hasServed || state.repair.hasServedBefore || state.meta.workload === 'healthy') return false;
  const { slot } = state.identity.slotLaunch;
  return (
    predecessors(state).some(({ meta }) => meta.workload === 'unhealthy' && meta.revision === state.revision) &&
    // The nodes of one slot may share a broken zone.
    liveMembers(state.gossip).some(({ meta }) => meta.workload === 'unhealthy' && meta.slotLaunch.slot !== slot) &&
    areMostNodesUnhealthy(state) &&
    // In a launch loop, a node stays for its long tasks.
    !isInLaunchLoop(state) &&
    !step.scheduleIfFuture(after(state.startedMs, state.spec.policy.bootTimeoutMs))
  );
}
