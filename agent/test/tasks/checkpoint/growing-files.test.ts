import { appendFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { GrowingFiles } from '../../../tasks/checkpoint/growing-files.ts';
import { CLOCK_TICK_MS } from '../../../tasks/checkpoint/staging.ts';
import { scanFolder } from '../../../tasks/files/scan.ts';
import { newRoot } from '../world.ts';

it.each([
  { bytes: 100_000, overwritten: null },
  { bytes: 100_000, overwritten: 0 },
  { bytes: 100_000, overwritten: 65_535 },
  { bytes: 100_000, overwritten: 99_999 },
  { bytes: 5_000, overwritten: 0 },
  { bytes: 100, overwritten: 0 },
])('judges a longer file of $bytes bytes with an overwrite at $overwritten', async ({ bytes, overwritten }) => {
  const folder = newRoot();
  onTestFinished(() => rmSync(folder, { recursive: true }));
  const growing = new GrowingFiles({ checkpointFolder: folder, workFolder: folder });
  async function observe() {
    const scanned = await scanFolder(folder, folder);
    const file = scanned.ok ? scanned.value.files.get('frames') : undefined;
    if (!scanned.ok || file === undefined) throw new Error('The scan has failed.');
    growing.observe(scanned.value);
    return file;
  }
  const content = Buffer.alloc(bytes, 'a');
  writeFileSync(join(folder, 'frames'), content);
  const before = await observe();
  await sleep(CLOCK_TICK_MS);
  if (overwritten !== null) {
    writeFileSync(join(folder, 'frames'), content.fill('b', overwritten, overwritten + 1), { flag: 'r+' });
  }
  appendFileSync(join(folder, 'frames'), 'more');
  expect(growing.hasOnlyGrown(await observe(), before.changedNs)).toBe(overwritten === null);
});
