/**
 * Caches the folders that a node's tasks share: input data, model files, and working folders after their setup. Each is
 * filled once. When the disk runs low, the least recently used folders are evicted.
 *
 * While a folder is being filled, a sibling named `<name>.part` marks it as incomplete and serves as scratch space. The
 * folder itself has its final path from the start, because programs that a setup installs can embed that path.
 */
import { createHash } from 'node:crypto';
import { existsSync, renameSync } from 'node:fs';
import { mkdir, readdir, rm, stat, utimes } from 'node:fs/promises';
import { join } from 'node:path';
import { invariant } from '@synkti/core/invariant';
import { sumOf } from '@synkti/core/sum';
import { cachedDataDigest, MAX_CACHED_DATA } from '@synkti/core/tasks/worker/queue/cached-data';
import { type DiskSpace, isLowOnSpace, isNearlyFull, readDiskSpace } from '../files/disk-space.ts';
import { runCommand } from '../program/task-users.ts';

/** Fills an empty folder. If it fails, the error's message is one sentence for the user. */
export type Fill = (target: FillTarget) => Promise<void>;

export interface FillTarget {
  readonly folder: string;
  /** A folder for temporary files, which tasks cannot read. */
  readonly scratch: string;
  readonly signal: AbortSignal;
  /** Tries to make room for this many bytes. It does not fail if it cannot, but a later write may. */
  freeUpSpace(bytes: number): Promise<void>;
}

interface FolderCacheOptions {
  readonly root: string;
  readonly onEvicted: (folder: string) => void;
  /** Frees disk space outside this cache. It is called once the cache has nothing left to evict. */
  readonly freeUpOtherSpace?: (bytes: number) => Promise<void>;
  /** Lets tests replace the measurement of the disk. */
  readonly space?: () => Promise<DiskSpace>;
}

interface PendingFill {
  readonly done: Promise<void>;
  readonly abortController: AbortController;
  /** The room that the fill has asked for last. */
  neededBytes: number;
}

export type FolderCache = ReturnType<typeof createFolderCache>;

/**
 * Creates the node's cache of folders that tasks share. It fills each folder once, and evicts the least recently used
 * ones that no task holds when the disk runs low.
 */
export function createFolderCache(options: FolderCacheOptions) {
  const { root, onEvicted, freeUpOtherSpace = async () => {}, space = () => readDiskSpace(root) } = options;
  let mostFreeBytes = 0;
  /** The number of tasks that use or wait for each folder. A folder that is listed here is not evicted. */
  const referenceCounts = new Map<string, number>();
  const pendingFills = new Map<string, PendingFill>();
  const pendingEvictions = new Map<string, Promise<void>>();
  /** The folders that no task has used since the last call of `evictUnused`. */
  const unused = new Set<string>();
  const maintenance = createMaintenance();

  /** Creates the cache's root folder. Its mode lets a task read its own folders, but not list the others. */
  const createRoot = () => mkdir(root, { recursive: true, mode: 0o711 });

  /** Evicts unused folders whose names have this prefix. Returns true if it has stopped because that was enough. */
  async function evictWhile(prefix: string, isNeeded: () => Promise<boolean>): Promise<boolean> {
    for (const { name, path } of await listEvictionCandidates(root, prefix)) {
      if (!(await isNeeded())) return true;
      if (pendingEvictions.has(name)) await pendingEvictions.get(name);
      else if (!referenceCounts.has(name)) await evictOne(name, path);
    }
    return false;
  }

  /** Evicts unused folders until `bytes` fit on the disk without touching its reserve. */
  async function evict(bytes: number): Promise<void> {
    if (!(await evictWhile('', async () => isLowOnSpace(await space(), bytes)))) await freeUpOtherSpace(bytes);
  }

  async function evictOne(name: string, path: string): Promise<void> {
    // The candidate may be a `.part` folder. Deleting that first would make the incomplete folder look complete.
    const eviction = maintenance
      .cancel(name)
      .then(() => removeFolder(join(root, name)))
      .then(() => removeFolder(path));
    pendingEvictions.set(name, eviction);
    await eviction.finally(() => pendingEvictions.delete(name));
    onEvicted(path);
  }

  function release(name: string): void {
    invariant(referenceCounts.has(name), 'A cached folder is released only after it was acquired.');
    const remaining = (referenceCounts.get(name) ?? 1) - 1;
    if (remaining > 0) referenceCounts.set(name, remaining);
    else {
      referenceCounts.delete(name);
      pendingFills.get(name)?.abortController.abort();
    }
  }

  return {
    release,
    root,
    evictWhile,
    maintain: maintenance.start,

    /**
     * Returns a complete folder, which the caller must release after use. `warm` is true if the node already had it.
     * Tasks that need the same folder share one fill, which is aborted only when none of them needs it any longer.
     */
    async acquire(name: string, fill: Fill, signal: AbortSignal) {
      const folder = join(root, name);
      unused.delete(name);
      referenceCounts.set(name, (referenceCounts.get(name) ?? 0) + 1);
      try {
        // A folder that is being evicted looks complete until its last file is gone.
        await pendingEvictions.get(name);
        await createRoot();
        let warm = true;
        for (;;) {
          const pending = pendingFills.get(name);
          if (pending === undefined && (await isComplete(folder))) break;
          warm = false;
          // An aborted fill belonged to canceled tasks. Its error is ignored, and the next iteration starts over.
          const wasAborted = pending?.abortController.signal.aborted === true;
          // Another task may have started a fill while this one was checking the folder.
          const { done } = pendingFills.get(name) ?? startFill(name, fill, { root, pendingFills, evict });
          await unlessAborted(wasAborted ? done.catch(() => {}) : done, signal);
        }
        // The access time determines the order of eviction. The modification time stays, because tasks compare it.
        await utimes(folder, new Date(), (await stat(folder)).mtime);
        return { folder, warm };
      } catch (error) {
        release(name);
        throw error;
      }
    },

    evictUnused: createSweep({ root, unused, referenceCounts, pendingFills, pendingEvictions, evictOne }),

    /** Tries to make room for this many bytes by evicting unused folders. */
    async freeUpSpace(bytes: number): Promise<void> {
      await createRoot();
      if (isLowOnSpace(await space(), bytes)) await evict(bytes);
    },

    /** Returns false if the disk is nearly full even after an eviction, in which case no task can run. */
    async hasSpace(): Promise<boolean> {
      await createRoot();
      const before = await space();
      mostFreeBytes = Math.max(mostFreeBytes, before.freeBytes);
      if (!isNearlyFull(before)) return true;
      await evict(0);
      return !isNearlyFull(await space());
    },

    /** The most room that any task has found at its start. The first one finds the disk as the boot has left it. */
    mostFreeBytes: (): number => mostFreeBytes,
  };
}

