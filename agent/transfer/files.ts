/**
 * How transfer jobs open, read, and write files.
 *
 * A task can replace its files at any time, and the agent can read the files of all users. To keep a task from tricking
 * the agent into using someone else's file, a job does not follow a symbolic link at the end of a path. It also
 * compares the open file with the one that the agent saw before it reads or writes a single byte.
 */
import { closeSync, constants, fstatSync, ftruncateSync, openSync, readSync, writeSync } from 'node:fs';
import { FileChanged, FileFailed, type FileRef } from './jobs.ts';

/** Returns a function that lends buffers of one size. New ones would cost page faults and garbage collections. */
export function bufferPool(bytes: number): <T>(use: (buffer: Buffer) => Promise<T>) => Promise<T> {
  const free: Buffer[] = [];
  return async (use) => {
    const buffer = free.pop() ?? Buffer.allocUnsafe(bytes);
    try {
      return await use(buffer);
    } finally {
      free.push(buffer);
    }
  };
}

/** Opens the file for the duration of `use`, and first verifies that it is the one that the agent saw. */
export async function withVerifiedFile<T>(
  file: FileRef,
  accessMode: number,
  use: (fd: number) => T | Promise<T>,
): Promise<T> {
  const fd = openFile(file, accessMode);
  try {
    verifyUnchanged(fd, file);
    return await use(fd);
  } finally {
    fileOperation(() => closeSync(fd));
  }
}

function openFile(file: FileRef, accessMode: number): number {
  const { path, access } = file;
  // Without O_NONBLOCK, a task could block this process by putting a FIFO in place of the file.
  const flags = accessMode | constants.O_NONBLOCK | (access?.by === 'descriptor' ? 0 : constants.O_NOFOLLOW);
  if (access?.by !== 'name') return fileOperation(() => openSync(path, flags));
  try {
    return fileOperation(() => openBelow(path, access.rawPath, flags));
  } catch (error) {
    throw /^(ENOENT|ENOTDIR|ELOOP|ENXIO)$/.test((error as FileFailed).code ?? '') ? fileChanged(file) : error;
  }
}

/** Opens each part of a path relative to its parent, for the reason in agent/tasks/files/open-folder.ts. */
function openBelow(folder: string, rawPath: string, flags: number): number {
  const below = (parent: string, raw: string): Buffer =>
    Buffer.concat([Buffer.from(parent), Buffer.from(`/${raw}`, 'latin1')]);
  if (process.platform !== 'linux') return openSync(below(folder, rawPath), flags);
  let fd = openSync(folder, flags);
  for (const name of rawPath.split('/')) {
    const parent = fd;
    try {
      fd = openSync(below(`/proc/self/fd/${parent}`, name), flags);
    } finally {
      closeSync(parent);
    }
  }
  return fd;
}

/** Reads at least one byte at a position of the content, and returns their number. */
export function readSome(fd: number, file: FileRef, buffer: Buffer, position: number): number {
  const offset = file.access?.by === 'offset' ? file.access.offset : 0;
  const bytesRead = fileOperation(() => readSync(fd, buffer, 0, buffer.length, offset + position));
  if (bytesRead === 0) throw fileChanged(file);
  return bytesRead;
}

/** Creates a file that several jobs fill. */
export function createTarget(path: string, bytes: number, isSparse: boolean): FileRef {
  const fd = openSync(path, 'wx');
  try {
    if (isSparse) ftruncateSync(fd, bytes);
    return { name: path, path, bytes, inode: String(fstatSync(fd, { bigint: true }).ino), modifiedNs: null, isSparse };
  } finally {
    closeSync(fd);
  }
}

export function verifyUnchanged(fd: number, file: FileRef): void {
  const stats = fileOperation(() => fstatSync(fd, { bigint: true }));
  const isSameFile = stats.isFile() && String(stats.ino) === file.inode;
  const isUnmodified =
    file.modifiedNs === null || (String(stats.mtimeNs) === file.modifiedNs && Number(stats.size) === file.bytes);
  if (!isSameFile || !isUnmodified) throw fileChanged(file);
}

const fileChanged = ({ name }: FileRef): FileChanged => new FileChanged(`${name} changed during the transfer`);

/** A write can stop halfway without an error, for example on a full disk. The next write then reports the cause. */
export function writeAll(fd: number, data: Buffer, position: number): void {
  for (let offset = 0; offset < data.length;) {
    offset += fileOperation(() => writeSync(fd, data, offset, data.length - offset, position + offset));
  }
}

/** XFS and ext4 allocate space in such blocks. */
export const BLOCK_BYTES = 4_096;
const ZEROS = Buffer.alloc(BLOCK_BYTES);

/** Does the same as `writeAll` for a range that is a hole, and leaves out the blocks of zeros. */
export function writeSparsely(fd: number, data: Buffer, position: number): void {
  let unwritten = 0;
  for (let start = 0; start < data.length;) {
    const end = Math.min(data.length, start + BLOCK_BYTES - ((position + start) % BLOCK_BYTES));
    if (data.compare(ZEROS, 0, end - start, start, end) === 0) {
      if (unwritten < start) writeAll(fd, data.subarray(unwritten, start), position + unwritten);
      unwritten = end;
    }
    start = end;
  }
  writeAll(fd, data.subarray(unwritten), position + unwritten);
}

export const writerFor = ({ isSparse }: FileRef): typeof writeAll => (isSparse ? writeSparsely : writeAll);

/** Runs a file system call and turns its error into `FileFailed`, so that it is not mistaken for a network error. */
export function fileOperation<T>(operation: () => T): T {
  try {
    return operation();
  } catch (error) {
    const { message, code } = error as NodeJS.ErrnoException;
    throw new FileFailed(message, code);
  }
}
