/** Finds the records of archived tasks by their IDs, with the index of core/tasks/queue/store/journal-index.ts. */

import type { StoreEntry } from '@synkti/core/cloud/store-calls';
import { ENDED } from '@synkti/core/tasks/queue/keys';
import {
  EMPTY_HEAD,
  HEAD_KEY,
  type IndexedRun,
  type IndexHead,
  journalsAfter,
  parseHead,
  parseShard,
  type Shard,
  shardKey,
  shardsFor,
} from '@synkti/core/tasks/queue/store/journal-index';
import { inParallel } from '../parallel.ts';
import { indexedRuns, isSettled, listJournals, updateIndex } from './index-update.ts';
import { etagOf, type QueueStore } from './store.ts';
import { readJournal, type TaskView } from './view.ts';

export interface HistoryOptions {
  /** True if the caller may write the index. It then does so if it finds the index far behind. */
  readonly repairsIndex?: boolean;
}

export interface Found<T> {
  /** The runs of the tasks and arrays, in the order of their journals. A run can appear twice. */
  readonly runs: readonly T[];
  /** Errors about unreadable journals. */
  readonly problems: readonly string[];
  /** The IDs of some other tasks that have ended recently. */
  readonly otherIds: readonly string[];
}

interface Journal {
  readonly views: readonly TaskView[];
  readonly problems: readonly string[];
}

/**
 * The reconciler keeps the index a few minutes behind. More journals than this remain after a burst of tasks, or while the reconciler builds the first index.
 */
const FAR_BEHIND_JOURNALS = 200;

/** The time of a submission is not that of S3. */
const SKEW_MS = 60_000;

export class TaskHistory {
  readonly #store: QueueStore;
  #mayRepair: boolean;
  /** A head, and the shards that were read after it. They have all that this head promises. */
  #index = { etag: '', head: EMPTY_HEAD, shards: new Map<number, Shard>() };
  /** The journals that the last call has used. A journal never changes. */
  #journals = new Map<string, Journal>();

  constructor(store: QueueStore, { repairsIndex = false }: HistoryOptions = {}) {
    this.#store = store;
    this.#mayRepair = repairsIndex;
  }

  /**
   * Returns the records of the tasks and arrays with these IDs.
   * @param sinceMs a time before which none of them was submitted
   */
  async records(ids: ReadonlySet<string>, sinceMs = 0): Promise<Found<TaskView>> {
    const { indexed, recent, otherIds } = await this.#locate(ids, sinceMs);
    const keys = [...new Set([...indexed.keys(), ...recent.keys()])].sort();
    const journals = await inParallel(keys, async (key) => [key, recent.get(key) ?? (await this.#read(key))] as const);
    this.#journals = new Map(journals);
    const runs = journals.flatMap(([, { views }]) => views.filter((view) => isNamed(view, ids)));
    return { runs, problems: journals.flatMap(([, { problems }]) => problems), otherIds };
  }

  /** Returns how these tasks ended, and reads no journal that the index has. */
  async outcomes(ids: ReadonlySet<string>): Promise<readonly IndexedRun[]> {
    const { indexed, recent } = await this.#locate(ids, 0);
    this.#journals = recent;
    for (const [key, { views }] of recent) indexed.set(key, indexedRuns(views.filter((view) => isNamed(view, ids))));
    return [...indexed.keys()].sort().flatMap((key) => indexed.get(key) ?? []);
  }

  /** Returns the matching runs in the index by journal, and the journals that the index does not have yet. */
  async #locate(ids: ReadonlySet<string>, sinceMs: number) {
    const { head, shards } = await this.#readIndex(ids);
    const indexed = new Map<string, IndexedRun[]>();
    for (const [key, { runs }] of shards.flatMap((shard) => [...shard])) {
      const named = runs.filter((run) => isNamed(run, ids));
      if (named.length > 0) indexed.set(key, [...(indexed.get(key) ?? []), ...named]);
    }
    const fromMs = Math.max(head.untilMs, sinceMs - SKEW_MS);
    const listing = await listJournals(this.#store, fromMs === 0 ? ENDED : journalsAfter(fromMs));
    const newer = listing.entries.filter(({ modifiedMs }) => modifiedMs >= fromMs);
    const recent = new Map(await inParallel(newer, async ({ key }) => [key, await this.#read(key)] as const));
    await this.#repair(newer, listing.nowMs, recent);
    const recentIds = [...recent.values()].flatMap(({ views }) => views.map(({ id }) => id));
    return { indexed, recent, otherIds: [...head.latest, ...recentIds] };
  }

  /** If a part of the index is missing or unreadable, it returns an empty one. That is slow, but finds every task. */
  async #readIndex(ids: ReadonlySet<string>): Promise<{ readonly head: IndexHead; readonly shards: readonly Shard[] }> {
    const none = { head: EMPTY_HEAD, shards: [] };
    const etag = await etagOf(this.#store, HEAD_KEY);
    if (etag === null) return none;
    if (etag !== this.#index.etag) {
      const parsed = parseHead((await this.#store.get(HEAD_KEY))?.body ?? '');
      if (!parsed.ok) return none;
      this.#index = { etag, head: parsed.value, shards: new Map() };
    }
    const { head, shards: cached } = this.#index;
    const wanted = new Set([...ids].flatMap(shardsFor));
    const numbers = head.shards.filter((number) => wanted.has(number));
    await inParallel(numbers, async (number) => {
      if (cached.has(number)) return;
      const shard = parseShard((await this.#store.get(shardKey(number)))?.body ?? '');
      if (shard.ok) cached.set(number, shard.value);
    });
    const shards = numbers.flatMap((number) => cached.get(number) ?? []);
    return shards.length === numbers.length ? { head, shards } : none;
  }

  async #read(key: string): Promise<Journal> {
    const known = this.#journals.get(key);
    if (known !== undefined) return known;
    const problems: string[] = [];
    // The index can still name a journal that has expired.
    const views = readJournal((await this.#store.get(key))?.body ?? '', problems);
    return { views, problems: problems.map((problem) => `Cannot read s3://${this.#store.bucket}/${key}: ${problem}`) };
  }

  /** The caller has its answer in any case, so a failure only ends further attempts. It may lack the permission. */
  async #repair(newer: readonly StoreEntry[], nowMs: number, journals: ReadonlyMap<string, Journal>): Promise<void> {
    if (!this.#mayRepair || newer.filter((entry) => isSettled(entry, nowMs)).length <= FAR_BEHIND_JOURNALS) return;
    const read = async (key: string) => (journals.get(key) ?? (await this.#read(key))).views;
    await updateIndex(this.#store, { read, mustCheck: true }).catch(() => {
      this.#mayRepair = false;
    });
  }
}

const isNamed = ({ id, array }: Pick<IndexedRun, 'id' | 'array'>, ids: ReadonlySet<string>): boolean =>
  ids.has(id) || (array !== null && ids.has(array));
