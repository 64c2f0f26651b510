/** How checkpoints are cut into chunks, restored from them, and cleaned up. */
import { createCipheriv } from 'node:crypto';
import { appendFileSync, chmodSync, linkSync, readFileSync, rmSync, statSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isDeepStrictEqual } from 'node:util';
import { seededRng } from '@synkti/core/rng';
import { MAX_CHUNK_BYTES, SEGMENT_BYTES } from '@synkti/core/tasks/chunks/boundaries';
import { MAX_SMALL_PACKS } from '@synkti/core/tasks/chunks/compaction';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { MIB } from '@synkti/core/units';
import { sizeOf } from '@synkti/testing/campaign';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Damaged } from '../../../transfer/jobs.ts';
import { contents, restored, saved, storeAsWholeFiles, type TaskFixture } from '../world.ts';
import { MemoryBucket, type Network, originOf, resume } from './memory-bucket.ts';

const PACKS = /\/packs\//;

/** Returns bytes that look random, and are the same in each run. */
const noise = (bytes: number, seed = 0): Buffer =>
  createCipheriv('aes-128-ctr', Buffer.from(String(seed).padStart(16)), Buffer.alloc(16)).update(Buffer.alloc(bytes));

function setUp(network?: Network) {
  const memory = new MemoryBucket();
  const bucket = memory.client(network);
  return {
    memory,
    bucket,
    async start(checkpoint: CheckpointRef | null = null, options: Partial<Parameters<typeof resume>[2]> = {}) {
      const place = await resume(bucket, checkpoint, { fencingToken: (checkpoint?.fencingToken ?? 0) + 1, ...options });
      onTestFinished(() => place.close());
      return place;
    },
    async expectRestored(checkpoint: CheckpointRef, { folder: original }: TaskFixture, task?: string): Promise<string> {
      const { root, folder } = await restored(bucket, checkpoint, task);
      onTestFinished(() => rmSync(root, { recursive: true }));
      expect(isDeepStrictEqual(contents(folder), contents(original))).toBe(true);
      return folder;
    },
  };
}

/** Saves a marked state. It first waits until no further write could get the same times as the last one. */
async function save(place: TaskFixture, seq: number): Promise<CheckpointRef> {
  await sleep(25);
  place.marker();
  return saved(place, seq);
}

