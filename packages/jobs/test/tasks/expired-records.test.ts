/** The gates and the index, after records have expired and after a writer has stopped halfway. */

import { sweepGates } from '@synkti/aws/tasks/gates';
import { updateIndex } from '@synkti/aws/tasks/index-update';
import { queueReader } from '@synkti/aws/tasks/reader';
import { recordLine } from '@synkti/core/tasks/queue/arrays/arrays';
import { BLOCKED, ENDED, INDEX, journalKey, OPEN } from '@synkti/core/tasks/queue/keys';
import { shardKey, shardOf } from '@synkti/core/tasks/queue/store/journal-index';
import { wallMs } from '@synkti/core/time';
import { HOUR_MS } from '@synkti/core/units';
import { expect, it } from 'vitest';
import { planTasks } from '../../src/tasks/submit/after.ts';
import { putTasks } from '../../src/tasks/submit/put.ts';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { FakeQueue, leaseOf, specOf } from './fake-queue.ts';

let journals = 0;
function record(store: FakeQueue, ids: readonly string[], run: number, state: 'done' | 'failed', atMs = store.nowMs) {
  const lines = ids.map((id) => specOf(id, { run })).map((spec) => recordLine({ spec, lease: leaseOf(spec, state) }));
  store.put(journalKey(wallMs(atMs), 'i-1', ++journals), lines.join('\n'));
}

/** Makes the objects look as if release 0.4.0 had written them. */
function removeField(store: FakeQueue, prefix: string, pattern: RegExp): void {
  for (const key of store.keys(prefix)) store.put(key, store.objects.get(key)?.body.replace(pattern, '') ?? '');
}

it.each(['this release', '0.4.0'])('a new task with an expired ID releases a gate of %s', async (writer) => {
  const store = new FakeQueue();
  const reader = queueReader(store, 60_000);
  const sweep = () => sweepGates(store, reader, { hasTime: () => true, startAt: 0 });
  record(store, ['a'], 1, 'done');
  record(store, ['a'], 2, 'failed');
  const { tasks, arrays } = submissionOf([{ id: 'b', command: ['true'], after: 'a' }]);
  const plan = await planTasks({ store, reader }, tasks, { arrays, subjectOf: String });
  await putTasks(store, tasks, { signal: new AbortController().signal, checkIds: true, now: Date.now, arrays, plan });
  if (writer === '0.4.0') removeField(store, BLOCKED, /,"isSeen":true/);
  expect(await sweep()).toBe(0);
  for (const key of store.keys(ENDED)) store.delete(key);
  record(store, ['a'], 1, 'done');
  expect(await sweep()).toBe(1);
  expect(store.keys(OPEN)).toHaveLength(1);
});

it.each(['this release', '0.4.0'])(
  'the index completes a late journal that %s has added to some shards',
  async (writer) => {
    const store = new FakeQueue();
    const startMs = store.nowMs;
    record(store, ['one'], 1, 'failed');
    store.nowMs += HOUR_MS;
    await updateIndex(store);
    record(store, ['one', 'two'], 2, 'done', startMs);
    store.nowMs += HOUR_MS / 2;
    record(store, ['one'], 3, 'done');
    store.nowMs += HOUR_MS / 4;
    await updateIndex(store);
    store.before = (op, key) => {
      if (key === shardKey(shardOf({ id: 'two', array: null })) && op !== 'get') throw new Error('SlowDown');
    };
    await expect(updateIndex(store, { mustCheck: true })).rejects.toThrow('SlowDown');
    store.before = () => {};
    if (writer === '0.4.0') removeField(store, INDEX, /,"shards":\d+/g);
    await updateIndex(store, { mustCheck: true });
    expect((await queueReader(store, 60_000).read(['two'])).tasks).toMatchObject([{ id: 'two' }]);
    expect(await updateIndex(store, { mustCheck: true })).toBe(0);
  },
);
