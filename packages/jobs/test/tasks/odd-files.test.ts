/** Files of a working folder with unusual names or line ends, and the search for the names of ignored files. */
import { mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { unzip } from '@synkti/aws/zip';
import { afterEach, beforeEach, expect, it } from 'vitest';
import { submissionOf } from '../../src/tasks/submit/submission.ts';
import { missingInputFinder } from '../../src/tasks/upload/ignored-inputs.ts';
import { Scan } from '../../src/tasks/upload/scan.ts';
import { scanFolder } from '../../src/tasks/upload/workdir-files.ts';

let root = '';
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'odd-files-'));
  write('main.py');
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

const write = (name: string, text = ''): void => writeFileSync(join(root, name), text);
const inLatin1 = (name: string): Buffer => Buffer.concat([Buffer.from(`${root}/`), Buffer.from(name, 'latin1')]);
const pack = () => submissionOf([{ command: ['ls'], workdir: root }]).folders[0];
const withIgnored = (paths: readonly string[]) =>
  new Scan(root, [
    ...scanFolder(root).entries,
    ...paths.map((path) => ({ path, source: '', kind: 'file', bytes: 0, reason: 'git-rule' }) as const),
  ]);
/** macOS refuses names that are not UTF-8. */
const onLinux = it.skipIf(process.platform !== 'linux');

it('names a file with a backslash, which nodes cannot unpack', () => {
  write('back\\slash.txt');
  expect(pack).toThrow('the name of back\\slash.txt has a backslash. Rename it, or exclude it in .synktiignore.');
  write('.synktiignore', 'back?slash.txt');
  expect(pack()?.paths).toEqual(['.synktiignore', 'main.py']);
});

onLinux.each([
  ['file', (path: Buffer) => writeFileSync(path, ''), 'caf*'],
  ['folder', (path: Buffer) => mkdirSync(path), 'caf?/'],
])('names a %s in Latin-1, unless it is ignored', (_, create, rule) => {
  mkdirSync(join(root, 'in'));
  create(inLatin1('in/café'));
  expect(pack).toThrow('the name of in/caf%E9 is not UTF-8. Rename it, or exclude it in .synktiignore.');
  write('.synktiignore', rule);
  expect(pack()?.paths).toEqual(['.synktiignore', 'main.py']);
});

onLinux('names the target of a link that is in Latin-1', () => {
  write('.gitignore', 'caf*');
  writeFileSync(inLatin1('café'), '');
  symlinkSync(inLatin1('café'), join(root, 'link'));
  expect(pack).toThrow(/caf. is not UTF-8/);
});

it('sends all other names, also if there are ignore rules', () => {
  const names = [
    ' a ',
    '#a',
    '!a',
    '*',
    '-rf',
    '...',
    '..a',
    'Icon\r',
    'a\nb',
    'a:b',
    'cafe\u0301',
    '\ufeffa',
    '\ufffd',
    '🙂',
  ];
  for (const name of names) write(name);
  write('.gitignore', '*.log');
  const paths = unzip(pack()?.body ?? Buffer.alloc(0)).map(({ path }) => path);
  expect(paths.sort()).toEqual([...names, '.gitignore', 'main.py'].sort());
});

it('finds the shell scripts that have Windows line ends', () => {
  write('a.sh', 'echo\r\n');
  write('b', '#!/usr/bin/env bash\r\necho\r\n');
  write('fine.sh', 'printf "GET\r" |\ncat <<E\na\r\nE\n');
  write('fine.py', '#!/usr/bin/env python\r\nimport sh\r\n');
  expect(pack()?.crlfScripts).toEqual(['a.sh', 'b']);
});

it.each([
  ['open("my data.v2.csv")', 'raw/my data.v2.csv', true],
  ['ls ./raw/', 'raw/a', true],
  ['{sample}_R1.fastq.gz', 'a.gz', true],
  ['*.c++', 'a.c++', true],
  ['(été)', 'été', true],
  ['a.csv.', 'a.csv', true],
  ['data.csv a.csv2 x.a.csv a.csv-old', 'a.csv', false],
  ['*.csvx draw raw-data b.csv', 'raw/a.csv', false],
])('decides whether %s names the ignored file %s', (text, path, isNamed) => {
  const find = missingInputFinder(withIgnored(['other.bin', path]));
  expect(find([text], [], [])).toEqual(isNamed ? [path] : []);
});

it('checks many tasks against many ignored files and a large program', () => {
  write('main.py', 'value = load("results/table.txt")\n'.repeat(30_000));
  const ignoredByGit = Array.from({ length: 20_000 }, (_, at) => [`core.${at}`, `results/${at}.out`]).flat();
  const find = missingInputFinder(withIgnored(ignoredByGit));
  for (let task = 0; task < 5_000; task++) expect(find([`fit ${task} results`], ['results'], [])).toEqual([]);
  expect(find(['gdb core.19999'], ['results'], [])).toEqual(['core.19999']);
  expect(find([], [], [])[0]).toBe('results/0.out');
});
