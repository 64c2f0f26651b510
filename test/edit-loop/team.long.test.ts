/** Several people on one cluster: a project's settings, detached runs, and the labels of tasks. */
import { execFileSync } from 'node:child_process';
import { existsSync, utimesSync } from 'node:fs';
import { join } from 'node:path';
import { readCommit } from '@synkti/jobs/test/internals';
import { submitted } from '@synkti/jobs/test/tasks/idle-cluster';
import { afterEach, beforeEach, expect, it, vi } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  become('ada');
});
afterEach(() => {
  vi.unstubAllEnvs();
  return lab.close();
});

function become(name: string): void {
  lab.write({ '.gitconfig': `[user]\nname = ${name}\nemail = ${name}@example.com` }, name);
  vi.stubEnv('GIT_CONFIG_GLOBAL', join(lab.directory, name, '.gitconfig'));
}

const type = (line: string) => lab.synkti(...line.split(' '));
const run = (line: string) => type(`run --workdir job ${line}`);
const shell = (line: string) => String(execFileSync('sh', ['-ec', line], { cwd: join(lab.directory, 'job') })).trim();
const commitAll = () => shell('git init -q; git add -A; git commit -qm a --allow-empty; git rev-parse HEAD');
const listed = async (line: string): Promise<{ id: string }[]> =>
  JSON.parse((await type(`tasks list ${line} --json`)).out).tasks;
const idsOf = async (line: string) => (await listed(line)).map(({ id }) => id).join(' ');

it('continues with the settings that the old task got from the project, and takes no new ones', async () => {
  lab.startNode();
  const toml = 'data = "data"\ncheckpoint = "ck"\nenv = { A = "old", B = "old" }';
  lab.write({ 'synkti.toml': toml, 'data/a': 'x', 'a.sh': `echo $A $B $C $(cat data/a); : > ck/a; ${MARK}; exit 3` });
  const first = await run('--id a a.sh');
  expect(first).toMatchObject({ code: 3, out: 'old old x\n' });
  expect(first.said).toContain('Settings from job/synkti.toml: --checkpoint ck, --data job/data, --env A, --env B');
  lab.write({ 'synkti.toml': 'env = { A = "new", B = "new", C = "new" }' });
  await lab.settle();
  const second = await run('--id b --continue a --env B=flag');
  expect(second.out).toBe('old flag x\n');
  expect(second.said).toContain('job/synkti.toml is not used with --continue');
  lab.write({ 'data/.env': '' });
  expect((await run('--continue b')).said).toContain('may be private: .env');
});

it('names the file of an invalid value, and keeps a rehearsal from reading the shell', async () => {
  lab.write({ 'synkti.toml': 'memory = "much"', 'a.sh': '' });
  expect(await run('a.sh')).toMatchObject({ code: 2, said: expect.stringContaining('synkti.toml: --memory much') });
  for (const key of ['output', 'checkpoint', 'setup-file']) {
    lab.write({ 'synkti.toml': `setup = "true"\n${key} = "../ada"` });
    expect((await run('--dry-run a.sh')).code, key).toBe(2);
  }
  lab.write({ 'synkti.toml': 'secret = "TOKEN"\ngpus = 1\ncheckpoint = "ck"' });
  expect((await run('--rehearse --dry-run a.sh')).said).toContain('add --secret TOKEN');
  expect((await run('--rehearse --dry-run --secret TOKEN a.sh')).said).toMatch(/resume from ck.*cannot honor --gpus 1/);
});

it("gives a project's settings a secret only after the user has passed it for that directory", async () => {
  await lab.pipe('value', 'secrets', 'set', 'TOKEN');
  const files = { 'synkti.toml': 'secret = "TOKEN"', 'a.sh': '' };
  lab.write(files);
  const refusal = { code: 2, said: expect.stringContaining('add --secret TOKEN once') };
  expect((await run('--dry-run --secret TOKEN a.sh')).code).toBe(0);
  expect((await run('--detach --secret none a.sh')).code).toBe(0);
  expect(await run('--detach a.sh')).toMatchObject(refusal);
  expect((await run('--detach --secret TOKEN a.sh')).code).toBe(0);
  expect(await run('--detach a.sh')).toMatchObject({ code: 0, said: expect.stringContaining('--secret TOKEN') });
  lab.write({ 'synkti.toml': 'secret = ["TOKEN", "OTHER"]' });
  expect((await run('--detach a.sh')).said).toContain('add --secret OTHER once');
  lab.write(files, 'clone');
  expect(await type(`run --detach --workdir ${join(lab.directory, 'clone')} a.sh`)).toMatchObject(refusal);
});

it('notes a --detach after the program', async () => {
  lab.write({ 'a.py': '' });
  expect((await run('--dry-run a.py --detach')).said).toContain('a.py gets --detach');
});

