/** Sends local data through the emulator's S3 to a node's folder, and compares that folder with the user's. */
import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  utimesSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { createMeter } from '@synkti/agent/tasks/bucket/bandwidth';
import { createDownloader } from '@synkti/agent/tasks/bucket/download';
import { fillWithLocalData } from '@synkti/agent/tasks/inputs/local-data';
import { transferWith } from '@synkti/aws/transfer';
import { changesBetween } from '@synkti/core/tasks/continuation/changes';
import { dataIdentity, type LocalData, localDataOf } from '@synkti/core/tasks/queue/data/data-urls';
import { listingKey, PIECE_BYTES, parseListing, pieceKey } from '@synkti/core/tasks/queue/data/local-data';
import { WORKDIRS } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { DATA_BUCKETS, violatedRule } from '@synkti/core/tasks/rules';
import { DAY_MS } from '@synkti/core/units';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { type DataBucket, renewData, uploadData } from '../../src/tasks/data/data-upload.ts';
import { digestOf, type HashedData, hashData, localDataNotes } from '../../src/tasks/data/local-data.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { type Files, startBucket, type TestBucket } from './bucket.ts';

const { signal } = new AbortController();
let bucket: TestBucket;
let root: string;
let data: string;
/** The writes that S3 has received, as `put KEY` or `copy KEY`. */
let writes: string[];

beforeEach(async () => {
  bucket = await startBucket('synkti-lab');
  root = mkdtempSync(join(tmpdir(), 'local-data-'));
  data = join(root, 'data');
  writes = [];
  bucket.hooks.intercept = (request, answer) => {
    const key = /tasks\/workdirs\/[\w./]+/.exec(request.path)?.[0];
    if (request.method === 'PUT') writes.push(`${request.headers['x-amz-copy-source'] ? 'copy' : 'put'} ${key}`);
    return answer();
  };
});
afterEach(async () => {
  rmSync(root, { recursive: true, force: true });
  await bucket.close();
});

function write(files: Files, folder = data): void {
  for (const [path, content] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content);
  }
}

const list = (line: object = {}) => submissionOf([{ id: 'fit', command: ['true'], data, ...line }]);

async function hash(line?: object): Promise<{ task: TaskSpec; hashed: HashedData }> {
  const { tasks, localData } = list(line);
  const result = await hashData(tasks, localData);
  return { task: result.tasks[0] as TaskSpec, hashed: result.data[0] as HashedData };
}

async function submit(line?: object) {
  const { task, hashed } = await hash(line);
  writes = [];
  return { task, hashed, sent: await uploadData(bucket, hashed, { signal }) };
}

/** The bucket as it looks eight days later. */
function weekLater(): DataBucket {
  const { client, store } = bucket;
  const shift = <T extends { nowMs: number }>(page: T): T => ({ ...page, nowMs: page.nowMs + 8 * DAY_MS });
  const list: typeof store.list = (prefix) => store.list(prefix).then(shift);
  return { client, store: { ...store, list, listSome: (prefix, bound) => store.listSome(prefix, bound).then(shift) } };
}

async function download(task: TaskSpec): Promise<string> {
  const [folder, scratch] = [mkdtempSync(join(root, 'node-')), mkdtempSync(join(root, 'scratch-'))];
  const meter = createMeter(Date.now, () => {});
  const downloader = createDownloader(transferWith(bucket.client, bucket.store.bucket), meter);
  const fill = fillWithLocalData(localDataOf(task.data[0] ?? '') as LocalData, downloader);
  await fill({ folder, scratch, signal, freeUpSpace: async () => {} });
  return folder;
}

/** Describes each entry as a program sees it. */
const describeFolder = (folder: string): string[] =>
  readdirSync(folder, { recursive: true, encoding: 'utf8' })
    .sort()
    .map((path) => {
      const stats = statSync(join(folder, path));
      if (stats.isDirectory()) return path;
      const seconds = Math.floor(stats.mtimeMs / 1_000);
      return `${path} ${digestOf(readFileSync(join(folder, path)))} ${stats.mode & 0o100} ${seconds}`;
    });

const pathsOf = (line?: object): string[] => list(line).localData.flatMap(({ files }) => files.map(({ path }) => path));

