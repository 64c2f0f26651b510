/** Sets of array indexes, stored as ascending ranges, because an array can have 100,000 members. */
import { type Field, Problem } from '../../spec/field.ts';
import { BOUNDS } from '../queue/fields.ts';

/** Both ends are included. */
export type Range = readonly [from: number, to: number];
export type Ranges = readonly Range[];

export function readRange(field: Field): Range {
  const [from = 0, to = 0] = field.list(2, 2).map((end) => end.integer(0, BOUNDS.arrayIndex));
  if (from > to) throw new Problem(`${field.name} ends before it starts.`);
  return [from, to];
}

export function readRanges(field: Field): Ranges {
  const ranges = field.list(0, BOUNDS.arrayIndex + 1).map(readRange);
  if (ranges.every(([from], i) => from > (ranges[i - 1]?.[1] ?? -1))) return ranges;
  throw new Problem(`${field.name} must be in ascending order.`);
}

export function rangesOf(indexes: Iterable<number>): Ranges {
  const ranges: [number, number][] = [];
  for (const index of [...indexes].sort((a, b) => a - b)) {
    const last = ranges.at(-1);
    if (last !== undefined && index <= last[1] + 1) last[1] = index;
    else ranges.push([index, index]);
  }
  return ranges;
}

/** Returns the first `limit` indexes. */
export function indexesIn(ranges: Ranges, limit = Number.POSITIVE_INFINITY): number[] {
  const indexes: number[] = [];
  for (const [from, to] of ranges) {
    for (let index = from; index <= to && indexes.length < limit; index++) indexes.push(index);
  }
  return indexes;
}

export const countIndexes = (ranges: Ranges): number => ranges.reduce((sum, [from, to]) => sum + to - from + 1, 0);

export const hasIndex = (ranges: Ranges, index: number): boolean =>
  ranges.some(([from, to]) => from <= index && index <= to);

/** Its time and memory depend on the number of ranges, and not on their lengths. */
export function subtract(ranges: Ranges, removed: Ranges): Ranges {
  const rest: Range[] = [];
  let next = 0;
  for (const [first, to] of ranges) {
    let from = first;
    for (let cut = removed[next]; cut !== undefined && cut[0] <= to; cut = removed[++next]) {
      if (cut[0] > from) rest.push([from, cut[0] - 1]);
      from = Math.max(from, cut[1] + 1);
      if (cut[1] > to) break;
    }
    if (from <= to) rest.push([from, to]);
  }
  return rest;
}

export const withoutIndexes = (ranges: Ranges, indexes: readonly number[]): Ranges =>
  indexes.length === 0 ? ranges : subtract(ranges, rangesOf(indexes));

export const overlap = (a: Ranges, b: Ranges): boolean =>
  a.some(([from, to]) => b.some((other) => from <= other[1] && other[0] <= to));
