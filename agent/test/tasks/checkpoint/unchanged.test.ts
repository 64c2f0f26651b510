/** Counts the bytes that saves read. With `SYNKTI_TEST_MIB=10240`, the checkpoint has 10 GiB. */
import { readFileSync, statfsSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { MIB } from '@synkti/core/units';
import { expect, it, onTestFinished } from 'vitest';
import { HIDDEN_WRITERS } from '../../../tasks/program/pause.ts';
import { openBucket, openFixture, saved } from '../world.ts';

const FILE_MIB = 4;
const FILES = Number(process.env.SYNKTI_TEST_MIB ?? 8) / FILE_MIB;
const TMPFS_MAGIC = 0x01021994;
/** On tmpfs, a write through a mapping leaves no trace, so each save reads all files. */
const skip = process.platform !== 'linux' || statfsSync(tmpdir()).type === TMPFS_MAGIC;

const bytesRead = (): number => Number(/^rchar: (\d+)/.exec(readFileSync('/proc/self/io', 'utf8'))?.[1]);

it('reads no unchanged file in a periodic, a marked, or a final save', { skip }, async () => {
  const bucket = await openBucket();
  const place = openFixture({ bucket, writers: { ...HIDDEN_WRITERS, mappedInodes: () => new Set() } });
  onTestFinished(async () => {
    await place.close();
    await bucket.close();
  });
  for (let index = 0; index < FILES; index++) {
    place.write(`shard-${index}`, '');
    truncateSync(join(place.folder, `shard-${index}`), FILE_MIB * MIB);
  }
  let seq = 0;
  async function bytesReadBy(prepare: () => void): Promise<number> {
    place.replace('step', String(++seq));
    prepare();
    const before = bytesRead();
    expect((await saved(place, seq, 280_000)).bytes).toBe(FILES * FILE_MIB * MIB + 1);
    return bytesRead() - before;
  }

  expect(await bytesReadBy(() => {})).toBeGreaterThan(FILES * FILE_MIB * MIB);
  const markAndEnd = (): void => {
    place.marker();
    place.checkpoints.onProgramEnded();
  };
  // The emulator runs in this process, and reads the manifest from its connection.
  for (const prepare of [() => {}, place.marker, markAndEnd]) {
    expect(await bytesReadBy(prepare)).toBeLessThan(FILE_MIB * MIB);
  }
});
