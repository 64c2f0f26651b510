/** Lists and copies what the node has downloaded into its cache. Such a folder has only regular files and folders. */
import { constants } from 'node:fs';
import { copyFile, lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { mapConcurrently } from '../bucket/requests.js';

export interface CachedFile {
  /** The place that the file gets in the working folder. */
  readonly path: string;
  readonly source: string;
  readonly bytes: number;
  readonly modifiedUs: number;
}

export interface CachedTree {
  readonly files: CachedFile[];
  /** Each comes before those in it. */
  readonly folders: string[];
}

/** @param source a file or a folder, which gets the place `path` */
export async function listCached(source: string, path: string): Promise<CachedTree> {
  const tree: CachedTree = { files: [], folders: [] };
  for (let level = [{ source, path }]; level.length > 0; ) {
    const below = await mapConcurrently(level, async (entry) => {
      const stats = await lstat(entry.source, { bigint: true });
      if (!stats.isDirectory()) {
        tree.files.push({ ...entry, bytes: Number(stats.size), modifiedUs: Number(stats.mtimeNs / 1_000n) });
        return [];
      }
      tree.folders.push(entry.path);
      const names = await readdir(entry.source);
      return names.map((name) => ({ source: join(entry.source, name), path: join(entry.path, name) }));
    });
    level = below.flat();
  }
  return tree;
}

/** The copy shares its blocks where the file system can do that. It fails if the place is taken, also by a link. */
export const copyCached = ({ source, path }: CachedFile, workFolder: string): Promise<void> =>
  copyFile(source, join(workFolder, path), constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