describe('the upload', () => {
  it('sends only what has changed, and each task keeps the version of its submission', async () => {
    const large = Buffer.concat([Buffer.alloc(PIECE_BYTES, 1), Buffer.alloc(PIECE_BYTES, 2), Buffer.from('end')]);
    write({ large, 'é 1/a': 'a', 'é 1/same': 'a', empty: '', 'run.sh': 'ls', gone: 'gone' });
    mkdirSync(join(data, 'no/files'), { recursive: true });
    chmodSync(join(data, 'run.sh'), 0o755);
    utimesSync(join(data, 'é 1/a'), 1e9, 1e9);
    const [first, before] = [await submit(), describeFolder(data)];
    expect(first.sent).toBe(large.length + 7);
    expect(first.task.requires).toEqual(['localData']);
    expect(await submit()).toMatchObject({ sent: 0, task: { data: first.task.data } });
    expect(writes).toEqual([]);

    appendFileSync(join(data, 'large'), '!');
    rmSync(join(data, 'gone'));
    // Neither the size nor the time shows this edit.
    write({ 'é 1/a': 'b', moved: 'gone' });
    utimesSync(join(data, 'é 1/a'), 1e9, 1e9);
    const second = await submit();
    expect(second.sent).toBe('end!b'.length);
    expect(writes).toHaveLength(3);
    expect(writes.at(-1)).toBe(`put ${listingKey(second.hashed.sha256)}`);
    expect(describeFolder(await download(second.task))).toEqual(describeFolder(data));
    expect(describeFolder(await download(first.task))).toEqual(before);
    expect(changesBetween(first.task, second.task)).toEqual([expect.stringMatching(/^the data \.\/data@\w{8} /)]);
  });

  it('finds its pieces among more than a page of others', async () => {
    write(Object.fromEntries(Array.from({ length: 80 }, (_, n) => [`${n}`, `${n}`])));
    await submit();
    const listSome: typeof bucket.store.listSome = async (prefix, bound) => {
      const page = await bucket.store.listSome(prefix, bound);
      return { ...page, entries: page.entries.slice(0, 2), more: page.entries.length > 2 };
    };
    for (let n = 0; n < 80; n += 2) write({ [n]: `new ${n % 10}` });
    const small = { client: bucket.client, store: { ...bucket.store, listSome } };
    expect(await uploadData(small, (await hash()).hashed, { signal })).toBe(5 * 'new 0'.length);
  });

  it('takes a checkout with new times for the same work', async () => {
    write({ a: 'a' });
    const first = await submit();
    utimesSync(join(data, 'a'), 5, 5);
    const second = await submit();
    expect(second.sent).toBe(0);
    expect(second.task.data.map(dataIdentity)).toEqual(first.task.data.map(dataIdentity));
    // A node sets times to the microsecond.
    expect(statSync(join(await download(second.task), 'a'), { bigint: true }).mtimeNs / 1_000n).toBe(5_000_000n);
  });

  it('renews old pieces without sending them, and replaces missing ones', async () => {
    write({ a: 'a', b: 'b', c: 'c' });
    const { hashed } = await submit();
    const [a, b, c] = ['a', 'b', 'c'].map((text) => pieceKey(digestOf(text))) as [string, string, string];
    await bucket.store.remove([b]);
    const watch = bucket.hooks.intercept;
    bucket.hooks.intercept = async (request, answer) => {
      // The lifecycle rule deletes this piece just before its renewal.
      if (request.headers['x-amz-copy-source']?.endsWith(c)) await bucket.store.remove([c]);
      return (watch ?? answer)(request, answer);
    };
    writes = [];
    expect(await uploadData(weekLater(), hashed, { signal })).toBe(2);
    const expected = [`copy ${a}`, `copy ${c}`, `put ${b}`, `put ${c}`, `put ${listingKey(hashed.sha256)}`];
    expect(writes.toSorted()).toEqual(expected.toSorted());
  });

  it('can be canceled while it reads small files', async () => {
    write(Object.fromEntries(Array.from({ length: 300 }, (_, index) => [`${index}`, 'x'])));
    const { tasks, localData } = submissionOf([{ command: ['true'], data }]);
    const stop = new AbortController();
    const onRead = (): void => void setImmediate(() => stop.abort(new Error('Ctrl-C')));
    await expect(hashData(tasks, localData, { signal: stop.signal, onRead })).rejects.toThrow('Ctrl-C');
  });

  it('refuses a file that changes meanwhile, and stores no wrong piece', async () => {
    write({ a: 'old' });
    const [listed, { hashed }] = [list(), await hash()];
    write({ a: 'new' });
    utimesSync(join(data, 'a'), 5, 5);
    await expect(hashData(listed.tasks, listed.localData)).rejects.toThrow('changed during the submission');
    await expect(uploadData(bucket, hashed, { signal })).rejects.toThrow('changed during the submission');
    expect((await bucket.store.list(WORKDIRS)).entries).toEqual([]);
  });
});

it('a retry renews the data, and is refused if a part of it is gone', async () => {
  write({ a: 'a' });
  const { task, hashed } = await submit();
  const keys = [pieceKey(digestOf('a')), listingKey(hashed.sha256)];
  writes = [];
  await renewData(weekLater(), [task, task], signal);
  expect(writes).toEqual(keys.map((key) => `copy ${key}`));
  for (const key of keys) {
    await bucket.store.remove([key]);
    await expect(renewData(bucket, [task], signal)).rejects.toThrow('The data ./data of task "fit" has expired');
  }
});

