/**
 * The history of the numbers that a program reports. Each execution stores all of it, including what it has inherited, so a
 * reader needs only the newest object of a task. That has two lines of JSON: the latest numbers, and the series.
 */
import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, orNull } from '../../../spec/field.ts';
import { MIB } from '../../../units.ts';
import { readBounded } from '../fields.ts';

/** `index` counts the reports of its series, also those that thinning has removed. */
export type Point = readonly [index: number, timeMs: number, step: number | null, value: number];

export interface Series {
  readonly name: string;
  /** In the order of their reports. */
  points: Point[];
  /** The first point of each execution that has resumed the series. */
  resumes: Point[];
}

export interface Curves {
  readonly series: readonly Readonly<Series>[];
  /** The time of the restored checkpoint, until the resumed program reports. Later points may be of lost work. */
  readonly savedMs?: number | undefined;
}

export type Numbers = ReadonlyMap<string, number>;

export const MAX_SERIES = 200;
const MAX_NAME = 100;
const MAX_POINTS = 2_000;
/** Many series share this many points. */
const MAX_TOTAL_POINTS = 40_000;
const MAX_RESUMES = 20;
const MAX_LATEST = 50;
/** The first line fits into this, even if JSON escapes each character of its names. */
export const LATEST_BYTES = MIB / 16;
export const MAX_CURVES_BYTES = 8 * MIB;

/** Collects the reports of one execution, after those that it has inherited. */
export class History {
  readonly #series: Map<string, Series>;
  /** The inherited series that have no new point yet. */
  readonly #inherited: Set<Series>;
  /** The inherited points of each series that has only one new point so far. */
  readonly #beforeResume = new Map<Series, Point[]>();
  #savedMs: number | undefined;
  #hasReported = false;

  constructor({ series, savedMs }: Curves = { series: [] }) {
    this.#series = new Map(series.map((one) => [one.name, { ...one, points: [...one.points] }]));
    this.#inherited = new Set(this.#series.values());
    this.#savedMs = savedMs;
  }

