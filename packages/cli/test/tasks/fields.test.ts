/** The fields of a task are the same on each way in, and so are their checks. docs.test.ts compares the manual. */
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import { parseSubmissions, taskFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { readSubmission, submissionOf } from '@synkti/jobs/submit';
import { Command } from 'commander';
import { describe, expect, it } from 'vitest';
import { register } from '../../src/tasks/submit.ts';

const NOW_MS = Date.parse('2026-11-24T10:00Z');
const context = () => ({
  wallMs: wallMs(NOW_MS),
  newId: () => 'a',
  variable: () => undefined,
  arrays: new Map(),
  pack: () => ({ ok: true, value: { sha256: 'a'.repeat(64), bytes: 1 } }) as const,
});

const unknown = taskFrom({ thisIsNoFieldAtAll: 1 }, 'x', context());
const KEYS = (unknown.ok ? '' : (/valid keys are (.*)\.$/.exec(unknown.error)?.[1] ?? '')).split(', ').sort();
const without = (...names: readonly string[]): string[] => KEYS.filter((key) => !names.includes(key));

function propertiesOf(file: string, name: string): string[] {
  const source = readFileSync(join(import.meta.dirname, '../../../..', file), 'utf8');
  const body = new RegExp(`interface ${name} \\{\\n([\\s\\S]*?)\\n\\}`).exec(source)?.[1] ?? '';
  return [...body.matchAll(/^ {2}readonly (\w+)/gm)].map(([, key = '']) => key).sort();
}

describe('the fields of a task file', () => {
  it('are those of the library', () => {
    expect(KEYS.length).toBeGreaterThan(20);
    expect(propertiesOf('lib/temporary/task-options.ts', 'TaskOptions')).toEqual(KEYS);
  });

  it('are those of a state, which runs one task, chooses its ID, and follows other states', () => {
    expect(propertiesOf('lib/batch-task.ts', 'BatchTask')).toEqual(
      [...without('id', 'count', 'array', 'each', 'after', 'continue', 'fromStart'), 'checkpointPause'].sort(),
    );
  });

  it('are the flags of synkti submit, which all reach the task', () => {
    const program = new Command();
    register(program);
    const options =
      program.commands[0]?.options.filter(
        (one) => !['', 'Cluster:', 'AWS:', 'Output:'].includes(one.helpGroupHeading ?? ''),
      ) ?? [];
    const flags = options.map((one) => one.attributeName());
    const parts = [
      'checkpointInterval',
      'checkpointPause',
      'notify',
      'resumeArgs',
      'resumeFrom',
      'secret',
      'setupFile',
    ];
    expect([...flags].sort()).toEqual(
      [...without('command', 'args', 'count', 'gpuModels', 'secrets', 'setupFiles'), ...parts].sort(),
    );
    for (const flag of flags) {
      expect(() => readSubmission(['tasks.jsonl'], null, { [flag]: '1' }), flag).toThrow('applies only to a command');
    }
  });

  it('are all stored, and nodes know each stored field', () => {
    const secrets = { TOKEN: 'arn:aws:secretsmanager:eu-west-1:123456789012:secret:token-AbCdEf' };
    const shared = {
      id: 'b',
      env: { A: '1' },
      secrets,
      memory: 1,
      gpuMemory: 1,
      retries: 0,
      priority: 0,
      data: 's3://abc',
    };
    const times = { expected: '1h', deadline: '2h', stopTimeout: '1s', timeLimit: '3h', timeLimitFor: 'kept-work' };
    const folder = { workdir: '.', setup: 'true', setupFiles: [] };
    const lines: Readonly<Record<string, unknown>>[] = [
      { command: ['a'], ...shared, ...times, checkpoint: 'ck', output: 'out', ...folder },
      { image: 'a', args: ['b'], gpus: 1, cpus: 2, after: 'c', each: { A: ['1'] }, continue: 'd' },
      { command: ['a'], gpuModels: ['L4'], disk: '1GiB', onDemand: true },
      { command: ['a'], onDemandAfter: 2 },
      { command: ['a'], suspend: true, suspendInterval: '1h' },
    ];
    expect([...new Set(lines.flatMap(Object.keys))].sort()).toEqual(without('count', 'array', 'fromStart'));
    const readers = ['task.ts', 'nodes/request-fields.ts']
      .map((file) => readFileSync(join(import.meta.dirname, '../../../../core/tasks/queue', file), 'utf8'))
      .join('');
    for (const line of lines) {
      const task = taskFrom(line, 'x', context());
      if (!task.ok) throw new Error(task.error);
      expect(parseTaskSpec(JSON.stringify(task.value))).toEqual(task);
      for (const key of Object.keys(task.value))
        expect(readers).toMatch(new RegExp(`^ {2}(readonly )?${key}[:,]`, 'm'));
      for (const key of Object.keys(line))
        expect(taskFrom({ ...line, [key]: null }, 'x', context()), key).not.toEqual(task);
    }
  });
});

const task = (fields: object): object => ({ command: ['true'], ...fields });
const variables = Object.fromEntries(Array.from({ length: 200 }, (_, n) => [`V${n}`, 'x']));

it.each([
  [[task({ id: 'a', count: 100_000 }), task({ id: 'b' })], 'has more than 100000 tasks'],
  [[task({ count: 2, env: variables })], 'an array adds SYNKTI_ARRAY_INDEX'],
  [[task({ expected: '1m', deadline: '2127-02-30T10:00Z' })], 'is not a date'],
  [[task({ expected: '1m', deadline: '2127-04-31T10:00+02:00' })], 'is not a date'],
  [[task({ expected: '1m', deadline: '2999-01-01T10:00Z' })], 'deadline'],
  [[task({ id: 'a', count: 2 }), task({ id: 'a-1' })], 'the id "a-1" is already used'],
  [[task({ output: '../out' })], "leaves the task's working folder"],
])('a file and a program get the same error: %#', (lines, problem) => {
  const text = lines.map((line) => JSON.stringify(line)).join('\n');
  expect(parseSubmissions(text, 'tasks.jsonl', context())).toEqual({
    ok: false,
    error: expect.stringContaining(problem),
  });
  expect(() => submissionOf(lines)).toThrow(problem);
});

it('accepts February 29 of a leap year, in each time zone', () => {
  const deadline = '2028-02-29T23:30-05:00';
  expect(taskFrom(task({ expected: '1m', deadline }), 'x', context())).toMatchObject({
    value: { deadline: { atMs: Date.parse(deadline) } },
  });
});

it('stores the GPUs of a command only if it has some, because nodes of 0.1 reject the field', () => {
  const workOf = (gpus: number) => submissionOf([task({ gpus })]).tasks[0]?.work;
  expect(workOf(2)).toStrictEqual({ kind: 'process', command: ['true'], gpus: 2 });
  expect(workOf(0)).toStrictEqual({ kind: 'process', command: ['true'] });
});
