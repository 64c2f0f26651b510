/** Runs the built CLI with a local S3 and SSM. The test takes the part of the nodes. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Ended, Run } from '@synkti/cli/test/spawn';
import { writeKeptFiles } from '@synkti/core/tasks/queue/files/kept-files';
import { keptKey, keptPrefix, leaseKey, notesKey, outputPrefix } from '@synkti/core/tasks/queue/keys';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import type { TestBucket } from './bucket.ts';
import { leaseOf, specOf } from './fake-queue.ts';
import { environmentOf, failed, startCluster, submitted } from './idle-cluster.ts';

/** Each call starts a process, which can be slow on a busy machine. */
const timeout = 120_000;
let bucket: TestBucket;

beforeAll(async () => {
  bucket = await startCluster();
});

afterEach(() => {
  bucket.hooks.intercept = null;
});

afterAll(() => bucket.close());

async function synkti(...args: readonly string[]): Promise<Ended> {
  const run = new Run(args, environmentOf(bucket));
  try {
    return await run.ended;
  } finally {
    await run.cleanUp();
  }
}

describe('submit --wait', { timeout }, () => {
  it('ends with the task, whose files tasks get then downloads', async () => {
    const waiting = synkti('submit', '--id', 'a', '--checkpoint', 'ck', '--output', 'out', '--wait', '--', 'true');
    const spec = await submitted(bucket, 'a');
    expect(spec.output).toBe('out');
    await bucket.complete(spec, { 'final/model.bin': 'weights' }, 2);
    const end = await waiting;
    expect(end.code).toBe(0);
    expect(end.err).toMatch(/a is done.*\nTo download the output:\n {2}synkti tasks get a --cluster training\n$/);
    expect(end.err).not.toContain('deleted');

    const outputUri = `s3://${bucket.store.bucket}/tasks/outputs/a.1/2/`;
    expect((await synkti('tasks', 'show', 'a')).out).toContain(outputUri);
    expect(JSON.parse((await synkti('tasks', 'show', 'a', '--json')).out)).toMatchObject({ outputUri });
    const folder = join(bucket.directory, 'a');
    const out = `Downloaded the output of a to ${folder}: 1 file, 7 B.\n`;
    expect(await synkti('tasks', 'get', 'a', folder)).toEqual({ code: 0, out, err: '' });
    expect(readFileSync(join(folder, 'final/model.bin'), 'utf8')).toBe('weights');
    expect(await synkti('tasks', 'get', 'a', join(folder, 'final/model.bin'))).toMatchObject({
      code: 2,
      err: expect.stringContaining('it is not a folder'),
    });
  });

  it('has the log and the exit code of a failed task', async () => {
    const waiting = synkti('submit', '--id', 'b', '--checkpoint', 'ck', '--wait', '--', 'false');
    const spec = await submitted(bucket, 'b');
    await bucket.archive(spec, failed(spec, 7));
    expect(await waiting).toMatchObject({ code: 7, out: 'boom\n' });
  });

  it('prints the lines of the program to stdout and the notes to stderr, like tasks logs', async () => {
    const waiting = synkti('submit', '--id', 'noted', '--wait', '--', 'true');
    const spec = await submitted(bucket, 'noted');
    const out = 'synkti: a line of the program\n{"loss": 0.25}\n';
    await bucket.put(notesKey(spec, 1), 'Discarded \u001b1 file.\n');
    await bucket.archive(spec, leaseOf(spec, 'done', { tail: out }));
    const expected = { code: 0, out, err: expect.stringMatching(/^synkti: Discarded \?1 file\.$/m) };
    expect(await waiting).toMatchObject(expected);
    expect(await synkti('tasks', 'logs', 'noted')).toMatchObject(expected);
    expect((await synkti('tasks', 'show', 'noted')).out).toMatch(/^Note +Discarded \?1 file\.$/m);
  });

  it('prints the notes of the first member of an array that has any', async () => {
    const waiting = synkti('submit', '--id', 'many', '--array', '0-2', '--wait', '--', 'true');
    const spec = await submitted(bucket, 'many');
    for (const id of ['many-0', 'many-1', 'many-2']) {
      if (id !== 'many-0') await bucket.put(notesKey({ id, run: 1 }, 1), `A note of ${id}.\n`);
      await bucket.put(leaseKey({ id, run: 1 }), JSON.stringify(leaseOf({ ...spec, id }, 'done', { tail: '1\n' })));
    }
    expect((await waiting).err).toContain(
      'synkti: many-1: A note of many-1.\n1 other task has notes too. To see them:\n  synkti tasks logs many ',
    );
    expect(await synkti('tasks', 'logs', 'many')).toEqual({
      code: 0,
      out: 'many-0: 1\nmany-1: 1\nmany-2: 1\n',
      err: 'synkti: many-1: A note of many-1.\nsynkti: many-2: A note of many-2.\n',
    });
  });

  it('says how to download the files of a failure, and what they lack', async () => {
    const waiting = synkti('submit', '--id', 'typo', '--output', 'out', '--wait', '--', 'false');
    const spec = await submitted(bucket, 'typo');
    const leftOut = [{ files: 1, paths: ['out/large'], reason: 'the limit is 10 GiB' }];
    await bucket.put(`${keptPrefix(spec, 1)}out/log`, 'boom');
    await bucket.put(keptKey(spec, 1), writeKeptFiles({ files: 1, bytes: 4, emptyFolders: [], links: [], leftOut }));
    await bucket.archive(spec, failed(spec, 7));
    const lack = 'Left out, because the limit is 10 GiB: "out/large".\n';
    const advice = `(1 file, 4 B):\n  synkti tasks get typo --failed --cluster training\nsynkti: ${lack}`;
    expect(await waiting).toMatchObject({ code: 7, err: expect.stringContaining(advice) });
    expect((await synkti('tasks', 'show', 'typo')).out).toMatch(
      /^Kept +1 file, 4 B:\s+synkti tasks get typo --failed/m,
    );
    const folder = join(bucket.directory, 'typo');
    expect(await synkti('tasks', 'get', 'typo', folder, '--failed')).toMatchObject({ code: 0, err: `synkti: ${lack}` });
    expect(readFileSync(join(folder, 'out/log'), 'utf8')).toBe('boom');
    expect(await synkti('tasks', 'get', 'typo', '--failed', '--checkpoint')).toMatchObject({ code: 2 });
  });

  it('names the credentials in an output, like tasks show and tasks get', async () => {
    const waiting = synkti('submit', '--id', 'login', '--output', 'out', '--wait', '--', 'true');
    const spec = await submitted(bucket, 'login');
    const path = "it's $& home/.netrc";
    await bucket.put(`${outputPrefix(spec, 1)}${path}`, 'x');
    const output = { fencingToken: 1, files: 1, bytes: 1, credentials: { files: 1, paths: [path] } };
    await bucket.archive(spec, leaseOf(spec, 'done', { output }));
    const command = `\n  aws s3 rm 's3://${bucket.store.bucket}/tasks/outputs/login.1/1/it'\\''s $& home/.netrc'\n`;
    expect(await waiting).toMatchObject({ code: 0, err: expect.stringContaining(command) });
    expect((await synkti('tasks', 'show', 'login')).out).toContain(command);
    const got = await synkti('tasks', 'get', 'login', join(bucket.directory, 'login'));
    expect(got).toMatchObject({ code: 0, err: expect.stringContaining(command) });
    await bucket.store.remove([`${outputPrefix(spec, 1)}${path}`]);
    expect((await synkti('tasks', 'show', 'login')).out).not.toContain('credentials');
  });

  it('leaves it to tasks get to find the credentials in the output of an older node', async () => {
    await bucket.complete(specOf('earlier', { output: 'out' }), { '.netrc': 'x', model: 'w' });
    const { err } = await synkti('tasks', 'get', 'earlier', join(bucket.directory, 'earlier'));
    expect(err).toMatch(/"\.netrc"[\s\S]*all\sother\sfiles:\n {2}aws s3 rm \S+\/earlier\.1\/1\/ --recursive\n$/);
  });

  it('says why a stored task has no output', async () => {
    await synkti('submit', '--id', 'c', '--output', 'out', '--', 'true');
    const spec = await submitted(bucket, 'c');
    await bucket.archive(spec, leaseOf(spec, 'done'));
    expect((await synkti('tasks', 'show', 'c')).out).toMatch(/^Output +none: its node had a release before 0\.3/m);
  });

  it('follows all tasks of an array, and prints one JSON object', async () => {
    const file = join(bucket.directory, 'tasks.jsonl');
    writeFileSync(file, '{"id": "d", "command": ["true"], "count": 2, "checkpoint": "ck"}\n');
    const waiting = synkti('submit', file, '--wait', '--json');
    const spec = await submitted(bucket, 'd');
    for (const lease of [leaseOf({ ...spec, id: 'd-0' }, 'done'), failed({ ...spec, id: 'd-1' }, null)]) {
      await bucket.put(leaseKey(lease), JSON.stringify(lease));
    }
    const end = await waiting;
    expect(end).toMatchObject({ code: 1, err: expect.stringContaining('d-1') });
    expect(JSON.parse(end.out).tasks).toMatchObject([{ state: 'done', outputUri: null }, { state: 'failed' }]);
  });
});

