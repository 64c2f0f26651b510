/** Finds the rows with data in a load file, and its columns with the time and the load. It stops if it has a doubt. */

import { UserError } from '@synkti/core/text/user-error';
import { NUMBER, type Row, unixSeconds } from './csv.ts';
import {
  isOtherMetric,
  namesTotal,
  namesWholeLoad,
  rankOf,
  TOP_RANK,
  timeUnitOf,
  type Unit,
  unitOf,
} from './load-titles.ts';

export interface Table {
  readonly titles: readonly Row[];
  readonly rows: readonly Row[];
}

/** Columns count from 0. */
export interface Columns {
  readonly time: number;
  readonly value: number;
  readonly hasTimestamps: boolean;
  /** The seconds in one unit of the time, if it is not a timestamp. */
  readonly timeUnitS: number;
  /** It is null if the file names no unit for the values. */
  readonly unit: Unit | null;
}

export const textOf = ({ cells }: Row, column: number): string => cells[column]?.text ?? '';

const isNumber = (text: string): boolean => NUMBER.test(text.replace(/^[+-]/, ''));
const isTimestamp = (text: string): boolean => !Number.isNaN(unixSeconds(text));
const valuesIn = ({ cells }: Row): number => cells.filter(({ text }) => isNumber(text) || isTimestamp(text)).length;

/** Rows with a mistake count as data too, so that they cause an error and are not skipped as titles. */
function startsLikeData(row: Row): boolean {
  const [time, value] = [textOf(row, 0), textOf(row, 1)];
  return isNumber(time) || isTimestamp(time) || (/^(\d|$)/.test(time) && /^[+-]?\.?\d/.test(value));
}

/** Separates the titles from the data. */
export function tableOf(all: readonly Row[]): Table {
  const complete = all.findIndex((row) => startsLikeData(row) && valuesIn(row) > 1);
  // Above a header, a year or a date is a title. A year alone is one in any place above the data.
  const header = all
    .slice(0, Math.max(0, complete))
    .findLastIndex((row) => row.cells.length > 1 && valuesIn(row) === 0);
  const isTitle = (row: Row, at: number): boolean =>
    at < header || (at < complete && row.cells.length === 1 && /^(19|20)\d\d\b/.test(textOf(row, 0)));
  let first = all.findIndex((row, at) => startsLikeData(row) && !isTitle(row, at));
  // The first column can be a name, as in the output of the AWS CLI.
  if (complete < 0 && all.some((row) => valuesIn(row) > 1 && !startsLikeData(row)) && first < 0) {
    first = all.findIndex((row) => valuesIn(row) > 1);
  }
  return first < 0 ? { titles: all, rows: [] } : { titles: all.slice(0, first), rows: all.slice(first) };
}

export const headerOf = ({ titles }: Table): Row | undefined => titles.findLast(({ cells }) => cells.length > 1);

const nameOf = (table: Table, column: number): string => headerOf(table)?.cells[column]?.text ?? '';

/** Returns `column 2 ("rps")`. */
export function describeColumn(table: Table, column: number): string {
  const name = nameOf(table, column);
  return `column ${column + 1}${name === '' ? '' : ` ("${name.length > 80 ? `${name.slice(0, 80)}...` : name}")`}`;
}

/** @throws UserError if the table has more than one reading */
export function columnsOf(table: Table, file: string): Columns {
  const time = timeColumn(table, file);
  const hasTimestamps = table.rows.some((row) => isTimestamp(textOf(row, time)));
  const value = valueColumn(table, time, hasTimestamps, file);
  // The AWS CLI prints no header, and ends each row with its unit.
  const [first] = table.rows;
  const isOfCli = first !== undefined && textOf(first, 0) === 'DATAPOINTS';
  const unit = isOfCli
    ? unitOf(textOf(first, time + 1))
    : (unitOf(nameOf(table, value)) ?? unitOf(titlesOf(table, value)));
  if (isOfCli ? !/^(Count|None|$)/.test(textOf(first, time + 1)) : isOtherMetric(nameOf(table, value))) {
    throw new UserError(
      `${file} has no column with requests: ${describeColumn(table, value)} is another metric. If it is the whole load, name it "rps", or "Sum" for requests per period.`,
    );
  }
  if (unit?.kind === 'doubt') throw new UserError(`${file}: ${describeColumn(table, value)} ${unit.reason}.`);
  return { time, value, hasTimestamps, timeUnitS: timeUnitIn(table, time) ?? 1, unit };
}

/** CloudWatch writes several rows of titles, and only one of them has the name of the metric for certain. */
const titlesOf = ({ titles }: Table, column: number): string => titles.map((row) => textOf(row, column)).join(' ');

