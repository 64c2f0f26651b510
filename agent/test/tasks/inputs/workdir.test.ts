import { mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { taskFrom } from '@synkti/core/tasks/queue/submission';
import { wallMs } from '@synkti/core/time';
import { createPacker } from '@synkti/jobs/submit';
import { afterEach, beforeEach, describe, expect, it, vi } from 'vitest';
import type { Downloader } from '../../../tasks/bucket/download.ts';
import { cacheName, createFolderCache, type Fill, type FolderCache } from '../../../tasks/inputs/folder-cache.ts';
import { prepareWorkdir } from '../../../tasks/inputs/workdir.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { newRoot } from '../world.ts';

let root = '';
let cache: FolderCache;
let executions = 0;

function write(path: string, text: string): void {
  mkdirSync(dirname(join(root, path)), { recursive: true });
  writeFileSync(join(root, path), text, { mode: 0o755 });
}

beforeEach(() => {
  root = newRoot();
  cache = createFolderCache({ root: join(root, 'cache'), onEvicted: () => {} });
  // Without Python, there is no virtual environment, which takes seconds.
  write('bin/python3', '#!/bin/sh\nexit 1\n');
  vi.stubEnv('PATH', `${join(root, 'bin')}:${process.env.PATH}`);
  write('setups', '');
  for (const path of ['main.py', 'needs.txt', 'vendor/a', 'vendored']) write(`job/${path}`, 'first');
});
afterEach(() => {
  vi.unstubAllEnvs();
  rmSync(root, { recursive: true, force: true });
});

/** Submits the folder, and prepares it as a node does. Returns the working folder of the execution. */
async function prepare(setupFiles?: readonly string[], more = 'true'): Promise<string> {
  const packer = createPacker();
  const setup = `echo $(find . -type f | sort) >> ${join(root, 'setups')}; echo built > made; ${more}`;
  const context = { wallMs: wallMs(0), newId: () => 'job', variable: () => undefined, pack: packer.pack };
  const task = taskFrom({ command: ['true'], workdir: join(root, 'job'), setup, setupFiles }, 'Task', context);
  if (!task.ok || task.value.workdir === undefined) throw new Error(task.ok ? 'no folder' : task.error);
  const downloader: Downloader = {
    readText: async () => '',
    downloadChunks: async () => {},
    downloadFile: async (...[, , , path]) => writeFileSync(path, packer.folders[0]?.body ?? ''),
  };
  const { signal } = new AbortController();
  const acquire = async (name: string, fill: Fill) => (await cache.acquire(cacheName(name, ''), fill, signal)).folder;
  const target = join(root, `execution-${executions++}`);
  mkdirSync(target);
  const options = { workdir: task.value.workdir, downloader, users: createTaskUsers([]), environment: {} };
  await prepareWorkdir(options, acquire, target);
  return target;
}

/** The files that each setup has seen. */
const setups = (): string[] => readFileSync(join(root, 'setups'), 'utf8').split('\n').slice(0, -1);

describe('a setup', () => {
  it('sees all files, and runs again after any change', async () => {
    await prepare();
    write('job/main.py', 'second');
    await prepare();
    expect(setups()).toEqual(Array(2).fill('./main.py ./needs.txt ./vendor/a ./vendored'));
  });

  it('sees only its `setupFiles`, and does not run again after a change of others', async () => {
    await prepare(['needs.txt', './vendor/']);
    write('job/main.py', 'second');
    const folder = await prepare(['vendor', 'needs.txt']);
    expect(setups()).toEqual(['./needs.txt ./vendor/a']);
    expect(readdirSync(folder).sort()).toEqual(['made', 'main.py', 'needs.txt', 'vendor', 'vendored']);
    expect(readFileSync(join(folder, 'main.py'), 'utf8')).toBe('second');
  });

  it('runs again after a change of its files or of its command', async () => {
    await prepare(['vendor']);
    write('job/vendor/a', 'second');
    await prepare(['vendor']);
    write('job/vendor/b', '');
    await prepare(['vendor']);
    const folder = await prepare(['vendor'], 'echo third > vendor/a');
    expect(setups()).toHaveLength(4);
    expect(readFileSync(join(folder, 'vendor/a'), 'utf8')).toBe('third\n');
  });

  it('can do without files', async () => {
    await prepare([]);
    write('job/needs.txt', 'second');
    await prepare(['none']);
    expect(setups()).toEqual(['']);
  });

  it('is refused at submission if a file is missing, ignored, or outside', async () => {
    write('job/.synktiignore', 'needs.txt');
    for (const path of ['vend', 'needs.txt']) {
      await expect(prepare([path])).rejects.toThrow(`the setup needs ${path}, which is not in`);
    }
    await expect(prepare(['../setups'])).rejects.toThrow('"setupFiles[0]" "../setups"');
  });
});
