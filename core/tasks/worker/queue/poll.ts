/**
 * Polls the bucket to refresh this node's view of the queue. A poll has three stages:
 *
 *     open      List the open tasks. Their keys sort in queue order.
 *     parts     Read the first parts of task arrays, if they have changed. One part stands for many tasks.
 *     leases    List the leases. This is skipped if no task is open, except in the occasional scan for orphaned leases.
 *
 * When the poll is finished, assign.ts decides which tasks this node may claim. If there are none, the node polls again
 * at growing intervals, which also lets it steal tasks that other nodes have not claimed in time. In a large queue,
 * most polls look only at the new tasks: see partial-poll.ts.
 */

import type { CloudError } from '../../../cloud/calls.ts';
import type { StoreListing, StoreOutcome } from '../../../cloud/store-calls.ts';
import { invariant } from '../../../invariant.ts';
import { randomBetween } from '../../../rng.ts';
import { after, earliest, type MonoMs, NEVER } from '../../../time.ts';
import { coversTask, expandOpenKey, mostMembers, parseArrayPart } from '../../queue/arrays/arrays.ts';
import { type ArrayEntry, LEASES, OPEN, parseArrayKey, parseLeaseKey, parseOpenKey } from '../../queue/keys.ts';
import { isApparentlyFree } from '../../queue/leases.ts';
import { taskKey } from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { callStore, hasPendingRequest } from '../requests.ts';
import { acceptsTasks, freeResources, looksAtQueue } from '../resources.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { orphanGraceMs, retryDelayMs, S3_CLOCK_RESOLUTION_MS } from '../timings.ts';
import { assignTasks } from './assign.ts';
import { nextFollowUpPollMs } from './follow-up.ts';
import { claimStatus, leaseAgeMs, replaceLeases, withoutDuplicates } from './observed.ts';
import {
  allowPartialPolls,
  cursorAfter,
  explainsAnnouncements,
  isNews,
  leasePrefixes,
  newsToFind,
  requireFullPoll,
} from './partial-poll.ts';
import { KEYS_PER_PAGE, type ListedPart, type ObservedLease, type QueuePoll, type QueueView } from './queue-state.ts';
import { isWatcher } from './ranking.ts';

/** The maximum number of pages in one listing of the open tasks or of the leases. */
const MAX_PAGES = 100;
const MAX_CONCURRENT_PART_READS = 8;
/** These two limits bound the memory that a node spends on array parts and on the tasks in them. */
const MAX_PARTS = 2_000;
const MAX_ARRAY_MEMBERS = 50_000;
/** A poll is abandoned after this many failed requests. */
const MAX_FAILURES = 5;
/** The time between two scans for orphaned leases, as a multiple of `pollMs`. */
const POLLS_PER_ORPHAN_SCAN = 20;
/** Holders renew after a third of the duration, so a lease that is older than this share will probably expire. */
const OVERDUE_SHARE = 0.7;

/** Continues the poll in progress, or starts a new one if it is due. */
export function reconcilePoll(state: Writable<'archive' | 'gossip' | 'queue'>): void {
  const { queue } = state;
  if (queue.poll !== null) {
    continuePoll(state, queue.poll);
    // If that finished the poll, the code below must still schedule the wake-up for the next one.
    if (queue.poll !== null) return;
  }
  if (shouldPoll(state) && (queue.isOutdated || !scheduleIfFuture(state, queue.nextPollMs))) startPoll(state);
}

/** Brings the next poll forward to about `delayMs` from now. The jitter spreads out nodes that got the same event. */
export function pollSoon(state: Writable<'queue'>, delayMs: number): void {
  const { queue } = state;
  const jitterMs = randomBetween(state.rng, 0, state.timings.minPollMs);
  queue.nextPollMs = earliest(queue.nextPollMs, after(state.nowMs, Math.round(delayMs + jitterMs)));
  queue.emptyPolls = 0;
}

