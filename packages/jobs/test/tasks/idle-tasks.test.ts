/** How the commands read and show the warnings about tasks that may hang. */

import { queueReader } from '@synkti/aws/tasks/reader';
import { idleReporter, writeTasksJson } from '@synkti/cli/test/internals';
import { leaseKey } from '@synkti/core/tasks/queue/keys';
import { IDLE_LISTS, type Idleness, writeIdleList } from '@synkti/core/tasks/queue/reports/idleness';
import { wallMs } from '@synkti/core/time';
import { expect, it } from 'vitest';
import { idleTaskIssues } from '../../src/status/idle-tasks.ts';
import { idleWarnings, withIdleness } from '../../src/tasks/reports/idle-tasks.ts';
import { FakeQueue, leaseOf, NOW_MS, specOf } from './fake-queue.ts';

const MINUTE = 60_000;
const QUIET: Idleness = { kind: 'quiet', sinceMs: wallMs(NOW_MS - 42.5 * MINUTE) };
const GPU: Idleness = { ...QUIET, kind: 'gpu', idleGpus: 3, gpus: 4 };

/** The tasks a to d run. A node lists `a` and `b`, and an earlier execution of `c`. */
async function cluster(ageMs = 60 * MINUTE) {
  const queue = new FakeQueue();
  for (const id of 'abcd') {
    const lease = leaseOf(specOf(id), 'held');
    const attempts = lease.attempts.map((one) => ({ ...one, fencingToken: 2, startedMs: wallMs(NOW_MS - ageMs) }));
    queue.submit(specOf(id));
    queue.hold({ ...lease, fencingToken: 2, attempts });
  }
  const listed = [
    { id: 'a', run: 1, fencingToken: 2, idle: QUIET },
    { id: 'b', run: 1, fencingToken: 2, idle: GPU },
    { id: 'c', run: 1, fencingToken: 1, idle: QUIET },
  ];
  queue.put(`${IDLE_LISTS}i-1`, writeIdleList(listed));
  queue.put(`${IDLE_LISTS}i-2`, 'damaged');
  const { tasks } = await queueReader(queue, MINUTE).read();
  queue.calls.length = 0;
  return { queue, tasks };
}

const TEXTS = [
  'Task a may hang: it has had no output, checkpoint, or noticeable CPU or GPU use for 42m.',
  'Task b has not used 3 of its 4 GPUs for 42m.',
];

it('shows only the warnings of the current executions, in the list and in the status', async () => {
  const { queue, tasks } = await cluster();
  const found = await withIdleness(queue, tasks, NOW_MS);
  expect(idleWarnings(found, NOW_MS).map(({ text }) => text)).toEqual(TEXTS);
  let json = '';
  await writeTasksJson(queue, { tasks: found }, async (text) => {
    json += text;
  });
  expect(JSON.parse(json).tasks).toMatchObject([QUIET, GPU, null, null].map((idle) => ({ state: 'running', idle })));
  const held = tasks.map((task) => ({ key: leaseKey(task), bytes: 1 }));
  expect(await idleTaskIssues(queue, held, NOW_MS)).toMatchObject([
    { kind: 'idle-task', level: 'risk', text: `${TEXTS[0]} For details: synkti tasks show a` },
    { text: `${TEXTS[1]} For details: synkti tasks show b` },
  ]);
});

it('sends no request for young tasks, and reads no list that its node has stopped renewing', async () => {
  const young = await cluster(10 * MINUTE);
  await withIdleness(young.queue, young.tasks, NOW_MS);
  expect(young.queue.calls).toEqual([]);
  const { queue, tasks } = await cluster();
  queue.nowMs += 180 * MINUTE;
  expect(await withIdleness(queue, tasks, queue.nowMs)).toEqual(tasks);
  expect(queue.calls).toEqual([`list ${IDLE_LISTS}`]);
});

it('gives many idle tasks one warning', () => {
  const tasks = Array.from({ length: 500 }, (_, at) => ({ id: `s-${at}`, run: 1, idle: QUIET }));
  expect(idleWarnings(tasks, NOW_MS)).toMatchObject([
    { text: expect.stringMatching(/42m. 499 other tasks have this warning too: s-1, s-2, s-3 and 496 more.$/) },
  ]);
});

it('tells a follower once, looks once a minute, and survives a failure of S3', async () => {
  const { queue, tasks } = await cluster();
  const report = idleReporter(queue);
  const said: string[] = [];
  for (let ms = 0; ms < 3 * MINUTE; ms += 2_000) {
    queue.before = () => {
      if (ms === 0) throw new Error('SlowDown');
    };
    await report(tasks, NOW_MS + ms - MINUTE, (text) => said.push(text));
  }
  expect(said).toEqual(TEXTS);
  expect(queue.calls.filter((call) => call.startsWith('list'))).toHaveLength(3);
});
