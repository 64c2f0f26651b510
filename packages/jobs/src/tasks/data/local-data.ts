/**
 * Reads the local data of a submission: see core/tasks/queue/data/local-data.ts. The parser only lists the files, and gives
 * each task a provisional URL. The digests come later and asynchronously, because they can take minutes, in which a
 * program must still renew the lease of its temporary cluster.
 */

import { createHash } from 'node:crypto';
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { open } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join, relative, resolve, sep } from 'node:path';
import { setImmediate } from 'node:timers/promises';
import { inParallel } from '@synkti/aws/parallel';
import type { Advice } from '@synkti/client/terminal';
import { FORMAT } from '@synkti/core/formats';
import { failure, type Result, success } from '@synkti/core/result';
import { sumOf } from '@synkti/core/sum';
import { localDataUrl } from '@synkti/core/tasks/queue/data/data-urls';
import { MAX_LISTING_BYTES, PIECE_BYTES, type Piece, piecesOf } from '@synkti/core/tasks/queue/data/local-data';
import type { AddData } from '@synkti/core/tasks/queue/input/data-input';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { several, showBytes } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { bareRuleLiftedNote } from '../download/download-rules.ts';
import { credentialsRefusal } from '../upload/credentials.ts';
import { type DataFile, type DataFiles, selectData, UnusableData } from './data-files.ts';

export interface ListedData extends DataFiles {
  /** As the user named it. */
  readonly folder: string;
  readonly bytes: number;
  /** Stands for the data in the tasks until `hashData` replaces it. */
  readonly provisionalUrl: string;
}

export interface LocalPiece extends Piece {
  readonly file: DataFile;
}

export interface HashedData extends ListedData {
  readonly listing: Buffer;
  readonly sha256: string;
  /** Each distinct piece once. */
  readonly pieces: readonly LocalPiece[];
}

export interface HashOptions {
  readonly signal?: AbortSignal | undefined;
  readonly onRead?: (data: ListedData, bytes: number) => void;
}

/**
 * Limits a modification time to the range that a listing can have. A file can have any time, but nodes would reject a
 * listing with one before 1970 or too far in the future.
 */
export const listedTimeMs = (ms: number): number => Math.min(Date.UTC(2199, 0), Math.max(0, Math.floor(ms)));
const FILES_AT_ONCE = 4;
/**
 * A file up to this size is read synchronously. The thread pool would cost several times more than the read, in each
 * submission.
 */
const SMALL_FILE_BYTES = 65_536;
/**
 * The hashing yields to the event loop after this many files. Otherwise, small ones would hold up Ctrl-C and the
 * renewal of a lease.
 */
const FILES_PER_TURN = 32;

/** Returns the SHA-256 digest in hexadecimal. */
export const digestOf = (content: Buffer | string): string => createHash('sha256').update(content).digest('hex');

/**
 * Returns an object whose `add` lists a folder of local data and gives its provisional URL. It lists each folder once,
 * however many tasks name it.
 */
export function createDataLister(): { readonly add: AddData; readonly folders: readonly ListedData[] } {
  const listed = new Map<string, Result<ListedData>>();
  return {
    add(folder, workdir) {
      const result = listed.get(resolve(folder)) ?? listData(folder);
      listed.set(resolve(folder), result);
      if (!result.ok) return result;
      const { provisionalUrl: url, isFile, name } = result.value;
      const inWorkdir = workdir === undefined ? undefined : pathIn(workdir, folder);
      return success({ url, inWorkdir, file: isFile ? name : undefined });
    },
    get folders(): readonly ListedData[] {
      return [...listed.values()].flatMap((one) => (one.ok ? [one.value] : []));
    },
  };
}

function listData(folder: string): Result<ListedData> {
  const shown = printable(folder);
  try {
    const files = selectData(folder);
    if (files.undecided.length > 0) return failure(credentialsRefusal(folder, files.undecided));
    const standIn = digestOf(resolve(folder));
    const provisionalUrl = localDataUrl({ listing: standIn, content: standIn, name: files.name });
    return success({ ...files, folder, provisionalUrl, bytes: sumOf(files.files, (one) => one.bytes) });
  } catch (error) {
    if (error instanceof UnusableData) return failure(`${shown} ${error.message}`);
    if ((error as NodeJS.ErrnoException).code !== 'ENOENT') return failure(`cannot read ${shown}: ${messageOf(error)}`);
    return failure(`${shown} does not exist. Specify a local folder, "s3://bucket/prefix", or "task:ID"`);
  }
}

/**
 * Returns where the data lies in a working folder. The data may be a link, and either path may lead through one. It is
 * undefined if the data lies outside that folder, or is the folder itself.
 */
export function pathIn(workdir: string, data: string): string | undefined {
  const real = (path: string): string => {
    try {
      return realpathSync(path);
    } catch {
      return path;
    }
  };
  const [root, path] = [resolve(workdir), resolve(data)];
  const candidates = [
    relative(real(root), join(real(dirname(path)), basename(path))),
    relative(root, path),
    relative(real(root), real(path)),
  ];
  const inside = candidates.find((one) => one !== '' && one.split(sep)[0] !== '..' && !isAbsolute(one));
  return inside?.split(sep).join('/');
}

/**
 * Returns the sentences that a user should read before the upload starts: on links that lead outside, and on
 * entries that are not sent.
 */
