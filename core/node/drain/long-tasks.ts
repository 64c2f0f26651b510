/**
 * Avoids paying for two nodes while one of them waits for tasks that cannot move (tasks/queue/nodes/movable.ts). This node tells
 * others about long ones, so that no optional replacement starts (launches/voluntary.ts). An update or
 * an operator cannot wait like that, so their replacement starts, and leaves if it stays idle (postponed-replacement.ts).
 *
 * Nobody knows how long a task will take. A task counts as long, unless both it and the last task that ended have run
 * for less than the boot timeout. Otherwise a node with a series of short tasks would look busy for hours.
 */
import { tasksTag } from '../../cloud/tags.ts';
import { runsOnlyTasks } from '../../spec/spec.ts';
import { after, type Context, type WallMs } from '../../time.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import type { Step } from '../step.ts';

/** After this many nodes of a slot in a row have failed to start, a further one would probably fail too. */
const FUTILE_STARTS = 2;

/** True if this node's service does not start, like those before it. Its tasks then ask the reconciler to spare it. */
export const isInLaunchLoop = ({ failedStartsBefore }: ReadonlyState): boolean => failedStartsBefore >= FUTILE_STARTS;

/** @param keys the running tasks that cannot move */
export function trackImmovableTasks(
  state: Writable<'longTasks'>,
  keys: readonly string[],
  { nowMs, wallMs }: Context,
): void {
  const { longTasks, spec } = state;
  const ended = [...longTasks.starts].filter(([key]) => !keys.includes(key));
  if (ended.length > 0)
    longTasks.wasLastShort = ended.every(([, start]) => nowMs - start.nowMs < spec.policy.bootTimeoutMs);
  for (const [key] of ended) longTasks.starts.delete(key);
  for (const key of keys) if (!longTasks.starts.has(key)) longTasks.starts.set(key, { nowMs, wallMs });
}

/** Returns when the oldest of the long tasks started, or null if there is none. */
export function longTasksSinceMs({ longTasks, spec }: ReadonlyState, step: Step): WallMs | null {
  const [oldest] = longTasks.starts.values();
  if (oldest === undefined) return null;
  const isShort = longTasks.wasLastShort && step.scheduleIfFuture(after(oldest.nowMs, spec.policy.bootTimeoutMs));
  return isShort ? null : oldest.wallMs;
}

/** AWS Config charges for each change of a tag, so a node that no function would replace early reports nothing. */
export function longTasksTag(state: ReadonlyState, step: Step): string {
  const { spec, identity } = state;
  const sinceMs = longTasksSinceMs(state, step);
  if (sinceMs === null && state.onDemand.wish === null) return '';
  const hasReason =
    spec.launch.maxNodeAgeMs !== undefined || spec.policy.rebalance === 'replace' || !runsOnlyTasks(spec);
  const isReported = hasReason || isInLaunchLoop(state) || identity.lifecycle === 'on-demand';
  return tasksTag(isReported ? sinceMs : null, state.onDemand.wish);
}
