import { task } from '@synkti/agent/test/tasks/versions/desk';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { writeVersions } from '@synkti/core/tasks/versions/pins';
import { compareVersions, mixedVersionNotes } from '@synkti/core/tasks/versions/versions';
import { expect, it } from 'vitest';
import { readVersions } from '../../src/tasks/reports/versions.ts';

function storeWith(objects: Record<string, string>): QueueStore {
  const body = (key: string) => objects[key.replace('tasks/logs/', '')];
  const keys = Object.keys(objects).map((key) => `tasks/logs/${key}`);
  return {
    list: async (prefix: string) => ({
      entries: keys.filter((key) => key.startsWith(prefix)).map((key) => ({ key, etag: '' })),
    }),
    get: async (key: string) => ({ body: body(key) }),
    copy: (key: string, write: (chunk: Buffer) => Promise<void>) =>
      write(Buffer.from(body(key) ?? '')).then(() => body(key) !== undefined),
  } as unknown as QueueStore;
}

const view = (id: string, nodes: readonly string[], more = {}): TaskView => {
  const attempts = nodes.map((instanceId, at) => ({
    instanceId,
    fencingToken: at + 1,
    startedMs: at,
    ...(instanceId === 'new' && { setupMs: 2_000 }),
  }));
  return { id, run: 1, key: `${id}.1`, array: 's', lease: { attempts }, ...more } as unknown as TaskView;
};
const used = (acme: string, notes: string[] = [], isChanged = false) =>
  writeVersions({ versions: { acme, python: '3.12.1' }, notes, isChanged });
const log = (acme: string) => `${JSON.stringify({ format: 1, part: 0, endByte: 1 })}\n + acme==${acme}\n`;
const read = (objects: Record<string, string>, ...runs: TaskView[]) =>
  readVersions(storeWith(objects), runs, task('a'));

it('gives the versions of the last execution, and the changes of all', async () => {
  const objects = {
    'a.1/1.versions.packages.x': used('1'),
    'a.1/2.versions.packages.y': used('2', ['acme 2 (was: 1)'], true),
    'a.1/3.versions.packages.x': used('1'),
    // This setup was interrupted.
    'a.1/4.setup': log('3'),
  };
  expect(await read(objects, view('a', ['new', 'new', 'new', 'new']))).toEqual({
    versions: { acme: '1', python: '3.12.1' },
    changes: ['acme 2 (was: 1)'],
  });
});

it('finds the change in the log of a node that has stored no list', async () => {
  const first = { 'a.1/1.versions.packages.x': used('1') };
  const changes = async (more = {}) => (await read({ ...first, ...more }, view('a', ['new', 'old']))).changes;
  expect(await changes({ 'a.1/2.setup': log('1') })).toEqual([]);
  expect(await changes({ 'a.1/2.setup': log('2') })).toEqual([
    expect.stringMatching(/: acme 2 \(was: 1\)\. .* Their nodes did not keep/),
  ]);
  expect(await read({}, view('a', ['old']))).toEqual({ versions: null, changes: [] });
});

it('compares the members of an array, apart from those that are carried over', async () => {
  const objects = { 's-0.1/1.versions.packages.x': used('1'), 's-1.1/1.versions.packages.y': used('2') };
  const second = view('s-1', ['new']);
  expect((await read(objects, view('s-0', ['new']), second)).changes.join()).toContain('acme 2 (was: 1)');
  const carried = view('s-0', ['new'], { carriedFrom: 'r-0' });
  expect(await read(objects, carried, second)).toMatchObject({ versions: { acme: '2' }, changes: [] });
  expect((await read(objects, carried)).versions).toMatchObject({ acme: '1' });
});

it('names the members of an array that got other versions', async () => {
  const changed = used('2', ['acme 2 (was: 1)'], true);
  const objects = { 's-0.1/1.versions.packages.x': used('1'), 's-1.1/1.versions.packages.y': changed };
  expect((await read(objects, view('s-0', ['new']), view('s-1', ['new']))).changes).toEqual([
    'acme 2 (was: 1)',
    expect.stringContaining('The new versions ran in s-1.'),
  ]);
});

it('names each of many changes in notes that a node can store', () => {
  const names = Array.from({ length: 200 }, (_, at) => `package-${at}`);
  const notes = mixedVersionNotes(compareVersions({}, Object.fromEntries(names.map((name) => [name, '1']))), 'Why.');
  expect(names.filter((name) => !notes.join().includes(`${name} 1 (was: none)`))).toEqual([]);
  expect(Math.max(...notes.map(({ length }) => length))).toBeLessThan(1_000);
});

it('reports no change for a task that has moved, and whose logs have expired', async () => {
  expect(await read({}, view('a', ['i-1', 'i-2']))).toEqual({ versions: null, changes: [] });
  const last = { 'a.1/2.versions.packages.x': used('1') };
  expect(await read(last, view('a', ['i-1', 'i-2']))).toMatchObject({ versions: { acme: '1' }, changes: [] });
});
