/** The advice before a run, and what the plan says about the files of a project. */
import { execFileSync } from 'node:child_process';
import { truncateSync } from 'node:fs';
import { join } from 'node:path';
import { joinChanges } from '@synkti/client/terminal';
import { describeTail } from '@synkti/core/tasks/queue/reports/tail-facts';
import type { Lease } from '@synkti/core/tasks/queue/task';
import { expect, it, onTestFinished, vi } from 'vitest';
import { diagnose } from '../../src/run/diagnosis/diagnose.ts';
import { planRun } from '../../src/run/plan.ts';
import { Project } from '../../src/run/project.ts';
import { environmentWith, type Files, folderWith } from './planned.ts';

const COMMIT = 'git add -A; git -c user.name=a -c user.email=a@example.com commit -q --allow-empty -m c';

async function plan(files: Files, { line = 'true', command = 'a.py', fields = {}, inside = '.' } = {}) {
  const root = folderWith({ 'a.py': '', ...files });
  execFileSync('sh', ['-ec', line], { cwd: root, stdio: 'ignore' });
  const planned = await planRun({ folder: join(root, inside), command: command.split(' '), fields, isFlags: true });
  return { ...planned, root, said: planned.advice.map(({ text }) => text).join(' ') };
}

function inShell(variables: Record<string, string>): void {
  const env = { PATH: process.env.PATH, ...variables };
  const spy = vi.spyOn(process, 'env', 'get').mockReturnValue(env);
  onTestFinished(() => spy.mockRestore());
}

it.each([
  ['a.js', 'process.env.APP_SEED', true],
  ['a.js', 'const { APP_SEED } = process.env', true],
  ['a.jl', 'get(ENV, "APP_SEED", 1)', true],
  ['a.py', 'Config(env_prefix="app_")', true],
  ['a.py', 'class S(BaseSettings):\n  app_seed: int', true],
  ['a.py', 'os.environ.get(key)', false],
  ['a.py', 'os.environ["APP_SEED"] = "3"\nprint(os.environ["APP_SEED"])', false],
  ['a.py', 'app_seed = os.environ["APP"]', false],
])('tells whether %s with %j reads a variable', async (path, code, isRead) => {
  inShell({ APP_SEED: '1' });
  const { advice } = await plan({ [path]: code }, { command: `env ${path}` });
  expect(joinChanges(advice)).toEqual(isRead ? { env: ['APP_SEED'] } : undefined);
});

it.each([
  ['flask db current', { '.flaskenv': 'FLASK_APP=shop.py' }],
  ['flask --app shop init', {}],
  ['celery -A shop worker', {}],
  ['uvicorn shop:app', {}],
])('follows %s to its app', async (command, more) => {
  inShell({ APP_SEED: '1' });
  const config = 'os.getenv("APP_SEED")\nconnect("sqlite:///b.db")';
  const files = { 'shop.py': 'import config', 'config.py': config, '.gitignore': '*.db', 'b.db': '1' };
  const { advice } = await plan({ ...files, ...more }, { command });
  expect(advice.flatMap(({ refusal }) => refusal?.without ?? []).sort()).toEqual(['APP_SEED', 'b.db']);
});

it.each([
  ['', 'a.py', false],
  ['import b', 'a.py', true],
  ['run(["sh", "c.sh"])', 'a.py', true],
])('with %j in %s, tells whether an ignored file of another script matters', async (code, command, matters) => {
  const files = {
    'a.py': code,
    'b.py': 'load("big.npy")',
    'c.sh': 'python b.py',
    '.gitignore': '*.npy',
    'big.npy': '',
  };
  expect((await plan(files, { command })).said.includes('big.npy')).toBe(matters);
});

it('names an absolute path in a configuration, but not one of the system or in a comment', async () => {
  const other = folderWith({ in: '', old: '' });
  const yaml = `input: ${other}/in\n# ${other}/old\nshell: /bin/sh\nnew: ${other}/new\nurl: http:/${other}/old`;
  const { said } = await plan({ 'config.yaml': yaml, 'a.js': 'open("config.yaml")' }, { command: 'env a.js' });
  expect(said).toBe(`config.yaml uses ${other}/in, which a node in AWS does not have.`);
});

