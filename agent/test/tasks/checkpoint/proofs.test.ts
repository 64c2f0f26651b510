/** The checks with which a snapshot shows that nothing has changed. */
import { appendFileSync, mkdirSync, rmSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { LiveFile } from '../../../tasks/checkpoint/live-file.ts';
import { atOneMoment } from '../../../tasks/checkpoint/moment.ts';
import { Staging } from '../../../tasks/checkpoint/staging.ts';
import { verifyUnchanged } from '../../../tasks/checkpoint/unchanged.ts';
import { openTaskFolder, scanFolder } from '../../../tasks/files/scan.ts';
import { newRoot } from '../world.ts';

let [root, folder, path] = ['', '', ''];
beforeEach(() => {
  root = newRoot();
  [folder, path] = [join(root, 'state'), join(root, 'state/file')];
  mkdirSync(folder);
  writeFileSync(path, 'one');
  utimesSync(path, 1_000, 1_000);
});
afterEach(() => rmSync(root, { recursive: true }));

it.for([
  ['left alone', () => {}, true],
  ['extended', () => appendFileSync(path, ' two'), true],
  ['rewritten with a longer content', () => writeFileSync(path, 'two three'), false],
  ['rewritten with the same content, so that it had another one in between', () => writeFileSync(path, 'one'), false],
] as const)('judges the copy of a file that was %s', ([, change, isValid]) => {
  const file = new LiveFile({ path: 'file', rawPath: 'file' }, Buffer.from(path), join(root, 'copy'));
  onTestFinished(() => file.close());
  file.read();
  change();
  expect(file.seemsUnchanged()).toBe(isValid);
});

it('notices a new entry, except in a folder that was listed at the moment', async () => {
  const scan = await scanFolder(folder, root);
  if (!scan.ok) throw new Error(scan.error.reason);
  const opened = openTaskFolder(folder, root);
  onTestFinished(() => opened.close());
  const verify = (...folders: string[]) =>
    verifyUnchanged(opened, scan.value, { files: new Set(), folders: new Set(folders) });
  await verify();
  writeFileSync(join(folder, 'new'), '');
  await expect(verify()).rejects.toMatchObject({ path: '/' });
  await verify('');
});

it.for([
  ['other', ['other']],
  ['link', 'refused'],
  ['subfolder', 'refused'],
] as const)('lets only a plain file vanish between the scan and the moment: %s', async ([name, expected]) => {
  writeFileSync(join(folder, 'other'), '');
  symlinkSync('file', join(folder, 'link'));
  mkdirSync(join(folder, 'subfolder'));
  const scan = await scanFolder(folder, root);
  if (!scan.ok) throw new Error(scan.error.reason);
  const opened = openTaskFolder(folder, root);
  onTestFinished(() => opened.close());
  rmSync(join(folder, name), { recursive: true });
  const request = {
    root: opened,
    scan: scan.value,
    files: [],
    folders: new Set(['']),
    staging: new Staging(root, { checkpointFolder: folder, workFolder: root, hasProgramEnded: false }),
    mayVanish: () => true,
    mappingOf: () => 'none' as const,
    reflinked: null,
    database: null,
  };
  const vanished = atOneMoment(request, async (moment) => [...moment.vanished]);
  if (expected === 'refused') await expect(vanished).rejects.toMatchObject({ path: '/' });
  else expect(await vanished).toEqual(expected);
});
