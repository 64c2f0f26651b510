import { cancelTasks } from '@synkti/aws/tasks/end';
import { queueReader } from '@synkti/aws/tasks/reader';
import type { TaskView } from '@synkti/aws/tasks/view';
import { ENDED, leaseKey, OPEN } from '@synkti/core/tasks/queue/keys';
import { parseLease, parseRecordLine } from '@synkti/core/tasks/queue/parse';
import { wallMs } from '@synkti/core/time';
import * as fc from 'fast-check';
import { describe, expect, it, vi } from 'vitest';
import { findUnneededCheckpoints } from '../../src/tasks/download/clean.ts';
import { nextRun } from '../../src/tasks/repeat/retry.ts';
import { attemptOf, checkpointOf, FakeQueue, leaseOf, NOW_MS, specOf } from './fake-queue.ts';

async function viewOf(queue: FakeQueue, key: string): Promise<TaskView> {
  const found = (await queueReader(queue, 60_000).read()).tasks.find((task) => task.key === key);
  if (found === undefined) throw new Error(`no ${key}`);
  return found;
}

const cancelTask = async (queue: FakeQueue, view: TaskView, nowMs: number) =>
  (await cancelTasks(queue, [view], nowMs, undefined, false)).at(0) ?? { type: 'gone' };

describe('cancelTasks', () => {
  it('writes one journal for many tasks, whose leases later commands do not read', async () => {
    const queue = new FakeQueue();
    const ids = Array.from({ length: 300 }, (_, i) => `t${i}`);
    for (const id of ids) queue.submit(specOf(id));
    const views = (await queueReader(queue, 60_000).read()).tasks;
    const progress: number[] = [];
    const ends = await cancelTasks(queue, views, NOW_MS, (done) => progress.push(done));
    expect(ends.filter(({ type }) => type === 'canceled')).toHaveLength(300);
    expect(progress.at(-1)).toBe(300);
    expect(queue.keys(ENDED)).toHaveLength(1);
    const get = vi.spyOn(queue, 'get');
    const { tasks } = await queueReader(queue, 60_000).read();
    expect(tasks.filter(({ state }) => state === 'canceled')).toHaveLength(300);
    expect(get).toHaveBeenCalledTimes(1);
  });

  it.each(['waiting', 'free', 'held'] as const)(
    'archives a task that was %s, if its files are discarded',
    async (was) => {
      const queue = new FakeQueue();
      const spec = specOf('a');
      queue.submit(spec);
      const checkpoint = checkpointOf(spec);
      if (was !== 'waiting') queue.hold(leaseOf(spec, was, { fencingToken: 7, attempts: [attemptOf(7)], checkpoint }));
      const end = await cancelTask(queue, await viewOf(queue, 'a.1'), NOW_MS);
      expect(end).toEqual({ type: 'canceled', wasRunning: was === 'held' });
      expect(queue.keys(OPEN)).toEqual([]);
      const [journal = ''] = queue.keys(ENDED);
      const record = parseRecordLine(queue.objects.get(journal)?.body.trim() ?? '');
      expect(record.ok && record.value.spec).toEqual(spec);
      const fencingToken = was === 'waiting' ? 1 : 8;
      expect(record.ok && record.value.lease).toMatchObject({ state: 'canceled', fencingToken, holder: null });
      if (was !== 'waiting') {
        expect(record.ok && record.value.lease).toMatchObject({
          checkpoint,
          attempts: [{ end: 'canceled', endedMs: NOW_MS }],
        });
      }
      // The lease outlives the open object for nodes that listed it recently.
      const lease = parseLease(queue.objects.get(leaseKey(spec))?.body ?? '');
      expect(lease.ok && lease.value.state).toBe('canceled');
      expect((await viewOf(queue, 'a.1')).state).toBe('canceled');
      expect(await cancelTask(queue, await viewOf(queue, 'a.1'), NOW_MS)).toEqual({ type: 'ended', state: 'canceled' });
    },
  );

  it.each([
    [{}, true],
    [{ SNAKEMAKE_ON_SYNKTI: '1' }, undefined],
  ])('asks the node of a running task with the variables %j to keep its files: %s', async (environment, keepsFiles) => {
    const queue = new FakeQueue();
    const spec = specOf('a', { environment });
    queue.submit(spec);
    queue.hold(leaseOf(spec, 'held'));
    const ends = await cancelTasks(queue, [await viewOf(queue, 'a.1')], NOW_MS);
    expect(ends).toEqual([{ type: 'canceled', wasRunning: true, keepsFiles }]);
    expect(queue.keys(OPEN)).toHaveLength(keepsFiles ? 1 : 0);
  });

  it('agrees with the holder on one final state for any order of writes', async () => {
    await fc.assert(
      fc.asyncProperty(fc.integer({ min: 0, max: 12 }), fc.integer({ min: 0, max: 5 }), async (moment, renewals) => {
        const queue = new FakeQueue();
        const spec = specOf('a');
        queue.submit(spec);
        let held = leaseOf(spec, 'held', { fencingToken: 3 });
        queue.hold(held);
        const view = await viewOf(queue, 'a.1');
        let holderDone = false;
        let left = renewals;
        let etag = queue.objects.get(leaseKey(spec))?.etag;
        // The holder writes with its own ETag. It renews several times, then completes.
        const holder = (): void => {
          if (etag === undefined || queue.objects.get(leaseKey(spec))?.etag !== etag) return;
          held = left-- > 0 ? { ...held, nonce: `r-${left}` } : leaseOf(spec, 'done', { fencingToken: 3 });
          queue.hold(held);
          etag = held.state === 'held' ? queue.objects.get(leaseKey(spec))?.etag : undefined;
          holderDone = held.state === 'done';
        };
        let calls = 0;
        queue.before = () => {
          if (calls++ >= moment) holder();
        };
        const end = await cancelTask(queue, view, NOW_MS);
        queue.before = () => {};
        holder();
        expect(end.type).toBe(holderDone ? 'ended' : 'canceled');
        const lease = parseLease(queue.objects.get(leaseKey(spec))?.body ?? '');
        expect(lease.ok && lease.value.state).toBe(holderDone ? 'done' : 'canceled');
        expect(queue.keys(ENDED)).toHaveLength(holderDone ? 0 : 1);
      }),
      { numRuns: 200 },
    );
  });

  it('reports a task that has left the queue as gone', async () => {
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    const view = await viewOf(queue, 'a.1');
    for (const key of queue.keys()) queue.delete(key);
    expect(await cancelTask(queue, view, NOW_MS)).toEqual({ type: 'gone' });
    expect(queue.keys()).toEqual([]);
  });
});

