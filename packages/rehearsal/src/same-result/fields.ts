/** Splits a result in JSON, CSV, or plain text into its words and numbers, and marks what looks like a time. Pure. */

export interface Field {
  /** Its key, its column's header, or the words before it. The values of a list or of a column share it. */
  readonly name: string;
  /** For the report: its path in JSON, or its line. */
  readonly place: string;
  /** What `--exclude` calls it: its name, or its place if nothing names it. */
  readonly selector: string;
  readonly value: string;
  /** True if its name, its unit, or its form suggests a time or a rate. That alone excuses no difference. */
  readonly isTime: boolean;
}

/** The keys identify the same field in the results of other runs. */
export type Fields = ReadonlyMap<string, Field>;

const DATE = String.raw`\d{4}[-/]\d\d[-/]\d\d`;
const CLOCK = String.raw`\d{1,4}:\d\d(?::\d\d)?(?:[.,]\d{3,9})?(?:Z|[+-]\d\d:?\d\d)?`;
const UNIT = String.raw`(?:[nuµm]?s|secs?|(?:milli)?seconds?|mins?|minutes?|hours?|[a-z]{0,12}/s(?:ec)?)(?![\p{L}\d_])`;
const WITH_UNIT = String.raw`(?:\d{1,4}(?:[hm]| ?(?:hours?|mins?|minutes?)) ?){0,2}\d[\d.]{0,30} ?${UNIT}`;
const TOKEN = new RegExp(String.raw`(${DATE}(?:[T ]${CLOCK})?|${CLOCK}|${WITH_UNIT})|[\p{L}\d_.+-]+|\S`, 'giu');
const TIME_WORD =
  /^((run|wall|cpu|date)?times?|timings?|timestamps?|ts|date|seconds|secs?|ms|minutes|durations?|elapsed|took|eta|throughput)$/;
/** Numbers become strings before the parse, which would round long ones and refuse Python's NaN. */
const JSON_SCALAR = /"(?:[^"\\]|\\.)*"|-?Infinity|NaN|-?\d[\d.eE+-]*/g;

/** With one word, "lap time" and "wall time" would be the same field. */
const MAX_LABEL_WORDS = 4;

export const withoutNumbers = (path: string): string =>
  path.replace(/[a-z0-9]+/gi, (word) => (/\d/.test(word) ? '#' : word));

export const wordsOf = (name: string): string[] => name.split(/[^a-zA-Z]+|(?<=[a-z])(?=[A-Z])/);
const namesTime = (name: string): boolean => wordsOf(name).some((word) => TIME_WORD.test(word.toLowerCase()));

/** Returns true if anything around a value hints at a time, such as a short key, or the name of its file. */
export const hintsAtTime = (surroundings: string): boolean =>
  namesTime(surroundings) ||
  wordsOf(surroundings).some((word) => /^(wall|(wall)?clock|dur|[dp]?t|s|mins)$/i.test(word));

/** Counts often start again with each execution, and times never repeat. Other numbers with a fraction are usually results. */
export const isComputedFraction = ({ name, value, isTime }: Field): boolean =>
  /^[-+]?\d+\.\d+(e[-+]?\d+)?\.?$/i.test(value) && !isTime && !hintsAtTime(name);

export function fieldsOf(text: string): Fields {
  const fields = new Map<string, Field>();
  const addWords = (words: string, place: string, column: string | null): void => {
    let [afterLabel, others, times] = [0, 0, 0];
    let labelWords: readonly string[] = [];
    for (const [value, time] of words.matchAll(TOKEN)) {
      const hasDigit = /\d/.test(value);
      if (hasDigit) afterLabel++;
      const isTime =
        time !== undefined || (hasDigit && namesTime(column ?? (afterLabel === 1 ? (labelWords.at(-1) ?? '') : '')));
      const label = labelWords.join(' ');
      const position = label === '' ? `number ${afterLabel}` : afterLabel > 1 ? `${label} (${afterLabel})` : label;
      // Times have their own count, because "59 s" and "1 min 2 s" must not shift the fields after them.
      const key = `${place}\n${column}\n${isTime ? `time ${times++}` : others++}`;
      const selector = column || (hasDigit && label !== '' ? position : place);
      fields.set(key, { name: column ?? (hasDigit ? position : 'words'), selector, place, value, isTime });
      if (!hasDigit && /\p{L}/u.test(value)) {
        labelWords = afterLabel > 0 ? [value] : [...labelWords, value].slice(-MAX_LABEL_WORDS);
        afterLabel = 0;
      }
    }
  };
  const addJson = (value: unknown, place: string, name: string): void => {
    if (typeof value !== 'object' || value === null) addWords(String(value) || '""', place, name);
    else if (Array.isArray(value)) for (const [at, one] of value.entries()) addJson(one, `${place}[${at}]`, name);
    else
      for (const [key, one] of Object.entries(value))
        addJson(one, place === '' ? key : `${place}.${key}`, name === '' ? key : `${name}.${key}`);
  };
  const whole = parseJson(text);
  if (whole !== null) {
    addJson(whole, '', '');
    return fields;
  }
  // A progress bar redraws its line a different number of times in each run, so only its last version counts.
  const lines = text.split(/\r?\n/).map((line) => line.slice(line.lastIndexOf('\r') + 1));
  const header = /^\D*$/.test(lines[0] ?? '') ? (lines[0]?.split(/[,\t]/) ?? []) : [];
  for (const [index, line] of lines.entries()) {
    const [place, json, cells] = [`line ${index + 1}`, parseJson(line), line.split(/[,\t]/)];
    if (json !== null) addJson(json, place, '');
    else if (header.length < 2 || cells.length !== header.length) addWords(line, place, null);
    else for (const [at, cell] of cells.entries()) addWords(cell, place, header[at] || `column ${at + 1}`);
  }
  return fields;
}

function parseJson(text: string): object | null {
  if (!/^\s*[[{]/.test(text)) return null;
  try {
    return JSON.parse(text.replace(JSON_SCALAR, (scalar) => (scalar.startsWith('"') ? scalar : `"${scalar}"`)));
  } catch {
    return null;
  }
}