/**
 * A full or cordoned node has no reason to poll, unless it watches the deadlines of waiting tasks or surveys their needs.
 * Every node polls until that works, at its start and after a failure, because only a listing makes its worker healthy.
 */
function shouldPoll(state: ReadonlyState): boolean {
  if (!acceptsTasks(state)) return false;
  return (
    !state.queue.hasListed || looksAtQueue(state, freeResources(state)) || isWatcher(state) || state.role.surveysDemand
  );
}

function startPoll(state: Writable<'archive' | 'gossip' | 'queue'>): void {
  const { queue } = state;
  const isOrphanScan = queue.nextOrphanScanMs <= state.nowMs && isWatcher(state);
  const news = newsToFind(state);
  if (news === null) queue.nextFullPollMs = NEVER;
  queue.isOutdated = false;
  queue.poll = {
    stage: 'open',
    startedMs: state.nowMs,
    isOrphanScan,
    news,
    listedMs: null,
    prefixes: [OPEN],
    entries: [],
    parts: [],
    leases: new Map(),
    isComplete: false,
    unreadTasks: 0,
    cursor: null,
    pages: 0,
    totalPages: 0,
    failures: 0,
    retryMs: state.nowMs,
  };
  queue.pageLimit = isOrphanScan ? MAX_PAGES : nextPageLimit(state);
  queue.claimsAtPollStart = state.counters.claims;
  requestPage(state, queue.poll);
}

/**
 * Returns how many pages of open tasks to list. It is normally enough to see one page beyond the tasks that the cluster
 * may be running. If that led to no claim, the listed tasks may be backing off or too large, so the limit doubles.
 */
function nextPageLimit({ queue, counters, peers, options }: ReadonlyState): number {
  const maxRunningTasks = (peers.length + 1) * options.workload.maxTasks;
  const normalLimit = 1 + Math.ceil(maxRunningTasks / KEYS_PER_PAGE);
  const hasUnseenTasks = !queue.isComplete || queue.unreadTasks > 0;
  const hasClaimed = counters.claims !== queue.claimsAtPollStart;
  return hasUnseenTasks && !hasClaimed ? Math.min(MAX_PAGES, 2 * Math.max(normalLimit, queue.pageLimit)) : normalLimit;
}

/** Once no request is in flight, retries a failed request or reads the next batch of parts. */
function continuePoll(state: Writable<'archive' | 'gossip' | 'queue'>, poll: QueuePoll): void {
  if (hasPendingRequest(state, ({ kind }) => kind === 'poll') || scheduleIfFuture(state, poll.retryMs)) return;
  if (poll.stage === 'parts') readParts(state, poll);
  else requestPage(state, poll);
}

function requestPage(state: Writable<'archive' | 'gossip' | 'queue'>, poll: QueuePoll): void {
  const [prefix = LEASES] = poll.prefixes;
  callStore(state, { kind: 'poll' }, { op: 'list', prefix, after: poll.cursor }, (page) => handlePage(state, page));
}

function handlePage(state: Writable<'archive' | 'gossip' | 'queue'>, outcome: StoreOutcome<'list'>): void {
  const { queue } = state;
  const { poll } = queue;
  // The poll was abandoned while this request was in flight.
  if (poll === null) return;
  if (!outcome.ok) {
    handlePollError(state, poll, outcome.error);
    return;
  }
  const page = outcome.value;
  poll.failures = 0;
  poll.pages++;
  poll.totalPages++;
  poll.listedMs ??= page.nowMs;
  if (poll.stage === 'open') addOpenTasks(poll, page);
  else addLeases(state, poll, page);

  const lastKey = page.entries.at(-1)?.key ?? null;
  const pageLimit = poll.stage === 'open' ? queue.pageLimit : MAX_PAGES;
  if (page.more && lastKey !== null && poll.pages < pageLimit) {
    poll.cursor = poll.stage === 'open' ? cursorAfter(poll, lastKey) : lastKey;
    requestPage(state, poll);
  } else if (poll.stage === 'open') {
    poll.stage = 'parts';
    readParts(state, poll);
  } else {
    listLeases(state, poll, poll.prefixes.slice(1));
  }
}