describe('nextRun', () => {
  const ended = async (state: 'done' | 'failed' | 'canceled', withManifest = true) => {
    const queue = new FakeQueue();
    const spec = specOf('a', { deadline: { atMs: wallMs(NOW_MS + 1_000), policy: 'adaptive' }, expectedMs: 1_000 });
    const checkpoint = checkpointOf(spec);
    for (const _ of queue.archive(spec, leaseOf(spec, state, { checkpoint })));
    if (withManifest) queue.put(checkpoint.manifest, '{}');
    return { queue, spec, checkpoint, view: await viewOf(queue, 'a.1') };
  };
  const now = { nowMs: NOW_MS + 5_000 };

  it('continues from the last checkpoint, with as much time as before', async () => {
    const { queue, spec, checkpoint, view } = await ended('failed');
    const next = await nextRun(queue, view, { fromStart: false, ...now });
    const atMs = NOW_MS + 5_000 + (NOW_MS + 1_000 - spec.submittedMs);
    const deadline = { atMs, policy: 'adaptive' };
    expect(next).toEqual({ ...spec, run: 2, submittedMs: NOW_MS + 5_000, deadline, resume: checkpoint });
  });

  it('starts without a checkpoint when requested', async () => {
    const { queue, view } = await ended('failed');
    expect((await nextRun(queue, view, { fromStart: true, ...now })).resume).toBe(null);
  });

  it('explains why the task cannot run again', async () => {
    const failed = await ended('failed', false);
    await expect(nextRun(failed.queue, failed.view, { fromStart: false, ...now })).rejects.toThrow(
      'The last checkpoint of task "a" no longer exists. To run the task from the start, add --from-start.',
    );
    const done = await ended('done');
    await expect(nextRun(done.queue, done.view, { fromStart: false, ...now })).rejects.toThrow(
      'is already done. To run it',
    );
    const queue = new FakeQueue();
    queue.submit(specOf('b'));
    await expect(nextRun(queue, await viewOf(queue, 'b.1'), { fromStart: true, ...now })).rejects.toThrow(
      'is waiting.',
    );
  });
});

it('deletes the checkpoints of tasks that ended long ago, but none of an ID that is open again', async () => {
  const queue = new FakeQueue();
  const hour = 3_600_000;
  queue.nowMs = NOW_MS - 5 * hour;
  const runs = ['old', 'resumed', 'running', 'unknown', 'fresh'].map((id) => specOf(id));
  for (const spec of runs) queue.put(checkpointOf(spec).manifest, '{}');
  const attempts = [attemptOf(1, { endedMs: wallMs(NOW_MS - 5 * hour), end: 'failed' })];
  for (const spec of runs.filter(({ id }) => id === 'old' || id === 'resumed')) {
    for (const _ of queue.archive(spec, leaseOf(spec, 'failed', { attempts })));
  }
  const fresh = specOf('fresh');
  for (const _ of queue.archive(fresh, leaseOf(fresh, 'failed')));
  queue.submit(specOf('resumed', { run: 2, resume: checkpointOf(specOf('resumed')) }));
  queue.submit(specOf('running'));
  const { tasks } = await queueReader(queue, 60_000).read();
  expect(await findUnneededCheckpoints(queue, tasks, NOW_MS - hour)).toEqual({
    ids: ['old', 'unknown'],
    keys: ['old', 'unknown'].map((id) => checkpointOf(specOf(id)).manifest),
    bytes: 4,
  });
  expect(await findUnneededCheckpoints(queue, tasks, NOW_MS - 6 * hour)).toEqual({ ids: [], keys: [], bytes: 0 });
});
