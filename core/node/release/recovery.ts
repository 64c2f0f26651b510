/**
 * Lets the nodes that are down take a proven version together, instead of one slot at a time. They serve nothing, so
 * their replacement takes nothing away. A node that boots or runs tasks waits for its turn in rolling-update.ts.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import { releaseState } from '../../release/record.ts';
import { MAX_TOGETHER } from '../../release/surge.ts';
import { isCurrent } from '../../spec/revision.ts';
import { slotsOf } from '../../spec/spec.ts';
import { after } from '../../time.ts';
import type { ReadonlyState } from '../access.ts';
import { countRunningTasks } from '../health/workload-health.ts';
import { CRASH_LOOP_EXITS } from '../peers/own-tags.ts';
import { requestedReplicas } from '../replicas/replica-layout.ts';
import type { Step } from '../step.ts';

/**
 * Returns how this outdated, broken node gets its replacement now, or null if it waits for its turn:
 *
 * - launch: it launches the replacement, and drains when that is healthy.
 * - drain: it drains at once, because the limits of the cluster leave no room for both nodes. A draining node does not
 *   count toward them.
 */
export function recoveryOf(state: ReadonlyState, step: Step): 'launch' | 'drain' | null {
  const { spec, release } = state;
  if (releaseState(spec, release.record).state !== 'proven') return null;
  if (isBooting(state, step) || countRunningTasks(state) > 0) return null;
  const ahead = countDownNodesAhead(state);
  if (ahead >= MAX_TOGETHER) return null;
  const { scaling, desired, workloads } = spec;
  const hasRoom = scaling === undefined || (scaling.totalVCpuMax === undefined && desired + ahead < scaling.max);
  // Every update may have one additional node.
  if (hasRoom || ahead === 0) return 'launch';
  // Of several workloads, some may still serve.
  return workloads.length === 1 && requestedReplicas(spec).length === 0 ? 'drain' : null;
}

/** True if the node has never served, but still has time for that. */
export function isBooting({ phaseTag, workloads, startedMs, spec }: ReadonlyState, step: Step): boolean {
  const isCrashing = [...workloads.values()].some(({ status }) => (status.exits ?? 0) >= CRASH_LOOP_EXITS);
  return !phaseTag.hasServed && !isCrashing && step.scheduleIfFuture(after(startedMs, spec.policy.bootTimeoutMs));
}

function countDownNodesAhead({ gossip, spec, identity }: ReadonlyState): number {
  const slots = slotsOf(spec);
  return liveMembers(gossip).filter(
    ({ meta: { slotLaunch, leaving, workload, revision } }) =>
      slotLaunch.slot < identity.slotLaunch.slot &&
      slots.has(slotLaunch.slot) &&
      leaving === null &&
      workload !== 'healthy' &&
      !isCurrent(revision, spec),
  ).length;
}
