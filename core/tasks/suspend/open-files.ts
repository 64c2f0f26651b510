/** Recognizes the open files with which a moved program would go on without an error, but with a wrong result. */

export interface OpenFolder {
  /** The position of the descriptor. It is text, because ext4 uses all 63 bits. */
  readonly position: string;
  readonly bytes: number;
  readonly isOnXfs: boolean;
}

/** The start, and the positions with which ext4 and tmpfs mark the end of a folder. */
const FIXED_POSITIONS = ['0', String(2 ** 31 - 1), String(2n ** 63n - 1n)];
/** On XFS, a position is an offset into the folder's blocks, in units of this size. */
const XFS_POSITION_BYTES = 8;

/**
 * A restored folder has its entries in another order, so a program that continues a listing would miss some and get others
 * twice. The start and the end are safe. XFS has no mark for the end, which stays the end only up to a size of the folder.
 */
export function listingState({
  position,
  bytes,
  isOnXfs,
}: OpenFolder): 'safe' | 'unsafe' | { readonly maxBytes: number } {
  if (FIXED_POSITIONS.includes(position)) return 'safe';
  const maxBytes = Number(position) * XFS_POSITION_BYTES;
  return isOnXfs && bytes <= maxBytes ? { maxBytes } : 'unsafe';
}

const SQLITE_MAGIC = 'SQLite format 3\0';
const HDF5_MAGIC = '\x89HDF\r\n\x1a\n';
/** The magic can follow a block of the user, as in MATLAB's files. */
const HDF5_OFFSETS = [0, 512, 1_024, 2_048];
/** The start of a file that tells its format. */
export const HEADER_BYTES = 4_096;

/**
 * SQLite knows a database by its inode. With a rollback journal, it refuses each write after a move, and many programs
 * skip that error. In WAL mode, a later connection of the same process believes that it is alone, and deletes the log
 * into which the first one still commits.
 * @param header the start of a file, with one character for each byte
 */
export const isSqlite = (header: string): boolean => header.startsWith(SQLITE_MAGIC);

/** HDF5 takes a file for one that it has open if the device and the inode are equal, and a move changes both. */
export const isHdf5 = (header: string): boolean => HDF5_OFFSETS.some((offset) => header.startsWith(HDF5_MAGIC, offset));

/**
 * These GNU programs remember the inode of each folder that they are in, and end early if it has changed. A loop that
 * reads their output takes that for the end of the list.
 */
export const remembersFolders = (program: string): boolean => /^(find|du|rm|chmod|chown|chgrp|grep)$/.test(program);

/**
 * Says why a process with this descriptor can get no image. Returns null if no reason is known.
 * @param target what the descriptor's link in /proc refers to
 * @param info the content of its file in `fdinfo`
 */
export function whyUnsavable(target: string, info: string): string | null {
  if (target === 'anon_inode:[io_uring]') {
    return 'uses io_uring, which an image cannot hold. Node.js 24 always does, so use Node.js 20, or write checkpoints';
  }
  if (/^\/dev\/(pts\/)?ptmx$/.test(target)) {
    return 'runs a command in a terminal of its own, and an image could end that command. Run it directly';
  }
  return /^inotify wd:/m.test(info)
    ? 'watches files with inotify, which an image cannot hold. Let it poll, as "tail ---disable-inotify -f" does'
    : null;
}