/** Starts the listing of the first prefix, or finishes the poll if there is none. */
function listLeases(state: Writable<'archive' | 'gossip' | 'queue'>, poll: QueuePoll, prefixes: string[]): void {
  if (prefixes.length === 0) {
    finishPoll(state, poll);
    return;
  }
  poll.stage = 'leases';
  poll.prefixes = prefixes;
  poll.cursor = null;
  poll.pages = 0;
  requestPage(state, poll);
}

function handlePollError(state: Writable<'queue'>, poll: QueuePoll, error: CloudError): void {
  if (poll.failures === 0) log(state, 'warn', 'poll-failed', { kind: error.kind, code: error.code });
  poll.retryMs = after(state.nowMs, retryDelayMs(state.timings, poll.failures++));
  if (poll.failures < MAX_FAILURES) return;
  state.queue.poll = null;
  state.queue.hasListed = false;
  requireFullPoll(state, 0);
  state.queue.nextPollMs = poll.retryMs;
}

function addOpenTasks(poll: QueuePoll, page: StoreListing): void {
  for (const { key, etag, modifiedMs } of page.entries) {
    const entry = parseOpenKey(key);
    const part = parseArrayKey(key);
    const listed = entry ?? part;
    if (listed !== null && poll.news !== null && !isNews(poll.news, listed, modifiedMs)) continue;
    if (entry !== null) poll.entries.push(entry);
    else if (part !== null) poll.parts.push({ ...part, etag });
  }
  poll.isComplete = !page.more;
}

function addLeases(state: Writable<'queue'>, poll: QueuePoll, page: StoreListing): void {
  for (const { key, etag, bytes, modifiedMs } of page.entries) {
    const run = parseLeaseKey(key);
    if (run === null) continue;
    const ageMs = Math.max(0, page.nowMs - modifiedMs);
    const looksFree = isApparentlyFree(bytes);
    poll.leases.set(taskKey(run), { etag, ageMs, seenMs: state.nowMs, lease: null, looksFree });
  }
}

/** Reads the next batch of array parts that have changed. Once all are up to date, moves on to the leases. */
function readParts(state: Writable<'archive' | 'gossip' | 'queue'>, poll: QueuePoll): void {
  const { queue } = state;
  const wanted = leadingParts(queue, poll.parts);
  const outdated = wanted.filter(({ key, etag }) => queue.parts.get(key)?.etag !== etag);
  for (const { key } of outdated.slice(0, MAX_CONCURRENT_PART_READS)) {
    callStore(state, { kind: 'poll' }, { op: 'get', key }, (part, sentMs) => handlePart(state, key, sentMs, part));
  }
  if (outdated.length > 0) return;

  addArrayMembers(queue, poll, wanted);
  listLeases(state, poll, poll.entries.length === 0 && !poll.isOrphanScan ? [] : leasePrefixes(state, poll));
}

/** Returns enough parts to cover as many tasks as the poll's pages could list if each task had its own object. */
function leadingParts(queue: QueueView, parts: readonly ListedPart[]): ListedPart[] {
  const wantedTasks = Math.min(MAX_ARRAY_MEMBERS, queue.pageLimit * KEYS_PER_PAGE);
  const leading: ListedPart[] = [];
  let tasks = 0;
  for (const part of parts) {
    if (leading.length >= MAX_PARTS || tasks >= wantedTasks) break;
    leading.push(part);
    tasks += countOpenTasks(queue, part);
  }
  return leading;
}

/** Counts the open tasks in a part. If the part has not been read, the range in its key gives an upper bound. */
function countOpenTasks(queue: QueueView, entry: ArrayEntry): number {
  const observed = queue.parts.get(entry.key);
  return observed === undefined ? mostMembers(entry) : (observed.part?.open.length ?? 0);
}

