/** What the commands and the library show of the results of tasks. */
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { logKey } from '../../../../core/tasks/queue/keys.js';
import { MAX_TAIL } from '../../../../core/tasks/queue/task.js';
import { wallMs } from '../../../../core/time.js';
import { inIndexOrder, listText, tasksJson, tasksWithLines } from '../../../../tools/cli/tasks/list.js';
import { findTasks } from '../../../../tools/client/tasks/named-tasks.js';
import { fieldText, resultFields, withResults } from '../../../../tools/client/tasks/results.js';
import { statusesOf } from '../../../../tools/temporary/tasks.js';
import { attemptOf } from '../../client/tasks/fake-queue.js';
import { Cluster } from '../../client/tasks/pipeline-cluster.js';

/** A sweep whose first tasks are done with these tails. The next one has failed after it printed JSON. */
async function sweep(tails: readonly string[], endedMs = 0) {
  const cluster = new Cluster();
  await cluster.submit({ id: 's', each: { LR: ['0.1', '0.01', '0.001', '0.0001'] } });
  const attempts = [attemptOf(1, { end: 'done', endedMs: wallMs(endedMs) })];
  for (const [index, tail] of tails.entries()) await cluster.end(`s-${index}`, 'done', { tail, attempts });
  await cluster.end(`s-${tails.length}`, 'failed', { tail: '{"loss": 9}\n' });
  const { store } = cluster;
  const tasks = inIndexOrder((await findTasks(cluster, ['s'])).tasks);
  async function table(width: number): Promise<string[]> {
    const listed = { tasks, nowMs: 0 };
    const read = await withResults(store, tasksWithLines(listed, tasks, false, true));
    const options = { unfoldsSweeps: true, width, results: new Map(read.map(({ key, result }) => [key, result])) };
    return listText('c', listed, tasks, false, pc.createColors(false), options).trimEnd().split('\n').slice(2);
  }
  return { store, tasks, table };
}

it('gives the JSON on the last line of a task that is done as its result', async () => {
  const { store, tasks } = await sweep(['start\n{"loss": 0.5}\r\n\n', '{"loss": 1}\nbye\n', '0']);
  expect(await tasksJson(store, tasks)).toMatchObject([{ loss: 0.5 }, null, 0, null].map((result) => ({ result })));
  expect((await statusesOf(store, tasks)).map(({ result }) => result)).toEqual([
    { loss: 0.5 },
    undefined,
    0,
    undefined,
  ]);
});

it('shows each field beside the values, and makes room for the fields', async () => {
  const { table } = await sweep([
    '{"loss": 0.123456789, "eval": {"accuracy": 0.9}, "samples_per_second": 1234.5678, "note": "fine"}',
    '{"loss": 2e-7, "note": "a\\nb\\u001b"}',
  ]);
  expect((await table(Number.POSITIVE_INFINITY))[0]).toMatch(/^TASK +STATE +PROGRESS +EXECUTIONS +AGE +VALUES +loss /);
  expect(await table(80)).toEqual([
    'TASK  STATE    VALUES     loss      eval.accuracy  samples_per_second  note',
    's-0   done     LR=0.1     0.123457  0.9            1234.57             fine',
    's-1   done     LR=0.01    2e-7      -              -                   a b?',
    's-2   failed   LR=0.001   -         -              -                   -',
    's-3   waiting  LR=0.0001  -         -              -                   -',
  ]);
  expect(await table(60)).toMatchObject({
    0: 'TASK  STATE    VALUES     loss      eval.accuracy',
    5: 'More fields (show with --json): samples_per_second, note',
  });
});

const LONG_RESULT = { loss: 0.25, curve: Array(2_000).fill(0.5) };
const LONG_LOG = `start\n${JSON.stringify(LONG_RESULT)}\n`;

it('reads a long result from the log, which can arrive after the record', async () => {
  const { store, tasks } = await sweep([LONG_LOG.slice(-MAX_TAIL)], Date.now());
  const read = statusesOf(store, tasks);
  setImmediate(() => store.put(logKey({ id: 's-0', run: 1 }, 1), LONG_LOG));
  expect((await read)[0]?.result).toEqual(LONG_RESULT);
});

it.each([
  ['whose log is lost', LONG_LOG.slice(-MAX_TAIL)],
  ['that is nested too deeply to print', `${'['.repeat(2_000)}${']'.repeat(2_000)}`],
])('has no result %s', async (_, tail) => {
  const { store, tasks } = await sweep([tail]);
  expect(await tasksJson(store, tasks)).toMatchObject({ 0: { result: null } });
});

it.each([
  [42, { result: '42' }],
  [[1, 2], { result: '[1,2]' }],
  [
    { ok: false, none: null, steps: 12_345_678 },
    { ok: 'false', steps: '12345678' },
  ],
  [{ text: 'x'.repeat(99) }, { text: `${'x'.repeat(37)}...` }],
])('shows the result %j as %j', (result, texts) => {
  expect(Object.fromEntries([...resultFields(result)].map(([name, value]) => [name, fieldText(value)]))).toEqual(texts);
});
