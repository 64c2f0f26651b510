/** Makes local data appear where the user's own folder has it, and notices if a task has written to the shared copy. */
import { constants, lstatSync } from 'node:fs';
import { copyFile, mkdir, readdir, rm, rmdir, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readOnlyFiles, SHARED_COPY_BYTES, SINGLE_COPY_BYTES } from '../../../core/tasks/queue/data/writable-data.js';
import { several } from '../../../core/text/format.js';
import { mapConcurrently } from '../bucket/requests.js';
import { readDiskSpace } from '../files/disk-space.js';
import type { Times } from '../files/provided-times.js';
import { type CachedFile, copyCached, listCached } from '../inputs/cached-tree.js';
import { rejectLinks, type TaskFolders } from './execution-folders.js';
import type { ExecutionContext } from './execution-options.js';

/** The copies leave the rest of the free disk to what the task writes. */
const SHARE_OF_DISK = 0.1;
/** Without a turn of the event loop after this many files, large data would keep the agent from renewing its leases. */
const FILES_PER_TURN = 64;

interface Placing extends Pick<ExecutionContext, 'spec' | 'note'>, Pick<TaskFolders, 'workFolder' | 'dataFolder'> {
  /** The folder of each entry of `data` in the node's cache. */
  readonly cached: readonly string[];
}

/**
 * Creates real folders with a copy of each file, or a link to it. With one link to a folder, `os.walk`, `Path.rglob`, and
 * `find` would skip the data without an error, and a program could not put its caches beside the data. The links are
 * relative, because the data folder lies beside the working folder on the node, in a container, and in a sandbox.
 *
 * @returns the times that the new entries must get
 */
export async function provideData(options: Placing): Promise<Times> {
  const { spec, workFolder, dataFolder, cached } = options;
  const targets = new Map<CachedFile, string>();
  for (const { path, target } of spec.workdir?.dataLinks ?? []) {
    const place = join(workFolder, path);
    await rejectLinks(workFolder, dirname(path));
    await mkdir(dirname(place), { recursive: true });
    // A setup may have created the folder. If it has also filled it, the task would lose those files.
    await rmdir(place).catch(() => {});
    if (lstatSync(place, { throwIfNoEntry: false }))
      throw new Error(`the setup has written ${path}, which is the place of the data`);
    // The target of a single file has its name after the number.
    const [index, ...name] = target.split('/');
    const folder = cached.slice(0, spec.data.length)[Number(index)];
    if (folder === undefined) throw new Error(`the task has no data for ${path}`);
    const { files, folders } = await listCached(join(folder, ...name), path);
    // Each folder is new, so nothing here can follow a link that a setup has left.
    for (const one of folders) await mkdir(join(workFolder, one));
    for (const file of files) targets.set(file, join(dataFolder, target, file.path.slice(path.length)));
  }
  const files = [...targets.keys()];
  const linked = new Set(await selectLinked(files, options));
  await mapConcurrently([...targets], ([file, target]) => {
    const place = join(workFolder, file.path);
    return linked.has(file) ? symlink(relative(dirname(place), target), place) : copyCached(file, workFolder);
  });
  return new Map(files.map(({ path, modifiedUs }) => [path, modifiedUs]));
}

async function selectLinked(files: readonly CachedFile[], { spec, workFolder, note }: Placing): Promise<CachedFile[]> {
  const isSingle = spec.array === undefined && spec.suspend !== true;
  const limit = isSingle ? SINGLE_COPY_BYTES : SHARED_COPY_BYTES;
  const room = SHARE_OF_DISK * (await readDiskSpace(workFolder)).freeBytes;
  const linked = readOnlyFiles(files, Math.min(limit, room));
  const largest = linked.at(-1);
  if (largest === undefined || (isSingle && (await canClone(largest, workFolder)))) return [];
  // The submission has named the files that an array shares.
  if (isSingle || room < limit) {
    const paths = several(linked.map(({ path }) => path).reverse(), 3);
    note(
      `These files are too large to copy on this disk, so they are read-only links: ${paths}. If the program rewrites one, name only its inputs as data.`,
    );
  }
  return linked;
}

async function canClone({ source, path }: CachedFile, workFolder: string): Promise<boolean> {
  const place = join(workFolder, path);
  return copyFile(source, place, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE_FORCE)
    .then(
      () => true,
      () => false,
    )
    .finally(() => rm(place, { force: true }));
}

/**
 * Returns a stamp for each entry of a cached folder, which changes with any write. The folder itself has none, because
 * the cache sets its times at each use.
 */
export async function stampData(folder: string): Promise<ReadonlyMap<string, string>> {
  const paths = await readdir(folder, { recursive: true }).catch(() => []);
  const stamps = new Map<string, string>();
  for (const [index, path] of paths.entries()) {
    if (index % FILES_PER_TURN === 0) await nextTurn();
    const stats = lstatSync(join(folder, path), { throwIfNoEntry: false });
    stamps.set(path, stats?.isFile() ? `${stats.size} ${stats.mtimeMs}` : '');
  }
  return stamps;
}
