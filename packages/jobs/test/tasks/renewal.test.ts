import { WORKDIR_RENEWAL_MS, workdirKey } from '@synkti/core/tasks/queue/keys';
import { wallMs } from '@synkti/core/time';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { renewFolders } from '../../src/tasks/upload/workdir.ts';
import { startBucket, type TestBucket } from './bucket.ts';
import { specOf } from './fake-queue.ts';

let bucket: TestBucket;
beforeAll(async () => {
  bucket = await startBucket('synkti-training');
});
afterAll(() => bucket.close());

it('a retry renews an old working folder, and is refused without it', async () => {
  const sha256 = 'a'.repeat(64);
  const tasks = [specOf('train', { workdir: { sha256, bytes: 3 } }), specOf('plain')];
  const { store, client } = bucket;
  await expect(renewFolders(store, client, tasks)).rejects.toThrow('The working folder of task "train" has expired.');
  await bucket.put(workdirKey(sha256), 'zip');
  const copies: string[] = [];
  bucket.hooks.intercept = (request, answer) => {
    if (request.method === 'PUT') copies.push(request.headers['x-amz-copy-source'] ?? '');
    return answer();
  };
  await renewFolders(store, client, tasks);
  expect(copies).toEqual([]);
  const list: typeof store.list = async (prefix) => {
    const listing = await store.list(prefix);
    return { ...listing, nowMs: wallMs(listing.nowMs + WORKDIR_RENEWAL_MS + 1_000) };
  };
  await renewFolders({ ...store, list }, client, tasks);
  expect(copies).toEqual([`synkti-training/${workdirKey(sha256)}`]);
  expect((await store.get(workdirKey(sha256)))?.body).toBe('zip');
});
