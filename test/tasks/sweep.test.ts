/** What the commands show of a sweep. */

import { arrayJson, arrayText, inIndexOrder, listText, notDoneText } from '@synkti/cli/test/internals';
import { tasksJson } from '@synkti/cli/test/tasks/list-json';
import { findTasks } from '@synkti/jobs';
import { attemptOf } from '@synkti/jobs/test/tasks/fake-queue';
import { Cluster } from '@synkti/jobs/test/tasks/pipeline-cluster';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { statusesOf } from '../../lib/temporary/tasks.ts';

const colors = pc.createColors(false);
const EACH = { LR: ['0.1', 'a b', '\u009b'], SEED: [1, 2, 3, 4] };
const FAILURE = {
  tail: 'one\ntwo\n10%\r99%\n\nError: boom\n',
  attempts: [attemptOf(1, { end: 'failed', exitCode: 3 })],
};

async function sweep(fields: object = {}) {
  const cluster = new Cluster();
  await cluster.submit({ id: 's', each: EACH, ...fields });
  await cluster.sweep();
  return { cluster, read: async () => inIndexOrder((await findTasks(cluster, ['s'])).tasks) };
}

it.each([{}, { array: '%2' }])('knows the values of waiting, ended, and retried tasks: %j', async (fields) => {
  const { cluster, read } = await sweep(fields);
  const expected = EACH.LR.flatMap((LR) => EACH.SEED.map((seed) => ({ array: 's', values: { LR, SEED: `${seed}` } })));
  expect(await read()).toMatchObject(expected);
  await cluster.end('s-1', 'failed');
  expect(await read()).toMatchObject(expected);
  await cluster.retry('s-1');
  const tasks = await read();
  expect(await tasksJson(cluster.store, tasks)).toMatchObject(expected);
  expect((await statusesOf(cluster.store, tasks)).map(({ values }) => values)).toEqual(
    expected.map(({ values }) => values),
  );
});

it('lists a named sweep with its values, and folds it in the list of all tasks', async () => {
  const tasks = await (await sweep()).read();
  const list = (unfoldsSweeps: boolean) =>
    listText('c', { tasks, nowMs: 0 }, tasks, false, colors, { unfoldsSweeps }).split('\n');
  expect(list(true).slice(2)).toMatchObject({
    0: 'TASK  STATE    PROGRESS  EXECUTIONS  AGE  VALUES',
    3: 's-2   waiting  -         -           0s   LR=0.1 SEED=3',
    5: 's-4   waiting  -         -           0s   LR="a b" SEED=1',
    11: 's-10  waiting  -         -           0s   LR="?" SEED=3',
  });
  expect(list(false)[3]).toMatch(/^s \(12 tasks\)/);
});

it('shows the failed tasks with their values and last lines', async () => {
  const { cluster, read } = await sweep();
  await cluster.end('s-0', 'done');
  for (const index of [10, 2, 3, 4, 5, 6]) await cluster.end(`s-${index}`, 'failed', FAILURE);
  const tasks = await read();
  const array = { id: 's', tasks, attempts: [], spec: null, cost: { usd: 0, without: null }, waiting: null, nowMs: 0 };
  const text = arrayText(array, colors);
  expect(text).toContain(
    'synkti tasks show s-2\n\ns-2 has failed (exit code 3) with LR=0.1 SEED=3\n  two\n  99%\n  Error: boom\n',
  );
  expect(text).toContain('... and 1 more. To list all failed tasks:\n  synkti tasks list s --state failed --all\n');
  expect(arrayJson(array)).toMatchObject({
    failed: { length: 6, 5: { id: 's-10', exitCode: 3, values: { SEED: '3' } } },
  });
  expect(notDoneText({ tasks, deleted: [] })).toContain('To see why:\n  synkti tasks show s\n');
  expect(notDoneText({ tasks: [...tasks.slice(0, 1), ...tasks.slice(2, 3)], deleted: [] })).toContain(
    '1 of 2 tasks is not',
  );
});