interface FillContext {
  readonly root: string;
  readonly pendingFills: Map<string, PendingFill>;
  evict(bytes: number): Promise<void>;
}

function startFill(name: string, fill: Fill, { root, pendingFills, evict }: FillContext): PendingFill {
  const abortController = new AbortController();
  // Fills that run at the same time must not count on the same free space.
  const freeUpSpace = (bytes: number): Promise<void> => {
    pending.neededBytes = bytes;
    return evict(sumOf([...pendingFills.values()], ({ neededBytes }) => neededBytes));
  };
  const target = { folder: join(root, name), signal: abortController.signal, freeUpSpace };
  const done = fillFolder(fill, target).finally(() => pendingFills.delete(name));
  const pending: PendingFill = { done, abortController, neededBytes: 0 };
  // If every waiting task has been canceled, nobody else handles a rejection.
  done.catch(() => {});
  pendingFills.set(name, pending);
  return pending;
}

async function fillFolder(fill: Fill, target: Omit<FillTarget, 'scratch'>): Promise<void> {
  const scratch = scratchFolder(target.folder);
  await mkdir(scratch, { recursive: true, mode: 0o700 });
  await removeFolder(target.folder);
  await mkdir(target.folder, { mode: 0o755 });
  await fill({ ...target, scratch });
  await removeFolder(scratch);
}

interface SweepContext {
  readonly root: string;
  readonly unused: Set<string>;
  readonly referenceCounts: ReadonlyMap<string, number>;
  readonly pendingFills: ReadonlyMap<string, PendingFill>;
  readonly pendingEvictions: ReadonlyMap<string, Promise<void>>;
  evictOne(name: string, path: string): Promise<void>;
}

/** Returns a function that evicts the folders which no task has used since its last call, however much room the disk has. */
function createSweep(cache: SweepContext): () => Promise<void> {
  const { root, unused, referenceCounts, pendingFills, pendingEvictions, evictOne } = cache;
  let hasOldDownloads = false;
  return async () => {
    if (!existsSync(root)) return;
    for (const name of unused) {
      unused.delete(name);
      if (pendingEvictions.has(name)) continue;
      hasOldDownloads ||= existsSync(join(root, name, 'python'));
      await evictOne(name, scratchFolder(join(root, name)));
    }
    for (const { name } of await listEvictionCandidates(root)) if (!referenceCounts.has(name)) unused.add(name);
    // uv links the files of an environment to its downloads, so the room is free only when both are gone.
    const downloads = downloadsFolder(root);
    if (hasOldDownloads && pendingFills.size === 0 && existsSync(downloads)) {
      hasOldDownloads = false;
      // No setup can start between the check and this call.
      renameSync(downloads, `${downloads}.old`);
    }
    await removeFolder(`${downloads}.old`);
  };
}

interface EvictionCandidate {
  /** The name in the cache, which a folder shares with its `.part` folder. */
  readonly name: string;
  readonly path: string;
  readonly lastUsedMs: number;
}

/**
 * Lists the cache's entries whose names start with `prefix`, the least recently used first. The list includes unfinished
 * entries and those in use, so the caller must check an entry before it evicts it.
 */
