/** Makes local data appear where the user's own folder has it, and notices if a task has written to the shared copy. */
import { constants, lstatSync } from 'node:fs';
import { copyFile, mkdir, readdir, rm, rmdir, symlink } from 'node:fs/promises';
import { dirname, join, relative } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { readOnlyFiles, SHARED_COPY_BYTES, SINGLE_COPY_BYTES } from '@synkti/core/tasks/queue/data/writable-data';
import { several } from '@synkti/core/text/format';
import { mapConcurrently } from '../bucket/requests.ts';
import { readDiskSpace } from '../files/disk-space.ts';
import type { FileTimes } from '../files/provided-times.ts';
import { type CachedFile, copyCachedFile, listCachedTree } from '../inputs/cached-tree.ts';
import { rejectLinks, type TaskFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';

/** The share of the free disk that the copies may take. The rest is left for what the task writes. */
const MAX_FREE_DISK_SHARE = 0.1;
/** The loop yields after this many files. Otherwise, large data would keep the agent from renewing its leases. */
const FILES_PER_TURN = 64;

interface ProvideDataOptions
  extends Pick<ExecutionContext, 'spec' | 'note'>,
    Pick<TaskFolders, 'workFolder' | 'dataFolder'> {
  /** The folder of each entry of `data` in the node's cache. */
  readonly cached: readonly string[];
}

/**
 * Puts the local data into the working folder, as real folders with a copy of each file, or a link to it. With one link
 * to a folder, `os.walk`, `Path.rglob`, and `find` would skip the data without an error, and a program could not put
 * its caches beside the data. The links are relative, because the data folder lies beside the working folder on the
 * node, in a container, and in a sandbox.
 *
 * @returns the modification times that the new entries must get
 */
export async function provideData(options: ProvideDataOptions): Promise<FileTimes> {
  const { spec, workFolder, dataFolder, cached } = options;
  const targets = new Map<CachedFile, string>();
  for (const { path, target } of spec.workdir?.dataLinks ?? []) {
    const destination = join(workFolder, path);
    await rejectLinks(workFolder, dirname(path));
    await mkdir(dirname(destination), { recursive: true });
    // A setup may have created the folder. If it has also filled it, the task would lose those files.
    await rmdir(destination).catch(() => {});
    if (lstatSync(destination, { throwIfNoEntry: false }))
      throw new Error(`the setup has written ${path}, which is the place of the data`);
    // The target of a single file has its name after the number.
    const [index, ...name] = target.split('/');
    const folder = cached.slice(0, spec.data.length)[Number(index)];
    if (folder === undefined) throw new Error(`the task has no data for ${path}`);
    const { files, folders } = await listCachedTree(join(folder, ...name), path);
    // Each folder is new, so nothing here can follow a link that a setup has left.
    for (const one of folders) await mkdir(join(workFolder, one));
    for (const file of files) targets.set(file, join(dataFolder, target, file.path.slice(path.length)));
  }
  const files = [...targets.keys()];
  const linked = new Set(await selectFilesToLink(files, options));
  await mapConcurrently([...targets], ([file, target]) => {
    const destination = join(workFolder, file.path);
    return linked.has(file)
      ? symlink(relative(dirname(destination), target), destination)
      : copyCachedFile(file, workFolder);
  });
  return new Map(files.map(({ path, modifiedUs }) => [path, modifiedUs]));
}

/**
 * Returns the files that become read-only links because they are too large to copy, and notes that for the user. There
 * are none for a single task on a disk with reflinks.
 */
async function selectFilesToLink(
  files: readonly CachedFile[],
  { spec, workFolder, note }: ProvideDataOptions,
): Promise<CachedFile[]> {
  const isSingle = spec.array === undefined && spec.suspend !== true;
  const limit = isSingle ? SINGLE_COPY_BYTES : SHARED_COPY_BYTES;
  const room = MAX_FREE_DISK_SHARE * (await readDiskSpace(workFolder)).freeBytes;
  const linked = readOnlyFiles(files, Math.min(limit, room));
  const largest = linked.at(-1);
  if (largest === undefined || (isSingle && (await canReflink(largest, workFolder)))) return [];
  // The submission has named the files that an array shares.
  if (isSingle || room < limit) {
    const paths = several(linked.map(({ path }) => path).reverse(), 3);
    note(
      `These files are too large to copy on this disk, so they are read-only links: ${paths}. If the program rewrites one, name only its inputs as data.`,
    );
  }
  return linked;
}

async function canReflink({ source, path }: CachedFile, workFolder: string): Promise<boolean> {
  const destination = join(workFolder, path);
  return copyFile(source, destination, constants.COPYFILE_EXCL | constants.COPYFILE_FICLONE_FORCE)
    .then(
      () => true,
      () => false,
    )
    .finally(() => rm(destination, { force: true }));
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
