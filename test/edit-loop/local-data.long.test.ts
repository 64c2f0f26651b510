/** A researcher edits local data between submissions. The truth is the plain run in the researcher's own folder. */
import { spawnSync } from 'node:child_process';
import { utimesSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.startNode();
});
afterEach(() => lab.close());

const DATA = ['--data', 'job/data'];
const submit = (id: string, ...flags: string[]) =>
  lab.synkti(...`submit --id ${id} --workdir job --output out --retries 0`.split(' '), ...flags, '--', 'sh', 'run.sh');
const stateOf = async (id: string) => (await lab.settle()).get(id)?.state;

it('continues a workflow with new data as the plain run does', async () => {
  const script = `mkdir -p out work
    for input in data/*; do
      result="work/\${input#data/}"
      if [ ! -e "$result" ] || [ "$input" -nt "$result" ]; then cp "$input" "$result"; echo "$input" >> out/ran; fi
    done
    sleep 0.05; ${MARK}
    [ ! -e data/broken ] || exit 3
    cat work/* > out/all`;
  const start = { 'run.sh': script, '.gitignore': 'data/', 'data/a': 'a', 'data/b': 'b', 'data/broken': '' };
  let said = '';
  for (const [round, files] of [start, { 'data/b': 'B', 'data/c': 'c', 'data/broken': null }].entries()) {
    for (const folder of ['plain', 'job']) lab.write(files, folder);
    spawnSync('sh', ['run.sh'], { cwd: join(lab.directory, 'plain') });
    ({ said } = await submit(`v${round}`, ...DATA, '--checkpoint', '.', ...(round === 0 ? [] : ['--continue', 'v0'])));
    expect(await stateOf(`v${round}`), said).toBe(round === 0 ? 'failed' : 'done');
  }
  expect(said).toContain('The saved work was done with another version of ./data.');
  expect((await lab.get('v1')).files).toEqual(filesIn(join(lab.directory, 'plain/out')));
});

it('does not continue a checkpoint that would hide the data', async () => {
  lab.write({ 'run.sh': `mkdir data; echo own > data/a; sleep 0.05; ${MARK}; exit 3` });
  await submit('old', '--checkpoint', '.');
  await lab.settle();
  lab.write({ 'data/a': 'a' });
  const refused = await submit('new', ...DATA, '--checkpoint', '.', '--continue', 'old');
  expect(refused).toMatchObject({ code: 2, said: expect.stringContaining('have changed data.') });
});

it('extends an array after a checkout, but not with other data, and retries with the submitted data', async () => {
  lab.write({ 'run.sh': 'cat data/a > out/a', 'data/a': 'first' });
  await submit('sweep', ...DATA, '--array', '0');
  utimesSync(join(lab.directory, 'job/data/a'), 5, 5);
  const extended = await submit('sweep', ...DATA, '--array', '0-1');
  expect(extended).toMatchObject({ code: 0, said: expect.stringContaining('Already uploaded job/data') });
  lab.write({ 'data/a': 'second' });
  expect(await submit('sweep', ...DATA, '--array', '0-2')).toMatchObject({ code: 2 });
  await lab.settle();
  expect(await lab.synkti('tasks', 'retry', 'sweep-0', '--from-start')).toMatchObject({ code: 0 });
  await lab.settle();
  expect((await lab.get('sweep')).files).toEqual({ '0/a': 'first', '1/a': 'first' });
});

it('fails a task that writes to the shared data without a user of its own, and gives the next one the submitted version', async () => {
  lab.write({
    'run.sh': 'cat data/a > out/a; [ $SYNKTI_TASK_ID = reader ] || echo more >> $SYNKTI_DATA_DIR/0/a',
    'data/a': 'first',
  });
  await submit('writer', ...DATA);
  expect(await stateOf('writer')).toBe('failed');
  expect((await lab.synkti('tasks', 'show', 'writer')).said).toContain('of the data ./data was changed');
  expect((await lab.synkti('tasks', 'list', 'writer', '--json')).said).toContain('"cause": "changed its data"');
  await submit('reader', ...DATA);
  expect(await stateOf('reader')).toBe('done');
  expect((await lab.get('reader')).files).toEqual({ a: 'first' });
});

const WHOLE = [...DATA, '--checkpoint', '.'];
const STOP = `sleep 0.05; ${MARK}; [ -e fixed ] || exit 3`;