function handlePart(state: Writable<'queue'>, key: string, sentMs: MonoMs, outcome: StoreOutcome<'get'>): void {
  const { poll, parts } = state.queue;
  // Parts are read in parallel, so the failures of other reads may have ended the poll that sent this one.
  if (poll === null) return;
  if (!outcome.ok) {
    handlePollError(state, poll, outcome.error);
    return;
  }
  const index = poll.parts.findIndex((part) => part.key === key);
  const listed = poll.parts[index];
  if (listed === undefined) return;
  if (outcome.value === null) {
    poll.parts.splice(index, 1);
    return;
  }
  const { body, etag } = outcome.value;
  const parsed = parseArrayPart(body);
  const part = parsed.ok && taskKey(parsed.value.task) === taskKey(listed) ? parsed.value : null;
  if (part === null) {
    const problem = parsed.ok ? 'The object belongs to another array.' : parsed.error;
    log(state, 'error', 'task-unreadable', { task: key, problem });
  }
  parts.set(key, { etag, seenMs: sentMs, part });
  // The part may have changed since the listing. With the listing's ETag, it would then look outdated forever.
  poll.parts[index] = { ...listed, etag };
}

/** Merges the tasks in the wanted parts into the poll's entries, and drops all other parts from memory. */
function addArrayMembers(queue: QueueView, poll: QueuePoll, wanted: readonly ListedPart[]): void {
  const wantedKeys = new Set(wanted.map(({ key }) => key));
  queue.parts = new Map([...queue.parts].filter(([key]) => wantedKeys.has(key)));
  poll.unreadTasks = poll.parts.slice(wanted.length).reduce((sum, part) => sum + countOpenTasks(queue, part), 0);
  for (const { key } of wanted) {
    const part = queue.parts.get(key)?.part;
    if (part == null) continue;
    for (const member of expandOpenKey(key, part.open)) poll.entries.push(member);
  }
  poll.entries.sort((a, b) => (a.key < b.key ? -1 : a.key > b.key ? 1 : 0));
}

/** Replaces the view of the queue with the poll's result, and schedules the next poll. */
function finishPoll(state: Writable<'archive' | 'gossip' | 'queue'>, poll: QueuePoll): void {
  const { queue } = state;
  invariant(queue.poll === poll, 'Only the poll in progress updates the view of the queue.');
  queue.poll = null;
  const knownKeys = new Set(queue.entries.map(({ key }) => key));
  queue.entries = withoutDuplicates(poll.entries);
  if (queue.entries.some(({ key }) => !knownKeys.has(key))) queue.lastArrivalMs = state.nowMs;
  queue.lastPollStartMs = poll.startedMs;
  queue.lastPollEndMs = state.nowMs;
  queue.hasListed = true;
  queue.isComplete = poll.isComplete;
  queue.unreadTasks = poll.unreadTasks;
  queue.isPartial = poll.news !== null;
  queue.listedMs = poll.listedMs ?? queue.listedMs;
  if (!queue.isPartial) {
    queue.lastFullPoll = {
      startedMs: poll.startedMs,
      pages: poll.totalPages,
      tasks: queue.entries.length + poll.unreadTasks,
    };
  }
  queue.needsSelection = true;
  queue.claimsLostAtPollEnd = state.counters.claimsLost;
  replaceLeases(queue, poll);
  const openKeys = new Set(queue.entries.map(taskKey));
  for (const key of queue.specs.keys()) if (!openKeys.has(key)) queue.specs.delete(key);

  // Only a complete listing of the queue proves that a lease has no open task.
  if (poll.stage === 'leases' && poll.isComplete && !queue.isPartial) updateOrphans(state, poll, openKeys);
  if (poll.isOrphanScan) scheduleOrphanScan(state);
  state.newestTaskAt = Math.max(state.newestTaskAt, assignTasks(state, poll.startedMs));
  scheduleNextPoll(state, poll);
}

