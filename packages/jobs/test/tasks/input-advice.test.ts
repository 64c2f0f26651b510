/** Follows each piece of advice in the note about ignored inputs. */
import { appendFileSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readSubmission, submissionOf } from '../../src/tasks/submit/submission.ts';

let root: string;
beforeEach(() => {
  root = mkdtempSync(join(tmpdir(), 'input-advice-'));
});
afterEach(() => rmSync(root, { recursive: true, force: true }));

function write(files: Readonly<Record<string, string>>): void {
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
}

const submit = (flags: object = {}) => readSubmission([], ['python', 'main.py'], { workdir: root, ...flags });
const noteOf = (flags?: object): string => [...submit(flags).notes].join('\n');

describe.each([
  ['the folder', { '.gitignore': 'data/' }],
  ['its contents', { '.gitignore': 'data/*\n!data/.gitkeep', 'data/.gitkeep': '' }],
  ['its kind of files', { '.gitignore': '*.csv' }],
  ['both', { '.gitignore': '/data\n*.csv' }],
  ['all in a file of the folder', { 'data/.gitignore': '*\n!.gitignore' }],
])('if Git ignores %s', (_, rules) => {
  beforeEach(() => write({ 'main.py': 'open("data/a.csv")', 'data/a.csv': 'a', 'data/sub/b.csv': 'b', ...rules }));
  const fileOf = (note: string): string => /" to (\S+synktiignore)/.exec(note)?.[1] ?? '';

  it('--data sends the folder, and ends the note', () => {
    expect(noteOf()).toContain(`add --data ${join(root, 'data')}, or`);
    const { notes, tasks } = submit({ data: [join(root, 'data')], checkpoint: '.' });
    expect([...notes]).toEqual([]);
    expect(tasks[0]?.workdir?.dataLinks).toEqual([{ path: 'data', target: '0' }]);
  });

  it('the lines with ! send it', () => {
    const note = noteOf();
    for (const [, line] of note.matchAll(/"(![^"]+)"/g)) appendFileSync(fileOf(note), `${line}\n`);
    expect(submit().folders[0]?.paths).toEqual(expect.arrayContaining(['data/a.csv', 'data/sub/b.csv']));
    expect(noteOf()).toBe('');
  });

  it('the other line leaves it out silently', () => {
    const note = noteOf();
    writeFileSync(fileOf(note), /need it, add "([^"]+)"/.exec(note)?.[1] ?? '');
    expect(submit().folders[0]?.paths).not.toContain('data/a.csv');
    expect(noteOf()).toBe('');
  });
});

it('names the likely input first, once for all tasks, and not the folders that they write', () => {
  const folders = ['build', 'ckpt', 'out', 'raw data', 'unnamed'];
  write({ 'main.py': '"build", "ckpt", "out", "raw data"', '.gitignore': folders.join('\n') });
  write(Object.fromEntries(folders.map((folder) => [`${folder}/x`, ''])));
  const task = { command: ['true'], workdir: root, checkpoint: 'ckpt', output: 'out' };
  const [note, ...others] = submissionOf([task, task]).notes;
  expect(note).toMatch(
    /^the task may read raw data\/, which is not sent.*do not send it.*"data": ".*The same applies to build\/\.$/,
  );
  expect(others).toEqual([]);
  expect(noteOf()).toContain('specify a checkpoint folder with --checkpoint');
  expect(noteOf()).toContain(`--data '${root}/raw data'`);
});

it('offers no ignore rule for a link, which would not send it', () => {
  write({ 'main.py': 'open("data/a")', '.gitignore': 'data' });
  symlinkSync(tmpdir(), join(root, 'data'));
  expect(noteOf()).toContain(`It links to another place. To send it, add --data ${root}/data, or replace`);
});
