/**
 * Publishes cluster events to EventBridge. Several functions can notice the same occurrence, and AWS can deliver a
 * message twice, so two markers in S3 keep an event from being sent more than once:
 *
 *     1. Create `events/<id>.claim`. If it exists, another function got there first. Leave the event to that function,
 *        or take over if the claim is so old that the function must have stopped.
 *     2. Send the event.
 *     3. Create `events/<id>`. From now on, nobody sends the event again.
 *
 * Duplicates are still possible if a function stops between steps 2 and 3, or if EventBridge's response is lost. They
 * have the same ID. Of the task events, only `TaskIdle` uses these markers: see {@link publishTaskEvents}.
 */

import type { CloudError, CloudResult } from '../cloud/calls.ts';
import type { ClusterEvent, Journal } from '../cloud/fallback-calls.ts';
import { call, callAll, now, pause, type Script } from '../cloud/script.ts';
import { success } from '../result.ts';
import type { Spec } from '../spec/spec.ts';
import { parseUnsavedReport } from '../tasks/queue/checkpoints/unsaved.ts';
import { ENDED, timeDigits, UNSAVED } from '../tasks/queue/keys.ts';
import { parseRecordLine } from '../tasks/queue/parse.ts';
import { parseIdleReport } from '../tasks/queue/reports/idleness.ts';
import { type MonoMs, type WallMs, wallMs } from '../time.ts';
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '../units.ts';
import { checkpointMissed, taskEnded, taskIdle } from './cluster-events.ts';

type EventOrigin = Pick<Spec, 'bucket' | 'cluster' | 'clusterUid'>;

/** The schema version of an event's detail. Increase it if a field changes its meaning or is removed. */
const DETAIL_VERSION = 1;
/** Nodes have no permission to write under this prefix, so they cannot suppress an event. */
const MARKER_PREFIX = 'events/';
/** This is longer than a function's timeout, so the owner of an older claim has certainly stopped. */
const CLAIM_TIMEOUT_MS = 150 * SECOND_MS;
/** How long to wait for the owner of a claim to publish its event. Without it, each race would fail one function. */
const CLAIM_WAIT_MS = 5 * SECOND_MS;

const CLAIMED_BY_OTHER: CloudError = {
  kind: 'unknown',
  code: 'EventClaimed',
  message: 'Another function sends the event.',
};

/** Tries to publish every event, and returns the last error or null. After an error, the caller must try again. */
export function* publishEvents(events: readonly ClusterEvent[], origin: EventOrigin): Script<CloudError | null> {
  let lastError: CloudError | null = null;
  for (const event of events) lastError = (yield* publishOnce(event, origin)) ?? lastError;
  return lastError;
}

function* publishOnce(event: ClusterEvent, origin: EventOrigin): Script<CloudError | null> {
  const { bucket } = origin;
  const publishedKey = `${MARKER_PREFIX}${event.id}`;
  const claimKey = `${publishedKey}.claim`;
  const claim = yield* call({ op: 'createMarker', bucket, key: claimKey });
  if (!claim.ok) {
    if (claim.error.kind !== 'conflict') return claim.error;
    const published = yield* waitForMarker(bucket, publishedKey);
    if (!published.ok) return published.error;
    if (published.value) return null;
    const claimedAt = yield* call({ op: 'readMarker', bucket, key: claimKey });
    if (!claimedAt.ok) return claimedAt.error;
    const claimAgeMs = (yield* now()).wallMs - (claimedAt.value ?? 0);
    if (claimAgeMs < CLAIM_TIMEOUT_MS) return CLAIMED_BY_OTHER;
  }
  const error = yield* sendEvents([event], origin);
  if (error !== null) return error;
  // An error is ignored here. The event is out, and at worst a later message about the same occurrence repeats it.
  yield* call({ op: 'createMarker', bucket, key: publishedKey });
  return null;
}

/** Returns whether a marker exists, either now or after one short wait. */
function* waitForMarker(bucket: string, key: string): Script<CloudResult<boolean>> {
  for (const waitMs of [0, CLAIM_WAIT_MS]) {
    if (waitMs > 0) yield* pause(waitMs);
    const marker = yield* call({ op: 'readMarker', bucket, key });
    if (marker.ok) return success(true);
    if (marker.error.kind !== 'not-found') return marker;
  }
  return success(false);
}

