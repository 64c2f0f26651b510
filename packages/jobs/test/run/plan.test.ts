import { execFileSync } from 'node:child_process';
import { generateKeyPairSync } from 'node:crypto';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { homedir, tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import type { Room } from '@synkti/aws/tasks/room';
import { unzip } from '@synkti/aws/zip';
import { namedTypes } from '@synkti/core/tasks/node-types';
import { expect, it, onTestFinished } from 'vitest';
import { adviceText } from '../../src/run/correction.ts';
import { planRun, type RunRequest } from '../../src/run/plan.ts';
import { Project } from '../../src/run/project.ts';

async function plan(files: Record<string, string | Buffer>, request: Partial<RunRequest> = {}, room?: Room) {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-plan-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  for (const [path, content] of Object.entries({ 'a.py': '', ...files })) {
    mkdirSync(dirname(join(folder, path)), { recursive: true });
    writeFileSync(join(folder, path), content);
  }
  const ofRun = { folder, command: ['a.py'], isFlags: true, reportsLostFiles: true };
  const { submission, task, choices, advice } = await planRun({ ...ofRun, ...request }, room);
  const entries = submission.folders.flatMap(({ body }) => unzip(body));
  const sent = Object.fromEntries(entries.map(({ path, bytes }) => [path, String(bytes)]));
  const own = Object.keys(sent).filter((path) => !path.startsWith('.synkti'));
  const ofSetup = task.workdir?.setupFiles?.map((path) => sent[path]);
  const notes = [...submission.notes, ...advice.map((one) => adviceText(one, true))].join(' ');
  return { folder: realpathSync(folder), task, choices, sent, own, ofSetup, notes };
}

const PYPROJECT = '[project]\nname = "p"\nversion = "1"\n';
const INLINE = '\ufeff# /// script\r\n# dependencies = ["six"]\r\n# ///\r\n';
const SOURCES = Object.entries({
  'a.py': INLINE,
  'uv.lock': '',
  'poetry.lock': '',
  'environment.yml': 'dependencies: [six]',
  'requirements.txt': 'six',
  'pyproject.toml': PYPROJECT,
});

it.each(SOURCES.map(([name], at) => [name, at] as const))(
  'prefers %s, and repeats no setup after an edit',
  async (name, at) => {
    const files = Object.fromEntries(SOURCES.slice(at));
    const { choices, ofSetup } = await plan(files);
    expect(choices.packages.split(' (')[0]).toContain(name);
    expect(ofSetup).toBeDefined();
    const edited = await plan({ ...files, 'a.py': `${files['a.py'] ?? ''}print(1)` }, { files: { 'x.py': 'x' } });
    expect(edited.ofSetup).toEqual(ofSetup);
    expect(edited.sent['.synkti-run/lib/x.py']).toBe('x');
  },
);

it.each([
  'synkti',
  'Synkti[all]>=0.7 ; python_version > "3"',
  'synkti==0.7.0 \\\n  --hash=sha256:00',
  'synkti @ file:///wheels/synkti-0.7.0-py3-none-any.whl',
  '../wheels/synkti-0.7.0-py3-none-any.whl',
])('does not install %s', async (line) => {
  const included = Buffer.from(`\ufeff${line}\r\nsynktify # other\r\n`, 'utf16le');
  const { sent } = await plan({ 'requirements.txt': '-r more/b.txt\nsix', 'more/b.txt': included });
  expect(sent['.synkti-run/requirements.txt']).toBe('synktify\nsix\n');
});

it.each([
  '--extra-index-url https://example.com/x',
  '-i https://example.com',
  'x @ git+https://example.com/x',
  'x[a]==1',
])('takes %s for no path', async (line) => {
  expect((await plan({ 'requirements.txt': line })).sent['.synkti-run/requirements.txt']).toBe(`${line}\n`);
});

it.each([
  [{}, { folder: homedir() }, 'is your home folder'],
  [{}, { folder: '/' }, 'your home folder'],
  [{}, { command: ['b.py'] }, 'b.py does not exist'],
  [{ '.gitignore': 'a.py' }, {}, 'Add the line !/a.py'],
  [{ 'requirements.txt': '-e ../lib' }, {}, 'needs ../lib'],
  [{ 'requirements.txt': '-r b.txt' }, {}, 'b.txt does not exist'],
  [{ 'pyproject.toml': '[project' }, {}, 'Cannot read pyproject.toml'],
  [{ 'environment.yml': 'a: [' }, {}, 'Cannot read environment.yml'],
])('refuses %j with %j', async (files, request, text) => {
  await expect(plan(files, request)).rejects.toThrow(text);
});

it('names the private files, and sends them only with the lines that it advises', async () => {
  const files = {
    '.env': '',
    '.env.example': '',
    'k/a.pem': 'PRIVATE KEY-----',
    'k/ca.pem': '',
    '.netrc': '',
    'ck/state': '',
  };
  const request = { command: ['true'], fields: { checkpoint: './ck/' } };
  const { own, notes } = await plan(files, request);
  expect(own.sort()).toEqual(['.env.example', 'a.py', 'k/ca.pem']);
  expect(notes).toContain('.env, .netrc, k/a.pem');
  const allowed = await plan({ ...files, '.synktiignore': notes.match(/!\S+/g)?.join('\n') ?? '' }, request);
  expect(allowed.own.filter((path) => !own.includes(path))).toEqual(['.env', 'ck/state']);
});

it.each(['', 'ck/', '*.pt', 'ck\n*.pt', 'runs/', 'runs/ck/*', 'runs/*'])(
  'names a local checkpoint, and sends it with the advised lines, if Git ignores %j',
  async (rules) => {
    const files = { '.gitignore': rules, 'runs/ck/last/state.pt': '' };
    const request = { fields: { checkpoint: 'runs/ck' } };
    const { own, notes } = await plan(files, request);
    expect(own).not.toContain('runs/ck/last/state.pt');
    const allowed = await plan({ ...files, '.synktiignore': notes.match(/!\S+/g)?.join('\n') ?? '' }, request);
    expect(allowed.own).toContain('runs/ck/last/state.pt');
    const without = await plan({ '.gitignore': rules, 'runs/other.pt': '' }, request);
    expect(allowed.notes + without.notes).not.toContain('is not sent');
  },
);

it.each([
  ['save("ck")', { checkpoint: 'ck' }, true],
  ['os.environ["SYNKTI_CHECKPOINT_DIR"]', { checkpoint: 'ck' }, true],
  ['os.environ["SYNKTI_CHECKPOINT_MARKER"]', { checkpoint: 'ck' }, false],
  ['synkti.checkpoint.save(1)', { checkpoint: 'ck' }, false],
  ['', { checkpoint: {} }, false],
  ['', { suspend: true }, false],
  ['', {}, false],
])('tells whether %j with %j lacks a marker', async (code, fields, isNamed) => {
  expect((await plan({ 'a.py': code }, { fields })).notes.includes('mark its checkpoints')).toBe(isNamed);
});

it.each([
  ['ck', 'ck/'],
  ['.', 'the files that it wrote'],
])('says what a program with the checkpoint %j must resume from', async (checkpoint, source) => {
  const { choices } = await plan({}, { fields: { checkpoint } });
  expect(choices.interruption).toContain(`must resume from ${source}`);
});

it.each([
  [{}, { folder: '.synkti-checkpoint', isAutomatic: true }],
  [{ checkpoint: { interval: '1m' } }, { folder: '.synkti-checkpoint', isAutomatic: true, intervalMs: 60_000 }],
  [{ checkpoint: 'ck' }, { folder: 'ck', isAutomatic: undefined }],
])('leaves the checkpoint to the program unless %j names a folder', async (fields, expected) => {
  const { task } = await plan({}, { fields });
  expect({ isAutomatic: undefined, ...task.checkpoint }).toMatchObject(expected);
  expect(task.requires).toContain('exactSaves');
});

const HANDLER = "process.on('SIGUSR1', save)";

it.each([
  ['node a.js', { 'a.js': '', 'other.js': HANDLER, 'node_modules/x/a.js': HANDLER }, '.', ['node']],
  ['node a.js', { 'a.js': "require('./lib')", 'lib/index.js': HANDLER }, '.', undefined],
  ['npm start', { 'a.js': '', 'b.rb': 'trap("USR1")', 'c.php': '' }, '.', ['node', 'php']],
  ['ruby -e 1', {}, '.', ['ruby']],
  ['node a.js', { 'a.js': `const help = "reads /*.csv";\n${HANDLER}\n/* end */` }, '.', undefined],
  ['node a.js', { 'a.js': 'f(); // not SIGUSR1\n/* SIGUSR1 */' }, '.', ['node']],
  ['npx tool', {}, '.', undefined],
  ['npx tool', {}, undefined, ['node', 'ruby', 'php']],
  ['node a.js', { 'a.js': '' }, { folder: '.', notify: 'signal' }, undefined],
])('keeps SIGUSR1 from the runtimes of %s with %j and the checkpoint %j', async (line, files, checkpoint, skips) => {
  const { task } = await plan(files, { command: line.split(' '), fields: { checkpoint } });
  expect(task.checkpoint?.notify).toEqual({ by: 'signal', skips });
});

it.each([
  ['m7g.large', {}, 2, 4_096],
  ['c7g.large', {}, 2, 2_816],
  ['r7g.medium', {}, 1, 4_096],
  ['m7g.medium', { cpus: 2, memory: '4G' }, 2, 4_096],
])('lowers only the defaults that %s does not hold', async (type, fields, cpus, memoryMiB) => {
  const allowed = { types: namedTypes([type]) ?? [], memoryMiB: null };
  const room = { memoryMiB: null, gpuMemoryMiB: 0, gpus: null, source: '', allowed };
  expect((await plan({}, { fields }, room)).task).toMatchObject({ cpus, memoryMiB, retries: 0 });
});

it('names a flag of ours after the program, unless the code knows it', async () => {
  const { notes } = await plan({ 'a.py': 'add_argument("--gpus")' }, { command: ['a.py', '--local', '--gpus', '1'] });
  expect(notes).toContain('a.py gets --local,');
});

it.each([
  ['add_argument("--lr"); log({"LR": 1})', true],
  ['os.environ["lr"]', true],
  ['os.environ["LR"]', false],
  ["os.environ.get(\n        'LR', 1)", false],
  ['os.getenv("LR")', false],
  ['option("--lr", envvar="LR")', false],
])('tells whether %j ignores the variable of a sweep', async (code, isNamed) => {
  const { notes } = await plan({ 'a.py': code }, { fields: { each: { LR: ['1', '2'] } } });
  expect(notes.includes(`--lr '{LR}'`)).toBe(isNamed);
});

it('refuses an output that an interruption would cut, unless the caller reports that', async () => {
  const files = { 'a.py': 'import synkti.checkpoint' };
  const fields = { output: '.', checkpoint: 'ck' };
  await expect(plan(files, { fields, reportsLostFiles: false })).rejects.toThrow('and lose the other files');
  expect((await plan(files, { fields })).task.checkpoint).not.toBeNull();
});

it('installs nothing for an image, and gives a suspended program no checkpoint folder', async () => {
  const files = { 'requirements.txt': 'six', 'a.py': 'import synkti.checkpoint' };
  const { task } = await plan(files, { fields: { image: 'python:3' } });
  expect([task.work, task.workdir?.setup]).toMatchObject([{ args: ['python', 'a.py'] }, undefined]);
  expect(task.environment).toEqual({ PYTHONPATH: '/synkti/work/.synkti-run/lib' });
  expect((await plan(files, { fields: { suspend: true } })).choices.interruption).toContain('from its memory');
});

const KEY = generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }).toString();

