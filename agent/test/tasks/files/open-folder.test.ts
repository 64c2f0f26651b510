import { lstatSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { setTime } from '../../../tasks/files/open-folder.ts';
import { newRoot } from '../world.ts';

it('sets a whole second exactly, and any other time to its microsecond', ({ onTestFinished }) => {
  const root = newRoot();
  onTestFinished(() => rmSync(root, { recursive: true }));
  const path = join(root, 'file');
  writeFileSync(path, '');
  const nanosecondsAfter = (us: number) => {
    setTime(path, us);
    return lstatSync(path, { bigint: true }).mtimeNs - BigInt(us) * 1_000n;
  };
  const second = 1_577_836_800_000_000;
  expect(nanosecondsAfter(second)).toBe(0n);
  for (let us = second + 1; us < second + 200; us++) {
    expect(nanosecondsAfter(us)).toBeGreaterThanOrEqual(0n);
    expect(nanosecondsAfter(us)).toBeLessThan(1_000n);
  }
});
