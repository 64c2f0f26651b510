/**
 * Compares the fields of a text that are equal in both undisturbed runs. A result often has its duration beside it, and a
 * comparison of whole files could then tell nothing about it. Pure.
 */
import { printable } from '../../../core/text/printable.js';
import { SECOND_MS } from '../../../core/units.js';
import { type Field, type Fields, fieldsOf } from './fields.js';

export interface FieldComparison {
  /** Describes the first stable field that has changed. Null: none has. */
  readonly difference: string | null;
  /** The names of the fields that were left out although they may be results. */
  readonly unknown: readonly string[];
  /** The names of the times that differ only after the fault. One of them could also be a result. */
  readonly roundedTimes: readonly string[];
  /** True if a number was compared. Words alone, as in "done in 20 s", are the same for a wrong result. */
  readonly hasNumber: boolean;
}

/** A measured time with this many digits does not repeat by chance, so the program has computed it. */
const COMPUTED_DIGITS = 5;
const SHOWN_LENGTH = 40;

/** @param lengthMs how long the task runs without a fault */
export function compareFields(actual: string, first: string, second: string, lengthMs: number): FieldComparison {
  const [found, expected, again] = [fieldsOf(actual), fieldsOf(first), fieldsOf(second)];
  const varying = [...changed(expected, again), ...changed(again, expected)];
  // One value of a random column can be equal by chance, so the whole column is left out.
  const unstable = new Set(varying.map(columnOf));
  const unknown = new Set(
    [...expected.values(), ...again.values()]
      .filter((one) => unstable.has(columnOf(one)) && !one.isTime && !isClockReading(one, lengthMs))
      .map(({ name }) => name),
  );
  // If the words vary, lines may have changed their order, and equal places say nothing.
  if (unknown.has('words')) return { difference: null, unknown: [], roundedTimes: [], hasNumber: false };
  const roundedTimes = new Set<string>();
  let [difference, hasNumber]: [string | null, boolean] = [null, false];
  for (const [key, field] of new Map([...expected, ...found])) {
    if (unstable.has(columnOf(field))) continue;
    const [is, was] = [found.get(key)?.value, expected.get(key)?.value];
    if (is === was) hasNumber ||= !field.isTime && /\d/.test(field.value);
    // A rounded duration is often equal in two runs, and a resumed program rightly measures another one.
    else if (field.isTime && !isComputed(was)) roundedTimes.add(field.name);
    else difference ??= `${printable(field.place)} has ${shown(is)} instead of ${shown(was)}`;
  }
  return { difference, unknown: [...unknown], roundedTimes: [...roundedTimes], hasNumber };
}

const columnOf = ({ name, isTime }: Field): string => `${isTime} ${name}`;

const changed = (fields: Fields, others: Fields): Field[] =>
  [...fields].flatMap(([key, field]) => (others.get(key)?.value === field.value ? [] : field));

const shown = (value: string | undefined): string =>
  value === undefined ? 'nothing' : `"${printable(value.slice(0, SHOWN_LENGTH))}"`;

const isComputed = (value = ''): boolean =>
  !value.includes(':') && value.replace(/\D/g, '').replace(/^0+|0+$/g, '').length >= COMPUTED_DIGITS;

/** Recognizes a time without a name by its size: about the task's length, or a Unix time, in seconds or a smaller unit. */
function isClockReading({ value }: Field, lengthMs: number): boolean {
  const lengthS = lengthMs / SECOND_MS;
  return [1, 1e3, 1e6, 1e9]
    .map((perSecond) => Number(value) / perSecond)
    .some((s) => (s > lengthS / 2 && s < lengthS * 1.5) || (s > 1.7e9 && s < 2.5e9));
}
