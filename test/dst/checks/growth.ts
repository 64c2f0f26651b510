/**
 * Nothing keeps growing while a cluster is left alone. Each measure is sampled over windows of six hours. It fails if it
 * has risen in each of four windows in a row without a change of the whole cluster, which takes a story of more than a day.
 */
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import type { Machine } from '../world/machine.ts';
import type { World } from '../world/world.ts';
import { Violation } from './violation.ts';

const SAMPLE_MS = 10 * MINUTE_MS;
const WINDOW_MS = 6 * HOUR_MS;
const RISES = 3;
/** Rates vary by chance, so only a window with this much more counts as a rise. */
const RATE_FACTOR = 1.1;
/** Lifecycle rules delete these objects after weeks (lib/storage.ts and lib/tasks.ts), so only their rate must not grow. */
const EXPIRING = /^(incidents|final-logs|launches|events|inspection|tasks)\//;

type Measures = ReadonlyMap<string, number>;

/** Counts the entries of all collections that can be reached from a value. */
function entriesIn(value: unknown, seen = new Set<unknown>()): number {
  if (typeof value !== 'object' || value === null || seen.has(value)) return 0;
  seen.add(value);
  const parts = value instanceof Map || value instanceof Set ? [...value.values()] : Object.values(value);
  return parts.reduce((sum: number, part) => sum + 1 + entriesIn(part, seen), 0);
}

/** Each field is a measure of its own, so that a small leak is not lost among the others, and the failure names it. */
function* stateOf({ node, controller, bridge }: Machine): Iterable<[string, number]> {
  // These two lists may fill up to a fixed length, which takes days if warnings are rare. Only entries beyond it count.
  const interruption = { ...controller.interruption, seen: controller.interruption.seen.slice(32) };
  const failedReplacements = { ...controller.failedReplacements, sound: controller.failedReplacements.sound.slice(8) };
  const fields = [
    ...Object.entries({ ...controller, interruption, failedReplacements }),
    ...Object.entries(bridge?.worker.state ?? {}).map(([name, value]) => [`worker.${name}`, value]),
  ];
  for (const [name, value] of fields) yield [`the state ${name} of an agent (${node.name})`, entriesIn(value)];
}

export class GrowthChecks {
  readonly #world: World;
  /** The lowest amount of each stock, and the increase of each counter, in the last windows. The newest comes last. */
  #windows: { readonly stocks: Measures; readonly rates: Measures }[] = [];
  #startMs = 0;
  #sampledMs = 0;
  #lowest: Map<string, number> | null = null;
  #counters: Measures = new Map();

  constructor(world: World) {
    this.#world = world;
  }

  /** Runs every ten seconds. */
  sample(): void {
    const { queue, checks } = this.#world;
    // Most stories are too short for any verdict.
    if (queue.nowMs - this.#sampledMs < SAMPLE_MS || queue.nowMs < WINDOW_MS / 2) return;
    this.#sampledMs = queue.nowMs;
    const stocks = this.#stocks();
    if (this.#lowest === null || checks.disturbances.clusterChangedMs > this.#startMs) {
      this.#windows = [];
      this.#startWindow(stocks);
      return;
    }
    for (const [name, least] of this.#lowest) this.#lowest.set(name, Math.min(least, stocks.get(name) ?? 0));
    if (queue.nowMs - this.#startMs < WINDOW_MS) return;
    const rates = new Map([...this.#totals()].map(([name, total]) => [name, total - (this.#counters.get(name) ?? 0)]));
    this.#windows = [...this.#windows, { stocks: this.#lowest, rates }].slice(-RISES - 1);
    this.#startWindow(stocks);
    this.#judge('stocks', 1);
    this.#judge('rates', RATE_FACTOR);
  }

  #startWindow(stocks: Map<string, number>): void {
    [this.#startMs, this.#lowest, this.#counters] = [this.#world.queue.nowMs, stocks, this.#totals()];
  }

  #judge(kind: 'stocks' | 'rates', factor: number): void {
    const windows = this.#windows.map((window) => window[kind]);
    for (const name of windows.length > RISES ? (windows[0]?.keys() ?? []) : []) {
      const values = windows.map((window) => window.get(name) ?? 0);
      if (values.every((value, i) => i === 0 || value > factor * (values[i - 1] ?? 0)))
        throw new Violation('No waste', `it keeps growing: ${name} (${values.join(', ')})`);
    }
  }

  #stocks(): Map<string, number> {
    const { nodes, cloud, s3, machines } = this.#world;
    const records = [...s3.objects].filter(([key]) => !EXPIRING.test(key));
    // A stopped instance keeps its volume.
    const volumes = [...nodes.values()].filter(({ record }) => record.state !== 'terminated').length;
    return new Map([
      ['the volumes', volumes + cloud.orphans.size + cloud.ec2.leftovers.size],
      ['the records', records.length],
      // Counters in a record gain a digit now and then.
      ['the size of the records', Math.floor(records.reduce((sum, [, { body }]) => sum + body.length, 0) / 100)],
      ...machines.flatMap((machine) => [...stateOf(machine)]),
    ]);
  }

  #totals(): Measures {
    const { cloud, s3, functions, logLines } = this.#world;
    const calls = [...cloud.calls.values(), ...s3.requests.values()].reduce((sum, count) => sum + count, 0);
    return new Map([
      ['the calls', calls],
      ['the log lines', logLines],
      ['the events', functions.published.length],
      ['the new objects', s3.objects.size],
    ]);
  }
}
