/** Tells a printed result from the mere count of a program's steps, which is right however wrongly it resumes. Pure. */
import { numbersIn, seriesOf, type Trace } from '../same-result/trace.ts';

/** With fewer values, any numbers have a constant distance. */
const MIN_VALUES = 3;

/** True if each number in the last lines of the plain run is one that the program counts through, or that never changes. */
export function printsOnlyCounters([plain]: Trace, lineCount: number): boolean {
  const lines = plain?.sightings.filter(({ kind }) => kind === 'line') ?? [];
  const counters = new Set<number>();
  for (const series of seriesOf(lines).values()) {
    const rows = series.map(({ value }) => numbersIn(value));
    for (const [column, start] of rows.length < MIN_VALUES ? [] : (rows[0] ?? []).entries()) {
      const values = rows.map((row) => row[column] ?? Number.NaN);
      const step = (values[1] ?? 0) - start;
      if (values.every((value, at) => value === start + at * step)) for (const value of values) counters.add(value);
    }
  }
  // A program that counts from zero often prints the number of its steps at its end.
  const isCounter = (value: number): boolean => counters.has(value) || counters.has(value - 1);
  return lines.slice(-lineCount).every(({ value }) => numbersIn(value).every(isCounter));
}
