/** Parses the sizes, durations, and points in time that users write in a task. */
import { type Field, Problem } from '../../../spec/field.ts';
import { show } from '../../../text/format.ts';
import { durationMs } from '../../../text/values.ts';
import { type WallMs, wallMs } from '../../../time.ts';
import { DAY_MS, HOUR_MS, MIB, MINUTE_MS, SECOND_MS } from '../../../units.ts';
import { BOUNDS } from '../fields.ts';

const SIZE = /^(\d{1,9}(?:\.\d{1,6})?) ?(([KMGT])i?B?)$/i;
const MIB_PER_DECIMAL_UNIT: Readonly<Record<string, number>> = { MB: 1e6 / MIB, GB: 1e9 / MIB, TB: 1e12 / MIB };

/** Only `MB`, `GB`, and `TB` in capitals are decimal. All other units are binary, as in Slurm and Docker. */
function parseSize(value: unknown): { readonly amount: string; readonly unit: string; readonly mib: number } | null {
  const [, amount, written = '', letter = ''] = SIZE.exec(typeof value === 'string' ? value.trim() : '') ?? [];
  if (amount === undefined) return null;
  const prefix = letter.toUpperCase();
  const decimal = MIB_PER_DECIMAL_UNIT[written];
  const mib = Math.ceil(Number(amount) * (decimal ?? 1_024 ** ('KMGT'.indexOf(prefix) - 1)));
  return { amount, unit: decimal === undefined ? `${prefix}iB` : written, mib };
}

/** Parses `4GiB`, `4G`, `512m`, `16GB`, or an integer number of MiB. Fractions of a MiB are rounded up. */
export function readMiB(field: Field): number {
  const { json } = field;
  const mib = typeof json === 'number' ? json : (parseSize(json)?.mib ?? Number.NaN);
  if (!Number.isSafeInteger(mib) || mib < 0) {
    throw field.wrong('a size such as "4GiB" or "512MiB", or an integer number of MiB');
  }
  if (mib > BOUNDS.memoryMiB) throw new Problem(`${field.name} exceeds the size of any machine: ${show(json)}.`);
  return mib;
}

/** A user who writes a number up to this one without a unit probably thinks of GiB. */
const MAX_DOUBTFUL_MIB = 128;

/** Says what a valid size means. Returns null if its spelling leaves no doubt. */
export function sizeNote({ json }: Field): string | null {
  if (typeof json === 'number') {
    if (json === 0 || json > MAX_DOUBTFUL_MIB) return null;
    return `a memory of ${json} means ${json} MiB. For ${json} GiB, write ${json}GiB.`;
  }
  const size = parseSize(json);
  const written = String(json).trim();
  // 4GB and 4gb differ, but everyone reads 4G as GiB.
  if (size === null || !/[^i]b$/i.test(written) || written.endsWith(size.unit)) return null;
  return `a memory of ${written} means ${size.amount} ${size.unit}.`;
}

/** Parses `90s`, `2h`, `1h30m`, `1.5h`, or a time of Slurm, and returns ms. A number alone is not a duration. */
export function readDuration(field: Field): number {
  const ms = parseDuration(field.json) ?? parseSlurmTime(field);
  if (ms === null) throw field.wrong('a duration such as "90s", "15m", "2h", or "1h30m"');
  if (ms > BOUNDS.durationMs) throw field.wrong('at most one year');
  return ms;
}

/** Parses `HOURS:MINUTES:SECONDS`, and `DAYS-HOURS` with optional minutes and seconds. */
function parseSlurmTime({ name, json }: Field): number | null {
  const text = typeof json === 'string' ? json.trim() : '';
  const [, days, hours, minutes, seconds] = /^(?:(\d{1,3})-)?(\d{1,4})(?::(\d\d?))?(?::(\d\d?))?$/.exec(text) ?? [];
  const [d = 0, h = 0, m = 0, s = 0] = [days, hours, minutes, seconds].map((part) => Number(part ?? 0));
  if (days !== undefined || seconds !== undefined) return d * DAY_MS + h * HOUR_MS + m * MINUTE_MS + s * SECOND_MS;
  if (minutes === undefined) return null;
  const [short, long] = [`${h}m${m === 0 ? '' : `${m}s`}`, `${h}h${m === 0 ? '' : `${m}m`}`];
  throw new Problem(`${name} ${show(json)} can mean ${short}, as in Slurm, or ${long}. Write ${short} or ${long}.`);
}

const parseDuration = (value: unknown): number | null =>
  typeof value === 'string' && /[a-z]/.test(value) ? durationMs(value.trim()) : null;

/** The time zone is required, because the meaning of a local time would depend on the machine. */
const TIMESTAMP = /^\d{4}-\d{2}-\d{2}T\d{2}:\d{2}(:\d{2}(\.\d{1,3})?)?(Z|[+-]\d{2}:\d{2})$/;

/** Parses a time such as `2026-11-24T10:00Z`, or a duration from now such as `12h`. */
export function readPointInTime(field: Field, nowMs: WallMs): WallMs {
  const { json } = field;
  const isTimestamp = typeof json === 'string' && TIMESTAMP.test(json);
  const ms = isTimestamp ? Date.parse(json) : nowMs + (parseDuration(json) ?? Number.NaN);
  if (!Number.isFinite(ms)) {
    throw field.wrong('a time with its zone such as "2026-11-24T10:00Z", or a duration from now such as "12h"');
  }
  if (isTimestamp && !isCalendarDate(json.slice(0, 10))) {
    throw new Problem(`${field.name} ${show(json)} is not a date, because that month has fewer days.`);
  }
  return wallMs(ms);
}

/** `Date.parse` accepts February 30 and moves it into March. Such a date does not survive a round trip. */
const isCalendarDate = (date: string): boolean => new Date(Date.parse(date)).toISOString().startsWith(date);
