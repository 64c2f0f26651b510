/**
 * The index says which journals have the records of a task, so that a reader need not read them all:
 *
 *     tasks/index/<shard>.json    for each journal, the runs in it whose array, or else whose ID, belongs to this shard
 *     tasks/index/head.json       the time before which all journals are in the shards
 *
 * The journals remain the truth, and nodes know nothing of the index. So it covers the nodes of every release, and can
 * be rebuilt at any time. A writer changes the shards first and the head last. A reader reads the head first, and then
 * the shards and the journals that are newer than the head. So it misses nothing, however far behind the index is.
 */

import { FORMAT } from '../../../formats.ts';
import type { Result } from '../../../result.ts';
import { type Field, optional, Problem, type ReadBy, type Readers } from '../../../spec/field.ts';
import { MIB, MINUTE_MS } from '../../../units.ts';
import { memberId, splitMemberId, withoutIndex } from '../arrays/member-id.ts';
import { BOUNDS, readBounded, taskId } from '../fields.ts';
import { ENDED, INDEX, timeDigits } from '../keys.ts';

/** This is part of the format. With a million ended tasks, a shard has about a megabyte. */
const SHARDS = 64;
export const HEAD_KEY = `${INDEX}head.json`;
export const shardKey = (shard: number): string => `${INDEX}${shard}.json`;

/** The number of IDs that the head keeps. */
export const MAX_LATEST = 200;

/** A journal's key has the time of its writer, and S3 can store it this much later. Later ones need a full check. */
const LATE_MS = 15 * MINUTE_MS;

/** Returns the key after which a listing has the journals that S3 has stored since this time. */
export const journalsAfter = (storedMs: number): string => `${ENDED}${timeDigits(Math.max(0, storedMs - LATE_MS))}`;

const time = (field: Field): number => field.integer(0, Number.MAX_SAFE_INTEGER);

/** Other formats take a missing list for an empty one. Here, that would hide tasks. */
function requiredList(field: Field, maxLength: number): readonly Field[] {
  if (field.absent) throw new Problem(`${field.name} is missing.`);
  return field.list(0, maxLength);
}

const HEAD = {
  /** The shards have all journals that were stored before this time, on S3's clock. */
  untilMs: time,
  /** When a writer last compared the shards with all journals. */
  checkedMs: time,
  /** The shards that exist. */
  shards: (field) => requiredList(field, SHARDS).map((shard) => shard.integer(0, SHARDS - 1)),
  /** The IDs of the tasks and arrays that ended last. They are the suggestions for a mistyped ID. */
  latest: (field) => field.list(0, MAX_LATEST).map(taskId),
} satisfies Readers;

export interface IndexHead extends ReadBy<typeof HEAD> {}

export const EMPTY_HEAD: IndexHead = { untilMs: 0, checkedMs: 0, shards: [], latest: [] };

export const writeHead = (head: IndexHead): string => JSON.stringify({ format: FORMAT.journalIndex, ...head });

export const parseHead = (text: string): Result<IndexHead> =>
  readBounded('index', text, MIB, (field) => {
    field.format(FORMAT.journalIndex);
    return field.fields(HEAD);
  });

/** What the index knows about a run that has ended. */
export interface IndexedRun {
  readonly id: string;
  readonly run: number;
  readonly state: 'done' | 'failed' | 'canceled';
  /** This decides between two records of the same run. */
  readonly fencingToken: number;
  /** The ID of the task's array, or null if it was submitted alone. */
  readonly array: string | null;
}

/** What one shard has of a journal. */
export interface IndexedJournal {
  readonly runs: readonly IndexedRun[];
  /** How many shards have runs of the journal once it is complete in the index. Absent: unknown. */
  readonly shards?: number | undefined;
}

/** The journals of one shard, by their keys. */
export type Shard = ReadonlyMap<string, IndexedJournal>;

/** A run is one short text, because an array can put 100,000 of them into one shard. A `+` marks an array's index. */
const RUN_TEXT = /^([a-z0-9-]{1,63})(?:\+([0-9]{1,5}))?\.([1-9][0-9]{0,5}) (done|failed|canceled) ([0-9]{1,10})$/;

function runText({ id, run, state, fencingToken, array }: IndexedRun): string {
  return `${array === null ? id : `${array}+${splitMemberId(id)?.index}`}.${run} ${state} ${fencingToken}`;
}

function indexedRun(field: Field): IndexedRun {
  const [, name = '', index, run, state, token] = RUN_TEXT.exec(field.text(RUN_TEXT, 'a run')) ?? [];
  return {
    id: index === undefined ? name : memberId(name, Number(index)),
    run: Number(run),
    state: state as IndexedRun['state'],
    fencingToken: Number(token),
    array: index === undefined ? null : name,
  };
}

export function writeShard(shard: Shard): string {
  const journals = [...shard].map(([key, { runs, shards }]) => ({
    key: key.slice(ENDED.length),
    runs: runs.map(runText),
    shards,
  }));
  return JSON.stringify({ format: FORMAT.journalIndex, journals });
}

const JOURNAL = {
  runs: (field) => field.list(1, BOUNDS.fencingToken).map(indexedRun),
  shards: optional((field) => field.integer(1, SHARDS)),
} satisfies Readers;

export const parseShard = (text: string): Result<Shard> =>
  readBounded('index', text, 64 * MIB, (field) => {
    field.format(FORMAT.journalIndex);
    const journals = requiredList(field.at('journals'), Number.MAX_SAFE_INTEGER);
    return new Map(
      journals.map((journal) => [
        `${ENDED}${journal.at('key').text(/^[\s\S]{1,1024}$/, 'the name of a journal')}`,
        journal.fields(JOURNAL),
      ]),
    );
  });

/** This is the hash FNV-1a, which is part of the format. */
function hashedShard(name: string): number {
  let hash = 0x811c9dc5;
  for (let i = 0; i < name.length; i++) hash = Math.imul(hash ^ name.charCodeAt(i), 0x01000193);
  return (hash >>> 16) % SHARDS;
}

/** All tasks of an array share a shard, so that one request tells how they ended. */
export const shardOf = ({ id, array }: Pick<IndexedRun, 'id' | 'array'>): number => hashedShard(array ?? id);

/** Returns the shards that can have the task or the array with this ID. */
export const shardsFor = (id: string): readonly number[] => [hashedShard(id), hashedShard(withoutIndex(id))];
