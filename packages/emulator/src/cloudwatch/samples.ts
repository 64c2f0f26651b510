/**
 * The values that alarms evaluate, by minute. These minutes follow the emulator's time scale, like the schedules that
 * produce the values, so they are counted instead of being read from a clock. GetMetricData asks by the clock, so the
 * values are also kept by the second in which they arrived.
 */
import { z } from 'zod';
import { parseJson } from '../json.ts';

export interface MetricId {
  readonly Namespace: string;
  readonly MetricName: string;
  readonly Dimensions: readonly { readonly Name: string; readonly Value: string }[];
}

/** The values of one metric in a period. */
export interface Summary {
  readonly SampleCount: number;
  readonly Sum: number;
  readonly Minimum: number;
  readonly Maximum: number;
}

/** An alarm evaluates at most one day, and looks back a little further. */
const KEPT_MINUTES = 3 * 1_440;
/** Limits the memory that a function can fill with new dimensions. */
const MAX_METRICS_PER_MINUTE = 1_000;
/** Of each metric, the seconds with values that GetMetricData can return. */
const KEPT_SECONDS = 5_000;

/** How late the metrics of a service reach alarms. AWS documents no bound, and this is what users have measured. */
const LATE_MINUTES: ReadonlyMap<string, number> = new Map([['AWS/ApplicationELB', 3]]);

/** The dimensions must match exactly, in any order. */
const keyOf = ({ Namespace, MetricName, Dimensions }: MetricId): string =>
  JSON.stringify([Namespace, MetricName, Dimensions.map(({ Name, Value }) => `${Name}=${Value}`).sort()]);

const merge = (a: Summary | null, b: Summary): Summary =>
  a === null
    ? b
    : {
        SampleCount: a.SampleCount + b.SampleCount,
        Sum: a.Sum + b.Sum,
        Minimum: Math.min(a.Minimum, b.Minimum),
        Maximum: Math.max(a.Maximum, b.Maximum),
      };

/** A line in the embedded metric format. Its other fields hold the values of the metrics and of their dimensions. */
const embedded = z.looseObject({
  _aws: z.object({
    CloudWatchMetrics: z.array(
      z.object({
        Namespace: z.string(),
        Dimensions: z.array(z.array(z.string())),
        Metrics: z.array(z.object({ Name: z.string() })),
      }),
    ),
  }),
});

export class Samples {
  #current = new Map<string, Summary>();
  /** The minutes that have ended, the newest first. */
  readonly #ended: ReadonlyMap<string, Summary>[] = [];
  readonly #timelines = new Map<string, { readonly metric: MetricId; readonly seconds: Map<number, Summary> }>();
  readonly #now: () => number;
  readonly #minuteMs: number;

  /**
   * @param now the wall clock, in ms
   * @param timeScale how much shorter the emulator's minutes are
   */
  constructor(now: () => number = Date.now, timeScale = 1) {
    this.#now = now;
    this.#minuteMs = timeScale * 60_000;
  }

  /** Adds `count` samples with the same value to the current minute. */
  add(metric: MetricId, value: number, count = 1): void {
    const key = keyOf(metric);
    const known = this.#current.get(key) ?? null;
    if (count === 0 || (known === null && this.#current.size >= MAX_METRICS_PER_MINUTE)) return;
    const added = { SampleCount: count, Sum: value * count, Minimum: value, Maximum: value };
    this.#current.set(key, merge(known, added));
    if (!this.#timelines.has(key) && this.#timelines.size >= MAX_METRICS_PER_MINUTE) return;
    const seconds = this.#timelines.get(key)?.seconds ?? new Map<number, Summary>();
    // A late service reports a minute at its end, with the time of its start.
    const second = Math.floor((this.#now() - (LATE_MINUTES.has(metric.Namespace) ? this.#minuteMs : 0)) / 1_000);
    seconds.set(second, merge(seconds.get(second) ?? null, added));
    if (seconds.size > KEPT_SECONDS) seconds.delete(seconds.keys().next().value ?? second);
    this.#timelines.set(key, { metric, seconds });
  }

  metrics(): MetricId[] {
    return [...this.#timelines.values()].map(({ metric }) => metric);
  }

  /** Returns the values of a metric by the start of their period on the wall clock, the oldest first. */
  byPeriod(metric: MetricId, periodMs: number): ReadonlyMap<number, Summary> {
    const periods = new Map<number, Summary>();
    const late = LATE_MINUTES.get(metric.Namespace);
    for (const [second, summary] of this.#timelines.get(keyOf(metric))?.seconds ?? []) {
      if (late !== undefined && second * 1_000 + (1 + late) * this.#minuteMs > this.#now()) continue;
      const atMs = Math.floor((second * 1_000) / periodMs) * periodMs;
      periods.set(atMs, merge(periods.get(atMs) ?? null, summary));
    }
    return periods;
  }

  /** Adds the metrics of a log line in the embedded metric format, and ignores all other lines. */
  addFromLog(line: string): void {
    const fields = line.includes('"_aws"') ? embedded.safeParse(parseJson(line)).data : undefined;
    if (fields === undefined) return;
    for (const { Namespace, Dimensions: sets, Metrics } of fields._aws.CloudWatchMetrics) {
      for (const names of sets) {
        const Dimensions = names.flatMap((Name) => (Name in fields ? [{ Name, Value: String(fields[Name]) }] : []));
        for (const { Name: MetricName } of Metrics) {
          const values = [fields[MetricName]].flat().filter((value) => typeof value === 'number');
          for (const value of values) this.add({ Namespace, MetricName, Dimensions }, value);
        }
      }
    }
  }

  endMinute(): void {
    this.#ended.unshift(this.#current);
    this.#ended.splice(KEPT_MINUTES);
    this.#current = new Map();
  }

  /** Returns null if the period has no values. @param ago 0 is the period that ends with the last minute that has arrived */
  period(metric: MetricId, minutes: number, ago: number): Summary | null {
    const key = keyOf(metric);
    const from = ago * minutes + (LATE_MINUTES.get(metric.Namespace) ?? 0);
    const found = this.#ended.slice(from, from + minutes).flatMap((minute) => minute.get(key) ?? []);
    return found.reduce(merge, null);
  }
}
