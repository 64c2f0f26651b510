/**
 * Keeps the working folders of open tasks. A lifecycle rule deletes an archive some time after its last write
 * (lib/tasks.ts), and S3 does not know which tasks need it. So the reconciler reads the queue a few times a day, and
 * writes each archive again that an open task names, when it is due. An archive then outlives the record of each task that
 * used it, so a retry finds it too.
 *
 * A long queue takes several runs. `events/workdirs` has the position between them.
 */
import type { CloudError } from '../cloud.js';
import { optional, type ReadBy, type Readers, read } from '../spec/field.js';
import { parseArrayPart } from '../tasks/queue/arrays.js';
import { wallTime } from '../tasks/queue/fields.js';
import { OPEN, parseArrayKey, parseOpenKey, WORKDIR_RENEWAL_MS, WORKDIRS, workdirKey } from '../tasks/queue/keys.js';
import { MAX_RECORD_TEXT, parseTaskSpec } from '../tasks/queue/parse.js';
import type { MonoMs, WallMs } from '../time.js';
import type { ListedObject } from './port.js';
import { call, callAll, now, type Script } from './script.js';

const POSITION_KEY = 'events/workdirs';
/** The time between the starts of two passes. */
const PASS_MS = 6 * 3_600_000;
/** After a submission, an archive stays for at least a day, also with a client of 0.2. Most tasks end before that. */
const YOUNG_MS = 6 * 3_600_000;
const PAGE = 1_000;
const READS_AT_ONCE = 20;
/** A character has at most three bytes. */
const MAX_OPEN_BYTES = 3 * MAX_RECORD_TEXT;

const POSITION = {
  startedMs: wallTime,
  /** The last open object that the pass has read. Absent: the pass is complete. */
  after: optional((field) => field.text(/^tasks\/open\//, 'a key of the queue')),
} satisfies Readers;

type Position = ReadBy<typeof POSITION>;

/** A pass through the queue. */
interface Pass {
  readonly bucket: string;
  readonly untilMs: MonoMs;
  /** The keys of the archives that are old enough to be written again. */
  readonly due: Set<string>;
  after: string | undefined;
}

/** Returns the first error, or null. The next call continues where this one stopped. */
export function* keepWorkdirs(bucket: string, untilMs: MonoMs): Script<CloudError | null> {
  const { wallMs } = yield* now();
  const stored = yield* call({ op: 'readObject', bucket, key: POSITION_KEY, maxBytes: MAX_OPEN_BYTES });
  if (!stored.ok) return stored.error;
  const parsed = read('position', stored.value ?? '', (field): Position => field.fields(POSITION));
  const last = parsed.ok ? parsed.value : null;
  if (last !== null && last.after === undefined && Math.abs(wallMs - last.startedMs) < PASS_MS) return null;
  const pass: Pass = { bucket, untilMs, due: new Set(), after: last?.after ?? OPEN };
  const error = (yield* findDue(pass, wallMs)) ?? (yield* readQueue(pass, wallMs));
  const position = { startedMs: last?.after === undefined ? wallMs : last.startedMs, after: pass.after };
  const written = yield* call({ op: 'putObject', bucket, key: POSITION_KEY, body: JSON.stringify(position) });
  return error ?? (written.ok ? null : written.error);
}

function* findDue({ bucket, due }: Pass, wallMs: WallMs): Script<CloudError | null> {
  for (let after = WORKDIRS, more = true; more; ) {
    const page = yield* call({ op: 'findObjects', bucket, prefix: WORKDIRS, after, limit: PAGE });
    if (!page.ok) return page.error;
    for (const { key, writtenMs } of page.value.objects) {
      if (wallMs - writtenMs >= WORKDIR_RENEWAL_MS) due.add(key);
      after = key;
    }
    more = page.value.more;
  }
  return null;
}

/** Moves `pass.after` past each open object whose archive is safe. */
function* readQueue(pass: Pass, wallMs: WallMs): Script<CloudError | null> {
  const isOld = ({ key, bytes }: ListedObject): boolean => {
    const entry = parseOpenKey(key) ?? parseArrayKey(key);
    return entry !== null && wallMs - entry.submittedMs >= YOUNG_MS && bytes <= MAX_OPEN_BYTES;
  };
  while (pass.after !== undefined && pass.due.size > 0) {
    const page = yield* call({ op: 'findObjects', bucket: pass.bucket, prefix: OPEN, after: pass.after, limit: PAGE });
    if (!page.ok) return page.error;
    const keys = page.value.objects.filter(isOld).map(({ key }) => key);
    for (let at = 0; at < keys.length && pass.due.size > 0; at += READS_AT_ONCE) {
      if ((yield* now()).nowMs >= pass.untilMs) return null;
      const some = keys.slice(at, at + READS_AT_ONCE);
      const error = yield* renewArchivesOf(some, pass);
      if (error !== null) return error;
      pass.after = some.at(-1);
    }
    pass.after = page.value.more ? (page.value.objects.at(-1)?.key ?? pass.after) : undefined;
  }
  pass.after = undefined;
  return null;
}

function* renewArchivesOf(keys: readonly string[], { bucket, due }: Pass): Script<CloudError | null> {
  const reads = keys.map((key) => ({ op: 'readObject', bucket, key, maxBytes: MAX_OPEN_BYTES }) as const);
  for (const { call: read, outcome } of yield* callAll(reads)) {
    if (!outcome.ok) return outcome.error;
    const key = outcome.value === null ? null : archiveOf(read.key, outcome.value);
    if (key === null || !due.delete(key)) continue;
    const renewed = yield* call({ op: 'renewObject', bucket, key });
    if (!renewed.ok && renewed.error.kind !== 'not-found') return renewed.error;
  }
  return null;
}

/** Returns null if the task has no working folder, or is not valid. `synkti tasks` reports invalid tasks. */
function archiveOf(key: string, body: string): string | null {
  const parsed = parseArrayKey(key) === null ? parseTaskSpec(body) : parseArrayPart(body);
  if (!parsed.ok) return null;
  const { workdir } = 'open' in parsed.value ? parsed.value.task : parsed.value;
  return workdir === undefined ? null : workdirKey(workdir.sha256);
}
