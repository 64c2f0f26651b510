/**
 * Archives finished tasks, many per request where possible. Each task passes through these stages in order:
 *
 *     failed         Write the task's own record, if it has failed.
 *     journal        Write its record to a journal.
 *     open           Wait until its gate, if any, has forgotten it (gates.ts).
 *                    Delete its open object, or remove it from its array part. From here on, it can never run again.
 *     checkpoints    Wait for `leaseRetentionMs` (claim.ts explains why), and delete the checkpoints that nobody needs.
 *     lease          Delete its lease.
 *
 * The lease goes last, because it lets other nodes find the remaining objects if this node fails halfway. Every stage
 * is idempotent. Two nodes can archive the same task, so readers of the journals use a task's last record.
 */

import type { CloudError } from '../../../cloud/calls.ts';
import type { StoreCall, StoredObject, StoreListing, StoreOutcome } from '../../../cloud/store-calls.ts';
import { invariant, mustExist } from '../../../invariant.ts';
import { after, type MonoMs } from '../../../time.ts';
import { readGatesOf } from '../../gates/advance.ts';
import { listingsInGate } from '../../gates/decide.ts';
import { specAt } from '../../gates/gate.ts';
import { recordLine, withoutMembers } from '../../queue/arrays/arrays.ts';
import {
  CHECKPOINTS,
  checkpointPrefix,
  failedKey,
  journalKey,
  leaseKey,
  openKey,
  parseArrayKey,
} from '../../queue/keys.ts';
import { keepsCheckpoints } from '../../queue/leases.ts';
import { parseLease } from '../../queue/parse.ts';
import type { StoreScript } from '../../queue/store/store-script.ts';
import {
  EXECUTION_VARIABLE,
  type Lease,
  parseTaskKey,
  type Run,
  type TaskRecord,
  type TaskSpec,
  taskKey,
} from '../../queue/task.ts';
import type { ReadonlyState, Writable } from '../access.ts';
import { callStore } from '../requests.ts';
import { runScript } from '../run-script.ts';
import type { ArchiveItem, ArchiveStage } from '../state.ts';
import { log, scheduleIfFuture } from '../step.ts';
import { orphanGraceMs, retryDelayMs } from '../timings.ts';
import { isInGate, noteEnding } from './gates.ts';
import { noteRunTime } from './oversized.ts';
import { isWatcher } from './ranking.ts';

const STAGES: readonly ArchiveStage[] = ['failed', 'journal', 'open', 'checkpoints', 'lease'];
const MAX_BATCH_TASKS = 100;
const MAX_JOURNAL_CHARS = 1_000_000;
/** S3 deletes at most this many keys in one request. */
const MAX_DELETE_KEYS = 1_000;
const MAX_CONCURRENT_ORPHAN_READS = 16;
/** With this many tasks waiting, further ones are skipped. A node that later finds their leases archives them. */
const MAX_WAITING_TASKS = 5_000;

/** The items that one request covers. */
interface Batch {
  readonly stage: ArchiveStage;
  readonly items: readonly ArchiveItem[];
  /** The key of the array part from which the tasks are being removed, if that is what the request does. */
  readonly partKey?: string;
}

/**
 * Queues a finished task for archiving.
 * @param isOnlyInGate true if the task has no open object. Its gate then must not forget it before it is in a journal.
 */
export function archiveTask(state: Writable<'archive' | 'survey'>, record: TaskRecord, isOnlyInGate = false): void {
  const key = taskKey(record.spec);
  if (state.archive.items.length >= MAX_WAITING_TASKS || isQueued(state, key)) return;
  if (!isOnlyInGate) noteEnding(state, record);
  noteRunTime(state, record);
  const stage = record.lease.state === 'failed' ? 'failed' : 'journal';
  state.archive.items.push({
    taskKey: key,
    record,
    isOnlyInGate,
    checkpointPrefixes: obsoleteCheckpoints(record),
    stage,
    dueMs: stage === 'failed' ? state.nowMs : journalDueMs(state, record),
    inFlight: null,
    failures: 0,
  });
}

/** Queues the removal of an open object that was created again after its task had been archived, and of the new lease. */
export function removeRevivedTask(state: Writable<'archive'>, record: TaskRecord): void {
  const key = taskKey(record.spec);
  const progress = { stage: 'open', dueMs: state.nowMs, inFlight: null, failures: 0 } as const;
  state.archive.items.push({ taskKey: key, record, checkpointPrefixes: [], ...progress });
}

const isQueued = (state: ReadonlyState, key: string): boolean =>
  state.archive.items.some((item) => item.taskKey === key);

