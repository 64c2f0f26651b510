/** Warns that tasks were paused for an outage of S3, which can change their results without a failure. */
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { PAUSE_EFFECT } from '@synkti/core/stored/tasks/pauses';
import { several, showSpan } from '@synkti/core/text/format';
import { SECOND_MS } from '@synkti/core/units';
import { withReportedUsage } from './reported-usage.ts';

/**
 * Returns the warning, or nothing if no task was paused. Earlier executions and runs count too, because their checkpoints
 * carry their results along.
 * @param tasks with their reported usage
 */
export function pauseWarnings(tasks: readonly TaskView[]): string[] {
  const totals = new Map<string, number>();
  for (const { id, lease } of tasks) {
    for (const { pausedMs = 0 } of lease?.attempts ?? []) {
      if (pausedMs > 0) totals.set(id, (totals.get(id) ?? 0) + pausedMs);
    }
  }
  if (totals.size === 0) return [];
  const longestMs = [...totals.values()].reduce((longest, ms) => Math.max(longest, ms));
  const span = showSpan(Math.ceil(longestMs / SECOND_MS) * SECOND_MS);
  const paused = totals.size === 1 ? `was paused for ${span}` : `were paused for up to ${span}`;
  return [`${several([...totals.keys()], 3)} ${paused} in an outage of S3. ${PAUSE_EFFECT}`];
}

/** The same for tasks whose leases may lack that figure. A failed read must not change the outcome of a command. */
export const readPauseWarnings = async (store: QueueStore, tasks: readonly TaskView[]): Promise<string[]> =>
  pauseWarnings(await withReportedUsage(store, tasks).catch(() => tasks));
