/**
 * Copies the content of a task's file into the staging folder.
 *
 * A reflink shares the original's disk blocks. XFS, which nodes use, locks the file against writes and page faults
 * meanwhile, so the reflink is the file at one moment. The writer waits, but none of its system calls fails or returns
 * early. A plain copy has no such property, so its caller must show that the file did not change.
 */
import { constants, fstatSync, read, readSync } from 'node:fs';
import { copyFile, open, rm, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { MIB } from '@synkti/core/units';
import { readDiskSpace } from '../files/disk-space.ts';
import { openRegularFile } from '../files/open-folder.ts';

const CHUNK_BYTES = 4 * MIB;
/** A plain copy must leave as much disk space to the task as it takes. */
const FREE_SPACE_FACTOR = 2;
const readAt = promisify(read);

/** Creates `target` as a reflink of `source`. Returns false if the file system cannot make one. */
export async function reflink(source: string | Buffer, target: string): Promise<boolean> {
  try {
    await copyFile(source, target, constants.COPYFILE_FICLONE_FORCE);
    return true;
  } catch {
    await rm(target, { force: true });
    return false;
  }
}

/** Tests whether the file system supports reflinks, by making one in a folder of the agent. */
export async function hasReflinks(folder: string): Promise<boolean> {
  const [source, target] = [join(folder, 'probe'), join(folder, 'probe-reflink')];
  await writeFile(source, 'probe');
  const isPossible = await reflink(source, target);
  await Promise.all([source, target].map((path) => rm(path, { force: true })));
  return isPossible;
}

/**
 * Copies at most as many bytes as the file has now. Unlike `copyFile`, it also ends if the file shrinks meanwhile. It
 * throws if the copy would take more than half of the free disk space.
 */
export async function copyPlainly(fd: number, target: string): Promise<void> {
  const { size } = fstatSync(fd);
  if ((await readDiskSpace(dirname(target))).freeBytes < FREE_SPACE_FACTOR * size) {
    throw new Error('the disk has no room for a copy of a file that the task is writing');
  }
  const copy = await open(target, 'w');
  try {
    const buffer = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, size));
    for (let position = 0; position < size;) {
      const { bytesRead } = await readAt(fd, buffer, 0, Math.min(buffer.length, size - position), position);
      if (bytesRead === 0) break;
      await copy.writeFile(buffer.subarray(0, bytesRead));
      position += bytesRead;
    }
  } finally {
    await copy.close();
  }
}

/** Returns true if the original starts with the first `bytes` of the copy. */
export async function startsWithCopy(fd: number, copyPath: string, bytes: number): Promise<boolean> {
  const copy = await open(copyPath);
  try {
    const [ours, theirs] = [Buffer.allocUnsafe(CHUNK_BYTES), Buffer.allocUnsafe(CHUNK_BYTES)];
    for (let position = 0; position < bytes; position += CHUNK_BYTES) {
      const length = Math.min(CHUNK_BYTES, bytes - position);
      const reads = await Promise.all([copy.read(ours, 0, length, position), readAt(fd, theirs, 0, length, position)]);
      if (reads.some(({ bytesRead }) => bytesRead < length) || ours.compare(theirs, 0, length, 0, length) !== 0) {
        return false;
      }
    }
    return true;
  } finally {
    await copy.close();
  }
}

/** Writes a file's changed pages to the disk. It does nothing if the file cannot be opened, whatever the reason. */
export async function flush(path: Buffer): Promise<void> {
  const handle = await openRegularFile(path).catch(() => null);
  await handle?.datasync().finally(() => handle.close());
}

/** Reads a range with one system call. The result is shorter if the file ends earlier. */
export function readRange(fd: number, position: number, bytes: number): Buffer {
  const buffer = Buffer.allocUnsafe(bytes);
  return buffer.subarray(0, readSync(fd, buffer, 0, bytes, position));
}
