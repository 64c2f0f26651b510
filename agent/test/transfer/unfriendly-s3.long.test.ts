/** Checkpoints, uploads, and data of a node, through real transfer processes and an unfriendly S3. */
import { createHash, randomBytes } from 'node:crypto';
import { lstatSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { PersistentS3Client } from '@synkti/aws/persistent-s3';
import type { RetryPolicy } from '@synkti/aws/retry';
import { USER_RETRIES } from '@synkti/aws/retry';
import { s3Options } from '@synkti/aws/s3';
import { queueStore } from '@synkti/aws/tasks/store';
import { FAST_RETRIES, FAULTS, refusal, startUnfriendlyS3 } from '@synkti/aws/test/unfriendly-s3';
import { createTransfer, transferWith } from '@synkti/aws/transfer';
import { zip } from '@synkti/aws/zip';
import { wallMs } from '@synkti/core/time';
import { MIB } from '@synkti/core/units';
import { transferProgram } from '@synkti/embedded/transfer-program';
import { uploadFolder } from '@synkti/jobs/test/internals';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { createMeter } from '../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../tasks/bucket/download.ts';
import { createUploader } from '../../tasks/bucket/upload.ts';
import { toFileInfo } from '../../tasks/files/file-info.ts';
import { fillWithData, listData } from '../../tasks/inputs/data.ts';
import { fillWithWorkdir } from '../../tasks/inputs/workdir.ts';
import { TransferProcesses } from '../../transfer/processes.ts';
import { BUCKET, type Bucket, contents, newRoot, openBucket, openFixture, restored, saved } from '../tasks/world.ts';

const LARGE = randomBytes(16 * MIB + 5);
/** For tests that count requests, to which a slow machine must not add any. */
const PATIENT = { ...FAST_RETRIES, stallMs: 60_000 };
const { signal } = new AbortController();

let bucket: Bucket;
let program: string;
let nextId = 0;
beforeAll(async () => {
  [bucket, program] = await Promise.all([openBucket(), transferProgram()]);
});
afterAll(() => bucket.close());

const put = (key: string, body: string | Buffer) => bucket.transfer.put(key, Buffer.from(body), { signal });
const stored = async (key: string) =>
  Buffer.concat(await bucket.transfer.get({ bucket: null, key }, null, 99 * MIB, signal));

async function startNode(policy: RetryPolicy = FAST_RETRIES) {
  const s3 = await startUnfriendlyS3(bucket.endpoint.url);
  const config = { ...bucket.client, endpoint: s3.url };
  const transfer = createTransfer(config, policy);
  const jobs = new TransferProcesses({ config, program, onFailed: () => {}, cores: 1 });
  const meter = createMeter(
    () => performance.now(),
    () => {},
  );
  const [uploader, downloader] = [createUploader(transfer, meter, jobs), createDownloader(transfer, meter, jobs)];
  const folder = newRoot();
  const id = ++nextId;
  const prefix = `set-${id}/`;
  onTestFinished(() => {
    for (const one of [jobs, transfer, s3]) one.close();
    rmSync(folder, { recursive: true });
  });
  return {
    s3,
    id,
    jobs,
    prefix,
    folder,
    config,
    transfer,
    downloader,
    count: (action: string) => s3.requests.filter((one) => one.action === action).length,
    async fetchData(): Promise<void> {
      const listing = await listData(`s3://${BUCKET}/${prefix}`, transfer, signal);
      await fillWithData(listing, downloader)({ folder, scratch: folder, signal, freeUpSpace: async () => {} });
    },
    upload(name: string, content: Buffer, abort = signal): Promise<void> {
      const source = join(folder, name);
      writeFileSync(source, content);
      const file = { ...toFileInfo(name, lstatSync(source, { bigint: true })), source };
      return uploader.uploadTo(prefix + name, file, { signal: abort });
    },
    async sendAndFetch(name: string, content: Buffer): Promise<void> {
      await this.upload(name, content);
      const [path, sha256] = [join(folder, `${name}.copy`), createHash('sha256').update(content).digest('hex')];
      await downloader.downloadFile({ bucket: null, key: prefix + name }, content.length, sha256, path, signal);
      expect(readFileSync(path).equals(content), name).toBe(true);
    },
    async saveAndRestore(files: Record<string, Buffer>): Promise<void> {
      const place = openFixture({ bucket, transfer, jobs, fencingToken: id });
      onTestFinished(() => place.close());
      for (const [path, content] of Object.entries(files)) place.write(path, content);
      const back = await restored({ ...bucket, transfer }, await saved(place, 1), undefined, jobs);
      onTestFinished(() => rmSync(back.root, { recursive: true }));
      for (const [path, content] of Object.entries(files)) {
        expect(readFileSync(join(back.folder, path)).equals(content), path).toBe(true);
      }
    },
  };
}

describe('a whole file', () => {
  it.each(FAULTS)(
    'is uploaded and downloaded if the first attempt at each request meets the fault %s',
    async (fault) => {
      const node = await startNode();
      node.s3.faultOf = ({ attempt }) => (attempt === 1 ? fault : null);
      await node.sendAndFetch('large', LARGE);
      await node.sendAndFetch('small', Buffer.from('text'));
      const repeated = new Set(node.s3.requests.filter(({ attempt }) => attempt > 1).map(({ action }) => action));
      expect([...repeated].sort()).toEqual([
        'CompleteMultipartUpload',
        'CreateMultipartUpload',
        'GetObject',
        'PutObject',
        'UploadPart',
      ]);
    },
  );

  // With the delays of a node, 40 attempts take about 100 s.
  it('outlasts a long SlowDown at each kind of request', async () => {
    const node = await startNode();
    node.s3.faultOf = ({ attempt, part }) => (attempt <= 40 && !/^[12]$/.test(part) ? 'slow-down' : null);
    await node.sendAndFetch('large', LARGE);
  });
});

describe('a checkpoint in chunks', () => {
  /** Each attempt to upload a pack has a new key, so only the order tells which request is a first attempt. */
  const everyOtherPack = (): ((key: string) => boolean) => {
    let count = 0;
    return (key) => !key.includes('/packs/') || count++ % 2 === 0;
  };

  it.each(FAULTS)('is saved, compacted, pruned, and restored if requests first meet the fault %s', async (fault) => {
    const { s3, transfer, jobs, id } = await startNode();
    const isHit = everyOtherPack();
    s3.faultOf = ({ attempt, action, key }) => (attempt === 1 && (action !== 'PutObject' || isHit(key)) ? fault : null);
    const place = openFixture({ bucket, transfer, jobs, run: 100 + id, fencingToken: 2 });
    onTestFinished(() => place.close());
    for (const [path, content] of Object.entries({
      large: LARGE.subarray(0, 6 * MIB),
      rests: 'text',
      goes: randomBytes(3 * MIB),
    })) {
      place.write(path, content);
    }
    place.marker();
    await saved(place, 1);
    rmSync(join(place.folder, 'goes'));
    place.replace('large', LARGE.subarray(0, 2 * MIB));
    place.marker();
    const checkpoint = await saved(place, 2, 3_600_000);
    await place.checkpoints.prune([checkpoint]);
    const back = await restored({ ...bucket, transfer }, checkpoint, `train.${100 + id}`, jobs);
    onTestFinished(() => rmSync(back.root, { recursive: true }));
    expect(isDeepStrictEqual(contents(back.folder), contents(place.folder))).toBe(true);
    expect(bucket.keys(`tasks/checkpoints/train.${100 + id}/2/packs/1-`).length).toBeLessThan(2);
    const repeated = new Set(s3.requests.filter(({ attempt }) => attempt > 1).map(({ action }) => action));
    expect([...repeated].sort()).toEqual(['DeleteObjects', 'GetObject', 'ListObjectsV2', 'PutObject']);
  });

  it('outlasts a long SlowDown', async () => {
    const node = await startNode();
    let uploads = 0;
    node.s3.faultOf = ({ action, attempt }) =>
      (action === 'PutObject' ? ++uploads : attempt) <= 40 ? 'slow-down' : null;
    await node.saveAndRestore({ large: LARGE.subarray(0, MIB) });
  });
});

it.each(['stall', 'cut-response', 'slow-down'] as const)(
  'a working folder gets from the user to a node, and a result back, if each request first meets the fault %s',
  async (fault) => {
    const { s3, config, downloader, folder, prefix, upload } = await startNode();
    const policy = { ...FAST_RETRIES, isRetryable: USER_RETRIES.isRetryable };
    const client = new PersistentS3Client(s3Options(config, 1), policy);
    onTestFinished(() => client.destroy());
    s3.faultOf = ({ attempt }) => (attempt === 1 ? fault : null);
    const bytes = randomBytes(8 * MIB);
    const body = zip([{ path: 'input', bytes }]);
    const sha256 = createHash('sha256').update(body).digest('hex');
    const queue = queueStore(client, BUCKET);
    await uploadFolder(queue, transferWith(client, BUCKET), { sha256, body }, { signal, onSent: () => {} });

    // Without a setup, no user is needed.
    const fill = fillWithWorkdir({
      workdir: { sha256, bytes: body.length },
      downloader,
      users: null as never,
      environment: {},
    });
    await fill({ folder, scratch: folder, signal, freeUpSpace: async () => {} });
    expect(readFileSync(join(folder, 'work', 'input')).equals(bytes)).toBe(true);
    await upload('result', Buffer.from('done'));
    expect(await queue.get(`${prefix}result`)).toMatchObject({ body: 'done' });
  },
);

describe('an upload', () => {
  it('keeps its finished parts while another one is throttled', async () => {
    const node = await startNode(PATIENT);
    node.s3.faultOf = ({ attempt, part }) => (part === '3' && attempt <= 40 ? 'slow-down' : null);
    await node.upload('large', LARGE);
    expect([node.count('CreateMultipartUpload'), node.count('UploadPart')]).toEqual([1, 2 + 41]);
    expect((await stored(`${node.prefix}large`)).equals(LARGE)).toBe(true);
  });

  it('ends with the last error of S3 when its signal aborts, and not before', async () => {
    const node = await startNode(PATIENT);
    const deadline = new AbortController();
    node.s3.faultOf = ({ attempt }) => {
      if (attempt === 60) deadline.abort();
      return 'slow-down';
    };
    await expect(node.upload('small', Buffer.from('a'), deadline.signal)).rejects.toThrow('SlowDown');
    expect(node.count('PutObject')).toBe(60);
  });

  it('does not repeat a request that S3 has denied', async () => {
    const node = await startNode(PATIENT);
    node.s3.faultOf = () => refusal(403, 'AccessDenied');
    await expect(node.upload('small', Buffer.from('a'))).rejects.toThrow('AccessDenied');
    expect(node.s3.requests).toHaveLength(1);
  });

  it.each([
    ['an error', '<Error><Code>InternalError</Code><Message>Try again</Message></Error>'],
    ['only white space', '  \n'],
  ])('is completed again if the response has the status 200 and %s', async (_, body) => {
    const node = await startNode();
    node.s3.faultOf = ({ action, attempt }) =>
      action === 'CompleteMultipartUpload' && attempt === 1 ? (response) => response.end(body) : null;
    await node.upload('large', LARGE);
    expect((await stored(`${node.prefix}large`)).equals(LARGE)).toBe(true);
  });

  it('waits for its completion as long as S3 sends white space', async () => {
    const node = await startNode({ ...FAST_RETRIES, stallMs: 400 });
    node.s3.faultOf = () => (response) => {
      let spaces = 0;
      const timer = setInterval(() => {
        if (++spaces < 20) return void response.write(' ');
        clearInterval(timer);
        response.end('<CompleteMultipartUploadResult><ETag>"1"</ETag></CompleteMultipartUploadResult>');
      }, 50);
    };
    await node.transfer.completeUpload('key', 'id', [], signal);
    expect(node.s3.requests).toHaveLength(1);
  });
});

describe('data', () => {
  it.each(FAULTS)(
    'arrives whole from short and empty pages, if each request first meets the fault %s',
    async (fault) => {
      const node = await startNode();
      const files = { a: 'first', 'b/c': 'second', d: 'third' };
      for (const [path, text] of Object.entries(files)) await put(node.prefix + path, text);
      node.s3.pageKeys = 2;
      node.s3.faultOf = ({ attempt }) => (attempt === 1 ? fault : null);
      await node.fetchData();
      expect(contents(node.folder)).toEqual(files);
    },
  );

  it('has one whole version of an object that is overwritten between two ranges', async () => {
    const node = await startNode(PATIENT);
    const next = Buffer.from(LARGE).reverse();
    await put(`${node.prefix}model`, LARGE);
    node.s3.faultOf = async ({ part, attempt }) => {
      if (part.startsWith(`bytes=${8 * MIB}-`) && attempt === 1) await put(`${node.prefix}model`, next);
      return null;
    };
    await node.fetchData();
    expect(readFileSync(join(node.folder, 'model')).equals(next)).toBe(true);
  });

  it('is listed again after a change, and only what differs is downloaded again', async () => {
    const node = await startNode(PATIENT);
    const { prefix } = node;
    for (const path of ['same', 'grows', 'early', 'old/deep/file']) await put(prefix + path, 'old');
    node.s3.faultOf = async ({ key, attempt }) => {
      if (key !== `${prefix}grows` || node.count('ListObjectsV2') > 1 || attempt > 1) return null;
      await expect.poll(() => contents(node.folder).early).toBe('old');
      await bucket.transfer.remove([`${prefix}old/deep/file`], signal);
      for (const path of ['grows', 'early', 'old']) await put(prefix + path, 'longer');
      return null;
    };
    await node.fetchData();
    expect(contents(node.folder)).toEqual({ same: 'old', grows: 'longer', early: 'longer', old: 'longer' });
    expect(node.s3.requests.filter(({ key }) => key === `${prefix}same`)).toHaveLength(1);
  });

  it('fails with the name of an object that never stops changing', async () => {
    const node = await startNode();
    await put(`${node.prefix}log`, 'line');
    node.s3.faultOf = async ({ action, key }) => {
      if (action === 'GetObject') await put(key, randomBytes(4));
      return null;
    };
    await expect(node.fetchData()).rejects.toThrow(/set-\d+\/log changed during the download, .* 5 times in a row/);
  });

  it('gets another version when an object has its earlier content again', async () => {
    const versionAt = async (ms: number) => {
      const objects = [{ key: 'a', etag: '"1"', bytes: 1, modifiedMs: wallMs(ms) }];
      const list = async () => ({ objects, more: false, next: undefined, nowMs: wallMs(ms) });
      return (await listData('s3://bucket', { list }, signal)).version;
    };
    expect(await versionAt(1_000)).toBe(await versionAt(1_000));
    expect(await versionAt(2_000)).not.toBe(await versionAt(1_000));
  });

  it.each([
    [301, 'PermanentRedirect'],
    [400, 'AuthorizationHeaderMalformed'],
    [400, 'IllegalLocationConstraintException'],
  ])('comes from another Region, which S3 names with %d %s', async (status, code) => {
    const node = await startNode();
    await put(`${node.prefix}small`, 'text');
    await put(`${node.prefix}large`, LARGE);
    const redirect = refusal(status, code, { 'x-amz-bucket-region': 'eu-west-1' });
    node.s3.faultOf = ({ region }) => (region === 'eu-west-1' ? null : redirect);
    await node.fetchData();
    expect(readFileSync(join(node.folder, 'small'), 'utf8')).toBe('text');
    expect(readFileSync(join(node.folder, 'large')).equals(LARGE)).toBe(true);
    // The cluster's own bucket stays in the cluster's Region.
    node.s3.faultOf = ({ region }) => (region === 'us-east-1' ? null : redirect);
    await node.upload('result', Buffer.from('done'));
  });

  it('fails with the last error when S3 stays out of reach', async () => {
    const node = await startNode({ ...FAST_RETRIES, giveUpMs: { read: 50, write: 120_000 } });
    await put(`${node.prefix}a`, 'text');
    node.s3.faultOf = ({ action }) => (action === 'GetObject' ? 'slow-down' : null);
    await expect(node.fetchData()).rejects.toThrow(/set-\d+\/a: SlowDown/);
  });
});
