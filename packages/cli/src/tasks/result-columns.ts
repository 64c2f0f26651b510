/** Adds the results of tasks to their table, with one column for each field. */
import { fieldNames, fieldText, type ResultFields } from '@synkti/jobs/reports';

type Rows = readonly (readonly string[])[];

/** The columns that make room for results, in this order. */
const DISPENSABLE = ['EXECUTIONS', 'NODE', 'AGE', 'PROGRESS', 'COMMIT', 'USER'];
const GAP = 2;

/**
 * Lines that wrap make a table unreadable, so it leaves out other columns first, and then the last fields. The first
 * field always stays.
 * @param rows the header, and then one row for each result
 * @param labels further columns, each with its header. One that is the same in all rows is the first to be left out.
 * @returns the new rows, and the names of the fields that they lack
 */
export function withResultColumns(
  rows: Rows,
  fields: readonly (ResultFields | undefined)[],
  width: number,
  { labels = [], firstField }: { readonly labels?: Rows; readonly firstField?: string | undefined } = {},
): { readonly rows: Rows; readonly omitted: readonly string[] } {
  const names = fieldNames(fields).sort((a, b) => Number(b === firstField) - Number(a === firstField));
  let others = [...(rows[0] ?? []).map((_, at) => rows.map((row) => row[at] ?? '')), ...labels];
  const added = names.map((name) => [name, ...fields.map((one) => (one?.has(name) ? fieldText(one.get(name)) : '-'))]);
  const isTooWide = (): boolean =>
    [...others, ...added].reduce((sum, cells) => sum + widthOf(cells) + GAP, -GAP) > width;
  const uniform = labels.filter((cells) => new Set(cells.slice(1)).size === 1).map(([head]) => head);
  const sorted = firstField?.toUpperCase();
  const needsRoom = names.length > 0 || labels.some(([head]) => !uniform.includes(head) || head === sorted);
  for (const head of [...uniform, ...(needsRoom ? DISPENSABLE : [])])
    if (isTooWide() && head !== sorted) others = others.filter((cells) => cells[0] !== head || isNeeded(cells));
  while (added.length > 1 && isTooWide()) added.pop();
  const shown = [...others, ...added];
  return { rows: rows.map((_, at) => shown.map((cells) => cells[at] ?? '')), omitted: names.slice(added.length) };
}

const widthOf = (cells: readonly string[]): number => cells.reduce((most, { length }) => Math.max(most, length), 0);

/** The progress of unfinished tasks, and the failures of a folded array, appear nowhere else in the table. */
const isNeeded = ([head, ...cells]: readonly string[]): boolean =>
  (head === 'PROGRESS' && cells.some((cell) => cell !== '100%' && cell !== '-')) ||
  (head === 'NODE' && cells.some((cell) => cell.includes(' ')));
