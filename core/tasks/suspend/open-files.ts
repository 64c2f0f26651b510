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
const WRITE_VERSION_OFFSET = 18;
export const SQLITE_HEADER_BYTES = WRITE_VERSION_OFFSET + 1;

/**
 * With a rollback journal, SQLite refuses each write once its file has another inode, and many programs skip that error.
 * @param header the start of a file, with one character for each byte
 */
export const usesRollbackJournal = (header: string): boolean =>
  header.startsWith(SQLITE_MAGIC) && header.charCodeAt(WRITE_VERSION_OFFSET) === 1;
