/**
 * Tells from a file's metadata whether its content is unchanged, so that a save need not read the file again.
 *
 * This relies on the change time (ctime), which Linux updates with every write and which a program cannot set back.
 * There are three exceptions, and snapshot.ts flags the affected files as volatile:
 *
 * - A write through a shared mapping updates the time only when it dirties a clean page (mmap(2)).
 * - On tmpfs, it may not update the time at all.
 * - Two writes within one tick of the file system's clock get the same time.
 */
import type { BigIntStats } from 'node:fs';
import { sumOf } from '@synkti/core/sum';

/** A file's metadata at the time of a scan. */
export interface FileInfo {
  /** The stored path relative to the scanned folder, with `/` as its separator (see file-names.ts in the core). */
  readonly path: string;
  /** The raw path of the content. For a symbolic link, it is that of the file that the link resolves to. */
  readonly rawPath: string;
  readonly bytes: number;
  /** The space that the file takes on the disk. It is less than `bytes` if the file has holes. */
  readonly diskBytes: number;
  readonly modifiedNs: bigint;
  readonly changedNs: bigint;
  /** When the file was created. It is meaningless on a file system that does not record this. */
  readonly createdNs: bigint;
  readonly inode: bigint;
  readonly mode: number;
  /** True if the content can change without any sign in the metadata. */
  readonly isVolatile?: boolean;
}

export const NS_PER_MS = 1_000_000n;
const STAT_BLOCK_BYTES = 512;

export const toFileInfo = (path: string, stats: BigIntStats, rawPath = path): FileInfo => ({
  path,
  rawPath,
  bytes: Number(stats.size),
  diskBytes: Number(stats.blocks) * STAT_BLOCK_BYTES,
  modifiedNs: stats.mtimeNs,
  changedNs: stats.ctimeNs,
  createdNs: stats.birthtimeNs,
  inode: stats.ino,
  mode: Number(stats.mode) & 0o777,
});

/** Identifies a file across changes of its content. File systems reuse the inode numbers of deleted files. */
export const identityOf = ({ inode, createdNs }: FileInfo): string => `${inode}:${createdNs}`;

/**
 * True if both have the same inode, size, modification time, and change time. Unlike `isUnchanged`, it ignores
 * volatility.
 */
export const hasSameMetadata = (a: FileInfo | undefined, b: FileInfo): boolean =>
  a?.inode === b.inode && a.bytes === b.bytes && a.modifiedNs === b.modifiedNs && a.changedNs === b.changedNs;

/** Does the same as `hasSameMetadata` for the result of a system call. */
export const matchesStats = (file: FileInfo, { ino, size, mtimeNs, ctimeNs }: BigIntStats): boolean =>
  file.inode === ino && file.bytes === Number(size) && file.modifiedNs === mtimeNs && file.changedNs === ctimeNs;

/** Returns true if a file certainly still has the content that it had earlier. */
export const isUnchanged = (earlier: FileInfo | undefined, file: FileInfo): boolean =>
  earlier?.isVolatile !== true && file.isVolatile !== true && hasSameMetadata(earlier, file);

export const totalBytes = (files: readonly { readonly bytes: number }[]): number => sumOf(files, ({ bytes }) => bytes);
