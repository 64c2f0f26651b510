/** Finds the larger project of which the sent folder may be a part. It never proposes the user's home folder. */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join, sep } from 'node:path';
import { containsHome, type Project } from './project.ts';

/**
 * Without a repository, only this many parent folders count, because one further up is unlikely to belong to the
 * project.
 */
const MAX_LEVELS = 2;

/**
 * Returns the folder itself and those above it, the nearest first. It stops before one that contains the home folder.
 */
function upwardsFrom(folder: string): string[] {
  return containsHome(folder) ? [] : [folder, ...upwardsFrom(dirname(folder))];
}

function isRepositoryOrWorkspace(folder: string): boolean {
  const file = join(folder, 'pyproject.toml');
  try {
    return existsSync(join(folder, '.git')) || /^\s*\[tool\.uv\.workspace\]/m.test(readFileSync(file, 'latin1'));
  } catch {
    return false;
  }
}

/** Returns the root of the nearest repository or workspace, if that lies above the sent folder. */
export function outerRoot({ root }: Pick<Project, 'root'>): string | undefined {
  const top = upwardsFrom(root).find(isRepositoryOrWorkspace);
  return top === root ? undefined : top;
}

/** Returns the folders above the sent one that `--project` could name, the nearest first. */
export function outerFolders({ root }: Pick<Project, 'root'>): string[] {
  const all = upwardsFrom(root);
  const top = all.findIndex((folder) => existsSync(join(folder, '.git')));
  // A folder such as /tmp or /data has the files of many projects.
  return top > 0
    ? all.slice(1, top + 1)
    : all.slice(1, (top === 0 ? 1 : MAX_LEVELS) + 1).filter((one) => dirname(one) !== sep);
}

/** Returns the nearest folder above the sent one that `--project` could name, and that contains this absolute path. */
export const outerFolderContaining = (project: Pick<Project, 'root'>, path: string): string | undefined =>
  outerFolders(project).find((folder) => `${path}${sep}`.startsWith(folder + sep));
