/** Finds tasks by their IDs while nodes, which know nothing of the index, keep writing journals. */
import { readFileSync } from 'node:fs';
import { pickKnown } from '@synkti/aws/tasks/ids';
import { updateIndex } from '@synkti/aws/tasks/index-update';
import { queueReader } from '@synkti/aws/tasks/reader';
import { chance, randomInt, seededRng } from '@synkti/core/rng';
import { ARRAY_INDEX_VARIABLE, arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { ENDED, failedKey, INDEX, journalKey } from '@synkti/core/tasks/queue/keys';
import { HEAD_KEY, shardKey, shardOf } from '@synkti/core/tasks/queue/store/journal-index';
import type { Lease, TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { HOUR_MS, MINUTE_MS } from '@synkti/core/units';
import { runs } from '@synkti/testing/campaign';
import { RELEASES } from '@synkti/testing/releases';
import { describe, expect, it } from 'vitest';
import { findTasks } from '../../src/tasks/named-tasks.ts';
import { FakeQueue, leaseOf, sdkError, specOf } from './fake-queue.ts';

const TEMPLATE = specOf('template');
const task = (id: string, run = 1): TaskSpec => ({ ...TEMPLATE, id, run });
const member = (array: string, index: number, run = 1): TaskSpec => ({
  ...task(`${array}-${index}`, run),
  environment: { [ARRAY_INDEX_VARIABLE]: String(index) },
});
const end = (queue: FakeQueue, spec: TaskSpec, state: Lease['state'] = 'done'): void => {
  for (const _ of queue.archive(spec, leaseOf(spec, state)));
};
const readerOf = (queue: FakeQueue, repairsIndex = false) => queueReader(queue, MINUTE_MS, { repairsIndex });
const find = (queue: FakeQueue, ...names: string[]) =>
  findTasks({ cluster: 'c', reader: readerOf(queue) }, names, { ignoreUnknown: true });
const states = async (queue: FakeQueue, ...names: string[]): Promise<string[]> =>
  (await find(queue, ...names)).tasks.map(({ key, state }) => `${key} ${state}`);

function reconcile(queue: FakeQueue, afterMs = MINUTE_MS): Promise<number> {
  queue.nowMs += afterMs;
  return updateIndex(queue);
}

async function requestsOf(queue: FakeQueue, work: () => Promise<unknown>): Promise<string[]> {
  queue.calls.length = 0;
  await work();
  return [...queue.calls];
}

describe('a task is found by its ID', () => {
  it('before and after the index has it, with all its runs', async () => {
    const queue = new FakeQueue();
    end(queue, task('a'), 'failed');
    await reconcile(queue);
    end(queue, task('a', 2));
    for (let n = 0; n < 2; n++) {
      expect(await states(queue, 'a', 'a.1', 'a.3', 'b')).toEqual(['a.2 done', 'a.1 failed']);
      await reconcile(queue);
    }
    expect((await requestsOf(queue, () => find(queue, 'b'))).join()).not.toContain(`get ${ENDED}`);
  });

  it('as an array or one of its tasks, but not as a task that only looks like one', async () => {
    const queue = new FakeQueue();
    end(queue, member('sweep-2', 0));
    end(queue, member('sweep-2', 1), 'failed');
    end(queue, task('sweep-2-7'));
    await reconcile(queue);
    queue.submit(member('sweep-2', 1, 2));
    for (const [key, part] of arrayParts(task('sweep-2'), [2])) queue.put(key, JSON.stringify(part));
    expect(await states(queue, 'sweep-2')).toEqual(['sweep-2-0.1 done', 'sweep-2-1.2 waiting', 'sweep-2-2.1 waiting']);
    expect(await states(queue, 'sweep-2-2', 'sweep-2-0', 'sweep-2-7', 'sweep')).toEqual([
      'sweep-2-2.1 waiting',
      'sweep-2-0.1 done',
      'sweep-2-7.1 done',
    ]);
  });

  it.each(RELEASES)('in the journals of release $version', async ({ version }) => {
    const queue = new FakeQueue();
    const stored = readFileSync(new URL(`../../../../test/formats/stored-${version}.txt`, import.meta.url), 'utf8');
    for (const [key = '', line] of stored.split('\n').map((one) => one.split('\t'))) {
      if (key.startsWith(ENDED)) queue.put(key, `${queue.objects.get(key)?.body ?? ''}${line}\n`);
    }
    const { tasks } = await readerOf(queue).read();
    expect(await reconcile(queue)).toBeGreaterThan(0);
    expect((await find(queue, ...tasks.map(({ id }) => id))).tasks).toEqual(tasks);
  });

  it('with its spec as soon as it has failed, so that it can be retried', async () => {
    const queue = new FakeQueue();
    const record = { spec: task('a'), lease: leaseOf(task('a'), 'failed') };
    queue.submit(record.spec);
    queue.hold(record.lease);
    queue.put(failedKey(record.spec), JSON.stringify(record));
    expect((await find(queue, 'a')).tasks).toMatchObject([record]);
  });

  it('and the lease of another archived task is not taken for that of a withdrawn one', async () => {
    const queue = new FakeQueue();
    end(queue, task('job-5'));
    for (const id of ['job-5', 'job']) queue.hold(leaseOf(task(id), 'canceled'));
    await reconcile(queue);
    expect([...(await readerOf(queue).read(['job'])).leftovers]).toEqual([['job', 1]]);
  });

  it('or an ID that has ended lately is suggested', async () => {
    const queue = new FakeQueue();
    end(queue, task('training'));
    await reconcile(queue);
    await expect(findTasks({ cluster: 'c', reader: readerOf(queue) }, ['trainig'])).rejects.toThrow('"training"');
  });
});

it('the outcome of an array of 1,000 tasks needs seven requests', async () => {
  const queue = new FakeQueue();
  for (let index = 0; index < 1_000; index++) end(queue, member('sweep', index), index === 7 ? 'failed' : 'done');
  await reconcile(queue);
  queue.calls.length = 0;
  const outcomes = (await readerOf(queue).outcomes(['sweep'])).get('sweep') ?? [];
  expect(queue.calls).toHaveLength(7);
  expect(outcomes).toHaveLength(1_000);
  expect(outcomes.filter(({ state }) => state !== 'done')).toEqual([
    { id: 'sweep-7', run: 1, array: 'sweep', state: 'failed' },
  ]);
});

it('reads no object that may be missing, because S3 denies that to a role with only grantSubmit', async () => {
  const queue = new FakeQueue();
  queue.submit(task('a'));
  queue.hold(leaseOf(task('a'), 'failed'));
  const reads = (await requestsOf(queue, () => find(queue, 'a', 'b'))).filter((call) => call.startsWith('get '));
  expect(reads).toEqual(['get tasks/lease/a.1']);
});

describe('the index', () => {
  it('keeps the shard of each ID, because that is stored', () => {
    expect(['a', 'train', 'sweep'].map((id) => shardOf({ id, array: null }))).toMatchInlineSnapshot(`
      [
        12,
        21,
        4,
      ]
    `);
  });

  it('costs an idle cluster two requests for each run of the reconciler', async () => {
    const queue = new FakeQueue();
    expect(await requestsOf(queue, () => reconcile(queue))).toHaveLength(2);
    end(queue, task('a'));
    await reconcile(queue, 20 * MINUTE_MS);
    expect(await requestsOf(queue, () => reconcile(queue))).toHaveLength(2);
  });

  it('forgets expired journals, and adds one that arrived long after the time in its key', async () => {
    const queue = new FakeQueue();
    end(queue, task('old'));
    await reconcile(queue);
    await queue.remove(queue.keys(ENDED));
    expect(await states(queue, 'old')).toEqual([]);
    const record = { spec: task('late'), lease: leaseOf(task('late'), 'done') };
    queue.put(journalKey(wallMs(queue.nowMs - HOUR_MS), 'cli', 1), JSON.stringify(record));
    await reconcile(queue, HOUR_MS);
    expect(await states(queue, 'late')).toEqual(['late.1 done']);
    expect((await readerOf(queue).outcomes(['old'])).get('old')).toEqual([]);
  });

  const SHARD = shardKey(shardOf({ id: 'a', array: null }));
  it.each([
    [SHARD, '{"format":1}'],
    [SHARD, null],
    [HEAD_KEY, '['],
    [HEAD_KEY, null],
  ])('loses no task if %s becomes %s, and is rebuilt', async (key, body) => {
    const queue = new FakeQueue();
    for (const id of ['a', 'b']) end(queue, task(id));
    await reconcile(queue, 20 * MINUTE_MS);
    if (body === null) queue.delete(key);
    else queue.put(key, body);
    expect(await states(queue, 'a')).toEqual(['a.1 done']);
    end(queue, task('a', 2));
    await reconcile(queue);
    expect(await states(queue, 'a.1', 'a.2')).toEqual(['a.1 done', 'a.2 done']);
    const requests = await requestsOf(queue, () => find(queue, 'b'));
    expect(requests.filter((call) => call.startsWith(`get ${ENDED}`))).toHaveLength(1);
  });

  it('grows over several runs if the time is short', async () => {
    const queue = new FakeQueue();
    for (let n = 0; n < 450; n++, queue.nowMs += 1_000) end(queue, task(`job-${n}`));
    queue.nowMs += MINUTE_MS;
    const added: number[] = [];
    for (let run = 0; run < 4; run++) {
      let batches = 0;
      added.push(await updateIndex(queue, { hasTime: () => batches++ < 1 }));
      expect(await states(queue, 'job-0', 'job-200', 'job-449')).toHaveLength(3);
    }
    expect(added).toEqual([200, 200, 50, 0]);
  });

  it.each([true, false])('is repaired by a client that finds it far behind (permitted: %s)', async (mayWrite) => {
    const queue = new FakeQueue();
    for (let n = 0; n < 250; n++) end(queue, task(`job-${n}`));
    queue.nowMs += MINUTE_MS;
    queue.before = (op) => {
      if (op === 'create' && !mayWrite) throw sdkError('AccessDenied', 403);
    };
    expect((await readerOf(queue, true).read(['job-3'])).tasks).toMatchObject([{ id: 'job-3' }]);
    expect(queue.keys(INDEX).includes(HEAD_KEY)).toBe(mayWrite);
    expect((await requestsOf(queue, () => find(queue, 'job-3'))).length < 10).toBe(mayWrite);
  });
});

it('agrees with all journals while tasks end, writers race and fail, and the reconciler pauses', async () => {
  for (let seed = 0; seed < runs(5, 60); seed++) {
    const rng = seededRng(`lookup ${seed}`);
    const queue = new FakeQueue();
    const reader = readerOf(queue);
    const names = ['x', 'y', 'x-1', 'y-2', 'job', 'job-1', 'job-2', 'job-3'];
    const lastRuns = new Map<string, number>();
    const endOne = (): void => {
      const index = randomInt(rng, 4);
      const spec = chance(rng, 0.5) ? member(chance(rng, 0.5) ? 'x' : 'y', index) : task(`job-${index}`);
      const run = (lastRuns.get(spec.id) ?? 0) + 1;
      lastRuns.set(spec.id, run);
      end(queue, { ...spec, run }, chance(rng, 0.5) ? 'done' : 'failed');
      queue.nowMs += randomInt(rng, chance(rng, 0.1) ? HOUR_MS : 20_000);
    };
    for (let round = 0; round < 15; round++) {
      const before = (await readerOf(queue).read()).tasks.map(({ key }) => key);
      queue.before = (op) => {
        if (chance(rng, 0.1)) endOne();
        if ((op === 'create' || op === 'replace') && chance(rng, 0.1)) throw sdkError('InternalError', 500);
      };
      const writers = Array.from({ length: randomInt(rng, 4) }, () => updateIndex(queue).catch(() => 0));
      const [during] = await Promise.all([reader.read(['x', 'y', 'job-0', ...names]), ...writers]);
      expect(during.tasks.map(({ key }) => key)).toEqual(expect.arrayContaining(before));
      queue.before = () => {};
      const { tasks } = await readerOf(queue).read();
      for (const name of names) {
        const expected = pickKnown([name], tasks).tasks;
        expect(pickKnown([name], (await reader.read([name])).tasks).tasks, `seed ${seed}`).toEqual(expected);
        expect(expected).toMatchObject((await reader.outcomes([name])).get(name) ?? [null]);
      }
    }
    expect(queue.keys(INDEX)).toContain(HEAD_KEY);
  }
});
