import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createS3, type Endpoint, type S3, startEndpoint } from '@synkti/emulator/parts';
import { anyUser } from '@synkti/emulator/test/endpoint';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { createStore, type Store } from '../store.ts';
import { createTransfer, type Transfer } from '../transfer.ts';
import { startScriptedAws } from './scripted-aws.ts';

/** S3's clock. It must be close to the real one, because the SDK signs requests with the time of earlier responses. */
const NOW = Math.floor(Date.now() / 1_000) * 1_000 + 900;
const config = (endpoint: string) => ({
  region: 'us-east-1',
  endpoint,
  bucket: 'tasks-bucket',
  credentials: async () => ({ accessKeyId: 'AKIATEST', secretAccessKey: 'secret' }),
});

let directory = '';
let s3: S3;
let endpoint: Endpoint;
let store: Store;
let transfer: Transfer;
/** Actions whose response is lost after they took effect. */
const lost = new Set<string>();

beforeAll(async () => {
  directory = await mkdtemp(join(tmpdir(), 'store-'));
  s3 = createS3({ directory, wallClock: () => NOW, uploadBytesPerSecond: 1_000_000 });
  s3.createBucket('tasks-bucket');
  endpoint = await startEndpoint({
    host: '127.0.0.1',
    port: 0,
    services: [s3.service],
    keyOf: (accessKeyId) => ({
      ...anyUser(accessKeyId),
      ...(accessKeyId === 'AKIATEST' ? { principal: { kind: 'node', instanceId: 'i-1', roleArn: '' } } : {}),
    }),
    faults: { refuse: () => null, loseReply: (_service, action) => lost.has(action) },
  });
  store = createStore(config(endpoint.url));
  transfer = createTransfer(config(endpoint.url));
});
afterAll(async () => {
  store.close();
  transfer.close();
  await endpoint.close();
  await rm(directory, { recursive: true, force: true });
});

const put = (key: string, body: string, etag?: string | null) =>
  store.call({ op: 'put', key, body, ...(etag === undefined ? {} : { etag }) }, 60_000);
const kindOf = (outcome: Awaited<ReturnType<typeof put>>) => (outcome.ok ? 'ok' : outcome.error.kind);