  get curves(): Curves {
    const series = [...this.#series.values()].filter(({ points }) => points.length > 0);
    return { series, savedMs: this.#hasReported ? undefined : this.#savedMs };
  }

  /** Says that the restored state has the work up to this time. */
  resumeAt(savedMs: number): void {
    this.#savedMs = Math.min(this.#savedMs ?? savedMs, savedMs);
  }

  /** @param rank gets series of its own, unless it is empty */
  add(timeMs: number, numbers: Numbers, rank = ''): void {
    const given = numbers.get('step');
    const step = given !== undefined && Number.isFinite(given) ? given : null;
    if (!this.#hasReported)
      for (const one of this.#inherited) this.#drop(one, (point) => point[2] === null && this.#isUnsaved(point));
    this.#hasReported = true;
    for (const [field, value] of numbers) {
      // A report of nothing but the step still shows how far the program is.
      if (field === 'step' && numbers.size > 1) continue;
      const name = `${field}${rank && ` (rank ${rank})`}`.slice(-MAX_NAME);
      const series = this.#series.get(name) ?? { name, points: [], resumes: [] };
      if (!this.#series.has(name) && this.#series.size < MAX_SERIES)
        for (const other of this.#series.set(name, series).values()) this.#thin(other);
      const isResumed = this.#resumes(series, step);
      if (isResumed && step !== null) this.#dropFrom(series, step);
      const point: Point = [(series.points.at(-1)?.[0] ?? -1) + 1, timeMs, step, value];
      series.points.push(point);
      if (isResumed) series.resumes = [...series.resumes, point].slice(-MAX_RESUMES);
      this.#thin(series);
    }
  }

  /**
   * True if this point says where the program goes on. That is the first one, unless the second skips old points: a program can
   * report step 0 at each start, and only then load its save.
   */
  #resumes(series: Series, step: number | null): boolean {
    const [old = [], first = null] = [this.#beforeResume.get(series), series.points.at(-1)?.[2]];
    this.#beforeResume.delete(series);
    if (this.#inherited.delete(series)) {
      this.#beforeResume.set(series, [...series.points]);
      return true;
    }
    const skipped = old.filter(([, , one]) => one !== null && one > (first ?? one) && one < (step ?? one));
    if (skipped.length < 2) return false;
    [series.points, series.resumes] = [old, series.resumes.slice(0, -1)];
    return true;
  }

  #isUnsaved([, timeMs]: Point): boolean {
    return timeMs > (this.#savedMs ?? timeMs);
  }

  #drop(series: Series, isRepeated: (point: Point, at: number) => boolean): void {
    series.points = series.points.filter((point, at) => !isRepeated(point, at));
  }

  /**
   * The first step after a resume tells which work is repeated, also if the program reports after it saves, or loads an older
   * save. Saved points stay if they precede a reset of the step, as those of an earlier fold do. A series that the program
   * may not report again loses its points of that work too.
   */
  #dropFrom(series: Series, first: number): void {
    const { points } = series;
    const resetAt = points.findLastIndex(([, , step], at) => step !== null && step < (points[at - 1]?.[2] ?? step));
    this.#drop(series, (point, at) => (point[2] ?? first - 1) >= first && (at >= resetAt || this.#isUnsaved(point)));
    const repeated = points.find((point, at) => point !== series.points[at]);
    if (repeated === undefined || !this.#isUnsaved(repeated)) return;
    for (const other of this.#inherited) this.#drop(other, ([, timeMs]) => timeMs >= repeated[1]);
  }

  /** Keeps the ends of a long series and, of each group of reports, the lowest, the highest, and the first that is not finite. */
  #thin(series: Series): void {
    const limit = Math.min(MAX_POINTS, Math.floor(MAX_TOTAL_POINTS / this.#series.size));
    const { points } = series;
    if (points.length <= limit) return;
    // With powers of two, each group consists of whole earlier groups, so old reports are as dense as new ones.
    const width = 2 ** Math.ceil(Math.log2((4 * (points.at(-1)?.[0] ?? 0)) / limit));
    const kept = new Set([points[0], points.at(-1)]);
    for (const group of Map.groupBy(points, ([index]) => Math.floor(index / width)).values()) {
      const finite = group.filter((point) => Number.isFinite(point[3])).sort((a, b) => a[3] - b[3]);
      for (const point of [finite[0], finite.at(-1), group.find((one) => !Number.isFinite(one[3]))]) kept.add(point);
    }
    series.points = points.filter((point) => kept.has(point));
  }
}

/** Returns the step of the latest report that has one, and the last value of each series. */
export function latestOf({ series }: Curves): Numbers {
  const ends = series.flatMap(({ name, points }) => points.slice(-1).map((point) => ({ name, point })));
  const [newest] = ends.filter(({ point }) => point[2] !== null).sort((a, b) => b.point[1] - a.point[1]);
  const step = newest?.point[2] ?? null;
  const values = ends.map(({ name, point }) => [name, point[3]] as const);
  const all = step === null ? values : [['step', step] as const, ...values.filter(([name]) => name !== 'step')];
  return new Map(all.slice(0, MAX_LATEST));
}

/** JSON has no NaN and no Infinity, so they become texts. */
export const jsonNumber = (value: number): number | string => (Number.isFinite(value) ? value : String(value));

export function writeCurves(curves: Curves): string {
  const latest = [...latestOf(curves)].map(([name, value]) => ({ name, value: jsonNumber(value) }));
  const rows = (points: readonly Point[]) => points.map(([index, ms, step, y]) => [index, ms, step, jsonNumber(y)]);
  const series = curves.series.map((one) => ({ name: one.name, points: rows(one.points), resumes: rows(one.resumes) }));
  return `${JSON.stringify({ format: FORMAT.curves, latest })}\n${JSON.stringify({ ...curves, series })}\n`;
}

const finite = (field: Field): number => field.number(-Number.MAX_VALUE, Number.MAX_VALUE);
const name = (field: Field): string => field.text(/^.{0,100}$/s, 'the name of a field');
const value = (field: Field): number =>
  typeof field.json === 'string' ? Number(field.oneOf('NaN', 'Infinity', '-Infinity')) : finite(field);

const points = (field: Field): Point[] =>
  field.list(0, MAX_POINTS).map((point) => {
    const [index, timeMs, step, y] = point.list(4, 16) as [Field, Field, Field, Field];
    return [index.integer(0, Number.MAX_SAFE_INTEGER), finite(timeMs), orNull(finite)(step), value(y)];
  });

/** @param text needs only the first line of the object */
export const parseLatest = (text: string): Result<Numbers> =>
  readBounded('curves', text.split('\n', 1).join(), LATEST_BYTES, (field) => {
    field.format(FORMAT.curves);
    const latest = field.at('latest').list(0, MAX_LATEST);
    return new Map(latest.map((one) => [name(one.at('name')), value(one.at('value'))]));
  });

export function parseCurves(text: string): Result<Curves> {
  const latest = parseLatest(text);
  if (!latest.ok) return latest;
  return readBounded('curves', text.slice(text.indexOf('\n') + 1), MAX_CURVES_BYTES, (field) => ({
    series: field
      .at('series')
      .list(0, MAX_SERIES)
      .map((one) => ({
        name: name(one.at('name')),
        points: points(one.at('points')),
        resumes: points(one.at('resumes')),
      })),
    savedMs: optional(finite)(field.at('savedMs')),
  }));
}

/** Returns the key of the newest curves among the keys of one task's logs. */
export const newestCurves = (keys: readonly string[]): string | undefined =>
  keys
    .filter((key) => /\/\d+\.curves$/.test(key))
    .sort((a, b) => a.length - b.length || (a < b ? -1 : 1))
    .at(-1);
