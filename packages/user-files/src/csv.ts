/** Reads tables of times and numbers as people, spreadsheets, and monitoring tools write them. */

import { sumOf } from '@synkti/core/sum';
import { type Options, parse } from 'csv-parse/sync';

export interface Cell {
  /** Without quotes and surrounding spaces. */
  readonly text: string;
  /** Whether the text follows its delimiter without a space or a quote, like the rest of the number `1,200`. */
  readonly isBare: boolean;
}

export interface Row {
  readonly line: number;
  readonly delimiter: Delimiter;
  /** Without empty cells at the end. */
  readonly cells: readonly Cell[];
}

const DELIMITERS = [',', ';', '\t'] as const;
type Delimiter = (typeof DELIMITERS)[number];

/** The number of rows that decide the delimiter. */
const SAMPLE = 100;

/** Returns the rows that are neither empty nor comments. The rows that start with a digit decide the delimiter. */
export function rowsOf(csv: string): Row[] {
  // People align columns with spaces, also in front of a quote.
  const text = csv.replace(/\r\n?/g, '\n').replace(/(^|[,;\t]) +"/gm, '$1"');
  const lines = text.split('\n');
  const sample = lines.filter((line) => /^\s*"?\d/.test(line)).slice(0, SAMPLE);
  // If all rows start with a name, the delimiter is the one that yields the most numbers.
  const [judged, score] = sample.length > 1 ? [sample, scoreOf] : [lines.slice(0, SAMPLE), numbersIn];
  const scores = DELIMITERS.map((delimiter) => sumOf(judged, (line) => score(line, delimiter)));
  const delimiter = DELIMITERS[scores.indexOf(Math.max(...scores))] ?? ',';
  // A quote that is never closed must not swallow the rest of the file.
  const rows =
    readRows(text, delimiter) ?? lines.map((line, i) => ({ line: i + 1, delimiter, cells: cellsOf(line, delimiter) }));
  return rows.filter(({ cells }) => cells.length > 0 && !cells[0]?.text.startsWith('#'));
}

/** Returns null if a quote is never closed. */
function readRows(text: string, delimiter: Delimiter, quote: string | null = '"'): Row[] | null {
  const rows: Row[] = [];
  const options: Options = {
    delimiter,
    quote,
    record_delimiter: '\n',
    comment: '#',
    comment_no_infix: true,
    relax_quotes: true,
    relax_column_count: true,
    cast: (raw, { quoting }) => ({ raw, quoting }),
    on_record(record, { lines }) {
      const fields = record as unknown as { readonly raw: string; readonly quoting: boolean }[];
      const cells = fields.map(({ raw, quoting }) => ({
        text: raw.replaceAll('"', '').trim(),
        isBare: !quoting && !/^[\s"]/.test(raw),
      }));
      // The parser counts up to the last line of a row.
      const line = fields.reduce((last, { raw }) => last - raw.split('\n').length + 1, lines);
      rows.push({ line, delimiter, cells: cells.slice(0, cells.findLastIndex((cell) => cell.text !== '') + 1) });
      return null;
    },
  };
  try {
    parse(text, options);
    return rows;
  } catch {
    return null;
  }
}

const cellsOf = (line: string, delimiter: Delimiter): readonly Cell[] =>
  (readRows(line, delimiter) ?? readRows(line, delimiter, null))?.[0]?.cells ?? [];

/** Counts how many of the first two cells look like a time and a number. */
function scoreOf(line: string, delimiter: Delimiter): number {
  const [time, value] = cellsOf(line, delimiter);
  if (time === undefined || value === undefined || /[;\t]/.test(time.text)) return 0;
  return NUMBER.test(value.text) ? 2 : 1;
}

const numbersIn = (line: string, delimiter: Delimiter): number =>
  cellsOf(line, delimiter).filter(({ text }) => NUMBER.test(text) || !Number.isNaN(unixSeconds(text))).length;

/** Digits with any separators: `1,234.5`, `1.234,5`, `1 234`, `1.2E+03`. */
export const NUMBER = /^[.,]?\d[\d.,'\u2019 \u00a0\u202f]*(?:e[+-]?\d+)?$/i;

export type DecimalMark = '.' | ',';

const formWith = (mark: DecimalMark): RegExp => {
  const thousands = `[${mark === '.' ? ',' : '.'}'\u2019 \u00a0\u202f]`;
  return new RegExp(`^(?=.?\\d)(?:\\d*|[1-9]\\d{0,2}(?:${thousands}\\d{3})+)(?:[${mark}]\\d*)?(?:e[+-]?\\d+)?$`, 'i');
};
const FORMS = { '.': formWith('.'), ',': formWith(',') };

/** Returns NaN unless the text is a number with this decimal mark. Other marks must separate groups of three digits. */
export const numberWith = (text: string, mark: DecimalMark): number =>
  FORMS[mark].test(text)
    ? Number(text.replace(mark === '.' ? /[^\d.e+-]/gi : /[^\d,e+-]/gi, '').replace(',', '.'))
    : Number.NaN;

/** Returns the decimal mark that a number proves. Returns null for `12`, and for `1,200`, which has two readings. */
export function markShownBy(text: string): DecimalMark | null {
  const [point, comma] = [FORMS['.'].test(text), FORMS[','].test(text)];
  return point === comma ? null : point ? '.' : ',';
}

const TIMESTAMP =
  /^(\d{4})[-/](\d\d)[-/](\d\d)[T ](\d\d?):(\d\d)(?::(\d\d)(?:\.\d+)?)? ?(?:Z|UTC|([+-]\d\d):?(\d\d))?$/;

/**
 * Returns the Unix time in seconds of `2026-11-02T10:00:00Z`, `2026/11/02 10:00`, or a Unix time in seconds or milliseconds.
 * Times without an offset count as UTC. Returns NaN for other text.
 */
export function unixSeconds(text: string): number {
  if (/^\d{10}(\d{3})?$/.test(text)) return Number(text.slice(0, 10));
  const [, year, month, day, hour = '', minute, second = '00', hours = '+00', minutes = '00'] =
    TIMESTAMP.exec(text) ?? [];
  if (year === undefined || new Date(`${year}-${month}-${day}`).getUTCDate() !== Number(day)) return Number.NaN;
  return Date.parse(`${year}-${month}-${day}T${hour.padStart(2, '0')}:${minute}:${second}${hours}:${minutes}`) / 1_000;
}
