/**
 * Adds new journals to the index of core/tasks/queue/store/journal-index.ts. Several writers can do so at once, and each can
 * stop at any point: a shard changes only by a conditional write that keeps the journals of others, and the head
 * follows when the shards are complete.
 */

import type { StoredObject, StoreEntry, StoreListing } from '@synkti/core/cloud/store-calls';
import { ENDED } from '@synkti/core/tasks/queue/keys';
import {
  EMPTY_HEAD,
  HEAD_KEY,
  type IndexedJournal,
  type IndexedRun,
  type IndexHead,
  journalsAfter,
  MAX_LATEST,
  parseHead,
  parseShard,
  type Shard,
  shardKey,
  shardOf,
  writeHead,
  writeShard,
} from '@synkti/core/tasks/queue/store/journal-index';
import { HOUR_MS, SECOND_MS } from '@synkti/core/units';
import { inParallel } from '../parallel.ts';
import { updateObject } from './run-script.ts';
import type { QueueStore } from './store.ts';
import { isFinal, readJournal, type TaskView } from './view.ts';

export interface IndexOptions {
  /** Reads a journal, for a caller that has most of them already. */
  readonly read?: (key: string) => Promise<readonly TaskView[]>;
  /** Compares the index with all journals, even if that is not due. */
  readonly mustCheck?: boolean;
  /** When this returns false, the update stores what it has read, and leaves the rest to the next one. */
  readonly hasTime?: () => boolean;
}

/**
 * S3 gives an object the time at which its upload began, in whole seconds, and lists it when the upload is complete.
 * So the head stays this far behind.
 */
const SETTLED_MS = 15 * SECOND_MS;
/** A full check adds the journals that arrived too late for the head, removes expired ones, and repairs damage. */
const CHECK_INTERVAL_MS = HOUR_MS;
/** The number of journals between two looks at the time. */
const BATCH_JOURNALS = 200;

export const isSettled = ({ modifiedMs }: StoreEntry, nowMs: number): boolean => modifiedMs < nowMs - SETTLED_MS;

export const listJournals = (store: QueueStore, after: string): Promise<StoreListing> =>
  store.listSome(ENDED, { pages: Number.POSITIVE_INFINITY, after });

export const indexedRuns = (views: readonly TaskView[]): IndexedRun[] =>
  views.flatMap(({ id, run, state, lease, array }) =>
    isFinal(state) ? [{ id, run, state, fencingToken: lease?.fencingToken ?? 0, array }] : [],
  );

/** Returns the number of journals that it has added. It throws the errors of the store. */
export async function updateIndex(store: QueueStore, options: IndexOptions = {}): Promise<number> {
  const stored = await store.get(HEAD_KEY);
  const parsed = parseHead(stored?.body ?? '');
  const head = parsed.ok ? parsed.value : EMPTY_HEAD;
  const recent = await listJournals(store, head.untilMs === 0 ? ENDED : journalsAfter(head.untilMs));
  const { nowMs } = recent;
  if (recent.entries.length === 0 && head.shards.length === 0) return 0;
  const checks = options.mustCheck === true || nowMs - head.checkedMs >= CHECK_INTERVAL_MS;
  if (recent.entries.length === 0 && !checks) return 0;

  // The shards are read before the listing, so a journal that only they have has expired.
  const indexed = checks ? await readIndexed(store, head) : new Map<string, boolean>();
  // Readers must stop trusting the shards before a damaged one is written again with only a part of its journals.
  const rebuild = async (): Promise<number> =>
    (await write(store, HEAD_KEY, writeHead(EMPTY_HEAD), stored)) ? updateIndex(store, options) : 0;
  if (indexed === null) return rebuild();
  const { entries } = checks && head.untilMs > 0 ? await listJournals(store, ENDED) : recent;
  const listed = new Set(entries.map(({ key }) => key));
  const expired = new Set([...indexed.keys()].filter((key) => !listed.has(key)));
  const isNew = ({ key, modifiedMs }: StoreEntry): boolean =>
    modifiedMs >= head.untilMs || (checks && indexed.get(key) !== true);
  const due = entries.filter(isNew).sort((a, b) => a.modifiedMs - b.modifiedMs);

  const journals = await readRuns(store, due, options);
  const added = byShard(journals);
  const changed = new Set([...added.keys(), ...(expired.size > 0 ? head.shards : [])]);
  const areSound = await inParallel([...changed], (number) =>
    changeShard(store, shardKey(number), {
      added: added.get(number),
      expired,
      mustExist: head.shards.includes(number),
    }),
  );
  if (areSound.includes(false)) return rebuild();

  const next = due[journals.size];
  const names = [...journals.values()].flat().map(({ id, array }) => array ?? id);
  const body = writeHead({
    untilMs: Math.max(head.untilMs, Math.min(next?.modifiedMs ?? nowMs, nowMs - SETTLED_MS)),
    checkedMs: checks && next === undefined ? nowMs : head.checkedMs,
    shards: [...new Set([...head.shards, ...changed])].sort((a, b) => a - b),
    latest: [...new Set([...names.reverse(), ...head.latest])].slice(0, MAX_LATEST),
  });
  // If another writer was faster, its head is just as true.
  await write(store, HEAD_KEY, body, stored);
  return journals.size;
}

