/** Finds the files that `synkti run` keeps on this machine, although `submit` would send them or ask about them. */
import { realpathSync } from 'node:fs';
import { basename, relative } from 'node:path';
import { holdsCredentials } from '@synkti/core/text/credentials';
import { askGit } from '../git.ts';
import { uploadedFile } from '../tasks/upload/credentials.ts';
import { RESULTS_FOLDER } from '../tasks/upload/ignore-rules.ts';
import type { ScanEntry } from '../tasks/upload/scan.ts';

/** True if the name or the content of a project's file clearly shows credentials. */
export const isPrivateFile = (
  root: string,
  { path, source, bytes }: Pick<ScanEntry, 'path' | 'source' | 'bytes'>,
): boolean => holdsCredentials(uploadedFile(source, bytes, [path, relative(root, realpathSync.native(source))]));

/**
 * Returns the untracked paths that Git ignores, also by the user's global rules and `.git/info/exclude`. The path of a
 * folder ends with a slash.
 */
export function listIgnoredByGit(root: string): ReadonlySet<string> {
  // Synkti itself has told Git to ignore all of that folder.
  if (basename(root) === RESULTS_FOLDER) return new Set();
  return new Set(askGit(root, 'ls-files -z --others --ignored --exclude-standard --directory')?.split('\0'));
}
