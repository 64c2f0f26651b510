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
import { type BigIntStats, closeSync, constants, existsSync, fstatSync, openSync } from 'node:fs';
import { type FileHandle, open } from 'node:fs/promises';
import { basename, dirname } from 'node:path';

const HAS_PROC = existsSync('/proc/self/fd');

/** Appends a raw path to the path of a folder. */
export const joinRaw = (folder: string | Buffer, rawPath: string): Buffer =>
  Buffer.concat([Buffer.from(folder), Buffer.from(`/${rawPath}`, 'latin1')]);

export class OpenFolder {
  readonly #fd: number;
  /** A path that refers to the open folder, for calls such as `readdir`. */
  readonly path: string | Buffer;

  /** @throws if the path is not a folder, or if its last component is a link */
  constructor(path: string | Buffer) {
    this.#fd = openSync(path, constants.O_RDONLY | constants.O_DIRECTORY | constants.O_NOFOLLOW);
    this.path = HAS_PROC ? `/proc/self/fd/${this.#fd}` : path;
  }

  /** Returns an entry's path. Use it only with calls that do not follow a link in the last component. */
  entryPath(name: string): Buffer {
    return joinRaw(this.path, name);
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

/** Opens a regular file for reading, and rejects anything else. It does not block on a FIFO that has no writer. */
export async function openRegularFile(path: string | Buffer): Promise<FileHandle> {
  const handle = await open(path, constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK);
  if ((await handle.stat()).isFile()) return handle;
  await handle.close();
  throw new Error('not a regular file');
}

/** Returns a path that keeps referring to the open file even if another file takes its name. This requires /proc. */
export const descriptorPath = (handle: FileHandle, fallbackPath: string | Buffer): string | Buffer =>
  HAS_PROC ? `/proc/self/fd/${handle.fd}` : fallbackPath;

/** Returns true if the error means that a file does not exist, or that a folder in its path is no longer a folder. */
export function isGone(error: unknown): boolean {
  const { code } = error as NodeJS.ErrnoException;
  return code === 'ENOENT' || code === 'ENOTDIR';
}

/** Prefers the error's code to its message, because the message may contain a meaningless path through /proc. */
export const describeFileError = (error: unknown): string =>
  (error as NodeJS.ErrnoException).code ?? (error as Error).message;
