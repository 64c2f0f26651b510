import { lstatSync, rmSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import type { Body, ObjectClient } from '@synkti/aws/object-client';
import { MIB } from '@synkti/core/units';
import { expect, it, onTestFinished } from 'vitest';
import { FileChanged } from '../../transfer/jobs.ts';
import { runJob } from '../../transfer/run-job.ts';
import { newRoot } from '../tasks/world.ts';

it('never sends the whole body of a file that is overwritten at equal size during its upload', async () => {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = join(root, 'model');
  writeFileSync(path, Buffer.alloc(MIB, 'a'));
  utimesSync(path, 1, 1);
  const { ino, mtimeNs } = lstatSync(path, { bigint: true });
  const file = { name: 'model', path, bytes: MIB, inode: String(ino), modifiedNs: String(mtimeNs) };
  let sentBytes = 0;
  const put = async (_key: string, { pieces }: Body): Promise<void> => {
    for (const piece of pieces) {
      if (sentBytes === 0) writeFileSync(path, Buffer.alloc(MIB, 'b'), { flag: 'r+' });
      sentBytes += piece.length;
    }
  };
  const client = { put } as Partial<ObjectClient> as ObjectClient;
  const upload = runJob(client, { type: 'put', file, key: 'model' }, new AbortController().signal);
  await expect(upload).rejects.toThrow(FileChanged);
  expect(sentBytes).toBeGreaterThan(0);
  expect(sentBytes).toBeLessThan(MIB);
});
