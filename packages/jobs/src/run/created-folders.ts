/** Decides which folders a node creates for a program. An archive has only files, but a program expects its folders. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import { firstEntries } from '@synkti/client/terminal';
import { ancestorsOf } from '@synkti/core/tasks/continuation/edits';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { emptyFolders } from '../tasks/upload/omissions.ts';
import type { Project } from './project.ts';

/**
 * Matches hidden folders and `__pycache__`. They are the caches of tools, which come and go, and would change the
 * archive.
 */
const CACHE_FOLDER = /(^|\/)(\.|__pycache__)/;
/**
 * At most this many folders are created beside the data. A data set can have very many folders, of which a program
 * writes into few.
 */
const MAX_UNSENT_FOLDERS = 50;
/** Matches code that checks whether a folder exists, or that fails if it does. */
const FOLDER_CHECK =
  /exists|isdir|is_dir|(\[|test) +!? *-[de] |\b(mkdir|makedirs|copytree)\b(?! -p|.*exist_ok)|symlink|os\.rename|\bmv /;

/**
 * Returns the folders that the node must create, from the project's root.
 * @param dataPaths the places of local data in the project
 */
export const foldersToCreate = (project: Project, dataPaths: readonly string[]): string[] => [
  ...foldersWithoutFiles(project, dataPaths),
  ...foldersBesideData(project, dataPaths),
];

/** Returns the project's folders that have no file to send, other than hidden folders, `__pycache__`, and data. */
function foldersWithoutFiles({ scan }: Project, dataPaths: readonly string[]): string[] {
  const tops = emptyFolders(scan);
  return [
    ...scan.folders.filter((path) => tops.some((top) => `${path}/`.startsWith(top))),
    ...scan.withReason('ignored-empty').map(({ path }) => path),
  ].filter((path) => !dataPaths.some((one) => isAtOrBelow(path, one)) && !CACHE_FOLDER.test(path));
}

/**
 * Returns the unsent folders beside the local data, because a program with the data `data/raw` expects `data/processed`
 * too. It leaves out those that the code may check for or create: the program would take an empty one for finished
 * work, or could fail.
 */
function foldersBesideData(project: Project, dataPaths: readonly string[]): string[] {
  const unsentSubfolders = (folder: string): string[] =>
    firstEntries(join(project.root, folder), 10 * MAX_UNSENT_FOLDERS)
      .flatMap(({ name, isFolder }) => (isFolder ? posix.join(folder, name) : []))
      .filter(
        (path) =>
          !CACHE_FOLDER.test(path) && !dataPaths.some((one) => isAtOrBelow(one, path)) && !project.hasFolder(path),
      )
      .sort();
  const partial = dataPaths.filter((path) => existsSync(join(project.root, path, '.synktiignore')));
  const parents = new Set(
    [...dataPaths.flatMap(ancestorsOf), ...partial].filter((path) => !isAtOrBelow(project.directory, path)),
  );
  const folders = [...parents].flatMap(unsentSubfolders);
  if (folders.length === 0) return [];
  const checkingCode = project.search((path, text) =>
    /(make|snake)file$/i.test(path) || FOLDER_CHECK.test(text) ? [text] : [],
  );
  const created: string[] = [];
  for (const path of folders) {
    if (created.length === MAX_UNSENT_FOLDERS) break;
    if (checkingCode.some((text) => text.includes(posix.basename(path)))) continue;
    created.push(path);
    folders.push(...unsentSubfolders(path));
  }
  return created;
}
