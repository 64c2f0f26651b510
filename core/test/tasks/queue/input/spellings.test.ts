/** The expected values follow the manual page of sbatch, and the sizes that Docker accepts. */

import { readSubmission, repeatedFlagNotes } from '@synkti/jobs/submit';
import { expect, it } from 'vitest';
import { parseSubmissions } from '../../../../tasks/queue/submission.ts';
import { wallMs } from '../../../../time.ts';
import { HOUR_MS, MINUTE_MS } from '../../../../units.ts';
import { USER } from '../../worker/samples.ts';

const submit = (flags: Record<string, unknown>) => readSubmission([], ['true'], { id: 'a', ...flags });

it.each<[string, number, string?]>([
  ['4G', 4_096],
  ['4gb', 4_096, 'a memory of 4gb means 4 GiB.'],
  ['1.5g', 1_536],
  ['512M', 512],
  ['2048K', 2],
  ['1T', 1_048_576],
  ['16', 16, 'a memory of 16 means 16 MiB. For 16 GiB, write 16GiB.'],
  ['4Gi', 4_096],
  ['4GiB', 4_096],
  ['4GB', 3_815],
  ['4096', 4_096],
])('--memory %s is %d MiB', (memory, memoryMiB, note) => {
  const { tasks, notes } = submit({ memory });
  expect(tasks[0]?.memoryMiB).toBe(memoryMiB);
  expect([...notes]).toEqual(note === undefined ? [] : [note]);
});

it.each([
  ['01:30:00', 90 * MINUTE_MS],
  ['100:00:30', 100 * HOUR_MS + 30_000],
  ['2-12', 60 * HOUR_MS],
  ['1-0:30', 24.5 * HOUR_MS],
  ['1-01:00:01', 25 * HOUR_MS + 1_000],
])('--time-limit %s is %d ms', (timeLimit, ms) => {
  expect(submit({ timeLimit }).tasks[0]?.timeLimitMs).toBe(ms);
});

it.each([
  ['7', [7]],
  ['5,1,3,3', [1, 3, 5]],
  ['0-15:4', [0, 4, 8, 12]],
  ['0,6,16-18', [0, 6, 16, 17, 18]],
  ['1-10:2%3', [1, 3, 5, 7, 9]],
])('--array %s has the indexes %j', (array, indexes) => {
  const { tasks, arrays } = submit({ array });
  expect(arrays.get('a')).toEqual(indexes);
  expect(tasks[0]?.maxRunning).toBe(array.includes('%') ? 3 : undefined);
});

it('takes --cpus 2.0 and --after a,b', () => {
  expect(submit({ cpus: '2.0', after: ['x,y', 'z'] }).tasks).toMatchObject([{ cpus: 2, after: ['x', 'y', 'z'] }]);
});

it.each<[Record<string, unknown>, string]>([
  [{ timeLimit: '10:00' }, '--time-limit "10:00" can mean 10m, as in Slurm, or 10h. Write 10m or 10h.'],
  [{ expected: '1:30' }, 'Write 1m30s or 1h30m.'],
  [{ timeLimit: '00:00:00' }, 'above 0'],
  // For Slurm, this deadline is a time of day.
  [{ expected: '1m', deadline: '18:00:00' }, 'must be a time with its zone'],
  [{ cpus: '0.5' }, 'must be a whole number'],
  [{ memory: '2.0' }, 'must be a size'],
  [{ after: ['x,'] }, 'lowercase letters'],
  ...['1,', '1-5:0', '3:2', '', '1-3%2,5'].map((array): [{ array: string }, string] => [{ array }, 'must be a range']),
])('refuses %j', (flags, problem) => {
  expect(() => submit(flags)).toThrow(problem);
});

it.each<[Record<string, unknown>, string]>([
  [{ array: '100' }, 'the array 100 has 1 task, with the index 100. For 100 tasks, write 0-99.'],
  [{ array: '100%5' }, 'has 1 task'],
  [{ array: '1-10,000' }, 'has 11 tasks, because a comma separates indexes: 0, 1, 2, 3, 4 and 6 more.'],
  [{ array: '1-2,500' }, 'has 3 tasks'],
  [{ array: '001-100' }, 'without leading zeros: 1, 2, 3 and 97 more'],
  [
    { expected: '2-3' },
    'the time 2-3 means 51h, because it is DAYS-HOURS as in Slurm, not a range. For hours, write 3h.',
  ],
  [{ timeLimit: '1-1:30' }, 'means 25h30m'],
  [{ checkpoint: 'c', checkpointInterval: '5-10' }, 'means 130h'],
  [{ timeLimit: '1.30h' }, 'means 1h18m, because it has a decimal point. For 30 minutes, write 1h30m.'],
  [{ each: ['LR=[0.1,0.01]'] }, 'the values "[0.1", "0.01]". Brackets'],
  [{ each: ['LR={1,2}'] }, 'Brackets'],
  [{ each: ['LR=range(1,5)'] }, 'Brackets'],
  [{ each: ['OPT="adam","sgd"'] }, 'quotes are part of a value'],
  [{ each: ['A=1,2,B=3,4'] }, 'the values "1", "2", "B=3", "4". For another variable, repeat --each.'],
  [{ each: ['A=1,2 B=3,4'] }, 'repeat --each'],
  [{ each: ['LR=0.1 0.01'] }, 'only the value "0.1 0.01". Separate values'],
  [{ each: ['LR=0.1;0.01'] }, 'Separate values'],
  [{ each: ['N=1\n2\n3'] }, 'Separate values'],
  [{ each: ['N=1,000,5,000'] }, 'each comma starts a value'],
  [{ each: ['LR=0,05'] }, 'each comma starts a value'],
  [{ each: ['N=1:5'] }, 'Ranges are not expanded'],
  [{ each: ['N=1,2,...,9'] }, 'Ranges are not expanded'],
  [{ each: ['FILE=data/*.csv'] }, 'Wildcards are not expanded'],
  [{ env: ['A=hunter2,B=2'] }, 'the value of A includes "B=" and what follows.'],
  [{ output: 'model,logs' }, 'is one folder with exactly this name'],
  [{ output: '*.png/' }, 'is one folder with exactly this name'],
  [{ checkpoint: 'none' }, 'For no checkpoint, leave out the option.'],
  [{ checkpoint: '10m' }, 'use --checkpoint-interval'],
  [{ data: ['s3://bucket/a,s3://bucket/b'] }, 'is one prefix'],
  [{ data: ['s3://bucket/*.csv'] }, 'literal prefix'],
])('accepts %j, and says how it reads that', (flags, note) => {
  expect([...submit(flags).notes]).toEqual([expect.stringContaining(note)]);
});

