import { describe, expect, it } from 'vitest';
import type { TaskSpec } from '../../../../tasks/queue/task.ts';
import { INDEX_OUTAGE_REASONS } from '../../../../tasks/worker/drain/prepare-receiver.ts';
import type { PeerMessage, PeerView } from '../../../../tasks/worker/port.ts';
import { cachedDataDigest } from '../../../../tasks/worker/queue/cached-data.ts';
import { task } from '../bench.ts';
import { Scene } from '../scene.ts';

const DATA = ['s3://data/set/'];
const peer = (id: string, more: Partial<PeerView>): PeerView => ({
  id,
  address: { host: id, port: 1 },
  leaving: false,
  freeMemoryMiB: 4_000,
  freeGpuMemoryMiB: 0,
  cachedData: [],
  ...more,
});

describe('the old node', () => {
  function oldNode(change: Partial<TaskSpec> = { data: DATA }) {
    const scene = new Scene({ memoryMiB: 100, gpuMemoryMiB: 0, ...change });
    const other = peer('i-other', { cachedData: DATA.map(cachedDataDigest) });
    scene.send({ type: 'peers', peers: [other, peer('i-new', { isSuccessor: true })] });
    const asked = (type: PeerMessage['type']) => scene.effects('ask').filter(({ note }) => note.type === type);
    return {
      scene,
      asked,
      /** Responds to the last request, and returns the number of tasks for which a planned drain then waits. */
      respond(note: PeerMessage | null): number | undefined {
        scene.send({ type: 'answered', id: asked('prepare').at(-1)?.id ?? 0, note });
        scene.pass(2_000);
        return scene.effects('publish').at(-1)?.unpreparedTasks;
      },
    };
  }

  it('waits until its successor has prepared, and then offers the task to that node', () => {
    const { scene, asked, respond } = oldNode();
    expect(respond({ type: 'preparing', task: 'a.1' })).toBe(1);
    expect(respond({ type: 'prepared', task: 'a.1' })).toBe(0);
    scene.leave(null);
    expect(asked('offer').map(({ to }) => to.host)).toEqual(['i-new']);
  });

  it('stops waiting after a refusal, or after three requests without a response', () => {
    expect(oldNode().respond({ type: 'refuse', task: 'a.1', reason: 'no room' })).toBe(0);
    const { respond } = oldNode();
    expect([null, null, null].map(respond)).toEqual([1, 1, 0]);
  });

  it('reports an index that is down, until the successor says otherwise or falls silent', () => {
    const { scene, respond } = oldNode();
    const outageAfter = (note: PeerMessage | null) => [respond(note), scene.effects('publish').at(-1)?.indexOutage][1];
    const down = { type: 'refuse', task: 'a.1', reason: INDEX_OUTAGE_REASONS.idle } as const;
    expect([down, null, null, null].map(outageAfter)).toEqual(['idle', 'idle', 'idle', undefined]);
    scene.pass(60_000);
    expect([down, { ...down, reason: INDEX_OUTAGE_REASONS.busy }].map(outageAfter)).toEqual(['idle', 'busy']);
    scene.pass(60_000);
    expect(outageAfter({ type: 'prepared', task: 'a.1' })).toBeUndefined();
  });

  it.each<[string, Partial<TaskSpec>]>([
    ['no inputs', {}],
    ['no checkpoint', { data: DATA, checkpoint: null }],
    ["only a setup of the user's own", { workdir: { sha256: 'a'.repeat(64), bytes: 1, setup: 'make' } }],
  ])('neither asks nor waits for a task with %s', (_, change) => {
    const { scene, asked, respond } = oldNode(change);
    expect([scene.effects('run-task').length, respond(null), asked('prepare')]).toEqual([1, 0, []]);
  });
});

describe('the successor', () => {
  function successor() {
    const scene = new Scene({ memoryMiB: 100 });
    return {
      scene,
      ask(id: string, memoryMiB = 100): PeerMessage | undefined {
        const spec = task(id, { data: DATA, memoryMiB, gpuMemoryMiB: 0 });
        scene.send({ type: 'asked', connection: 1, from: 'i-old', note: { type: 'prepare', spec } });
        return scene.effects('answer').at(-1)?.note;
      },
      finish(problem: string | null, isIndexDown = false): void {
        scene.send({
          type: 'inputs-prepared',
          id: scene.effects('prepare-inputs').at(-1)?.id ?? 0,
          problem,
          isIndexDown,
        });
      },
      begun: () => scene.effects('prepare-inputs').map(({ spec }) => spec.id),
    };
  }

  it('prepares one task at a time, and advertises the inputs', () => {
    const { scene, ask, finish, begun } = successor();
    expect([ask('b')?.type, ask('c')?.type, begun()]).toEqual(['preparing', 'preparing', ['b']]);
    finish(null);
    expect([ask('b')?.type, ask('c')?.type, begun()]).toEqual(['prepared', 'preparing', ['b', 'c']]);
    scene.pass(1_000);
    expect(scene.effects('publish').at(-1)?.cachedData).toEqual(DATA.map(cachedDataDigest));
  });

  it('tries again a minute after the index was down', () => {
    const { scene, ask, finish, begun } = successor();
    ask('b');
    finish('down', true);
    expect([ask('b'), begun()]).toMatchObject([{ reason: INDEX_OUTAGE_REASONS.busy }, ['b']]);
    scene.pass(60_000);
    expect([ask('b'), begun()]).toMatchObject([{ reason: INDEX_OUTAGE_REASONS.busy }, ['b', 'b']]);
    finish(null);
    expect(ask('b')?.type).toBe('prepared');
  });

  it('does not repeat a preparation that has failed, and stays healthy', () => {
    const { scene, ask, finish, begun } = successor();
    for (const id of ['b', 'c', 'd']) {
      ask(id);
      finish('the download failed');
      expect(ask(id)).toMatchObject({ type: 'refuse', reason: 'the preparation failed' });
    }
    expect([begun(), scene.effects('health')]).toEqual([['b', 'c', 'd'], []]);
  });

  it('refuses a task for which it has no room', () => {
    const { ask, begun } = successor();
    expect([ask('b', 3_950), begun()]).toEqual([expect.objectContaining({ reason: 'no room' }), []]);
  });

  it('keeps the inputs until the old node has not asked for three minutes', () => {
    const { scene, ask, finish } = successor();
    ask('b');
    finish(null);
    scene.pass(170_000);
    ask('b');
    scene.pass(170_000);
    expect(scene.effects('release-inputs')).toEqual([]);
    scene.pass(10_000);
    expect(scene.effects('release-inputs')).toHaveLength(1);
  });

  it('releases the inputs once the task has started there', () => {
    const { scene, ask, finish } = successor();
    ask('b');
    finish(null);
    scene.submit(task('b', { data: DATA, memoryMiB: 100, gpuMemoryMiB: 0 }));
    scene.pass(70_000);
    expect([scene.effects('run-task').length, scene.effects('release-inputs').length]).toEqual([2, 1]);
  });
});
