/** Verifies that a checkpoint folder is still as a scan saw it, apart from what moment.ts has copied. */
import { type BigIntStats, lstatSync, readdirSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { matchesStats } from '../files/file-info.ts';
import { FolderCursor, type OpenFolder } from '../files/open-folder.ts';
import type { FolderScan } from '../files/scan.ts';
import { BATCH_SIZE, Interference } from './staging.ts';

interface Exceptions {
  /** The stored paths of the files that may have changed. */
  readonly files: ReadonlySet<string>;
  /** The stored paths of the folders whose entries may have changed. */
  readonly folders: ReadonlySet<string>;
}

/**
 * Checks that each file, link, and folder of the scan is unchanged, apart from the exceptions.
 * @throws Interference, or an error for which `isGone` is true
 */
export async function verifyUnchanged(root: OpenFolder, scan: FolderScan, exceptions: Exceptions): Promise<void> {
  const cursor = new FolderCursor(root);
  let count = 0;
  async function stat(rawPath: string): Promise<BigIntStats | undefined> {
    if (++count % BATCH_SIZE === 0) await nextTurn();
    return lstatSync(cursor.pathTo(rawPath), { bigint: true, throwIfNoEntry: false });
  }
  try {
    for (const file of scan.files.values()) {
      if (exceptions.files.has(file.path) || scan.symlinks.has(file.path)) continue;
      const stats = await stat(file.rawPath);
      if (stats === undefined || !matchesStats(file, stats)) throw new Interference(file.path, file);
    }
    for (const [path, { rawPath, changedNs }] of scan.symlinks) {
      if ((await stat(rawPath))?.ctimeNs !== changedNs) throw new Interference(path);
    }
    for (const [path, { rawPath, inode, changedNs, rawNames }] of scan.folders) {
      if (++count % BATCH_SIZE === 0) await nextTurn();
      const folder = root.openSubfolder(rawPath || '.');
      try {
        // The scan reads a folder's times after its entries, so the times alone could hide a new entry.
        const hasSameEntries = (): boolean =>
          readdirSync(folder.path, 'latin1').sort().join('/') === rawNames.join('/') &&
          folder.stat().ctimeNs === changedNs;
        const isSame = folder.stat().ino === inode && (exceptions.folders.has(path) || hasSameEntries());
        if (!isSame) throw new Interference(`${path}/`);
      } finally {
        folder.close();
      }
    }
  } finally {
    cursor.close();
  }
}
