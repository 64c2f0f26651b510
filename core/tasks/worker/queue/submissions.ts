/**
 * Lets a node with room notice a submission within seconds. A client rewrites `tasks/submitted` with a new body after each
 * submission. The node reads that object often, and polls the queue when it has changed. A read costs less than a twelfth
 * of a listing.
 *
 * The regular polls continue, because the write can fail.
 */

import type { StoreOutcome } from '../../../cloud/store-calls.ts';
import { after, earliest, type MonoMs, NEVER } from '../../../time.ts';
import { type OpenEntry, SUBMITTED } from '../../queue/keys.ts';
import { taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { callStore } from '../requests.ts';
import { acceptsTasks, freeResources, hasSpareCapacity, isEmptyNode } from '../resources.ts';
import { scheduleIfFuture } from '../step.ts';
import type { SubmissionWatch } from './queue-state.ts';
import { hashNode, rankOf } from './ranking.ts';

/** Gossip rounds the free memory, and nodes of one size differ slightly. A task reserves more than this by default. */
const SAME_MEMORY_MIB = 256;

export const emptySubmissionWatch = (nowMs: MonoMs): SubmissionWatch => ({
  etag: null,
  nextReadMs: nowMs,
  stage: 'none',
  pollMs: nowMs,
});

/** Reads the object when that is due, and asks for the polls that a change calls for. */
export function reconcileSubmissions(state: Writable<'queue'>): void {
  const { queue, submissions } = state;
  // The first poll finds all tasks anyway. A poll in progress may have listed the queue before the submission.
  if (queue.lastPollStartMs === null || !acceptsTasks(state)) return;
  if (queue.poll === null) advanceStage(state, submissions);
  if (submissions.nextReadMs === NEVER || scheduleIfFuture(state, submissions.nextReadMs)) return;
  if (!wantsNewTasks(state)) return;
  submissions.nextReadMs = NEVER;
  callStore(state, { kind: 'read-submitted' }, { op: 'get', key: SUBMITTED }, (outcome, sentMs) =>
    handleRead(state, outcome, sentMs),
  );
}

/** A busy node whose candidates wait for room has no use for further tasks. */
const wantsNewTasks = (state: ReadonlyState): boolean =>
  (state.queue.candidates.length === 0 || isEmptyNode(state)) && hasSpareCapacity(freeResources(state));

function handleRead(
  { submissions, queue, timings }: Writable<'queue'>,
  outcome: StoreOutcome<'get'>,
  sentMs: MonoMs,
): void {
  const etag = outcome.ok ? (outcome.value?.etag ?? null) : submissions.etag;
  const hasChanged = etag !== null && etag !== submissions.etag;
  submissions.etag = etag;
  if (hasChanged) submissions.stage = 'noticed';
  // The pause after a change grows with the cost of a poll, which limits what a stream of submissions costs.
  const intervalMs = timings.submissionReadMs * (hasChanged ? Math.max(1, queue.lastFullPoll.pages) : 1);
  submissions.nextReadMs = after(sentMs, outcome.ok ? intervalMs : timings.pollMs);
}

function advanceStage(state: Writable<'queue'>, submissions: SubmissionWatch): void {
  const { queue, timings, nowMs } = state;
  if (submissions.stage === 'noticed') {
    submissions.stage = 'polled';
    submissions.pollMs = nowMs;
    queue.nextPollMs = earliest(queue.nextPollMs, nowMs);
  } else if (submissions.stage === 'polled') {
    const waiting = queue.entries.filter((entry) => queue.waiting.has(taskKey(entry)));
    submissions.stage = queue.candidates.length === 0 && firstAmongIdle(state, waiting).length > 0 ? 'recheck' : 'none';
    if (submissions.stage === 'none') return;
    queue.nextPollMs = earliest(queue.nextPollMs, after(submissions.pollMs, timings.submissionRecheckMs));
  }
}

/**
 * Returns the new tasks that an idle node takes from the lines of busy nodes. Those nodes have seen the submission too, so
 * a task that is still unclaimed in the second poll has probably found no room there.
 */
export function takeUnclaimedSubmissions(
  state: Writable<'queue'>,
  foreign: readonly { entry: OpenEntry }[],
): OpenEntry[] {
  if (state.submissions.stage !== 'recheck') return [];
  state.submissions.stage = 'none';
  return firstAmongIdle(
    state,
    foreign.map(({ entry }) => entry),
  );
}

/**
 * Returns the tasks for which this node ranks first among the idle nodes. A peer counts as idle if it has about as much
 * free memory. If the tasks do not all fit into this node's slots, the lines spread them better.
 */
function firstAmongIdle(state: ReadonlyState, entries: readonly OpenEntry[]): OpenEntry[] {
  const { identity, capacity, workload } = state.options;
  if (!isEmptyNode(state) || state.role.hasMixedSizes || entries.length > workload.maxTasks) return [];
  const idlePeers = state.peers
    .filter(({ leaving, freeMemoryMiB }) => !leaving && freeMemoryMiB > capacity.memoryMiB - SAME_MEMORY_MIB)
    .map(({ id }) => hashNode(id));
  return entries.filter((entry) => rankOf(taskKey(entry), hashNode(identity.id), idlePeers) === 0);
}
