/** Draws the reported numbers of a task in the terminal, with one line for each field. */
import type { Curves, Series } from '@synkti/core/tasks/queue/reports/curves';
import { showSpan } from '@synkti/core/text/format';
import { fieldsOfNumbers, fieldText, lineOf } from '@synkti/jobs/reports';
import type { Colors } from '../flags.ts';
import { type Column, tableLines } from '../table.ts';

const BARS = '▁▂▃▄▅▆▇█';
const CELLS = 20;
const MAX_LINES = 20;

const shortText = (value: number): string =>
  Math.abs(value) < 1e6 ? String(Number(value.toPrecision(3))) : value.toExponential(1);

function rowOf(series: Series) {
  const { axis, points } = lineOf(series);
  const finite = points.map(({ y }) => y).filter(Number.isFinite);
  const [low, high] = [Math.min(...finite), Math.max(...finite)];
  const [from, to] = [points[0]?.x ?? 0, points.at(-1)?.x ?? 0];
  const count = Math.min(CELLS, points.length);
  const cells = Map.groupBy(points, ({ x }) => Math.round(to === from ? 0 : ((x - from) / (to - from)) * (count - 1)));
  const curve = Array.from({ length: count }, (_, at) => {
    const values = cells.get(at)?.map(({ y }) => y) ?? [];
    if (!values.every(Number.isFinite)) return '!';
    if (values.length === 0) return ' ';
    // The value that is farthest from the cell's median keeps a spike visible, in either direction.
    const median = values.toSorted((a, b) => a - b)[values.length >> 1] ?? 0;
    const value = values.reduce((a, b) => (Math.abs(b - median) > Math.abs(a - median) ? b : a));
    return BARS[high === low ? 0 : Math.round(((value - low) / (high - low)) * (BARS.length - 1))];
  });
  return {
    name: [...fieldsOfNumbers(new Map([[series.name, 0]])).keys()].join(),
    latest: fieldText(series.points.at(-1)?.[3]),
    curve: curve.join(''),
    range: finite.length === 0 ? '-' : [low, high].map(shortText).join(' to '),
    over: axis === 'step' ? `step ${from} to ${to}` : showSpan(to * 1_000),
  };
}

const COLUMNS: Column<ReturnType<typeof rowOf>>[] = [
  { head: 'REPORTED', value: ({ name }) => name },
  { head: 'LATEST', value: ({ latest }) => latest },
  { head: 'CURVE', value: ({ curve }) => curve },
  { head: 'RANGE', dropOrder: 2, value: ({ range }) => range },
  { head: 'OVER', dropOrder: 1, value: ({ over }) => over },
];

/** @param hasResult leaves out the table if it would only repeat the result */
export function curveLines({ series }: Curves, hasResult: boolean, width: number, colors: Colors): string[] {
  if (series.every(({ points }) => points.length <= Number(hasResult))) return [];
  const rows = series.slice(0, MAX_LINES).map(rowOf);
  return [
    '',
    ...tableLines(rows, COLUMNS, width, colors),
    ...(rows.some(({ curve }) => curve.includes('!')) ? ['! stands for NaN or Infinity.'] : []),
    ...(series.length > MAX_LINES ? [`... and ${series.length - MAX_LINES} more (show with --json)`] : []),
  ];
}
