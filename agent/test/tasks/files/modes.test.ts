import { execFileSync } from 'node:child_process';
import { mkdirSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { createPacker } from '@synkti/jobs/submit';
import { expect, it } from 'vitest';
import type { Downloader } from '../../../tasks/bucket/download.ts';
import { isExecutable } from '../../../tasks/files/modes.ts';
import { fillWithWorkdir } from '../../../tasks/inputs/workdir.ts';
import { createTaskUsers } from '../../../tasks/program/task-users.ts';
import { newRoot } from '../world.ts';

const WORK = `echo more >> appended; gzip packed; cp data copy; cp -p data exact; cp tool tool-copy; mv moved renamed
  chmod +x enabled; echo new > new; echo new > own; chmod u+x own`;

it('gives the same files the executable bit as a run without Synkti, and runs any file', async ({ onTestFinished }) => {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  const [local, folder, scratch] = [join(root, 'local'), join(root, 'node'), join(root, 'scratch')];
  for (const path of [local, folder, scratch]) mkdirSync(path);
  for (const name of ['appended', 'packed', 'data', 'moved', 'enabled'])
    writeFileSync(join(local, name), '#!/bin/sh\necho ran\n');
  writeFileSync(join(local, 'tool'), 'true', { mode: 0o755 });
  const packer = createPacker();
  const packed = packer.pack(local);
  if (!packed.ok) throw new Error(packed.error);
  const downloader: Downloader = {
    readText: async () => '',
    downloadChunks: async () => {},
    downloadFile: async (...[, , , path]) => writeFileSync(path, packer.folders[0]?.body ?? ''),
  };
  const fill = fillWithWorkdir({ workdir: packed.value, downloader, users: createTaskUsers([]), environment: {} });
  await fill({ folder, scratch, signal: new AbortController().signal, freeUpSpace: async () => {} });

  function executablesAfterWork(cwd: string, has: (mode: number) => boolean): string[] {
    execFileSync('sh', ['-ec', WORK], { cwd });
    return readdirSync(cwd).filter((name) => has(statSync(join(cwd, name)).mode));
  }
  const expected = executablesAfterWork(local, (mode) => (mode & 0o100) !== 0);
  expect(expected).toEqual(['enabled', 'own', 'tool', 'tool-copy']);
  expect(executablesAfterWork(join(folder, 'work'), isExecutable)).toEqual(expected);
  expect(execFileSync(join(folder, 'work', 'data'), { encoding: 'utf8' })).toBe('ran\n');
});
