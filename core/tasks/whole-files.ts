/**
 * Decides whether the files that a task has open for writing are **whole** at a save: whether they hold all that the program has
 * written to them, in a form that it can go on with. docs/design/checkpoints.md has the reasons and the assumptions.
 */
import { printable } from '../text/printable.ts';
import { feedersOf, isLog, isOfTool, isTemporary, type OpenMode, type TaskProcess, upstreamOf } from './open-files.ts';

/**
 * What `synkti.checkpoint.save` knows about a file of its own process (python/synkti/_open_files.py). It has `flushed` the file, has
 * found it `wrapped` by a library's object, knows it for a `log`, has it `mapped`, or has found no object for it, so that native code has `held` it.
 */
export const CLAIMS = ['flushed', 'wrapped', 'log', 'mapped', 'held'] as const;
export type Claim = (typeof CLAIMS)[number];

export interface SavedFile {
  readonly path: string;
  readonly inode: bigint;
  readonly bytes: number;
  /** This is absent if the node cannot see the processes. */
  readonly mode: OpenMode | undefined;
  readonly claim: Claim | undefined;
  readonly isMapped: boolean;
  /** Returns its first bytes, as Latin-1. */
  readonly readStart: () => string;
}

export interface SaveMoment {
  readonly processes: readonly TaskProcess[];
  /** The processes that wait in `save`. Nobody knows which one has replaced a marker. */
  readonly savers: readonly TaskProcess[];
}

export interface Flaw {
  readonly path: string;
  readonly kind: 'packed' | 'piped' | 'transaction' | 'held';
  /** The name of the program that reads from the pipe. */
  readonly reader?: string;
}

export const START_BYTES = 262;
/** These formats are valid only once their writer has ended them: gzip, bzip2, xz, Zstandard, LZ4, ZIP, tar, Parquet, Arrow, and Avro. */
const PACKED_STARTS = '\x1f\x8b BZh \xfd7zXZ \x28\xb5\x2f\xfd \x04\x22M\x18 PK\x03\x04 PAR1 ARROW1 Obj\x01'.split(' ');
const TAR_POSITION = 257;
/** A compressor can hold back even the signature, and some formats have none. */
const PACKED_NAME = /\.(gz|tgz|bz2|xz|lzma|zst|lz4|br|zip|npz|xlsx|tar|parquet|arrow|feather|avro)$/i;

const isPacked = (path: string, start: string): boolean =>
  PACKED_NAME.test(path) ||
  PACKED_STARTS.some((one) => start.startsWith(one)) ||
  start.startsWith('ustar', TAR_POSITION);

/** Returns the database to which a file of SQLite belongs. Any other path stays as it is. */
export const databaseOf = (path: string): string => path.replace(/-(journal|wal|shm)$/, '');

const holdersOf = ({ inode }: SavedFile, { processes }: SaveMoment): TaskProcess[] =>
  processes.filter(({ files }) => files.some((file) => file.inode === inode));

const isRelay = ({ kind }: TaskProcess): boolean => kind === 'relay';

/** Returns the processes that write a file, directly or through relays. */
const writersOf = (file: SavedFile, moment: SaveMoment): TaskProcess[] =>
  holdersOf(file, moment).flatMap((holder) => upstreamOf(holder, moment.processes, isRelay));

/** True if only processes write the file which don't wait in `save`, so that it can be in the middle of a step. */
export const isOfWorker = (file: SavedFile, moment: SaveMoment): boolean =>
  moment.savers.length > 0 && !writersOf(file, moment).some((writer) => moment.savers.includes(writer));

/** True if a relay may not have written all that it was sent. A write into a pipe wakes its reader before it returns. */
export const isInTransit = (file: SavedFile, moment: SaveMoment): boolean =>
  writersOf(file, moment).some(
    (one) => isRelay(one) && /runs|writes/.test(one.activity) && feedersOf(one, moment.processes).length > 0,
  );

/** True for a program that gets its data from another process of the task, and can hold some of it back. */
function readsFromPipe(member: TaskProcess, file: SavedFile, moment: SaveMoment): boolean {
  const { processes, savers } = moment;
  if (isRelay(member) || savers.includes(member)) return false;
  const feeders = feedersOf(member, processes);
  // In `zcat input.gz | program`, the feeder waits for the program, which has therefore replaced the marker itself.
  if (savers.length === 0) return feeders.some(({ activity }) => activity !== 'writes');
  // A child inherits the stdin and the files of the process that saves, without using them.
  const isFed = feeders.length > 0 && !savers.some(({ input }) => input?.id === member.input?.id);
  const holders = holdersOf(file, moment);
  // A worker that waits for a queue reads from a pipe too, whereas a rank at a barrier does not.
  const isQueued =
    member.activity === 'reads' && holders.includes(member) && !holders.some((one) => savers.includes(one));
  return isFed || isQueued;
}

/** Returns why a file that is open for writing is not whole, or null if it is. */
export function flawOf(file: SavedFile, moment: SaveMoment): Flaw | null {
  const { mode, claim, inode } = file;
  const path = databaseOf(file.path);
  if (isLog(path) || claim === 'log' || mode === 'errors' || mode === 'lock') return null;
  // A program often renames its compressed results at the end. Without a claim, the file can be its next save.
  if (isTemporary(path)) return claim === 'wrapped' && !isOfTool(path) ? { path, kind: 'packed' } : null;
  // A database that the user has sent is no part of the checkpoint before its first commit, but its journal is.
  const locks = holdersOf(file, moment).flatMap(({ files }) => files.filter((one) => one.isInTransaction));
  if (locks.some((one) => one.inode === inode || file.path.endsWith('-journal'))) return { path, kind: 'transaction' };
  if (file.isMapped || path !== file.path) return null;
  const reader = writersOf(file, moment).find((writer) => readsFromPipe(writer, file, moment));
  if (reader !== undefined) return { path, kind: 'piped', reader: reader.name };
  const start = file.readStart();
  if (claim === 'wrapped' || isPacked(path, start)) return { path, kind: 'packed' };
  // With its marker, a program says that it has flushed its files.
  if (claim === 'flushed' || moment.savers.length === 0) return null;
  const isDatabase = start.startsWith('SQLite format 3\0') || (mode === 'stream' && file.bytes === 0);
  // The manual lets other processes keep plain files open while they wait, as ranks do at a barrier.
  const isPlain = claim === undefined && mode !== 'update' && !start.startsWith('\x89HDF');
  return isDatabase || isPlain ? null : { path, kind: 'held' };
}

const MAX_NAME_LENGTH = 40;

/** Returns the problem with its fix, without a final period. It fits into a lease. */
export function flawText({ path, kind, reader = '' }: Flaw): string {
  const name = printable(JSON.stringify(path.length > MAX_NAME_LENGTH ? `...${path.slice(-MAX_NAME_LENGTH)}` : path));
  return {
    packed: `${name} is incomplete until its writer is closed. Close it before each save, or write a plain file and convert that at the end`,
    piped: `${printable(reader)} reads a pipe, and can hold data back from ${name}. Append to that file from the process that saves, and keep it from its children`,
    transaction: `${name} has an open transaction. Commit before each save`,
    held: `a library has ${name} open, and can hold data back. Close it before each save, or write one file for each step`,
  }[kind];
}
