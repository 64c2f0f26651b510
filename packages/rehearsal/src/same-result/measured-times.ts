/** Decides whether the values of a field are durations or moments that the rehearsal has measured itself. Pure. */

import { sumOf } from '@synkti/core/sum';
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { executionsOf } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';

/** What a program could have read from its clock in one run. */
export interface MeasuredTimes {
  readonly durationsMs: readonly number[];
  /** The starts and the ends of its executions. */
  readonly momentsMs: readonly number[];
}

/** A program starts its clock after its imports. In a short task, so much tolerance would accept any small number. */
const TOLERANCE = { minMs: SECOND_MS, maxMs: 5 * SECOND_MS, shareOfLength: 1 / 3 };

/** No program runs longer than it was measured, but a lease knows the time of a crash only roughly. */
const MAX_EXCESS_MS = 2 * SECOND_MS;

const UNITS: readonly (readonly [RegExp, number])[] = [
  [/^ns$/, 1e-6],
  [/^[uµ]s$/, 1e-3],
  [/^(ms|milliseconds?)$/, 1],
  [/^(s|secs?|seconds?)$/, SECOND_MS],
  [/^(m|mins?|minutes?)$/, MINUTE_MS],
  [/^(h|hours?)$/, HOUR_MS],
];
const unitOf = (word: string): number | undefined => UNITS.find(([pattern]) => pattern.test(word.toLowerCase()))?.[1];

/** @param usualMs the length of the task without a fault, which a program reports that keeps its clock in its checkpoint */
export function measuredTimesOf(task: OwnTask | undefined, usualMs: number): MeasuredTimes {
  const spans = (task === undefined ? [] : executionsOf(task, [])).map(({ startedMs, workedMs, stop, redoneMs }) => ({
    startedMs,
    ms: workedMs + (stop?.endedAfterMs ?? 0),
    redoneMs,
  }));
  const momentsMs = spans.flatMap(({ startedMs, ms }) => [startedMs, startedMs + ms]);
  const totalMs = sumOf(spans, ({ ms }) => ms);
  const keptMs = spans.reduce((rest, { redoneMs }) => rest - redoneMs, totalMs);
  const sinceFirstMs = (momentsMs.at(-1) ?? 0) - (momentsMs[0] ?? 0);
  return { momentsMs, durationsMs: [spans.at(-1)?.ms ?? 0, totalMs, keptMs, sinceFirstMs, usualMs] };
}

/** One way to read a value: a time, and the size of its last digit. */
interface Reading {
  readonly ms: number;
  readonly stepMs: number;
}

const stepOf = (digits: string): number => 10 ** -(digits.split('.')[1]?.length ?? 0);

/** Reads `31`, `0.5 min`, `1m 2s`, `0:31`, `0:00:31`, and `PT31S`. */
function asDuration(value: string, bareUnitMs: number): Reading | null {
  const parts = /^[\d.]+(:[\d.]+){1,2}$/.test(value)
    ? value.split(':').map((digits, at, { length }) => ({ digits, unitMs: SECOND_MS * 60 ** (length - 1 - at) }))
    : [...value.replace(/^PT/, '').matchAll(/([\d.]+) ?([^\d\s.]*) ?/gy)].map(([, digits = '', unit]) => ({
        digits,
        unitMs: unit ? (unitOf(unit) ?? Number.NaN) : bareUnitMs,
      }));
  const last = parts.at(-1);
  const ms = sumOf(parts, ({ digits, unitMs }) => Number(digits) * unitMs);
  return last === undefined ? null : { ms, stepMs: stepOf(last.digits) * last.unitMs };
}

/** A moment with seconds differs between the plain runs, so only a date and a time in minutes are left to recognize. */
function isMoment(value: string, momentsMs: readonly number[], toleranceMs: number): boolean {
  const text = value
    .replaceAll('/', '-')
    .replace(' ', 'T')
    .replace(/^(?=\d:)/, '0')
    .replace(/(?<=:\d\d)(Z|[+-].*)$/, '');
  return momentsMs
    .flatMap((ms) => [ms - toleranceMs, ms + toleranceMs])
    .flatMap((ms) => [ms, ms - new Date(ms).getTimezoneOffset() * MINUTE_MS])
    .map((ms) => new Date(ms).toISOString())
    .some((iso) => [iso.slice(0, 10), iso.slice(0, 16), iso.slice(11, 16)].includes(text));
}

/**
 * @param words those of the field's name, which can state the unit of a bare number
 * @param runs the field's value in each run
 */
export function isMeasuredInAll(
  words: readonly string[],
  runs: readonly { readonly value: string; readonly times: MeasuredTimes }[],
  usualMs: number,
): boolean {
  const toleranceMs = Math.max(TOLERANCE.minMs, Math.min(TOLERANCE.maxMs, TOLERANCE.shareOfLength * usualMs));
  // A program can round a duration, or cut its digits off.
  const matches = (reading: Reading | null, measuredMs: number): boolean =>
    reading !== null &&
    measuredMs >= reading.ms - reading.stepMs / 2 - Math.min(toleranceMs, MAX_EXCESS_MS) &&
    measuredMs <= reading.ms + reading.stepMs + toleranceMs;
  const stated = words.flatMap((word) => unitOf(word) ?? []);
  const isDuration = (stated.length > 0 ? stated : [SECOND_MS, 1]).some((unitMs) =>
    runs.every(({ value, times }) => times.durationsMs.some((ms) => matches(asDuration(value, unitMs), ms))),
  );
  return isDuration || runs.every(({ value, times }) => isMoment(value, times.momentsMs, toleranceMs));
}
