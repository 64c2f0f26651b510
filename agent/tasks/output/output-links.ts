/**
 * Resolves a symbolic link in a task's output folder as the task itself would have, but only within its own folders.
 * None of the task's processes may be running.
 */
import { lstatSync, readlinkSync } from 'node:fs';
import { posix, relative } from 'node:path';
import { isAtOrBelow, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import type { LinkedFile } from '../files/links.ts';
import { joinRaw } from '../files/open-folder.ts';
import { childPath } from '../files/scan.ts';

/** A folder into which links may lead, and the path at which the task sees it. */
export interface Mount {
  readonly folder: string;
  readonly visibleFolder: string;
}

/** Linux gives up after this many links in one path (path_resolution(7)). */
const MAX_LINKS_IN_PATH = 40;

/**
 * Returns the regular file behind a link, with its path relative to `home`. Returns null if the link leads
 * to anything else, or out of the mounts.
 *
 * @param mounts their paths on the node must contain no links
 */
export function findLinkedFile(rawVisiblePath: string, home: string, mounts: readonly Mount[]): LinkedFile | null {
  const roots = mounts.map(({ folder, visibleFolder }) => ({
    rawPath: toRaw(relative(home, folder)),
    visible: toRaw(visibleFolder),
  }));
  const remaining = rawVisiblePath.split('/');
  let current = '/';
  let file: LinkedFile | null = null;
  let links = 0;
  for (let name = remaining.shift(); name !== undefined; name = remaining.shift()) {
    const visible = posix.join(current, name || '.');
    const root = roots.find((one) => isAtOrBelow(visible, one.visible));
    file = null;
    if (root === undefined) {
      current = visible;
      continue;
    }
    const rawPath = childPath(root.rawPath, posix.relative(root.visible, visible) || '.');
    try {
      const stats = lstatSync(joinRaw(home, rawPath), { bigint: true });
      if (stats.isSymbolicLink()) {
        if (++links > MAX_LINKS_IN_PATH) return null;
        const target = readlinkSync(joinRaw(home, rawPath), 'latin1');
        if (target.startsWith('/')) current = '/';
        remaining.unshift(...target.split('/'));
        continue;
      }
      current = visible;
      if (stats.isFile()) file = { rawPath, stats };
    } catch {
      return null;
    }
  }
  return file;
}
