/** Reaches the files of a checkpoint where the running task has them: in the saved folder, or in its home folder. */
import { closeSync } from 'node:fs';
import { openRegularFileSync } from '../files/open-folder.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';
import { readRange } from './copies.ts';

/** Opens a file for reading. Returns null if it is gone, or is no regular file. The caller must close it. */
export function openIn(paths: FolderPaths, rawPath: string): number | null {
  const folder = new TaskFolder(paths);
  try {
    return openRegularFileSync(folder.pathTo(rawPath)).fd;
  } catch {
    return null;
  } finally {
    folder.close();
  }
}

/** Returns the first bytes of a file, or null if it cannot be opened. */
export function readIn(paths: FolderPaths, rawPath: string, maxBytes: number): Buffer | null {
  const fd = openIn(paths, rawPath);
  if (fd === null) return null;
  try {
    return readRange(fd, 0, maxBytes);
  } finally {
    closeSync(fd);
  }
}
