import { cancelTasks } from '@synkti/aws/tasks/end';
import { missingMembers, pick } from '@synkti/aws/tasks/ids';
import { queueReader } from '@synkti/aws/tasks/reader';
import { listText } from '@synkti/cli/test/internals';
import { ENDED, OPEN } from '@synkti/core/tasks/queue/keys';
import { describe, expect, it } from 'vitest';
import { nextRun } from '../../src/tasks/repeat/retry.ts';
import { putTasks } from '../../src/tasks/submit/put.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { FakeQueue, NOW_MS, specOf } from './fake-queue.ts';

const colors = { bold: (text: string) => text, red: (text: string) => text, green: (text: string) => text } as never;
const range = (count: number) => Array.from({ length: count }, (_, index) => index);
const put = (queue: FakeQueue, id: string, indexes: readonly number[], signal = new AbortController().signal) =>
  putTasks(queue, [specOf(id)], { signal, checkIds: true, now: () => NOW_MS, arrays: new Map([[id, indexes]]) });
const read = (queue: FakeQueue) => queueReader(queue, 60_000).read();

describe('a task array', () => {
  it('of 10,000 tasks needs at most 100 requests, and is one line', async () => {
    const queue = new FakeQueue();
    expect(await put(queue, 'train', range(10_000))).toEqual({ type: 'put' });
    expect(queue.calls.length).toBeLessThan(100);
    queue.calls.length = 0;
    const snapshot = await read(queue);
    expect(queue.calls.length).toBeLessThan(100);
    expect(snapshot.tasks).toHaveLength(10_000);
    const text = listText('web', snapshot, snapshot.tasks, false, colors);
    expect(text).toContain('10000 tasks: 10000 waiting');
    expect(text).toMatch(/train \(10000 tasks\) +waiting +0%/);
    expect(text.trim().split('\n')).toHaveLength(4);
  });

  it('can be canceled as a whole, and its failed tasks run again alone', async () => {
    const queue = new FakeQueue();
    await put(queue, 'train', range(700));
    const { tasks } = await read(queue);
    const ends = await cancelTasks(queue, pick(['train'], tasks, 'web'), NOW_MS);
    expect(ends.every(({ type }) => type === 'canceled')).toBe(true);
    expect(queue.keys(OPEN)).toEqual([]);
    expect(queue.keys(ENDED)).toHaveLength(2);
    const after = await read(queue);
    expect(after.tasks.filter(({ state, array }) => state === 'canceled' && array === 'train')).toHaveLength(700);
    const [one] = pick(['train-17'], after.tasks, 'web');
    if (one === undefined) throw new Error('There is no task train-17.');
    const again = await nextRun(queue, one, { fromStart: true, nowMs: NOW_MS });
    expect(again).toMatchObject({ id: 'train-17', run: 2, environment: { SYNKTI_ARRAY_INDEX: '17' } });
    expect(again).not.toHaveProperty('array');
    const retried = { ...one, run: 2, key: 'train-17.2', state: 'waiting', array: null } as const;
    const newest = pick(['train'], [...after.tasks, retried], 'web');
    expect(newest).toHaveLength(700);
    expect(newest).toContain(retried);
  });

  it('is completed by the same submission if the first one stopped halfway', async () => {
    const queue = new FakeQueue();
    await put(queue, 'train', range(500));
    const { tasks } = await read(queue);
    const missing = missingMembers(new Map([['train', range(1_200)]]), tasks, 'web').get('train') ?? [];
    expect([missing.length, missing[0]]).toEqual([700, 500]);
    expect(() => missingMembers(new Map([['train', range(500)]]), tasks, 'web')).toThrow(/All tasks .* exist/);
  });

  it.each([
    [{ array: '9-3' }, /"array" .*range/],
    [{ array: '0-100000' }, /"array" .*range/],
    [{ count: 0 }, /count/],
    [{ count: 3, array: '0-2' }, /Use one/],
    [{ id: 'a'.repeat(60), count: 3 }, /57 characters/],
  ])('is rejected: %j', (fields, problem) => {
    expect(() => submissionOf([{ command: ['true'], ...fields }])).toThrow(problem);
  });
});
