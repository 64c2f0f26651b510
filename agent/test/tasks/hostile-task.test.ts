/** Tasks that change their checkpoint folder to block the agent or to save foreign files. */
import { execFileSync, spawn } from 'node:child_process';
import { mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { readMarker } from '../../tasks/checkpoint/marker.ts';
import { Snapshots } from '../../tasks/checkpoint/snapshot.ts';
import { OpenFolder } from '../../tasks/files/open-folder.ts';
import { HIDDEN_WRITERS } from '../../tasks/program/pause.ts';
import { eventually } from '../wait.ts';
import { newRoot } from './world.ts';

let base = '';
beforeEach(() => {
  base = newRoot();
  mkdirSync(join(base, 'work', 'state', 'folder'), { recursive: true });
  mkdirSync(join(base, 'marker'));
});
afterEach(() => rmSync(base, { recursive: true, force: true }));

async function snapshot() {
  const snapshots = new Snapshots(
    {
      checkpointFolder: join(base, 'work', 'state'),
      workFolder: join(base, 'work'),
      markerPath: join(base, 'marker', 'consistent'),
      stagingFolder: mkdtempSync(join(base, 'snapshots-')),
    },
    // The task is not paused, as if it had escaped.
    { ...HIDDEN_WRITERS, mappedInodes: () => new Set() },
  );
  const result = await snapshots.take({ uploadedFiles: new Map() });
  const sources = result.ok
    ? result.value.files.flatMap((file) => (file.source ? result.value.staging.locate(file, file.source) : []))
    : [];
  const texts = sources.map(({ source }) => readFileSync(source, 'utf8'));
  await snapshots.close();
  return { ...result, texts };
}

describe('a snapshot', () => {
  it('does not block the file access of the agent when the checkpoint marker is a FIFO', async () => {
    const marker = join(base, 'marker', 'consistent');
    execFileSync('mkfifo', [marker]);
    // Node.js has four threads for file access. A writer ends the blocked reads, so that the test ends.
    const reads = Promise.allSettled([1, 2, 3, 4, 5].map(() => readMarker(marker)));
    const late = new Promise((resolve) => setTimeout(resolve, 5_000, 'blocked'));
    const first = await Promise.race([readFile(import.meta.filename), late]);
    const writer = first === 'blocked' ? spawn('sh', ['-c', 'while :; do echo > "$0"; done', marker]) : null;
    const outcomes = await reads;
    writer?.kill();
    expect(first).not.toBe('blocked');
    for (const outcome of outcomes) expect(outcome).toMatchObject({ status: 'rejected' });
    expect(await snapshot()).toMatchObject({
      ok: false,
      error: { isTransient: false, reason: expect.stringContaining('regular file') },
    });
  });

  it('reads no foreign file through the checkpoint marker', async () => {
    writeFileSync(join(base, 'foreign'), '0.5');
    symlinkSync(join(base, 'foreign'), join(base, 'marker', 'consistent'));
    expect(await snapshot()).toMatchObject({ ok: false, error: { isTransient: false } });
  });

  it('opens no folder through a link', () => {
    const state = join(base, 'work', 'state');
    mkdirSync(join(base, 'foreign', 'inner'), { recursive: true });
    symlinkSync(join(base, 'foreign'), join(state, 'link'));
    const root = new OpenFolder(state);
    expect(() => root.openSubfolder('link')).toThrow();
    expect(() => root.openSubfolder('link/inner')).toThrow();
    root.openSubfolder('folder').close();
    root.close();
  });

  it('contains no foreign file when the task swaps a folder and a link', async () => {
    const state = join(base, 'work', 'state');
    mkdirSync(join(base, 'foreign'));
    for (const [folder, text] of [
      [join(base, 'foreign'), 'foreign'],
      [join(state, 'folder'), 'own'],
    ] as const) {
      writeFileSync(join(folder, 'file'), text);
    }
    symlinkSync(join(base, 'foreign'), join(base, 'link'));
    const marker = join(base, 'marker', 'consistent');
    const swap = `const { renameSync: r, writeFileSync } = require('fs');
      const [base, folder] = process.argv.slice(1);
      const pause = (us) => { for (const end = performance.now() + us / 1000; performance.now() < end; ); };
      for (let n = 0; ; n++) {
        r(folder, base + '/real'); r(base + '/link', folder); pause(n % 700);
        r(folder, base + '/link'); r(base + '/real', folder); pause(n % 50 === 0 ? 30_000 : n % 500);
        if (n === 0) writeFileSync(base + '/swaps', '');
      }`;
    const task = spawn(process.execPath, ['-e', swap, base, join(state, 'folder')], { stdio: 'ignore' });
    try {
      await eventually(
        () => readFile(join(base, 'swaps')).catch(() => null),
        (seen) => seen !== null,
      );
      const found = new Set<string>();
      for (let n = 0; n < 100 || !found.has('own'); n++) {
        // With a fresh marker, no second scan finds a change.
        writeFileSync(marker, '');
        for (const text of (await snapshot()).texts) found.add(text);
      }
      expect(found).not.toContain('foreign');
      expect(found).toContain('own');
    } finally {
      task.kill('SIGKILL');
      await new Promise((resolve) => task.once('exit', resolve));
    }
  });
});
