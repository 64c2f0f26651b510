/** `synkti run` with a real worker. test/integ/journeys/run.ts has the projects that need a package index. */
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.startNode();
});
afterEach(() => lab.close());

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const resultsOf = (name: string) => filesIn(join(lab.directory, 'synkti-results', name));

it('gives the program its words, prints its whole log, and downloads only what it wrote', async () => {
  lab.write({
    'a.sh': 'printf "%s|" "$@" > out/deep/words; ls -A > seen; seq 5000',
    '.env': 'A=1',
    'out/deep/x': null,
  });
  lab.write({ 'synkti-results/old/x': '' });
  lab.write({ mine: 'kept' }, 'synkti-results/a');
  const { code, out, said } = await run('a', 'a.sh', '--version', '--id', '--', 'a b', '$HOME', '');
  expect(code, said).toBe(0);
  expect(out).toBe(Array.from({ length: 5_000 }, (_, n) => `${n + 1}\n`).join(''));
  expect(resultsOf('a')).toEqual({ mine: 'kept' });
  expect(resultsOf('a_2')).toEqual({
    'out/deep/words': '--version|--id|--|a b|$HOME||',
    seen: '.synkti-checkpoint\n.synkti-run\na.sh\nout\nseen\n',
  });
  expect(said).toMatch(/would start over.*credentials: \.env/);
});

it('moves a home folder that is the working folder, as on a real node', async () => {
  lab.write({ 'a.sh': 'echo token > ~/.netrc && cat ~/.netrc' });
  const { out, said } = await run('a', '--env', 'HOME=.', 'a.sh');
  expect(out).toBe('token\n');
  expect(said).toContain('no files to download');
});

it('submits nothing in a dry run', async () => {
  lab.write({ 'a.sh': '' });
  expect(await run('a', '--dry-run', 'a.sh')).toMatchObject({
    code: 0,
    out: '',
    said: expect.stringContaining('2 vCPUs, 4 GiB'),
  });
  expect((await lab.bucket.store.list('tasks/')).entries).toEqual([]);
  expect(existsSync(join(lab.directory, 'synkti-results'))).toBe(false);
});

it('keeps the setup, the lines of the node, and restarts out of stdout', async () => {
  lab.write({ 'a.sh': 'echo "try $SYNKTI_FENCING_TOKEN"; kill -KILL $$' });
  const first = await run('a', '--setup', 'echo installing', '--retries', '1', 'a.sh');
  expect(first).toMatchObject({ code: 137, out: 'try 1\ntry 2\n' });
  expect(first.said).toMatch(/runs its setup .*The log restarts here.*ended by the signal SIGKILL/);
  expect(first.said).not.toContain('installing');
  expect((await run('b', '--setup', 'echo installing', 'true')).said).not.toContain('runs its setup');
  for (const id of ['a', 'b']) expect((await lab.synkti('tasks', 'logs', id, '--setup')).out).toBe('installing\n');
  const { entries } = await lab.bucket.store.list('tasks/logs/');
  expect(entries.filter(({ key }) => key.endsWith('.setup-reused')).map(({ key }) => key.split('/').at(-1))).toEqual([
    // Only the retry of a, and the first execution of b, have found a finished setup.
    '2.setup-reused',
    '1.setup-reused',
  ]);
  const broken = await run('c', '--setup', 'echo no such package; exit 4', 'true');
  expect(broken).toMatchObject({ code: 1, out: '' });
  expect(broken.said).toMatch(/runs its setup .*no such package .*the setup exited with code 4/);
});

it('continues with the old settings, and with the new code and data', async () => {
  const save = `cat data/x >> "$SYNKTI_CHECKPOINT_DIR/all"; sleep 0.05; ${MARK}`;
  lab.write({ 'a.sh': `echo > early; ${save}; exit 3`, 'data/x': '1' });
  const flags = '--data job/data --env A=hidden --env B=b --cpus 1 --expected 1m --deadline 2h'.split(' ');
  const failed = await run('a', ...flags, 'a.sh', 'word');
  expect(failed.code).toBe(3);
  expect(resultsOf('a')).toEqual({ early: '\n', '.synkti-checkpoint/all': '1' });
  expect(failed.err).toContain('\n  synkti run --id a-v2 --continue a\n');
  await lab.settle();
  lab.write({ 'a.sh': `${save}; echo $1 $A $B $SYNKTI_CPUS`, 'data/x': '2' });
  const { out, said } = await lab.synkti('run', '--id', 'a-v2', '--continue', 'a', '--env', 'B=new');
  expect(out, said).toBe('word hidden new 1\n');
  expect(resultsOf('a-v2')).toEqual({ '.synkti-checkpoint/all': '12', early: '\n' });
  expect(said).toContain('As before the program, --cpus 1, --expected 1m, --data job/data, --workdir job, --env A ');
  expect(said).not.toContain('are not in the results');
  expect((await lab.settle()).get('a-v2')?.spec?.deadline).toBeNull();
});

it('suggests a whole command instead of continuing a task that is done', async () => {
  lab.write({ 'c.sh': 'echo again' });
  expect((await run('c', 'c.sh')).said).toContain('There are no files to download.');
  expect((await run('d', '--continue', 'c', '--env', 'A=hidden')).said).toContain('listed under "As before"');
  const [again = []] = (await run('d', '--continue', 'c')).advice;
  expect(await lab.synkti(...again)).toMatchObject({ code: 0, out: 'again\n' });
});

