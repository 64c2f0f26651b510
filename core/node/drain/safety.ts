/**
 * Runs the safety check (core/safety) before a node starts a voluntary disruption. The disruption is blocked while it
 * is unsafe, or while the policy has paused disruptions. The node logs the reason and keeps it in its state. After a
 * while, it also reports the reason in a tag: see own-tags.ts.
 *
 * A block lasts for one step. The controller that wants the disruption renews the block in every step, and
 * {@link reconcileBlockedDisruption} clears a block that was not renewed.
 */
import { liveMembers } from '../../gossip/gossip.ts';
import type { Member } from '../../gossip/member.ts';
import {
  checkSafety,
  poolName,
  type SafeNode,
  type SafeTask,
  type SafetyView,
  type VoluntaryDisruption,
} from '../../safety/check.ts';
import { catalogOf } from '../../sizes/node-sizes.ts';
import { isPaused, slotsOf } from '../../spec/spec.ts';
import { type MonoMs, NEVER } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { countRunningTasks } from '../health/workload-health.ts';
import { awaitedSpec } from '../peers/membership.ts';
import { findStandIns } from '../scaling/stand-ins.ts';
import type { Step } from '../step.ts';
import type { BlockedDisruption } from './disruption-state.ts';

/** How long a failed safety check stands before it is run again. Otherwise each datagram would cause a check. */
const RECHECK_MS = 1_000;
/** The time between two log entries for the same blocked disruption. */
const LOG_INTERVAL_MS = 10 * MINUTE_MS;
/** The most tasks that {@link ownTasks} estimates, which bounds the cost of the check. */
const MAX_ESTIMATED_TASKS = 256;

/** True if this node may start the disruption now. Otherwise, records it as blocked. */
export function isDisruptionAllowed(
  state: Writable<'blockedDisruption'>,
  type: VoluntaryDisruption['type'],
  step: Step,
): boolean {
  // A cluster that is scaled to zero has no service to protect.
  if (state.spec.desired === 0) return true;
  const { policy } = state.spec;
  if (isPaused(policy, step.wallMs)) {
    const pauseLeftMs = (policy.pausedUntilMs ?? Number.POSITIVE_INFINITY) - step.wallMs;
    return blockDisruption(state, type, 'paused', 'Voluntary disruptions are paused.', step, step.wakeIn(pauseLeftMs));
  }
  const { blockedDisruption: blocked } = state;
  const hasFailedCheck = blocked?.type === type && blocked.cause !== 'paused' && blocked.recheckMs !== NEVER;
  if (hasFailedCheck && step.scheduleIfFuture(blocked.recheckMs)) {
    return blockDisruption(state, type, blocked.cause, blocked.reason, step, blocked.recheckMs);
  }
  const view = safetyView(state);
  // The sizer knows the sizes of all nodes, which gossip only lets this one guess, and has planned for its tasks.
  const isPlanned = type === 'scale-in' && catalogOf(state.spec)?.isMixed === true;
  const result = checkSafety({ type, node: state.identity.id }, isPlanned ? { ...view, tasks: [] } : view);
  return result.safe || blockDisruption(state, type, result.cause, result.reason, step, step.wakeIn(RECHECK_MS));
}

/**
 * Records a disruption as blocked. It returns false, so that a check for "is allowed" can return its result.
 * @param recheckMs until when the verdict stands, or `NEVER` if the caller makes it anew in every step
 */
export function blockDisruption(
  state: Writable<'blockedDisruption'>,
  type: BlockedDisruption['type'],
  cause: BlockedDisruption['cause'],
  reason: string,
  step: Step,
  recheckMs: MonoMs = NEVER,
): false {
  const { blockedDisruption: previous, stepNumber } = state;
  // If several disruptions are blocked in one step, the first one is reported: see the order in node.ts.
  if (previous?.stepNumber === stepNumber) return false;
  const { sinceMs, loggedMs } = previous?.type === type ? previous : { sinceMs: step.nowMs, loggedMs: null };
  state.blockedDisruption = { type, cause, reason, sinceMs, recheckMs, loggedMs, stepNumber };
  return false;
}

