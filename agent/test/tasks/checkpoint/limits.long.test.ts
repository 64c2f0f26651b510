/** Snapshots need neither a descriptor for each file, nor room for a copy. */
import { execFile } from 'node:child_process';
import { readFileSync, renameSync, rmSync, statfsSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@synkti/core/units';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { MKFS_XFS } from '@synkti/testing/programs';
import { describe, expect, it } from 'vitest';
import { TransferProcesses } from '../../../transfer/processes.ts';
import { newRoot, openBucket, openFixture, restored, saved } from '../world.ts';
import { mountDisk } from './xfs.ts';

describe.each(['XFS', 'ext4'] as const)('on %s', { tags: ['xfs'], skip: MKFS_XFS === null }, (type) => {
  const count = process.env.SYNKTI_CI_RELEASE === 'true' ? 100_000 : 5_000;

  it(`two tasks save ${count} files each under a limit of 4,096 open files`, { timeout: 900_000 }, async (context) => {
    const node = [process.execPath, join(import.meta.dirname, 'many-files.ts')];
    const args = ['--nofile=4096', ...node, mountDisk(context, type, '2G'), String(count)];
    const { rightFiles, mostDescriptors } = JSON.parse((await promisify(execFile)('prlimit', args)).stdout);
    expect(rightFiles).toEqual([count, count]);
    expect(mostDescriptors).toBeLessThan(2_560);
  });

  it('a marked file without room for a copy outlives its name', async (context) => {
    const root = newRoot(mountDisk(context, type, type === 'XFS' ? '300M' : '64M'));
    const bucket = await openBucket();
    const jobs = new TransferProcesses({ config: bucket.client, program: await transferProgram(), onFailed() {} });
    const place = openFixture({ bucket, jobs, restored: { files: [], root } });
    context.onTestFinished(async () => {
      jobs.close();
      await place.close();
      await bucket.close();
    });
    const model = Buffer.alloc(24 * MIB, 'model');
    place.write('model', model);
    const { bavail, bsize } = statfsSync(root);
    await promisify(execFile)('fallocate', ['-l', String(bavail * bsize - 8 * MIB), join(root, 'other tasks')]);
    place.marker();
    await place.checkpoints.onMarkerReplaced();
    renameSync(join(place.folder, 'model'), join(place.folder, 'old'));
    rmSync(join(place.folder, 'old'));
    const copy = await restored(bucket, await saved(place, 1));
    expect(readFileSync(join(copy.folder, 'model')).equals(model)).toBe(true);
    rmSync(copy.root, { recursive: true });
  });
});
