import { randomBytes } from 'node:crypto';
import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  readlinkSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { queueReader } from '@synkti/aws/tasks/reader';
import { transferWith } from '@synkti/aws/transfer';
import { ARRAY_INDEX_VARIABLE } from '@synkti/core/tasks/queue/arrays/arrays';
import { checkpointPrefix, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { UserError } from '@synkti/core/text/user-error';
import { errorResponse, type WireRequest, type WireResponse } from '@synkti/emulator/test/internals';
import { afterEach, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { downloadResults } from '../../src/run/results.ts';
import { hideDownload } from '../../src/tasks/download/download-rules.ts';
import { type GetOptions, getFiles } from '../../src/tasks/download/get.ts';
import { scanFolder } from '../../src/tasks/upload/workdir-files.ts';
import { startBucket, type TestBucket } from './bucket.ts';
import { leaseOf, specOf } from './fake-queue.ts';

let bucket: TestBucket;
let folder = '';

beforeEach(async () => {
  bucket = await startBucket('synkti-training');
  folder = join(bucket.directory, 'local');
});

afterEach(() => bucket.close());

function get(name: string, more: Partial<GetOptions> = {}) {
  const { client, store } = bucket;
  const place = { cluster: 'training', client, store, reader: queueReader(store, 60_000) };
  const { signal } = new AbortController();
  return getFiles({ ...place, name, folder, what: 'output', force: false, signal, onProgress: () => {}, ...more });
}

/** The files of a folder with their contents, and its links with their targets. */
function contents(root = folder, prefix = ''): Record<string, string> {
  const entries = readdirSync(root, { withFileTypes: true }).flatMap((entry) => {
    const [path, name] = [join(root, entry.name), `${prefix}${entry.name}`];
    if (entry.isDirectory()) return Object.entries(contents(path, `${name}/`));
    return [[name, entry.isFile() ? readFileSync(path, 'utf8') : `-> ${readlinkSync(path)}`]];
  });
  return Object.fromEntries(entries);
}

const isDownload = ({ method, headers }: WireRequest): boolean => method === 'GET' && headers.range !== undefined;
const bodyOf = ({ body }: WireResponse): Promise<Buffer> => buffer(Readable.from(body as AsyncIterable<Buffer>));

/** Changes one bit of each download. */
function damageDownloads(): void {
  bucket.hooks.intercept = async (request, answer) => {
    const response = await answer();
    if (!isDownload(request)) return response;
    const body = await bodyOf(response);
    body.writeUInt8(body.readUInt8(0) ^ 1);
    return { ...response, body };
  };
}

const TRAIN = specOf('train', { output: 'out' });

describe('the output of a task', () => {
  it('has the files of the execution that completed, under their own names', async () => {
    const files = {
      'model.bin': 'weights',
      'a b/ü+%20?#&.txt': 'odd',
      '.hidden': '',
      '-rf': 'x',
      ['n'.repeat(255)]: 'y',
    };
    await bucket.put(`${outputPrefix(TRAIN, 10)}model.bin`, 'of another execution');
    await bucket.complete(TRAIN, files);
    expect(await get('train')).toMatchObject({ files: 5, bytes: 12, unchanged: 0, missing: [] });
    expect(contents()).toEqual(files);
    expect(readdirSync(folder)).toHaveLength(5);
  });

  it('goes into the folder of an interrupted download of `run`, but not into that of a complete one', async () => {
    await bucket.complete(TRAIN, { a: '1', b: '2' });
    const { client, store } = bucket;
    const [reader, { signal }, before] = [queueReader(store, 60_000), new AbortController(), process.cwd()];
    const { tasks } = await reader.read();
    const download = (onProgress = (): void => {}) =>
      downloadResults({ cluster: 'training', client, store, reader, name: 'train', signal, onProgress }, tasks);
    process.chdir(bucket.directory);
    onTestFinished(() => process.chdir(before));
    await expect(download(() => expect.unreachable())).rejects.toThrow();
    mkdirSync('synkti-results/train/.synkti-download-killed');
    expect([...(await download()), ...(await download())].map((one) => one.folder)).toEqual([
      'synkti-results/train',
      'synkti-results/train_2',
    ]);
    expect(readdirSync('synkti-results/train').sort()).toEqual(['a', 'b']);
  });

  it('is not hidden by the rules of an earlier download', async () => {
    mkdirSync(folder);
    hideDownload(folder);
    await bucket.complete(TRAIN, { 'a/b/model': '1' });
    await get('train');
    expect(scanFolder(bucket.directory).files.map(({ path }) => path)).toContain('local/a/b/model');
  });

  it('keeps the executable bit, also for a file that the folder already has', async () => {
    await bucket.complete(TRAIN, { tool: 'run', old: 'run', plain: 'text' });
    for (const { key } of bucket.s3.objects().filter((object) => /\/(tool|old)$/.test(object.key))) {
      await transferWith(bucket.client, 'synkti-training').put(key, Buffer.from('run'), {
        signal: AbortSignal.timeout(60_000),
        isExecutable: true,
      });
    }
    mkdirSync(folder);
    writeFileSync(join(folder, 'old'), 'run', { mode: 0o640 });
    await get('train');
    const modeOf = (name: string): number => statSync(join(folder, name)).mode & 0o7777;
    expect([modeOf('tool') & 0o7700, modeOf('old'), modeOf('plain') & 0o7711]).toEqual([0o700, 0o750, 0o600]);
  });

  it('continues a large file after lost connections, and verifies its parts', async () => {
    const model = randomBytes(17 * 1_048_576 + 3);
    await bucket.complete(TRAIN, { model });
    damageDownloads();
    await expect(get('train')).rejects.toThrow(/model does not match its checksum/);
    expect(readdirSync(folder)).toEqual([]);

    const ranges: string[] = [];
    bucket.hooks.intercept = async (request, answer) => {
      const response = await answer();
      if (!isDownload(request) || ranges.push(request.headers.range ?? '') > 2) return response;
      const half = (await bodyOf(response)).subarray(0, 500_000);
      const body = (async function* () {
        yield half;
        throw new Error('The connection is lost.');
      })();
      return { ...response, body: Readable.from(body) };
    };
    let progress: number[] = [];
    const onProgress = (...numbers: number[]): void => {
      progress = numbers;
    };
    await get('train', { onProgress });
    expect(readFileSync(join(folder, 'model')).equals(model)).toBe(true);
    expect(ranges).toHaveLength(4);
    expect(progress).toEqual([model.length, model.length]);
    expect(await get('train')).toMatchObject({ unchanged: 1 });
  });

  it('rejects a small file that differs from its checksum', async () => {
    await bucket.complete(TRAIN, { model: 'weights' });
    damageDownloads();
    await expect(get('train')).rejects.toThrow(/model does not match its checksum/);
    expect(readdirSync(folder)).toEqual([]);
  });

  it('keeps equal files, and replaces other ones only with force', async () => {
    await bucket.complete(TRAIN, { same: 'same', model: 'new', added: 'added' });
    mkdirSync(folder);
    const before = { same: 'same', model: 'old', mine: 'mine' };
    for (const [name, text] of Object.entries(before)) writeFileSync(join(folder, name), text);
    await expect(get('train')).rejects.toEqual(
      new UserError(`${folder} has other versions of model. To replace them, add --force, or choose another folder.`),
    );
    expect(contents()).toEqual(before);
    expect(await get('train', { force: true })).toMatchObject({ files: 3, unchanged: 1 });
    expect(contents()).toEqual({ ...before, model: 'new', added: 'added' });
  });

  it('writes through no link of the local folder', async () => {
    await bucket.complete(TRAIN, { 'sub/a': 'new', b: 'new' });
    const outside = join(bucket.directory, 'outside');
    for (const path of [outside, folder]) mkdirSync(path);
    writeFileSync(join(outside, 'a'), 'old');
    symlinkSync(outside, join(folder, 'sub'));
    symlinkSync(join(outside, 'a'), join(folder, 'b'));
    await expect(get('train')).rejects.toThrow('has other versions of b, sub.');
    await get('train', { force: true });
    expect(contents()).toEqual({ 'sub/a': 'new', b: 'new' });
    expect(contents(outside)).toEqual({ a: 'old' });
  });

  it.each([
    [{ 'a\\b': 'x' }, 'has a control character or a backslash'],
    [{ 'a//b': 'x' }, 'has an empty segment'],
    [{ a: 'x', 'a/b': 'x' }, 'names both a file and a folder'],
  ])('rejects the names %j before it writes', async (files, problem) => {
    await bucket.complete(TRAIN, files);
    await expect(get('train')).rejects.toThrow(problem);
    expect(existsSync(folder)).toBe(false);
  });

  it('fails if files have expired', async () => {
    await bucket.complete(TRAIN, { a: '1', b: '2' });
    await bucket.store.remove([`${outputPrefix(TRAIN, 1)}a`]);
    await expect(get('train')).rejects.toThrow(/uploaded 2 files \(2 B\), but \S+ has 1 .* expire after taskRetention/);
  });

  it('says why a task has none', async () => {
    await bucket.archive(specOf('plain'), leaseOf(specOf('plain'), 'done'));
    await bucket.archive(TRAIN, leaseOf(TRAIN, 'done'));
    await bucket.save(specOf('busy'), 1, { a: '1' });
    await expect(get('plain')).rejects.toThrow('has no output folder. Submit it again with --output');
    await expect(get('train')).rejects.toThrow('kept no files, because its node had a release before 0.3');
    await expect(get('busy')).rejects.toThrow(/is running, .* add --checkpoint/);
    await expect(get('plain', { what: 'checkpoint' })).rejects.toThrow('is done, so its checkpoints are deleted');
    expect(existsSync(folder)).toBe(false);
  });

  it('of an array has a subfolder for each index, from the last run of each task', async () => {
    const member = (index: number, run = 1) =>
      specOf(`sweep-${index}`, { run, output: 'out', environment: { [ARRAY_INDEX_VARIABLE]: String(index) } });
    await bucket.complete(member(0), { model: 'zero' });
    for (const index of [1, 2]) await bucket.archive(member(index), leaseOf(member(index), 'failed'));
    await bucket.complete(member(1, 2), { model: 'one' });
    expect(await get('sweep')).toMatchObject({
      files: 2,
      missing: [{ id: 'sweep-2', why: expect.stringContaining('has failed') }],
    });
    expect(contents()).toEqual({ '0/model': 'zero', '1/model': 'one' });
    await get('sweep-1', { folder: join(folder, 'alone') });
    expect(contents(join(folder, 'alone'))).toEqual({ model: 'one' });
  });

  it('of a sweep joins that of a repair, but not the results of other values', async () => {
    const complete = (id: string, index: number, LR: string) => {
      const environment = { LR, [ARRAY_INDEX_VARIABLE]: String(index) };
      return bucket.complete(specOf(`${id}-${index}`, { output: 'out', environment, each: { LR: [LR] } }), {
        [id]: LR,
      });
    };
    await complete('sweep', 0, '1');
    await complete('repair', 1, '2');
    await complete('other', 1, '3');
    for (const name of ['sweep', 'repair', 'repair']) await get(name);
    await expect(get('other')).rejects.toThrow('In the folder: LR=2\n  In this sweep: LR=3');
    const { 'synkti-values.json': saved = '', ...files } = contents();
    expect(files).toEqual({ '0/sweep': '1', '1/repair': '2' });
    expect(JSON.parse(saved)).toEqual({ 0: { LR: '1' }, 1: { LR: '2' } });
    expect(await get('other', { force: true })).toMatchObject({ files: 1 });
  });
});

describe('the checkpoint of a task', () => {
  const getCheckpoint = (more: Partial<GetOptions> = {}) => get('train', { what: 'checkpoint', ...more });

  it('has its links, modes, and empty folders', async () => {
    await bucket.save(TRAIN, 1, { 'step-1/model': 'one', 'run.sh': 'true' }, { latest: 'step-1', 'a/top': '' });
    await getCheckpoint();
    expect(contents()).toEqual({ 'step-1/model': 'one', 'run.sh': 'true', latest: '-> step-1', 'a/top': '-> ..' });
    expect(readdirSync(folder).sort()).toEqual(['a', 'empty', 'latest', 'run.sh', 'step-1']);
    expect(statSync(join(folder, 'run.sh')).mode & 0o100).toBe(0o100);
    await bucket.save(TRAIN, 2, { 'step-2/model': 'two' }, { latest: 'step-2' });
    await getCheckpoint({ force: true });
    expect(readFileSync(join(folder, 'latest/model'), 'utf8')).toBe('two');
  });

  it('rejects a link below a link, which could lead outside', async () => {
    await bucket.save(TRAIN, 1, {}, { a: '', 'a/b': '' });
    await expect(getCheckpoint()).rejects.toThrow('the path "a" names both a file and a folder or link');
  });

  it('leaves the folder unchanged if a file is damaged', async () => {
    await bucket.save(TRAIN, 1, { model: 'one', empty1: '' });
    damageDownloads();
    await expect(getCheckpoint()).rejects.toThrow('does not match its checksum');
    expect(readdirSync(folder)).toEqual([]);
  });

  it('is the next one, and no mix, if the task deletes it during the download', async () => {
    await bucket.save(TRAIN, 1, { 'step-1/model': 'one', optimizer: 'of step 1' });
    let isPruned = false;
    bucket.hooks.intercept = async (request, answer) => {
      if (isDownload(request) && request.headers.range === 'bytes=0-8' && !isPruned) {
        isPruned = true;
        await bucket.store.remove((await bucket.store.list(checkpointPrefix(TRAIN))).entries.map(({ key }) => key));
        await bucket.save(TRAIN, 3, { 'step-3/model': 'three', optimizer: 'of step 3' });
      }
      // This is what S3 answers to a user who may list only a part of the bucket.
      const response = await answer();
      return response.status === 404 ? errorResponse(403, 'AccessDenied', 'Access Denied') : response;
    };
    await getCheckpoint();
    expect(contents()).toEqual({ 'step-3/model': 'three', optimizer: 'of step 3' });
  });

  it('is still there if the task is done, but wrote no output', async () => {
    const checkpoint = await bucket.save(TRAIN, 1, { model: 'one' });
    const output = { fencingToken: 1, files: 0, bytes: 0 };
    await bucket.archive(TRAIN, leaseOf(TRAIN, 'done', { checkpoint, output }));
    await expect(get('train')).rejects.toThrow(/wrote no file into its output folder\. .* add --checkpoint/);
    await getCheckpoint();
    expect(contents()).toEqual({ model: 'one' });
  });

  it('of a failed task stays until it is cleaned', async () => {
    const checkpoint = await bucket.save(TRAIN, 1, { model: 'one' });
    await bucket.archive(TRAIN, leaseOf(TRAIN, 'failed', { checkpoint }));
    expect(await getCheckpoint()).toMatchObject({ files: 1 });
    await bucket.store.remove([checkpoint.manifest]);
    await expect(getCheckpoint()).rejects.toThrow('The last checkpoint of task "train" was deleted.');
  });
});
