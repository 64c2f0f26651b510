/**
 * Tracks which task data is in a node's cache, so that tasks can go to nodes that need not download it. Nodes describe
 * their caches with short digests, which are small enough for gossip.
 */
import { hash32 } from '../../../rng.ts';
import type { TaskSpec } from '../../queue/task.ts';

/** A node reports only this many digests, the most recently used ones, to limit the size of its gossip record. */
export const MAX_CACHED_DATA = 8;

/** Returns the names of the folders that a node caches for a task: its data URLs, and its prepared working folder. */
export const cacheableFolders = ({ data, workdir }: Pick<TaskSpec, 'data' | 'workdir'>): readonly string[] =>
  workdir === undefined ? data : [...data, workdirName(workdir)];

/**
 * Names a working folder in the cache. The name includes the setup command, because that changes the contents. A setup
 * with `setupFiles` has a folder of its own.
 */
export const workdirName = ({ sha256, setup = '', setupFiles }: NonNullable<TaskSpec['workdir']>): string =>
  setupFiles === undefined ? `workdir ${sha256} ${setup}` : `files ${sha256} ${JSON.stringify(setupFiles)}`;

/** Returns a short digest of a folder's name. A collision costs no more than a download. */
export const cachedDataDigest = (folder: string): string => hash32(folder).toString(36);

/** Returns the share of the folders that are cached, from 0 to 1. A task that needs no folders gets 1. */
export function cachedDataShare(folders: readonly string[], cachedDigests: readonly string[]): number {
  if (folders.length === 0) return 1;
  return folders.filter((folder) => cachedDigests.includes(cachedDataDigest(folder))).length / folders.length;
}

/** Returns the digests after a task has used these folders, which move to the front. */
export function addCachedData(cachedDigests: readonly string[], folders: readonly string[]): readonly string[] {
  const used = [...new Set(folders.map(cachedDataDigest))];
  return [...used, ...cachedDigests.filter((digest) => !used.includes(digest))].slice(0, MAX_CACHED_DATA);
}