it('tasks retry --memory gives the next run more memory, as far as a node has it', { timeout }, async () => {
  const spec = specOf('hungry');
  await bucket.archive(spec, { ...failed(spec, 137), tail: 'the task used more than its memory of 512 MiB\n' });
  expect((await synkti('tasks', '--state', 'failed')).out).toMatch(/^hungry +failed \(out of memory\)/m);
  expect(await synkti('tasks', 'retry', 'hungry', '--memory', '5GiB')).toMatchObject({
    code: 2,
    err: expect.stringContaining('needs 5 GiB of memory'),
  });
  expect(await synkti('tasks', 'retry', 'hungry', '--memory', '2GiB')).toMatchObject({ code: 0 });
  expect(JSON.parse((await synkti('tasks', 'show', 'hungry', '--json')).out).spec).toMatchObject({
    run: 2,
    memoryMiB: 2_048,
  });
});

it('tasks show explains a waiting array to a user who may not read the nodes', { timeout }, async () => {
  await synkti('submit', '--id', 'queued', '--array', '0-2', '--', 'true');
  const shown = await synkti('tasks', 'show', 'queued', '--json');
  expect(shown.code).toBe(0);
  expect(JSON.parse(shown.out)).toMatchObject({
    array: 'queued',
    states: { waiting: 3 },
    waiting: { kind: 'unknown' },
  });
});

