/** Loads over time, for the simulator and for rehearsals. */
import { randomBetween, randomInt, seededRng } from '@synkti/core/rng';
import { UserError } from '@synkti/core/text/user-error';
import { type DecimalMark, markShownBy, NUMBER, numberWith, type Row, rowsOf, unixSeconds } from './csv.ts';
import { type Columns, columnsOf, describeColumn, headerOf, type Table, tableOf, textOf } from './load-columns.ts';

/** Requests per second, for each second. */
export type Load = readonly number[];

const DAY_S = 86_400;

/** Three times the load for a while, as after a campaign. */
export const spikeLoad = (
  base: number,
  { beforeS, lengthS, afterS } = { beforeS: 1_200, lengthS: 600, afterS: 1_800 },
): Load =>
  Array.from({ length: beforeS + lengthS + afterS }, (_, second) =>
    second >= beforeS && second < beforeS + lengthS ? 3 * base : base,
  );

/**
 * A day of a web service: quiet nights, a broad peak in the afternoon, and `peaks` short peaks that begin within two
 * minutes.
 */
export function dailyLoad(mean: number, seed: string, peaks = 8): Load {
  const rng = seededRng(`load ${seed}`);
  const short = Array.from({ length: peaks }, () => {
    const fromS = randomInt(rng, DAY_S - 3_600);
    return { fromS, lengthS: randomBetween(rng, 600, 1_800), height: randomBetween(rng, 0.5, 1.2) };
  });
  return Array.from({ length: DAY_S }, (_, second) => {
    const swing = 1 + 0.6 * Math.sin((2 * Math.PI * (second - DAY_S / 3)) / DAY_S);
    const extra = short.reduce((sum, { fromS, lengthS, height }) => {
      const rise = Math.min(1, (second - fromS) / 120, (fromS + lengthS - second) / 120);
      return sum + height * Math.max(0, rise);
    }, 0);
    return mean * (swing + extra);
  });
}

const MAX_DAYS = 32;
const MAX_RATE = 1e7;

interface Step {
  readonly row: Row;
  readonly fromS: number;
  readonly value: number;
}

/** Returns an error that names a cell. Columns count from 0. */
type Wrong = (row: Row, column: number, fix: string) => UserError;

/**
 * Reads rows such as `60,300`: from second 60 on, 300 requests per second. The last row sets the end. Titles and comments
 * are ignored, and a header can select other columns and units. The times can be timestamps instead. If the titles then name
 * a count or a sum, as in an export of `RequestCount` from CloudWatch, each value is the number of requests in one period.
 *
 * @param report prints how the file was read
 * @throws UserError that names the cell
 */
