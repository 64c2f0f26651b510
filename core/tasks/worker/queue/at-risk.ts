/**
 * Lets a waiting task whose deadline is at risk go first among the tasks of its priority, on whichever node has room next.
 * A new On-Demand node may have been launched for such a task, so it takes that one before any other, and even waits
 * for one that is still on a node that has failed or drains.
 *
 * A listing does not show deadlines. The watcher (ranking.ts) finds them a few at a time, and tells its peers through
 * gossip. Only then, or on a new On-Demand node, does a worker read all waiting tasks before it claims one.
 */

import { MAX_PLANNED_TASKS } from '../../../scaling/demand.ts';
import { sizesHolding } from '../../../sizes/node-sizes.ts';
import { NEVER } from '../../../time.ts';
import { MINUTE_MS } from '../../../units.ts';
import { taskNeed } from '../../need.ts';
import type { OpenEntry } from '../../queue/keys.ts';
import { type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { couldRun, isOnDemandNode } from '../resources.ts';
import { isAtRiskWhileWaiting } from './deadline-policy.ts';
import { findSpec, observedLease } from './observed.ts';
import type { ClaimCandidate } from './queue-state.ts';

/** Without a search, a large queue must not cost a look at each task in each selection. */
const UNSEARCHED_TASKS = 64;

/** Nodes that start together compete for the same task, so a lost claim does not count. */
const isNewOnDemandNode = (state: ReadonlyState): boolean =>
  isOnDemandNode(state) && state.counters.claims - state.counters.claimsLost + state.counters.received <= 0;

/** True if the deadline of a task that this node is about to take is why the node is On-Demand. */
export function isLaunchedFor(state: Writable<'onDemand'>, spec: TaskSpec): boolean {
  const { launchedFor } = state.role;
  if (spec.deadline === null || launchedFor === undefined || !isNewOnDemandNode(state)) return false;
  return launchedFor === 'deadline' || isAtRiskWhileWaiting(state, spec);
}

export interface TasksAtRisk {
  /** They are in the order in which to claim them. */
  readonly entries: readonly OpenEntry[];
  /** The tasks that must be read before the list is complete. */
  readonly unread: readonly OpenEntry[];
}

export function findTasksAtRisk(state: Writable<'onDemand'>): TasksAtRisk {
  const { queue, peers, onDemand, role } = state;
  const isNew = isNewOnDemandNode(state);
  const searches = isNew || onDemand.hasTaskAtRisk || peers.some((peer) => peer.seesTaskAtRisk);
  const found: { readonly entry: OpenEntry; readonly atMs: number; readonly rank: number; readonly sizes: number }[] =
    [];
  const unread: OpenEntry[] = [];
  let waiting = 0;
  for (const entry of searches ? queue.entries : queue.entries.slice(0, UNSEARCHED_TASKS)) {
    if (!queue.waiting.has(taskKey(entry)) || state.tasks.has(taskKey(entry))) continue;
    if (++waiting > MAX_PLANNED_TASKS) break;
    const observed = findSpec(queue, entry);
    if (observed === undefined && searches) unread.push(entry);
    const spec = observed?.spec;
    if (!spec?.deadline) continue;
    // A policy keeps a task On-Demand until it is well ahead, so the successor of its node may be here for it.
    const isAtRisk = (isNew && queue.leases.has(taskKey(entry))) || isAtRiskWhileWaiting(state, spec);
    // A new node has not yet seen the Spot shortage that made the task urgent.
    if (!isAtRisk && !(isNew && role.launchedFor === 'deadline')) continue;
    // A task that fits many sizes must not take the large node of another one.
    const sizes = isNew && role.catalog !== undefined ? sizesHolding(role.catalog, taskNeed(spec)).length : 0;
    found.push({ entry, atMs: spec.deadline.atMs, rank: Number(isAtRisk), sizes });
  }
  found.sort((a, b) => a.sizes - b.sizes || b.rank - a.rank || b.entry.priority - a.entry.priority || a.atMs - b.atMs);
  return { entries: found.map(({ entry }) => entry), unread };
}

/** True if this new node should refuse the task of a draining peer, because it was launched for a deadline that may wait. */
export function keepsRoomForDeadline(state: Writable<'onDemand'>, offered: TaskSpec, senderId: string): boolean {
  const { role, peers, queue, reservations } = state;
  if (role.launchedFor !== 'deadline' || !isNewOnDemandNode(state)) return false;
  if ([{ spec: offered }, ...reservations.values()].some(({ spec }) => spec.deadline !== null)) return false;
  // A peer that stays prepares a planned move, and one that gossip has yet to report may be draining.
  if (peers.some(({ id, leaving }) => id === senderId && !leaving)) return false;
  const { entries, unread } = findTasksAtRisk(state);
  return queue.lastPollStartMs === null || entries.length + unread.length > 0;
}

/** A new node waits for a task until its lease has expired, and for this much longer, which covers an interruption notice. */
const MAX_WAIT_MS = 2 * MINUTE_MS;

/**
 * Tells whether this new On-Demand node should keep its room for a task whose node has failed or drains.
 * @param read reads the object that is missing for the answer
 */
export function awaitsTaskAtRisk(
  state: ReadonlyState,
  read: (entry: OpenEntry, what: 'spec' | 'lease') => void,
): boolean {
  const { queue, peers, losses, options } = state;
  if (!isNewOnDemandNode(state) || state.wallMs - losses.agentStartedMs > options.workload.leaseMs + MAX_WAIT_MS)
    return false;
  const held = queue.entries.filter((entry) => queue.leases.has(taskKey(entry)) && !queue.waiting.has(taskKey(entry)));
  const awaited = held.slice(0, MAX_PLANNED_TASKS).filter((entry) => {
    const spec = findSpec(queue, entry)?.spec;
    if (spec === null || spec?.deadline === null) return false;
    if (spec === undefined || queue.leases.get(taskKey(entry))?.lease === null) {
      read(entry, spec === undefined ? 'spec' : 'lease');
      return true;
    }
    const lease = observedLease(queue, taskKey(entry));
    const isStranded = lease?.state === 'held' && !peers.some(({ id, leaving }) => id === lease.holder && !leaving);
    return isStranded && couldRun(state, spec);
  });
  return awaited.length > 0;
}

/** Puts these tasks before the other candidates of their priority, even if they are in the lines of other nodes. */
export function withTasksAtRisk(
  state: ReadonlyState,
  candidates: readonly ClaimCandidate[],
  entries: readonly OpenEntry[],
): readonly ClaimCandidate[] {
  if (entries.length === 0) return candidates;
  const starving = new Set(candidates.flatMap(({ entry, isStarving }) => (isStarving ? taskKey(entry) : [])));
  const first = entries.map((entry) => ({ entry, expiresMs: NEVER, isStarving: starving.has(taskKey(entry)) }));
  const keys = new Set(entries.map(taskKey));
  const all = [...first, ...candidates.filter(({ entry }) => !keys.has(taskKey(entry)))];
  return isNewOnDemandNode(state) ? all : all.sort((a, b) => b.entry.priority - a.entry.priority);
}
