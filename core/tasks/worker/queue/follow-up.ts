/**
 * A program with Python's Executor often submits its next call as soon as it has a result. So a node that has finished a
 * task of calls polls quickly for a moment, and takes the next members of that array without waiting for its turn. An idle
 * node never does this, and neither does one that has other work or a long queue to list.
 */

import { after, earliest, type MonoMs, NEVER } from '../../../time.ts';
import { withoutIndex } from '../../queue/arrays/member-id.ts';
import { CALL_OUTCOMES } from '../../queue/files/task-folders.ts';
import type { OpenEntry } from '../../queue/keys.ts';
import type { TaskSpec } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';

/** A short queue has one page of open tasks, and one of leases. */
const MAX_PAGES = 2;

export function expectFollowUp(state: Writable<'queue'>, finished: TaskSpec): void {
  const { queue } = state;
  // With the option `project`, the folder lies below the root.
  const hasCalls = finished.output?.endsWith(CALL_OUTCOMES) === true;
  if (!hasCalls || queue.candidates.length > 0 || queue.lastFullPoll.pages > MAX_PAGES) return;
  queue.followUp = { array: withoutIndex(finished.id), sinceMs: state.nowMs };
  queue.emptyPolls = 0;
  queue.nextPollMs = earliest(queue.nextPollMs, nextFollowUpPollMs(state));
}

/** Each wait is as long as all earlier ones together, until the ordinary polls are about as frequent. */
export function nextFollowUpPollMs({ queue, timings, nowMs }: ReadonlyState): MonoMs {
  if (queue.followUp === null) return NEVER;
  const waitMs = Math.max(timings.followUpMs, nowMs - queue.followUp.sinceMs);
  return waitMs < timings.minPollMs / 2 ? after(nowMs, waitMs) : NEVER;
}

/** Returns the expected tasks among those of other lines. If they do not all fit, the lines spread them better. */
export function followUpsIn(
  state: ReadonlyState,
  foreign: readonly { entry: OpenEntry }[],
  slots: number,
): OpenEntry[] {
  const { followUp } = state.queue;
  if (followUp === null || state.nowMs - followUp.sinceMs > state.timings.minPollMs || foreign.length > slots)
    return [];
  return foreign.map(({ entry }) => entry).filter(({ id }) => withoutIndex(id) === followUp.array);
}
