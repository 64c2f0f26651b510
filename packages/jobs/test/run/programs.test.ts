import { chmodSync, mkdirSync, mkdtempSync, realpathSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { unzip } from '@synkti/aws/zip';
import { readOnlyFiles } from '@synkti/core/tasks/queue/data/writable-data';
import { statePathOf } from '@synkti/core/tasks/queue/files/result-layers';
import { describeTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { expect, it, onTestFinished, vi } from 'vitest';
import { diagnose } from '../../src/run/diagnosis/diagnose.ts';
import { planRun } from '../../src/run/plan.ts';
import { launchedScript, readProgram, scriptIdentity } from '../../src/run/program.ts';
import { Project } from '../../src/run/project.ts';

function folderWith(files: Record<string, string>): string {
  const folder = realpathSync(mkdtempSync(join(tmpdir(), 'synkti-program-')));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), text.replace('ROOT', folder));
  }
  return folder;
}

it.each([
  ['a.R x', 'Rscript a.R x'],
  ['./a.R', 'Rscript ./a.R'],
  ['own.R', './own.R'],
  ['n.ipynb', 'python -m synkti_notebook n.ipynb'],
  ['python -m synkti_notebook n.ipynb', 'python -m synkti_notebook n.ipynb'],
  ['../top.py', 'python ../top.py'],
  ['fit.py 1', 'fit.py 1'],
])('starts %s as %s', (words, command) => {
  const root = folderWith({
    's/a.R': '',
    's/own.R': '#!/usr/bin/env r\n',
    's/n.ipynb': '\ufeff{}',
    'top.py': '',
    'pyproject.toml': '[project.scripts]\n"fit.py" = "p:main"',
  });
  chmodSync(join(root, 's/own.R'), 0o755);
  expect(readProgram(new Project(root, undefined, join(root, 's')), words.split(' '), false).command.join(' ')).toBe(
    command,
  );
});