it('names pointers of Git LFS', async () => {
  const pointer = `version https://git-lfs.github.com/spec/v1\noid sha256:${'0'.repeat(64)}\nsize 1\n`;
  const { advice } = await plan({ 'rows.csv': pointer, other: 'x'.repeat(pointer.length) });
  expect(advice).toMatchObject([{ text: expect.stringMatching(/: rows.csv.$/), commands: [['git', 'lfs', 'pull']] }]);
});

it('advises only to fetch an empty submodule, before and after the failure', async () => {
  const files = {
    '.gitmodules': '[submodule "x"]\n\tpath = lib\n[submodule "y"]\n\tpath = docs',
    'a.py': 'import lib.core',
  };
  const planned = await plan(files, { line: 'mkdir lib docs' });
  expect(planned.said).toBe('these submodules are empty: lib.');
  const lease = { state: 'failed', tail: "ModuleNotFoundError: No module named 'lib.core'\n" } as Lease;
  expect(JSON.stringify(await diagnose(planned, lease))).toContain('lib is an empty submodule');
});

it('creates the links whose targets the task has, except in its own folders', async () => {
  const files = { 'src/b.py': '', '.gitignore': '/ignored\n/data', 'ignored/x': '', 'data/x': '', '.env': '' };
  const links =
    'src:code .:up src/b.py:b.py ignored:hidden ignored/x:copy data:set nowhere:broken src:out .env:settings';
  const line = links.replace(/(\S+):(\S+)/g, 'ln -s $1 $2;');
  const { root } = await plan(files, { line });
  const { task, submission } = await planRun({
    folder: root,
    command: ['a.py'],
    fields: { output: 'out', data: [join(root, 'data')] },
  });
  expect(task.workdir?.links?.map(({ path, target }) => `${target}:${path}`)).toEqual([
    'src:code',
    'data:set',
    '.:up',
    'src/b.py:b.py',
  ]);
  expect(submission.folders[0]).toMatchObject({
    paths: expect.arrayContaining(['b.py', 'copy']),
    omissions: [{ topic: 'links', paths: ['broken', 'hidden', 'out'] }],
  });
  expect(submission.folders[0]?.paths).not.toContain('settings');
});

it('names the arguments that a sweep replaces', async () => {
  const { choices } = await plan(
    {},
    {
      command: 'a.py n={N} {M}',
      fields: { each: { N: ['1'] } },
    },
  );
  expect(choices).toMatchObject({
    replaced: expect.stringContaining("value in 'n={N}'. "),
  });
});

it.each([
  ['print(1)', false],
  ['open("../shared.py")', true],
  ['import shared', true],
])('tells whether %j needs the folder above', async (code, needs) => {
  const { advice, root } = await plan(
    { 's/b.py': code, 'shared.py': '' },
    { line: 'git init -q', command: 'b.py', inside: 's' },
  );
  expect(joinChanges(advice)?.project).toBe(needs ? root : undefined);
});

it('joins the changes of all advice', () => {
  const changes = [
    { project: '/a/b', with: ['x'], command: ['first'], extra: [] },
    { project: '/a', with: ['y', 'x'], command: ['second'], extra: ['e'] },
    { project: '/a/b/c' },
  ];
  expect(joinChanges(changes.map((one) => ({ changes: one })))).toEqual({
    project: '/a',
    with: ['x', 'y'],
    command: ['first'],
    extra: [],
  });
});

it.each([
  ['from an index', {}, { active: true }],
  [
    'from the folder above',
    { 'shared-1.dist-info/direct_url.json': '{"url": "file:///own"}' },
    { active: true, project: expect.any(String) },
  ],
])('advises on a module of the repository that is installed %s', async (_, record, changes) => {
  const interpreter = environmentWith({ 'shared-1.dist-info/INSTALLER': 'pip', ...record });
  const root = folderWith({
    's/t/b.py': 'import shared',
    'shared.py': '',
    '.git/HEAD': '',
    'requirements.txt': 'shared',
  });
  const planned = await planRun({ folder: join(root, 's/t'), command: ['b.py'], interpreter });
  expect(joinChanges(planned.advice)).toEqual(changes);
  const lease = { state: 'failed', tail: "ModuleNotFoundError: No module named 'shared'\n" } as Lease;
  expect((await diagnose(planned, lease))?.changes).toMatchObject(changes);
});

