/** Decides how long a node that is draining, or wants to drain, waits for its batch tasks. */
import { CORDONED } from '../../cloud/tags.ts';
import { isRestored } from '../../release/rollout.ts';
import { catalogOf } from '../../sizes/node-sizes.ts';
import { isPaused, slotsOf } from '../../spec/spec.ts';
import { MAX_STOP_MS } from '../../tasks/worker/drain/stop-times.ts';
import { countText } from '../../text/format.ts';
import { after, type MonoMs, NEVER, type WallMs } from '../../time.ts';
import { MINUTE_MS } from '../../units.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { isCanary } from '../health/canary-state.ts';
import type { Step } from '../step.ts';
import { isGuarantor } from './probation.ts';
import { blockDisruption } from './safety.ts';

/**
 * After a stop request, the agent has this much time in addition to that of a drain. systemd kills it 10 s later
 * (lib/cluster.ts).
 */
export const STOP_GRACE_MS = 20_000;
/** Both nodes cost money while the successor prepares. After this time, it finishes that while the programs wait. */
export const MAX_PREPARATION_WAIT_MS = 10 * MINUTE_MS;

/** The fields that a wait before a planned drain changes. */
export type WaitFields = 'taskWait' | 'indexWait' | 'blockedDisruption';

/**
 * Returns when the tasks of a draining node must have uploaded their state. It is null if neither a notice nor a stop
 * request sets a deadline, in which case the tasks get {@link MAX_STOP_MS}.
 */
export function taskDeadlineMs({ drain, stopDueMs }: ReadonlyState): WallMs | null {
  if (drain === null || (!drain.hasDeadline && stopDueMs === null)) return null;
  // Both limits are durations from the start of the drain. A stop request without a time limit uses the drain's plan.
  const stopRequestLimitMs = (stopDueMs ?? NEVER) - STOP_GRACE_MS - drain.startedMs;
  const planLimitMs = drain.hasDeadline || stopRequestLimitMs === NEVER ? drain.plan.stoppedBy : NEVER;
  return after(drain.drainSteps.detectedMs, Math.round(Math.min(stopRequestLimitMs, planLimitMs)));
}

/** The task worker's stop timeout. Unlike that of a program, it includes the time for the uploads. */
export function taskStopTimeoutMs(state: ReadonlyState, step: Step): number {
  const deadlineMs = taskDeadlineMs(state);
  return deadlineMs === null ? MAX_STOP_MS : Math.max(0, deadlineMs - step.wallMs);
}

/**
 * True if the node's tasks allow a voluntary drain to start. Tasks that cannot move (tasks/queue/nodes/movable.ts) could lose
 * their work, so the drain waits for them for up to `policy.taskWaitMs`. The node is cordoned in the meantime, because
 * new tasks would prolong the wait.
 */
export function areTasksMovable(
  state: Writable<'taskWait' | 'blockedDisruption'>,
  type: 'replace' | 'scale-in',
  step: Step,
): boolean {
  const { immovableTasks, spec } = state;
  // A paused scale-in is blocked by the safety check, so the node need not be cordoned for it.
  if (immovableTasks === 0 || (type === 'scale-in' && isPaused(spec.policy, step.wallMs))) return true;
  const sinceMs = state.taskWait?.sinceMs ?? step.nowMs;
  state.taskWait = { sinceMs, stepNumber: state.stepNumber };
  if (!step.scheduleIfFuture(after(sinceMs, spec.policy.taskWaitMs))) return true;
  const reason = `${CORDONED}, and waits for ${countText(immovableTasks, 'task')} that could lose work.`;
  return blockDisruption(state, type, 'tasks', reason, step);
}

/**
 * True if a planned drain need not wait any longer for the successor to fetch the inputs of this node's tasks. The programs
 * keep running during the wait, and the node is cordoned. A sick node and a rollback do not wait, because they are urgent.
 * @param dueMs when the drain would start without this wait
 */
export function isSuccessorPrepared(state: Writable<WaitFields>, dueMs: MonoMs, step: Step): boolean {
  const { unpreparedTasks, spec } = state;
  if (dueMs === NEVER) return true;
  if (state.indexOutage !== null && waitsForIndex(state, step)) return false;
  if (unpreparedTasks === 0 || isMoveUrgent(state)) return true;
  if (!step.scheduleIfFuture(after(dueMs, Math.min(MAX_PREPARATION_WAIT_MS, spec.policy.taskWaitMs)))) return true;
  state.taskWait = { sinceMs: state.taskWait?.sinceMs ?? step.nowMs, stepNumber: state.stepNumber };
  const tasks = countText(unpreparedTasks, 'task');
  const reason = `${CORDONED}, and waits until its replacement has fetched the inputs of ${tasks}.`;
  return blockDisruption(state, 'replace', 'tasks', reason, step);
}

const isMoveUrgent = ({ meta, repair, update, spec, release }: ReadonlyState): boolean =>
  meta.workload !== 'healthy' || repair.isReplacing || (update !== null && isRestored(spec, release.record));

/**
 * Makes a planned move wait because a successor could not reach a package index, and returns false if it must not wait.
 * The tasks would be stopped here, and could not start there. Earlier waits of the move count toward `policy.taskWaitMs`.
 */
export function waitsForIndex(state: Writable<WaitFields>, step: Step): boolean {
  const { indexWait, taskWait, stepNumber, spec } = state;
  if (isMoveUrgent(state)) return false;
  const sinceMs = indexWait?.sinceMs ?? taskWait?.sinceMs ?? step.nowMs;
  if (!step.scheduleIfFuture(after(sinceMs, spec.policy.taskWaitMs))) {
    // The wait for other tasks can have ended before, and a later replacement must not start a new one.
    state.indexWait ??= { sinceMs, stepNumber: 0 };
    return false;
  }
  state.indexWait = { ...indexWait, sinceMs, stepNumber };
  state.taskWait = { sinceMs: taskWait?.sinceMs ?? step.nowMs, stepNumber };
  const reason = `${CORDONED}, and waits because its replacement cannot reach the package index.`;
  return !blockDisruption(state, 'replace', 'tasks', reason, step);
}

/**
 * True while the node must not claim new tasks, because it waits for its current ones, its replacement, or a probation before
 * it drains, because it is a canary that may leave again, or because the sizer has given up its slot.
 */
export function isCordoned(state: ReadonlyState): boolean {
  const { spec, identity, scaling } = state;
  const { slot } = identity.slotLaunch;
  // The sizer may have given a slot's vCPUs to others while its node was booting, so only the size record opens a node.
  const isRemoved = catalogOf(spec)?.isMixed === true && (scaling.syncedMs === null || !slotsOf(spec).has(slot));
  const isLeavingSoon =
    isWaitingForTasks(state) || state.postponement !== null || isCanary(state) || isGuarantor(state);
  return isLeavingSoon || isRemoved || spec.closedSlots?.includes(slot) === true;
}

export const isWaitingForTasks = ({ taskWait, stepNumber }: ReadonlyState): boolean =>
  taskWait?.stepNumber === stepNumber;

/** Ends the wait if the node no longer wants to drain, for example because the cluster has grown again. */
export function reconcileTaskWait(state: Writable<'taskWait'>): void {
  if (!isWaitingForTasks(state)) state.taskWait = null;
}
