/**
 * Reads the queue while agents change it. When a task ends, an agent writes its record to a journal, deletes its open
 * object, and then its lease. This code reads in the order in which tasks move (gates, open objects, leases,
 * journals), so it cannot miss one. Duplicates count once, and a final lease takes precedence.
 */

import type { StoreEntry } from '@synkti/core/cloud/store-calls';
import type { Result } from '@synkti/core/result';
import { type Batch, parseGate, parseGateKey } from '@synkti/core/tasks/gates/gate';
import { expandOpenKey, parseArrayPart } from '@synkti/core/tasks/queue/arrays/arrays';
import { withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import {
  BLOCKED,
  ENDED,
  FAILED,
  failedKey,
  LEASES,
  leaseKey,
  OPEN,
  type OpenEntry,
  parseArrayKey,
  parseLeaseKey,
} from '@synkti/core/tasks/queue/keys';
import { parseLease } from '@synkti/core/tasks/queue/parse';
import { type Run, taskKey } from '@synkti/core/tasks/queue/task';
import { inParallel } from '../parallel.ts';
import { explainBatches, findLinks, gatesBehind, gateViews } from './blocked.ts';
import { type HistoryOptions, TaskHistory } from './history.ts';
import { byName } from './ids.ts';
import { etagOf, type QueueStore } from './store.ts';
import {
  memberFields,
  moreRecent,
  openView,
  readJournal,
  type TaskView,
  withArraysOfRetries,
  withReusedIds,
} from './view.ts';

export interface Snapshot {
  /** One entry for each run, sorted by ID and run. */
  readonly tasks: readonly TaskView[];
  /** Errors about unreadable objects, at most {@link MAX_PROBLEMS}. */
  readonly problems: readonly string[];
  /** The highest run of each ID that has a lease but no task, because the task was withdrawn or has expired. */
  readonly leftovers: ReadonlyMap<string, number>;
  /** The IDs of some tasks that were not asked for. They are the suggestions for a mistyped ID. */
  readonly otherIds?: readonly string[];
  /** Current time of S3. */
  readonly nowMs: number;
}

export type Outcome = Pick<TaskView, 'id' | 'run' | 'array' | 'state'>;

/** A name is the ID of a task or an array, or `id.run`. Later calls only read the listings and the changed objects. */
export interface QueueReader {
  /** With names, it returns at least their runs, and the number of requests does not depend on the history. */
  read(names?: readonly string[]): Promise<Snapshot>;
  /** Reads the tasks that are not archived yet. */
  readOpen(): Promise<Omit<Snapshot, 'leftovers'>>;
  /**
   * Returns the last run of each task that a name stands for, which is none if the name is unknown. It needs the same
   * few requests for an archived array of any size. `skipsGates` leaves out the tasks that only a gate has, of which
   * none has ended.
   */
  outcomes(
    names: readonly string[],
    options?: { readonly skipsGates: boolean },
  ): Promise<ReadonlyMap<string, readonly Outcome[]>>;
  /** Returns the blocked tasks with these names, and at least all that they wait for, directly or through others. */
  batchesBehind(names: readonly string[]): Promise<readonly Batch[]>;
}

const MAX_PROBLEMS = 20;
const NO_GATES = { gates: [], links: [], gatedIds: [], nowMs: 0 };

export function queueReader(store: QueueStore, leaseMs: number, options: HistoryOptions = {}): QueueReader {
  // A reader keeps only what its last call has read, so the awaited tasks get a reader of their own.
  let awaitedReader: QueueReader | undefined;
  const readGates = gateReader(store);
  const readQueue = openReader(store, leaseMs, readGates, (names, options) => {
    awaitedReader ??= queueReader(store, leaseMs);
    return awaitedReader.outcomes(names, options);
  });
  const journals = cacheOf(store, readJournal);
  const history = new TaskHistory(store, options);

  async function readAll(): Promise<Snapshot> {
    const { views, leased, problems, nowMs } = await readQueue(null);
    const records = [...(await store.list(ENDED)).entries, ...(await store.list(FAILED)).entries];
    await journals.read(records, problems);
    const tasks = runsOf([...views, ...records.flatMap(({ key }) => journals.get(key) ?? [])]);
    return { tasks, leftovers: leftoversOf(leased, tasks), problems, nowMs };
  }

  async function readNamed(names: readonly string[]): Promise<Snapshot> {
    const ids = idsIn(names);
    const { views, leased, openIds, problems, nowMs } = await readQueue(ids);
    // The record of a failed task precedes its journal, and lets the user retry the task at once.
    const failed = await inParallel(views.filter(({ state }) => state === 'failed').map(failedKey), async (key) =>
      (await etagOf(store, key)) === null ? [] : readJournal((await store.get(key))?.body ?? ''),
    );
    const ended = await history.records(ids);
    for (const problem of ended.problems) note(problems, problem);
    const tasks = runsOf([...views, ...ended.runs, ...failed.flat()]);
    // Records were searched only for these IDs. The lease of any other task would wrongly pass for a leftover.
    const searched = new Set([...ids, ...tasks.flatMap(({ id, array }) => (ids.has(array ?? '') ? id : []))]);
    const leftovers = leftoversOf(
      leased.filter(({ id }) => searched.has(id)),
      tasks,
    );
    return { tasks, leftovers, problems, nowMs, otherIds: [...openIds, ...ended.otherIds] };
  }

  return {
    read: (names) => (names === undefined ? readAll() : readNamed(names)),

    async readOpen() {
      const { views, problems, nowMs } = await readQueue(null);
      return { tasks: merged(views), problems, nowMs };
    },

    async batchesBehind(names) {
      const { gates } = await readGates(idsIn(names), true, []);
      return gates.flatMap(({ gate }) => gate.batches);
    },

    async outcomes(names, options) {
      const ids = idsIn(names);
      const { views } = await readQueue(ids, options?.skipsGates === true ? 'none' : 'own');
      const ended = (await history.outcomes(ids)).map((run) => ({ ...run, key: taskKey(run), lease: run }));
      const find = byName(merged<Mergeable>([...views, ...ended]));
      return new Map(
        names.map((name) => [name, find(name).map(({ id, run, array, state }) => ({ id, run, array, state }))]),
      );
    },
  };
}

/**
 * Returns a function that reads the gates of some IDs, or all. `isDeep` adds the gates of what they wait for. With
 * `outcomesOf`, it does not read those that are only links in a chain.
 */
function gateReader(store: QueueStore) {
  const cache = cacheOf(store, valid(parseGate));
  return async (
    ids: ReadonlySet<string> | null,
    isDeep: boolean,
    problems: string[],
    outcomesOf?: QueueReader['outcomes'],
  ) => {
    const { entries, nowMs } = await store.list(BLOCKED);
    const all = entries.flatMap(({ key }) => parseGateKey(key) ?? []);
    const related = new Set([...(ids ?? [])].flatMap((id) => [id, withoutIndex(id)]));
    const own = all.filter(({ id }) => ids === null || related.has(id) || ids.has(withoutIndex(id)));
    const ownIds = own.map(({ id }) => id);
    const behind = isDeep ? gatesBehind(all, ownIds) : own;
    const links = outcomesOf === undefined ? [] : await findLinks(behind, new Set(own), outcomesOf);
    const keys = new Set(behind.map(({ key }) => key));
    for (const { key } of links) keys.delete(key);
    await cache.read(
      entries.filter(({ key }) => keys.has(key)),
      problems,
    );
    const gates = [...keys].flatMap((key) => {
      const gate = cache.get(key);
      return gate == null ? [] : { key, gate };
    });
    return { gates, links, gatedIds: all.map(({ id }) => id), nowMs };
  };
}

/** Returns a function that reads the gates, open objects and leases of the tasks and arrays with some IDs, or of all. */
function openReader(
  store: QueueStore,
  leaseMs: number,
  readGates: ReturnType<typeof gateReader>,
  outcomesOf: QueueReader['outcomes'],
) {
  const parts = cacheOf(store, valid(parseArrayPart));
  const leases = cacheOf(store, valid(parseLease));
  /** @param depth which gates to read: with `deep`, also those that explain why the tasks wait */
  return async (ids: ReadonlySet<string> | null, depth: 'none' | 'own' | 'deep' = 'deep') => {
    const findsObstacles = depth === 'deep';
    const problems: string[] = [];
    // A task of an array that was retried alone has an open object of its own, and only its ID shows the array.
    const isWanted = ({ id }: Run): boolean => ids === null || ids.has(id) || ids.has(withoutIndex(id));
    const arrayIds = new Set([...(ids ?? [])].flatMap((id) => [id, withoutIndex(id)]));
    const { gates, links, gatedIds, nowMs } =
      depth === 'none' ? NO_GATES : await readGates(ids, findsObstacles, problems, outcomesOf);
    const open = await store.list(OPEN);
    const arrays = open.entries.filter(({ key }) => {
      const array = parseArrayKey(key);
      return array !== null && (ids === null || arrayIds.has(array.id));
    });
    await parts.read(arrays, problems);
    const held = await store.list(LEASES);
    const waiting = new Map<string, OpenEntry>();
    const openIds = [...gatedIds];
    for (const { key } of open.entries) {
      const entries = expandOpenKey(key, parts.get(key)?.open ?? []);
      const id = parseArrayKey(key)?.id ?? entries[0]?.id;
      if (id === undefined) note(problems, `s3://${store.bucket}/${key} is not a valid task key.`);
      else openIds.push(id);
      for (const entry of entries.filter(isWanted)) waiting.set(leaseKey(entry), entry);
    }
    // The other leases belong to archived or withdrawn tasks. Nodes delete them soon.
    const current = new Map(held.entries.filter(({ key }) => waiting.has(key)).map((entry) => [entry.key, entry]));
    await leases.read([...current.values()], problems);
    const views = [...waiting].map(([key, entry]) => {
      const ageMs = held.nowMs - (current.get(key)?.modifiedMs ?? held.nowMs);
      const view = openView(entry, leases.get(key) ?? null, ageMs, leaseMs);
      return { ...view, ...memberFields(parts.get(entry.key)?.task, entry.id) };
    });
    const batches = gates.flatMap(({ gate }) => gate.batches);
    const blockages = await explainBatches(batches, findsObstacles ? outcomesOf : null, nowMs, links);
    for (const { key, gate } of gates) {
      for (const view of gateViews(key, gate, blockages, isWanted)) if (!waiting.has(leaseKey(view))) views.push(view);
    }
    const leased = held.entries.flatMap(({ key }) => parseLeaseKey(key) ?? []);
    return { views, leased, openIds, problems, nowMs: open.nowMs };
  };
}

const idsIn = (names: readonly string[]): ReadonlySet<string> => new Set(names.map((name) => name.split('.')[0] ?? ''));

interface Mergeable extends Outcome {
  readonly key: string;
  readonly lease: { readonly fencingToken: number } | null;
}

/** Returns the most recent view of each run, sorted by ID and run. */
function merged<T extends Mergeable>(views: readonly T[]): T[] {
  const tasks = new Map<string, T>();
  for (const view of views) {
    const other = tasks.get(view.key);
    tasks.set(view.key, other === undefined ? view : moreRecent(other, view));
  }
  return [...tasks.values()].sort(byKey);
}

const runsOf = (views: readonly TaskView[]): TaskView[] => withArraysOfRetries(merged(withReusedIds(views)));

function leftoversOf(leased: readonly Run[], tasks: readonly TaskView[]): ReadonlyMap<string, number> {
  const known = new Set(tasks.map(({ key }) => key));
  const leftovers = new Map<string, number>();
  for (const run of leased) {
    if (!known.has(taskKey(run))) leftovers.set(run.id, Math.max(run.run, leftovers.get(run.id) ?? 0));
  }
  return leftovers;
}

/** Keeps the parsed objects of a folder, and reads an object again only if it has changed. */
function cacheOf<T>(store: QueueStore, parse: (body: string, problems: string[]) => T) {
  const known = new Map<string, { readonly etag: string; readonly value: T }>();
  return {
    get: (key: string): T | undefined => known.get(key)?.value,

    /** Forgets the objects that are not in `entries`. */
    async read(entries: readonly StoreEntry[], problems: string[]): Promise<void> {
      const there = new Set(entries.map(({ key }) => key));
      for (const key of known.keys()) if (!there.has(key)) known.delete(key);
      const changed = entries.filter(({ key, etag }) => known.get(key)?.etag !== etag);
      await inParallel(changed, async ({ key }) => {
        const stored = await store.get(key);
        known.delete(key);
        if (stored === null) return;
        const found: string[] = [];
        known.set(key, { etag: stored.etag, value: parse(stored.body, found) });
        for (const problem of found) note(problems, `Cannot read s3://${store.bucket}/${key}: ${problem}`);
      });
    },
  };
}

const valid =
  <T>(parse: (text: string) => Result<T>) =>
  (body: string, problems: string[]): T | null => {
    const parsed = parse(body);
    if (parsed.ok) return parsed.value;
    problems.push(parsed.error);
    return null;
  };

function note(problems: string[], sentence: string): void {
  if (problems.length < MAX_PROBLEMS && !problems.includes(sentence)) problems.push(sentence);
}

const byKey = (a: Run, b: Run): number => (a.id < b.id ? -1 : a.id > b.id ? 1 : a.run - b.run);