it('tells credentials from files that only look like them', async () => {
  const names = ['rootkey.csv', 'prod.env', '.dvc/config.local', 'terraform.tfstate'];
  const secret = {
    ...Object.fromEntries(names.map((name) => [name, ''])),
    gh_key: KEY,
    'account.json': JSON.stringify({ key: KEY }),
    'token.json': '{"refresh_token": "x"}',
  };
  const plain = {
    'a.py': `HEADER = '''\n${KEY.split('\n')[0]}\n'''`,
    'example.env': '',
    'model/token.json': '{"access_token": 7, "token": "<s>"}',
  };
  const { own, notes } = await plan({ ...secret, ...plain }, { command: ['true'] });
  expect(own).toEqual(Object.keys(plain));
  for (const name of Object.keys(secret)) expect(notes).toContain(name);
});

it('leaves out a link to credentials, and what Git ignores outside .gitignore', async () => {
  const { folder } = await plan({
    '.env': '',
    'mine/x': '',
    'wanted/x': '',
    diary: '',
    rules: 'mine\nwanted\ndiary\nrules',
    '.synktiignore': '!/wanted/',
  });
  symlinkSync('.env', join(folder, 'settings'));
  execFileSync('sh', ['-c', 'git init -q && git config core.excludesFile rules'], { cwd: folder });
  const { scan } = new Project(folder);
  expect(scan.files.map(({ path }) => path)).toEqual(['.synktiignore', 'a.py', 'wanted/x']);
  expect((await plan({}, { folder, command: ['true'] })).notes).toContain('.env, settings');
});

it('names the packages of a folder above, and an absolute path to a new file', async () => {
  const { folder } = await plan({ 'pyproject.toml': PYPROJECT, 'sub/b.py': '' });
  const { notes } = await plan({}, { folder: `${folder}/sub`, command: ['b.py', `${folder}/sub/o.txt`] });
  expect(notes).toMatch(/pyproject.toml is not sent.*appears in the command/);
});

it('names the dependencies that a lock file lacks', async () => {
  const { notes } = await plan({
    'pyproject.toml': `${PYPROJECT}dependencies = ["A_b>1", "six"]`,
    'poetry.lock': '[[package]]\nname = "a-b"',
  });
  expect(notes).toContain('poetry.lock is out of date');
});
