/** `submit --continue` of arrays, with real programs. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { OUTPUTS } from '@synkti/core/tasks/queue/keys';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.write({ 'run.sh': PROGRAM, version: '1', broken: 'b\n' });
  lab.startNode();
});
afterEach(() => lab.close());

const PROGRAM = `X=\${X:-$SYNKTI_ARRAY_INDEX}
[ -e ckpt/first ] || { cat version > ckpt/first; sleep 0.05; ${MARK}; }
! grep -qx "$X" broken || exit 3
echo "$X$Y $(cat ckpt/first) $(cat version)" > "$SYNKTI_OUTPUT_DIR/v"; chmod +x "$SYNKTI_OUTPUT_DIR/v"
seq 2000; echo "{\\"version\\": $(cat version)}"`;
const FIX = { version: '2', broken: '' };
const FLAGS = ['--workdir', 'job', '--checkpoint', 'ckpt', '--retries', '0'];

async function submit(flags: string, ...args: string[]) {
  const output = flags.includes('--output') ? [] : ['--output', 'out'];
  const ran = await lab.synkti('submit', ...flags.split(' '), ...FLAGS, ...output, '--', 'sh', 'run.sh', ...args);
  return { ...ran, tasks: await lab.settle() };
}
const results = async (id: string) =>
  Object.entries((await lab.get(id)).files)
    .map(([path, text]) => `${path} ${text.trim()}`)
    .sort();

it('gives a whole sweep, whose members are matched by their values, and says which ran with the old files', async () => {
  await submit('--id s --each X=a,b,c,typo --each Y=1');
  lab.write(FIX);
  const { said, tasks } = await submit(
    '--id t --continue s --each Y=1 --each X=new,a,b,c --env A=1 --memory 2G',
    '--fast',
  );
  for (const part of [
    'Done, and carried over with the results of the old files (2): t-1, t-3.',
    'Continuing from their last checkpoints (1): t-2. New (1): t-0.',
    'With another index (3): s-0 becomes t-1, s-1 becomes t-2, s-2 becomes t-3.',
    'Left out (1): s-3 (X=typo Y=1).',
    'did not get the command sh run.sh --fast (was: sh run.sh).',
    'did not get the variable A.',
  ]) {
    expect(said).toContain(part);
  }
  expect(await results('t')).toEqual(['0/v new1 2 2', '1/v a1 1 1', '2/v b1 1 2', '3/v c1 1 1']);
  expect([tasks.get('t-1')?.spec?.memoryMiB, tasks.get('t-2')?.spec?.memoryMiB]).toEqual([1, 2_048]);

  for (const command of ['list t', 'list', 'show t', 'show t-1', 'logs t-1', 'follow t', 'get t-1 one']) {
    expect((await lab.synkti('tasks', ...command.split(' '))).said, command).toMatch(/ran with the old files/);
  }
  expect((await lab.synkti('tasks', 'logs', 't-1')).out).toBe((await lab.synkti('tasks', 'logs', 's-0')).out);
  const listed = JSON.parse((await lab.synkti('tasks', 'list', 't', '--json')).out).tasks;
  expect(listed.slice(1, 3).map(({ carriedFrom, result }: never) => [carriedFrom, result])).toEqual([
    ['s', { version: 1 }],
    [undefined, { version: 2 }],
  ]);
  const successor = await lab.synkti(
    'submit',
    '--id',
    'sum',
    '--data',
    'task:t',
    '--',
    'sh',
    '-c',
    'test -x $SYNKTI_DATA_DIR/0/1/v && cat $SYNKTI_DATA_DIR/0/*/v',
  );
  await lab.settle();
  const log = await lab.synkti('tasks', 'logs', 'sum');
  expect(log.out).toBe('new1 2 2\na1 1 1\nb1 1 2\nc1 1 1\n');
  for (const { said } of [successor, log]) expect(said).toContain('t-1, t-3 are carried over from s.');

  await lab.synkti('tasks', 'retry', '--from-start', 't-1');
  expect((await lab.settle()).get('t-1')).toMatchObject({ spec: { memoryMiB: 2_048 }, state: 'done' });
  expect((await lab.get('t-1')).files).toEqual({ v: 'a1 2 2\n' });
});

