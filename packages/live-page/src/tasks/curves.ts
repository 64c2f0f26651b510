/** Reads the numbers that tasks report: the latest ones for the table, and the curves of the task or sweep on the page. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { endedMs, type TaskView } from '@synkti/aws/tasks/view';
import { curvesKey } from '@synkti/core/tasks/queue/keys';
import { type Curves, jsonNumber } from '@synkti/core/tasks/queue/reports/curves';
import { printable } from '@synkti/core/text/printable';
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import {
  fieldsOfNumbers,
  findCurves,
  hasLiveValues,
  lineOf,
  type ResultFields,
  readCurvesAt,
  readLatestAt,
} from '@synkti/jobs/reports';
import type { ChartCard } from '../task-cards.ts';

const READS_PER_POLL = 25;
const MAX_CHARTS = 24;
/** A node can store the last points just after the end of the task. */
const SETTLED_MS = 30 * SECOND_MS;

interface Known<T> {
  readonly value: T | undefined;
  /** The key of the object. */
  readonly key: string | undefined;
  readonly readMs: number;
}

/** Keeps what was read from the curves of tasks, and reads it again while it can change. */
class CurvesCache<T> {
  readonly #store: QueueStore;
  readonly #read: (store: QueueStore, key: string) => Promise<T>;
  #known = new Map<string, Known<T>>();

  constructor(store: QueueStore, read: (store: QueueStore, key: string) => Promise<T>) {
    this.#store = store;
    this.#read = read;
  }

  of({ key }: TaskView): T | undefined {
    return this.#known.get(key)?.value;
  }

  /** Reads the `most` tasks that have waited longest, and forgets those that are not given. */
  async update(tasks: readonly TaskView[], nowMs: number, most = tasks.length): Promise<void> {
    const known = new Map(
      tasks.flatMap(({ key }) => (this.#known.has(key) ? [[key, this.#known.get(key) as Known<T>]] : [])),
    );
    this.#known = known;
    const readMs = ({ key }: TaskView): number => known.get(key)?.readMs ?? 0;
    const due = tasks.filter((task) => isDue(task, known.get(task.key), nowMs)).sort((a, b) => readMs(a) - readMs(b));
    await inParallel(due.slice(0, most), async (task) => {
      const last = curvesKey(task, task.lease?.attempts.at(-1)?.fencingToken ?? 0);
      const key = known.get(task.key)?.key === last ? last : (await findCurves(this.#store, task))?.key;
      known.set(task.key, { key, value: key === undefined ? key : await this.#read(this.#store, key), readMs: nowMs });
    });
  }
}

function isDue(task: TaskView, known: Known<unknown> | undefined, nowMs: number): boolean {
  const last = task.lease?.attempts.at(-1);
  if (last === undefined || known === undefined) return last !== undefined;
  if (task.state !== 'running')
    return known.readMs < Math.min(nowMs, (endedMs(task) ?? last.endedMs ?? nowMs) + SETTLED_MS);
  // Many programs never report, and each look costs a listing.
  return nowMs - known.readMs > (known.key === undefined ? Math.min(MINUTE_MS, (nowMs - last.startedMs) / 10) : 0);
}

export class BoardCurves {
  readonly #latest: CurvesCache<ResultFields>;
  readonly #shown: CurvesCache<Curves>;

  constructor(store: QueueStore) {
    this.#latest = new CurvesCache(store, async (...place) => fieldsOfNumbers(await readLatestAt(...place)));
    this.#shown = new CurvesCache(store, readCurvesAt);
  }

  latestOf(task: TaskView): ResultFields | undefined {
    return this.#latest.of(task);
  }

  poll(tasks: readonly TaskView[], nowMs: number): Promise<void> {
    return this.#latest.update(tasks.filter(hasLiveValues), nowMs, READS_PER_POLL);
  }

  /** Returns a chart for each field and axis, with a line for each of the tasks that has reported it. */
  async charts(tasks: readonly TaskView[], nowMs: number): Promise<{ charts: ChartCard[]; note: string }> {
    await this.#shown.update(tasks, nowMs);
    const lines = tasks.flatMap((task) =>
      (this.#shown.of(task)?.series ?? []).map((series) => ({ task: task.id, name: series.name, ...lineOf(series) })),
    );
    const all = [...Map.groupBy(lines, ({ axis, name }) => `${axis} ${name}`)];
    const charts = all.slice(0, MAX_CHARTS).map(([id, group]) => ({
      id,
      name: printable(group[0]?.name ?? ''),
      axis: group[0]?.axis ?? 'step',
      lines: group.map(({ task, points, resumes }) => ({
        task,
        x: points.map(({ x }) => x),
        y: points.map(({ y }) => jsonNumber(y)),
        resumes,
      })),
    }));
    const rest = `The page draws ${MAX_CHARTS} of ${all.length} fields. The JSON of a task has all of them.`;
    return { charts, note: all.length > MAX_CHARTS ? rest : '' };
  }
}