it('submit continues only the same array, and says how many tasks existed', { timeout }, async () => {
  const submit = (range: string, program: string) => synkti('submit', '--id', 'sweep', '--array', range, '--', program);
  expect(await submit('0-2', 'true')).toMatchObject({ code: 0, err: '' });
  expect(await submit('0-4', 'false')).toMatchObject({ code: 2, err: expect.stringContaining('command or image') });
  expect(await submit('0-4', 'true')).toMatchObject({
    code: 0,
    out: expect.stringMatching(/^2 tasks in the queue/),
    err: expect.stringMatching(/^3 tasks of the array already existed/),
  });
});

it('tasks show warns if a checkpoint does not fit into a notice', { timeout }, async () => {
  const spec = specOf('large');
  const manifest = 'tasks/checkpoints/large.1/1/1.json';
  const checkpoint = { fencingToken: 1, seq: 1, manifest, bytes: 100e9, progress: null, doneMs: 1_000 };
  await bucket.archive(spec, { ...failed(spec, 1), checkpoint });
  expect((await synkti('tasks', 'show', 'large')).out).toMatch(
    /^Warning: If all 93 GiB change.*\n {2}The root volume .* allows 12 GiB.*rootVolumeThroughput.*mebibytes\(954\)/ms,
  );
  const { noticeWarning } = JSON.parse((await synkti('tasks', 'show', 'large', '--json')).out);
  expect(noticeWarning.limits[0]).toMatchObject({ limit: 'volume', fitsBytes: 13_107_200_000 });
});
