/** Compares the links of a project with a plain run, and reads the last lines of `synkti run`. */
import { execFileSync } from 'node:child_process';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { filesIn, type Lab, MARK, openLab } from './lab.ts';

let lab: Lab;
beforeEach(async () => {
  lab = await openLab();
  lab.startNode();
});
afterEach(() => lab.close());

const run = (id: string, ...words: string[]) => lab.synkti('run', '--id', id, '--workdir', 'job', ...words);
const sh = (line: string) => execFileSync('sh', ['-ec', line], { cwd: join(lab.directory, 'job'), encoding: 'utf8' });
const lastLines = ({ err }: { readonly err: string }): string => err.replace(/^.* is done,/s, '').replace(/\s+/g, ' ');

it.each([[[]], [['--checkpoint', '.']], [['--setup', 'true']]])(
  'keeps the links of a project with %j',
  async (flags) => {
    lab.write({ 'src/a': 'old\n', 'src/main.py': 'import helper', 'src/helper.py': 'print(1)' });
    sh('mkdir only; ln -s ../src only/code; ln -s src/a alias; ln -s src/main.py main.py');
    const line = 'python3 -B main.py; echo new > alias; cat only/code/a; echo b > only/code/b; find . -name a';
    const { out, said } = await run('a', ...flags, 'sh', '-ec', line);
    expect(out, said).toBe(sh(line));
    expect(filesIn(join(lab.directory, 'synkti-results/a'))).toEqual({ 'src/a': 'new\n', 'src/b': 'b\n' });
  },
);

it('has the links again when a task resumes, and lets the results of another task replace one', async () => {
  lab.write({ 'src/a': 'old\n' });
  sh('ln -s src code; ln -s src/a alias');
  const line = `[ -e code/b ] && exec cat code/b; echo saved > code/b; rm alias; echo own > alias; ${MARK}; exit 1`;
  expect(await run('a', '--checkpoint', '.', '--retries', '1', 'sh', '-c', line)).toMatchObject({ out: 'saved\n' });
  expect((await run('b', '--results-from', 'a', 'cat', 'alias', 'code/a')).out).toBe('own\nold\n');
});

it('repeats a note that can mean a wrong result after a long log, and for a task that was detached', async () => {
  lab.write({ '.env': '', 't.sh': 'true' });
  const note = 'can hold credentials: .env.';
  expect((await run('short', 't.sh')).said.split(note)).toHaveLength(2);
  expect(lastLines(await run('a', 'seq', '500'))).toContain(note);
  await run('b', '--detach', 't.sh');
  expect(lastLines(await lab.synkti('run', '--attach', 'b'))).toContain(note);
});

it('creates no link behind one that the setup has made', async () => {
  lab.write({ 'src/a': '', 'sub/b': '' });
  sh('ln -s ../src sub/code');
  const ran = await run('a', '--setup', 'rm -r sub; ln -s src sub', 'ls', 'src');
  expect(ran).toMatchObject({ code: 0, out: 'a\n' });
});