/** Records the leases that have no open task. archive.ts deletes them if later polls confirm this. */
function updateOrphans(state: Writable<'queue'>, poll: QueuePoll, openKeys: ReadonlySet<string>): void {
  const { queue } = state;
  const orphans: QueueView['orphans'] = new Map();
  for (const [key, observed] of poll.leases) {
    const run = parseLeaseKey(`${LEASES}${key}`);
    const isInArray = run !== null && poll.parts.some((part) => coversTask(part, run));
    if (openKeys.has(key) || isInArray || state.tasks.has(key)) continue;
    // A newer lease may belong to a task that was submitted and claimed after the open tasks were listed.
    const predatesPoll = leaseAgeMs(state, observed) > state.nowMs - poll.startedMs + S3_CLOCK_RESOLUTION_MS;
    const firstSeenMs = queue.orphans.get(key)?.firstSeenMs ?? (predatesPoll ? poll.startedMs : null);
    if (firstSeenMs !== null) orphans.set(key, { firstSeenMs, lastSeenMs: poll.startedMs });
  }
  queue.orphans = orphans;
}

/** If there are orphans, the next scan comes just after they are old enough for archive.ts to delete them. */
function scheduleOrphanScan({ queue, timings, nowMs }: Writable<'queue'>): void {
  const delayMs =
    queue.orphans.size > 0 ? orphanGraceMs(timings) + timings.pollMs : POLLS_PER_ORPHAN_SCAN * timings.pollMs;
  queue.nextOrphanScanMs = after(nowMs, delayMs);
}

function scheduleNextPoll(state: Writable<'queue'>, poll: QueuePoll): void {
  const { queue, timings } = state;
  const jitter = randomBetween(state.rng, 1, 1.1);
  // The longest interval grows with the number of pages, which keeps the cost of an idle node constant.
  const maxIntervalMs = timings.pollMs * queue.lastFullPoll.pages;
  const claimableMs = after(nextClaimableMs(state), timings.minPollMs);
  if (poll.news === null) {
    allowPartialPolls(state, earliest(after(state.nowMs, Math.round(maxIntervalMs * jitter)), claimableMs));
  } else if (!explainsAnnouncements(poll.news, poll.entries)) {
    requireFullPoll(state, 0);
    queue.nextPollMs = state.nowMs;
    return;
  }
  if (queue.candidates.length > 0) {
    queue.emptyPolls = 0;
    queue.nextPollMs = after(state.nowMs, timings.maxQueueAgeMs);
    return;
  }
  queue.nextPollMs = nextFollowUpPollMs(state);
  if (queue.nextPollMs !== NEVER) return;
  // New tasks in the lines of other nodes may have to be stolen soon.
  if (queue.waiting.size > 0 && queue.lastArrivalMs === state.nowMs) queue.emptyPolls = 0;
  const backoffMs = timings.minPollMs * 2 ** Math.min(queue.emptyPolls, 20);
  queue.emptyPolls++;
  // With nothing left to steal, another partial poll is useless until a peer announces a task.
  const isQuiet = queue.isPartial && queue.waiting.size === 0 && queue.announced.length === 0;
  const dueMs = isQuiet ? NEVER : after(state.nowMs, Math.round(Math.min(maxIntervalMs, backoffMs) * jitter));
  queue.nextPollMs = earliest(earliest(dueMs, claimableMs), queue.isPartial ? queue.nextFullPollMs : NEVER);
}

/** Returns when the first overdue lease expires or the first backoff ends, or {@link NEVER} if there is neither. */
function nextClaimableMs(state: ReadonlyState): MonoMs {
  const { queue } = state;
  let nextMs = NEVER;
  for (const entry of queue.entries) {
    const key = taskKey(entry);
    const observed = queue.leases.get(key);
    if (observed === undefined || state.tasks.has(key) || !isOverdueOrFree(state, observed)) continue;
    const status = claimStatus(state, key);
    if (status.type === 'unavailable') nextMs = earliest(nextMs, status.untilMs);
  }
  return nextMs;
}

const isOverdueOrFree = (state: ReadonlyState, { ageMs, lease }: ObservedLease): boolean =>
  ageMs > OVERDUE_SHARE * state.options.workload.leaseMs || (lease !== 'invalid' && lease?.state === 'free');
