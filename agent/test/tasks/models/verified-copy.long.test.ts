import { createHash } from 'node:crypto';
import { chownSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { join } from 'node:path';
import { MKFS_XFS } from '@synkti/testing/programs';
import { expect, it } from 'vitest';
import { copyForTask } from '../../../tasks/models/model-requests.ts';
import { copyVerified } from '../../../tasks/models/verified-copy.ts';
import { mountXfs } from '../checkpoint/xfs.ts';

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
  const own = join(folder, 'own');
  expect(await copyForTask(stored, own, TASK_USER, false)).toBe('cloned');
  expect(statSync(own)).toMatchObject({ uid: TASK_USER, gid: TASK_USER, mode: 0o100600 });
  writeFileSync(own, 'W', { flag: 'r+' });
  expect([stored, own].map((path) => readFileSync(path, 'utf8'))).toEqual(['weights', 'Weights']);
});
