/** What a process of `synkti run` observes, and what becomes of what it writes: see docs/process.md. */
import { readdirSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { filesIn, type Lab, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  const names = ['VIRTUAL_ENV', 'CONDA_PREFIX', 'PYTHONPATH', 'LANG', 'LC_ALL', 'LC_CTYPE'];
  for (const name of names) vi.stubEnv(name, undefined);
  lab = await openLab();
  lab.startNode();
  lab.write({ a: '' });
});
afterEach(async () => {
  vi.unstubAllEnvs();
  await lab.close();
});

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const resultsOf = (id: string) => Object.keys(filesIn(join(lab.directory, 'synkti-results', id))).sort();

it('gets UTF-8 in place of a locale that the node lacks, unless the user sets one', async () => {
  const count = ['sh', '-c', 'printf Zürich | wc -m'];
  vi.stubEnv('LANG', 'xx_XX.UTF-8');
  const { out, said } = await run('lacking', ...count);
  expect([Number(out), said]).toEqual([6, expect.stringContaining('lacks your locale xx_XX.UTF-8')]);
  expect(Number((await run('given', '--env', 'LANG=C', ...count)).out)).toBe(7);
});

it('is the same sweep in another locale', async () => {
  await run('sweep', '--each', 'N=1', 'true');
  vi.stubEnv('LANG', 'C.UTF-8');
  const { code, said } = await run('sweep', '--each', 'N=1,2', 'true');
  expect(code, said).toBe(0);
});

it.each([
  ['open', 'a,b'],
  ['closed', 'a,b\n\n'],
  ['full', `${'x'.repeat(4_079)}\n`],
])('keeps the output of a task without results: %s', async (id, text) => {
  lab.write({ a: text });
  const { out, said } = await run(id, 'cat', 'a');
  expect([out, said]).toEqual([text, expect.not.stringContaining('left out')]);
  expect((await lab.synkti('tasks', 'logs', id)).out).toBe(text);
});

it('says so if the bucket has only the end of its log', async () => {
  await run('loud', '--detach', 'sh', '-c', 'seq 100000; sleep 600');
  const read = () => lab.synkti('tasks', 'logs', 'loud');
  await expect.poll(async () => (await read()).out.slice(-7), { timeout: 60_000, interval: 500 }).toBe('100000\n');
  expect((await read()).err).toContain('only the last lines');
});

it('has no virtual environment among its results', async () => {
  const build = `for folder in .venv sub/.venv venv mixed-env; do
    mkdir -p $folder/bin; : > $folder/pyvenv.cfg; ln -s /bin/sh $folder/bin/python; done
    rm mixed-env/bin/python; : > mixed-env/model; : > env.txt; exit $0`;
  const expected = ['env.txt', 'mixed-env/model', 'mixed-env/pyvenv.cfg'];
  const { said } = await run('done', 'sh', '-c', build, '0');
  expect([resultsOf('done'), said]).toEqual([expected, expect.not.stringContaining('output lacks')]);
  await run('failed', 'sh', '-c', build, '1');
  expect(resultsOf('failed')).toEqual(expected);
  expect(readdirSync(join(lab.directory, 'synkti-results/failed'))).not.toContain('.venv');
});

it('names the results that contain its path', async () => {
  const write = 'pwd > index; { head -c 1048570 /dev/zero; pwd; } > long.db; ls > plain';
  const { said } = await run('paths', 'sh', '-c', write);
  expect(said).toMatch(/contain the task's absolute path[^:]*: "index", "long.db"\./);
});

it('passes what a program has put into the checkpoint folder only to that program, behind a wrapper too', async () => {
  const code = 'import os\nos.chdir(os.environ["SYNKTI_CHECKPOINT_DIR"]); print(os.listdir()); open("state", "w")';
  lab.write({ 'env.sh': '#!/bin/sh\nexec "$@"', 'a.py': code, 'b.py': code });
  await run('one', './env.sh', 'python3', 'a.py');
  expect(
    (await run('two', '--results-from', 'one', '--without', 'state-check', './env.sh', 'python3', '-m', 'a')).out,
  ).toBe("['state']\n");
  expect((await run('three', '--results-from', 'one', './env.sh', 'python3', 'b.py')).out).toBe('[]\n');
});
