/** Tasks on a node whose disk is a small file system in memory. Only root can mount one. */
import { execFileSync, spawnSync } from 'node:child_process';
import { existsSync, mkdirSync, readdirSync, rmSync, truncateSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { failureCause } from '@synkti/jobs/reports';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { TransferProcesses } from '../../../transfer/processes.ts';
import { type LiveCluster, openCluster } from '../live-cluster.ts';
import { BUCKET, newRoot, openFixture, saved } from '../world.ts';

const MIB = 1_048_576;
const canMount = spawnSync('unshare', ['--mount', 'mount', '-t', 'tmpfs', 'none', '/mnt']).status === 0;

describe.skipIf(!canMount)('a disk of 40 MiB', () => {
  let cluster: LiveCluster;
  let disk: string;
  let jobs: TransferProcesses;
  beforeEach(async () => {
    cluster = await openCluster();
    jobs = new TransferProcesses({ config: cluster.bucket.client, program: await transferProgram(), onFailed() {} });
    disk = newRoot();
    execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=40m', 'none', disk]);
  });
  afterEach(async () => {
    await cluster.close();
    execFileSync('umount', ['--lazy', disk]);
    rmSync(disk, { recursive: true });
  });

  it('loses its unused caches before a checkpoint is restored', async () => {
    const cached = join(disk, 'data', `${'c'.repeat(32)}-1`);
    mkdirSync(cached, { recursive: true });
    writeFileSync(join(cached, 'rows'), Buffer.alloc(30 * MIB));
    const place = openFixture({ bucket: cluster.bucket });
    place.write('model', Buffer.alloc(15 * MIB, 1));
    const resume = await saved(place, 1);
    await place.close();
    await cluster.submit({ id: 'train', command: ['true'], checkpoint: 'state' }, { run: 2, resume });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', attempts: [{ end: 'done' }] });
    expect(existsSync(cached)).toBe(false);
  });

  it('is a problem of the node if data does not fit, and no task starts with a part of it', async () => {
    writeFileSync(join(disk, 'other tasks'), Buffer.alloc(30 * MIB));
    await cluster.bucket.transfer.put('set/rows', Buffer.alloc(15 * MIB, 1), { signal: AbortSignal.timeout(60_000) });
    const command = ['sh', '-c', 'tr -d "\\000" < $SYNKTI_DATA_DIR/0/rows | wc -c'];
    await cluster.submit({ command, data: `s3://${BUCKET}/set`, retries: 0 });
    cluster.start(disk, { jobs });
    await expect.poll(async () => (await cluster.lease())?.attempts[0]?.end).toBeTypeOf('string');
    expect(await cluster.lease()).toMatchObject({ failures: 0, tail: expect.stringContaining('ENOSPC') });
    rmSync(join(disk, 'other tasks'));
    await expect.poll(cluster.lease).toMatchObject({ state: 'done', tail: `${15 * MIB}\n` });
  });

  it('fails a task at once if all of its data together can never fit, and downloads none of it', async () => {
    writeFileSync(join(disk, 'other tasks'), Buffer.alloc(20 * MIB));
    for (const key of ['a/rows', 'b/rows']) {
      await cluster.bucket.transfer.put(key, Buffer.alloc(21 * MIB), { signal: AbortSignal.timeout(60_000) });
    }
    await cluster.submit({ command: ['true'], data: [`s3://${BUCKET}/a`, `s3://${BUCKET}/b`], retries: 3 });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.lease).toMatchObject({ state: 'failed', attempts: [{ end: 'failed' }] });
    const lease = await cluster.lease();
    expect(lease?.tail).toMatch(/^the data has 42 MiB, but .* room for 40 MiB\. Submit the task with --disk 1GiB,/);
    expect(failureCause(lease)).toBe('out of disk');
    expect(readdirSync(join(disk, 'data'))).toEqual([]);
  });

  it.for([
    ['restores a sparse file that is larger than itself', 4, 'done', /^$/],
    [
      'fails a task at once if its checkpoint can never fit',
      48 * MIB,
      'failed',
      /^the checkpoint has 48 MiB, .* --continue train and --disk 1GiB/,
    ],
  ] as const)('%s', async ([, writtenBytes, state, tail]) => {
    const place = openFixture({ bucket: cluster.bucket });
    place.write('model', Buffer.alloc(writtenBytes, 1));
    truncateSync(join(place.folder, 'model'), 48 * MIB);
    const resume = await saved(place, 1);
    await place.close();
    await cluster.submit({ id: 'train', command: ['true'], checkpoint: 'state', retries: 3 }, { run: 2, resume });
    cluster.start(disk, { jobs });
    await expect
      .poll(cluster.lease)
      .toMatchObject({ state, attempts: [{ end: state }], tail: expect.stringMatching(tail) });
    if (state === 'failed') expect(failureCause(await cluster.lease())).toBe('out of disk');
  });

  it('holds data that a task names twice', async () => {
    await cluster.bucket.transfer.put('a/rows', Buffer.alloc(21 * MIB), { signal: AbortSignal.timeout(60_000) });
    await cluster.submit({ command: ['true'] }, { data: [`s3://${BUCKET}/a`, `s3://${BUCKET}/a`] });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.lease).toMatchObject({ state: 'done' });
  });

  it('that a task has filled leaves it its retries', async () => {
    const script = 'test -e $DIARY && echo retry >> $DIARY || { echo fill > $DIARY; cat /dev/zero > result; }';
    await cluster.submit({ command: ['sh', '-c', script], retries: 1 });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.lease).toMatchObject({ state: 'done' });
    // A start before the old files are deleted is lost, which uses no retry.
    const ends = (await cluster.lease())?.attempts.map(({ end }) => end);
    expect(ends?.filter((end) => end !== 'lost')).toEqual(['failed', 'done']);
    expect(cluster.diary()).toEqual(['fill', 'retry']);
  });

  it.each([
    ['cat /dev/zero > result', { state: 'failed', failures: 1, tail: expect.stringContaining('--disk') }],
    ['echo little > result', { state: 'done', failures: 0 }],
  ])('fails a task if it is full at an exit with 0: %s', async (writer, lease) => {
    await cluster.submit({ command: ['sh', '-c', `${writer}; exit 0`], retries: 0 });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.lease).toMatchObject(lease);
  });

  it.each([
    ['another task', 'head -c 100000 /dev/zero', { state: 'free', failures: 0 }, 'the disk of the node is full'],
    ['the task', 'cat /dev/zero', { state: 'failed', failures: 1 }, 'Submit it with a --disk of more than 1GiB'],
  ])('that %s fills is named as the cause of a failure', async (who, writer, lease, cause) => {
    const script = `echo started >> $DIARY; until [ -e $DIARY.go ]; do sleep 0.1; done; ${writer} > result`;
    await cluster.submit({ command: ['sh', '-c', script], retries: 0 });
    cluster.start(disk, { jobs });
    await expect.poll(cluster.diary).toContain('started');
    const fill = () => writeFileSync(join(disk, 'tasks', 'neighbor'), Buffer.alloc(41 * MIB));
    if (who === 'another task') expect(fill).toThrow(/ENOSPC/);
    writeFileSync(`${cluster.diaryPath}.go`, '');
    await expect.poll(cluster.lease).toMatchObject({ ...lease, tail: expect.stringContaining(cause) });
  });
});
