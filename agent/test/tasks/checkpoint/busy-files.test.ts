import { describe, expect, it } from 'vitest';
import { BusyFiles } from '../../../tasks/checkpoint/busy-files.ts';
import { type FileInfo, identityOf, NS_PER_MS } from '../../../tasks/files/file-info.ts';
import type { FolderScan } from '../../../tasks/files/scan.ts';

/** Returns files that have just been written, the latest first, and the next plan for them. */
function busyFolder(...paths: readonly string[]) {
  const files = paths.map(
    (path, index) =>
      ({ path, inode: BigInt(index), createdNs: 0n, changedNs: BigInt(Date.now() - index) * NS_PER_MS }) as FileInfo,
  );
  const scan = { files: new Map(files.map((file) => [file.path, file])) } as unknown as FolderScan;
  const busy = new BusyFiles();
  const pathOf = (identity: string | null) => files.find((file) => identityOf(file) === identity)?.path ?? null;
  return () => pathOf(busy.plan(scan, files, () => false, false).database);
}

describe('the file that a snapshot takes as a database', () => {
  it.each(['-wal', '-journal'])('is the one with a %s file, although a log has changed later', (suffix) => {
    expect(busyFolder('run.log', `results.db${suffix}`, 'results.db')()).toBe('results.db');
  });

  it('is none among ordinary files', () => {
    expect(busyFolder('run.log', 'results.csv')()).toBeNull();
  });

  it('is none in every third attempt', () => {
    const next = busyFolder('results.db-wal', 'results.db');
    expect([next(), next(), next(), next()]).toEqual(['results.db', 'results.db', null, 'results.db']);
  });
});
