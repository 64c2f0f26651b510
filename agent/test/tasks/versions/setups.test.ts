import { mkdirSync, symlinkSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { withPins } from '@synkti/core/tasks/queue/metadata';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { DAY_MS } from '@synkti/core/units';
import { afterEach, expect, it, vi } from 'vitest';
import { listInstalled } from '../../../tasks/versions/installed.ts';
import { PinsUnavailable } from '../../../tasks/versions/pin-store.ts';
import { continuing, member, openDesk, task } from './desk.ts';

afterEach(() => vi.restoreAllMocks());

async function open() {
  const desk = await openDesk();
  const prepare = async (...args: Parameters<typeof desk.prepare>) => {
    const prepared = await desk.prepare(...args);
    return { ...prepared, acme: (await listInstalled(join(prepared.folder, 'python'))).acme };
  };
  return { ...desk, prepare };
}

const { now } = Date;
const later = (ms: number) => vi.spyOn(Date, 'now').mockImplementation(() => now() + ms);

it.each<[string, TaskSpec, TaskSpec]>([
  ['after a move', task('a'), task('a')],
  ['in a retry', task('a'), task('a', { run: 2 })],
  ['in another member', member('a', 0), member('a', 1)],
  ['in another task of the same file', task('a'), withPins(task('b'), { set: 'a' })],
])('installs the same versions at the same path %s', async (_, first, second) => {
  const { index, prepare } = await open();
  const { path } = await prepare('old', first);
  index.releases.push('2');
  expect(await prepare('new', second)).toMatchObject({ acme: '1', path, notes: [] });
  expect(await prepare('other', task('stranger'))).toMatchObject({ acme: '2', notes: [] });
});

it('gives no pins to another setup, or to a task that needs a GPU', async () => {
  const { index, prepare } = await open();
  await prepare('old', task('a'));
  index.releases.push('2');
  expect((await prepare('new', task('a'), 'another setup')).acme).toBe('2');
  expect((await prepare('gpu', task('a', { gpuMemoryMiB: 1 }))).acme).toBe('2');
});

it('names a deleted release, and a change in a setup of the user', async () => {
  const { index, prepare } = await open();
  const own = withPins(task('b'), { hasInstaller: false });
  await prepare('old', task('a'));
  await prepare('old', own, 'own');
  index.releases = ['2'];
  const continued = { ...own, id: 'c', continues: { id: 'b', sources: [] }, submittedMs: wallMs(Date.now() + DAY_MS) };
  expect((await prepare('old', continued, 'own')).notes).toEqual([expect.stringContaining('no package was updated')]);
  expect((await prepare('new', task('a'))).notes).toEqual([expect.stringMatching(/acme 2 \(was: 1\).*no longer/)]);
  expect((await prepare('new', own, 'own')).notes).toEqual([expect.stringMatching(/acme 2 \(was: 1\).*own setup/)]);
});

it('lets a node that loses the race install again only if its versions differ', async () => {
  const { index, prepare } = await open();
  for (const [array, releases, actions] of [
    ['a', ['1'], ['resolve', 'resolve']],
    ['b', ['1', '2'], ['resolve', 'resolve', 'repeat']],
  ] as const) {
    Object.assign(index, { releases: [...releases], actions: [] });
    index.afterInstalling = async () => {
      Object.assign(index, { afterInstalling: async () => {}, releases: ['1'] });
      await prepare(`quick ${array}`, member(array, 0));
      index.releases = [...releases];
    };
    expect(await prepare(`slow ${array}`, member(array, 1))).toMatchObject({ acme: '1', notes: [] });
    expect(index.actions).toEqual(actions);
  }
});

it('takes over a warm installation for a day, and after that only if it is current', async () => {
  const { index, prepare } = await open();
  const { path } = await prepare('warm', task('a'));
  later(2 * DAY_MS);
  expect((await prepare('warm', task('b'))).path).toBe(path);
  index.releases.push('2');
  expect((await prepare('warm', task('c'))).path).toBe(path);
  expect(await prepare('cold', task('c'))).toMatchObject({ acme: '1', path });
  later(4 * DAY_MS);
  expect((await prepare('warm', task('d'))).acme).toBe('2');
  expect(index.actions).toEqual(['resolve', 'check', 'repeat', 'check', 'resolve']);
});

it('resolves again for --continue, names each change, and reuses the installation without one', async () => {
  const { index, prepare } = await open();
  const { path } = await prepare('warm', task('a'));
  expect(await prepare('warm', continuing('b', 'a'))).toMatchObject({ path, notes: [] });
  index.releases.push('2');
  const notes = ['This task has other versions than c, which it continues: acme 2 (was: 1).'];
  // The task c never started.
  const spec = withPins(continuing('d', 'c'), { previousSets: ['c', 'b'] });
  expect(await prepare('warm', spec)).toMatchObject({ acme: '2', notes });
  expect(index.actions).toEqual(['resolve', 'check', 'check', 'refresh']);
  expect((await prepare('cold', spec)).notes).toEqual(notes);
  expect((await prepare('warm', continuing('e', 'a'), 'edited')).notes.join()).toContain('acme 2 (was: 1)');
  expect((await prepare('warm', task('f'))).acme).toBe('2');
});

it('renews pins before they can expire', async () => {
  const { bucket, prepare } = await open();
  const storedMs = async () => JSON.parse(await bucket.text(bucket.keys('tasks/logs/versions/')[0] ?? '')).storedMs;
  await prepare('node', task('a'));
  const first = await storedMs();
  await prepare('node', task('a'));
  expect(await storedMs()).toBe(first);
  later(DAY_MS / 2);
  await prepare('node', task('a'));
  expect(await storedMs()).toBeGreaterThanOrEqual(first + DAY_MS / 2);
});

it('does not start without its pins in an outage, but runs with a note if they are unreadable', async () => {
  const { bucket, prepare } = await open();
  await prepare('old', task('a'));
  const transfer = { ...bucket.transfer, get: () => Promise.reject(new Error('socket hang up')) };
  await expect(prepare('new', task('a'), 'setup', { transfer })).rejects.toThrow(PinsUnavailable);
  const [key = ''] = bucket.keys('tasks/logs/versions/');
  await bucket.transfer.put(key, Buffer.from('{"format":99}'), { signal: new AbortController().signal });
  expect((await prepare('new', task('a'))).notes[0]).toContain('cannot keep the versions');
});

it('lists an environment without logins, and follows no link', async () => {
  const { root } = await open();
  const commit = 'c'.repeat(40);
  const direct = { url: 'https://me:secret@host/r.git?token=secret', vcs_info: { vcs: 'git', commit_id: commit } };
  const files = {
    'env/pyvenv.cfg': 'home = /usr/bin\nversion = 3.12.8\n',
    'env/conda-meta/ca-certificates-2025.1-h1_0.json': '',
    'env/lib/python3.12/site-packages/Py_YAML-6.0+cpu.dist-info/RECORD': '',
    'env/lib/python3.12/site-packages/old-1.0-py3.12.egg-info': '',
    'env/lib/python3.12/site-packages/tool-1.dist-info/direct_url.json': JSON.stringify({
      ...direct,
      subdirectory: 'a',
    }),
    'private/site-packages/secret-1.dist-info/RECORD': '',
  };
  for (const [path, text] of Object.entries(files)) {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text);
  }
  symlinkSync(join(root, 'private'), join(root, 'env/lib/python3.1'));
  expect(await listInstalled(join(root, 'env'))).toEqual({
    python: '3.12.8',
    'conda:ca-certificates': '2025.1=h1_0',
    'py-yaml': '6.0+cpu',
    old: '1.0',
    tool: `git+https://host/r.git@${commit}#subdirectory=a`,
  });
});
