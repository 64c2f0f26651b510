/** A save changes nothing that `stat` shows, whichever way it holds a file, and a restore keeps holes. */
import { execFileSync } from 'node:child_process';
import {
  closeSync,
  openSync,
  readdirSync,
  readlinkSync,
  renameSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeSync,
} from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MIB } from '@synkti/core/units';
import { describe, expect, it, onTestFinished } from 'vitest';
import { Descriptor, hasSpareDescriptor } from '../../../tasks/checkpoint/descriptors.ts';
import { restoredBytes } from '../../../tasks/checkpoint/restore.ts';
import { CLOCK_TICK_MS } from '../../../tasks/checkpoint/staging.ts';
import { HIDDEN_WRITERS } from '../../../tasks/program/pause.ts';
import { createInProcessRunner } from '../../../transfer/in-process.ts';
import type { JobRunner } from '../../../transfer/jobs.ts';
import { contents, openFixture, restored, saved } from '../world.ts';
import { MemoryBucket } from './memory-bucket.ts';

const metadataIn = (folder: string) =>
  ['.', ...readdirSync(folder, { recursive: true })].map((path) => {
    const { ino, mode, nlink, size, mtimeNs, ctimeNs } = statSync(join(folder, String(path)), { bigint: true });
    return [path, ino, mode, nlink, size, mtimeNs, ctimeNs].join();
  });

const heldBelow = (folder: string) =>
  readdirSync('/proc/self/fd').filter((fd) => {
    try {
      return readlinkSync(`/proc/self/fd/${fd}`).startsWith(folder);
    } catch {
      return false;
    }
  });

function useUpDescriptors() {
  const all: Descriptor[] = [];
  while (hasSpareDescriptor('large')) all.push(new Descriptor(import.meta.filename));
  onTestFinished(() => {
    for (const one of all) one.release();
  });
}

describe.skipIf(process.platform !== 'linux')('on Linux', () => {
  function open(beforeJob = () => {}) {
    const bucket = new MemoryBucket().client();
    const runner = createInProcessRunner(bucket.transfer);
    const run: JobRunner['run'] = (...args) => {
      beforeJob();
      return runner.run(...args);
    };
    const writers = { ...HIDDEN_WRITERS, mappedInodes: () => new Set<bigint>() };
    const place = openFixture({ bucket, writers, jobs: { ...runner, run } });
    onTestFinished(() => place.close());
    async function saveAndRestore() {
      const copy = await restored(bucket, await saved(place, 1));
      onTestFinished(() => rmSync(copy.root, { recursive: true }));
      return copy;
    }
    return { place, saveAndRestore };
  }

  it.each(['unmarked', 'marked', 'unmarked, crowded', 'marked, crowded', 'ended, crowded'])(
    'a save leaves no trace: %s',
    async (name) => {
      const { place, saveAndRestore } = open();
      for (let n = 0; n < 290; n++)
        place.write(`tiny/${n}`, String(n).repeat(n % 3 === 0 ? 0 : n > 70 && n < 100 ? 8_000 : 1));
      for (const bytes of [20_000, 100_000, MIB + 1]) place.write(`é/${bytes}`, Buffer.alloc(bytes, String(bytes)));
      const [before, files] = [metadataIn(place.folder), contents(place.folder)];
      await sleep(CLOCK_TICK_MS);
      if (name.includes('crowded')) useUpDescriptors();
      if (name.startsWith('ended')) place.checkpoints.onProgramEnded();
      if (name.startsWith('marked')) {
        place.marker();
        await place.checkpoints.onMarkerReplaced();
        expect(metadataIn(place.folder)).toEqual(before);
        rmSync(join(place.folder, 'é'), { recursive: true });
      }
      expect(contents((await saveAndRestore()).folder)).toEqual(files);
      if (!name.startsWith('marked')) expect(metadataIn(place.folder)).toEqual(before);
      await place.checkpoints.close();
      await expect.poll(() => heldBelow(place.root)).toEqual([]);
    },
  );

  it('a held file outlives its deletion, and no child inherits it', async () => {
    const seen: string[] = [];
    const { place, saveAndRestore } = open(() => {
      rmSync(join(place.folder, 'model'), { force: true });
      seen.push(`${heldBelow(place.folder).length} ${execFileSync('ls', ['-l', '/proc/self/fd']).includes('model')}`);
    });
    place.write('model', 'old');
    expect(contents((await saveAndRestore()).folder)).toEqual({ model: 'old' });
    expect(seen[0]).toBe('1 false');
  });

  it('a marked file is let go after its upload, and its state can be saved again', async () => {
    const { place } = open();
    place.write('model', 'old');
    place.marker();
    place.checkpoints.onProgramEnded();
    await saved(place, 1);
    expect(heldBelow(place.folder)).toEqual([]);
    rmSync(join(place.folder, 'model'));
    expect((await saved(place, 2)).bytes).toBe(3);
  });

  it('a file that is read by its name is not reached through a link', async () => {
    let count = 0;
    const { place } = open(() => {
      if (count++ > 0) return;
      renameSync(join(place.folder, 'inner'), join(place.root, 'outside'));
      symlinkSync(join(place.root, 'outside'), join(place.folder, 'inner'));
    });
    place.write('inner/model', Buffer.alloc(20_000, 1));
    useUpDescriptors();
    place.checkpoints.onProgramEnded();
    await expect(saved(place, 1)).rejects.toThrow('a link to a file outside');
    expect(count).toBe(1);
  });

  it('a restore keeps holes, and makes none in other files', async () => {
    const { place, saveAndRestore } = open();
    const sizes = { small: 100_000, large: 9 * MIB };
    for (const [name, bytes] of Object.entries(sizes)) {
      const fd = openSync(join(place.folder, name), 'w');
      for (const position of [8_190, bytes / 2]) writeSync(fd, 'data', position);
      closeSync(fd);
      truncateSync(join(place.folder, name), bytes);
    }
    place.write('zeros', Buffer.alloc(MIB));
    symlinkSync('zeros', join(place.folder, 'link'));
    const { folder, manifest } = await saveAndRestore();
    execFileSync('diff', ['-r', place.folder, folder]);
    const diskBytes = (name: string) => statSync(join(folder, name)).blocks * 512;
    for (const name of Object.keys(sizes)) expect(diskBytes(name)).toBeLessThan(50_000);
    expect(diskBytes('zeros')).toBeGreaterThanOrEqual(MIB);
    expect(restoredBytes(manifest) / MIB).toBeCloseTo(1, 0);
  });
});
