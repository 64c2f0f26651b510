import { describe, expect, it } from 'vitest';
import { latestCut, MAX_CHUNK_BYTES, MIN_CHUNK_BYTES } from '../../../tasks/chunks/boundaries.ts';
import { type Chunk, layOutPack, PACK_BYTES } from '../../../tasks/chunks/chunk.ts';
import { MAX_SMALL_PACKS, planCompaction } from '../../../tasks/chunks/compaction.ts';
import { PackLedger } from '../../../tasks/chunks/ledger.ts';
import { planReads } from '../../../tasks/chunks/reads.ts';
import { quietSeq } from '../../../tasks/queue/checkpoints/checkpoint-states.ts';
import { type Manifest, writeManifest } from '../../../tasks/queue/checkpoints/manifest.ts';
import { nestingDepth } from '../../../tasks/queue/fields.ts';
import { manifestKey, packKey } from '../../../tasks/queue/keys.ts';
import { parseManifest } from '../../../tasks/queue/parse.ts';
import type { CheckpointRef } from '../../../tasks/queue/task.ts';
import { MIB } from '../../../units.ts';

const TASK = { id: 'a', run: 2 };
let digests = 0;
const keyOf = (token: number, name: number, task = TASK): string =>
  packKey(task, token, 1, String(name).padStart(16, '0'));
const packOf = (key: string, ...sizes: readonly number[]): Chunk[] =>
  layOutPack(
    key,
    sizes.map((bytes) => ({ bytes, sha256: String(++digests).padStart(64, '0') })),
  );
const refOf = (fencingToken: number, seq: number, task = TASK): CheckpointRef => {
  return { fencingToken, seq, manifest: manifestKey(task, fencingToken, seq), bytes: 0, progress: null, doneMs: 0 };
};

describe('a manifest of chunks', () => {
  const [first, second] = packOf(keyOf(1, 1), 5, 7) as [Chunk, Chunk];
  const files = [
    { path: 'a/b', bytes: 19, mode: 0o644, chunks: [second, first, second] },
    { path: 'empty', bytes: 0, mode: 0o600, chunks: [] },
  ];
  const manifest: Manifest = {
    format: 2,
    task: 'a.2',
    fencingToken: 1,
    seq: 1,
    files,
    emptyFolders: ['c'],
    links: [],
    isConfirmed: false,
  };
  const text = writeManifest(manifest);

  it('names each pack once, and is read as it was written', () => {
    expect(JSON.parse(text).packs).toEqual([{ key: keyOf(1, 1), bytes: 12 }]);
    expect(JSON.parse(text).files[0].chunks[0]).toEqual([0, 5, 7, second.sha256]);
    expect(parseManifest(text)).toEqual({ ok: true, value: manifest });
  });

  it.each([
    ['a pack that is not listed', '[0,5,7,', '[1,5,7,'],
    ['a chunk beyond the end of its pack', '[0,5,7,', '[0,6,7,'],
    ['an empty chunk', '[0,5,7,', '[0,5,0,'],
    ['a pack that is larger than the buffer of a job', '"bytes":12', '"bytes":99000000'],
    ['an object that is no pack', keyOf(1, 1), 'slots/1.json'],
    ['a path that leaves the folder', 'a/b', '../b'],
  ])('is rejected with %s', (_, right, wrong) => {
    expect(parseManifest(text.replace(right, wrong)).ok).toBe(false);
  });

  it('may have any characters in its paths', () => {
    expect(nestingDepth(JSON.stringify([{ 'a"[': '\\', b: ['\\"[[', '[['] }]))).toBe(3);
  });
});

it('cuts monotonous data at the same places, wherever the cut before was', () => {
  expect([10 * MIB, 10 * MIB + 1, 11 * MIB - 1].map(latestCut)).toEqual(Array(3).fill(10 * MIB + MAX_CHUNK_BYTES));
});

it('reads neighbors in a pack with one request, and skips a large gap', () => {
  const [a, , b, , c] = packOf(keyOf(1, 1), 10, 1_000, 10, MIB, 10) as [Chunk, Chunk, Chunk, Chunk, Chunk];
  expect(planReads([c, b, a])).toEqual([
    { key: keyOf(1, 1), first: 0, last: 1_019, chunks: [a, b] },
    { key: keyOf(1, 1), first: c.offset, last: c.offset + 9, chunks: [c] },
  ]);
});

