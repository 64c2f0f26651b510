/** Creates the links of a user's project in a working folder. An archive has only files. */
import { lstatSync } from 'node:fs';
import { mkdir, rm, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import type { Workdir } from '@synkti/core/tasks/queue/task';
import { rejectLinks } from './execution-folders.ts';

/**
 * Creates the symbolic links of the workdir. They are relative, because the working folder has another path in a
 * container. What a setup or another task has put in the place of a link, or of a folder above it, stays.
 * @param isCopy true for a file that the archive has in the place of a link
 */
export async function createProjectLinks(
  workFolder: string,
  links: NonNullable<Workdir['links']>,
  isCopy: (path: string) => boolean,
): Promise<void> {
  for (const { path, target } of links) {
    const linkPath = join(workFolder, path);
    try {
      await rejectLinks(workFolder, dirname(path));
      await mkdir(dirname(linkPath), { recursive: true });
    } catch {
      continue;
    }
    if (isCopy(path)) await rm(linkPath, { force: true });
    if (lstatSync(linkPath, { throwIfNoEntry: false }) === undefined)
      await symlink(relative(dirname(linkPath), join(workFolder, target)) || '.', linkPath);
  }
}
