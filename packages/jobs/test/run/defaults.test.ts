import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, realpathSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { register } from '@synkti/cli/test/internals';
import { UserError } from '@synkti/core/text/user-error';
import { Command } from 'commander';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { applyDefaults } from '../../src/run/defaults/apply.ts';
import { ALLOWED_KEYS, REFUSED_KEYS } from '../../src/run/defaults/keys.ts';
import { lineOfFlags, type TaskFlags } from '../../src/tasks/submit/task-flags.ts';

const start = process.cwd();
let top: string;
let notes: string[];
beforeEach(() => {
  top = realpathSync(mkdtempSync(join(tmpdir(), 'synkti-defaults-')));
  notes = [];
  process.chdir(top);
  write({ 'outside/a': 'cpus = 1', 'project/data/a': '', 'project/sub/a.py': '' });
  process.chdir('project');
});
afterEach(() => {
  process.chdir(start);
  rmSync(top, { recursive: true });
});

function write(files: Record<string, string>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(path), { recursive: true });
    writeFileSync(path, text);
  }
}

function fieldsOf(toml: string | null, flags: TaskFlags = {}) {
  if (toml !== null) write({ 'synkti.toml': toml });
  return lineOfFlags(applyDefaults(flags, (note) => notes.push(note)).flags, true);
}

it('has one decision for each flag of run', () => {
  const program = new Command();
  register(program);
  const flags = program.commands[0]?.options.map(({ long }) => long?.slice(2));
  expect([...ALLOWED_KEYS, ...REFUSED_KEYS.keys()].sort()).toEqual(flags?.sort());
  for (const key of REFUSED_KEYS.keys()) expect(() => fieldsOf(`${key} = "a"`)).toThrow(`pass --${key} on the`);
  for (const { long = '', required } of program.commands[0]?.options ?? []) {
    if (REFUSED_KEYS.has(long.slice(2))) continue;
    const value = required ? (long === '--env' ? 'A=1' : 'data') : true;
    const name = long.slice(2).replace(/-(.)/g, (_, letter) => letter.toUpperCase());
    expect(fieldsOf(`${long.slice(2)} = ${JSON.stringify(value)}`)).toEqual(lineOfFlags({ [name]: value }, true));
  }
});

it('lets flags replace values and lists, and merges variables by name', () => {
  const toml =
    '\ufeffcpus = 4\r\nmemory = "8G"\r\nwith = ["a"]\r\ncheckpoint = "ck"\r\nsecret = ["S", "B"]\r\n[env]\r\nA = "$HOME"\r\nB = 1\r\nC = 1';
  expect(fieldsOf(toml, { cpus: '1', with: ['b'], env: ['B=2'], each: ['C=3,4'], notify: 'none' })).toEqual({
    cpus: '1',
    memory: '8G',
    with: ['b'],
    checkpoint: { folder: 'ck', notify: 'none' },
    env: { A: '$HOME', B: '2' },
    secrets: { S: null },
    each: { C: ['3', '4'] },
  });
});

it.each([
  ['checkpoint = "ck"\nnotify = "none"', { suspend: true }],
  ['setup = "make"\nextra = "a"', { active: true }],
  ['gpu-memory = "8G"', { gpus: '0' }],
  ['image = "a"', { continue: 'old', with: ['b'] }],
  ['data = "../outside"', { data: ['../outside'] }],
  ['output = "out"\nretries = 2\nenv = { A = 1 }', { continue: 'old' }],
  ['checkpoint-interval = "1m"', { checkpointInterval: 'none' }],
  ['', { output: 'none' }],
  ['git = false\nwith = []', {}],
])('takes nothing from %j with %j', (toml, flags) => {
  expect(fieldsOf(toml, flags)).toEqual(lineOfFlags(flags, true));
});

it.each([
  ['time_limit = "1h"', /"time_limit" in synkti.toml is not a setting.*time-limit/],
  ['[tool.synkti]\ncpus = 1', /Remove that header/],
  ['cpus = ', /Cannot read synkti.toml/],
  ['cpus = [1]', /must be one string/],
  ['git = "no"', /true or false/],
  ['env = ["HOME"]', /cannot read variables of your shell/],
  ['env = { V = 3.10 }', /strings in quotes/],
  ['secret = ["A=arn:aws:x"]', /only names/],
  ['with = ["../outside"]', /only package names/],
  ['with = ["a @ https://example.com/$TOKEN"]', /only package names/],
  ['data = "~/a"', /only relative paths/],
  ['data = "/a"', /only relative paths/],
  ['data = "task:a"', /only relative paths/],
  ['data = "data/../../outside"', /outside the project/],
  ['data = "."', /whole project/],
  ['data = "absent"', /does not exist/],
])('refuses %j', (toml, message) => {
  expect(() => fieldsOf(toml)).toThrow(message);
  expect(() => fieldsOf(toml)).toThrow(UserError);
});

