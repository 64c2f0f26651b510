/**
 * Tells the reconciler about long tasks that cannot move. A replacement would run beside this node until they end, so the
 * reconciler starts none that can wait (fallback/voluntary.ts). Nobody knows how long a task will take. It counts as
 * long, unless the last one ended sooner than a node may take to boot, and it has not run that long itself.
 */
import { balancesZones } from '../../slots/pools.js';
import { after, type Context } from '../../time.js';
import { SECOND_MS } from '../../units.js';
import type { ReadonlyState, Writable } from '../access.js';
import type { Step } from '../step.js';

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

/** Returns when the oldest of the long tasks started, in Unix seconds, or '' if there is nothing to report. */
export function longTasksTag({ longTasks, spec, identity }: ReadonlyState, step: Step): string {
  const [oldest] = longTasks.starts.values();
  // AWS Config charges for each change of a tag, so a node that the reconciler would not replace reports nothing.
  const mayBeReplaced =
    identity.lifecycle === 'on-demand' || spec.launch.maxNodeAgeMs !== undefined || balancesZones(spec);
  if (oldest === undefined || !mayBeReplaced) return '';
  const isShort = longTasks.wasLastShort && step.scheduleIfFuture(after(oldest.nowMs, spec.policy.bootTimeoutMs));
  return isShort ? '' : String(Math.floor(oldest.wallMs / SECOND_MS));
}
