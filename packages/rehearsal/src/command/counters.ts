/** Tells a printed result from the mere count of a program's steps, which is right however wrongly it resumes. Pure. */
import { fieldsOf } from '../same-result/fields.ts';
import { numbersIn, seriesOf, type Trace } from '../same-result/trace.ts';

/** With fewer values, any numbers have a constant distance. */
const MIN_VALUES = 3;
/** The end of a progress bar, such as "100%" or "50/50". */
const COMPLETE = /\b100%|\b(\d+) ?\/ ?\1\b/g;

/** A comparison leaves times out, so they prove nothing either. */
const comparedNumbers = (line: string): number[] =>
  [...fieldsOf(line).values()].flatMap(({ value, isTime }) => (isTime ? [] : numbersIn(value)));

/** An outer counter stands still, and an inner one starts again. */
function isCount(values: readonly number[]): boolean {
  const [start = 0] = values;
  const step = (values.find((value) => value !== start) ?? start) - start;
  return values.every((value, at) => value === start || [0, step].includes(value - (values[at - 1] ?? value)));
}

/** True if each number in the last lines of the plain run is one that the program counts through, or that never changes. */
export function printsOnlyCounters([plain]: Trace, lineCount: number): boolean {
  const lines = plain?.sightings.filter(({ kind }) => kind === 'line') ?? [];
  const counters = new Set<number>();
  for (const series of seriesOf(lines).values()) {
    const rows = series.map(({ value }) => comparedNumbers(value));
    for (const column of rows.length < MIN_VALUES ? [] : (rows[0] ?? []).keys()) {
      const values = rows.map((row) => row[column] ?? Number.NaN);
      if (isCount(values)) for (const value of values) counters.add(value);
    }
  }
  // A program that counts from zero often prints the number of its steps at its end.
  const isCounter = (value: number): boolean => counters.has(value) || counters.has(value - 1);
  return lines.slice(-lineCount).every(({ value }) => comparedNumbers(value.replace(COMPLETE, '')).every(isCounter));
}
