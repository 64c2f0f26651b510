import { mkdirSync, readdirSync, readFileSync, rmSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { createStore } from '@synkti/aws/store';
import type { WorkloadHealth } from '@synkti/core/gossip/member';
import type { WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { cachedDataDigest } from '@synkti/core/tasks/worker/queue/cached-data';
import { monoMs, NEVER, wallMs } from '@synkti/core/time';
import { afterAll, afterEach, beforeAll, describe, expect, it } from 'vitest';
import { type GossipSocket, openGossipSocket } from '../../gossip/gossip-socket.ts';
import { createTaskBridge } from '../../tasks/bridge.ts';
import { createMeter } from '../../tasks/bucket/bandwidth.ts';
import { createDownloader } from '../../tasks/bucket/download.ts';
import type { TaskController } from '../../tasks/controller.ts';
import { TasksHost } from '../../tasks/host.ts';
import { fillWithData, listData, pathUnderPrefix } from '../../tasks/inputs/data.ts';
import { cacheName, createFolderCache, type Fill, listCachedDigests } from '../../tasks/inputs/folder-cache.ts';
import { createTaskUsers } from '../../tasks/program/task-users.ts';
import { plainEnvelope } from '../gossip/plain-envelope.ts';
import { eventually } from '../wait.ts';
import { type Bucket, newRoot, openBucket } from './world.ts';

let bucket: Bucket;
const sockets: GossipSocket[] = [];
const hosts: TasksHost[] = [];
const roots: string[] = [];
beforeAll(async () => {
  bucket = await openBucket();
});
afterEach(async () => {
  await Promise.all(hosts.splice(0).map((host) => host.close()));
  for (const socket of sockets.splice(0)) socket.close();
  for (const root of roots.splice(0)) rmSync(root, { recursive: true, force: true });
});
afterAll(() => bucket.close());

const root = (): string => {
  roots.push(newRoot());
  return roots.at(-1) ?? '';
};

/** A worker that records its events, and requests the actions of a test. */
function scripted() {
  const received: WorkerEvent[] = [];
  const answers = new Map<WorkerEvent['type'], (event: never) => readonly WorkerEffect[]>();
  const controller: TaskController = {
    step(event) {
      received.push(event);
      return answers.get(event.type)?.(event as never) ?? [];
    },
    nextDeadlineMs: () => NEVER,
    countUnfinished: () => 1,
    view: () => ({ phase: 'running', counters: {}, tasks: [], queued: 0, queueSeenMs: null }),
  };
  const on = <T extends WorkerEvent['type']>(
    type: T,
    act: (event: Extract<WorkerEvent, { type: T }>) => readonly WorkerEffect[],
  ) => answers.set(type, act as never);
  return { received, controller, on };
}

let port = 24_700 + (process.pid % 200) * 4;

async function open(nodeId: string) {
  const script = scripted();
  const healths: WorkloadHealth[] = [];
  let host: TasksHost | null = null;
  port += 1;
  const own = port;
  const socket = await openGossipSocket({
    bindAddress: '127.0.0.1',
    port: own,
    envelope: plainEnvelope,
    onDatagram: () => {},
    onExchange: () => {},
    onPeerMessage: (connection, note) => host?.handlePeerMessage(connection, note) ?? false,
  });
  sockets.push(socket);
  host = new TasksHost({
    controller: script.controller,
    nodeId,
    clock: () => ({ nowMs: monoMs(performance.now()), wallMs: wallMs(Date.now()), rng: { next: () => 0.5 } }),
    store: createStore(bucket.client),
    transfer: bucket.transfer,
    sendRequest: socket.sendPeerMessage,
    sendResponse: socket.respond,
    stateDir: root(),
    environment: {},
    readSecret: async () => ({ ok: false, error: 'no secrets in this test' }),
    workload: { environment: {} },
    users: createTaskUsers([]),
    engine: () => {
      throw new Error('no Docker in this test');
    },
    needsImage: () => false,
    log: () => {},
    onPublish: () => {},
    onHealth: (health) => healths.push(health),
  });
  hosts.push(host);
  return { ...script, host, healths, socket, address: { host: '127.0.0.1', port: own } };
}

describe('task host', () => {
  it('sends requests, is healthy after the first read of the queue, and stops', async () => {
    const { host, received, on, healths } = await open('i-1');
    on('start', () => [
      { type: 'store', id: 1, call: { op: 'list', prefix: 'tasks/open/', after: null }, timeoutMs: 5_000 },
    ]);
    on('stop', () => [{ type: 'stopped' }]);
    host.push({ type: 'start' });
    await eventually(
      () => received.at(-1),
      (event) => event?.type === 'stored' && event.id === 1 && event.outcome.ok,
    );
    expect(healths).toEqual(['healthy']);
    expect(host.counters.requests).toEqual({ 'list ok': 1 });
    expect(host.inFlight).toBe(1);
    host.push({ type: 'stop', timeoutMs: 100 });
    await eventually(
      () => healths,
      (seen) => seen.at(-1) === 'stopped',
    );
    expect(host.inFlight).toBe(0);
  });

  it('sends notes to a peer and returns its answer, and closes the connection for invalid notes', async () => {
    const one = await open('i-1');
    const two = await open('i-2');
    two.on('asked', ({ connection, note, from }) => [
      { type: 'answer', connection, note: { type: 'refuse', task: 'job.1', reason: `${note.type} from ${from}` } },
    ]);
    one.on('tick', () => [
      { type: 'ask', id: 4, to: two.address, note: { type: 'running', task: 'job.1' }, timeoutMs: 3_000 },
    ]);
    one.host.push({ type: 'tick' });
    const answered = await eventually(
      () => one.received.at(-1),
      (event) => event?.type === 'answered',
    );
    const note = { type: 'refuse', task: 'job.1', reason: 'running from i-1' };
    expect(answered).toEqual({ type: 'answered', id: 4, note });
    for (const text of [
      '',
      '{',
      '{"from":"i-1"}',
      '{"from":"I 1","note":"{}"}',
      '{"from":"i-1","note":"{\\"type\\":\\"x\\"}"}',
    ]) {
      expect(await one.socket.sendPeerMessage(two.address, text, 3_000)).toBeNull();
    }
    expect(two.received.filter(({ type }) => type === 'asked')).toHaveLength(1);
    expect(await one.socket.sendPeerMessage({ host: '127.0.0.1', port: 1 }, 'x', 500)).toBeNull();
    expect(one.socket.counters).toMatchObject({ notesAsked: 7, notesFailed: 6 });
  });

  it('is unhealthy while the worker cannot run tasks, although it reads the queue', async () => {
    const { host, on, healths } = await open('i-1');
    const list = { op: 'list', prefix: 'tasks/open/', after: null } as const;
    on('tick', () => [
      { type: 'health', health: 'unhealthy' },
      { type: 'store', id: 1, call: list, timeoutMs: 5_000 },
    ]);
    on('stored', () => [{ type: 'health', health: 'healthy' }]);
    host.push({ type: 'tick' });
    await eventually(
      () => healths,
      (seen) => seen.length > 1,
    );
    expect(healths).toEqual(['unhealthy', 'healthy']);
  });

  it('reports the stop if the worker does not, and handles unknown tasks', async () => {
    const { host, received, on } = await open('i-1');
    on('tick', () => [
      { type: 'stop-task', task: 'job.1', fencingToken: 3, timeoutMs: 10 },
      { type: 'save-task', task: 'job.1', fencingToken: 3, seq: 1, byMs: monoMs(performance.now() + 50) },
      { type: 'drop-task', task: 'job.1', fencingToken: 3 },
    ]);
    host.push({ type: 'tick' });
    await eventually(
      () => received.map(({ type }) => type),
      (types) => types.includes('save-failed') && types.includes('task-ended'),
    );
  });
});

describe('task bridge', () => {
  it('loads nothing before the workload starts, and stops without it', async () => {
    let loads = 0;
    const healths: WorkloadHealth[] = [];
    const door = createTaskBridge(
      async () => {
        loads += 1;
        throw new Error('not needed');
      },
      (health) => healths.push(health),
    );
    expect(door.handlePeerMessage(1, 'x')).toBe(false);
    door.driver.stop(100);
    door.driver.start();
    await door.driver.close();
    expect([loads, healths]).toEqual([0, ['stopped']]);
  });
});

describe('data', () => {
  const signal = new AbortController().signal;
  const meter = createMeter(
    () => 0,
    () => {},
  );
  const put = (key: string, text: string) => bucket.transfer.put(key, Buffer.from(text), { signal });

  it('downloads data once, and deletes the least recently used data that is not in use', async () => {
    await put('models/a/weights', 'aaaa');
    await put('models/a/deep/config', 'conf');
    await put('models/ab/other', 'none of it');
    await put('models/b/weights', 'bbbb');
    const dir = root();
    const evicted: string[] = [];
    let freeBytes = 1_000;
    const downloader = createDownloader(bucket.transfer, meter);
    const folders = createFolderCache({
      root: dir,
      onEvicted: (folder) => evicted.push(folder),
      space: async () => ({ freeBytes, bytes: 1_000 }),
    });
    const cache = {
      acquire: (url: string, aborted: AbortSignal) =>
        folders.acquire(
          cacheName(url),
          async (target) => fillWithData(await listData(url, bucket.transfer, aborted), downloader)(target),
          aborted,
        ),
      release: (url: string) => folders.release(cacheName(url)),
    };
    const a = 's3://tasks-bucket/models/a';
    const [first, again] = await Promise.all([cache.acquire(a, signal), cache.acquire(a, signal)]);
    expect(first.folder).toBe(again.folder);
    expect(readFileSync(join(first.folder, 'deep/config'), 'utf8')).toBe('conf');
    expect(readdirSync(first.folder).sort()).toEqual(['deep', 'weights']);
    expect((await cache.acquire(a, signal)).warm).toBe(true);
    // Files that a restarted agent finds.
    expect(await listCachedDigests(dir)).toEqual([cachedDataDigest(a)]);
    freeBytes = 10;
    await cache.acquire('s3://tasks-bucket/models/b/', signal);
    expect(evicted).toEqual([]);
    for (let n = 0; n < 3; n++) cache.release(a);
    mkdirSync(join(dir, 'older'));
    utimesSync(join(dir, 'older'), 1, 1);
    await cache.acquire('s3://tasks-bucket/models/ab', signal);
    expect(evicted).toEqual([join(dir, 'older'), join(dir, cacheName(a))]);
    await expect(cache.acquire('s3://tasks-bucket/models/none', signal)).rejects.toThrow(/no objects under/);
    await put('evil/../../out', 'x');
    await expect(cache.acquire('s3://tasks-bucket/evil', signal)).rejects.toThrow(/leaves the task's working folder/);
  });

  /** A fill that ends when the test says so. */
  function controlled() {
    const fills: { readonly signal: AbortSignal; readonly end: () => void }[] = [];
    const fill: Fill = ({ signal: aborted }) =>
      new Promise((resolve, reject) => {
        aborted.addEventListener('abort', () => reject(new Error('the fill was canceled')));
        fills.push({ signal: aborted, end: resolve });
      });
    const begun = (count: number) =>
      eventually(
        () => fills.length,
        (length) => length === count,
      );
    return { fills, fill, begun, cache: createFolderCache({ root: join(root(), 'data'), onEvicted: () => {} }) };
  }

  it('keeps a folder that a task needs while the node deletes others', async () => {
    const { fills, fill, begun } = controlled();
    let needed: ReturnType<typeof cache.acquire> | null = null;
    let isShort = false;
    const cache = createFolderCache({
      root: join(root(), 'data'),
      onEvicted: () => {},
      space: async () => {
        if (isShort) needed ??= cache.acquire('shared', fill, signal);
        isShort = true;
        return { freeBytes: 0, bytes: 1_000 };
      },
    });
    const first = cache.acquire('shared', fill, signal);
    await begun(1);
    fills[0]?.end();
    await first;
    cache.release('shared');
    expect(await cache.hasSpace()).toBe(false);
    expect(await needed).toMatchObject({ warm: true });
    expect(readdirSync((await first).folder)).toEqual([]);
  });

  it('continues a download for the other tasks when the task that started it is canceled', async () => {
    const { fills, fill, begun, cache } = controlled();
    const first = new AbortController();
    const canceled = cache.acquire('shared', fill, first.signal);
    await begun(1);
    const other = cache.acquire('shared', fill, signal);
    first.abort(new Error('canceled by its owner'));
    await expect(canceled).rejects.toThrow('canceled by its owner');
    expect(fills[0]?.signal.aborted).toBe(false);
    fills[0]?.end();
    expect(await other).toMatchObject({ warm: false });
    expect(fills).toHaveLength(1);
  });

  it('stops a download that no task needs, and starts again for the next task', async () => {
    const { fills, fill, begun, cache } = controlled();
    const only = new AbortController();
    const canceled = cache.acquire('shared', fill, only.signal);
    await begun(1);
    only.abort(new Error('canceled by its owner'));
    await expect(canceled).rejects.toThrow('canceled by its owner');
    expect(fills[0]?.signal.aborted).toBe(true);
    const next = cache.acquire('shared', fill, signal);
    await begun(2);
    fills[1]?.end();
    expect(await next).toMatchObject({ warm: false });
    expect(await cache.acquire('shared', fill, signal)).toMatchObject({ warm: true });
  });

  it('includes only objects in the folder of a prefix', () => {
    expect(pathUnderPrefix('a/b/c', 'a/b')).toBe('c');
    expect(pathUnderPrefix('a/bc', 'a/b')).toBeNull();
    expect(pathUnderPrefix('a/b', 'a/b')).toBe('b');
    expect(pathUnderPrefix('x', '')).toBe('x');
  });
});