it('follows a configuration to the module that it names, but not a word to a file of another folder', async () => {
  inShell({ A_ONE: '1', A_TWO: '1', A_THREE: '1' });
  const { said } = await plan({
    'a.py': 'main(config_path="conf")  # build',
    'conf/model/big.yaml': '_target_: nets.big.Net',
    'conf/config.yaml': 'defaults: [model: big]',
    'nets/big.py': 'os.getenv("A_ONE")',
    'tools/build.py': 'os.getenv("A_TWO")',
    'build.sh': 'echo $A_THREE',
  });
  expect(said).toBe('nets/big.py reads the variable A_ONE, which your shell sets.');
});

it('repeats the advice on a likely failure if no rule explains the log', async () => {
  const planned = await plan({ 'package.json': '{"dependencies": {"a": "1"}}' }, { command: 'npx jest' });
  const found = await diagnose(planned, { state: 'failed', tail: 'something else\n' } as Lease);
  expect(found?.changes).toEqual({ setup: 'npm install' });
  expect(await diagnose(await plan({}), { state: 'failed', tail: 'something else\n' } as Lease)).toBeNull();
});

it('advises --git if a build takes its version from the repository', async () => {
  const planned = await plan({}, { line: `git init -q; ${COMMIT}` });
  const lease = { state: 'failed', tail: 'set the version with SETUPTOOLS_SCM_PRETEND_VERSION\n' } as Lease;
  expect((await diagnose(planned, lease))?.changes).toEqual({ git: true });
});

it.each([
  ['examples/b.py', true],
  ['b.py', false],
])('tells whether the project hides an installed package from %s', async (script, isHidden) => {
  const interpreter = environmentWith({ 'shared-1.dist-info/INSTALLER': 'pip' });
  const folder = folderWith({
    [script]: 'import shared',
    'shared/__init__.py': '',
    'pyproject.toml': '[project]\nname = "p"',
  });
  const { advice } = await planRun({ folder, command: [script], interpreter, fields: { active: true } });
  expect(advice.some(({ text }) => text.includes('imports shared from your project'))).toBe(isHidden);
});

it('reads no more of a project than an archive can have', async () => {
  const root = folderWith({ 'a.py': '', '.gitignore': '' });
  const sh = (line: string) => execFileSync('sh', ['-ec', line], { cwd: root });
  sh('mkdir set; for n in $(seq 201); do : > set/$n; done; git init -q; git add set');
  for (let n = 1; n <= 201; n++) truncateSync(join(root, `set/${n}`), 2 ** 20);
  expect(new Project(root).code()).toEqual([]);
  await expect(planRun({ folder: root, command: ['a.py'] })).rejects.toThrow('the limit is 200 MiB');
  sh('echo set > .gitignore');
  expect(new Project(root).code().map(({ path }) => path)).toEqual(['.gitignore', 'a.py']);
});

it('plans a run although the record of an imported package is damaged', async () => {
  const interpreter = environmentWith({ 'x-1.dist-info/INSTALLER': 'pip', 'x-1.dist-info/direct_url.json': '{' });
  const { advice } = await planRun({ folder: folderWith({ 'a.py': 'import x' }), command: ['a.py'], interpreter });
  expect(advice[0]?.text).toContain('a.py imports x');
});

it('blames no folder that was sent for a file that exists nowhere', async () => {
  const lease = { state: 'failed', tail: "No such file or directory: 'sub/new.txt'\n" } as Lease;
  expect(await diagnose(await plan({ 'sub/b': '' }), lease)).toBeNull();
});