describe('a node', () => {
  it('refuses pieces and listings that do not match their digests', async () => {
    write({ small: 'a', large: Buffer.alloc(PIECE_BYTES + 1, 'x') });
    const { task, hashed } = await submit();
    const originals = [
      [pieceKey(digestOf('a')), 'a'],
      [pieceKey(digestOf('x')), 'x'],
      [listingKey(hashed.sha256), String(hashed.listing)],
    ] as const;
    for (const [key, text] of originals) {
      await bucket.put(key, text.length === 1 ? '?' : text.replace('small', 'other'));
      await expect(download(task)).rejects.toThrow(key);
      await bucket.put(key, text);
    }
    await download(task);
  });

  it.each([
    [{ path: '../up' }, 'leaves'],
    [{ bytes: 1 }, 'does not match the size'],
  ])('refuses the file %j', (change, problem) => {
    const files = [{ path: 'a', bytes: 0, modifiedMs: 0, pieces: [], ...change }];
    const parsed = parseListing(JSON.stringify({ format: 1, files, emptyFolders: [] }));
    expect(parsed).toMatchObject({ ok: false, error: expect.stringContaining(problem) });
  });

  it('needs no bucket in dataBuckets', async () => {
    write({ a: 'a' });
    expect(violatedRule((await hash()).task, { processes: true, environment: { [DATA_BUCKETS]: '' } })).toBeNull();
  });
});

describe('the files', () => {
  const notes = (line?: object): string =>
    list(line)
      .localData.flatMap(localDataNotes)
      .map((one) => `${one.hasLabel ? '' : 'Note: '}${one.text}`)
      .join('\n')
      .replaceAll(data, '');

  it('include what Git ignores, but not .git, nor what the folder itself excludes', () => {
    write({ '.gitignore': 'data/', '.synktiignore': 'data/\n*.csv' }, root);
    write({ '.gitignore': '*', 'a.csv': '', '.git/config': '', 'sub/.git': '', '.synktiignore': '*.tmp', 'b.tmp': '' });
    expect(pathsOf()).toEqual(['.gitignore', 'a.csv']);
    expect(notes()).toBe('Not sent, because .synktiignore excludes them: /b.tmp.');
    expect(() => list({ data: join(data, '.git') })).toThrow('belongs to .git, which is never sent');
  });

  it('are found through links, unless those lead nowhere, in a circle, or into .git', () => {
    write({ 'cache/x': '', '.git/config': '', '.git/annex/objects/k': '' }, root);
    write({ a: '' });
    const links = { inner: 'a', outer: '../cache', annex: '../.git/annex/objects/k', git: '../.git/config' };
    for (const [path, to] of Object.entries({ ...links, up: '..', broken: 'no' })) symlinkSync(to, join(data, path));
    execFileSync('mkfifo', [join(data, 'pipe')]);
    expect(pathsOf()).toEqual(['a', 'annex', 'inner', 'outer/x']);
    expect(notes()).toMatch(/outside the folder: \/annex, \/outer\.\n.*: \/broken, \/git, \/pipe, \/up\.$/);
  });

  it.each([
    [{}, 'data does not exist'],
    [{ '.git/a': '' }, 'contains no files to send'],
    [{ 'a\nb': '' }, 'has a control character'],
  ])('of %j are refused', (files, problem) => {
    write(files);
    expect(list).toThrow(problem);
  });
});

describe('data in the working folder', () => {
  beforeEach(() => write({ 'main.py': 'open("data/a")', 'data/a': 'a', 'data/sub/b': 'b' }, root));

  it('leaves the archive of the tasks that name it, whose digest then does not depend on it', () => {
    const task = { command: ['true'], workdir: root };
    const { folders, tasks, localData } = submissionOf([{ ...task, data: [`${data}/`, data] }, task]);
    expect(folders.map(({ paths }) => paths)).toEqual([['main.py'], ['data/a', 'data/sub/b', 'main.py']]);
    expect(tasks.map(({ workdir }) => workdir?.dataLinks)).toEqual([[{ path: 'data', target: '1' }], undefined]);
    expect(localData).toHaveLength(1);
  });

  it('may be a link to another disk', () => {
    symlinkSync(data, join(data, 'sub/link'));
    const { tasks, folders } = list({ workdir: join(data, 'sub'), data: join(data, 'sub/link'), checkpoint: '.' });
    expect(tasks[0]?.workdir?.dataLinks).toEqual([{ path: 'link', target: '0' }]);
    expect(folders[0]?.omissions).toEqual([]);
  });

  it('gets no link if it is the whole working folder', () => {
    expect(list({ workdir: data }).tasks[0]?.workdir).not.toHaveProperty('dataLinks');
  });

  it('can overlap the output on new nodes, but never the checkpoint', () => {
    expect(list({ workdir: root, output: 'data/out' }).tasks[0]?.requires).toContain('writableData');
    expect(() => list({ workdir: root, checkpoint: 'data' })).toThrow('cannot overlap the checkpoint');
  });
});