async function listEvictionCandidates(root: string, prefix = ''): Promise<EvictionCandidate[]> {
  const candidates: EvictionCandidate[] = [];
  for (const entry of (await readdir(root)).filter((name) => name.startsWith(prefix))) {
    const path = join(root, entry);
    // Another task may be evicting this entry at the same time.
    const stats = await stat(path).catch(() => null);
    if (stats !== null) candidates.push({ name: entry.replace(/\.part$/, ''), path, lastUsedMs: stats.atimeMs });
  }
  return candidates.sort((a, b) => a.lastUsedMs - b.lastUsedMs || (a.path < b.path ? -1 : 1));
}

/** Returns the download cache of pip and uv, which the setups of the local cluster share. */
export const downloadsFolder = (root: string): string => `${root}-downloads`;

const scratchFolder = (folder: string): string => `${folder}.part`;

/** Makes the next task that needs a cached folder fill it again. */
export async function markIncomplete(folder: string): Promise<void> {
  await mkdir(scratchFolder(folder), { recursive: true, mode: 0o700 });
}

/** Deletes a folder if it exists. If that fails, it takes ownership, makes everything writable, and tries again. */
export async function removeFolder(path: string): Promise<void> {
  try {
    await rm(path, { recursive: true, force: true });
  } catch {
    // Some folders are read-only, and a setup that a previous agent left unfinished can contain another user's files.
    await runCommand(['chown', '-R', `${process.geteuid?.()}:${process.getegid?.()}`, path]);
    await runCommand(['chmod', '-R', 'u+rwX', path]);
    await rm(path, { recursive: true, force: true });
  }
}

/** Waits for a promise, but rejects as soon as the signal aborts. The operation behind the promise continues. */
async function unlessAborted<T>(promise: Promise<T>, signal: AbortSignal): Promise<T> {
  signal.throwIfAborted();
  let onAbort = (): void => {};
  const aborted = new Promise<never>((_, reject) => {
    onAbort = () => reject(signal.reason);
    signal.addEventListener('abort', onAbort);
  });
  try {
    return await Promise.race([promise, aborted]);
  } finally {
    signal.removeEventListener('abort', onAbort);
  }
}

/**
 * Returns a folder's name in the cache. The name ends with the short digest that the node advertises to its peers, so
 * that a restarted agent can advertise its folders again.
 */
export const cacheName = (source: string, version = ''): string =>
  `${createHash('sha256').update(source).update(version).digest('hex').slice(0, 32)}-${cachedDataDigest(source)}`;

/** Returns the paths of the complete folders that have the short digest of this source. */
export async function listVariants(root: string, source: string): Promise<string[]> {
  const names = (await readdir(root).catch(() => [])).filter((name) => name.endsWith(`-${cachedDataDigest(source)}`));
  const paths = names.map((name) => join(root, name));
  const areComplete = await Promise.all(paths.map(isComplete));
  return paths.filter((_, index) => areComplete[index]);
}

const CACHE_NAME_PATTERN = /^[0-9a-f]{32}-([0-9a-z]{1,7})$/;

/** Returns the digests of the complete folders that a previous agent left behind, the most recently used first. */
export async function listCachedDigests(root: string): Promise<readonly string[]> {
  const names = await readdir(root).catch(() => []);
  const folders: { readonly digest: string; readonly lastUsedMs: number }[] = [];
  for (const name of names) {
    const digest = CACHE_NAME_PATTERN.exec(name)?.[1];
    if (digest === undefined || !(await isComplete(join(root, name)))) continue;
    folders.push({ digest, lastUsedMs: (await stat(join(root, name))).atimeMs });
  }
  folders.sort((a, b) => b.lastUsedMs - a.lastUsedMs || (a.digest < b.digest ? -1 : 1));
  return folders.slice(0, MAX_CACHED_DATA).map(({ digest }) => digest);
}

const isComplete = async (folder: string): Promise<boolean> =>
  !(await isFolder(scratchFolder(folder))) && (await isFolder(folder));

const isFolder = (path: string): Promise<boolean> =>
  stat(path).then(
    (stats) => stats.isDirectory(),
    () => false,
  );

/**
 * Runs work on complete cached folders for which no task waits. Such work does not keep a folder from being evicted.
 * Creates a registry of background work on cached folders, with at most one cancelable job for each folder.
 */
function createMaintenance() {
  const running = new Map<string, { readonly done: Promise<void>; readonly abortController: AbortController }>();
  return {
    /** Starts work on a folder, unless it has such work already. `work` must not reject. */
    start(name: string, work: (signal: AbortSignal) => Promise<void>): void {
      if (running.has(name)) return;
      const abortController = new AbortController();
      running.set(name, { abortController, done: work(abortController.signal).finally(() => running.delete(name)) });
    },

    /** Aborts the work on a folder, and resolves when nothing writes into it any longer. */
    async cancel(name: string): Promise<void> {
      running.get(name)?.abortController.abort();
      await running.get(name)?.done;
    },
  };
}