describe('a save in chunks', () => {
  const before = noise(14 * MIB);
  const patched = (at: number, data: Buffer, removed: number): Buffer =>
    Buffer.concat([before.subarray(0, at), data, before.subarray(at + removed)]);

  it.each([
    ['a change at the start', patched(0, noise(4, 1), 4)],
    ['a change in the middle', patched(7 * MIB, noise(4_096, 1), 4_096)],
    ['an insertion of an odd size', patched(100, noise(7, 1), 0)],
    ['an append', patched(before.length, noise(1_000, 1), 0)],
    ['a truncation', before.subarray(0, 9 * MIB)],
  ])('reads the whole file after %s, and uploads only the chunks around it', async (_, after) => {
    const { start, expectRestored } = setUp();
    const place = await start();
    place.write('state', before);
    expect((await save(place, 1)).cost).toMatchObject({ readBytes: before.length, sentBytes: before.length });
    const { atime, mtime } = statSync(join(place.folder, 'state'));
    place.write('state', after);
    utimesSync(join(place.folder, 'state'), atime, mtime);
    const second = await save(place, 2);
    expect(second.cost?.readBytes).toBe(after.length);
    expect(second.cost?.sentBytes).toBeLessThan(2 * MAX_CHUNK_BYTES);
    await expectRestored(second, place);
  });

  it('reads no unchanged file, and uploads no known chunk, also after a move and under another name', async () => {
    const { start, expectRestored } = setUp();
    const first = await start();
    first.write('rests', noise(MIB, 2));
    first.write('step-1', before);
    const second = await start(await save(first, 1));
    rmSync(join(second.folder, 'step-1'));
    second.write('step-2', before);
    const moved = await save(second, 1);
    expect(moved.cost).toMatchObject({ readBytes: before.length, sentBytes: 0 });
    await expectRestored(moved, second);
  });

  it('stores equal chunks once, and restores them to all their places', async () => {
    const { memory, start, expectRestored } = setUp();
    const place = await start();
    place.write('zeros', Buffer.alloc(6 * MAX_CHUNK_BYTES));
    for (const name of ['a', 'b', 'c']) place.write(name, 'same');
    place.write('empty', '');
    chmodSync(join(place.folder, 'a'), 0o400);
    linkSync(join(place.folder, 'zeros'), join(place.folder, 'link'));
    const checkpoint = await save(place, 1);
    expect(memory.bytes(PACKS)).toBe(MAX_CHUNK_BYTES + 'same'.length);
    const folder = await expectRestored(checkpoint, place);
    expect(statSync(join(folder, 'a')).mode & 0o777).toBe(0o400);
    expect(statSync(join(folder, 'link')).ino).toBe(statSync(join(folder, 'zeros')).ino);
  });

  it('joins the segments of a large file in their order', async () => {
    const { bucket, start } = setUp();
    const place = await start();
    const content = noise(2 * SEGMENT_BYTES + 1);
    place.write('large', content);
    await save(place, 1);
    appendFileSync(join(place.folder, 'large'), 'more');
    const checkpoint = await save(place, 2);
    expect(checkpoint.cost?.sentBytes).toBe(5);
    const { root, folder } = await restored(bucket, checkpoint);
    onTestFinished(() => rmSync(root, { recursive: true }));
    expect(readFileSync(join(folder, 'large')).equals(Buffer.concat([content, Buffer.from('more')]))).toBe(true);
  });

  it('needs few requests for many small files', async () => {
    const { memory, start, expectRestored } = setUp();
    const place = await start();
    for (let index = 0; index < 2_100; index++) place.write(`${index % 10}/${index}`, `file ${index}`);
    await expectRestored(await save(place, 1), place);
    expect(memory.counts).toMatchObject({ put: 4, get: 4 });
  });

  it('names its files if it runs out of time, and the next save does not upload their chunks again', async () => {
    let [isStuck, hangs] = [false, true];
    const { start } = setUp(async ({ keys, signal }, apply) => {
      if (!hangs || !keys[0]?.endsWith('.details')) return apply();
      isStuck = true;
      return new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
    });
    const place = await start();
    place.write('state', noise(2 * MIB));
    place.marker();
    let failed: unknown;
    for (let ms = 200; !isStuck; ms *= 2) failed = await place.checkpoints.save(1, performance.now() + ms);
    expect(failed).toEqual({
      ok: false,
      error: expect.stringMatching(/^not enough time for state \(2(\.0)? MiB\)$/),
      remedy: expect.stringContaining('That is little, so check the load of the node'),
      isLate: true,
    });
    hangs = false;
    expect((await saved(place, 2)).cost?.sentBytes).toBe(0);
  });

  it('continues from a checkpoint of whole files', async () => {
    const { bucket, start, expectRestored } = setUp();
    const first = await start(null);
    first.write('rests', 'old');
    const whole = await saved(first, 1);
    await storeAsWholeFiles(bucket.transfer, whole);
    const second = await start(whole);
    second.write('new', 'new');
    const checkpoint = await saved(second, 1);
    await second.checkpoints.prune([checkpoint]);
    await expectRestored(checkpoint, second);
    expect((await originOf(bucket, checkpoint)).manifest.format).toBe(2);
  });
});

describe('a restore from chunks', () => {
  it.each([
    ['a changed byte', (pack: Buffer) => Buffer.concat([pack.subarray(0, -1), Buffer.from('?')])],
    ['a missing end', (pack: Buffer) => pack.subarray(0, -1)],
    ['nothing', () => null],
  ])('fails if a pack has %s', async (_, damage) => {
    const { memory, bucket, start } = setUp();
    const place = await start();
    place.write('a', noise(2 * MIB));
    place.write('b', 'text');
    const checkpoint = await save(place, 1);
    for (const [key, body] of memory.objects) {
      const damaged = PACKS.test(key) ? damage(body) : body;
      if (damaged === null) memory.objects.delete(key);
      else memory.objects.set(key, damaged);
    }
    await expect(restored(bucket, checkpoint, undefined, undefined, place.root)).rejects.toThrow(Damaged);
  });
});