describe('the task store with the S3 emulator', () => {
  it('lists a page in key order with the time of S3 and whole seconds', async () => {
    for (const key of ['tasks/open/b', 'tasks/open/a', 'tasks/open/c', 'tasks/lease/a']) await put(key, '{}');
    const listed = await store.call({ op: 'list', prefix: 'tasks/open/', after: 'tasks/open/a' }, 60_000);
    if (!listed.ok) throw new Error(listed.error.message);
    expect(listed.value.entries.map(({ key }) => key)).toEqual(['tasks/open/b', 'tasks/open/c']);
    expect(listed.value).toMatchObject({ nowMs: NOW - 900, more: false });
    expect(listed.value.entries[0]).toMatchObject({ bytes: 2, modifiedMs: NOW - 900 });
  });

  it('writes an empty object without a warning of the SDK', async () => {
    const warn = vi.spyOn(console, 'warn');
    onTestFinished(() => warn.mockRestore());
    expect(await store.call({ op: 'put', key: 'empty.log', body: '' }, 60_000)).toMatchObject({ ok: true });
    expect(warn).not.toHaveBeenCalled();
  });

  it('rejects a truncated page without a token, and a response without a date', async () => {
    const date = { date: 'Mon, 06 Apr 2026 00:00:00 GMT' };
    const xml = { 'content-type': 'application/xml' };
    const aws = await startScriptedAws((_call, n) => ({
      body: `<ListBucketResult><IsTruncated>${n === 0}</IsTruncated></ListBucketResult>`,
      headers: n === 0 ? { ...xml, ...date } : { ...xml, date: '-' },
    }));
    const scripted = createStore(config(aws.endpoint));
    const list = () => scripted.call({ op: 'list', prefix: 'many/', after: null }, 60_000);
    expect(await list()).toMatchObject({ error: { kind: 'unknown', message: expect.stringContaining('not finish') } });
    expect(await list()).toMatchObject({ ok: false, error: { kind: 'unknown', code: 'NoDate' } });
    scripted.close();
    await aws.close();
  });

  it('reports a conflict when the object exists, has changed, or is missing', async () => {
    const made = await put('lease', '1', null);
    if (!made.ok) throw new Error(made.error.message);
    expect(kindOf(await put('lease', '2', null))).toBe('conflict');
    const next = await put('lease', '2', made.value.etag);
    expect(kindOf(next)).toBe('ok');
    expect(kindOf(await put('lease', '3', made.value.etag))).toBe('conflict');
    expect(kindOf(await put('gone', '3', made.value.etag))).toBe('conflict');
    const read = await store.call({ op: 'get', key: 'lease' }, 60_000);
    expect(read).toEqual({ ok: true, value: { body: '2', etag: next.ok ? next.value.etag : '' } });
  });

  it('lets one of several simultaneous writers succeed', async () => {
    const made = await Promise.all(Array.from({ length: 12 }, (_, n) => put('race', `${n}`, null)));
    expect(made.filter(({ ok }) => ok)).toHaveLength(1);
    const etag = made.flatMap((one) => (one.ok ? [one.value.etag] : []))[0] ?? '';
    const changed = await Promise.all(Array.from({ length: 12 }, (_, n) => put('race', `next ${n}`, etag)));
    expect(changed.map(kindOf).filter((kind) => kind === 'conflict')).toHaveLength(11);
  });

  it('deletes existing and missing keys, and returns null for a missing object', async () => {
    await put('doomed', 'x');
    expect(await store.call({ op: 'delete', keys: ['doomed', 'never'] }, 60_000)).toEqual({ ok: true, value: null });
    expect(await store.call({ op: 'get', key: 'doomed' }, 60_000)).toEqual({ ok: true, value: null });
  });

  it('reports a lost response once as unknown, although the write took effect', async () => {
    lost.add('PutObject');
    const before = endpoint.history.counts().reduce((sum, { count }) => sum + count, 0);
    expect(kindOf(await put('silent', 'there', null))).toBe('unknown');
    lost.clear();
    expect(endpoint.history.counts().reduce((sum, { count }) => sum + count, 0)).toBe(before + 1);
    expect(await store.call({ op: 'get', key: 'silent' }, 60_000)).toMatchObject({
      ok: true,
      value: { body: 'there' },
    });
  });

  it('ends a slow upload at its timeout, and discards the incomplete object', async () => {
    const slow = await store.call({ op: 'put', key: 'slow', body: 'x'.repeat(300_000) }, 50);
    expect(kindOf(slow)).toBe('unknown');
    const after = await put('quick', 'x');
    expect(kindOf(after)).toBe('ok');
    expect(s3.hasObject('tasks-bucket', 'slow')).toBe(false);
  });

  it('reports a missing bucket, a missing permission, and a too large object as configuration errors', async () => {
    const other = createStore({ ...config(endpoint.url), bucket: 'no-such-bucket' });
    expect(kindOf((await other.call({ op: 'put', key: 'k', body: '{}' }, 60_000)) as never)).toBe('configuration');
    other.close();
    await put('long', 'y'.repeat(1_048_577));
    const long = await store.call({ op: 'get', key: 'long' }, 60_000);
    expect(long).toMatchObject({ ok: false, error: { kind: 'configuration', code: 'TooLong' } });
  });

  it('fails the whole deletion when one key fails', async () => {
    const body = `<DeleteResult><Error><Key>a</Key><Code>AccessDenied</Code><Message>no</Message></Error></DeleteResult>`;
    const aws = await startScriptedAws(() => ({ status: 200, body, headers: { 'content-type': 'application/xml' } }));
    const denied = createStore(config(aws.endpoint));
    const outcome = await denied.call({ op: 'delete', keys: ['a'] }, 60_000);
    expect(outcome).toMatchObject({ ok: false, error: { kind: 'configuration', code: 'AccessDenied' } });
    denied.close();
    await aws.close();
  });
});

describe('transfers', () => {
  const signal = AbortSignal.timeout(600_000);

  it('uploads with a known digest and in parts, and reads ranges', async () => {
    const data = Buffer.from('0123456789');
    const { createHash } = await import('node:crypto');
    await transfer.put('one', data, { signal, sha256: createHash('sha256').update(data).digest('hex') });
    const range = await transfer.get({ bucket: null, key: 'one' }, { first: 2, last: 4 }, 10, signal);
    expect(Buffer.concat(range).toString()).toBe('234');
    const part = Buffer.alloc(5 * 1_048_576, 7);
    const quick = createTransfer({
      ...config(endpoint.url),
      credentials: async () => ({ accessKeyId: 'AKIAOTHER', secretAccessKey: 'secret' }),
    });
    const id = await quick.createUpload('parts', signal);
    const parts = [
      await quick.putPart('parts', id, 1, part.subarray(0, 5 * 1_048_576), signal),
      await quick.putPart('parts', id, 2, data, signal),
    ];
    await quick.completeUpload('parts', id, parts, signal);
    const whole = await quick.get({ bucket: null, key: 'parts' }, null, 20 * 1_048_576, signal);
    expect(Buffer.concat(whole).equals(Buffer.concat([part, data]))).toBe(true);
    quick.close();
    await expect(transfer.get({ bucket: null, key: 'one' }, null, 5, signal)).rejects.toThrow(/larger/);
  });
});
