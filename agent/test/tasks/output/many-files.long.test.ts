import { linkSync, mkdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { MAX_FILES } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { expect, it, onTestFinished } from 'vitest';
import { saveOutput } from '../../../tasks/output/output.ts';
import { newRoot } from '../world.ts';

it('uploads each file of an output once, although a checkpoint could not have that many', async () => {
  const home = newRoot();
  onTestFinished(() => rmSync(home, { recursive: true }));
  const folder = join(home, 'work');
  const perFolder = MAX_FILES / 10 + 7;
  for (let part = 0; part < 10; part++) {
    const path = join(folder, String(part));
    mkdirSync(path, { recursive: true });
    writeFileSync(join(path, '0'), 'x');
    for (let index = 1; index < perFolder; index++) linkSync(join(path, '0'), join(path, String(index)));
  }
  const keys = new Set<string>();
  const result = await saveOutput({
    home,
    folder,
    visibleFolder: folder,
    mounts: [],
    skips: () => false,
    prefix: '',
    uploader: { uploadTo: async (key) => void keys.add(key) },
    signal: new AbortController().signal,
  });
  const count = MAX_FILES + 70;
  expect(result).toMatchObject({ ok: true, value: { fileCount: count, bytes: count, omittedCount: 0 } });
  expect(keys.size).toBe(count);
});
