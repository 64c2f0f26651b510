/**
 * Interprets what this node has observed of the tasks in the queue, above all whether it can claim them.
 *
 * The age of a lease is measured on S3's clock, so the clocks of the nodes need not agree. A listing reports S3's time
 * and each object's modification time, and the worker adds the time that has passed locally since the listing arrived.
 * Apart from S3's rounding to seconds, this never overestimates the age. If the holder has renewed the lease since the
 * listing, the ETag has changed, and a claim fails.
 */

import { after, earliest, type MonoMs, monoMs } from '../../../time.ts';
import { arrayMemberSpec } from '../../queue/arrays/arrays.ts';
import type { OpenEntry } from '../../queue/keys.ts';
import { countConsecutiveLosses, MAX_LOST } from '../../queue/leases.ts';
import { runsAlone } from '../../queue/nodes/crashes.ts';
import { type Lease, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { renewalWaitMs } from '../outage/access.ts';
import { couldRun } from '../resources.ts';
import { cpuWaitMs } from '../running/suspend.ts';
import { scheduleIfFuture } from '../step.ts';
import { failureBackoffMs, S3_CLOCK_RESOLUTION_MS } from '../timings.ts';
import { waitingNeed } from './lost-holder.ts';
import type { ObservedLease, ObservedSpec, QueuePoll, QueueView } from './queue-state.ts';

/**
 * - unclaimed: the task has no lease yet.
 * - reclaimable: its lease is free or has expired.
 * - needs-read: its lease may be free or expired, but only its content can tell.
 * - finished: the task is over, but whoever ended it has not archived it in time.
 * - unavailable: another node holds the task, it is backing off after a failure, it waits for a node with another
 *   CPU, or its holder is about to renew it after an outage of S3, at least until `untilMs`.
 * - invalid: its lease cannot be parsed.
 */
type ClaimStatus =
  | { readonly type: 'unclaimed' | 'needs-read' | 'invalid' }
  | { readonly type: 'reclaimable' | 'finished'; readonly observed: ObservedLease; readonly lease: Lease }
  | { readonly type: 'unavailable'; readonly untilMs: MonoMs };

export function claimStatus(state: ReadonlyState, key: string): ClaimStatus {
  const observed = state.queue.leases.get(key);
  if (observed === undefined) return { type: 'unclaimed' };
  const { lease } = observed;
  if (lease === 'invalid') return { type: 'invalid' };
  const ageMs = leaseAgeMs(state, observed);

  if (lease?.state === 'free') {
    // Losses back off too. Otherwise a node that cannot start the task would claim it again at once.
    const backoffMs = failureBackoffMs(state.timings, lease.failures + countConsecutiveLosses(lease));
    const waitMs = Math.max(backoffMs, cpuWaitMs(state, lease.checkpoint)) - ageMs;
    if (waitMs > 0) return { type: 'unavailable', untilMs: after(state.nowMs, waitMs) };
    return { type: 'reclaimable', observed, lease };
  }
  if (lease === null && observed.looksFree === true) return { type: 'needs-read' };

  const otherCpuMs = lease?.state === 'held' ? cpuWaitMs(state, lease.checkpoint) : 0;
  // S3's rounding can add a second to the age. Without this margin, a lease could be taken while it is still valid.
  const maxAgeMs = state.options.workload.leaseMs + S3_CLOCK_RESOLUTION_MS + otherCpuMs;
  if (ageMs <= maxAgeMs) return { type: 'unavailable', untilMs: after(state.nowMs, maxAgeMs - ageMs + 1) };
  if (lease === null) return { type: 'needs-read' };
  const waitMs = renewalWaitMs(state, lease.holder);
  if (waitMs > 0) return { type: 'unavailable', untilMs: after(state.nowMs, waitMs) };
  return { type: lease.state === 'held' ? 'reclaimable' : 'finished', observed, lease };
}

/** Returns the task's lease, or null unless this node has read a valid one. */
export function observedLease({ leases }: ReadonlyState['queue'], key: string): Lease | null {
  const lease = leases.get(key)?.lease ?? null;
  return lease === 'invalid' ? null : lease;
}

export const leaseAgeMs = (state: ReadonlyState, observed: ObservedLease): number =>
  observed.ageMs + (state.nowMs - observed.seenMs);

/** Records a lease that this node has just read or written. A version that no listing has shown counts as brand new. */
export function recordObservedLease(
  state: Writable<'queue'>,
  key: string,
  etag: string,
  lease: ObservedLease['lease'],
): void {
  const { queue } = state;
  const known = queue.leases.get(key);
  queue.leases.set(key, known?.etag === etag ? { ...known, lease } : { etag, lease, ageMs: 0, seenMs: state.nowMs });
  queue.needsSelection = true;
}

/** Removes a task from the view, because it is finished. */
export function forgetQueuedTask(queue: QueueView, key: string): void {
  queue.entries = queue.entries.filter((entry) => taskKey(entry) !== key);
  queue.candidates = queue.candidates.filter(({ entry }) => taskKey(entry) !== key);
  queue.leases.delete(key);
  queue.specs.delete(key);
  queue.waiting.delete(key);
}

/** Returns a task's spec, or undefined if it has yet to be read. An array member's spec comes from its part. */
export function findSpec(queue: ReadonlyState['queue'], entry: OpenEntry): ObservedSpec | undefined {
  const observed = queue.parts.get(entry.key);
  if (observed === undefined) return queue.specs.get(taskKey(entry));
  const { part, seenMs } = observed;
  return { spec: part === null ? null : arrayMemberSpec(part, entry.id, entry.key), seenMs };
}

/**
 * True if the task is known to be for another kind of node. It must not count toward a limit of candidates, or it could
 * hide the tasks behind it. Any node handles a task whose lease needs a read, or that may have to be failed or archived.
 */
export function isForOtherNodes(state: ReadonlyState, entry: OpenEntry): boolean {
  const spec = findSpec(state.queue, entry)?.spec;
  if (spec == null || couldRun(state, spec, waitingNeed(state, spec, observedLease(state.queue, taskKey(entry)))))
    return false;
  const status = claimStatus(state, taskKey(entry));
  const isLost =
    status.type === 'reclaimable' && (countConsecutiveLosses(status.lease) >= MAX_LOST || runsAlone(status.lease));
  return !isLost && status.type !== 'needs-read' && status.type !== 'finished';
}

/** Returns when this node sent the most recent read or listing that showed the task's open object. */
export function lastSeenOpenMs(queue: ReadonlyState['queue'], key: string): MonoMs {
  const readMs = queue.specs.get(key)?.seenMs ?? monoMs(0);
  const listedMs = queue.lastPollStartMs ?? monoMs(0);
  return listedMs > readMs && queue.entries.some((entry) => taskKey(entry) === key) ? listedMs : readMs;
}

/** Two submissions with the same ID and run are the same task, so only the earlier one is kept. */
export function withoutDuplicates(entries: readonly OpenEntry[]): OpenEntry[] {
  const earliest = new Map<string, OpenEntry>();
  for (const entry of entries) {
    const other = earliest.get(taskKey(entry));
    if (other === undefined || entry.submittedMs < other.submittedMs) earliest.set(taskKey(entry), entry);
  }
  return entries.filter((entry) => earliest.get(taskKey(entry)) === entry);
}

/** Makes the worker choose among its candidates again at this time, or earlier. */
export function selectAgainBy(state: Writable<'queue'>, dueMs: MonoMs): void {
  state.queue.nextSelectionMs = earliest(state.queue.nextSelectionMs, dueMs);
  scheduleIfFuture(state, dueMs);
}

/** Replaces the known leases with the listed ones. Content that was read earlier is kept if the ETag is unchanged. */
export function replaceLeases(queue: QueueView, poll: QueuePoll): void {
  for (const [key, known] of queue.leases) {
    const listed = poll.leases.get(key);
    if (listed?.etag === known.etag) poll.leases.set(key, { ...listed, lease: known.lease });
  }
  queue.leases.clear();
  for (const [key, listed] of poll.leases) queue.leases.set(key, listed);
}
