/**
 * Reads a task's checkpoint marker: the file that the task replaces whenever its checkpoint folder is consistent. The
 * task controls this file, so the agent follows no link to it and reads only its beginning.
 */
import { closeSync } from 'node:fs';
import { basename, dirname } from 'node:path';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { isObject, jsonIn } from '@synkti/core/text/json';
import { describeFileError, isGone, OpenFolder, openRegularFileSync } from '../files/open-folder.ts';
import { readRange } from './copies.ts';

export interface Marker {
  /** Consists of the file's inode and change time, so it changes whenever the task replaces the marker. */
  readonly id: string;
  /** When the task replaced the marker. Unlike the modification time, a program cannot choose this one. */
  readonly changedNs: bigint;
  /** The progress from 0 to 1 that the task wrote into the marker, or null if it wrote none. */
  readonly progress: number | null;
}

const MAX_MARKER_BYTES = 4_096;

/** Reads the marker. Returns null if it does not exist, and rejects if it exists but cannot be read. */
export async function readMarker(path: string): Promise<Marker | null> {
  const file = readTaskFile(path);
  return file && { id: file.id, changedNs: file.changedNs, progress: parseProgress(file.text) };
}

/** Reads the start of a file in the marker's folder. Returns null if it does not exist. @throws if it is unreadable */
export function readTaskFile(
  path: string,
  maxBytes = MAX_MARKER_BYTES,
): (Omit<Marker, 'progress'> & { readonly text: string }) | null {
  let folder: OpenFolder | null = null;
  try {
    folder = new OpenFolder(dirname(path));
    // A snapshot must end before the task writes again, and each asynchronous call would wait for a free core twice.
    const { fd, stats } = openRegularFileSync(folder.entryPath(toRaw(basename(path))));
    try {
      const text = readRange(fd, 0, Math.min(maxBytes, Number(stats.size))).toString('utf8');
      return { id: `${stats.ino}:${stats.ctimeNs}`, changedNs: stats.ctimeNs, text };
    } finally {
      closeSync(fd);
    }
  } catch (error) {
    if (isGone(error)) return null;
    throw new Error(`cannot read the checkpoint marker: ${describeFileError(error)}`);
  } finally {
    folder?.close();
  }
}

/** Accepts `{"progress": 0.5}` and `0.5`, and returns null for any other content. */
function parseProgress(text: string): number | null {
  const value = jsonIn(text);
  const progress = isObject(value) ? value.progress : value;
  return typeof progress === 'number' && progress >= 0 && progress <= 1 ? progress : null;
}
