/** Tests which submissions send a folder that a download has written. */
import { execFileSync } from 'node:child_process';
import { appendFileSync, mkdirSync, mkdtempSync, readFileSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { Project } from '../../src/run/project.ts';
import { selectData } from '../../src/tasks/data/data-files.ts';
import { hideDownload, hideReplaced, revealDownload } from '../../src/tasks/download/download-rules.ts';
import { createPacker } from '../../src/tasks/upload/workdir.ts';

let root = '';
const at = (path: string): string => join(root, path);

function append(path: string, text = ''): void {
  mkdirSync(dirname(at(path)), { recursive: true });
  appendFileSync(at(path), text);
}

beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'download-rules-'));
  // Only in a repository do the rules above a working folder apply.
  execFileSync('git', ['init', '-q', root]);
  for (const path of ['a.py', 'fit/log', 'fit/out/half']) append(path);
});
afterEach(() => rmSync(root, { recursive: true }));

const asData = (folder: string) => selectData(at(folder)).files.map(({ path }) => path);
const asProject = (folder: string) => new Project(at(folder)).scan.files.map(({ path }) => path);
function asWorkdir(folder: string) {
  const packer = createPacker();
  const result = packer.pack(at(folder));
  return result.ok ? packer.folders[0]?.paths : result.error;
}

it.each([
  ['this release', () => hideDownload(at('fit')), [asData, asWorkdir, asProject]],
  ['0.7.0', () => append('fit/.synktiignore', '*\n'), [asData, asWorkdir]],
])('a download of %s is sent only if it is named', (_, hide, ways) => {
  hide();
  append('fit/.synkti-live');
  for (const sent of ways) {
    expect(sent('.')).toEqual(['a.py']);
    expect(sent('fit')).toEqual(['log', 'out/half']);
    expect(sent('fit/out')).toEqual(['half']);
  }
  expect(asData('fit/log')).toEqual(['log']);
});

it.each([asData, asWorkdir, asProject])('the results of run are sent only if they are named: %o', (sent) => {
  append('synkti-results/.gitignore', '*\n');
  append('synkti-results/a/model');
  expect(sent('.')).toEqual(['a.py', 'fit/log', 'fit/out/half']);
  expect(sent('synkti-results/a')).toEqual(['model']);
  expect(sent('synkti-results')).toContain('a/model');
});

it.each([
  ['my [fit]', '/my*/'],
  ['synkti-results/a', 'synkti-results/'],
])('%s is sent if it is named, although Git ignores %s', (folder, rule) => {
  for (const name of ['model', '.env', 'sub/part']) append(`${folder}/${name}`);
  if (folder.startsWith('my')) hideDownload(at(folder));
  append('.gitignore', `${rule}\n.env\n/fit/\n`);
  expect(asWorkdir(folder)).toEqual(['model', 'sub/part']);
  expect(asWorkdir(`${folder}/sub`)).toEqual(['part']);
  expect(asWorkdir('fit')).toContain('no files to send (.gitignore');
});

it('a submission names a download that stays behind, and does not call it empty', () => {
  hideDownload(at('fit'));
  const packer = createPacker();
  packer.pack(root);
  expect(packer.folders[0]?.omissions).toMatchObject([{ topic: 'downloads', paths: ['fit/'] }]);
});

it('names the file that leaves data empty', () => {
  append('fit/.synktiignore', '*\n.env\n');
  expect(() => asData('fit')).toThrow('because its .synktiignore excludes them all');
});

describe('an output among kept files', () => {
  beforeEach(() => void hideDownload(at('fit')));

  it.each([
    ['fit', ['out', 'out/model']],
    ['fit/out', ['model']],
    ['.', ['fit', 'fit/out', 'fit/out/model']],
  ])('is sent without them after a download into %s', (folder, paths) => {
    for (const name of ['model', '*', 'a[1]', 'mode?', '$& (c) ', '!d', '#e']) append(`fit/out/${name}`);
    expect(revealDownload(at(folder), paths)).toBeNull();
    expect(asWorkdir('.')).toEqual(['a.py', 'fit/out/model']);
  });

  it('reveals no other file, whenever that arrives, and whatever the case of its name', () => {
    for (const path of ['out/model', 'Other']) {
      append(`fit/${path}`);
      revealDownload(at('fit'), [path]);
    }
    for (const path of ['out/later', 'other']) append(`fit/${path}`);
    for (const sent of [asData, asWorkdir, asProject])
      expect(sent('.')).toEqual(['a.py', 'fit/Other', 'fit/out/model']);
  });

  it('is hidden again once a kept file has replaced it', () => {
    revealDownload(at('fit'), ['log', 'out/half']);
    hideReplaced(at('fit'), ['out/half']);
    expect(asWorkdir('.')).toEqual(['a.py', 'fit/log']);
  });

  it("stays behind if the project's rules exclude it", () => {
    append('.gitignore', 'log\n');
    revealDownload(at('fit'), ['log']);
    expect(asWorkdir('.')).toEqual(['.gitignore', 'a.py']);
  });

  it('stays visible after the next download', () => {
    append('fit/model');
    revealDownload(at('fit'), ['model']);
    revealDownload(at('fit'), ['out', 'out/half']);
    expect(asWorkdir('.')).toEqual(['a.py', 'fit/model', 'fit/out/half']);
  });
});

describe('the rules of a user', () => {
  const rules = (): string => readFileSync(at('fit/.synktiignore'), 'utf8');

  it('apply and remain beside those of a download', () => {
    hideDownload(at('fit'));
    append('fit/.synktiignore', 'log\n');
    for (const sent of [asData, asWorkdir, asProject]) expect(sent('fit')).toEqual(['out/half']);
    revealDownload(at('fit'), ['log', 'out', 'out/half']);
    expect(rules()).toMatch(/\nlog\n$/);
    expect(asWorkdir('.')).toEqual(['a.py', 'fit/out/half']);
  });

  it('remain if they look like those of 0.7.0, and the download names them', () => {
    append('fit/.synktiignore', '*\n');
    expect(hideDownload(at('fit'))).toBe(false);
    expect(revealDownload(at('fit'), ['log'])).toContain('fit/.synktiignore');
    expect(rules()).toBe('*\n');
  });

  it('can exclude all of a project, of a repository, or all but some files', () => {
    append('fit/.synktiignore', '*\n');
    expect(asProject('fit')).toEqual([]);
    append('fit/out/secret');
    append('fit/out/.synktiignore', '!half\n');
    expect(asWorkdir('fit/out')).toEqual(['half']);
    append('.synktiignore', '*\n');
    expect(asWorkdir('.')).toContain('no files to send');
  });
});