/**
 * A task normally waits for others to share its journal, but for at most half a lease, or other nodes would presume its
 * archiver dead. It does not wait if a Step Functions execution needs its result, which only a journal delivers.
 * Neither does a task of a throttled array, or the scaler would count more of its tasks than can run.
 */
const journalDueMs = ({ nowMs, timings, options }: ReadonlyState, record: TaskRecord | null): MonoMs =>
  record !== null && (EXECUTION_VARIABLE in record.spec.environment || record.spec.maxRunning !== undefined)
    ? nowMs
    : after(nowMs, Math.min(timings.flushMs, Math.floor(options.workload.leaseMs / 2)));

/**
 * Returns the key prefixes of the checkpoints to delete. A completed task needs neither its own checkpoints nor those
 * of the run that it resumed. Failed and canceled tasks keep theirs for a retry, until `synkti tasks clean` runs.
 */
function obsoleteCheckpoints({ spec, lease }: TaskRecord): string[] {
  if (lease.state !== 'done') return [];
  // Without a complete output, the checkpoints may hold the only copy of the results.
  if (spec.output !== undefined && (lease.output === undefined || keepsCheckpoints(lease.output))) return [];
  const own = spec.checkpoint === null ? [] : [checkpointPrefix(spec)];
  if (spec.keepsResume === true) return own;
  const resumedKey = spec.resume?.manifest.slice(CHECKPOINTS.length).split('/')[0];
  return resumedKey === undefined || resumedKey === taskKey(spec) ? own : [...own, `${CHECKPOINTS}${resumedKey}/`];
}

/**
 * Cleans up leases that polls have found without an open task for a long time. Such an orphan is left when an archiver
 * fails halfway, or when a claim arrives after the archiving. Either way, the task is already in a journal. Only
 * a blocked task that was canceled may still need its record.
 */
export function reconcileOrphans(state: Writable<'archive' | 'queue' | 'survey'>): void {
  const { queue, timings } = state;
  if (queue.orphans.size === 0 || !isWatcher(state)) return;
  let reads = [...state.requests.values()].filter(({ purpose }) => purpose.kind === 'orphan').length;
  for (const [key, { firstSeenMs, lastSeenMs }] of queue.orphans) {
    if (lastSeenMs - firstSeenMs < orphanGraceMs(timings)) continue;
    if (reads++ >= MAX_CONCURRENT_ORPHAN_READS) return;
    queue.orphans.delete(key);
    if (isQueued(state, key)) continue;
    callStore(state, { kind: 'orphan' }, { op: 'get', key: leaseKey(parseTaskKey(key)) }, (outcome) => {
      // After a failed read, a later scan finds the orphan again.
      if (outcome.ok && outcome.value !== null && !state.tasks.has(key)) archiveOrphan(state, key, outcome.value);
    });
  }
}

function archiveOrphan(state: Writable<'archive' | 'survey'>, key: string, found: StoredObject): void {
  const parsed = parseLease(found.body);
  const lease = parsed.ok ? parsed.value : null;
  log(state, 'info', 'lease-orphaned', { task: key, state: lease?.state ?? null });
  if (lease?.state !== 'canceled') {
    removeOrphan(state, key, lease);
    return;
  }
  // The client writes the lease of a blocked task long before its record, and may have been stopped in between.
  const onEnd = (spec: TaskSpec | 'none' | null): void => {
    // After a failed read, a later scan finds the orphan again.
    if (spec === null || isQueued(state, key)) return;
    if (spec === 'none') removeOrphan(state, key, lease);
    else archiveTask(state, { spec, lease }, true);
  };
  runScript(state, specInGates(parseTaskKey(key)), onEnd, 'orphan');
}

/** Returns null if a request failed. */
function* specInGates({ id, run }: Run): StoreScript<TaskSpec | 'none' | null> {
  const gates = yield* readGatesOf(id);
  for (const { key, gate } of gates ?? []) {
    const place = listingsInGate(gate, id).find(({ batch }) => batch.task.run === run);
    if (place !== undefined) return specAt(key, place.batch, place.index);
  }
  return gates === null ? null : 'none';
}

function removeOrphan(state: Writable<'archive'>, key: string, lease: Lease | null): void {
  const areCheckpointsObsolete = lease?.state === 'done' && !keepsCheckpoints(lease.output);
  state.archive.items.push({
    taskKey: key,
    record: null,
    checkpointPrefixes: areCheckpointsObsolete ? [checkpointPrefix(parseTaskKey(key))] : [],
    stage: areCheckpointsObsolete ? 'checkpoints' : 'lease',
    dueMs: state.nowMs,
    inFlight: null,
    failures: 0,
  });
}