it('attaches without the project, before and after the end', async () => {
  lab.write({ 'a.sh': 'seq 3000; echo a > model; exit 7' });
  const detached = await run('--id a --detach a.sh');
  expect(detached).toMatchObject({ code: 0, out: 'a\n', advice: [['run', '--attach', 'a']] });
  expect(existsSync(join(lab.directory, 'synkti-results'))).toBe(false);
  const out = `${shell('seq 3000')}\n`;
  lab.write({ job: null }, '.');
  vi.stubEnv('HOME', lab.directory);
  lab.startNode();
  for (const folder of ['a', 'a_2']) {
    expect(await type('run --attach a')).toMatchObject({ code: 7, out });
    expect(filesIn(join(lab.directory, 'synkti-results', folder))).toEqual({ model: 'a\n' });
    await lab.settle();
  }
  for (const words of ['b', 'a a.sh', 'a --cpus 1', 'a --detach', 'a --dry-run', 'a --rehearse']) {
    expect((await type(`run --attach ${words}`)).code, words).toBe(2);
  }
});

it('ends a sweep with its table on stderr, and sorts it', async () => {
  lab.startNode();
  lab.write({ 'a.sh': 'echo "{\\"loss\\": $LR}"' });
  const { out, err } = await run('--id s --each LR=10,NaN,9,1e-4 a.sh');
  expect(out).toBe('');
  expect(err).toMatch(/VALUES +loss\ns-0 +done .* LR=10 +10\n.*\n.*\ns-3 .* 0\.0001\n$/);
  expect(Object.keys(JSON.parse((await type('run --attach s --json')).out).tasks[3])).not.toContain('user');
  expect((await type('run --attach s-2')).out).toBe('{"loss": 9}\n');
  expect(await idsOf('s --sort loss')).toBe('s-3 s-2 s-0 s-1');
  expect(await idsOf('s --sort=-loss')).toBe('s-0 s-2 s-3 s-1');
  expect((await type('tasks --sort LR')).out.match(/^s-\d/gm)).toEqual(['s-3', 's-2', 's-0', 's-1']);
  expect(await type('tasks --sort los')).toMatchObject({ code: 2, said: expect.stringContaining('loss, LR') });
});

it('labels tasks without making a repeated submission different', async () => {
  lab.write({ 'a.sh': '' });
  const first = commitAll();
  await type('submit --workdir job --id s --array 0 -- true');
  become('bob');
  const second = commitAll();
  expect((await type('submit --workdir job --id s --array 0-1 -- true')).said).toContain('already existed');
  lab.write({ 'new.sh': '' });
  await type('submit --workdir job --id t -- true');
  expect((await submitted(lab.bucket, 't')).requires).toBeUndefined();
  for (const isArchived of [false, true]) {
    if (isArchived && lab.startNode()) await lab.settle();
    expect(await listed('s t')).toMatchObject([
      { user: 'ada@example.com', commit: first, dirty: false },
      { user: 'bob@example.com', commit: second, dirty: false },
      { user: 'bob@example.com', commit: second, dirty: true },
    ]);
    expect(await idsOf('--mine --sort task')).toBe('s-1 t');
  }
  expect((await type('tasks --mine')).said).toContain(`bob@example.com ${second.slice(0, 8)}-dirty`);
  expect((await type('tasks')).said).not.toContain('USER');
  vi.stubEnv('COLUMNS', '50');
  expect((await type('tasks list t --sort user')).said).toContain('USER');
  vi.stubEnv('COLUMNS', undefined);
  expect((await type('tasks show s')).said).toContain('User ada@example.com bob@example.com');
  expect((await type('tasks show t')).said).toContain(`${second}, with uncommitted changes`);
  expect((await type('tasks cancel t --mine')).code).toBe(2);
  become('cy');
  expect((await type('tasks --mine')).out).toBe('Found no tasks that cy@example.com has submitted.\n');
});

it("runs no program of a repository's settings, and has no commit for an ignored folder", async () => {
  const folder = join(lab.directory, 'job');
  lab.write({ '.gitattributes': 'a filter=x', '.gitignore': 'scratch', a: 'a', 'scratch/a': '' });
  expect(await readCommit(folder)).toEqual({});
  const commit = commitAll();
  shell(
    'git config filter.x.clean "touch ran; cat"; git config filter.x.required true; git config core.fsmonitor "touch ran"',
  );
  utimesSync(join(folder, 'a'), 1e9, 1e9);
  expect(await readCommit(folder)).toEqual({ commit, dirty: false });
  expect(existsSync(join(folder, 'ran'))).toBe(false);
  expect(await readCommit(join(folder, 'scratch'))).toEqual({});
  // The command line of Git cannot turn off a filter with such a name.
  shell('git config filter.a=b.clean cat');
  expect(await readCommit(folder)).toEqual({});
});
