/**
 * Copies an SQLite database that is being written, without taking any of its locks, which the task would notice.
 *
 * The copy of the database may be torn, because SQLite repairs it from the companion file, as after a power failure:
 *
 * - A rollback journal has the old content of each page that its transaction has overwritten.
 * - A write-ahead log has the new content of each page that was written to the database since the log last restarted.
 *
 * So the database is copied first and the companion second, within one transaction or one run of the log. A random
 * number in the companion's header tells these apart. See https://www.sqlite.org/fileformat.html, sections 3 and 4.
 */
import { MIB } from '@synkti/core/units';
import type { FileInfo } from '../files/file-info.ts';
import type { FolderScan } from '../files/scan.ts';
import { readRange } from './copies.ts';
import type { LiveFile } from './live-file.ts';

/** Each database starts with these bytes. */
export const SQLITE_HEADER = Buffer.from('SQLite format 3\0');
export const COMPANION_SUFFIXES = ['-wal', '-journal'] as const;

/** This range has the nonce of a journal, and the salts of a log. A journal between two transactions has zeros. */
const IDENTITY = { position: 12, bytes: 12 } as const;
/** Transactions are short, so a file up to this size is read at once. */
const MAX_READ_BYTES = 8 * MIB;

export const isDatabase = ({ fd }: LiveFile): boolean => readRange(fd, 0, SQLITE_HEADER.length).equals(SQLITE_HEADER);

/**
 * Recognizes the shared memory of an SQLite database in WAL mode. It changes all the time, holds no content, and is
 * rebuilt when the database is opened (https://www.sqlite.org/walformat.html), so a snapshot leaves it out.
 */
export const isWalIndex = ({ path }: FileInfo, { files }: FolderScan): boolean =>
  path.endsWith('-shm') && files.has(path.slice(0, -4)) && files.has(`${path.slice(0, -4)}-wal`);

const identityOf = ({ fd }: LiveFile): Buffer => readRange(fd, IDENTITY.position, IDENTITY.bytes);

/** Returns false if the companion belongs to no transaction and no run of the log. */
export function isInUse(companion: LiveFile): boolean {
  const identity = identityOf(companion);
  return identity.length === IDENTITY.bytes && identity.some((byte) => byte !== 0);
}

/**
 * Copies the database, and returns a function that copies the companion. The pair has the state of a moment during the
 * call of that function, unless the function returns false.
 */
export async function copyDatabase(database: LiveFile, companion: LiveFile): Promise<() => Promise<boolean>> {
  const identity = identityOf(companion);
  const isValid = identity.some((byte) => byte !== 0);
  const isSame = (): boolean => isValid && identityOf(companion).equals(identity);
  await copy(database);
  return async () => {
    // A deleted journal keeps its header.
    if (!companion.hasName || !database.hasName || !isSame()) return false;
    await copy(companion);
    return isSame();
  };
}

async function copy(file: LiveFile): Promise<void> {
  if (file.info.bytes <= MAX_READ_BYTES) file.read();
  else await file.copy(false);
}