/** EventBridge accepts no more than this in one call. */
const EVENTS_PER_CALL = 10;

/** Sends events without checking for duplicates. Stops at the first error and returns it, or returns null. */
function* sendEvents(events: readonly ClusterEvent[], { cluster, clusterUid }: EventOrigin): Script<CloudError | null> {
  for (let offset = 0; offset < events.length; offset += EVENTS_PER_CALL) {
    const batch = events.slice(offset, offset + EVENTS_PER_CALL).map(({ name, id, detail }) => ({
      name,
      id,
      detail: { version: DETAIL_VERSION, id: `${clusterUid}/${id}`, cluster, ...detail },
    }));
    const outcome = yield* call({ op: 'publish', events: batch });
    if (!outcome.ok) return outcome.error;
  }
  return null;
}

/** A folder in which nodes write journals. The key of each one starts with the time at which it was written. */
interface Feed {
  readonly prefix: string;
  /** This object contains the cursor: the time, by S3's clock, up to which the journals have been published. */
  readonly cursorKey: string;
  /** Invalid lines are skipped. For ended tasks, `synkti tasks` reports them. */
  readonly eventOf: (line: string) => ClusterEvent | null;
}

const FEEDS: readonly Feed[] = [
  {
    prefix: ENDED,
    cursorKey: 'events/tasks',
    eventOf(line) {
      const record = parseRecordLine(line);
      return record.ok ? taskEnded(record.value) : null;
    },
  },
  {
    prefix: UNSAVED,
    cursorKey: 'events/tasks-unsaved',
    eventOf(line) {
      const report = parseUnsavedReport(line);
      if (report.ok) return checkpointMissed(report.value);
      const idle = parseIdleReport(line);
      return idle.ok ? taskIdle(idle.value) : null;
    },
  },
];

/** Counts the published events for a metric. */
interface Tally {
  failedTasks: number;
}

/** How far back the first run looks, when there is no cursor yet. */
const INITIAL_LOOKBACK_MS = HOUR_MS;
/** A journal's key contains a time from its writer. S3's timestamp for the object can be this much later. */
const MAX_WRITE_DELAY_MS = 15 * MINUTE_MS;
/**
 * Journals younger than this are left for the next run. S3's timestamps have whole seconds, so the cursor must not pass
 * a second in which more journals can still appear.
 */
const MIN_JOURNAL_AGE_MS = 10 * SECOND_MS;
const PAGE_SIZE = 1_000;
const CONCURRENT_READS = 5;
/** Nodes limit a journal to a million characters, so a larger object is not a real journal. */
const MAX_JOURNAL_BYTES = 4_000_000;
/** Submitters can write journals too, so one run has these limits for each feed. The next run continues from there. */
const MAX_PAGES = 100;
const MAX_JOURNALS = 10_000;
const MAX_TEXT = 64 * 1024 * 1024;
/** No record is shorter. Parsing millions of tiny lines would outlast the function in each run. */
const MIN_LINE_LENGTH = 32;

/**
 * Publishes an event for each task that has completed, has failed, has missed a checkpoint, or is idle. Nodes write these
 * to journals (core/tasks/queue/keys.ts). Each run of the reconciler publishes the new journals and then advances a cursor.
 *
 * If the function stops before it writes the cursor, or if two nodes archive the same task, events are repeated with
 * the same ID.
 *
 * Returns the first error, or null. Either way, the next run continues after the last journal that was published.
 */
export function* publishTaskEvents(
  origin: EventOrigin,
  untilMs: MonoMs,
  tally: Tally = { failedTasks: 0 },
): Script<CloudError | null> {
  let firstError: CloudError | null = null;
  for (const feed of FEEDS) {
    const error = yield* publishFeed(feed, origin, untilMs, tally);
    firstError ??= error;
  }
  return firstError;
}

