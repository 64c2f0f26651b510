/**
 * Finds the commits of the models and datasets that a program has loaded from Hugging Face. Its library stores the commit of
 * each branch in `<cache>/models--OWNER--NAME/refs/BRANCH`, and rewrites that file only when the branch has moved.
 *
 * @see https://huggingface.co/docs/huggingface_hub/guides/manage-cache
 */
import { readdir, realpath } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import { readRegularFile } from '../files/open-folder.ts';

const MAX_REPOSITORIES = 1_000;
const MAX_BRANCHES = 10;
const COMMIT = /^([\da-f]{40}|[\da-f]{64})$/;

/** Returns the folder in which the library keeps its downloads, by the same rules as the library. */
export function resolveHubCache(variables: Readonly<Record<string, string | undefined>>, workFolder: string): string {
  const { HOME: home = workFolder, XDG_CACHE_HOME, HF_HOME, HF_HUB_CACHE, HUGGINGFACE_HUB_CACHE } = variables;
  const top = HF_HOME ?? join(XDG_CACHE_HOME ?? '~/.cache', 'huggingface');
  return resolve(workFolder, (HF_HUB_CACHE ?? HUGGINGFACE_HUB_CACHE ?? join(top, 'hub')).replace(/^~(?=\/|$)/, home));
}

/**
 * Returns the commit of each branch in a cache. The task has chosen the path, so this reads only what its user may
 * read.
 */
export async function listModels(cache: string, user: number | null): Promise<Versions> {
  // On the user's own machine, the task's home folder has a link to the real cache.
  const root = user === null ? await realpath(cache).catch(() => cache) : cache;
  const list = (path: string): Promise<string[]> => readdir(path).catch(() => []);
  const versions: Record<string, string> = {};
  const repositories = (await list(root)).filter((name) => /^(models|datasets)--[\w.-]{1,200}$/.test(name));
  for (const repository of repositories.slice(0, MAX_REPOSITORIES)) {
    const name = repository.replace(/^models--/, '').replaceAll('--', '/');
    const branches = (await list(join(root, repository, 'refs'))).filter((one) => /^[\w.-]{1,100}$/.test(one));
    for (const branch of branches.slice(0, MAX_BRANCHES)) {
      const path = join(root, repository, 'refs', branch);
      const commit = await readRegularFile(path, 100, { root: '', user }).then(String, () => '');
      if (COMMIT.test(commit.trim())) versions[`hf:${name}@${branch}`] = commit.trim();
    }
  }
  return versions;
}