it.each<Record<string, unknown>>([
  ...['0', '1', '0-99', '100,200', '1,3,5', '7-7', '0-20:5%2'].map((array) => ({ array })),
  ...['2-00:00:00', '01:30:00', '1.5h', '1.25h', '2.00h', '51h'].map((timeLimit) => ({ timeLimit })),
  ...['A=[1\\,2],[3\\,4]', 'A=lr=1,lr=2', 'A=08,09,10', 'A=a b,c d', 'A=0,1,10', 'A=x', 'A=0.1', 'A=--n=1,--n=2'].map(
    (text) => ({ each: [text] }),
  ),
  { env: ['DN=CN=a,OU=b', 'TEXT=a, b', 'FLAGS=-O2 -DN=1'] },
])('has no note for %j', (flags) => {
  expect([...submit(flags).notes]).toEqual([]);
});

it('notes an operator of the shell in a command, and a flag that is repeated in vain', () => {
  expect([...readSubmission([], ['echo', '>', 'out'], {}).notes]).toEqual([
    expect.stringContaining('> is an argument'),
  ]);
  const argv = ['--output', 'a', '--output=b', '--data', 'x', '--data', 'y', '--id', 'a', '--', 'fit', '--id', 'b'];
  expect(repeatedFlagNotes(argv)).toEqual([{ text: '--output takes one value, so only the last one counts.' }]);
});

function readLine(fields: string) {
  const notes: string[] = [];
  const context = { ...USER, wallMs: wallMs(0), newId: () => 'a', note: (text: string) => void notes.push(text) };
  const parsed = parseSubmissions(`{"command": ["echo", "1.0 \\" {"], ${fields}}`, 'tasks.jsonl', context);
  if (!parsed.ok) throw new Error(parsed.error);
  return { task: parsed.value[0], notes };
}

it.each([
  ['3.9, 3.10', ['3.9', '3.10'], 'gets the number 3.10 as "3.10"'],
  ['10.0, 1e3', ['10', '1000'], 'gets the number 10.0 as "10", 1e3 as "1000".'],
  ['1e-3, 1.0e-10', ['0.001', '1e-10'], 'gets the number 1e-3 as "0.001"'],
  ['-0.5, 100, "1.0"', ['-0.5', '100', '1.0'], null],
])('reads the numbers %s of a sweep in a file as %j', (numbers, values, note) => {
  const { task, notes } = readLine(`"each": {"X": [${numbers}]}`);
  expect(task?.each).toEqual({ X: values });
  expect(notes).toEqual(note === null ? [] : [expect.stringContaining(note)]);
});

it('reads numbers in env like those of a sweep', () => {
  const { task, notes } = readLine('"env": {"LR": 0.001, "PY": 3.10, "TEXT": "1.0"}');
  expect(task?.environment).toEqual({ LR: '0.001', PY: '3.10', TEXT: '1.0' });
  expect(notes).toEqual([expect.stringContaining('the variable PY gets the number 3.10 as "3.10"')]);
  expect(() => readLine('"env": {"SEED": 18446744073709551615}')).toThrow('Put it in quotes');
});

it.each([
  [{ disk: '1.000GB' }, /1\.000GB means 1 GB, .* write 1000GB\.$/],
  [{ memory: '16.384MiB' }, /write 16384MiB\.$/],
  [{ disk: '1.5TB', memory: '1.125GiB' }, /^$/],
])('says whether the period in %j could separate thousands', (flags, note) => {
  expect([...submit(flags).notes].join()).toMatch(note);
});

it('takes numbers in quotes in a file, and notes a key that is repeated', () => {
  const { task, notes } = readLine(
    '"cpus": "2", "retries": "0", "memory": "4096", "env": {"id": "1"}, "id": "a", "env": {}',
  );
  expect(task).toMatchObject({ cpus: 2, retries: 0, memoryMiB: 4_096, environment: {} });
  expect(notes).toEqual(['a task has the key "env" twice, and only the last one counts.']);
});
