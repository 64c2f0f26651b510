/**
 * Compares a text field by field. A result often has its duration beside it, and a comparison of whole files could then tell
 * nothing about it. Apart from `--exclude`, a field is left out for only two reasons: its key or column differs between the
 * two plain runs, or it is a time that the rehearsal has measured in each run (measured-times.ts). Pure.
 */
import { printable } from '@synkti/core/text/printable';
import { SECOND_MS } from '@synkti/core/units';
import { type Field, type Fields, fieldsOf, hintsAtTime, isComputedFraction, wordsOf } from './fields.ts';
import { isMeasuredInAll, type MeasuredTimes } from './measured-times.ts';

export interface FieldComparison {
  /** Describes the first stable field that has changed. Null: none has. */
  readonly difference: string | null;
  /** The selectors of the stable fields that have changed, and of the fields that `--exclude` leaves out. */
  readonly changed: readonly string[];
  readonly excluded: readonly string[];
  /** True if one of the changed fields is a number with a fraction, and no time. */
  readonly hasChangedFraction: boolean;
  /** The names of the fields that were left out although they may be results. */
  readonly unknown: readonly string[];
  /** The names and values of the measured times that are equal in both plain runs. One of them could also be a result. */
  readonly roundedTimes: readonly string[];
  readonly roundedSelectors: readonly string[];
  /** The names of the fields that differ between the plain runs, and look like times. */
  readonly varyingTimes: readonly string[];
  /** True if a number was compared. Words alone, as in "done in 20 s", are the same for a wrong result. */
  readonly hasNumber: boolean;
}

/** A value for the judged run, and for each of the two plain runs. */
export type PerRun<T> = readonly [actual: T, first: T, second: T];

interface FieldRules {
  readonly path: string;
  readonly times: PerRun<MeasuredTimes>;
  /** How long the task runs without a fault. */
  readonly lengthMs: number;
  readonly isExcluded: (selector: string) => boolean;
}

/** A measured time with this many digits does not repeat by chance, so the program has computed it. */
const COMPUTED_DIGITS = 5;
const SHOWN_LENGTH = 40;
const NOTHING: FieldComparison = {
  difference: null,
  changed: [],
  excluded: [],
  hasChangedFraction: false,
  unknown: [],
  roundedTimes: [],
  roundedSelectors: [],
  varyingTimes: [],
  hasNumber: false,
};

export function compareFields(
  texts: PerRun<string>,
  { path, times, lengthMs, isExcluded }: FieldRules,
): FieldComparison {
  const [found, expected, again] = [fieldsOf(texts[0]), fieldsOf(texts[1]), fieldsOf(texts[2])];
  const isVarying = findVarying(expected, again, { lengthMs, isExcluded });
  const varying = [...expected, ...again].flatMap(([key, field]) => (isVarying(key, field) ? field : []));
  const seemsTime = (field: Field): boolean => field.isTime || isClockReading(field, lengthMs);
  const unknown = distinct(
    varying.filter((one) => !seemsTime(one)),
    'name',
  );
  // If the words vary, lines may have changed their order, and equal places say nothing.
  if (unknown.includes('words')) return NOTHING;
  const header = /^[^\d\n]{1,200}\n/.exec(texts[1])?.[0] ?? '';
  const [changed, excluded, roundedTimes]: [Field[], Field[], Field[]] = [[], [], []];
  let [difference, hasNumber]: [string | null, boolean] = [null, false];
  for (const [key, field] of new Map([...expected, ...found])) {
    if (isVarying(key, field)) continue;
    const [is, was] = [found.get(key)?.value, expected.get(key)?.value];
    // A count of steps that take a second each also equals the measured time, so the field must look like a time too.
    const isMeasured = (): boolean =>
      (field.isTime ||
        hintsAtTime(`${path} ${field.name} ${field.value} ${field.selector.startsWith('line ') ? header : ''}`)) &&
      !isComputed(was) &&
      isMeasuredInAll(
        wordsOf(field.name),
        times.map((one, run) => ({ value: (run === 0 ? is : was) ?? '', times: one })),
        lengthMs,
      );
    if (isExcluded(field.selector)) excluded.push(field);
    else if (is === was) hasNumber ||= /\d/.test(field.value) && !field.isTime;
    else if (isMeasured()) roundedTimes.push({ ...field, name: `${field.name}: ${is} instead of ${was}` });
    else {
      changed.push(field);
      difference ??= `${printable(placeText(field))} has ${shown(is)} instead of ${shown(was)}`;
    }
  }
  return {
    difference,
    changed: distinct(changed, 'selector'),
    excluded: distinct(excluded, 'selector'),
    hasChangedFraction: changed.some(isComputedFraction),
    unknown,
    roundedTimes: distinct(roundedTimes, 'name'),
    roundedSelectors: distinct(roundedTimes, 'selector'),
    varyingTimes: distinct(varying.filter(seemsTime), 'name'),
    hasNumber,
  };
}

const distinct = (fields: readonly Field[], key: 'name' | 'selector'): string[] => [
  ...new Set(fields.map((field) => field[key])),
];

const columnOf = ({ name, isTime }: Field): string => `${isTime} ${name}`;

/**
 * One value of a random column can be equal by chance, so the whole column varies. But a table of names and values has its
 * running time among the results. If that is the only value of a column that differs, the others are stable.
 */
function findVarying(
  first: Fields,
  second: Fields,
  { lengthMs, isExcluded }: Pick<FieldRules, 'lengthMs' | 'isExcluded'>,
): (key: string, field: Field) => boolean {
  /** For each column that differs, the key of its running time, or null if all of it varies. */
  const columns = new Map<string, string | null>();
  for (const [key, field] of [...first, ...second]) {
    if (first.get(key)?.value === second.get(key)?.value || isExcluded(field.selector)) continue;
    const known = columns.get(columnOf(field));
    const isLoneTime = (known === undefined || known === key) && !field.isTime && isClockReading(field, lengthMs);
    columns.set(columnOf(field), isLoneTime ? key : null);
  }
  return (key, field) => {
    const varying = columns.get(columnOf(field));
    return varying === null || varying === key;
  };
}

/** A path in JSON says what its value is, but the number of a line does not. */
function placeText({ place, selector }: Field): string {
  const label = selector.replace(/ \(\d+\)$/, '').slice(0, SHOWN_LENGTH);
  return /^line \d+$/.test(place) && selector !== place ? `${place} (${label})` : place;
}

const shown = (value: string | undefined): string =>
  value === undefined ? 'nothing' : `"${printable(value.slice(0, SHOWN_LENGTH))}"`;

const isComputed = (value = ''): boolean =>
  !/:|\d[-/]\d/.test(value) && value.replace(/\D/g, '').replace(/^0+|0+$/g, '').length >= COMPUTED_DIGITS;

/** Recognizes a time without a name by its size: about the task's length, or a Unix time, in seconds or a smaller unit. */
function isClockReading({ value }: Field, lengthMs: number): boolean {
  const lengthS = lengthMs / SECOND_MS;
  return [1, 1e3, 1e6, 1e9]
    .map((perSecond) => Number(value) / perSecond)
    .some((s) => (s > lengthS / 2 && s < lengthS * 1.5) || (s > 1.7e9 && s < 2.5e9));
}