it('advises to send only the inputs if the program rewrites a file of its data', async () => {
  const root = folderWith({ 'a.py': '', 'data/raw/a': '', 'data/made/b': '' });
  const planned = await planRun({ folder: root, command: ['a.py'], fields: { data: [join(root, 'data')] } });
  const lease = { state: 'failed', tail: "Permission denied: 'data/made/b'\n" } as Lease;
  expect((await diagnose(planned, lease))?.changes).toEqual({ data: [join(root, 'data/raw')] });
});

it('has a note only for a variable that native code reads, and that changes results', async () => {
  inShell({ OPENBLAS_CORETYPE: 'x', PYTENSOR_FLAGS: 'x', XLA_FLAGS: 'hidden' });
  const { advice } = await plan({ 'a.py': 'import jax', 'requirements.txt': 'jax', '.env': 'A=1' });
  expect(advice).toMatchObject([{ changes: { env: ['XLA_FLAGS'] } }]);
});

it.each([
  ["ModuleNotFoundError: No module named 'tensorflow'", 'KERAS_BACKEND', { env: ['KERAS_BACKEND'] }],
  ["ModuleNotFoundError: No module named 'tensorflow'", undefined, { with: ['tensorflow'] }],
  ["ModuleNotFoundError: No module named 'tensorflow'\nValueError: no backend", undefined, undefined],
  [
    "ModuleNotFoundError: No module named 'tensorflow'\nValueError: set KERAS_BACKEND",
    undefined,
    { env: ['KERAS_BACKEND'] },
  ],
])('answers %j, after a library has read %s, with %j', async (log, unsetVariables, changes) => {
  inShell({ KERAS_BACKEND: 'jax' });
  const lease = {
    state: 'failed',
    ...describeTail(`${log}\n`, `${log}\n`, unsetVariables ? { unsetVariables } : {}),
  } as Lease;
  expect((await diagnose(await plan({}), lease))?.changes).toEqual(changes);
});

it('uses the dependency file beside the script, and asks if the root has another', async () => {
  const files = { 'src/b.py': 'import six', 'src/requirements.txt': 'six==1.15.0\nidna' };
  const alone = await plan(files, { command: 'src/b.py' });
  expect([alone.choices.packages, alone.said]).toEqual(['from src/requirements.txt', '']);
  const { advice } = await plan({ ...files, 'requirements.txt': 'idna' }, { command: 'src/b.py' });
  expect(advice).toMatchObject([{ refusal: { without: 'src/requirements.txt' }, changes: { with: ['six==1.15.0'] } }]);
});

it('suggests a secret for a credential that the code reads', async () => {
  inShell({ SLACK_WEBHOOK_URL: 'https://example.com/a', SEED: '1' });
  const { advice } = await plan({ 'a.py': 'os.environ["SLACK_WEBHOOK_URL"], os.environ["SEED"]' });
  expect(joinChanges(advice)).toEqual({ env: ['SEED'], secret: ['SLACK_WEBHOOK_URL'] });
});

const installed = (...names: string[]): Files => ({
  ...Object.fromEntries(names.map((name) => [`${name}.dist-info/INSTALLER`, 'pip'])),
  ...(names.includes('synkti-1') && { 'synkti-1.dist-info/METADATA': 'Requires-Dist: attrs\n' }),
});
const CONDA = 'channels: [conda-forge]\ndependencies:';

