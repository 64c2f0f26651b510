/**
 * Keeps the working folders of open tasks from expiring. A task's folder is an archive in S3, and a lifecycle rule
 * deletes it some time after its last write (lib/tasks.ts), whether or not a task still needs it.
 *
 * A few times a day, the reconciler therefore scans the queue, and rewrites each aging archive that an open task refers
 * to. As a result, an archive outlives the record of every task that used it, and a later retry still finds it.
 *
 * The listing of local data counts as an archive, and is renewed after its pieces (`renewPieces`).
 *
 * Scanning a long queue takes several runs of the reconciler. A cursor in S3 remembers the position between them.
 */
import type { CloudError } from '../cloud/calls.ts';
import type { ListedObject } from '../cloud/fallback-calls.ts';
import { CONCURRENT_CALLS, call, callAll, now, type Script } from '../cloud/script.ts';
import { type Field, optional, type ReadBy, type Readers, read } from '../spec/field.ts';
import { MAX_GATE_BYTES, parseGate } from '../tasks/gates/gate.ts';
import { parseArrayPart } from '../tasks/queue/arrays/arrays.ts';
import { localDataOf } from '../tasks/queue/data/data-urls.ts';
import { listingKey, MAX_LISTING_BYTES, PIECES, pieceKey } from '../tasks/queue/data/local-data.ts';
import { wallTime } from '../tasks/queue/fields.ts';
import {
  BLOCKED,
  OPEN,
  parseArrayKey,
  parseOpenKey,
  WORKDIR_RENEWAL_MS,
  WORKDIRS,
  workdirKey,
} from '../tasks/queue/keys.ts';
import { MAX_RECORD_TEXT, parseTaskSpec } from '../tasks/queue/parse.ts';
import type { TaskSpec } from '../tasks/queue/task.ts';
import type { MonoMs, WallMs } from '../time.ts';
import { DAY_MS, HOUR_MS } from '../units.ts';

const CURSOR_KEY = 'events/workdirs';
/** The time from the start of one scan to the start of the next. */
const SCAN_INTERVAL_MS = 6 * HOUR_MS;
/**
 * Younger tasks are skipped, which saves reading most tasks at all. That is safe because an archive lasts for at least
 * a day after a submission, even one from a 0.2 client.
 */
const MIN_TASK_AGE_MS = 6 * HOUR_MS;
/**
 * The pieces of a listing can be a whole renewal period older than the listing. With that period for listings too, they
 * would expire before the record of their task.
 */
const LISTING_RENEWAL_MS = DAY_MS;
const PAGE_SIZE = 1_000;
const CONCURRENT_READS = 20;
/** One run lists at most this many pages of archives, and as many of the queue. Submitters can write any number of keys. */
const MAX_PAGES = 20;
/** One run starts no further reads after this many characters. */
const MAX_TEXT = 64 * 1024 * 1024;
/** The record limit counts UTF-16 code units, and each of those takes at most three bytes in UTF-8. */
const MAX_RECORD_BYTES = 3 * MAX_RECORD_TEXT;

/** The work on one listing, which can take many runs of the reconciler. */
interface PieceScan {
  readonly listing: string;
  /** The key up to which all pieces of the listing are young. */
  after: string;
}

