/**
 * Safe access to folders that a task can change at any time.
 *
 * The agent opens each entry relative to its already open parent, so a task cannot redirect the agent by swapping a
 * link into the path between two calls. Node.js has no `openat`, but on Linux a path through /proc/self/fd has the same
 * effect.
 *
 * Without /proc, as in a rehearsal on macOS, the agent uses full paths. It still rejects a link at the end of a path,
 * but a task that replaces a parent folder at the right moment can redirect it.
 *
 * Names and relative paths are raw, with one character for each byte (see file-names.ts in the core).
 */
import { type BigIntStats, closeSync, constants, existsSync, fstatSync, lutimesSync, openSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';

const HAS_PROC = existsSync('/proc/self/fd');

/** Appends a raw path to the path of a folder. */
export const joinRaw = (folder: string | Buffer, rawPath: string): Buffer =>
  Buffer.concat([Buffer.from(folder), Buffer.from(`/${rawPath}`, 'latin1')]);

/** Sets the modification time of an entry itself, also if that is a link. */
export function setTime(path: string | Buffer, modifiedUs: number): void {
  // The division can round down into the previous microsecond, unless the time is a whole second. Node.js accepts a time
  // before 1970 only as text.
  const needsMargin = modifiedUs > 0 && modifiedUs % 1e6 !== 0;
  const seconds = String((needsMargin ? modifiedUs + 0.5 : modifiedUs) / 1e6);
  lutimesSync(path, seconds, seconds);
}

export class OpenFolder {
  readonly #fd: number;
  /** A path that refers to the open folder, for calls such as `readdir`. */
  readonly path: string | Buffer;

  /**
   * Opens a folder.
   * @throws if the path is not a folder, or if its last component is a link
   */
  constructor(path: string | Buffer) {
    this.#fd = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    this.path = HAS_PROC ? `/proc/self/fd/${this.#fd}` : path;
  }

  /** Returns an entry's path. Use it only with calls that do not follow a link in the last component. */
  entryPath(name: string): Buffer {
    return HAS_PROC ? Buffer.from(`${this.path}/${name}`, 'latin1') : joinRaw(this.path, name);
  }

  /** Opens a relative path one component at a time, without following links. The caller must close the result. */
  openSubfolder(path: string): OpenFolder {
    let folder = new OpenFolder(this.entryPath('.'));
    for (const name of path.split('/')) {
      if (name === '.') continue;
      const parent = folder;
      try {
        folder = new OpenFolder(parent.entryPath(name));
      } finally {
        parent.close();
      }
    }
    return folder;
  }

  stat(): BigIntStats {
    return fstatSync(this.#fd, { bigint: true });
  }

  close(): void {
    closeSync(this.#fd);
  }
}

/**
 * Keeps one subfolder open at a time while the caller visits many files. It works best if they are grouped by folder.
 */
export class FolderCursor {
  readonly #root: OpenFolder;
  #currentPath = '';
  #current: OpenFolder | null = null;

  constructor(root: OpenFolder) {
    this.#root = root;
  }

  /** Returns a safe path to a file below the root. It is valid until the next call. */
  pathTo(filePath: string): Buffer {
    const path = dirname(filePath);
    if (this.#current === null || path !== this.#currentPath) {
      this.close();
      this.#current = this.#root.openSubfolder(path);
      this.#currentPath = path;
    }
    return this.#current.entryPath(basename(filePath));
  }

  close(): void {
    this.#current?.close();
    this.#current = null;
  }
}

/** How a task sees a path that it has named. */
export interface TaskView {
  /** The folder that is `/` for the task, such as /proc/<pid>/root. */
  readonly root: string;
  /** The task's user, which has only the group with the same ID. It is null if the task runs as the agent's user. */
  readonly user: number | null;
}

export const PERMISSION = { read: 4, search: 1 } as const;
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK | constants.O_NOCTTY;

export class NotRegularFile extends Error {
  constructor() {
    super('not a regular file');
  }
}

/**
 * Opens a file that a task can influence, for reading. It rejects a link and anything else but a regular file, and does
 * not block on a FIFO that has no writer.
 *
 * @param path without a view, the task must be unable to replace its folders, as with `OpenFolder.entryPath`
 * @param view for a path that the task has chosen. No part of it may be a link, and the task must be able to read it.
 */
export async function openRegularFile(path: string | Buffer, view?: TaskView): Promise<FileHandle> {
  const parent = view === undefined ? null : openParentAsTask(path.toString(), view);
  const entry = parent === null ? path : `${parent.path}/${basename(path.toString())}`;
  const handle = await open(entry, READ_FLAGS).finally(() => parent?.close());
  try {
    const stats = await handle.stat({ bigint: true });
    if (!stats.isFile()) throw new NotRegularFile();
    if (view !== undefined) requirePermission(stats, view, PERMISSION.read);
    return handle;
  } catch (error) {
    await handle.close();
    throw error;
  }
}

/** Does the same as `openRegularFile` without a view, and does not yield. The caller must close the descriptor. */
export function openRegularFileSync(path: string | Buffer): { readonly fd: number; readonly stats: BigIntStats } {
  const fd = openSync(path, READ_FLAGS);
  try {
    const stats = fstatSync(fd, { bigint: true });
    if (!stats.isFile()) throw new NotRegularFile();
    return { fd, stats };
  } catch (error) {
    closeSync(fd);
    throw error;
  }
}

/** Returns at most the first `maxBytes` of a file that `openRegularFile` accepts. */
export async function readRegularFile(path: string | Buffer, maxBytes: number, view?: TaskView): Promise<Buffer> {
  const handle = await openRegularFile(path, view);
  try {
    const buffer = Buffer.alloc(Math.min(maxBytes, (await handle.stat()).size));
    return buffer.subarray(0, (await handle.read(buffer, 0, buffer.length, 0)).bytesRead);
  } finally {
    await handle.close();
  }
}

function openParentAsTask(path: string, view: TaskView): OpenFolder {
  // In these folders, Linux decides by the reader's capabilities, and not only by the modes.
  if (/^\/(proc|sys|dev(?!\/shm\/))\//.test(path) || path !== resolve(path)) throw new Error('not a regular file');
  let folder = new OpenFolder(`${view.root}/.`);
  try {
    requirePermission(folder.stat(), view, PERMISSION.search);
    for (const name of path.split('/').slice(1, -1)) {
      const parent = folder;
      folder = new OpenFolder(`${parent.path}/${name}`);
      parent.close();
      requirePermission(folder.stat(), view, PERMISSION.search);
    }
    return folder;
  } catch (error) {
    folder.close();
    throw error;
  }
}

/**
 * Throws unless the task's user has a permission on a file. Node.js cannot open a file as another user, so this applies
 * the rule of path_resolution(7). It ignores ACLs.
 */
export function requirePermission(
  { uid, gid, mode }: BigIntStats,
  { user }: Pick<TaskView, 'user'>,
  permission: number,
): void {
  if (user === null) return;
  const shift = Number(uid) === user ? 6 : Number(gid) === user ? 3 : 0;
  if (((Number(mode) >> shift) & permission) === 0) throw new Error('the task may not read the file');
}

/** Returns true if the error means that a file does not exist, or that a folder in its path is no longer a folder. */
export function isGone(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** Returns true if a file could not be opened because it is gone, or is something else, such as a link or a socket. */
export const isNoRegularFile = (error: unknown): boolean =>
  isGone(error) ||
  error instanceof NotRegularFile ||
  /^(ELOOP|ENXIO)$/.test((error as NodeJS.ErrnoException).code ?? '');

/** Returns the error's code, or else its message. The message may contain a meaningless path through /proc. */
export const describeFileError = (error: unknown): string =>
  (error as NodeJS.ErrnoException).code ?? (error as Error).message;