/** A row with units can follow the header. */
const timeUnitIn = ({ titles }: Table, column: number): number | null =>
  titles
    .filter(({ cells }) => cells.length > 1)
    .slice(-2)
    .map((row) => timeUnitOf(textOf(row, column)))
    .findLast((unit) => unit !== null) ?? null;

/** The first rows show what a column contains. */
const SAMPLE = 100;
const cellsOf = ({ rows }: Table, column: number): string[] => rows.slice(0, SAMPLE).map((row) => textOf(row, column));
const columnsIn = (table: Table): number[] => [
  ...Array(Math.max(...table.rows.slice(0, SAMPLE).map(({ cells }) => cells.length))).keys(),
];

const hasIndexTitle = (table: Table, column: number): boolean =>
  /^(index|id|row|#|unnamed: \d+)$/i.test(nameOf(table, column)) || (column === 0 && nameOf(table, 0) === '');

function timeColumn(table: Table, file: string): number {
  const has = (column: number, test: (text: string) => boolean): boolean => cellsOf(table, column).some(test);
  if (has(0, isTimestamp)) return 0;
  const numbersOf = (column: number): number[] => cellsOf(table, column).map((text) => Number(text || Number.NaN));
  const grows = (column: number): boolean => numbersOf(column).every((n, at, all) => n > (all[at - 1] ?? -1));
  const isNamed = (column: number): boolean => timeUnitIn(table, column) !== null;
  const all = columnsIn(table);
  // R omits the title of its row numbers, which moves all others to the left.
  const hasAllTitles = (headerOf(table)?.cells.length ?? 0) >= all.length;
  const isIndex = numbersOf(0).every((n, at, [start = 0]) => start <= 1 && n === start + at);
  if (!isNamed(0)) {
    const found =
      all.find((column) => isNamed(column) && (grows(column) || has(column, isTimestamp))) ??
      all.find((column) => (isIndex || !grows(0)) && has(column, (text) => isTimestamp(text) && !isNumber(text))) ??
      all.find((column) => isNamed(column) && (isIndex || rankOf(nameOf(table, 0)) > 0));
    if (found !== undefined) return found;
  }
  const isUnnamed = !hasAllTitles || (!isNamed(0) && rankOf(nameOf(table, 1)) <= 0);
  const canBeIndex = (isIndex && numbersOf(1)[0] === 0) || (hasAllTitles && hasIndexTitle(table, 0));
  if (canBeIndex && isUnnamed && grows(1) && cellsOf(table, 2).every(isNumber)) {
    throw new UserError(
      `${file}: column 1 can be the time, or only the number of the row. Name each column in a header, such as row,seconds,rps.`,
    );
  }
  return 0;
}

function valueColumn(table: Table, time: number, hasTimestamps: boolean, file: string): number {
  const isNamed = (column: number): boolean => nameOf(table, column) !== '';
  const numeric = columnsIn(table).filter(
    (column) => column !== time && (cellsOf(table, column).some(isNumber) || rankOf(nameOf(table, column)) > 1),
  );
  const others = numeric.filter((column) => !hasIndexTitle(table, column));
  // Without titles, the load follows the time in the first column.
  const candidates =
    time === 0 ? numeric.filter((one) => one === 1 || isNamed(one)) : others.length > 0 ? others : numeric;
  // In a file with seconds, the second column is the load unless the titles say otherwise. An export has any order.
  const isUsual = (column: number): boolean => !hasTimestamps && time === 0 && column === 1;
  const isWhole = (column: number): boolean => namesWholeLoad(nameOf(table, column));
  const isTotal = (column: number): boolean => namesTotal(nameOf(table, column));
  const hasWhole = candidates.some((column) => isTotal(column) || (isUsual(column) && isWhole(column)));
  const hasPart = candidates.some((column) => !isWhole(column) && rankOf(nameOf(table, column)) > 0);
  const fitting = hasWhole && hasPart ? candidates.filter(isWhole) : candidates;
  const ranks = fitting.map((column) => {
    const rank = rankOf(nameOf(table, column)) || rankOf(titlesOf(table, column));
    if (!isUsual(column) || rank < 0) return rank;
    // Beside a rate, a total can be the load or a running sum. And one part of the load is as good as another.
    if (isTotal(column) && rank < TOP_RANK) return TOP_RANK;
    return rank > 1 && !isWhole(column) && !fitting.some(isWhole) ? rank : Math.max(rank, 1) + 0.5;
  });
  const best = fitting.filter((_, at) => ranks[at] === Math.max(...ranks));
  if (best.length <= 1) return best[0] ?? time + 1;
  const shown = best.slice(0, 4).map((column) => describeColumn(table, column));
  throw new UserError(
    `${file}: the load can be ${shown.join(' or ')}. Keep only one of these columns, or add them up in a single one.`,
  );
}
