/** What the commands and the library show of the results of tasks. */

import { resultIn } from '@synkti/aws/tasks/result';
import { answerFor } from '@synkti/aws/tasks/state-result';
import { inIndexOrder, listText, tasksWithLines } from '@synkti/cli/test/internals';
import { printedJson, tasksJson } from '@synkti/cli/test/tasks/list-json';
import { logKey, resultKey } from '@synkti/core/tasks/queue/keys';
import { RESULT_TOO_LARGE } from '@synkti/core/tasks/queue/reports/result-file';
import { type Lease, MAX_TAIL } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { findTasks } from '@synkti/jobs';
import { fieldText, lineOf, readResultRows, resultFields } from '@synkti/jobs/reports';
import { attemptOf } from '@synkti/jobs/test/tasks/fake-queue';
import { Cluster } from '@synkti/jobs/test/tasks/pipeline-cluster';
import pc from 'picocolors';
import { expect, it } from 'vitest';
import { statusesOf } from '../../lib/temporary/tasks.ts';

/** A sweep whose first tasks are done with these tails. The next one has failed after it printed JSON. */
async function sweep(tails: readonly (string | Partial<Lease>)[], endedMs = 0) {
  const cluster = new Cluster();
  await cluster.submit({ id: 's', each: { LR: ['0.1', '0.01', '0.001', '0.0001'] } });
  const attempts = [attemptOf(1, { end: 'done', endedMs: wallMs(endedMs) })];
  for (const [index, tail] of tails.entries())
    await cluster.end(`s-${index}`, 'done', { ...(typeof tail === 'string' ? { tail } : tail), attempts });
  await cluster.end(`s-${tails.length}`, 'failed', { tail: '{"loss": 9}\n' });
  const { store } = cluster;
  const tasks = inIndexOrder((await findTasks(cluster, ['s'])).tasks);
  async function table(width: number): Promise<string[]> {
    const listed = { tasks, nowMs: 0 };
    const results = await readResultRows(store, tasksWithLines(listed, tasks, false, true));
    const options = { unfoldsSweeps: true, width, results };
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
  expect(await tasksJson(store, tasks)).toMatchObject({ 0: { result: null, resultProblem: expect.any(String) } });
});

it.each([
  [42, { result: '42' }],
  [[1, 2], { result: '[1,2]' }],
  [
    { ok: false, none: null, steps: 12_345_678 },
    { ok: 'false', steps: '12345678' },
  ],
  [{ loss: 1.3067131228217844e245 }, { loss: '1.30671e+245' }],
  [{ text: 'x'.repeat(99) }, { text: `${'x'.repeat(37)}...` }],
])('shows the result %j as %j', (result, texts) => {
  expect(
    Object.fromEntries(
      [...resultFields(resultIn(JSON.stringify(result)).result)].map(([name, value]) => [name, fieldText(value)]),
    ),
  ).toEqual(texts);
});

it('keeps the digits of integers, and the fields beside NaN and Infinity', async () => {
  const { store, tasks, table } = await sweep(['{"seed": 18446744073709551615, "a": NaN, "b": -Infinity, "c": [NaN]}']);
  expect((await table(200))[1]).toMatch(/ 18446744073709551615 +NaN +-Infinity +\[NaN\]$/);
  const exact = '"result":{"seed":18446744073709551615,"a":null,"b":null,"c":[null]}';
  expect((await printedJson(store, tasks))[0]?.replace(/\s/g, '')).toContain(exact);
  expect(await answerFor(store, tasks[0]?.lease as Lease, 0)).toEqual({
    output: expect.stringContaining(exact),
  });
  expect((await statusesOf(store, tasks))[0]?.result).toEqual({
    seed: 2 ** 64,
    a: Number.NaN,
    b: Number.NEGATIVE_INFINITY,
    c: [Number.NaN],
  });
});

it('takes the text after the last carriage return, and names a line that only looks like JSON', async () => {
  const { store, tasks, table } = await sweep(['\r1/2\r   \r{"loss": 2}\r\n', "{'loss': 1}\n", '{\n  "loss": 1\n}\n']);
  expect(await tasksJson(store, tasks)).toMatchObject({ 0: { result: { loss: 2 } } });
  expect((await table(200)).at(-1)).toBe(
    'No result for s-1, s-2: the last line looks like JSON, but is not valid JSON as a whole.',
  );
});

it.each(['[INFO] done', '[1] 0.5', '100%|##| 2/2 [00:01<00:00, 2it/s]', '', '{done}'])(
  'says nothing about the line %j',
  (line) => {
    expect(resultIn(line)).toEqual({ result: null });
  },
);

it('prefers the result file to the last line, even if the file is not valid', async () => {
  const files = [{ text: '\ufeff{\n "loss": 1\n}\n' }, {}, { text: '{"loss":' }];
  const { store, tasks } = await sweep(files.map((resultFile) => ({ resultFile, tail: '{"loss": 9}\n' })));
  store.put(resultKey({ id: 's-1', run: 1 }, 1), JSON.stringify(LONG_RESULT));
  const expected = [
    { result: { loss: 1 } },
    { result: LONG_RESULT },
    { result: null, resultProblem: 'the result file is not valid JSON' },
  ];
  expect((await tasksJson(store, tasks)).slice(0, 3)).toMatchObject(expected);
  const leases = tasks.slice(0, 3).map(({ lease }) => lease as Lease);
  const answers = await Promise.all(leases.map((lease) => answerFor(store, lease, 0)));
  expect(answers.map((answer) => JSON.parse((answer as { output: string }).output))).toMatchObject(expected);
  const tooLarge = { ...(leases[0] as Lease), resultFile: { problem: RESULT_TOO_LARGE } };
  expect(await answerFor(store, tooLarge, 0)).toMatchObject({ error: 'Synkti.ResultTooLarge' });
  const [short, long] = await statusesOf(store, tasks, () => true);
  expect([short?.result, long?.result, long?.resultProblem]).toEqual([
    { loss: 1 },
    undefined,
    expect.stringContaining('memory'),
  ]);
});

it('indents a list as JSON.stringify does, except for large or deep results', async () => {
  const deep = `${'['.repeat(900)}1,2${']'.repeat(900)}`;
  const { store, tasks } = await sweep([deep, '{"a": {"b": [1, "$&"]}}']);
  expect((await printedJson(store, tasks))[0]).toContain(`"result": ${deep},\n`);
  for (const some of [[], tasks.slice(1)]) {
    const [text = ''] = await printedJson(store, some);
    expect(text).toBe(`${JSON.stringify(JSON.parse(text), null, 2)}\n`);
  }
});

it('prints a very long list in pieces, with all results', async () => {
  const { store, tasks } = await sweep([{ resultFile: {} }]);
  store.put(resultKey({ id: 's-0', run: 1 }, 1), `"${'x'.repeat(7_000_000)}"`);
  const pieces = await printedJson(store, Array(6).fill(tasks[0]));
  expect(pieces).toHaveLength(2);
  expect(JSON.parse(pieces.join('')).tasks.map(({ result }: { result: string }) => result.length)).toEqual(
    Array(6).fill(7_000_000),
  );
});

it.each([
  [[0, 5, 5], 'step', [0, 5, 5]],
  [[0, 5, 0], 'seconds', [0, 1, 2]],
])('draws the steps %j over %s', (steps, axis, expected) => {
  const line = lineOf({ name: 'loss', points: steps.map((step, at) => [at, at * 1_000, step, at]), resumes: [] });
  expect([line.axis, line.points.map(({ x }) => x)]).toEqual([axis, expected]);
});
