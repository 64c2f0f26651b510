import { createHash } from 'node:crypto';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { notesKey } from '@synkti/core/tasks/queue/keys';
import { expect, it, onTestFinished } from 'vitest';
import { readEarlyFiles } from '../../src/same-result/early-files.ts';
import { ResultStore } from '../../src/same-result/results.ts';
import { interrupted } from './tasks.ts';

function newFolder(): string {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-results-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  return folder;
}

it('keeps the notes of the last execution beside its log', async () => {
  const [folder, note] = [newFolder(), 'part was open for writing.\n'];
  const get = async (key: string) => (key === notesKey({ id: 'one', run: 1 }, 2) ? { body: note } : null);
  const store = { get, copy: async () => false } as unknown as QueueStore;
  await new ResultStore(folder).export(store, { tasks: [interrupted()], files: new Map() }, folder);
  expect(readFileSync(join(folder, 'one.1.notes'), 'utf8')).toBe(note);
});

it('compares only the last version of a line that a resumed program redraws', async () => {
  const results = new ResultStore(newFolder());
  const store = { get: async () => null, copy: async () => false } as unknown as QueueStore;
  const printed = async (bar: string) => {
    const task = interrupted();
    const lease = { ...task.lease, output: undefined, tail: `${bar}\r3 of 3\nbest 7\n` };
    const files = await results.fetch(store, [{ ...task, output: null, lease } as never], () => 0);
    return [...(files.get(task.key)?.values() ?? [])].map(results.textOf);
  };
  expect(await printed('\r1 of 3\r2 of 3')).toEqual(['best 7\n', '3 of 3\nbest 7\n']);
  expect(await printed('')).toEqual(['best 7\n', '3 of 3\nbest 7\n']);
});

it('reads the files that an output folder has at a fault, if it exists', () => {
  const folder = newFolder();
  mkdirSync(join(folder, 'a'));
  writeFileSync(join(folder, 'a/b'), '1');
  const sha256 = createHash('sha256').update('1').digest('hex');
  expect([...readEarlyFiles(folder)]).toEqual([['a/b', { sha256, text: '1' }]]);
  expect(readEarlyFiles(join(folder, 'missing')).size).toBe(0);
});