it('continues an array of a file by its indexes, behind a gate, and starts over on request', async () => {
  lab.write({ broken: '1\n3\n' });
  await submit('--id s --array 0-3');
  lab.write(FIX);
  const task = { array: '0-4%1', command: ['sh', 'run.sh'], workdir: 'job', checkpoint: 'ckpt', output: 'out' };
  const lines = [
    { id: 'first', command: ['true'] },
    { ...task, id: 't', continue: 's', after: 'first' },
    { ...task, id: 'u', continue: 's', fromStart: true },
    { id: 'sum', data: 'task:t', command: ['sh', '-c', 'cat $SYNKTI_DATA_DIR/0/*/v'] },
  ];
  writeFileSync(join(lab.directory, 'tasks.jsonl'), lines.map((line) => JSON.stringify(line)).join('\n'));
  expect(await lab.synkti('submit', 'tasks.jsonl')).toMatchObject({ code: 0 });
  expect((await lab.settle()).get('sum')?.lease?.tail).toBe('0 1 1\n1 1 2\n2 1 1\n3 1 2\n4 2 2\n');
  expect(await results('u')).toEqual(['0/v 0 1 1', '1/v 1 2 2', '2/v 2 1 1', '3/v 3 2 2', '4/v 4 2 2']);
});

it('remembers the changes that a member has missed in an earlier round', async () => {
  await submit('--id s --each X=a,b');
  await submit('--id t --continue s --each X=a,b --env A=1');
  lab.write(FIX);
  expect((await submit('--id u --continue t --each X=a,b --env A=1')).said).toContain('did not get the variable A.');
  expect(await results('u')).toEqual(['0/v a 1 1', '1/v b 1 2']);
});

it('runs a member again whose output had another name, and refuses what would run nothing', async () => {
  await submit('--id s --each X=a,c');
  lab.write(FIX);
  expect((await submit('--id t --continue s --each X=a,c')).said).toContain(
    'are done, so none would run the new files',
  );
  expect((await submit('--id t --continue s --each Z=a,c')).said).toContain(
    'which has X in "each". The new array has Z.',
  );
  expect((await submit('--id t --continue s')).said).toContain('"s" is an array, but the new task is not.');
  expect((await submit('--id t --continue s --each X=a,c --output model')).said).toContain(
    'the output folder differs (2)',
  );
  expect(await results('t')).toEqual(['0/v a 2 2', '1/v c 2 2']);
});

it('names the members that are carried over with an empty output', async () => {
  lab.write({ 'run.sh': `[ $X != c ] || exit 0; ${PROGRAM}` });
  await submit('--id s --each X=a,b,c');
  expect((await submit('--id t --continue s --each X=a,b,c')).said).toContain('with an empty output (1): t-2.');
});

it('fails a carried member whose output is gone', async () => {
  await submit('--id s --each X=a,b');
  await lab.bucket.store.remove([`${OUTPUTS}s-0.1/1/v`]);
  lab.write(FIX);
  const { tasks } = await submit('--id t --continue s --each X=a,b');
  expect(tasks.get('t-0')).toMatchObject({
    state: 'failed',
    lease: { tail: expect.stringContaining('retry t-0 --from-start') },
  });
});

it('copies a large output in parts, with its checksum and its mode', async () => {
  lab.write({ 'run.sh': `${PROGRAM}\nhead -c 17000000 /dev/urandom > "out/a b+%"; chmod +x out/a*` });
  await submit('--id s --each X=a,b');
  await submit('--id t --continue s --each X=a,b');
  const [old, copy] = [await lab.get('s-0'), await lab.get('t-0')];
  expect(copy.code).toBe(0);
  expect(copy.files['a b+%']?.length).toBe(17_000_000);
  expect(copy.files['a b+%'] === old.files['a b+%']).toBe(true);
  await lab.synkti('submit', '--id', 'x', '--data', 'task:t-0', '--', 'sh', '-c', 'test -x $SYNKTI_DATA_DIR/0/a*');
  expect((await lab.settle()).get('x')?.state).toBe('done');
});

it('tells a successor that reads only a part of a sweep', async () => {
  const sum = (id: string) => lab.synkti('submit', '--id', id, '--data', 'task:s', '--', 'true');
  await submit('--id s --each X=a,c,d --array 0-1');
  const part = 'task:s gives only a part of a sweep: the array has 2 of the 3 combinations.';
  expect((await sum('sum')).said).toContain(part);
  await lab.settle();
  expect((await lab.synkti('tasks', 'logs', 'sum')).said).toContain(part);
  await submit('--id s --each X=a,c,d');
  const repeated = await sum('sum');
  expect(repeated.said).toContain('Different: task:s, which has more tasks now');
  expect((await lab.synkti(...(repeated.advice[0] ?? []))).said).not.toContain('gives only');
  const grown = 'task:s gives only the 2 tasks that the array had when this task was first submitted, and not s-2.';
  expect((await lab.synkti('tasks', 'retry', 'sum', '--from-start')).said).toContain(grown);
  await lab.settle();
  expect((await lab.synkti('tasks', 'logs', 'sum')).said).toContain(grown);
});
