import { freshRuns, pick, refuseUsed } from '@synkti/aws/tasks/ids';
import { queueReader } from '@synkti/aws/tasks/reader';
import { arrayParts } from '@synkti/core/tasks/queue/arrays/arrays';
import { OPEN, openKey, RESERVATIONS } from '@synkti/core/tasks/queue/keys';
import { writeReservation } from '@synkti/core/tasks/queue/store/reservation';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import * as fc from 'fast-check';
import { describe, expect, it } from 'vitest';
import { putTasks } from '../../src/tasks/submit/put.ts';
import { FakeQueue, leaseOf, NOW_MS, sdkError, specOf } from './fake-queue.ts';

const tasksOf = (count: number): TaskSpec[] => Array.from({ length: count }, (_, i) => specOf(`t-${i}`));
const put = (queue: FakeQueue, tasks: readonly TaskSpec[], signal = new AbortController().signal) =>
  putTasks(queue, tasks, { signal, checkIds: true, now: () => NOW_MS });

describe('putTasks', () => {
  it('writes every task with a condition', async () => {
    const queue = new FakeQueue();
    const tasks = tasksOf(40);
    expect(await put(queue, tasks)).toEqual({ type: 'put' });
    expect(queue.keys(OPEN)).toEqual(tasks.map(openKey).sort());
    expect(queue.calls.filter((call) => call.startsWith(`create ${OPEN}`))).toHaveLength(40);
  });

  it('submits all tasks or none when any write fails and nodes claim tasks at the same time', async () => {
    await fc.assert(
      fc.asyncProperty(
        fc.integer({ min: 0, max: 29 }),
        fc.constantFrom(sdkError('AccessDenied', 403), sdkError('InternalError', 500)),
        fc.array(fc.integer({ min: 0, max: 29 }), { maxLength: 5 }),
        async (failing, error, claimed) => {
          const queue = new FakeQueue();
          const tasks = tasksOf(30);
          const doomed = openKey(tasks[failing] ?? specOf('x'));
          queue.before = (op, key) => {
            if (op !== 'create') return;
            if (key === doomed) throw error;
            const task = tasks.find((one) => openKey(one) === key);
            if (task !== undefined && claimed.includes(tasks.indexOf(task))) {
              queueMicrotask(() => queue.objects.has(key) && queue.hold(leaseOf(task, 'held')));
            }
          };
          const end = await put(queue, tasks);
          if (end.type === 'put') throw new Error('It was put.');
          expect(end.why).toBe('failed');
          expect(end.error).toBe(error);
          expect(end.unsure).toEqual([]);
          // Only claimed tasks remain, and the result names them.
          const standing = tasks.filter((task) => queue.keys(OPEN).includes(openKey(task))).map(({ id }) => id);
          expect(standing.sort()).toEqual([...end.standing]);
          for (const id of standing) expect(queue.leaseOf({ id, run: 1 })?.state).toBe('held');
        },
      ),
      { numRuns: 100 },
    );
  });

  it('writes no single task if an array has taken its ID since the check', async () => {
    const queue = new FakeQueue();
    for (const [key, part] of arrayParts(specOf('a'), [0, 1])) queue.put(key, JSON.stringify(part));
    expect(await put(queue, [specOf('a')])).toMatchObject({ why: 'overtaken', duplicates: ['a'] });
  });

  it('withdraws its tasks when it is stopped', async () => {
    const queue = new FakeQueue();
    const stop = new AbortController();
    let puts = 0;
    queue.before = (op) => {
      if (op === 'create' && ++puts === 20) stop.abort();
    };
    const end = await put(queue, tasksOf(100), stop.signal);
    expect(end).toMatchObject({ type: 'not-put', why: 'stopped', standing: [], unsure: [] });
    expect(queue.keys(OPEN)).toEqual([]);
  });

  it('also withdraws a task whose write had no response', async () => {
    const queue = new FakeQueue();
    const [task] = tasksOf(1);
    if (task === undefined) throw new Error('no task');
    const lost = sdkError('TimeoutError', 500);
    queue.before = (op, key) => {
      if (op !== 'create' || key !== openKey(task)) return;
      queue.submit(task);
      throw lost;
    };
    expect(await put(queue, [task])).toMatchObject({ type: 'not-put', withdrawn: 1 });
    expect(queue.keys(OPEN)).toEqual([]);
  });

  it('names the tasks that it could not withdraw', async () => {
    const queue = new FakeQueue();
    let broken = false;
    queue.before = (_, key) => {
      if (key === openKey(specOf('t-3'))) broken = true;
      if (broken) throw sdkError('InternalError', 500);
    };
    const end = await put(queue, tasksOf(4));
    expect(end).toMatchObject({ type: 'not-put', unsure: ['t-0', 't-1', 't-2', 't-3'], withdrawn: 0 });
  });

  it('writes no task with a role that may not write reservations', async () => {
    const queue = new FakeQueue();
    queue.before = (_, key) => {
      if (key.startsWith(RESERVATIONS)) throw sdkError('AccessDenied', 403);
    };
    expect(await put(queue, tasksOf(1))).toMatchObject({ why: 'failed', error: { name: 'AccessDenied' } });
    expect(queue.keys(OPEN)).toEqual([]);
  });

  it('does not wait for the reservation of other IDs, and deletes it once it is old', async () => {
    const queue = new FakeQueue();
    queue.put(`${RESERVATIONS}0`, writeReservation({ ids: ['t-1'], renewals: 0 }));
    expect(await put(queue, [specOf('t-2')])).toEqual({ type: 'put' });
    expect(queue.keys(RESERVATIONS)).toHaveLength(1);
    queue.nowMs += 7_200_000;
    await put(queue, [specOf('t-3')]);
    expect(queue.keys(RESERVATIONS)).toEqual([]);
  });

  it('can be stopped while it waits for a reservation', async () => {
    const queue = new FakeQueue();
    queue.put(`${RESERVATIONS}z`, writeReservation({ ids: ['t'], renewals: 0 }));
    expect(await put(queue, tasksOf(1), AbortSignal.timeout(10))).toMatchObject({ why: 'stopped' });
    expect(queue.keys()).toEqual([`${RESERVATIONS}z`]);
  });
});