export function localDataNotes({ folder, isFile, followed, excluded, unusable, lifted }: ListedData): Advice[] {
  const named = (paths: readonly string[]): string =>
    several(isFile ? [folder] : paths.map((one) => join(folder, one)));
  const notes = [
    [followed, 'Sent with the files that they link to, outside the folder:'],
    [excluded, 'Not sent, because .synktiignore excludes them:'],
    [unusable, 'Not sent, because they are special files, or links that are broken, circular, or point into .git:'],
  ] as const;
  const lines = notes.flatMap(([paths, start]) =>
    paths.length === 0 ? [] : { text: printable(`${start} ${named(paths)}.`), hasLabel: true },
  );
  return lifted === undefined ? lines : [{ text: printable(bareRuleLiftedNote(folder)) }, ...lines];
}

/**
 * Reads and hashes all local data, and returns it together with the tasks, which now have its final URLs.
 *
 * @throws UserError if a file is unreadable or changes
 */
export async function hashData(
  tasks: readonly TaskSpec[],
  folders: readonly ListedData[],
  options: HashOptions = {},
): Promise<{ readonly tasks: readonly TaskSpec[]; readonly data: readonly HashedData[] }> {
  const urls = new Map<string, string>();
  const data: HashedData[] = [];
  for (const folder of folders) {
    const { content, ...hashed } = await hashFolder(folder, options);
    urls.set(folder.provisionalUrl, localDataUrl({ listing: hashed.sha256, content, name: folder.name }));
    data.push(hashed);
  }
  const resolved = (task: TaskSpec): TaskSpec => ({ ...task, data: task.data.map((url) => urls.get(url) ?? url) });
  return { tasks: folders.length === 0 ? tasks : tasks.map(resolved), data };
}

/**
 * Reads all files of the data, and returns its listing and its pieces. `content` is a digest that ignores the files'
 * times.
 */
async function hashFolder(
  data: ListedData,
  { signal, onRead }: HashOptions,
): Promise<HashedData & { content: string }> {
  let read = 0;
  const hashFile = async (file: DataFile, index: number): Promise<string[]> => {
    if (index % FILES_PER_TURN === 0) await setImmediate();
    const digests: string[] = [];
    for (let start = 0; start < file.bytes; start += PIECE_BYTES) {
      signal?.throwIfAborted();
      const piece = await readPiece(file, start);
      digests.push(digestOf(piece));
      read += piece.length;
      onRead?.(data, read);
    }
    // Otherwise, the pieces could come from different versions of the file.
    const now = statSync(file.source, { throwIfNoEntry: false });
    if (now?.size !== file.bytes || now.mtimeMs !== file.modifiedMs) throw changedError(file);
    return digests;
  };
  const digests = await inParallel(data.files, hashFile, { atOnce: FILES_AT_ONCE });
  const pieces = new Map<string, LocalPiece>();
  const files = data.files.map((file, index) => {
    const { path, bytes, isExecutable } = file;
    const modifiedMs = listedTimeMs(file.modifiedMs);
    const listed = { path, bytes, modifiedMs, ...(isExecutable && { isExecutable }), pieces: digests[index] ?? [] };
    for (const piece of piecesOf(listed)) pieces.set(piece.digest, { ...piece, file });
    return listed;
  });
  const { emptyFolders } = data;
  const listing = Buffer.from(JSON.stringify({ format: FORMAT.dataListing, files, emptyFolders }));
  if (listing.length > MAX_LISTING_BYTES) {
    throw new UserError(
      `The list of the files in ${printable(data.folder)} exceeds ${showBytes(MAX_LISTING_BYTES)}. List its subfolders in "data".`,
    );
  }
  // This digest leaves out the times. Otherwise, a touched or copied file would make a repeated submission count as
  // other work (same-work.ts).
  const content = digestOf(JSON.stringify([files.map(({ modifiedMs: _, ...rest }) => rest), emptyFolders]));
  return { ...data, listing, sha256: digestOf(listing), content, pieces: [...pieces.values()] };
}

/** Reads the piece of a file that begins at the byte `start`. @throws UserError */
export async function readPiece(file: DataFile, start: number): Promise<Buffer> {
  const length = Math.min(PIECE_BYTES, file.bytes - start);
  let piece: Buffer;
  try {
    piece = file.bytes <= SMALL_FILE_BYTES ? readFileSync(file.source) : await readRange(file.source, start, length);
  } catch (error) {
    throw new UserError(printable(`Cannot read the data: ${messageOf(error)}. No tasks were submitted.`));
  }
  if (piece.length !== length) throw changedError(file);
  return piece;
}

/** Reads a range of a file. Returns fewer bytes if the file ends before the range does. */
async function readRange(path: string, start: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafe(length);
  const handle = await open(path, 'r');
  let filled = 0;
  try {
    for (let count = -1; count !== 0 && filled < length; filled += count) {
      count = (await handle.read(bytes, filled, length - filled, start + filled)).bytesRead;
    }
  } finally {
    await handle.close();
  }
  return bytes.subarray(0, filled);
}

/** Returns the error for a data file that has changed during the submission. */
export const changedError = ({ source }: DataFile): UserError =>
  new UserError(
    `${printable(source)} changed during the submission, so no tasks were submitted. Submit again when nothing writes to it.`,
  );