function* publishFeed(feed: Feed, origin: EventOrigin, untilMs: MonoMs, tally: Tally): Script<CloudError | null> {
  const { bucket } = origin;
  const start = yield* now();
  const stored = yield* call({ op: 'readObject', bucket, key: feed.cursorKey, maxBytes: MAX_JOURNAL_BYTES });
  if (!stored.ok) return stored.error;
  const cursorMs = Number(stored.value ?? Number.NaN);
  const sinceMs = wallMs(Number.isSafeInteger(cursorMs) ? cursorMs : start.wallMs - INITIAL_LOOKBACK_MS);
  const listing = yield* findJournals(bucket, feed, sinceMs, wallMs(start.wallMs - MIN_JOURNAL_AGE_MS));
  if (!listing.ok) return listing.error;

  const journals = listing.value;
  let publishedCount = 0;
  let error: CloudError | null = null;
  const read = { length: 0 };
  const count = Math.min(journals.length, MAX_JOURNALS);
  while (publishedCount < count && read.length < MAX_TEXT && error === null && (yield* now()).nowMs < untilMs) {
    const batch = journals.slice(publishedCount, Math.min(count, publishedCount + CONCURRENT_READS));
    error = yield* publishJournals(batch, feed, origin, read, tally);
    if (error === null) publishedCount += batch.length;
  }
  if (publishedCount === 0) return error;

  // The cursor moves to the first unpublished journal, or just past the last journal if all were published.
  const unpublishedMs = journals[publishedCount]?.modifiedMs ?? (journals.at(-1)?.modifiedMs ?? 0) + 1;
  // Nodes never write this much in one second. If the cursor stayed there, no later task would get its event.
  const isFlooded =
    (read.length >= MAX_TEXT || publishedCount >= MAX_JOURNALS) && unpublishedMs === journals[0]?.modifiedMs;
  const nextCursorMs = unpublishedMs + Number(isFlooded);
  const written = yield* call({ op: 'putObject', bucket, key: feed.cursorKey, body: String(nextCursorMs) });
  return error ?? (written.ok ? null : written.error);
}

/**
 * Lists the journals that were written from `sinceMs` until just before `beforeMs`, oldest first. It keeps one more than a
 * run publishes, so that the cursor stops there.
 */
function* findJournals(
  bucket: string,
  { prefix }: Feed,
  sinceMs: WallMs,
  beforeMs: WallMs,
): Script<CloudResult<readonly Journal[]>> {
  const journals: Journal[] = [];
  const isWanted = ({ modifiedMs, bytes }: Journal): boolean =>
    modifiedMs >= sinceMs && modifiedMs < beforeMs && bytes <= MAX_JOURNAL_BYTES;
  let after = `${prefix}${timeDigits(Math.max(0, sinceMs - MAX_WRITE_DELAY_MS))}`;
  for (let pages = 0, hasMore = true; hasMore && pages < MAX_PAGES; pages++) {
    const page = yield* call({ op: 'findObjects', bucket, prefix, after, limit: PAGE_SIZE });
    if (!page.ok) return page;
    const { objects, more } = page.value;
    journals.push(...objects.filter(isWanted));
    journals.sort((a, b) => a.modifiedMs - b.modifiedMs).splice(MAX_JOURNALS + 1);
    after = objects.at(-1)?.key ?? after;
    hasMore = more;
  }
  return success(journals);
}

/**
 * Reads journals concurrently and sends their events. If any of them cannot be read, it sends nothing.
 * @param read counts the characters that were read
 */
function* publishJournals(
  journals: readonly Journal[],
  feed: Feed,
  origin: EventOrigin,
  read: { length: number },
  tally: Tally,
): Script<CloudError | null> {
  const { bucket } = origin;
  const reads = journals.map(({ key }) => ({ op: 'readObject', bucket, key, maxBytes: MAX_JOURNAL_BYTES }) as const);
  const events: ClusterEvent[] = [];
  for (const { outcome } of yield* callAll(reads)) {
    if (!outcome.ok) return outcome.error;
    read.length += outcome.value?.length ?? 0;
    const lines = (outcome.value ?? '').split('\n').filter((line) => line.length >= MIN_LINE_LENGTH);
    events.push(...lines.flatMap((line) => feed.eventOf(line) ?? []));
  }
  // Many reports can stand for the same warning, so these events need markers.
  const warnings = events.filter(({ name }) => name === 'TaskIdle');
  const others = events.filter(({ name }) => name !== 'TaskIdle');
  const error = (yield* publishEvents(warnings, origin)) ?? (yield* sendEvents(others, origin));
  if (error === null) tally.failedTasks += others.filter(({ name }) => name === 'TaskFailed').length;
  return error;
}
