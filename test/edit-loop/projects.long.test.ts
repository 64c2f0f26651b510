/** Compares `synkti run` with the plain run of the same command, at the first try or after the advice that it prints. */

import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import { type Files, filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  for (const name of ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH']) vi.stubEnv(name, undefined);
  lab = await openLab();
  lab.startNode();
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

const runIn = (folder: string, id: string, ...words: string[]) =>
  lab.synkti('run', '--id', id, '--workdir', folder, ...words);
const run = (id: string, ...words: string[]) => runIn('job', id, ...words);
const resultsOf = (id: string) => filesIn(join(lab.directory, 'synkti-results', id));
const sh = (line: string, folder = 'job') =>
  execFileSync('sh', ['-ec', line], { cwd: join(lab.directory, folder), encoding: 'utf8' });
/** Gives the files ascending times. */
const age = (names: string, year = 2020) =>
  sh(
    names
      .split(' ')
      .map((name, at) => `touch -t ${year}010${at + 1}0000 ${name}`)
      .join('\n'),
  );
const GIT = 'git -c user.name=a -c user.email=a@example.com -c commit.gpgsign=false';
const COMMIT = `git init -q -b trunk; git add -A; ${GIT} commit -qm first`;

describe('times', () => {
  it.each([
    ['', 2020],
    ['--checkpoint .', 2020],
    ['--checkpoint .', 2090],
    ['--setup true', 2020],
    ['--setup true --setup-file b', 2020],
  ])('keep one order across the project and its data with "%s" in %i', async (flags, year) => {
    lab.write({ a: '', b: '', 'data/c': '', 'data/d': '' });
    for (const [id, order] of Object.entries({ x: 'b data/d a data/c', y: 'data/c a data/d b' })) {
      age(order, year);
      const { out, said } = await run(
        id,
        ...flags.split(' ').filter(Boolean),
        '--data',
        'job/data',
        'sh',
        '-c',
        ': > new; ls -tr a b new data/*',
      );
      expect(out, said).toBe(`${order} new `.replaceAll(' ', '\n'));
    }
  });

  it('let make repeat only what an edit has outdated, also a folder', async () => {
    lab.write({ Makefile: 'all: a b out\na b out: code\n\techo $@', code: '', a: '', b: '', 'out/x': '' });
    age('a out/x out code b');
    expect((await run('a', 'make', '-s')).out).toBe(sh('make -s'));
  });

  it('neither repeat a setup nor make a submission different', async () => {
    lab.write({ a: '', b: '', c: '' });
    const submit = (range: string, ...more: string[]) =>
      run(
        'x',
        '--array',
        range,
        ...more,
        '--setup',
        'echo once >> $LAB/setups; echo > c',
        'sh',
        '-c',
        'ls -tr a b c > seen',
      );
    for (const [range, order] of Object.entries({ '0-1': 'c a b', '0-2': 'c b a', '0-3': 'b c a' })) {
      age(order);
      expect(await submit(range)).toMatchObject({ code: 0 });
    }
    expect(resultsOf('x_3')).toMatchObject({ '1/seen': 'a\nb\nc\n', '2/seen': 'b\na\nc\n' });
    expect(readFileSync(join(lab.directory, 'setups'), 'utf8')).toBe('once\n');
    sh(COMMIT);
    expect(await submit('0-4', '--git')).toMatchObject({
      code: 2,
      said: expect.stringContaining("run's flags"),
    });
    lab.write({ a: 'edited' });
    expect(await submit('0-4')).toMatchObject({ code: 2, said: expect.stringContaining('Changed: a ') });
  });

  it('count an edit as new in a continued task, although the old task has saved after it', async () => {
    lab.write({ code: '1' });
    await run('a', '--checkpoint', 'ckpt', 'sh', '-c', `cp code ckpt/result; sleep 0.05; ${MARK}; exit 1`);
    lab.write({ code: '2' });
    age('code');
    expect((await run('b', '--continue', 'a', 'ls', '-t', 'ckpt/result', 'code')).out).toBe('code\nckpt/result\n');
  });
});

const PIPELINE = {
  '.gitignore': '/data/',
  'data/raw/a': 'new',
  'data/processed/b': 'old\n',
  't.sh': 'set -e; cat data/raw/a > data/processed/b; cat data/processed/b',
};

describe('data', () => {
  it.each(['--data job/data', '--data job/data/raw', '--data job/data --checkpoint .'])(
    'can be rewritten with %s',
    async (flags) => {
      lab.write(PIPELINE);
      expect(await run('a', ...flags.split(' '), 't.sh')).toMatchObject({ code: 0, out: 'new' });
      expect(resultsOf('a')).toEqual({ 'data/processed/b': 'new' });
      expect((await run('b', '--data', 'job/data', 'cat', 'data/processed/b')).out).toBe('old\n');
    },
  );

  it('can contain the output', async () => {
    lab.write(PIPELINE);
    await run('a', '--data', 'job/data', '--output', 'data/processed', 't.sh');
    expect(resultsOf('a')).toEqual({ b: 'new' });
  });

  it('gets no empty folder that a program would take for finished work', async () => {
    lab.write({
      ...PIPELINE,
      '.gitignore': '/data/\nlogs/',
      'logs/x': null,
      't.sh': '[ -d data/processed ] || echo work; ls -d logs',
    });
    expect((await run('a', '--data', 'job/data/raw', 't.sh')).out).toBe('work\nlogs\n');
  });

  it('is not copied for each member of a sweep if it is large', async () => {
    lab.write(PIPELINE);
    sh('dd if=/dev/null of=data/processed/b bs=1048576 seek=65 2>/dev/null');
    const { code, said, advice } = await run('a', '--array', '0', '--data', 'job/data', 't.sh');
    expect([code, said]).toEqual([1, expect.stringContaining('read-only links to the rest: data/processed/b.')]);
    expect(advice.at(-1), said).toContain('job/data/raw');
    expect(await lab.synkti(...(advice.at(-1) ?? []))).toMatchObject({ code: 0 });
    expect(resultsOf('a-v2')).toMatchObject({ '0/data/processed/b': 'new' });
  });
});

describe('--project', () => {
  it('keeps the paths of the results', async () => {
    lab.write({ 'my scripts/t.sh': 'mkdir -p ../out; echo 1 > ../out/model; echo 2 > here' });
    sh(COMMIT);
    const { said } = await runIn('job/my scripts', 'a', 't.sh');
    expect(said).toMatch(/ wrote "\.\.\/out\/model"\. /);
    expect((await runIn('job/my scripts', 'b', '--project', 'job', 't.sh')).said).not.toContain('Note');
    expect(resultsOf('b')).toEqual({ 'out/model': '1\n', 'my scripts/here': '2\n' });
    await runIn('job/my scripts', 'c', '--project', 'job', '--output', '../out', 't.sh');
    expect(resultsOf('c')).toEqual({ model: '1\n' });
    expect(await run('d', '--project', 'job/my scripts', 'true')).toMatchObject({ code: 2 });
    expect((await run('e', '--results-from', 'synkti-results/a/', 'cat', 'my scripts/here')).out).toBe('2\n');
    const { advice } = await runIn('job/my scripts', 'f', '--results-from', 'c', 'cat', '../out/model');
    expect((await lab.synkti(...(advice.at(-1) ?? []))).out).toBe('1\n');
  });
});

describe('--results-from', () => {
  it('gives each step the files of all earlier ones, and names those that they replace', async () => {
    lab.write({ 'data/features': 'sample' });
    await lab.synkti(...'submit --id one --output data -- sh -c'.split(' '), 'sleep 1; echo full > data/features');
    const two = await run('two', '--results-from', 'one', '--data', 'job/data', 'cp', 'data/features', 'model');
    expect(two.said).toContain('The results of one replace your data/features.');
    expect(resultsOf('two')).toEqual({ model: 'full\n' });
    lab.write({ edit: '', model: 'local\n' });
    const three = await run(
      'three',
      '--results-from',
      'two',
      'sh',
      '-c',
      'ls -t edit model data/*; cat data/* >> model',
    );
    expect([three.out, resultsOf('three')]).toEqual(['edit\nmodel\ndata/features\n', { model: 'full\nfull\n' }]);
    const old = await run('four', '--data', 'task:two', 'cat', 'model');
    expect([old.out, old.said]).toEqual([
      'local\n',
      expect.stringMatching(/has your model, and not .*use --results-from two /),
    ]);
  });

  it.each([[[]], [['--checkpoint', '.']], [['--checkpoint', 'ckpt']]])(
    'carries the state only to the same script with %j',
    async (flags) => {
      const code =
        'import os, sys, synkti.checkpoint as c\nn = c.load(0); print(n); c.save(n + 1)\nsys.exit(os.environ["SYNKTI_FENCING_TOKEN"] in sys.argv)';
      lab.write({ 'a.py': code, 'b.py': code });
      await run('one', 'a.py');
      // The retry must find the task's own save.
      const same = await run(
        'two',
        ...flags,
        '--results-from',
        'one',
        '--retries',
        '1',
        '--without',
        'state-check',
        'a.py',
        '1',
      );
      expect([same.out, same.said]).toEqual([
        '1\n2\n',
        expect.stringContaining('starts from the state that one has saved'),
      ]);
      const other = await run('three', ...flags, '--results-from', 'two', 'b.py');
      expect([other.out, other.said]).toEqual(['0\n', expect.stringContaining('ran another script')]);
    },
  );
});

describe('--git', () => {
  it('answers as the repository does, and is no result', async () => {
    lab.write({ a: '1\n', 'sub/b': '2\n', same: '' });
    sh(`ln -s a link; ${COMMIT}; ${GIT} tag -am v1 v1; echo 3 >> a; git add a; echo 4 >> sub/b; : > untracked`);
    const line =
      'git diff-index --name-only HEAD; git rev-parse HEAD --abbrev-ref HEAD; git describe --dirty; git status -s; git diff; git diff --cached; git log -1; git branch b; : > result';
    const { out, said } = await run('a', '--git', '--checkpoint', '.', 'sh', '-ec', line);
    expect(out, said).toBe(sh(line));
    expect(resultsOf('a')).toEqual({ result: '' });
  });

  it('has no credentials, hooks, history, or contents of files that stay behind', async () => {
    const key = generateKeyPairSync('ed25519').privateKey.export({ format: 'pem', type: 'pkcs8' });
    lab.write({
      '.env': 'hush1',
      '.synktiignore': 'own',
      own: 'hush2',
      conf: `hush3\n${key}`,
      old: 'hush4',
      gone: 'hush5',
      z: 'public',
    });
    sh(`${COMMIT}; : > old; ${GIT} commit -qam second; : > conf; rm gone; git checkout -q --detach
      git remote add origin https://a:hush6@example.com/a.git; git config http.extraHeader hush7; mkdir -p .git/hooks; echo hush8 > .git/hooks/pre-push`);
    const { out, code, said } = await run(
      'a',
      '--git',
      'sh',
      '-ec',
      'git diff HEAD; git cat-file --batch-all-objects --batch; cat .git/config; ! grep -r hu.h .git',
    );
    expect(code, said).toBe(0);
    expect(out).toMatch(/public.*url = https:\/\/example.com\/a.git/s);
    expect(out).not.toContain('hush');
  });
});

it('puts the values of a sweep into whole arguments, also when one member continues', async () => {
  lab.write({ 't.sh': 'printf "%s|" "$@" | tee words; [ -e fixed ] || [ "$1" != 2 ]' });
  expect(await run('no', '--each', 'LR=1,2', 't.sh', 'x/{LR}')).toMatchObject({
    code: 2,
    said: expect.stringContaining("'x/{LR}' would keep its braces"),
  });
  await run(
    'a',
    '--each',
    'LR=$(id) *,2',
    '--without',
    '{LR}',
    't.sh',
    '{LR}',
    '+a.b={LR}',
    'x/{LR}',
    '{N}',
    'a b={LR}',
    '',
  );
  expect(resultsOf('a')['0/words']).toBe('$(id) *|+a.b=$(id) *|x/{LR}|{N}|a b={LR}||');
  lab.write({ fixed: '' });
  expect((await run('b', '--continue', 'a-1')).out).toBe('2|+a.b=2|x/{LR}|{N}|a b={LR}||');
  expect(await run('c', '--results-from', 'a', 'true')).toMatchObject({
    code: 2,
    said: expect.stringContaining('such as a-0'),
  });
});

const READS = (path: string) => `from pathlib import Path\nprint((${path}).read_text())`;
const ADVISED: Record<string, [files: Files, folder: string, command: string, env?: Record<string, string>]> = {
  'ignored data': [PIPELINE, '.', 'sh t.sh'],
  'an ignored folder for results': [
    { '.gitignore': 'out/', 'out/old': '', 't.py': 'print(open("out/new", "w").name)' },
    '.',
    'python3 t.py',
  ],
  'an empty pattern': [{ ...PIPELINE, 't.py': 'import glob\nprint(glob.glob("data/raw/*")[0])' }, '.', 'python3 t.py'],
  'a file above': [{ 'in put': '1', 's/t.py': READS('Path("../in put")') }, 's', 'python3 t.py'],
  'ignored data above': [
    { ...PIPELINE, 's/t.py': READS('Path(__file__).resolve().parents[1] / "data/raw/a"') },
    's',
    'python3 t.py',
  ],
  'a module above': [
    { 'helpers.py': 'print(1)', 's/t.py': 'import sys; sys.path.append(".."); import helpers' },
    's',
    'python3 t.py',
  ],
  'a module beside': [
    { 'common/helpers.py': 'print(1)', 's/t.py': 'import sys; sys.path.append("../common"); import helpers' },
    's',
    'python3 t.py',
  ],
  'an ignored module': [
    { '.gitignore': 'mine/', 'mine/a.py': 'print(1)', 't.py': 'import mine.a' },
    '.',
    'python3 t.py',
  ],
  "the shell's PYTHONPATH": [
    { 'code/mine.py': 'print(1)', 't.py': 'import mine' },
    '.',
    'python3 t.py',
    { PYTHONPATH: 'code' },
  ],
  'a variable': [{ 't.py': 'import os; print(os.environ["SEED"])' }, '.', 'python3 t.py', { SEED: '7' }],
  'three things at once': [{ ...PIPELINE, 's/t.sh': 'set -eu; cat ../data/raw/a; git rev-parse HEAD' }, 's', 'sh t.sh'],
  'a repository': [{ 's/a': '' }, 's', 'git rev-parse HEAD --show-prefix'],
};

it.each(Object.entries(ADVISED))(
  'ends with a command that solves the lack of %s',
  async (_, [files, folder, command, env = {}]) => {
    lab.write(files);
    sh(COMMIT);
    Object.assign(lab.shell, env);
    const first = await runIn(join('job', folder), 'a', ...command.split(' '));
    expect(first.err, first.said).toMatch(/(Run this instead|To send all of it.*):\n {2}synkti run /);
    const second = await lab.synkti(...(first.advice.findLast((words) => !words.includes('--without')) ?? []));
    for (const [name, value] of Object.entries(env)) vi.stubEnv(name, value);
    expect([second.code, second.out], first.said + second.said).toEqual([0, sh(command, join('job', folder))]);
  },
);

it.each([
  ['import synkti.nothing', 'Do not install synkti'],
  ['open(".e" + "nv")', 'which can hold credentials'],
  ['open("nowhere")', 'exit code 1'],
])('advises no command for %s', async (code, text) => {
  lab.write({ 't.py': code, '.env': '', '.gitignore': '.env' });
  const { said } = await run('a', 't.py');
  expect(said).toContain(text);
  expect(said).not.toContain('instead');
});
