import { mkdirSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { createFolderCache, downloadsFolder } from '../../../tasks/inputs/folder-cache.ts';

it('evicts an environment and the downloads after a whole period without use', async () => {
  const top = mkdtempSync(join(tmpdir(), 'synkti-'));
  onTestFinished(() => rmSync(top, { recursive: true }));
  const root = join(top, 'data');
  const cache = createFolderCache({ root, onEvicted: () => {} });
  const use = (name: string) =>
    cache.acquire(name, async ({ folder }) => mkdirSync(join(folder, 'python')), new AbortController().signal);
  mkdirSync(downloadsFolder(root));
  for (const name of ['again', 'held', 'old']) await use(name);
  for (const name of ['again', 'old']) cache.release(name);
  await cache.evictUnused();
  expect([readdirSync(root).length, readdirSync(top).length]).toEqual([3, 2]);
  await use('again');
  cache.release('again');
  await cache.evictUnused();
  expect([readdirSync(root), readdirSync(top)]).toEqual([['again', 'held'], ['data']]);
});