it('submits a withdrawn task again as the next run, because the lease of the first run is canceled', async () => {
  const queue = new FakeQueue();
  queue.before = (op, key) => {
    if (op === 'create' && key === openKey(specOf('t-1'))) throw sdkError('AccessDenied', 403);
  };
  await put(queue, tasksOf(2));
  queue.before = () => {};
  const { tasks, leftovers } = await queueReader(queue, 60_000).read();
  expect(tasks).toEqual([]);
  refuseUsed(tasksOf(2), tasks, 'training');
  expect(freshRuns(tasksOf(2), leftovers).map(({ run }) => run)).toEqual([2, 1]);
});

describe('ids', () => {
  it('rejects used IDs and explains what to do', async () => {
    const queue = new FakeQueue();
    queue.submit(specOf('a'));
    for (const _ of queue.archive(specOf('b'), leaseOf(specOf('b'), 'done')));
    const { tasks } = await queueReader(queue, 60_000).read();
    expect(() => refuseUsed([specOf('a')], tasks, 'training')).toThrow('Task "a" is already waiting. Use another ID');
    expect(() => refuseUsed([specOf('b'), specOf('a')], tasks, 'training')).toThrow(
      'Task "b" (and 1 more with IDs in use) already ended (done). Use another ID, or run the task again with:\n  synkti tasks retry b',
    );
    expect(() => refuseUsed([specOf('b')], tasks, 'training')).toThrow('synkti tasks retry b --from-start');
    expect(() => refuseUsed([specOf('c')], tasks, 'training')).not.toThrow();
  });

  it('suggests similar IDs for unknown ones, and accepts the number of a run', async () => {
    const queue = new FakeQueue();
    for (const run of [1, 2]) queue.submit(specOf('train', { run }));
    const { tasks } = await queueReader(queue, 60_000).read();
    expect(() => pick(['tran'], tasks, 'c')).toThrow('Cluster "c" has no task "tran". Did you mean "train"?');
    expect(pick(['train'], tasks, 'c').map(({ key }) => key)).toEqual(['train.2']);
    expect(pick(['train.1', 'train'], tasks, 'c').map(({ key }) => key)).toEqual(['train.1', 'train.2']);
    expect(() => pick(['x'], [], 'c')).toThrow('has no task "x". The cluster has no tasks.');
  });
});
