import { execFile } from 'node:child_process';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { expect, it } from 'vitest';

/** Runs in separate processes, as `npm run hostile` does for hours, because a hang, a crash, or a leak stops them. */
it('a campaign of hostile inputs causes no crash, hang, or leak', async () => {
  const args = ['--import', './test/typescript.mjs', join(import.meta.dirname, 'run.ts'), '--seeds', '20'];
  const { stdout } = await promisify(execFile)(process.execPath, args);
  expect(stdout).toMatch(/^\d{4,} hostile inputs from seed 1 to \d+: 0 failures/m);
});