describe('the storage of chunks', () => {
  const SAVES = sizeOf(1_000);

  it.concurrent.each([
    ['on one node', Number.POSITIVE_INFINITY],
    ['with a move after each', 1],
  ])(
    `stays within twice the state, and quick to restore, over ${SAVES} saves %s`,
    { timeout: 900_000 },
    async (_, perNode) => {
      const memory = new MemoryBucket();
      const bucket = memory.client();
      const rng = seededRng('storage');
      const [files, fileBytes] = [60, 16_384];
      let place = await resume(bucket, null, { fencingToken: 1 });
      let keep: CheckpointRef[] = [];
      try {
        for (let index = 0; index < files; index++) place.write(`file-${index}`, noise(fileBytes, index));
        for (let count = 1, seq = 1; count <= SAVES; count++, seq++) {
          if (count % perNode === 0 && keep[0] !== undefined) {
            await place.close();
            place = await resume(bucket, keep[0], { fencingToken: keep[0].fencingToken + 1 });
            seq = 1;
          }
          place.replace(`file-${Math.floor(rng.next() * files)}`, noise(fileBytes, files + count));
          place.marker();
          keep = [await saved(place, seq), ...keep.slice(0, 1)];
          await place.checkpoints.prune(keep);
          // A save that compacts all packs has the old ones beside its own, for the checkpoint before it.
          expect(memory.bytes(), `after save ${count}`).toBeLessThan(2 * keep.length * files * fileBytes);
        }
        const countsBefore = { ...memory.counts };
        const { root, folder } = await restored(bucket, keep[0] as CheckpointRef);
        expect(isDeepStrictEqual(contents(folder), contents(place.folder))).toBe(true);
        rmSync(root, { recursive: true });
        expect(memory.counts.get - countsBefore.get).toBeLessThanOrEqual(2 + MAX_SMALL_PACKS + 4);
        expect(memory.counts.getBytes - countsBefore.getBytes).toBeLessThan(1.5 * files * fileBytes);
      } finally {
        await place.close();
      }
    },
  );

  it('keeps the objects of an earlier run, which a continued task may still copy', async () => {
    const { memory, start, expectRestored } = setUp();
    const first = await start(null, { fencingToken: 2 });
    first.write('state', 'of run 1');
    const failed = await save(first, 1);
    const second = await start(failed, { run: 2, fencingToken: 2 });
    second.write('state', 'of run 2');
    await second.checkpoints.prune([await save(second, 1)]);
    expect(memory.counts.remove).toBe(0);
    await expectRestored(failed, first);
  });

  it('uploads files again if compaction finds that somebody has deleted their pack', async () => {
    const { memory, start, expectRestored } = setUp();
    const place = await start();
    place.write('large', noise(100_000));
    place.write('rests', 'text');
    await save(place, 1);
    for (const key of memory.objects.keys()) if (PACKS.test(key)) memory.objects.delete(key);
    place.replace('large', 'small');
    await expectRestored(await save(place, 2), place);
  });

  it('does not let a compaction that hangs hold up a save in a drain', async () => {
    let place: TaskFixture | undefined;
    let hangs = true;
    const { start, expectRestored } = setUp(async ({ action, signal }, apply) => {
      if (action !== 'get' || !hangs) return apply();
      const aborted = new Promise<never>((_, reject) => signal.addEventListener('abort', () => reject(signal.reason)));
      place?.checkpoints.onNodeDraining();
      return aborted;
    });
    place = await start();
    place.write('large', noise(100_000));
    place.write('rests', 'text');
    await save(place, 1);
    place.replace('large', 'small');
    place.marker();
    const checkpoint = await saved(place, 2, 2 ** 30);
    hangs = false;
    await expectRestored(checkpoint, place);
  });
});
