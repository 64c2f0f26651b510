/** Reads the history of the numbers that tasks have reported: see core/tasks/queue/reports/curves.ts. */
import { inParallel } from '@synkti/aws/parallel';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { StoreEntry } from '@synkti/core/cloud/store-calls';
import { LOGS } from '@synkti/core/tasks/queue/keys';
import {
  type Curves,
  jsonNumber,
  LATEST_BYTES,
  type Numbers,
  newestCurves,
  type Point,
  parseCurves,
  parseLatest,
  type Series,
} from '@synkti/core/tasks/queue/reports/curves';

type Store = Pick<QueueStore, 'get' | 'list' | 'copy'>;

const NO_CURVES: Curves = { series: [] };

/** True if a task has started, and has no result to show instead of its latest numbers. */
export const hasLiveValues = ({ state, lease }: TaskView): boolean =>
  state !== 'done' && (lease?.attempts.length ?? 0) > 0;

/** Returns the object with the newest curves of a task, if it has any. */
export async function findCurves(store: Store, { key, lease }: TaskView): Promise<StoreEntry | undefined> {
  const { entries = [] } = lease === null ? {} : await store.list(`${LOGS}${key}/`);
  const newest = newestCurves(entries.map((entry) => entry.key));
  return entries.find((entry) => entry.key === newest);
}

/** Curves that are gone or damaged count as empty. */
export async function readCurvesAt(store: Store, key: string): Promise<Curves> {
  const curves = parseCurves((await store.get(key))?.body ?? '');
  return curves.ok ? curves.value : NO_CURVES;
}

export async function readCurves(store: Store, task: TaskView): Promise<Curves> {
  const found = await findCurves(store, task);
  return found === undefined ? NO_CURVES : readCurvesAt(store, found.key);
}

/** Reads only the start of the object. */
export async function readLatestAt(store: Store, key: string): Promise<Numbers> {
  const chunks: Uint8Array[] = [];
  await store.copy(key, async (chunk) => void chunks.push(chunk), { start: 0, end: LATEST_BYTES });
  const latest = parseLatest(Buffer.concat(chunks).toString());
  return latest.ok ? latest.value : new Map();
}

/** Returns the latest numbers of the tasks that are not done, by `id.run`. */
export async function readLatest(store: Store, tasks: readonly TaskView[]): Promise<ReadonlyMap<string, Numbers>> {
  const read = await inParallel(tasks.filter(hasLiveValues), async (task): Promise<[string, Numbers]> => {
    const found = await findCurves(store, task);
    return [task.key, found === undefined ? new Map() : await readLatestAt(store, found.key)];
  });
  return new Map(read);
}

export const reportedJson = (numbers: Numbers): object =>
  Object.fromEntries([...numbers].map(([name, value]) => [name, jsonNumber(value)]));

export const seriesJson = ({ series }: Curves): object =>
  Object.fromEntries(
    series.map(({ name, points, resumes }) => [
      name,
      {
        step: points.map((point) => point[2]),
        timeMs: points.map((point) => point[1]),
        value: points.map((point) => jsonNumber(point[3])),
        reports: (points.at(-1)?.[0] ?? -1) + 1,
        resumes: resumes.map(([, timeMs, step]) => ({ step, timeMs })),
      },
    ]),
  );

/**
 * Places a series on its axis: the step, or else the seconds since its first report. Among points with a step, one without it
 * stands at the step before it. A step that goes back, such as the index of a batch, is no axis.
 */
export function lineOf({ points, resumes }: Series) {
  const steps = points.flatMap(([, , step]) => step ?? []);
  const first = steps.some((step, at) => step < (steps[at - 1] ?? step)) ? null : (steps[0] ?? null);
  let last = first;
  const xOf = ([, timeMs, step]: Point): number => {
    if (last === null) return (timeMs - (points[0]?.[1] ?? 0)) / 1_000;
    last = step ?? last;
    return last;
  };
  const placed = points.map((point) => ({ x: xOf(point), y: point[3] })).sort((a, b) => a.x - b.x);
  const axis = first === null ? ('seconds' as const) : ('step' as const);
  // A task that has started over was interrupted before the first point that remains.
  return { axis, points: placed, resumes: resumes.map((point) => Math.max(placed[0]?.x ?? 0, xOf(point))) };
}
