import { describe, expect, it } from 'vitest';
import type { Result } from '../../result.ts';
import {
  History,
  latestOf,
  MAX_CURVES_BYTES,
  newestCurves,
  parseCurves,
  parseLatest,
  writeCurves,
} from '../../tasks/queue/reports/curves.ts';

function valueOrThrow<T>(result: Result<T>): T {
  if (!result.ok) throw new Error(result.error);
  return result.value;
}

const report = (history: History, timeMs: number, fields: Record<string, number>, rank?: string): void =>
  history.add(timeMs, new Map(Object.entries(fields)), rank);
const column = (history: History, at: 1 | 2 | 3) => history.curves.series[0]?.points.map((point) => point[at]) ?? [];

function resumed(history: History, savedMs: number): History {
  const next = new History(valueOrThrow(parseCurves(writeCurves(history.curves))));
  next.resumeAt(savedMs);
  return next;
}

/** Each report comes one millisecond after the previous one. */
function withSteps(...steps: number[]): History {
  const history = new History();
  for (const [timeMs, step] of steps.entries()) report(history, timeMs, { step, loss: timeMs });
  return history;
}

describe('a resume', () => {
  it.each([
    ['drops the steps that are repeated', [0, 1, 2, 3], 1, 2, [0, 1, 2]],
    ['keeps a step that was reported after its save', [0, 1, 2, 3], 1, 3, [0, 1, 2, 3]],
    ['follows a program that loads an older save', [0, 1, 2, 3], 3, 1, [0, 1]],
    ['keeps an earlier fold', [0, 1, 2, 0, 1, 2], 3, 1, [0, 1, 2, 0, 1]],
  ])('%s', (_, steps, savedMs, step, expected) => {
    const history = resumed(withSteps(...steps), savedMs);
    report(history, 100, { step, loss: 7 });
    expect(column(history, 2)).toEqual(expected);
    expect(history.curves.series[0]?.resumes).toEqual([[expected.length - 1, 100, step, 7]]);
  });

  it.each([
    [4, [0, 1, 2, 3, 4]],
    [1, [0, 1]],
  ])('after a report of step 0 at the start goes on where the second one says: %i', (step, expected) => {
    const history = resumed(withSteps(0, 1, 2, 3, 4, 5), 3);
    report(history, 100, { step: 0, loss: 9 });
    report(history, 101, { step, loss: 7 });
    expect(column(history, 2)).toEqual(expected);
    expect(history.curves.series[0]?.resumes).toHaveLength(1);
  });

  it.each([[[3]], [[0, 3]]])('drops the repeated work of a field that is not reported again: %j', (steps) => {
    const first = withSteps(0, 1, 2, 3, 4, 5);
    for (const step of [1, 2, 4]) report(first, step, { step, accuracy: step });
    const history = resumed(first, 1);
    for (const step of steps) report(history, 100, { step, loss: 7 });
    expect(history.curves.series[1]?.points.map(([, , step]) => step)).toEqual([1, 2]);
  });

  it('drops the unsaved points without a step, but only once the program reports again', () => {
    const first = new History();
    for (const timeMs of [1, 2, 3]) report(first, timeMs, { loss: timeMs });
    const third = resumed(resumed(first, 2), 50);
    expect(column(third, 1)).toEqual([1, 2, 3]);
    report(third, 100, { loss: 0 });
    expect(column(third, 1)).toEqual([1, 2, 100]);
  });
});

it('keeps each point of a short series', () => {
  const steps = Array.from({ length: 2_000 }, (_, step) => step);
  expect(column(withSteps(...steps), 3)).toEqual(steps);
});

it('thins a long series evenly, and keeps its ends, its spikes, and NaN', () => {
  const history = new History();
  const odd = new Map([
    [777, 50],
    [778, -50],
    [779, Number.NaN],
    [60_001, Number.POSITIVE_INFINITY],
  ]);
  for (let step = 0; step < 100_000; step++) report(history, step, { step, loss: odd.get(step) ?? Math.sin(step) });
  const { points = [] } = resumed(history, 0).curves.series[0] ?? {};
  expect(points.length).toBeLessThanOrEqual(2_000);
  expect(points.map(([, , step]) => step)).toEqual(expect.arrayContaining([0, 99_999, ...odd.keys()]));
  expect(points.filter(([index, , step, y]) => !Object.is(y, odd.get(index) ?? Math.sin(step ?? 0)))).toEqual([]);
  expect(Math.max(...points.map(([index], at) => index - (points[at - 1]?.[0] ?? 0)))).toBeLessThan(512);
});

it('stays readable if a program keeps inventing long fields', () => {
  const history = new History();
  for (let at = 0; at < 90_000; at++)
    report(history, at, { [`${'\0'.repeat(300)}${Math.floor(at / 400)}`]: Math.sin(at) });
  const text = writeCurves(history.curves);
  expect(text.length).toBeLessThan(MAX_CURVES_BYTES / 2);
  expect(valueOrThrow(parseCurves(text)).series).toHaveLength(200);
});

it('has the latest number of each field and rank in its first line', () => {
  const history = new History();
  report(history, 1, { step: 1, accuracy: 0.5 });
  report(history, 2, { step: 2, loss: Number.NaN });
  report(history, 2, { step: 2, loss: 3 }, '1');
  const expected = { step: 2, accuracy: 0.5, loss: Number.NaN, 'loss (rank 1)': 3 };
  expect(Object.fromEntries(latestOf(history.curves))).toEqual(expected);
  expect(Object.fromEntries(valueOrThrow(parseLatest(writeCurves(history.curves).slice(0, -20))))).toEqual(expected);
});

it('finds the curves of the latest execution', () => {
  expect(newestCurves(['a.1/10.curves', 'a.1/11.live', 'a.1/9.curves'])).toBe('a.1/10.curves');
});
