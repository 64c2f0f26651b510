import { appendFileSync, mkdtempSync, readdirSync, rmSync, statSync, truncateSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { type Blob, BlobStore, loadBlobs } from '../src/s3/blobs.ts';
import { blobsFolder, FileJournal } from '../src/s3/journal.ts';
import { S3Store } from '../src/s3/store.ts';

it('restores the last version of each whole object below the prefix', async () => {
  const durable = { directory: mkdtempSync(join(tmpdir(), 'synkti-')), bucket: 'kept', prefix: 't/' };
  onTestFinished(() => rmSync(durable.directory, { recursive: true }));
  const open = () => {
    const store = new S3Store(new BlobStore(blobsFolder(durable), 100, 100, true), new FileJournal(durable));
    for (const name of ['other', 'kept']) store.createBucket(name, 0);
    return { store, bucket: store.bucket('kept') };
  };
  const always = { ifMatch: null, ifNoneMatch: null };
  const { store, bucket } = open();
  const put = async (key: string, text: string, blobs?: readonly Blob[]) => {
    const object = { etag: text, modifiedMs: 7, headers: {}, checksum: null };
    return store.commit(bucket, store.begin(bucket, key, always), {
      ...object,
      blobs: blobs ?? [await store.blobs.put(Buffer.from(text))],
    });
  };
  for (const key of ['t/b', 't/deleted', 'slots']) await put(key, 'old');
  appendFileSync(join(durable.directory, 'journal.jsonl'), '\n{"key":"t/cut');
  await put('t/a', 'copy', (await put('t/b', 'new')).blobs);
  store.remove(bucket, 't/deleted', always);
  truncateSync((await put('t/torn', 'long')).blobs[0]?.path ?? '', 1);

  open();
  const { sorted, objects } = open().bucket;
  expect(sorted).toEqual(['t/a', 't/b']);
  expect(objects.get('t/b')).toMatchObject({ etag: 'new', modifiedMs: 7, size: 3, blobs: [{ users: 2 }] });
  expect(String(await loadBlobs(objects.get('t/a')?.blobs ?? []))).toBe('new');
  expect(readdirSync(blobsFolder(durable))).toHaveLength(1);
});

it('stays small while an object is rewritten, and keeps a line that is longer than one read', () => {
  const durable = { directory: mkdtempSync(join(tmpdir(), 'synkti-')), bucket: 'kept', prefix: '' };
  onTestFinished(() => rmSync(durable.directory, { recursive: true }));
  const journal = new FileJournal(durable);
  const put = (key: string, etag: string, modifiedMs = 0) =>
    journal.put('kept', { key, etag, modifiedMs, size: 0, blobs: [], headers: {}, checksum: null });
  put('result', 'first');
  for (let time = 1; time <= 200; time++) put('lease', 'x'.repeat(10_000), time);
  expect(statSync(join(durable.directory, 'journal.jsonl')).size).toBeLessThan(300_000);
  const long = '€'.repeat(1_200_000);
  put('long', long);
  const [result, lease, last] = new FileJournal(durable).take('kept');
  expect([result?.etag, lease?.modifiedMs, last?.etag === long]).toEqual(['first', 200, true]);
});
