/** What a task could make the agent read or write through a file or a path that it controls. */
import { execFileSync } from 'node:child_process';
import {
  chmodSync,
  linkSync,
  mkdirSync,
  readFileSync,
  realpathSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { join } from 'node:path';
import { type ImageFacts, writeImageFacts } from '@synkti/core/tasks/suspend/facts';
import { ON_LINUX } from '@synkti/testing/programs';
import { describe, expect, it, onTestFinished } from 'vitest';
import { readRegularFile } from '../../../tasks/files/open-folder.ts';
import { readFacts, writeFacts } from '../../../tasks/suspend/images.ts';
import { findChangedFile, stampFiles } from '../../../tasks/suspend/inspect.ts';
import { newRoot } from '../world.ts';

const TASK_USER = 70_301;
const FACTS: ImageFacts = {
  cpu: 'a',
  clocks: { monotonic: 1, boottime: 2 },
  lastPid: 500,
  logId: 'file[1c:ff]',
  connections: 0,
  outsideFiles: [],
  listedFolders: [],
  dataVersions: [],
  credentials: null,
};

function newFolder(parent?: string): string {
  const root = realpathSync(newRoot(parent));
  chmodSync(root, 0o755);
  onTestFinished(() => rmSync(root, { recursive: true }));
  return root;
}

describe('the facts of an image', () => {
  function newHome() {
    const home = newFolder();
    mkdirSync(join(home, 'image'));
    writeFileSync(join(home, 'other'), writeImageFacts(FACTS));
    return { home, path: join(home, 'image/facts.json'), other: join(home, 'other') };
  }

  it.each([
    ['a link', (other: string, path: string) => symlinkSync(other, path)],
    ['a FIFO', (_: string, path: string) => execFileSync('mkfifo', [path])],
    ['a folder', (_: string, path: string) => mkdirSync(path)],
  ])('are not read from %s', async (_, create) => {
    const { home, path, other } = newHome();
    create(other, path);
    await expect(readFacts(home)).rejects.toThrow('is not a regular file');
  });

  it.each([
    ['a link', symlinkSync],
    ['a second name', linkSync],
  ])('are not written through %s', async (_, create) => {
    const { home, path, other } = newHome();
    create(other, path);
    await writeFacts(home, { ...FACTS, cpu: 'b' });
    expect(readFileSync(other, 'utf8')).toBe(writeImageFacts(FACTS));
    expect(await readFacts(home)).toEqual({ ...FACTS, cpu: 'b' });
  });
});

describe('a path that a task names', ON_LINUX, () => {
  it.each([
    ['/open/file', 'text'],
    ['/open/private', 'refused'],
    ['/closed/file', 'refused'],
    ['/open/link', 'refused'],
    ['/linked/file', 'refused'],
    ['/open/../open/file', 'refused'],
    ['/proc/file', 'refused'],
  ])('%s is read as: %s', async (path, expected) => {
    const root = newFolder();
    for (const [name, mode] of Object.entries({ open: 0o711, closed: 0o744, proc: 0o755 })) {
      mkdirSync(join(root, name));
      writeFileSync(join(root, name, 'file'), 'text');
      chmodSync(join(root, name, 'file'), 0o644);
      chmodSync(join(root, name), mode);
    }
    writeFileSync(join(root, 'open/private'), 'text', { mode: 0o640 });
    symlinkSync('file', join(root, 'open/link'));
    symlinkSync('open', join(root, 'linked'));
    expect(await readRegularFile(path, 100, { root, user: TASK_USER }).then(String, () => 'refused')).toBe(expected);
  });

  it('does not tell whether a guess about a private file is right', async () => {
    const path = join(newFolder('/tmp'), 'secret');
    writeFileSync(path, 'guessable');
    chmodSync(path, 0o644);
    const rightGuess = await stampFiles([path], TASK_USER);
    expect(await findChangedFile(rightGuess, TASK_USER)).toBeNull();
    chmodSync(path, 0o600);
    expect(await findChangedFile(rightGuess, TASK_USER)).toBe(path);
  });
});