it('judges data by its content, and leaves its times as they are for other tasks', async () => {
  const report = 'for input in data/* data; do [ ! $input -nt result ] || echo $input; done > out/newer';
  lab.write({
    'run.sh': `[ -e result ] || : > result; ${STOP}; ${report}; stat -Lc %Y data/a data/b > out/times`,
    'data/a': 'a',
    'data/b': 'b',
  });
  utimesSync(join(lab.directory, 'job/data/a'), 7, 7);
  await submit('old', ...WHOLE);
  await lab.settle();
  lab.write({ 'data/a': 'a', 'data/b': 'B', 'data/c': 'c' });
  utimesSync(join(lab.directory, 'job/data/b'), 5, 5);
  expect((await submit('second', ...WHOLE, '--continue', 'old')).said).toContain(
    'Data: data/b (changed); data/c (new)',
  );
  await lab.settle();
  lab.write({ fixed: '' });
  await submit('third', ...WHOLE, '--continue', 'second');
  await submit('other', ...WHOLE);
  await lab.settle();
  expect((await lab.get('third')).files).toEqual({
    newer: 'data/b\ndata/c\ndata\n',
    times: expect.stringMatching(/^7\n/),
  });
  expect((await lab.get('other')).files.times).toMatch(/^\d{10}\n5\n$/);
});

it.each([
  ['data/cache', 'echo task > data/cache'],
  ['data/a', 'rm data/a; echo task > data/a'],
])('stops if the task has saved %s, until the user takes that version', async (path, change) => {
  lab.write({ 'run.sh': `[ -e fixed ] || { ${change}; }; ${STOP}; cat ${path} > out/v`, 'data/a': 'a' });
  await submit('old', ...WHOLE);
  await lab.settle();
  lab.write({ [path]: 'user\n', fixed: '' });
  const refused = await submit('new', ...WHOLE, '--continue', 'old');
  expect(refused).toMatchObject({ code: 2, said: expect.stringContaining(`have changed ${path}.`) });
  lab.write({ [path]: 'task\n' });
  await submit('new', ...WHOLE, '--continue', 'old');
  await lab.settle();
  expect((await lab.get('new')).files).toEqual({ v: 'task\n' });
});

it('gives the task new data in a folder that it has deleted', async () => {
  lab.write({ 'run.sh': `[ -e fixed ] || rm -r data/todo; ${STOP}; ls data/todo > out/v`, 'data/todo/a': 'a' });
  await submit('old', ...WHOLE);
  await lab.settle();
  lab.write({ 'data/todo/b': 'b', fixed: '' });
  await submit('new', ...WHOLE, '--continue', 'old');
  await lab.settle();
  expect((await lab.get('new')).files).toEqual({ v: 'b\n' });
});

it('tells apart two folders with the same name', async () => {
  lab.write({ 'run.sh': `: > state; ${STOP}`, 'data/a': '1', '../more/data/a': '2' });
  const flags = [...WHOLE, '--data', 'more/data'];
  await submit('old', ...flags);
  await lab.settle();
  expect((await submit('same', ...flags, '--continue', 'old')).said).not.toMatch(/another version|Differences/);
  lab.write({ '../more/data/a': '1' });
  expect((await submit('new', ...flags, '--continue', 'old')).said).toContain('Data: $SYNKTI_DATA_DIR/1/a (changed)');
  await lab.settle();
});

it('treats data that takes the place of other data as another version', async () => {
  const build = '[ -e result -a ! "$SYNKTI_DATA_DIR/0/x" -nt result ] || cat "$SYNKTI_DATA_DIR/0/x" > result';
  lab.write({ 'run.sh': `${build}; ${STOP}; cp result out`, 'data/x': 'A', 'more/x': 'B' });
  await submit('old', ...WHOLE, '--data', 'job/more');
  await lab.settle();
  lab.write({ fixed: '' });
  await submit('swapped', '--data', 'job/more', ...WHOLE, '--continue', 'old');
  await lab.settle();
  expect((await lab.get('swapped')).files).toEqual({ result: 'B' });
  const { said } = await submit('replaced', '--data', 'task:swapped', ...WHOLE, '--continue', 'old');
  expect(said).toMatch(/another version of \$SYNKTI_DATA_DIR\/0.* can keep outdated results/);
  await lab.settle();
});
