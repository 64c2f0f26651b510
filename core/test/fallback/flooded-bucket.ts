/**
 * Buckets whose `tasks/` folder is as large as a submitter can make it. Objects exist only while they are read, so all
 * memory is the reconciler's. As a program, this plays the flood that its argument names, and prints what was read.
 */

import { specOf as taskOf } from '@synkti/jobs/test/tasks/fake-queue';
import type { AnyCall, AnyOutcome } from '../../cloud/fallback-calls.ts';
import type { Script } from '../../cloud/script.ts';
import { readQueueHead } from '../../fallback/first-slots.ts';
import { publishTaskEvents } from '../../fallback/publish.ts';
import { renewWorkdirs } from '../../fallback/workdirs.ts';
import { arrayKey, BLOCKED, ENDED, journalKey, LEASES, leaseKey, OPEN, WORKDIRS } from '../../tasks/queue/keys.ts';
import { NEVER, wallMs } from '../../time.ts';
import { at, specOf } from '../fixtures.ts';
import { ok } from './play.ts';

const MIB = 1024 * 1024;
const NOW_MS = at(0).wallMs;
const ENDLESS = Number.POSITIVE_INFINITY;

interface Folder {
  readonly count: number;
  readonly key: (index: number) => string;
  /** The size in the listing. */
  readonly bytes: number;
  readonly body: (key: string) => string;
  readonly ageMs?: number;
}

/** This is the JSON that takes the most memory for its size. */
const BALLAST = Array.from({ length: 42_000 }, () => ({}));
/** No node of the cluster holds this task, so the reconciler looks for others. */
const huge = { ...taskOf('big'), memoryMiB: 1_000_000 };
const digits = (index: number): string => String(index).padStart(9, '0');
const filler = (bytes: number) => (): string => Buffer.alloc(bytes, 'x').toString();

function parts(count: number, fromOf: (index: number) => number, task: object = huge): Folder {
  const open = (from: number): number[] => Array.from({ length: 500 }, (_, i) => from + i);
  const body = (from: number): string => JSON.stringify({ format: 1, task, open: open(from) });
  const key = (i: number): string =>
    arrayKey({ ...huge, submittedMs: wallMs(huge.submittedMs + i) }, fromOf(i), fromOf(i) + 499);
  const starts = new Map(Array.from({ length: count }, (_, i) => [key(i), fromOf(i)]));
  return { count, key, bytes: body(500).length + 500, body: (name) => body(starts.get(name) ?? 0) };
}

const leases = (listedBytes: number): Folder => ({
  count: 1_000,
  key: (index) => leaseKey({ id: `big-${index}`, run: 1 }),
  bytes: listedBytes,
  body: filler(MIB - 1),
});

const longKeys = (prefix: string, bytes: number, ageMs: number): Folder => ({
  count: ENDLESS,
  key: (index) => `${prefix}${digits(index)}${'k'.repeat(900)}`,
  bytes,
  body: filler(bytes),
  ageMs,
});

const journals = (body: string): Folder => ({
  count: ENDLESS,
  key: (index) => `${journalKey(wallMs(NOW_MS - 60_000), 'i-1', 1)}${digits(index)}${'k'.repeat(900)}`,
  bytes: body.length,
  body: () => Buffer.from(body).toString(),
  ageMs: 60_000,
});

const head = (): Script<unknown> => readQueueHead(specOf(), NOW_MS, []);
const events = (): Script<unknown> => publishTaskEvents(specOf(), NEVER);
const workdirs = (): Script<unknown> => renewWorkdirs('b', NEVER);
const MONTH_MS = 30 * 24 * 3_600_000;

export const FLOODS: Record<string, () => [Script<unknown>, Record<string, Folder>]> = {
  'large leases': () => [head(), { [OPEN]: parts(2, (i) => 500 * i), [LEASES]: leases(MIB - 1) }],
  'leases that have grown since the listing': () => [
    head(),
    { [OPEN]: parts(2, (i) => 500 * i), [LEASES]: leases(301) },
  ],
  'parts that name the same tasks': () => [head(), { [OPEN]: parts(1_000, () => 0), [LEASES]: leases(MIB - 1) }],
  'large tasks': () => [head(), { [OPEN]: parts(1_000, () => 0, { ...huge, ballast: BALLAST }) }],
  'large journals': () => [events(), { [ENDED]: journals('x\n'.repeat(1_999_999)) }],
  'small journals': () => [events(), { [ENDED]: journals('x') }],
  'archives and gates': () => [
    workdirs(),
    { [WORKDIRS]: longKeys(WORKDIRS, 1, MONTH_MS), [BLOCKED]: longKeys(BLOCKED, MIB, 0) },
  ],
  'keys that are no tasks': () => [
    workdirs(),
    { [WORKDIRS]: longKeys(WORKDIRS, 1, MONTH_MS), [OPEN]: longKeys(OPEN, 1, 0) },
  ],
};

export interface Reading {
  /** The sum of the objects that were delivered, and of what was accepted of larger ones. */
  bytes: number;
  reads: number;
  listings: number;
  /** The cursors that were stored. */
  readonly written: string[];
}

export function playFlood(name: string): Reading {
  const [script, folders] = (FLOODS[name] as (typeof FLOODS)[string])();
  const reading: Reading = { bytes: 0, reads: 0, listings: 0, written: [] };
  const listed = new Map<string, number>();
  function answer(call: AnyCall): AnyOutcome {
    if (call.op === 'findObjects') {
      reading.listings++;
      const { count = 0, key = String, bytes = 0, ageMs = 0 } = folders[call.prefix] ?? {};
      const from = listed.get(call.prefix) ?? 0;
      const length = Math.min(call.limit, count - from);
      listed.set(call.prefix, from + length);
      const objects = Array.from({ length }, (_, i) => ({
        key: Buffer.from(key(from + i)).toString(),
        bytes,
        modifiedMs: NOW_MS - ageMs,
      }));
      return ok({ objects, more: from + length < count });
    }
    if (call.op === 'putObject') reading.written.push(call.body);
    if (call.op !== 'readObject') return ok(null);
    const body = Object.entries(folders)
      .find(([prefix]) => call.key.startsWith(prefix))?.[1]
      .body(call.key);
    if (body === undefined) return ok(null);
    reading.reads++;
    reading.bytes += Math.min(body.length, call.maxBytes);
    return body.length <= call.maxBytes
      ? ok(body)
      : { ok: false, error: { kind: 'unknown', code: 'TooLong', message: '' } };
  }
  for (let step = script.next(); !step.done;) {
    step = script.next(step.value.map((call) => (call.op === 'now' || call.op === 'wait' ? ok(at(0)) : answer(call))));
  }
  return reading;
}

if (process.argv[1] === import.meta.filename) {
  const reading = playFlood(process.argv[2] ?? '');
  process.stdout.write(JSON.stringify({ ...reading, peakMiB: process.resourceUsage().maxRSS / 1_024 }));
}
