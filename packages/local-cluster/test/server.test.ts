import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { connectLocal, type Interpreter, localFiles, localNode, pathWith } from '@synkti/client/local';
import { completeCommands } from '@synkti/client/terminal';
import { openLocal, reasonToRestart } from '@synkti/client/test/internals';
import { expect, it, onTestFinished, vi } from 'vitest';
import { serveLocal } from '../src/server.ts';

function setUp(python: Interpreter | null = null) {
  const home = mkdtempSync(join(tmpdir(), 'synkti-'));
  onTestFinished(() => rmSync(home, { recursive: true }));
  const files = localFiles(home);
  mkdirSync(files.folder, { recursive: true });
  const world = { starts: 0, stops: 0, looks: 0, hasTasks: true };
  const start = async () => {
    world.starts++;
    const hasOpenTasks = async () => ++world.looks > 0 && world.hasTasks;
    return { endpoint: 'here', python, hasOpenTasks, stop: async () => void world.stops++ };
  };
  const serve = () => serveLocal({ files, idleMs: 5, signal: new AbortController().signal, start });
  const someLooks = async () => {
    for (const end = world.looks + 4; world.looks < end && world.stops === 0;) await sleep(5);
  };
  return { home, files, world, serve, someLooks };
}

it('ends only when no task is open and no command is connected', async () => {
  const { files, world, serve, someLooks } = setUp();
  const ended = serve();
  await someLooks();
  const local = await connectLocal(files);
  expect(local).toMatchObject({ endpoint: 'here', isBusy: true });
  world.hasTasks = false;
  await someLooks();
  expect(world.stops).toBe(0);
  local?.close();
  await ended;
  expect([world.stops, await connectLocal(files)]).toEqual([1, null]);
});

it('starts one cluster for several commands, also where a killed one has left its socket', async () => {
  const { files, world, serve } = setUp();
  writeFileSync(files.socket, '');
  const [first, ...others] = [serve(), serve(), serve()];
  await Promise.all(others);
  await (await connectLocal(files))?.stop();
  await first;
  expect(world).toMatchObject({ starts: 1, stops: 1 });
});

it('refuses to stop if a command or a task has come since the greeting', async () => {
  const { files, world, serve, someLooks } = setUp();
  const ended = serve();
  await someLooks();
  const first = await connectLocal(files);
  expect(await first?.stopIfIdle()).toBe(false);
  world.hasTasks = false;
  const second = await connectLocal(files);
  expect([await first?.stopIfIdle(), world.stops]).toEqual([false, 0]);
  second?.close();
  while ((await first?.stopIfIdle()) === false) await sleep(5);
  await ended;
  expect(world.stops).toBe(1);
});

it('starts no cluster for a page that looks again', async () => {
  const { home, files } = setUp();
  vi.stubEnv('HOME', home);
  onTestFinished(() => void vi.unstubAllEnvs());
  await expect(openLocal({ starts: false })).rejects.toThrow('The local cluster has ended.');
  expect(await connectLocal(files)).toBeNull();
});

it('leaves the files of a cluster on another machine alone', async () => {
  const { files, serve } = setUp();
  writeFileSync(join(files.folder, 'host'), 'login-2');
  await expect(serve()).rejects.toThrow('runs on login-2');
});

it.each([
  ['/a', true, []],
  ['/b', false, []],
  ['/b', true, [expect.stringMatching(/\(\/a\), but you have .*\(\/b\).*only when it is idle/)]],
])('tells a caller with %s (submits: %s) whether a busy cluster has another Python', async (path, submits, said) => {
  const { home, serve, someLooks } = setUp({ path: '/a', version: '3.12' });
  vi.stubEnv('HOME', home);
  onTestFinished(() => void vi.unstubAllEnvs());
  const python = join(home, 'python');
  writeFileSync(python, `#!/bin/sh\necho 3.12 ${path}`, { mode: 0o755 });
  const ended = serve();
  await someLooks();
  const notes: string[] = [];
  await (await openLocal({ submits, python, onNote: (text) => notes.push(text) })).stop();
  await ended;
  expect(notes).toEqual(said);
});

it.each([
  [false, '/a', '3.12', '1', null],
  [false, '/b', '3.12', '1', 'you have Python 3.12 (/b)'],
  [false, '/a', '3.12', '2', 'has Synkti 1'],
  [true, '/b', '3.12', '2', null],
  [true, '/b', '3.13', '1', 'you have Python 3.13'],
])('busy: %s, for %s with %s and release %s', (isBusy, path, version, release, reason) => {
  const running = {
    type: 'running',
    endpoint: '',
    release: '1',
    python: { path: '/a', version: '3.12' },
    isBusy,
  } as const;
  expect(reasonToRestart(running, { path, version }, release)).toEqual(reason && expect.stringContaining(reason));
});

it('gives the node all cores, and none of the commands of a virtual environment', () => {
  expect([1, 4, 10].map((cores) => localNode(cores).instanceType)).toEqual([
    'local.large',
    'local.xlarge',
    'local.3xlarge',
  ]);
  const { folder } = setUp().files;
  writeFileSync(join(folder, 'pyvenv.cfg'), '');
  expect(pathWith(null, '', `${folder}/bin:.:/usr/bin`)).toBe('/usr/bin');
});

it('suggests only commands for the local cluster', () => {
  const text = '  synkti tasks get a --cluster local\n  synkti run train.py --lr 1\n  synkti tasks --local';
  expect(completeCommands(text, { local: true, cluster: 'local' }, {}, [])).toBe(
    '  synkti tasks get a --local\n  synkti run --local train.py --lr 1\n  synkti tasks --local',
  );
});
