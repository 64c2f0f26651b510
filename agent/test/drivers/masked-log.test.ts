import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { SecretMask } from '@synkti/core/text/secret-mask';
import { expect, it, onTestFinished } from 'vitest';
import { readQuotableTail } from '../../drivers/log-file.ts';

it('masks the tail of a log, also if it starts inside a secret, and keeps the exact one', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'synkti-mask-'));
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const [path, secret, mask] = [join(folder, 'task.log'), 'correct-horse-battery', new SecretMask()];
  writeFileSync(path, `${secret}${' '.repeat(4_069)}${secret}`);
  expect(await readQuotableTail(path, mask)).not.toHaveProperty('maskedTail');
  mask.add(secret);
  const { tail, maskedTail } = await readQuotableTail(path, mask);
  expect([tail, maskedTail].map((text) => text?.split(/ +/))).toEqual([
    ['attery', secret],
    ['***', '***'],
  ]);
});