it('downloads the failed members of a sweep apart, and continues it', async () => {
  lab.write({ 'a.sh': 'echo old $X > v; [ $X = a ]' });
  expect(await run('s', '--each', 'X=a,b', 'a.sh')).toMatchObject({ code: 1, out: '' });
  expect([resultsOf('s'), resultsOf('s_kept')]).toEqual([{ '0/v': 'old a\n' }, { '1/v': 'old b\n' }]);
  lab.write({ 'a.sh': 'echo new $X > v' });
  const { out } = await run('t', '--continue', 's', '--json');
  expect(JSON.parse(out).downloads).toMatchObject([{ what: 'output', files: 2 }]);
  expect(resultsOf('t')).toEqual({ '0/v': 'old a\n', '1/v': 'new b\n' });
  await run('u', '--continue', 's-1');
  expect(resultsOf('u')).toEqual({ v: 'new b\n' });
});

it('says after Ctrl-C how to cancel the task, and how to get its results', async () => {
  lab.write({ 'a.sh': 'until [ -e "$LAB/go" ]; do sleep 0.05; done; echo > v' });
  const running = run('a', 'a.sh');
  const hasStarted = () => expect(process.stderr.write).toHaveBeenCalledWith(expect.stringContaining('a runs on'));
  await vi.waitFor(hasStarted, { timeout: 3_600_000 });
  process.listeners('SIGINT').at(-1)?.('SIGINT');
  const { code, advice } = await running;
  expect([code, advice[0]]).toEqual([130, ['tasks', 'cancel', 'a']]);
  lab.write({ go: '' }, '.');
  await lab.settle();
  for (const words of advice.slice(1)) await lab.synkti(...words);
  expect(resultsOf('a')).toEqual({ v: '\n' });
});

it('leads a task of submit from a missing module to --setup', async () => {
  lab.write({
    'requirements.txt': 'six',
    'a.py': `#!/bin/sh\necho "ModuleNotFoundError: No module named 'six'"; exit 1`,
  });
  const { said } = await lab.synkti(...'submit --id a --workdir job --retries 0 --wait -- ./a.py'.split(' '));
  expect(said).toMatch(/nothing installs the packages of requirements.txt. Add --setup.*cannot find the module six/);
  expect((await lab.synkti('tasks', 'show', 'a')).said).toMatch(/cannot find the module six.*--setup/);
});

it('gets the files beside an empty output without a flag only for a task of run', async () => {
  lab.write({ 'a.sh': 'echo > beside' });
  await lab.synkti(...'submit --id a --array 0-1 --workdir job --output model -- sh a.sh'.split(' '));
  await run('b', '--output', 'model', 'a.sh');
  await lab.settle();
  for (const [name = '', ...flags] of [['a'], ['a-0'], ['a-0', '--json']]) {
    const said = expect.stringContaining(`synkti tasks get ${name} --kept`);
    expect(await lab.synkti('tasks', 'get', name, ...flags)).toMatchObject({ code: 2, said });
    expect(existsSync(join(lab.directory, name))).toBe(false);
  }
  expect((await lab.synkti('tasks', 'get', 'b')).code).toBe(0);
  expect(filesIn(join(lab.directory, 'b'))).toMatchObject({ beside: '\n', '.synktiignore': expect.any(String) });
});

it('names the marker after a failure without one, and a continuation from another folder', async () => {
  for (const folder of ['job', 'other']) lab.write({ 'a.sh': 'echo 1 > "$SYNKTI_CHECKPOINT_DIR/n"; exit 1' }, folder);
  expect((await run('a', 'a.sh')).said).toMatch(/a saved no checkpoint.*SYNKTI_CHECKPOINT_MARKER/);
  expect((await run('b', '--dry-run', '--continue', 'a')).said).not.toContain('folder has changed');
  const { said } = await run('b', '--dry-run', '--continue', 'a', '--workdir', 'other');
  expect(said).toMatch(/folder has changed.*job, but .*other/);
  const missing = await run('b', '--continue', 'a', 'no-such-program');
  expect(missing).toMatchObject({
    code: 127,
    out: '',
    err: expect.stringMatching(/^no-such-program: command not found$/m),
  });
  expect(missing.said).toContain('command no-such-program (was: ./a.sh)');
});

it('names the checkpoint folder after a failure of a program that marks saves in another one', async () => {
  lab.write({ 'a.sh': 'echo 1 > state; echo > "$SYNKTI_CHECKPOINT_MARKER"; sleep 2; exit 1' }, 'job');
  const { said } = await run('a', '--checkpoint', 'ckpt', 'a.sh');
  expect(said).toContain('a saved 0 bytes in ckpt/');
  expect(said).not.toContain('MARKER');
});

it('does not name the marker after a failure of a program without checkpoints', async () => {
  lab.write({ 'a.sh': 'exit 3' }, 'job');
  const { code, said } = await run('a', 'a.sh');
  expect(code).toBe(3);
  expect(said).not.toContain('MARKER');
});
