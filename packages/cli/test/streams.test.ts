import { execFileSync } from 'node:child_process';
import {
  closeSync,
  constants,
  mkdtempSync,
  openSync,
  readSync,
  realpathSync,
  rmSync,
  writeFileSync,
  writeSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { TaskView } from '@synkti/aws/tasks/view';
import { asErrors, StreamSplitter, stdoutOf, withoutMarks } from '@synkti/core/tasks/queue/reports/streams';
import { planRun } from '@synkti/jobs/run';
import { adviseOnFiles } from '@synkti/jobs/submit';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { hasPendingData, missingInputAdvice, readInput } from '../src/run/input.ts';

let folder = '';
beforeAll(() => {
  folder = realpathSync(mkdtempSync(join(tmpdir(), 'synkti-streams-')));
  writeFileSync(join(folder, 'loud.sh'), 'echo a > /dev/stderr');
});
afterAll(() => rmSync(folder, { recursive: true }));

const plan = (command: string[], fields = {}) => planRun({ folder, command, fields });

it.skipIf(process.platform !== 'linux')('sees whether a pipe has data, and leaves that there', () => {
  const path = join(folder, 'pipe');
  execFileSync('mkfifo', [path]);
  const reader = openSync(path, constants.O_RDONLY | constants.O_NONBLOCK);
  onTestFinished(() => {
    closeSync(reader);
    rmSync(path);
  });
  const writer = openSync(path, 'w');
  // Many callers leave a pipe open that they never write to.
  expect(readInput(reader)).toBeUndefined();
  writeSync(writer, 'ab');
  closeSync(writer);
  expect(() => readInput(reader)).toThrow(/pipe with data.*< FILE.*<\/dev\/null/s);
  expect(readSync(reader, Buffer.alloc(9))).toBe(2);
  expect(hasPendingData(reader)).toBe(false);
});

function opened(name: string, text: string): number {
  const path = join(folder, name);
  writeFileSync(path, text);
  const descriptor = openSync(path, 'r');
  onTestFinished(() => {
    closeSync(descriptor);
    rmSync(path);
  });
  return descriptor;
}

it('takes a file as the input only from its start, and leaves its offset alone', () => {
  const descriptor = opened('list', 'ab');
  expect(readInput(descriptor)?.bytes.toString()).toBe('ab');
  expect(readSync(descriptor, Buffer.alloc(1))).toBe(1);
  expect(() => readInput(descriptor)).toThrow(/already read a part.*<\/dev\/null/s);
  expect(readSync(descriptor, Buffer.alloc(9))).toBe(1);
  expect(readInput(descriptor)).toBeUndefined();
});

it.skipIf(process.platform !== 'linux')('refuses an input with credentials', () => {
  expect(() => readInput(opened('id_rsa', 'a key'))).toThrow(/id_rsa\) may hold credentials.*--secret/);
});

const LOG = `out\xff${asErrors('warning\n')}${asErrors('\xff\xfe')}put\n\xff`;

it('splits a log into its streams, wherever a chunk ends', () => {
  for (let at = 0; at <= LOG.length; at++) {
    const splitter = new StreamSplitter();
    const pieces = [...splitter.feed(LOG.slice(0, at)), ...splitter.feed(LOG.slice(at)), ...splitter.feed('', true)];
    const textOf = (wanted: boolean) => pieces.map(({ isError, text }) => (isError === wanted ? text : '')).join('');
    expect([textOf(false), textOf(true)]).toEqual(['out\xffput\n\xff', 'warning\n\xff\xfe']);
  }
  expect(withoutMarks(LOG)).toBe('out\xffwarning\n\xff\xfeput\n\xff');
});

it('knows that a cut log starts within stderr', () => {
  expect(stdoutOf(LOG.slice(LOG.indexOf('arning')))).toBe('put\n\xff');
});

it.each([
  [['sh', '-c', 'date > out'], 0],
  [['sh', '-c', 'date >> /dev/stderr'], 0],
  [['sh', '-c', 'date > /dev/stderr'], 1],
  [['sh', 'loud.sh'], 1],
  [['sort', '-o', '/dev/stdout'], 1],
])('warns of an erased log of %j with suspend %i times', async (command, count) => {
  const notes = async (fields: object) =>
    (await plan(command, fields)).advice.filter(({ text }) => /erases/.test(text));
  expect(await notes({ suspend: true })).toHaveLength(count);
  expect(await notes({})).toEqual([]);
});

it.each([
  ['python t.py > rows.csv', 'rows.csv'],
  ['python t.py 2>err.log', 'err.log'],
  ['python t.py "a b" >"my rows"; date', '"my rows"'],
  ['exec > out; date', 'out'],
  ['python t.py | tee rows.csv', 'rows.csv'],
  ['python t.py >> rows.csv 2>&1', undefined],
  ['python t.py > /dev/null | tee -a rows.csv', undefined],
  ["awk '$1 > 2' rows.csv", undefined],
])('tells which file %j empties when it resumes', async (script, file) => {
  const emptied = async (fields: object) => {
    const notes = adviseOnFiles((await plan(['bash', '-ec', script], fields)).submission);
    return /empties (.*) at each resume/.exec(notes.map(({ text }) => text).join('\n'))?.[1];
  };
  expect([await emptied({ checkpoint: '.' }), await emptied({})]).toEqual([file, undefined]);
});

it.each([
  ['EOFError: EOF when reading a line\n', 1],
  ['EOFError: Ran out of input\n', 0],
])('explains a failure with %j %i times', (tail, count) => {
  const failed = { state: 'failed', lease: { tail } } as TaskView;
  expect(missingInputAdvice(undefined, [failed])).toHaveLength(count);
});
