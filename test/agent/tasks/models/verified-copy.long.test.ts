import { createHash } from 'node:crypto';
import { chownSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { seedBlob } from '../../../../agent/tasks/models/hub-cache.js';
import { copyVerified } from '../../../../agent/tasks/models/verified-copy.js';
import { MKFS_XFS } from '../../../programs.js';
import { mountXfs } from '../checkpoint/xfs.js';

const TASK_USER = 70_322;

it("a clone does not belong to the task's user", { tags: 'xfs', skip: MKFS_XFS === null }, async (context) => {
  const folder = mountXfs(context);
  const [blob, scratch] = [join(folder, 'blob'), join(folder, 'scratch')];
  mkdirSync(scratch);
  writeFileSync(blob, 'weights', { mode: 0o666 });
  chownSync(blob, TASK_USER, TASK_USER);
  const sha256 = createHash('sha256').update('weights').digest('hex');
  const source = await open(blob);
  const target = { folder, scratch, signal: context.signal, freeUpSpace: async () => {} };
  await copyVerified(source, 'weights'.length, sha256, target).finally(() => source.close());
  expect(statSync(join(folder, sha256))).toMatchObject({ uid: 0, gid: 0, mode: 0o100644 });
});

it("a task's change of its clone does not reach the node", {
  tags: 'xfs',
  skip: MKFS_XFS === null,
}, async (context) => {
  const folder = mountXfs(context);
  const stored = join(folder, 'stored');
  writeFileSync(stored, 'weights');
  expect(await seedBlob(join(folder, 'hub'), { repository: 'models--a', sha256: 'b' }, stored, false)).toBe('cloned');
  writeFileSync(join(folder, 'hub/models--a/blobs/b'), 'W', { flag: 'r+' });
  expect([stored, join(folder, 'hub/models--a/blobs/b')].map((path) => readFileSync(path, 'utf8'))).toEqual([
    'weights',
    'Weights',
  ]);
});
