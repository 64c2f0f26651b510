/**
 * Decides which files of local data a task gets as private copies, which it can rewrite. The others are links to the node's
 * read-only copy. Nodes and submitters share the rule, so that a user learns of it before the task starts.
 */
import { MIB } from '../../../units.ts';

/** A single task may copy this much. On a file system with reflinks, it has no limit. */
export const SINGLE_COPY_BYTES = 4_096 * MIB;
/**
 * The limit for a member of an array, also with reflinks: Linux caches the pages of each clone apart, so each member would
 * read the data from the disk again. It also holds for a task with `suspend`, whose images contain the copies.
 */
export const SHARED_COPY_BYTES = 64 * MIB;
/** A small file costs a whole block. */
const BLOCK_BYTES = 4_096;

/** Returns the files that do not fit into the limit. The smallest are copied first, so that few remain. */
export function readOnlyFiles<File extends { readonly path: string; readonly bytes: number }>(
  files: readonly File[],
  limitBytes: number,
): File[] {
  let total = 0;
  return files
    .toSorted((a, b) => a.bytes - b.bytes || (a.path < b.path ? -1 : 1))
    .filter(({ bytes }) => {
      total += Math.max(BLOCK_BYTES, bytes);
      return total > limitBytes;
    });
}