it.each([
  [{ 'requirements.txt': 'attrs==2' }, installed('synkti-1', 'attrs-1', 'pip-1'), '', undefined],
  [{ 'requirements.txt': 'attrs==2' }, installed('synkti-1', 'attrs-1', 'six-1'), 'attrs 2 (you have 1)', true],
  [{ 'requirements.txt': 'attrs==2\nidna' }, installed('attrs-1'), 'attrs 2 (you have 1)', undefined],
  [{ 'requirements.txt': 'attrs==2\nidna; os_name == "nt"' }, installed('attrs-1'), 'attrs 2 (you have 1)', true],
  [{ 'requirements.txt': 'trio', 'a.py': 'import attrs' }, installed('synkti-1', 'attrs-1'), '', undefined],
  [{ 'requirements.txt': 'attrs==2', 'a.py': 'import idna' }, installed('attrs-1'), '', undefined],
  [{ 'environment.yml': `${CONDA} [python, pyyaml]` }, installed('six-1'), '', undefined],
  [{ 'environment.yml': `${CONDA} [python, tzdata ==2026c h1_0]` }, installed('tzdata-2026.6'), '', undefined],
  [{ 'environment.yml': `${CONDA} [python=3.10, six ==1.2 h1_0]` }, installed('six-1'), 'six 1.2 (you have 1)', true],
])('compares %j with the environment %j', async (files, packages, difference, active) => {
  const folder = folderWith({ 'a.py': '', ...files });
  const { advice } = await planRun({ folder, command: ['a.py'], interpreter: environmentWith(packages) });
  expect(advice.map(({ text }) => text).join()).toBe(difference && `the task gets ${difference}.`);
  expect(joinChanges(advice)?.active).toBe(active);
});

it.each([
  [
    { 'environment.yml': 'Dependencies: [six]' },
    /no packages under \W+dependencies\W+ and conda ignores \W+Dependencies/,
  ],
  [{ 'pixi.toml': '', 'pixi.lock': '' }, /conda-environment --from-lockfile environment.yml/],
  [{ 'pixi.toml': '' }, /conda-environment environment.yml/],
  [{ 'pixi.lock': '', 'environment.yml': `${CONDA}\n- python >=3.13` }, /does not have the versions of pixi.lock/],
  [{ 'pixi.lock': '', 'environment.yml': `${CONDA}\n- python ==3.13.1 h1_0` }, /^\[\]$/],
  [{ Pipfile: '', 'requirements.txt': '', '.gitignore': 'requirements.txt' }, /^(?!.*pipenv)/],
])('advises on the files %j', async (files, pattern) => {
  expect(JSON.stringify((await plan(files)).advice)).toMatch(pattern);
});

it('suggests Rust from conda-forge for the cargo of rustup', async () => {
  const tail = "error: rustup could not choose a version of cargo to run, because one wasn't specified explicitly\n";
  const found = await diagnose(await plan({}, { command: 'make' }), { state: 'failed', tail } as Lease);
  expect(found?.changes).toEqual({ with: ['conda:rust'] });
});

it('suggests no environment that has never run the modules above the folder', async () => {
  const root = folderWith({ 's/b.py': 'import attrs, own', 'own.py': 'import idna', '.git/HEAD': '' });
  const interpreter = environmentWith(installed('attrs-1'));
  const { advice } = await planRun({ folder: join(root, 's'), command: ['b.py'], interpreter });
  expect(joinChanges(advice)).toMatchObject({ project: root });
  expect(joinChanges(advice)?.active).toBeUndefined();
});

it.each([
  ['uv run a.py', { 's/a.py': '# /// script\n# dependencies = ["click"]\n# ///\nimport click' }, /^$/],
  ['pixi run a', { 's/pixi.toml': '' }, /^the default nodes in AWS have no pixi[^.]*\.$/],
])('advises no other packages for %s, which brings its own', async (command, files, said) => {
  const above = { 'pyproject.toml': '', '.git/HEAD': '' };
  expect((await plan({ ...files, ...above }, { command, inside: 's' })).said).toMatch(said);
});

it('finds the member of a workspace whose package is named after the missing module', async () => {
  const entry = (name: string, rest = '') => `[[package]]\nname = "${name}"\nversion = "1"\n${rest}\n`;
  const lock = `version = 1\n[manifest]\nmembers = ["root", "lib"]\n${entry('root', 'source = { virtual = "." }')}${entry('lib', 'dependencies = [{ name = "cowsay-python" }]')}${entry('cowsay-python')}`;
  const planned = await plan({
    'pyproject.toml': '[project]\nname = "root"\nversion = "1"\n[tool.uv.workspace]',
    'uv.lock': lock,
  });
  const lease = { state: 'failed', tail: "ModuleNotFoundError: No module named 'cowsay'\n" } as Lease;
  expect((await diagnose(planned, lease))?.changes?.command).toContain('--all-packages');
});