/** Logs a blocked disruption, and clears it if no controller has renewed it in this step. */
export function reconcileBlockedDisruption(state: Writable<'blockedDisruption'>, step: Step): void {
  const { blockedDisruption: blocked } = state;
  if (blocked === null) return;
  if (blocked.stepNumber !== state.stepNumber) {
    step.log('info', 'disruption-unblocked', { disruption: blocked.type });
    state.blockedDisruption = null;
  } else if (blocked.loggedMs === null || step.nowMs - blocked.loggedMs >= LOG_INTERVAL_MS) {
    const { type, cause, reason } = blocked;
    step.log('warn', 'disruption-blocked', { disruption: type, cause, reason });
    state.blockedDisruption = { ...blocked, loggedMs: step.nowMs };
  }
}

/**
 * The cluster as this node sees it, for the safety check. Gossip carries only the free memory of a peer, so its total
 * memory is estimated: as the most free memory that it has reported, or as this node's total if that is higher and both
 * have the same instance type. Peers in removed slots count as leaving, because they will drain too, unless they
 * stay in place of this node.
 */
export function safetyView(state: ReadonlyState): SafetyView {
  const { spec, identity } = state;
  const slots = slotsOf(spec);
  const standIns = slots.has(identity.slotLaunch.slot) ? [] : findStandIns(state).peers;
  const nodes = liveMembers(state.gossip).map(({ id, meta }): SafeNode => {
    const sameType = meta.instanceType === identity.instanceType ? identity : null;
    const peak = state.peakFreeMemory.get(id);
    return {
      id,
      slot: meta.slotLaunch.slot,
      pool: poolName(meta),
      lifecycle: meta.lifecycle,
      serves: meta.workload === 'healthy',
      leaving:
        id !== identity.id && !standIns.includes(id) && (meta.leaving !== null || !slots.has(meta.slotLaunch.slot)),
      freeMemoryMiB: meta.freeMemoryMiB,
      freeGpuMemoryMiB: meta.freeGpuMemoryMiB,
      memoryMiB: Math.max(meta.freeMemoryMiB, peak?.memoryMiB ?? 0, sameType?.freeMemoryMiB ?? 0),
      gpuMemoryMiB: Math.max(meta.freeGpuMemoryMiB, peak?.gpuMemoryMiB ?? 0, sameType?.freeGpuMemoryMiB ?? 0),
    };
  });
  return {
    nodes,
    desired: awaitedSpec(state).desired,
    onDemandBase: spec.launch.onDemandBase ?? 0,
    pools: spec.launch.pools.map(poolName),
    admission: spec.policy.admission,
    tasks: ownTasks(state),
  };
}

/** Remembers the most free memory that a member has reported, until the member is gone. */
export function trackPeakFreeMemory(state: Writable<'peakFreeMemory'>, { id, meta }: Member, isGone: boolean): void {
  if (isGone) {
    state.peakFreeMemory.delete(id);
    return;
  }
  const peak = state.peakFreeMemory.get(id);
  const memoryMiB = Math.max(peak?.memoryMiB ?? 0, meta.freeMemoryMiB);
  const gpuMemoryMiB = Math.max(peak?.gpuMemoryMiB ?? 0, meta.freeGpuMemoryMiB);
  state.peakFreeMemory.set(id, { memoryMiB, gpuMemoryMiB });
}

/** The tasks on this node. If the host reports only their number, they are assumed to share the used memory equally. */
function ownTasks(state: ReadonlyState): readonly SafeTask[] {
  const { identity, resources } = state;
  if (state.tasks !== null) return state.tasks.map((task) => ({ ...task, node: identity.id }));
  const count = Math.min(MAX_ESTIMATED_TASKS, countRunningTasks(state));
  const share = (totalMiB: number, freeMiB: number): number =>
    Math.max(0, Math.floor((totalMiB - freeMiB) / Math.max(1, count)));
  return Array.from({ length: count }, (_, index) => ({
    task: `${index + 1} of ${count}`,
    node: identity.id,
    memoryMiB: share(identity.freeMemoryMiB, resources.current.freeMemoryMiB),
    gpuMemoryMiB: share(identity.freeGpuMemoryMiB, resources.current.freeGpuMemoryMiB),
  }));
}
