/** The queue, the records of nodes, the functions, and the client against an unfriendly S3. */
import { randomBytes } from 'node:crypto';
import { readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { BUCKET, type Bucket, newRoot, openBucket } from '@synkti/agent/test/tasks/world';
import { openSession } from '@synkti/client';
import { userS3Options } from '@synkti/client/test/internals';
import { OPEN } from '@synkti/core/tasks/queue/keys';
import { MIB } from '@synkti/core/units';
import { clientConfig } from '@synkti/emulator/test/endpoint';
import { downloadObject } from '@synkti/jobs/test/internals';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { AwsFailure, explain } from '../explain.ts';
import { createFallbackCloud } from '../fallback/cloud.ts';
import { PersistentS3Client } from '../persistent-s3.ts';
import { USER_RETRIES } from '../retry.ts';
import { listPage, listSomeVersions } from '../s3.ts';
import { createStore } from '../store.ts';
import { isAbsent, queueStore } from '../tasks/store.ts';
import { FAST_RETRIES, FAULTS, startUnfriendlyS3 } from './unfriendly-s3.ts';

const { signal } = new AbortController();
const LONG_MS = 120_000;
const LARGE = randomBytes(2 * MIB);

let bucket: Bucket;
let nextId = 0;
beforeAll(async () => {
  bucket = await openBucket();
});
afterAll(() => bucket.close());

const put = (key: string, body: string | Buffer) => bucket.transfer.put(key, Buffer.from(body), { signal });

async function start(stallMs = 40, giveUpMs = FAST_RETRIES.giveUpMs) {
  const s3 = await startUnfriendlyS3(bucket.endpoint.url);
  const config = { ...bucket.client, endpoint: s3.url };
  const policy = { ...FAST_RETRIES, stallMs, giveUpMs, isRetryable: USER_RETRIES.isRetryable };
  const client = new PersistentS3Client({ ...clientConfig(s3.url), ...userS3Options(config) }, policy);
  const [worker, cloud] = [createStore(config), createFallbackCloud(config)];
  onTestFinished(() => {
    client.destroy();
    for (const one of [worker, cloud, s3]) one.close();
  });
  return { s3, client, worker, cloud, queue: queueStore(client, BUCKET), prefix: `case-${++nextId}/` };
}

describe('short and empty pages', () => {
  it('hide no task from nodes, functions, and users', async () => {
    const { s3, worker, cloud, queue } = await start(LONG_MS);
    const keys = ['a', 'b', 'c', 'd', 'e'].map((name) => OPEN + name);
    for (const key of keys) await put(key, '{}');
    s3.pageKeys = 2;
    const found = keys.map((key) => ({ key }));
    const list = (after: string | null) => worker.call({ op: 'list', prefix: OPEN, after }, LONG_MS);
    expect(await list(null)).toMatchObject({ value: { entries: found, more: false } });
    expect(await list(`${OPEN}b`)).toMatchObject({ value: { entries: found.slice(2), more: false } });
    expect(await queue.list(OPEN)).toMatchObject({ entries: found });
    const find = { op: 'findObjects', bucket: BUCKET, prefix: OPEN, after: OPEN, limit: 3 } as const;
    expect(await cloud.call(find, LONG_MS)).toMatchObject({ value: { objects: found.slice(0, 3), more: true } });
  });

  it('hide no report, and make no denied object look absent', async () => {
    const { s3, client, cloud } = await start(LONG_MS);
    const key = 'incidents/i-1-a.json';
    await put(key, 'report');
    s3.pageKeys = 1;
    const node = { bucket: BUCKET, instanceId: 'i-1' };
    expect(await cloud.call({ op: 'findReport', ...node }, LONG_MS)).toEqual({ ok: true, value: true });
    expect(await cloud.call({ op: 'readReport', ...node }, LONG_MS)).toEqual({ ok: true, value: 'report' });
    expect(await isAbsent(client, BUCKET, key, { $metadata: { httpStatusCode: 403 } })).toBe(false);
  });

  it('do not make a bucket look empty before its deletion', async () => {
    const { s3, client } = await start(LONG_MS);
    await put('z', '');
    const empty =
      '<ListVersionsResult><IsTruncated>true</IsTruncated><NextKeyMarker>y</NextKeyMarker></ListVersionsResult>';
    s3.faultOf = ({ attempt }) => (attempt === 1 ? (response) => response.end(empty) : null);
    expect(await listSomeVersions(client, BUCKET)).toMatchObject([{ key: 'z' }]);
  });
});

describe.each(FAULTS)('with the fault %s', (fault) => {
  // The controllers repeat these calls themselves, so they must neither hang nor take the fault for an answer.
  it('the calls of nodes and functions fail in time as temporary, and then work again', async () => {
    const { s3, worker, cloud, prefix } = await start();
    const slot = nextId;
    const slotLaunch = { slot, generation: 1, attempt: 0 };
    await put(`${prefix}a`, 'text');
    await put(`slots/${slot}.json`, JSON.stringify(slotLaunch));
    const calls = (ms: number, round: number) => [
      worker.call({ op: 'list', prefix, after: null }, ms),
      worker.call({ op: 'get', key: `${prefix}a` }, ms),
      worker.call({ op: 'put', key: `${prefix}${round}`, body: '{}', etag: null }, ms),
      worker.call({ op: 'delete', keys: [`${prefix}b`] }, ms),
      cloud.call({ op: 'readSlotRecord', bucket: BUCKET, slot }, ms),
      cloud.call({ op: 'writeSlotRecord', bucket: BUCKET, slot: slot + round * 1_000, slotLaunch, etag: null }, ms),
      cloud.call({ op: 'findReport', bucket: BUCKET, instanceId: 'i-2' }, ms),
      cloud.call({ op: 'renewObject', bucket: BUCKET, key: `${prefix}a` }, ms),
    ];
    s3.faultOf = () => fault;
    // The SDK repeats the write of a slot record, which then meets its own first attempt. Callers read the record again.
    const kinds = fault === 'cut-response' ? /^(unknown|conflict)$/ : /^(unknown|throttle)$/;
    for (const outcome of await Promise.all(calls(200, 1))) {
      expect(outcome).toMatchObject({ error: { kind: expect.stringMatching(kinds) } });
    }
    s3.faultOf = () => null;
    for (const outcome of await Promise.all(calls(LONG_MS, 2))) expect(outcome).toMatchObject({ ok: true });
  });

  it('a user creates, replaces, lists, reads, and deletes tasks', async () => {
    const { s3, queue, prefix } = await start();
    s3.faultOf = ({ action, attempt }) => (attempt === 1 || (action === 'PutObject' && attempt === 3) ? fault : null);
    const [a, b] = [`${prefix}a`, `${prefix}b`];
    expect(await queue.create(a, 'first')).toBe(true);
    expect(await queue.replace(a, 'second', (await queue.get(a))?.etag ?? '')).toBe(true);
    expect(await queue.get(a)).toMatchObject({ body: 'second' });
    // The second creation takes the path without the SDK.
    if (fault === 'cut' || fault === 'slow-down') expect(await queue.create(b, 'other')).toBe(true);
    expect((await queue.list(prefix)).entries[0]).toMatchObject({ key: a, bytes: 6 });
    await queue.remove([a, b]);
    expect(bucket.keys(prefix)).toEqual([]);
  });

  it('a user downloads a large file', async () => {
    const { s3, client, prefix } = await start();
    const folder = newRoot();
    onTestFinished(() => rmSync(folder, { recursive: true }));
    await put(`${prefix}model`, LARGE);
    s3.faultOf = ({ attempt }) => (attempt === 1 && s3.requests.length < 6 ? fault : null);
    const file = { key: `${prefix}model`, path: 'model', bytes: LARGE.length, sha256: null, mode: null };
    await downloadObject({ client, bucket: BUCKET, signal }, file, join(folder, 'model'), () => {});
    expect(readFileSync(join(folder, 'model')).equals(LARGE)).toBe(true);
  });
});

describe('the client of a user', () => {
  it('is that of a session, and outlasts more throttling than the SDK does', async () => {
    const { s3 } = await start();
    const { accessKeyId, secretAccessKey } = (await bucket.client.credentials?.()) ?? {};
    const env = { AWS_ACCESS_KEY_ID: accessKeyId, AWS_SECRET_ACCESS_KEY: secretAccessKey, AWS_ENDPOINT_URL: s3.url };
    const session = await openSession({ region: 'us-east-1' }, env);
    onTestFinished(() => session.close());
    expect(await session.client('s3')).toBeInstanceOf(PersistentS3Client);
    const { client, s3: throttled } = await start();
    throttled.faultOf = ({ attempt }) => (attempt <= 20 ? 'slow-down' : null);
    expect(await listPage(client, { Bucket: BUCKET, Prefix: 'none/' })).toMatchObject({ objects: [] });
  });

  it('does not wait for an endpoint that refuses connections', async () => {
    const { s3, queue } = await start();
    s3.close();
    await expect(queue.get('a')).rejects.toMatchObject({ code: 'ECONNREFUSED' });
  });

  it.each(['stall', 'stall-response', 'cut-response'] as const)(
    'gives up after %s with a failure of AWS',
    async (fault) => {
      const { s3, queue, prefix } = await start(200, { read: 0, write: 0 });
      await put(`${prefix}small`, 'some text');
      s3.faultOf = () => fault;
      const error = await queue.get(`${prefix}small`).catch((thrown) => thrown);
      // Commands that follow a task go on only after such a failure.
      expect(explain(error, { region: 'us-east-1', endpoint: null, profile: null })).toBeInstanceOf(AwsFailure);
    },
  );

  it('deletes again the keys that S3 has throttled in a successful response', async () => {
    const { s3, queue, prefix } = await start();
    await put(`${prefix}a`, '');
    const body = `<DeleteResult><Error><Key>${prefix}a</Key><Code>SlowDown</Code></Error></DeleteResult>`;
    s3.faultOf = ({ attempt }) => (attempt === 1 ? (response) => response.end(body) : null);
    await queue.remove([`${prefix}a`]);
    expect(bucket.keys(prefix)).toEqual([]);
  });

  it('reads the new version of a small object that changes after a lost connection, and never mixes a large one', async () => {
    const { s3, queue, prefix } = await start(LONG_MS);
    const seen = new Set<string>();
    s3.faultOf = async ({ key }) => {
      if (!seen.has(key)) return seen.add(key) && 'cut-response';
      await put(key, key.endsWith('small') ? 'new' : randomBytes(LARGE.length));
      return null;
    };
    await put(`${prefix}small`, 'old version');
    await put(`${prefix}large`, LARGE);
    expect(await queue.get(`${prefix}small`)).toMatchObject({ body: 'new' });
    await expect(queue.get(`${prefix}large`)).rejects.toMatchObject({ name: 'PreconditionFailed' });
  });

  it('does not take a slow reader for a stall', async () => {
    const { s3, queue, prefix } = await start(200);
    await put(`${prefix}log`, LARGE);
    let requestsAtStart = 0;
    const chunks: Uint8Array[] = [];
    await queue.copy(`${prefix}log`, async (chunk) => {
      if (chunks.push(chunk) > 1) return;
      requestsAtStart = s3.requests.length;
      await sleep(800);
    });
    expect([Buffer.concat(chunks).equals(LARGE), s3.requests.length]).toEqual([true, requestsAtStart]);
  });
});
