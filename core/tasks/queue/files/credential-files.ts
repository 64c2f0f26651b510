/**
 * Recognizes files of credentials by their names. A task's working folder is also its home folder, so the login commands
 * of many tools write there, and everyone who may submit tasks can read what a node uploads from it.
 *
 * The names are the default places of these tools: see core/text/credentials.ts. A file under another name is not
 * found, and no content is examined.
 */

import { isCredentialFile } from '../../../text/credentials.ts';
import { listPaths, type PathList } from './path-list.ts';

export { isCredentialFile };

/** Returns undefined if none of the files is known to hold credentials. */
export const findCredentials = (paths: readonly string[]): PathList | undefined =>
  listPaths(paths.filter(isCredentialFile).sort());

/** Users are told to delete these files from the bucket. The rest of the folder must then still count as complete. */
export const countDeletedCredentials = (
  credentials: PathList | undefined,
  stored: readonly { path: string }[],
): number =>
  credentials === undefined
    ? 0
    : Math.max(0, credentials.files - (findCredentials(stored.map(({ path }) => path))?.files ?? 0));
