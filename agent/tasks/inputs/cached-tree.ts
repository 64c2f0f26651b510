/** Lists and copies what the node has downloaded into its cache. Such a folder has only regular files and folders. */
import { constants } from 'node:fs';
import { copyFile, lstat, readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { mapConcurrently } from '../bucket/requests.ts';

export interface CachedFile {
  /** The path that the file gets in the working folder. */
  readonly path: string;
  readonly source: string;
  readonly bytes: number;
  readonly modifiedUs: number;
}

export interface CachedTree {
  readonly files: CachedFile[];
  /** The paths of the folders, with each one before its subfolders. */
  readonly folders: string[];
}

/** Lists a cached file, or a cached folder with everything below it, under the paths that they get at `path`. */
export async function listCachedTree(source: string, path: string): Promise<CachedTree> {
  const tree: CachedTree = { files: [], folders: [] };
  for (let level = [{ source, path }]; level.length > 0;) {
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

/**
 * Copies a cached file into the working folder, as a reflink where the file system can do that. It fails if the path
 * exists, even as a link.
 */
export const copyCachedFile = ({ source, path }: CachedFile, workFolder: string): Promise<void> =>
  copyFile(source, join(workFolder, path), constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE);
