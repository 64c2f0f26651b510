/** Checkpoints through real transfer processes, which crash, hang, and lose their connections. */

import { execFileSync } from 'node:child_process';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { existsSync, lstatSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { type AddressInfo, connect, createServer } from 'node:net';
import { join } from 'node:path';
import { classify } from '@synkti/aws/errors';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { createMeter } from '../../tasks/bucket/bandwidth.ts';
import { createUploader } from '../../tasks/bucket/upload.ts';
import { toFileInfo } from '../../tasks/files/file-info.ts';
import { Damaged, FileChanged, type FileRef, type Job, type JobRunner } from '../../transfer/jobs.ts';
import { TransferProcesses } from '../../transfer/processes.ts';
import {
  type Bucket,
  contents,
  newRoot,
  openBucket,
  openFixture,
  restored,
  saved,
  storeAsWholeFiles,
} from '../tasks/world.ts';

const MIB = 1_048_576;
const LARGE = randomBytes(17 * MIB + 5);
const { signal } = new AbortController();

let bucket: Bucket;
let program: string;
let fencingToken = 0;
const cleanUps: (() => unknown)[] = [];
beforeAll(async () => {
  [bucket, program] = await Promise.all([openBucket(), transferProgram()]);
});
afterEach(async () => {
  for (const cleanUp of cleanUps.splice(0).reverse()) await cleanUp();
});
afterAll(() => bucket.close());

function start(options: Partial<ConstructorParameters<typeof TransferProcesses>[0]> = {}) {
  const failures: string[] = [];
  const onFailed = (why: string) => void failures.push(why);
  // On a busy machine, a healthy process can be silent or idle for longer than the defaults allow.
  const defaults = { cores: 2, silentMs: 600_000, idleMs: 600_000 };
  const jobs = new TransferProcesses({ config: bucket.client, program, onFailed, ...defaults, ...options });
  cleanUps.push(() => jobs.close());
  return { jobs, failures };
}

/** Sends a signal to all processes when the first job of each of these types has been handed to one. */
function signaling(jobs: TransferProcesses, name: NodeJS.Signals, ...types: readonly Job['type'][]): JobRunner {
  const left = new Set(types);
  return {
    cores: jobs.cores,
    maxConcurrentRequests: jobs.maxConcurrentRequests,
    run(job, abort, link) {
      const result = jobs.run(job, abort, link);
      if (left.delete(job.type)) setImmediate(() => jobs.pids.map((pid) => process.kill(pid, name)));
      return result;
    },
  };
}

function placeWith(jobs: JobRunner, files: Record<string, string | Buffer>) {
  const place = openFixture({ bucket, jobs, fencingToken: ++fencingToken });
  cleanUps.push(() => place.close());
  for (const [path, content] of Object.entries(files)) place.write(path, content);
  return place;
}

async function roundTrip(
  up: JobRunner,
  down: JobRunner | undefined,
  files: Record<string, string | Buffer>,
  isWhole = false,
) {
  const checkpoint = await saved(placeWith(up, files), 1);
  if (isWhole) await storeAsWholeFiles(bucket.transfer, checkpoint);
  const { root, folder } = await restored(bucket, checkpoint, undefined, down);
  cleanUps.push(() => rmSync(root, { recursive: true }));
  const found = contents(folder);
  expect(Object.keys(found).sort()).toEqual(Object.keys(files).sort());
  for (const [path, content] of Object.entries(files))
    expect(readFileSync(join(folder, path)).equals(Buffer.from(content)), path).toBe(true);
}

/** Uploads a file as an object of its own, as the files of an output are. */
function upload(jobs: JobRunner, content: string | Buffer, abort: AbortSignal): Promise<void> {
  const { path: source } = fileWith(content);
  const file = { ...toFileInfo('file', lstatSync(source, { bigint: true })), source };
  const meter = createMeter(
    () => performance.now(),
    () => {},
  );
  return createUploader(bucket.transfer, meter, jobs).uploadTo('output', file, { signal: abort });
}

function fileWith(content: string | Buffer): FileRef {
  const root = newRoot();
  cleanUps.push(() => rmSync(root, { recursive: true }));
  const path = join(root, 'file');
  writeFileSync(path, content);
  const { size, ino, mtimeNs } = lstatSync(path, { bigint: true });
  return { name: 'file', path, bytes: Number(size), inode: String(ino), modifiedNs: String(mtimeNs) };
}

describe('transfer processes', () => {
  it('save and restore files of all sizes, which the SDK also reads', async () => {
    const { jobs, failures } = start();
    const files = { empty: '', 'a/small': 'text', medium: LARGE.subarray(0, 9 * MIB), large: LARGE };
    await roundTrip(jobs, jobs, files);
    await roundTrip(jobs, undefined, files);
    expect(jobs.pids).toHaveLength(2);
    expect(failures).toEqual([]);
  });

  it.each(['', 'text'])('upload %j under a name with special characters', async (content) => {
    const { jobs } = start();
    const from = { bucket: null, key: `out/a b+c%20(ü)!*'?#&=${content}` };
    const file = fileWith(content);
    await jobs.run({ type: 'put', file, key: from.key }, signal);
    expect(Buffer.concat(await bucket.transfer.get(from, null, 100, signal)).toString()).toBe(content);
    await jobs.run({ type: 'get', from, bytes: file.bytes, sha256: null, path: `${file.path}.copy` }, signal);
    expect(readFileSync(`${file.path}.copy`, 'utf8')).toBe(content);
  });

  it('are replaced after a crash in any kind of job', async () => {
    const { jobs, failures } = start();
    const crashing = signaling(jobs, 'SIGKILL', 'pack', 'unpack', 'digest', 'put', 'putPart', 'get', 'getPart');
    await roundTrip(crashing, crashing, { large: LARGE });
    await roundTrip(crashing, crashing, { large: LARGE }, true);
    await roundTrip(crashing, crashing, { small: 'text' }, true);
    await upload(crashing, LARGE, signal);
    await upload(crashing, 'text', signal);
    expect(failures.length).toBeGreaterThanOrEqual(7);
    expect(new Set(failures)).toEqual(new Set(['ended with SIGKILL']));
  });

  it('are replaced when they hang', async () => {
    const { jobs, failures } = start({ silentMs: 3_000, cores: 1 });
    await roundTrip(signaling(jobs, 'SIGSTOP', 'pack'), jobs, { small: 'text' });
    expect(failures).toContain('did not respond');
  });

  it('do not delay a save beyond its deadline when they hang', async () => {
    const { jobs, failures } = start();
    const place = placeWith(signaling(jobs, 'SIGSTOP', 'pack'), { large: LARGE });
    // A busy machine needs longer to reach the upload.
    for (let ms = 1_000; failures.length === 0; ms *= 2) {
      expect(await place.checkpoints.save(1, performance.now() + ms)).toMatchObject({
        ok: false,
        error: expect.stringMatching(/^not enough time/),
        isLate: true,
      });
    }
    expect(failures).toContain('did not cancel a job');
    await saved(place, 2);
  });

  it('delete the parts of an upload that is aborted while they hang', async () => {
    const hanging = signaling(start().jobs, 'SIGSTOP', 'putPart');
    const aborted = bucket.requests('AbortMultipartUpload');
    for (let ms = 1_000; bucket.requests('AbortMultipartUpload') === aborted; ms *= 2) {
      await expect(upload(hanging, LARGE, AbortSignal.timeout(ms))).rejects.toThrow();
    }
  });

  it('fail their jobs if they cannot start, and report why', async () => {
    const { jobs, failures } = start({ program: 'console.error("no memory"); process.exit(3)' });
    await expect(jobs.run({ type: 'digest', file: fileWith('a') }, signal)).rejects.toThrow('ended with exit code 3');
    expect(failures).toEqual([expect.stringContaining('exit code 3')]);
  });

  it('continue after connections break in the middle of a body', async () => {
    const target = new URL(bucket.endpoint.url);
    const cuts = { up: 2, down: 2 };
    const proxy = createServer((inner) => {
      const outer = connect(Number(target.port), target.hostname);
      for (const [from, to, way] of [[inner, outer, 'up'] as const, [outer, inner, 'down'] as const]) {
        from.pipe(to);
        from.on('data', () => !from.destroyed && from.bytesRead > MIB && cuts[way]-- > 0 && from.destroy());
        from.on('error', () => {}).on('close', () => to.destroy());
      }
    }).listen(0, '127.0.0.1');
    await once(proxy, 'listening');
    cleanUps.push(() => proxy.close());
    const endpoint = `http://127.0.0.1:${(proxy.address() as AddressInfo).port}`;
    const { jobs } = start({ config: { ...bucket.client, endpoint } });
    await roundTrip(jobs, jobs, { medium: LARGE.subarray(0, 3 * MIB), large: LARGE });
    expect(Math.max(cuts.up, cuts.down)).toBeLessThanOrEqual(0);
  });

  it('send nothing of a file that was replaced by another file, a link, or a FIFO', async () => {
    const { jobs } = start();
    const [file, secret] = [fileWith('public'), fileWith('secret')];
    const put = (one: FileRef) => jobs.run({ type: 'put', file: one, key: 'leak' }, signal);
    await expect(put({ ...secret, inode: file.inode })).rejects.toThrow(FileChanged);
    await expect(put({ ...file, modifiedNs: '1' })).rejects.toThrow(FileChanged);
    symlinkSync(file.path, `${file.path}.link`);
    await expect(put({ ...file, path: `${file.path}.link` })).rejects.toMatchObject({ code: 'ELOOP' });
    execFileSync('mkfifo', [`${file.path}.fifo`]);
    await expect(put({ ...file, path: `${file.path}.fifo` })).rejects.toThrow(FileChanged);
    expect(bucket.keys('leak')).toEqual([]);
  });

  it.each([
    [100, 1],
    [512, 2],
    [4_096, 4],
  ])('are only as many as fit into %i MiB of free memory', async (freeMiB, count) => {
    const { jobs } = start({ cores: 4, freeMemory: () => freeMiB * MIB });
    const file = fileWith(LARGE);
    await Promise.all(Array.from({ length: 6 }, () => jobs.run({ type: 'digest', file }, signal)));
    expect(jobs.pids).toHaveLength(count);
  });

  it('reject a large object with one wrong byte, and a missing one', async () => {
    const { jobs } = start();
    const reference = await saved(placeWith(jobs, { large: LARGE }), 1);
    await storeAsWholeFiles(bucket.transfer, reference);
    const [key = ''] = bucket.keys(`tasks/checkpoints/train.1/${fencingToken}/files/`);
    await bucket.transfer.put(key, Buffer.from(LARGE).fill(~(LARGE[MIB] ?? 0), MIB, MIB + 1), { signal });
    await expect(restored(bucket, reference, undefined, jobs)).rejects.toThrow(Damaged);
    await bucket.transfer.remove([key], signal);
    await expect(restored(bucket, reference, undefined, jobs)).rejects.toThrow('does not exist');
  });

  it('report the error codes of S3', async () => {
    const { jobs } = start({ config: { ...bucket.client, bucket: 'no-such-bucket' } });
    const error = await jobs.run({ type: 'put', file: fileWith('a'), key: 'a' }, signal).catch(classify);
    expect(error).toMatchObject({ kind: 'configuration', code: 'NoSuchBucket' });
  });

  it('end when they are idle', async () => {
    const { jobs, failures } = start({ idleMs: 0 });
    await jobs.run({ type: 'digest', file: fileWith('a') }, signal);
    const [pid] = jobs.pids;
    await expect.poll(() => jobs.pids).toEqual([]);
    await expect.poll(() => existsSync(`/proc/${pid}`)).toBe(false);
    expect(failures).toEqual([]);
  });

  it('are part of the bundle of the agent', () => {
    expect(readFileSync(join(import.meta.dirname, '../../../dist/agent.mjs'), 'utf8')).toContain('synkti-transfer');
  });
});