/**
 * Counts the finished tasks that are still in the queue or unknown to the gates. A drain waits only for these, because
 * the later stages only delete leftovers, which another node finds by the orphaned lease.
 */
export const countUnarchived = (state: ReadonlyState): number =>
  state.archive.items.filter(({ stage }) => stage !== 'checkpoints' && stage !== 'lease').length +
  state.gateUpdates.endings.size;

/** Sends the requests that are due. Each stage has at most one request in flight. */
export function reconcileArchive(state: Writable<'archive'>): void {
  for (const stage of STAGES) {
    if (hasRequestInFlight(state, stage)) continue;
    const waiting = waitingItems(state, stage);
    const isDue = waiting.some((item) => !scheduleIfFuture(state, sendByMs(state, item)));
    const isBatchFull = waiting.length >= MAX_BATCH_TASKS;
    // A draining node has no time to wait for a fuller journal, but it still backs off after a failure.
    const isUrgent = state.drain !== null && stage === 'journal' && waiting.some((item) => item.failures === 0);
    if (isDue || isBatchFull || isUrgent) sendNextBatch(state, stage, waiting);
  }
}

/** A lease waits a little longer than it must, in the hope of sharing a request with the next open objects. */
const sendByMs = (state: ReadonlyState, item: ArchiveItem): MonoMs =>
  item.stage === 'lease' && item.record !== null ? after(item.dueMs, 2 * state.timings.flushMs) : item.dueMs;

/**
 * While its gate still lists a task, a late release could create the open object again. The lease must outlast that
 * listing, or the task would run a second time: see claim.ts.
 */
const waitingItems = (state: Writable<'archive'>, stage: ArchiveStage): ArchiveItem[] =>
  state.archive.items.filter(
    (item) =>
      item.stage === stage &&
      item.inFlight === null &&
      !((stage === 'open' || stage === 'lease') && isInGate(state, item.taskKey)),
  );

const hasRequestInFlight = (state: ReadonlyState, stage: ArchiveStage): boolean =>
  state.archive.items.some((item) => item.inFlight === stage);

function sendNextBatch(state: Writable<'archive'>, stage: ArchiveStage, waiting: readonly ArchiveItem[]): void {
  const selected = selectItems(state, stage, waiting);
  const [first] = selected;
  // Enough items for a full batch can be waiting although none is due yet.
  if (first === undefined) return;
  // One request can either change a single array part or handle tasks that have their own objects.
  const partKey = partToUpdate(first);
  const items = selected.filter((item) => partToUpdate(item) === partKey);
  if (partKey !== undefined) {
    sendBatch(state, { stage, items, partKey }, { op: 'get', key: partKey });
    return;
  }
  switch (stage) {
    case 'failed':
      sendBatch(
        state,
        { stage, items },
        { op: 'put', key: failedKey(parseTaskKey(first.taskKey)), body: journalLine(first) },
      );
      return;
    case 'journal':
      writeJournal(state, items);
      return;
    case 'checkpoints': {
      const [prefix] = first.checkpointPrefixes;
      if (prefix === undefined) throw new Error('A task without checkpoints has none to delete.');
      sendBatch(state, { stage, items }, { op: 'list', prefix, after: null });
      return;
    }
    case 'open':
    case 'lease': {
      const deleted = items.slice(0, MAX_DELETE_KEYS);
      sendBatch(state, { stage, items: deleted }, { op: 'delete', keys: deleted.map(keyToDelete) });
      return;
    }
  }
}

function selectItems(state: Writable<'archive'>, stage: ArchiveStage, waiting: readonly ArchiveItem[]): ArchiveItem[] {
  const isDue = (item: ArchiveItem): boolean => item.dueMs <= state.nowMs;
  const limit = stage === 'failed' || stage === 'checkpoints' ? 1 : MAX_BATCH_TASKS;
  // Once a journal is written anyway, it also takes the tasks that could have waited longer.
  const items = (stage === 'journal' ? waiting : waiting.filter(isDue)).slice(0, limit);
  // Leases that are due can be deleted in the same request as open objects.
  if (stage === 'open' && !hasRequestInFlight(state, 'lease'))
    items.push(...waitingItems(state, 'lease').filter(isDue));
  return items;
}

const keyToDelete = (item: ArchiveItem): string =>
  item.stage === 'open' && item.record !== null ? openKey(item.record.spec) : leaseKey(parseTaskKey(item.taskKey));

const partToUpdate = (item: ArchiveItem): string | undefined =>
  item.stage === 'open' ? parseArrayKey(keyToDelete(item))?.key : undefined;

const journalLine = ({ record }: ArchiveItem): string =>
  mustExist(record, 'An orphan skips the stages that write a record.') ? recordLine(record) : '';

