import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { CreateBucketCommand, S3Client } from '@aws-sdk/client-s3';
import { type QueueStore, queueStore } from '@synkti/aws/tasks/store';
import { createS3, type Endpoint, type Service } from '@synkti/emulator/parts';
import { clientConfig, startTestEndpoint } from '@synkti/emulator/test/endpoint';
import { errorResponse } from '@synkti/emulator/test/internals';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';

const Bucket = 'synkti-training';
let directory = '';
let endpoint: Endpoint;
let client: S3Client;
let store: QueueStore;
/** Simulates IAM: which actions are denied, and the response for missing objects. */
let denied: (method: string, path: string) => boolean = () => false;
let hideAbsence = false;

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'store-'));
  const s3 = createS3({ directory });
  const { handle } = s3.service;
  const service: Service = {
    ...s3.service,
    handle: async (request) => {
      const refusal = errorResponse(403, 'AccessDenied', 'Access Denied');
      if (denied(request.method, request.path)) return refusal;
      const answer = await handle(request);
      return hideAbsence && request.method === 'GET' && answer.status === 404 ? refusal : answer;
    },
  };
  endpoint = await startTestEndpoint([service]);
  client = new S3Client({ ...clientConfig(endpoint.url), forcePathStyle: true });
  await client.send(new CreateBucketCommand({ Bucket }));
  store = queueStore(client, Bucket, 10);
});

afterAll(async () => {
  client.destroy();
  await endpoint.close();
  await rm(directory, { recursive: true, force: true });
});

describe('queueStore', () => {
  it('writes conditionally', async () => {
    expect(await store.create('tasks/open/a', '1')).toBe(true);
    expect(await store.create('tasks/open/a', '2')).toBe(false);
    // The same write again, as after a lost response.
    expect(await store.create('tasks/open/a', '1')).toBe(true);
    const stored = await store.get('tasks/open/a');
    expect(await store.replace('tasks/open/a', '3', stored?.etag ?? '')).toBe(true);
    expect(await store.replace('tasks/open/a', '4', stored?.etag ?? '')).toBe(false);
    expect(await store.replace('tasks/open/none', '4', stored?.etag ?? '')).toBe(false);
    expect((await store.get('tasks/open/a'))?.body).toBe('3');
  });

  it('asks the guard of a write before each attempt of the SDK', async () => {
    const retrying = new S3Client({ ...clientConfig(endpoint.url), forcePathStyle: true, maxAttempts: 3 });
    let attempts = 0;
    const timeOut = () => Promise.reject(Object.assign(new Error(`attempt ${++attempts}`), { name: 'TimeoutError' }));
    retrying.middlewareStack.add(() => timeOut, { step: 'deserialize' });
    const guard = async (): Promise<void> => {
      if (attempts > 0) throw new Error('too late');
    };
    await expect(queueStore(retrying, Bucket).create('tasks/open/late', '1', guard)).rejects.toThrow('too late');
    expect(attempts).toBe(1);
    retrying.destroy();
  });

  it('creates many objects with one call of the SDK, which only repeats the failed ones', async () => {
    let calls = 0;
    const counted = new S3Client({ ...clientConfig(endpoint.url), forcePathStyle: true });
    const count = (next: (args: never) => Promise<never>) => (args: never) => {
      calls += 1;
      return next(args);
    };
    counted.middlewareStack.add(count as never, { step: 'initialize' });
    const own = queueStore(counted, Bucket);
    const bodies = ['1', '"longer"', '"é"'];
    for (const body of bodies) expect(await own.create(`tasks/quick/+${body.length}`, body)).toBe(true);
    expect(calls).toBe(1);
    for (const body of bodies) expect((await own.get(`tasks/quick/+${body.length}`))?.body).toBe(body);
    denied = (method) => method === 'PUT';
    await expect(own.create('tasks/quick/9', '9')).rejects.toMatchObject({ name: 'AccessDenied' });
    denied = () => false;
    counted.destroy();
  });

  it('lists several pages with the time of the bucket', async () => {
    const keys = Array.from({ length: 35 }, (_, i) => `tasks/many/${String(i).padStart(5, '0')}`);
    await Promise.all(keys.map((key) => store.create(key, 'x')));
    const { entries, nowMs } = await store.list('tasks/many/');
    expect(entries.map(({ key }) => key)).toEqual(keys);
    expect(Math.abs(nowMs - Date.now())).toBeLessThan(5_000);
    const some = await store.listSome('tasks/many/', { pages: 2 });
    expect([some.entries.length, some.more]).toEqual([20, true]);
    const rest = await store.listSome('tasks/many/', { pages: 2, after: some.entries.at(-1)?.key });
    expect([rest.entries.map(({ key }) => key), rest.more]).toEqual([keys.slice(20), false]);
    await store.remove(keys);
    expect((await store.list('tasks/many/')).entries).toEqual([]);
  });

  it('treats a 403 as a missing object only if the object is not listed', async () => {
    hideAbsence = true;
    expect(await store.get('tasks/open/none')).toBe(null);
    expect(await store.copy('tasks/open/none', async () => {})).toBe(false);
    denied = (method, path) => method === 'GET' && path.endsWith('/tasks/open/a');
    await expect(store.get('tasks/open/a')).rejects.toMatchObject({ name: 'AccessDenied' });
    denied = () => true;
    await expect(store.get('tasks/open/none')).rejects.toMatchObject({ name: 'AccessDenied' });
    denied = () => false;
    hideAbsence = false;
  });
});