/**
 * Returns for each journal in the index whether all of its shards have it, because an update can stop between two shards.
 * Returns null if a shard is missing or unreadable.
 */
async function readIndexed(store: QueueStore, { shards }: IndexHead): Promise<ReadonlyMap<string, boolean> | null> {
  const counts = new Map<string, { readonly found: number; readonly wanted: number | undefined }>();
  const areSound = await inParallel(shards, async (number) => {
    const shard = parseShard((await store.get(shardKey(number)))?.body ?? '');
    for (const [key, journal] of shard.ok ? shard.value : []) {
      const { found = 0, wanted = journal.shards } = counts.get(key) ?? {};
      counts.set(key, { found: found + 1, wanted });
    }
    return shard.ok;
  });
  return areSound.includes(false) ? null : new Map([...counts].map(([key, one]) => [key, one.found === one.wanted]));
}

type RunsByJournal = ReadonlyMap<string, readonly IndexedRun[]>;

/** Reads the first journals, as many as the time allows. */
async function readRuns(
  store: QueueStore,
  entries: readonly StoreEntry[],
  options: IndexOptions,
): Promise<RunsByJournal> {
  const { read = async (key) => readJournal((await store.get(key))?.body ?? ''), hasTime = () => true } = options;
  const journals = new Map<string, readonly IndexedRun[]>();
  for (let at = 0; at < entries.length && hasTime(); at += BATCH_JOURNALS) {
    const batch = entries.slice(at, at + BATCH_JOURNALS);
    const found = await inParallel(batch, async ({ key }) => [key, indexedRuns(await read(key))] as const);
    for (const [key, runs] of found) journals.set(key, runs);
  }
  return journals;
}

function byShard(journals: RunsByJournal): ReadonlyMap<number, Shard> {
  const shards = new Map<number, Map<string, IndexedJournal>>();
  for (const [key, all] of journals) {
    const groups = new Map<number, IndexedRun[]>();
    for (const run of all) groups.get(shardOf(run))?.push(run) ?? groups.set(shardOf(run), [run]);
    for (const [number, runs] of groups) {
      shards.set(number, (shards.get(number) ?? new Map()).set(key, { runs, shards: groups.size }));
    }
  }
  return shards;
}

interface ShardChange {
  readonly added: Shard | undefined;
  readonly expired: ReadonlySet<string>;
  /** True if the head relies on the shard. */
  readonly mustExist: boolean;
}

/** Returns false if the shard is damaged. */
async function changeShard(store: QueueStore, key: string, change: ShardChange): Promise<boolean> {
  const { added = [], expired, mustExist } = change;
  return updateObject(store, key, (stored) => {
    const parsed = parseShard(stored?.body ?? '');
    if (!parsed.ok && mustExist) return { result: false };
    const kept = parsed.ok ? [...parsed.value].filter(([journal]) => !expired.has(journal)) : [];
    return { body: writeShard(new Map([...kept, ...added])), result: true };
  });
}

/** Returns false if the object has changed since it was read. */
const write = (store: QueueStore, key: string, body: string, before: StoredObject | null): Promise<boolean> =>
  before === null ? store.create(key, body) : store.replace(key, body, before.etag);