/** Writes as many of the items as fit into one journal, but at least one. */
function writeJournal(state: Writable<'archive'>, items: readonly ArchiveItem[]): void {
  const lines: string[] = [];
  let length = 0;
  for (const line of items.map(journalLine)) {
    if (lines.length > 0 && length + line.length > MAX_JOURNAL_CHARS) break;
    lines.push(line);
    length += line.length;
  }
  const writer = `${state.options.identity.id}-${state.noncePrefix}`;
  const key = journalKey(state.wallMs, writer, state.archive.nextJournal++);
  const batch: Batch = { stage: 'journal', items: items.slice(0, lines.length) };
  sendBatch(state, batch, { op: 'put', key, body: `${lines.join('\n')}\n` });
}

function sendBatch(state: Writable<'archive'>, batch: Batch, call: StoreCall): void {
  for (const item of batch.items) {
    invariant(item.inFlight === null, 'An archive item is in at most one request at a time.');
    item.inFlight = batch.stage;
  }
  callStore(state, { kind: 'archive' }, call, (outcome) => handleBatchResponse(state, batch, outcome));
}

function handleBatchResponse(state: Writable<'archive'>, batch: Batch, outcome: StoreOutcome): void {
  const { items, partKey } = batch;
  for (const item of items) item.inFlight = null;
  if (!outcome.ok) {
    handleBatchError(state, batch, outcome.error);
    return;
  }
  // Removing tasks from an array part takes two requests: a read, and then a write of what remains.
  if (partKey !== undefined && outcome.value !== null && 'body' in outcome.value) {
    const update = partUpdate(partKey, items, outcome.value);
    if (update !== null) {
      sendBatch(state, batch, update);
      return;
    }
  }
  const archived = new Set(items.filter(({ stage }) => stage === 'lease'));
  for (const item of items) advanceItem(state, item, outcome.value);
  if (archived.size > 0) state.archive.items = state.archive.items.filter((item) => !archived.has(item));
}

function handleBatchError(
  state: Writable<'archive'>,
  { stage, items, partKey }: Batch,
  { kind, code }: CloudError,
): void {
  // Conflicts on an array part are routine, because many nodes remove their tasks from it.
  const isExpected = partKey !== undefined && kind === 'conflict';
  const isFirstFailure = items.every(({ failures }) => failures === 0);
  if (!isExpected && isFirstFailure) log(state, 'warn', 'archive-failed', { stage, kind, code });
  for (const item of items) item.dueMs = after(state.nowMs, retryDelayMs(state.timings, item.failures++));
}

/**
 * Returns the request that removes the tasks from their array part, or null if they are no longer in it. The write is
 * conditional, because another node may be changing the part at the same time.
 */
function partUpdate(partKey: string, items: readonly ArchiveItem[], found: StoredObject): StoreCall | null {
  const body = withoutMembers(found.body, new Set(items.map((item) => parseTaskKey(item.taskKey).id)));
  if (body === found.body) return null;
  return body === null ? { op: 'delete', keys: [partKey] } : { op: 'put', key: partKey, body, etag: found.etag };
}

/** Moves an item on after the request for its current stage has succeeded. */
function advanceItem(state: Writable<'archive'>, item: ArchiveItem, response: unknown): void {
  item.failures = 0;
  item.dueMs = state.nowMs;
  switch (item.stage) {
    case 'failed':
      item.stage = 'journal';
      item.dueMs = journalDueMs(state, item.record);
      return;
    case 'journal':
      if (item.isOnlyInGate === true && item.record !== null) noteEnding(state, item.record);
      item.stage = 'open';
      return;
    case 'open':
      item.stage = item.checkpointPrefixes.length > 0 ? 'checkpoints' : 'lease';
      item.dueMs = after(state.nowMs, state.timings.leaseRetentionMs);
      return;
    case 'checkpoints':
      // This stage alternates between listing and deleting. A deletion has no result, and the next listing is due now.
      if (response != null) deleteListedCheckpoints(state, item, response as StoreListing);
      return;
    case 'lease':
      return;
  }
}

/** Deletes one page of checkpoint objects. An empty page means that the current prefix is finished. */
function deleteListedCheckpoints(state: Writable<'archive'>, item: ArchiveItem, page: StoreListing): void {
  if (page.entries.length > 0) {
    const keys = page.entries.map(({ key }) => key);
    sendBatch(state, { stage: 'checkpoints', items: [item] }, { op: 'delete', keys });
    return;
  }
  item.checkpointPrefixes.shift();
  if (item.checkpointPrefixes.length === 0) item.stage = 'lease';
}
