/** Resolves the symbolic links that a scan finds, without leaving the scanned folder. */
import { type BigIntStats, readlinkSync } from 'node:fs';
import { lstat } from 'node:fs/promises';
import { posix } from 'node:path';
import { isGone, type OpenFolder } from './open-folder.ts';

/** The maximum length of a chain of symbolic links. */
const MAX_LINK_HOPS = 8;

export interface LinkedFile {
  readonly rawPath: string;
  readonly stats: BigIntStats;
}

/**
 * Follows a chain of links, one hop at a time. Returns the target of the first hop, and the regular file at the end of
 * the chain. That is null if the chain ends at something else, or is too long. The whole result is null if a hop leaves
 * the scanned folder.
 */
export async function resolveLink(
  root: OpenFolder,
  rawVisibleFolder: string,
  link: { readonly rawPath: string },
): Promise<{ readonly rawTarget: string; readonly file: LinkedFile | null } | null> {
  let { rawPath } = link;
  let rawTarget = '';
  for (let hop = 0; hop < MAX_LINK_HOPS; hop++) {
    let parent: OpenFolder | null = null;
    try {
      parent = root.openSubfolder(posix.dirname(rawPath));
      const entryPath = parent.entryPath(posix.basename(rawPath) || '.');
      const stats = await lstat(entryPath, { bigint: true });
      if (stats.isFile() && hop > 0) return { rawTarget, file: { rawPath, stats } };
      if (!stats.isSymbolicLink() && hop > 0) break;
      rawPath = targetOf(rawPath, readLink(entryPath), rawVisibleFolder);
    } catch (error) {
      // At the first hop, the link itself has just been deleted or replaced, which fails this scan but not the next.
      if (!isGone(error) || hop === 0) throw error;
      break;
    } finally {
      parent?.close();
    }
    if (rawPath.split('/')[0] === '..') return null;
    if (hop === 0) rawTarget = rawPath;
  }
  return { rawTarget, file: null };
}

/** Returns the raw text of a link. If something else has just replaced the link, it fails as if the link were gone. */
export function readLink(path: Buffer): string {
  try {
    return readlinkSync(path, 'latin1');
  } catch (error) {
    if ((error as NodeJS.ErrnoException).code === 'EINVAL') Object.assign(error as Error, { code: 'ENOENT' });
    throw error;
  }
}

/** Returns the raw path that a link names, relative to the scanned folder. */
export const targetOf = (rawPath: string, rawText: string, rawVisibleFolder: string): string =>
  posix.relative(rawVisibleFolder, posix.resolve(rawVisibleFolder, posix.dirname(rawPath), rawText));