export function loadFrom(csv: string, name: string, report: (text: string) => void = () => {}): Load {
  const wrong: Wrong = (row, column, fix) => {
    const text = textOf(row, column).slice(0, 40);
    return new UserError(
      `${name}, line ${row.line}, column ${column + 1} is ${text === '' ? 'empty' : `"${text}"`}. ${fix}`,
    );
  };
  const table = tableOf(rowsOf(csv));
  if (table.rows.length < 2 || /^\s*[[{]\s*[{["]/.test(csv)) throw new UserError(`${name} ${whyNoTable(csv)}`);
  const columns = columnsOf(table, name);
  const { time, hasTimestamps, unit } = columns;
  refuseSplitNumbers(table, columns.value, wrong);
  let steps = stepsOf(table.rows, columns, wrong);
  // The APIs of CloudWatch return the newest value first, or the values in any order.
  if (hasTimestamps) steps.sort((a, b) => a.fromS - b.fromS);
  const startS = hasTimestamps ? (steps[0]?.fromS ?? 0) : 0;
  steps = steps.map((step) => ({ ...step, fromS: step.fromS - startS }));
  const gapsS = steps.map(({ fromS }, i) => fromS - (steps[i - 1]?.fromS ?? Number.NEGATIVE_INFINITY));
  const periodS = hasTimestamps && unit?.kind === 'count' ? periodOf(gapsS.slice(1)) : null;
  const divisor = periodS ?? (unit?.kind === 'rate' ? unit.seconds : 1);
  for (const [i, { row, fromS, value }] of steps.entries()) {
    if ((gapsS[i] ?? 0) <= 0)
      throw wrong(row, time, `Each time must be later than that of line ${steps[i - 1]?.row.line}.`);
    if (fromS > MAX_DAYS * DAY_S) throw wrong(row, time, `A load can last at most ${MAX_DAYS} days.`);
    if (value / divisor >= MAX_RATE) throw wrong(row, columns.value, `Use less than ${MAX_RATE} requests per second.`);
  }
  report(`${name}: ${readingOf(table, columns, divisor)}`);
  const load = new Array<number>((steps.at(-1)?.fromS ?? 0) + (periodS ?? 0)).fill(0);
  // A load balancer reports no count for a period without requests.
  for (const [i, { fromS, value }] of steps.entries()) {
    load.fill(value / divisor, fromS, periodS === null ? steps[i + 1]?.fromS : fromS + periodS);
  }
  return load;
}

/** Periods without requests have no row, so each gap is a multiple of the period. Other gaps come from uneven timestamps. */
function periodOf(gapsS: readonly number[]): number {
  const divisor = (a: number, b: number): number => (b === 0 ? a : divisor(b, a % b));
  const common = gapsS.reduce(divisor);
  return common % 60 === 0 ? common : gapsS.reduce((a, b) => Math.min(a, b));
}

function whyNoTable(text: string): string {
  const command = 'run aws cloudwatch get-metric-statistics with --statistics Sum --output text';
  if (/^\s*[[{]/.test(text)) return `is JSON, but a load is a table. Save it as CSV, or ${command}.`;
  if (/^TIMESTAMPS\t/m.test(text)) return `has its times and its values in separate rows. Instead, ${command}.`;
  return 'needs at least two rows with seconds and requests per second, such as 60,300.';
}

function readingOf(table: Table, { time, value, hasTimestamps, timeUnitS, unit }: Columns, divisor: number): string {
  const steps = hasTimestamps || timeUnitS === 1 ? '' : ` in units of ${timeUnitS} s`;
  const places = `the time is ${describeColumn(table, time)}${steps}, and the load is ${describeColumn(table, value)}.`;
  if (divisor !== 1) return `${places} Each value counts the requests in ${divisor} s.`;
  const advice = hasTimestamps && unit === null ? ' If they are sums per period, name the column "Sum".' : '';
  return `${places} The values are read as requests per second.${advice}`;
}

/** `0,1,200` is either 1,200 requests, or one request and a third column. Only a header that fits all rows decides that. */
function refuseSplitNumbers(table: Table, valueColumn: number, wrong: Wrong): void {
  const { rows } = table;
  const width = headerOf(table)?.cells.length ?? 0;
  const next = valueColumn + 1;
  if (width > next && rows.every((row) => row.cells.length <= width && NUMBER.test(textOf(row, next)))) return;
  for (const row of rows.filter(({ delimiter }) => delimiter === ',')) {
    const fits = row.cells.length <= width;
    // In a row with too many cells, an earlier number can be the split one.
    for (let column = next; column >= (fits ? next : 2); column--) {
      const joined = `${textOf(row, column - 1)},${textOf(row, column)}`;
      if (row.cells[column]?.isBare !== true || !/^\d+,\d+(\.\d+)?$/.test(joined)) continue;
      if (fits && !/^[1-9]\d{0,2},\d{3}\b/.test(joined)) continue;
      const fix = `If "${joined}" is one number, write it without the comma. Otherwise, add a header that names each column.`;
      throw wrong(row, column, fix);
    }
  }
}

function stepsOf(rows: readonly Row[], read: Columns, wrong: Wrong): Step[] {
  const { time, hasTimestamps, timeUnitS } = read;
  const columns = hasTimestamps ? [read.value] : [time, read.value];
  const proof = rows
    .flatMap((row) => columns.map((column) => ({ row, column, mark: markShownBy(textOf(row, column)) })))
    .find(({ mark }) => mark !== null);
  const numberAt = (row: Row, column: number, wanted: string): number => {
    const text = textOf(row, column);
    // Where commas separate the columns, a point is a decimal point.
    const mark: DecimalMark | null = proof?.mark ?? (row.delimiter === ',' && !text.includes(',') ? '.' : null);
    const [withPoint, withComma] = [numberWith(text, '.'), numberWith(text, ',')];
    if (Number.isNaN(withPoint) && Number.isNaN(withComma)) throw wrong(row, column, `Use ${wanted}.`);
    if (mark === null && withPoint !== withComma) {
      const [whole, fraction] = [Math.max(withPoint, withComma), Math.min(withPoint, withComma)];
      throw wrong(row, column, `It can mean ${whole} or ${fraction}. Write ${whole}, or add a digit: ${text}0.`);
    }
    const value = mark === ',' ? withComma : withPoint;
    if (!Number.isNaN(value) || proof === undefined) return value;
    const other = `line ${proof.row.line} has "${textOf(proof.row, proof.column)}"`;
    throw wrong(row, column, `Use the same decimal mark in all rows: ${other}.`);
  };
  return rows.map((row) => {
    const wanted = hasTimestamps ? TIMESTAMPS : `whole seconds such as 60, or ${TIMESTAMPS}`;
    const exactS = hasTimestamps ? unixSeconds(textOf(row, time)) : numberAt(row, time, wanted) * timeUnitS;
    const fromS = Math.round(exactS);
    if (!(Math.abs(exactS - fromS) < 1e-6)) throw wrong(row, time, `Use ${wanted}.`);
    return { row, fromS, value: numberAt(row, read.value, 'a number of requests, such as 300 or 0') };
  });
}

const TIMESTAMPS = 'a timestamp such as 2026-11-02T10:00:00Z in each row';