it.each([
  ['n.ipynb --local', {}, 'takes no arguments'],
  ['n.ipynb', {}, 'not valid JSON'],
  ['../top.py', {}, /Use project="/],
  ['true', { git: true }, 'Cannot use --git'],
  ['true', { image: 'busybox', with: 'six' }, '--with does not apply to an image'],
  ['true', { with: 'requirements.txt' }, '"with" must be a package'],
  ['true', { extra: 'a,b' }, '"extra" must be one name'],
])('refuses %s with %j', async (words, fields, text) => {
  const folder = join(folderWith({ 's/n.ipynb': '<<<<', 'top.py': '' }), 's');
  await expect(planRun({ folder, command: words.split(' '), fields })).rejects.toThrow(text);
});

it.each([
  ['python a.py --epochs 1', 'torchrun --nproc 2 ./a.py -m x', true],
  ['python -m fit 1', 'python3 -m fit 2', true],
  ['fit --epochs 1', 'fit --epochs 2', true],
  ['python -m fit conf.py', 'python -m test conf.py', false],
  ['make fit', 'make test', false],
])('compares the scripts of %s and %s', (a, b, isSame) => {
  expect(scriptIdentity(a.split(' '), '.') === scriptIdentity(b.split(' '), '.')).toBe(isSame);
});

it.each([
  ['accelerate launch --multi_gpu -m pkg.fit --config a.py', 'pkg/fit.py'],
  ['uv run --extra gpu --module pkg.fit', 'pkg/fit.py'],
  ['./env.sh /usr/bin/python3 -u ./fit.py -m x', 'fit.py'],
  ['./fit.sh conf.py -m x', undefined],
])('finds what %s launches', (words, script) => {
  expect(launchedScript(words.split(' '))).toBe(script);
});

it.each([
  ['-W ignore a.py', 'a.py'],
  ['-X dev -uW ignore -Werror -Xfrozen_modules=off a.py', 'a.py'],
  ['--check-hash-based-pycs never -- a.py', 'a.py'],
  ['-um a.py', undefined],
  ['-W ignore -c a.py', undefined],
  ['- a.py', undefined],
])('finds the script of python %s', (words, script) => {
  const project = new Project(folderWith({ 'a.py': '' }));
  expect(readProgram(project, ['python', ...words.split(' ')], false).script).toBe(script);
});

it('tells saved state from other results', () => {
  const keyed = `synkti-${'a'.repeat(32)}-files-2/w`;
  expect([`c/${keyed}`, '.synkti-checkpoint/x', 'synkti-statement'].map(statePathOf)).toEqual([keyed, 'x', null]);
});

it('copies the smallest files first, and counts a block for each', () => {
  const files = [5_000, 0, 1].map((bytes) => ({ path: `${bytes}`, bytes }));
  expect([8_191, 8_192, 13_192].map((limit) => readOnlyFiles(files, limit).map(({ bytes }) => bytes))).toEqual([
    [1, 5_000],
    [5_000],
    [],
  ]);
});

it('names the variables of the shell that the program would miss', async () => {
  const env = { PATH: process.env.PATH, SEED: 'hidden', RATE: '1', GIVEN: '1', OTHER: '1', DO_NOT_TRACK: '1' };
  const spy = vi.spyOn(process, 'env', 'get').mockReturnValue(env);
  onTestFinished(() => spy.mockRestore());
  const folder = folderWith({
    'a.py': 'load("transformers"); os.environ.get("SEED", 1), os.getenv("UNSET"), "OTHER"',
    Makefile: '$(RATE) $(GIVEN) $(PATH)',
  });
  const { advice } = await planRun({ folder, command: ['a.py'], fields: { env: { GIVEN: '2' } } });
  expect(advice).toMatchObject([{ refusal: { without: 'SEED' } }]);
});

it.each([
  ['uv run a.py', 'uv sync', true],
  ['make', 'uv run a.py', true],
  ['make', 'uv run a.py; .venv/bin/python b.py', false],
  ['make', 'python a.py', false],
])("decides whether uv gets the task's environment for %s with %s", async (words, Makefile, isGiven) => {
  const folder = folderWith({ 'pyproject.toml': '', Makefile });
  const { folders } = (await planRun({ folder, command: words.split(' ') })).submission;
  const script = folders.flatMap(({ body }) => unzip(body)).find(({ path }) => path.endsWith('project.sh'));
  expect(String(script?.bytes).includes('UV_PROJECT_ENVIRONMENT')).toBe(isGiven);
});

it('names a file that has the absolute path of the project', async () => {
  const folder = folderWith({ 'meta.txt': 'file://ROOT/runs', 'other.txt': 'ROOT-2', 'a.log': 'ROOT' });
  expect((await planRun({ folder, command: ['true'] })).advice[0]?.text).toContain('appears in meta.txt. ');
});

it.each([
  ['sh: 1: ffmpeg: not found', {}, { with: ['conda:ffmpeg'] }],
  ['make: pytest: No such file or directory', {}, { with: ['pytest'] }],
  ['pytest: not found. Real nodes lack the Python packages of this machine.', {}, { with: ['pytest'] }],
  ['Rscript: command not found', {}, { with: ['conda:r-base', 'conda:r-mass', 'conda:r-zoo'] }],
  ['tool: command not found', {}, { command: ['./tool', 'x'] }],
  ["env: 'luigi': No such file or directory", {}, { project: expect.any(String) }],
  ['pyhton: command not found', {}, null],
  ['sh: 1: ffmpeg: not found', { setup: 'true' }, null],
  ["KeyError: 'API_TOKEN'", {}, { secret: ['API_TOKEN'] }],
  ['botocore.exceptions.NoCredentialsError: Unable to locate credentials', {}, null],
  ['ClientError: An error occurred (403) when calling the HeadObject operation: Forbidden', {}, null],
  ['the node ran out of memory, and the kernel ended the task', {}, { memory: '8GiB' }],
  [
    "PermissionError: [Errno 13] Permission denied: '/var/lib/synkti/running/a/work/../out'",
    {},
    { project: expect.any(String) },
  ],
])('answers %s with %j', async (tail, fields, changes) => {
  const folder = join(
    folderWith({ 'luigi/__init__.py': '', 's/tool': '', 's/a.R': 'library("MASS"); zoo::x; stats::lm # library(old)' }),
    's',
  );
  const env = { PATH: process.env.PATH, API_TOKEN: '1' };
  const spy = vi.spyOn(process, 'env', 'get').mockReturnValue(env);
  onTestFinished(() => spy.mockRestore());
  const plan = await planRun({ folder, command: ['tool', 'x'], fields });
  const found = await diagnose(plan, { state: 'failed', tail: `${tail}\n` } as Lease);
  expect(found).not.toBeNull();
  expect(found?.changes ?? null).toEqual(changes);
});

it.each([
  [{ problem: 'packages', python: '3.9' }, {}, { with: ['conda:python=3.9'] }],
  [{ problem: 'build' }, {}, { active: true }],
  [{ problem: 'build' }, { setup: 'true' }, undefined],
  [{ problem: 'index' }, {}, undefined],
] as const)('answers the failed installation %j with %j', async (installer, fields, changes) => {
  const plan = await planRun({ folder: folderWith({ 'a.py': '' }), command: ['a.py'], fields });
  const lease = { state: 'failed', ...describeTail('any words\n', '', { isOfSetup: true, installer }) } as Lease;
  expect((await diagnose(plan, lease))?.changes).toEqual(changes);
});

it('does not ask for a variable that the cluster gives to every task', async ({ onTestFinished }) => {
  onTestFinished(() => void vi.unstubAllEnvs());
  for (const name of ['SHARED_TOKEN', 'OWN_TOKEN']) vi.stubEnv(name, '1');
  const room = { memoryMiB: null, gpuMemoryMiB: 0, gpus: null, source: '', variables: ['SHARED_TOKEN'] };
  const folder = folderWith({ 'a.sh': 'echo $SHARED_TOKEN $OWN_TOKEN' });
  const { advice } = await planRun({ folder, command: ['sh', 'a.sh'], fields: {} }, room);
  expect(advice.map(({ refusal }) => refusal?.without)).toEqual(['OWN_TOKEN']);
});
