/**
 * Chooses which of its candidates (assign.ts) this node claims. Among the tasks that fit, it prefers those whose data
 * it has cached, and otherwise follows the queue's order of priority and age.
 *
 * A listing shows only keys, so the worker first reads the specs of the leading candidates. It also reads leases that
 * look free or expired, to learn whether their tasks can run again. If a task is too large for the free resources, the
 * node may hold back resources for it: see starvation.ts.
 */

import type { StoredObject } from '../../../cloud/store-calls.ts';
import { failure, type Result } from '../../../result.ts';
import { after, earliest, type MonoMs, NEVER } from '../../../time.ts';
import { leaseKey, type OpenEntry } from '../../queue/keys.ts';
import { countConsecutiveLosses, MAX_LOST } from '../../queue/leases.ts';
import { isCulprit, isSuspect } from '../../queue/nodes/crashes.ts';
import { requiresOnDemand } from '../../queue/nodes/on-demand.ts';
import { awaitsService } from '../../queue/nodes/unserved.ts';
import { parseLease, parseTaskSpec } from '../../queue/parse.ts';
import { type Lease, type Run, type TaskSpec, taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { callStore } from '../requests.ts';
import {
  acceptsTasks,
  type FreeResources,
  fits,
  freeResources,
  isEmptyNode,
  isOnDemandNode,
  looksAtQueue,
  occupyingTasks,
  subtractTask,
} from '../resources.ts';
import { canSuspend } from '../running/suspend.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { archiveTask } from './archive.ts';
import { awaitsTaskAtRisk, findTasksAtRisk, withTasksAtRisk } from './at-risk.ts';
import { orderBySize } from './by-size.ts';
import { cacheableFolders, cachedDataShare } from './cached-data.ts';
import { claimTask, failUnrecoverableTask, freeSuspect } from './claim.ts';
import { isHolderLost } from './lost-holder.ts';
import { claimStatus, findSpec, forgetQueuedTask, recordObservedLease, selectAgainBy } from './observed.ts';
import { withoutBlockingTasks } from './oversized.ts';
import { KEYS_PER_PAGE, type ObservedLease, type QueueView } from './queue-state.ts';
import { fitsBeside, fitsOnEmptyNode } from './starvation.ts';
import { withLossCauses } from './suspects.ts';

/** If tasks need data, the worker considers this many more of them than it has slots, to find some with cached data. */
const LOOKAHEAD = 4;
const MAX_CONCURRENT_READS = 16;
/** A lost claim costs as much as one page of a listing. After this many, plus one per page of leases, a poll is cheaper. */
const MAX_LOST_CLAIMS = 3;

interface Shortlist {
  readonly tasks: ShortlistedTask[];
  /** True if a spec or lease that could change the list has yet to be read. */
  readonly isWaitingForReads: boolean;
}

interface ShortlistedTask {
  readonly spec: TaskSpec;
  /** The lease that a claim replaces, or null if there is none. */
  readonly lease: Lease | null;
  /** The starving task ahead of this one, for which it must leave resources, or null if there is none. */
  readonly starving: TaskSpec | null;
  /** True if the task's deadline is at risk: see at-risk.ts. */
  readonly isAtRisk: boolean;
}

export function reconcileSelection(
  state: Writable<'archive' | 'gossip' | 'onDemand' | 'queue' | 'survey' | 'tasks'>,
): void {
  const { queue, timings } = state;
  if (!queue.needsSelection && scheduleIfFuture(state, queue.nextSelectionMs)) return;
  queue.needsSelection = false;
  queue.nextSelectionMs = NEVER;
  if (!acceptsTasks(state) || queue.lastPollStartMs === null) return;
  const free = freeResources(state);
  if (!looksAtQueue(state, free)) return;

  if (isViewOutdated(state)) {
    queue.nextPollMs = earliest(queue.nextPollMs, state.nowMs);
    return;
  }
  const soonMs = after(queue.lastPollStartMs, timings.minPollMs);
  addReleasedTasks(state);
  queue.candidates = queue.candidates.filter(({ expiresMs }) => expiresMs > state.nowMs);
  const atRisk = findTasksAtRisk(state);
  if (queue.candidates.length === 0 && atRisk.entries.length + atRisk.unread.length === 0) {
    // A node that has used up its candidates polls again soon. After an empty poll, the backoff applies instead.
    if (queue.emptyPolls === 0) queue.nextPollMs = earliest(queue.nextPollMs, soonMs);
    return;
  }
  for (const entry of atRisk.unread.slice(0, MAX_CONCURRENT_READS)) readSpec(state, entry);
  if (atRisk.unread.length > 0) return;
  const read = (entry: OpenEntry, what: 'spec' | 'lease'): void =>
    (what === 'spec' ? readSpec : readLease)(state, entry);
  if (atRisk.entries.length === 0 && awaitsTaskAtRisk(state, read)) {
    queue.nextPollMs = earliest(queue.nextPollMs, soonMs);
    return;
  }

  const shortlist = buildShortlist(state, free, atRisk.entries);
  // A task that is still being read may be more urgent than those on the list.
  if (!shortlist.isWaitingForReads) claimShortlisted(state, withoutBlockingTasks(state, shortlist.tasks, free), free);
  // The room that the node's own line leaves may be needed for the lines of other nodes.
  if (queue.candidates.length === 0 && [...queue.waiting.keys()].some((key) => !state.tasks.has(key))) {
    queue.nextPollMs = earliest(queue.nextPollMs, soonMs);
  }
}

/** An old view can lack a more urgent task, and lost claims show that other nodes have taken the tasks in it. */
function isViewOutdated({ queue, counters, timings, nowMs }: ReadonlyState): boolean {
  const lostClaims = counters.claimsLost - queue.claimsLostAtPollEnd;
  return (
    after(queue.lastPollEndMs, timings.maxQueueAgeMs) <= nowMs ||
    lostClaims >= MAX_LOST_CLAIMS + queue.leases.size / KEYS_PER_PAGE
  );
}

/**
 * The next step of a pipeline should not wait in the line of a full node. So a node with spare room takes it at once,
 * at the price of some lost claims.
 */
function addReleasedTasks(state: Writable<'queue'>): void {
  const { queue, timings } = state;
  const expiresMs = after(queue.lastPollEndMs, timings.stealWindowMs);
  queue.possiblyReleased = queue.possiblyReleased.filter((entry) => {
    if (expiresMs <= state.nowMs || !queue.waiting.has(taskKey(entry))) return false;
    const observed = findSpec(queue, entry);
    if (observed === undefined) readSpec(state, entry);
    else if (observed.spec?.gate !== undefined && !queue.candidates.some((other) => other.entry === entry)) {
      queue.candidates.push({ entry, expiresMs, isStarving: false });
    }
    return observed === undefined;
  });
}

/**
 * Collects the first candidates that fit, in queue order, and starts the reads that are still needed. On the way, it
 * disposes of candidates that turn out to be finished or unrecoverable.
 */
function buildShortlist(
  state: Writable<'archive' | 'onDemand' | 'queue' | 'survey' | 'tasks'>,
  free: FreeResources,
  atRisk: readonly OpenEntry[],
): Shortlist {
  const { queue } = state;
  // Among mixed sizes, the list must reach the small tasks that fill the gaps beside the large ones.
  const limit = state.role.hasMixedSizes
    ? queue.candidates.length + atRisk.length
    : Math.max(1, free.slots) + (anyTaskNeedsData(queue) ? LOOKAHEAD : 0);
  const tasks: ShortlistedTask[] = [];
  let unread = 0;
  let starving: TaskSpec | null = null;
  const bySize = state.role.hasMixedSizes ? orderBySize(state) : { ordered: [...queue.candidates], unread: [] };
  for (const { entry } of bySize.unread.slice(0, MAX_CONCURRENT_READS)) readSpec(state, entry);
  if (bySize.unread.length > 0) return { tasks, isWaitingForReads: true };
  const urgent = new Set(atRisk);
  for (const { entry, isStarving } of withTasksAtRisk(state, bySize.ordered, atRisk)) {
    if (tasks.length + unread >= limit) break;
    const key = taskKey(entry);
    const status = claimStatus(state, key);
    if (state.tasks.has(key) || status.type === 'invalid') continue;
    if (status.type === 'unavailable') {
      selectAgainBy(state, status.untilMs);
      continue;
    }
    const observed = findSpec(queue, entry);
    if (observed === undefined || status.type === 'needs-read') {
      unread++;
      if (observed === undefined) readSpec(state, entry);
      if (status.type === 'needs-read') readLease(state, entry);
      continue;
    }
    const { spec } = observed;
    if (spec === null) continue;

    if (status.type === 'finished') {
      archiveTask(state, { spec, lease: status.lease });
      forgetQueuedTask(queue, key);
      continue;
    }
    const lease = status.type === 'reclaimable' ? withLossCauses(state, status.observed, status.lease) : null;
    if (status.type === 'reclaimable') {
      if (lease === null) unread++;
      if (lease === null || settleLosses(state, spec, status.observed, lease)) continue;
    }
    if (!isOnDemandNode(state) && requiresOnDemand(spec, lease, isHolderLost(state, lease))) continue;
    if (awaitsService(lease, state.role.unservedLifeMs)) continue;
    if (!canSuspend(state, spec)) {
      log(state, 'debug', 'task-waits', { task: key, reason: 'This node cannot suspend tasks.' });
    } else if (needsOwnNode({ lease }) && !isEmptyNode(state)) {
      // A suspect needs an empty node. Once it is starving, no later task may start here, or the node would never
      // empty.
      if (isStarving && starving === null && free.slots > 0 && fitsOnEmptyNode(state, spec)) break;
    } else if (!fits(spec, free)) {
      if (isStarving && starving === null && fitsOnEmptyNode(state, spec)) starving = spec;
    } else if (starving === null || fitsBeside(spec, free, starving)) {
      tasks.push({ spec, lease, starving, isAtRisk: urgent.has(entry) });
    }
  }
  return { tasks, isWaitingForReads: unread > 0 };
}

/** Fails or frees a lease if the losses of its nodes call for that. Returns false if the task can be claimed as it is. */
function settleLosses(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  spec: TaskSpec,
  observed: ObservedLease,
  lease: Lease,
): boolean {
  if (isCulprit(lease) || countConsecutiveLosses(lease) >= MAX_LOST)
    failUnrecoverableTask(state, spec, observed, lease);
  else if (lease.state === 'held' && isSuspect(lease)) freeSuspect(state, spec, observed, lease);
  else return false;
  return true;
}

const needsOwnNode = ({ lease }: Pick<ShortlistedTask, 'lease'>): boolean => lease !== null && isSuspect(lease);

function anyTaskNeedsData({ specs, parts }: QueueView): boolean {
  const needsData = (spec: Pick<TaskSpec, 'data' | 'workdir'> | null | undefined): boolean =>
    spec != null && cacheableFolders(spec).length > 0;
  return (
    [...specs.values()].some(({ spec }) => needsData(spec)) ||
    [...parts.values()].some(({ part }) => needsData(part?.task))
  );
}

/** Claims as many of the tasks as fit together, starting with those that have the most data in the cache. */
function claimShortlisted(
  state: Writable<'onDemand' | 'queue' | 'tasks'>,
  tasks: ShortlistedTask[],
  initiallyFree: FreeResources,
): void {
  const cachedShare = ({ spec }: ShortlistedTask): number => cachedDataShare(cacheableFolders(spec), state.cachedData);
  // The sort is stable, so tasks with equal shares stay in queue order. Among mixed sizes, the size matters more.
  if (!state.role.hasMixedSizes && !tasks.some(({ isAtRisk }) => isAtRisk))
    tasks.sort((a, b) => cachedShare(b) - cachedShare(a));
  // An empty node is rare, and may have been launched for the suspect, so only a more urgent task comes before that.
  const priority = Math.max(...tasks.map(({ spec }) => spec.priority));
  const comesFirst = (task: ShortlistedTask): number => Number(needsOwnNode(task) && task.spec.priority === priority);
  tasks.sort((a, b) => comesFirst(b) - comesFirst(a));
  let free = initiallyFree;
  for (const { spec, lease, starving } of tasks) {
    const stillFits = starving === null ? fits(spec, free) : fitsBeside(spec, free, starving);
    if (!stillFits || (needsOwnNode({ lease }) && !isEmptyNode(state))) continue;
    const running = occupyingTasks(state).map((task) => task.spec);
    const reason = state.options.admit?.(spec, running) ?? null;
    if (reason !== null) {
      log(state, 'debug', 'task-waits', { task: taskKey(spec), reason });
      selectAgainBy(state, after(state.nowMs, state.timings.pollMs));
      continue;
    }
    claimTask(state, spec, lease);
    if (needsOwnNode({ lease })) return;
    free = subtractTask(free, spec);
  }
}

export function readSpec(state: Writable<'queue'>, entry: OpenEntry): void {
  const key = taskKey(entry);
  readObject(state, 'read-spec', key, entry.key, ({ body }, sentMs) => {
    const spec = checkBelongsTo(key, parseTaskSpec(body));
    if (!spec.ok) log(state, 'error', 'task-unreadable', { task: key, problem: spec.error });
    state.queue.specs.set(key, { spec: spec.ok ? spec.value : null, seenMs: sentMs });
  });
}

export function readLease(state: Writable<'queue'>, entry: OpenEntry): void {
  const key = taskKey(entry);
  readObject(state, 'read-lease', key, leaseKey(entry), ({ body, etag }) => {
    const lease = checkBelongsTo(key, parseLease(body));
    if (!lease.ok) log(state, 'error', 'lease-unreadable', { task: key, problem: lease.error });
    recordObservedLease(state, key, etag, lease.ok ? lease.value : 'invalid');
  });
}

const checkBelongsTo = <T extends Run>(key: string, parsed: Result<T>): Result<T> =>
  parsed.ok && taskKey(parsed.value) !== key ? failure('The object belongs to another task.') : parsed;

/** Reads one of a task's objects, unless that read or too many others are in flight. A later selection asks again. */
function readObject(
  state: Writable<'queue'>,
  kind: 'read-spec' | 'read-lease',
  key: string,
  objectKey: string,
  onFound: (object: StoredObject, sentMs: MonoMs) => void,
): void {
  let reads = 0;
  for (const { purpose } of state.requests.values()) {
    if (purpose.kind === kind && purpose.taskKey === key) return;
    if (purpose.kind === 'read-spec' || purpose.kind === 'read-lease') reads++;
  }
  if (reads >= MAX_CONCURRENT_READS) return;
  callStore(state, { kind, taskKey: key }, { op: 'get', key: objectKey }, (outcome, sentMs) => {
    if (!outcome.ok) {
      selectAgainBy(state, after(state.nowMs, state.timings.retryMs));
      return;
    }
    state.queue.needsSelection = true;
    // If the object is gone, another node has archived the task since the listing.
    if (outcome.value === null) forgetQueuedTask(state.queue, key);
    else onFound(outcome.value, sentMs);
  });
}
