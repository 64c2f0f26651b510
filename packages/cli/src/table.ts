/** Formats tables without borders. Columns are as wide as their content, and wide terminals show more of them. */
import { padding, textWidth } from '@synkti/client/terminal';
import type { Colors } from './flags.ts';

export interface Column<T> {
  readonly head: string;
  readonly value: (row: T) => string;
  /** Colors a cell. It gets the text with its padding. */
  readonly style?: (text: string, row: T) => string;
  /** Aligns the column to the right, for numbers. */
  readonly right?: boolean;
  /** Minimum terminal width for this column. Absent: always shown. */
  readonly from?: number;
  /** Order in which columns are removed if the table is too wide: the highest number first. Absent: never removed. */
  readonly dropOrder?: number;
}

const GAP = '  ';
const MIN_WIDTH = 40;
/** Used when the width is unknown. */
const WIDTH = 80;

export const terminalWidth = (stream: { readonly columns?: number } = process.stdout, env = process.env): number => {
  const columns = Number(env.COLUMNS);
  const width = stream.columns || (Number.isSafeInteger(columns) && columns > 0 ? columns : WIDTH);
  return Math.max(MIN_WIDTH, width);
};

/** Joins blocks of lines, with an empty line between them. It omits empty blocks. */
export const paragraphs = (blocks: readonly (readonly string[])[]): string =>
  blocks
    .filter((lines) => lines.length > 0)
    .map((lines) => `${lines.join('\n')}\n`)
    .join('\n');

/** Returns the lines of a table, with its header. It omits columns that are empty in all rows. */
export function tableLines<T>(
  rows: readonly T[],
  columns: readonly Column<T>[],
  width: number,
  colors: Colors,
): string[] {
  const wanted = columns.filter(
    (column) => (column.from ?? 0) <= width && rows.some((row) => column.value(row) !== ''),
  );
  const shown = fitting(rows, wanted, width);
  const cells = rows.map((row) => shown.map((column) => column.value(row)));
  const widths = shown.map((column) => widthOf(rows, column));
  const pad = (text: string, i: number): string => {
    const last = i === shown.length - 1;
    if (shown[i]?.right === true) return padding(text, widths[i] ?? 0) + text;
    return last ? text : text + padding(text, widths[i] ?? 0);
  };
  const head = shown.map((column, i) => colors.dim(pad(column.head, i))).join(GAP);
  const lines = rows.map((row, r) =>
    shown
      .map((column, i) => {
        const text = pad(cells[r]?.[i] ?? '', i);
        return column.style === undefined ? text : column.style(text, row);
      })
      .join(GAP)
      .trimEnd(),
  );
  return [head.trimEnd(), ...lines];
}

function fitting<T>(rows: readonly T[], columns: readonly Column<T>[], width: number): readonly Column<T>[] {
  const widths = new Map(columns.map((column) => [column, widthOf(rows, column)]));
  const optional = columns
    .filter(({ dropOrder }) => dropOrder !== undefined)
    .sort((a, b) => (b.dropOrder ?? 0) - (a.dropOrder ?? 0));
  let shown = columns;
  const total = (): number => shown.reduce((sum, one) => sum + (widths.get(one) ?? 0) + GAP.length, -GAP.length);
  for (const dropped of optional) {
    if (total() <= width) break;
    shown = shown.filter((column) => column !== dropped);
  }
  return shown;
}

const widthOf = <T>(rows: readonly T[], { head, value }: Column<T>): number =>
  rows.reduce((most, row) => Math.max(most, textWidth(value(row))), textWidth(head));