it.each([null, 'cpus = 1'])('notes a none that has no setting to drop in %s', (toml) => {
  expect(fieldsOf(toml, { with: ['none'], notify: 'none' }).with).toEqual(['none']);
  expect(notes).toEqual([expect.stringContaining('--with none is taken literally')]);
});

it.each([
  [`with = [${'"a",'.repeat(200_000)}]`, /"with" in synkti.toml .* at most 10000/],
  ['#'.repeat(17 * 2 ** 20), /synkti.toml.* at most 16 MiB/],
])('refuses huge settings %#', (toml, pattern) => {
  expect(() => fieldsOf(toml)).toThrow(pattern);
});

it('drops a setting and its details for none', () => {
  const toml =
    'disk = "9G"\ncheckpoint = "ck"\nnotify = "none"\ngpus = 1\ngpu-memory = "8G"\nenv = { A = 1 }\ncpus = 1';
  const flags = { disk: 'none', checkpoint: 'none', gpus: 'none', env: ['none', 'B=2'] };
  expect(fieldsOf(toml, flags)).toEqual({ cpus: '1', env: { B: '2' } });
});

it.each([
  ['--git none --suspend none --workdir sub a.py --git none', { workdir: 'sub' }, 'a.py --git none'],
  ['--git none --cpus 1', { git: true }, 'none --cpus 1'],
])('reads none after a switch only if the file has that switch: %s', (line, fields, words) => {
  write({ 'sub/synkti.toml': 'git = true\nsuspend = true\nsuspend-interval = "1h"' });
  const program = new Command();
  register(program);
  expect(program.commands[0]?.parseOptions(line.split(' ')).operands.join(' ')).toBe(words);
  expect(fieldsOf(null, program.commands[0]?.opts())).toEqual(fields);
});

it('skips what the local cluster cannot meet, unless it was typed', () => {
  write({ 'synkti.toml': 'disk = "9G"\nsuspend = true\nsuspend-interval = "1h"\ncpus = 1' });
  const { flags } = applyDefaults(
    { disk: '5G' },
    (note) => notes.push(note),
    (option) => option !== 'cpus',
  );
  expect(flags).toEqual({ cpus: '1', disk: '5G' });
  expect(notes).toEqual([expect.stringContaining('skipped: --suspend.')]);
});

it('explains a wrong header and a wrong file name', () => {
  write({ 'pyproject.toml': '[tool.synkti.run]\ncpus = 1', '.synkti.toml': '' });
  expect(() => fieldsOf(null)).toThrow('Rename the header [tool.synkti.run] to [tool.synkti].');
  expect(notes).toEqual([expect.stringContaining('.synkti.toml is not read')]);
});

it('follows links only inside the project', () => {
  symlinkSync('../sub', 'data/inner');
  expect(fieldsOf('data = ["data", "s3://b/c"]')).toEqual({ data: ['data', 's3://b/c'] });
  symlinkSync('../../outside', 'sub/out');
  expect(() => fieldsOf(null)).toThrow('lead out of the project: inner/out');
  expect(() => fieldsOf('data = "sub/out/a"')).toThrow('outside the project');
  rmSync('synkti.toml');
  symlinkSync('../outside/a', 'synkti.toml');
  expect(() => fieldsOf(null)).toThrow('a link to a file outside');
});

it('sends data that the project ignores, but no private files', () => {
  execFileSync('git', ['init', '-q']);
  write({ '.gitignore': 'data', '.git/info/exclude': 'mine', 'sub/mine': '', '.env': '' });
  expect(fieldsOf('data = "data"')).toEqual({ data: ['data'] });
  write({ 'data/kaggle.json': '{}' });
  symlinkSync('.env', 'plain');
  for (const path of ['data', '.env', 'plain', 'sub'])
    expect(() => fieldsOf(`data = "${path}"`)).toThrow('may be private');
  expect(() => fieldsOf('data = ".git/config"')).toThrow('never sent');
});

it('uses one file, and names those that it passes over', () => {
  write({ 'pyproject.toml': 'not TOML' });
  expect(fieldsOf(null)).toEqual({});
  write({ 'pyproject.toml': '[tool.synkti]\nnot TOML' });
  expect(() => fieldsOf(null)).toThrow('Cannot read pyproject.toml');
  write({ 'pyproject.toml': '[tool.synkti]\ndata = "data"' });
  process.chdir('sub');
  expect(fieldsOf(null)).toEqual({});
  expect(fieldsOf(null, { project: '..' }).data).toEqual(['../data']);
  process.chdir('..');
  expect(fieldsOf('cpus = 1')).toEqual({ cpus: '1' });
  expect(notes).toEqual([expect.stringMatching(/add --project \.\.$/), expect.stringContaining('takes precedence')]);
});

it('says so if the file is not in UTF-8', () => {
  writeFileSync('synkti.toml', Buffer.from('env = { CITY = "München" }', 'latin1'));
  expect(() => fieldsOf(null)).toThrow(/Cannot read synkti\.toml: .*UTF-8/);
});