describe('compaction', () => {
  const used = (name: number, chunks: number): Chunk[] => packOf(keyOf(1, name), MIB, MIB, MIB, MIB).slice(0, chunks);

  it('leaves packs alone while the waste is small', () => {
    expect(planCompaction([...used(1, 1), ...used(2, 4), ...used(3, 4)], Number.POSITIVE_INFINITY)).toEqual([]);
  });

  it('rewrites the emptiest packs, and only as many as it must', () => {
    const [half, quarter] = [used(1, 2), used(2, 1)];
    expect(planCompaction([...half, ...quarter, ...used(3, 4)], Number.POSITIVE_INFINITY)).toEqual([quarter]);
  });

  it('fills no pack beyond its size, and keeps to its limit', () => {
    const needed = Array.from({ length: 20 }, (_, name) => used(name, 1)).flat();
    const sizes = (maxBytes: number): number[] => planCompaction(needed, maxBytes).map(({ length }) => length);
    expect(sizes(Number.POSITIVE_INFINITY)).toEqual([4, 4, 4, 4, 2]);
    expect(sizes(2 * PACK_BYTES)).toEqual([4, 4]);
  });

  it('merges small packs once there are many, into one pack for each save', () => {
    const small = (count: number, bytes: number): Chunk[] =>
      Array.from({ length: count }, (_, name) => packOf(keyOf(1, name), bytes)).flat();
    expect(planCompaction(small(MAX_SMALL_PACKS, 10), MIB)).toEqual([]);
    expect(planCompaction(small(MAX_SMALL_PACKS + 1, 10), MIB)[0]).toHaveLength(MAX_SMALL_PACKS + 1);
    expect(planCompaction(small(100, MIN_CHUNK_BYTES - 1), 100 * MIB).map(({ length }) => length)).toEqual([5]);
    expect(planCompaction(small(100, MIN_CHUNK_BYTES), 100 * MIB)).toEqual([]);
  });
});

describe('the ledger of holder 3', () => {
  const EARLIER_RUN = { id: 'a', run: 1 };
  const [needed, dropped, foreign] = [keyOf(2, 1), keyOf(2, 2), keyOf(3, 3, EARLIER_RUN)];
  const inherited = [needed, dropped, foreign].flatMap((key) => packOf(key, 1));
  function afterFirstSave(checkpoint: CheckpointRef): PackLedger {
    const ledger = new PackLedger(TASK, 3, {
      states: [checkpoint],
      keys: [needed, dropped, foreign],
      chunks: inherited,
    });
    ledger.retain(2, [needed]);
    return ledger;
  }

  it('deletes and forgets what earlier holders have left, but nothing of other runs or of later holders', () => {
    const ledger = afterFirstSave(refOf(2, 9));
    ledger.prune([refOf(3, 2)]);
    ledger.recordListing([needed, keyOf(1, 4), keyOf(3, 5), keyOf(4, 6), keyOf(30, 7), keyOf(1, 8, EARLIER_RUN)]);
    expect(ledger.garbage).toEqual([dropped, keyOf(1, 4)]);
    expect(inherited.map(({ sha256 }) => ledger.find(sha256)?.pack.key)).toEqual([needed, undefined, undefined]);
    ledger.recordDeletions([dropped]);
    expect(ledger.garbage).toEqual([keyOf(1, 4)]);
  });

  it.each([
    ['an earlier holder', refOf(2, 9), refOf(2, quietSeq(9))],
    ['an earlier run with the same token', refOf(3, 9, EARLIER_RUN), refOf(3, quietSeq(9), EARLIER_RUN)],
    ['the source of a continued task', refOf(3, 1), refOf(3, quietSeq(1))],
  ])('deletes nothing while it must keep a state of %s that it has not read', (_, origin, otherState) => {
    const ledger = afterFirstSave(origin);
    ledger.prune([refOf(3, 2), otherState]);
    ledger.recordListing([keyOf(1, 4)]);
    expect(ledger.garbage).toEqual([]);
  });

  it('deletes older leftovers at its first commit already, because a task may move after each save', () => {
    const ledger = afterFirstSave(refOf(2, 9));
    ledger.prune([refOf(3, 2), refOf(2, 9)]);
    ledger.recordListing([needed, dropped, keyOf(1, 4)]);
    expect(ledger.garbage).toEqual([keyOf(1, 4)]);
  });

  it('keeps the pack of a later save that has not written its manifest', () => {
    const ledger = afterFirstSave(refOf(2, 9));
    const key = ledger.newPackKey(3, 'f'.repeat(16));
    ledger.prune([refOf(3, 2)]);
    expect(ledger.garbage).not.toContain(key);
    ledger.prune([refOf(3, 4)]);
    expect(ledger.garbage).toContain(key);
  });
});