const keyInWorkdirs = (field: Field): string => field.text(/^tasks\/workdirs\//, 'a key of local data');

const CURSOR_FIELDS = {
  /** When the latest scan started. */
  startedMs: wallTime,
  /** The last key in the queue that the scan has handled. It is absent once the scan is complete. */
  after: optional((field) => field.text(/^tasks\/(blocked|open)\//, 'a key of the queue')),
  /** The listing whose pieces the last run did not finish. */
  pieces: optional((field) => field.fields({ listing: keyInWorkdirs, after: keyInWorkdirs })),
} satisfies Readers;

type Cursor = ReadBy<typeof CURSOR_FIELDS>;

/** The part of a scan that one run of the reconciler performs. */
interface Scan {
  readonly bucket: string;
  readonly untilMs: MonoMs;
  /** The keys of the archives that are old enough to need renewal and have not been renewed yet. */
  readonly agingArchives: Set<string>;
  /** If there are too many archives, the last one that was listed. All later ones count as aging. */
  lastListed: string | null;
  /** The keys of the archives that this run has renewed. */
  readonly renewed: Set<string>;
  /** How many characters this run has read. */
  textRead: number;
  /** The last key in the queue that has been handled, or undefined once the scan is complete. */
  after: string | undefined;
  pieces: PieceScan | undefined;
}

/** Starts or continues a scan if one is due, and returns the first error or null. The next run resumes from there. */
export function* renewWorkdirs(bucket: string, untilMs: MonoMs): Script<CloudError | null> {
  const { wallMs } = yield* now();
  const stored = yield* call({ op: 'readObject', bucket, key: CURSOR_KEY, maxBytes: MAX_RECORD_BYTES });
  if (!stored.ok) return stored.error;
  const parsed = read('position', stored.value ?? '', (field): Cursor => field.fields(CURSOR_FIELDS));
  const cursor = parsed.ok ? parsed.value : null;
  const isResuming = cursor?.after !== undefined;
  if (cursor !== null && !isResuming && Math.abs(wallMs - cursor.startedMs) < SCAN_INTERVAL_MS) return null;

  const archives = { agingArchives: new Set<string>(), lastListed: null, renewed: new Set<string>() };
  const position = { after: cursor?.after ?? BLOCKED, pieces: cursor?.pieces && { ...cursor.pieces } };
  const scan: Scan = { bucket, untilMs, ...archives, textRead: 0, ...position };
  const error = (yield* findAgingArchives(scan, wallMs)) ?? (yield* scanQueue(scan, wallMs));
  const pieces = scan.after === undefined ? undefined : scan.pieces;
  const nextCursor = { startedMs: isResuming ? cursor.startedMs : wallMs, after: scan.after, pieces };
  const written = yield* call({ op: 'putObject', bucket, key: CURSOR_KEY, body: JSON.stringify(nextCursor) });
  return error ?? (written.ok ? null : written.error);
}

/** Lists the archives, and adds those that need renewal to `scan.agingArchives`. */
function* findAgingArchives(scan: Scan, wallMs: WallMs): Script<CloudError | null> {
  const { bucket, agingArchives } = scan;
  let after = WORKDIRS;
  for (let pages = 0; pages < MAX_PAGES; pages++) {
    const page = yield* call({ op: 'findObjects', bucket, prefix: WORKDIRS, after, limit: PAGE_SIZE });
    if (!page.ok) return page.error;
    for (const { key, modifiedMs } of page.value.objects) {
      if (key >= PIECES) return null;
      if (wallMs - modifiedMs >= (isListing(key) ? LISTING_RENEWAL_MS : WORKDIR_RENEWAL_MS)) agingArchives.add(key);
      after = key;
    }
    if (!page.value.more) return null;
  }
  scan.lastListed = after;
  return null;
}

const isListing = (key: string): boolean => key.endsWith('.json');

const hasAgingArchives = ({ agingArchives, lastListed }: Scan): boolean =>
  agingArchives.size > 0 || lastListed !== null;

/**
 * Reads the gates and then the open tasks, and renews their archives. Tasks move in that order, so the scan cannot miss
 * one that leaves its gate meanwhile. It advances `scan.after` only past tasks whose archives are safe. The scan is
 * complete at the end of the queue, or as soon as no aging archive is left.
 */
function* scanQueue(scan: Scan, wallMs: WallMs): Script<CloudError | null> {
  const { bucket } = scan;
  const isWorthReading = ({ key, bytes }: ListedObject): boolean => {
    const entry = parseOpenKey(key) ?? parseArrayKey(key);
    return key.startsWith(BLOCKED)
      ? bytes <= MAX_GATE_BYTES
      : entry !== null && wallMs - entry.submittedMs >= MIN_TASK_AGE_MS && bytes <= MAX_RECORD_BYTES;
  };
  for (let pages = 0; scan.after !== undefined && hasAgingArchives(scan); pages++) {
    if (pages >= MAX_PAGES) return null;
    const prefix: string = scan.after.startsWith(BLOCKED) ? BLOCKED : OPEN;
    const page = yield* call({ op: 'findObjects', bucket, prefix, after: scan.after, limit: PAGE_SIZE });
    if (!page.ok) return page.error;
    const taskKeys = page.value.objects.filter(isWorthReading).map(({ key }) => key);
    for (let offset = 0; offset < taskKeys.length && hasAgingArchives(scan); offset += CONCURRENT_READS) {
      if (scan.textRead >= MAX_TEXT || (yield* now()).nowMs >= scan.untilMs) return null;
      const batch = taskKeys.slice(offset, offset + CONCURRENT_READS);
      const error = yield* renewArchives(batch, scan);
      if (error !== null) return error === 'out-of-time' ? null : error;
      scan.after = batch.at(-1);
    }
    if (page.value.more) scan.after = page.value.objects.at(-1)?.key ?? scan.after;
    else scan.after = prefix === BLOCKED ? OPEN : undefined;
  }
  scan.after = undefined;
  return null;
}

/** Renews the aging archives that these tasks refer to. */
function* renewArchives(taskKeys: readonly string[], scan: Scan): Script<CloudError | 'out-of-time' | null> {
  const { bucket, agingArchives, lastListed } = scan;
  const reads = taskKeys.map((key) => ({ op: 'readObject', bucket, key, maxBytes: MAX_GATE_BYTES }) as const);
  for (const { call: request, outcome } of yield* callAll(reads)) {
    if (!outcome.ok) return outcome.error;
    scan.textRead += outcome.value?.length ?? 0;
    // The object is gone if its task has ended since the listing.
    for (const key of outcome.value === null ? [] : tasksIn(request.key, outcome.value).flatMap(archivesOf)) {
      const isAging = agingArchives.delete(key) || (lastListed !== null && key > lastListed);
      if (!isAging || scan.renewed.has(key)) continue;
      scan.renewed.add(key);
      // The pieces come first. Once the listing is young again, no later run would look at the pieces that are left.
      if (isListing(key)) {
        if (scan.pieces?.listing !== key) scan.pieces = { listing: key, after: PIECES };
        const problem = yield* renewPieces(bucket, scan.pieces, scan.untilMs);
        if (problem !== null) return problem;
      }
      const renewed = yield* call({ op: 'renewObject', bucket, key });
      if (!renewed.ok && renewed.error.kind !== 'not-found') return renewed.error;
    }
  }
  return null;
}

const archivesOf = ({ workdir, data }: TaskSpec): string[] => [
  ...(workdir === undefined ? [] : [workdirKey(workdir.sha256)]),
  ...data.flatMap((url) => localDataOf(url) ?? []).map(({ listing }) => listingKey(listing)),
];

/** Returns the specs in an object of the queue. An invalid one has none, which `synkti tasks` reports. */
function tasksIn(key: string, body: string): readonly TaskSpec[] {
  if (key.startsWith(BLOCKED)) {
    const gate = parseGate(body);
    return gate.ok ? gate.value.batches.map(({ task }) => task) : [];
  }
  const parsed = parseArrayKey(key) === null ? parseTaskSpec(body) : parseArrayPart(body);
  if (!parsed.ok) return [];
  return ['open' in parsed.value ? parsed.value.task : parsed.value];
}

/**
 * Renews the aging pieces of a listing (tasks/queue/data/local-data.ts), and advances `scan`. Returns null once all of
 * them are young.
 */
function* renewPieces(bucket: string, scan: PieceScan, untilMs: MonoMs): Script<CloudError | 'out-of-time' | null> {
  const text = yield* call({ op: 'readObject', bucket, key: scan.listing, maxBytes: MAX_LISTING_BYTES });
  if (!text.ok) return text.error.code === 'TooLong' ? null : text.error;
  // A parsed listing would take many times its size in memory. A path that looks like a digest does no harm.
  const digests = new Set(text.value?.match(/(?<=")[0-9a-f]{64}(?=")/g));
  const keys = [...digests].map(pieceKey).sort();
  const wanted = new Set(keys);
  for (const next of keys) {
    if (next <= scan.after) continue;
    const { nowMs, wallMs } = yield* now();
    if (nowMs >= untilMs) return 'out-of-time';
    // The page starts at the next piece, so the pieces of other data cost at most one request for each of these.
    const page = yield* call({ op: 'findObjects', bucket, prefix: PIECES, after: next.slice(0, -1), limit: PAGE_SIZE });
    if (!page.ok) return page.error;
    const { objects, more } = page.value;
    const aging = objects.filter(({ key, modifiedMs }) => wanted.has(key) && wallMs - modifiedMs >= WORKDIR_RENEWAL_MS);
    for (let offset = 0; offset < aging.length; offset += CONCURRENT_CALLS) {
      if ((yield* now()).nowMs >= untilMs) return 'out-of-time';
      const batch = aging.slice(offset, offset + CONCURRENT_CALLS);
      const renewals = batch.map(({ key }) => ({ op: 'renewObject', bucket, key }) as const);
      for (const { outcome } of yield* callAll(renewals)) {
        if (!outcome.ok && outcome.error.kind !== 'not-found') return outcome.error;
      }
      scan.after = batch.at(-1)?.key ?? scan.after;
    }
    if (!more) return null;
    scan.after = objects.at(-1)?.key ?? next;
  }
  return null;
}
