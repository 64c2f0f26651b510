/**
 * Downloads a folder of the bucket into a local folder. Each file is written to a temporary folder, verified, and then
 * renamed, so no incomplete file has its final name. Files that are already there are not downloaded again, and nothing is
 * written through a link.
 */
import { lstatSync, mkdirSync, mkdtempSync, readlinkSync, renameSync, rmSync, type Stats, symlinkSync } from 'node:fs';
import { join, posix } from 'node:path';
import { AwsFailure } from '@synkti/aws/explain';
import { inParallel } from '@synkti/aws/parallel';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { compareWithObject, downloadObject, makeExecutable, type ObjectSource, RANGE_BYTES } from './objects.ts';
import { foldersOf, type RemoteFile, type RemoteFolder, totalBytes } from './remote-files.ts';

export interface DownloadOptions extends ObjectSource {
  readonly folder: string;
  /** Whether to replace existing files and links that differ. */
  readonly force: boolean;
  /**
   * True: the folder changes only when all files have arrived, because a mix of two checkpoints is useless. False: each
   * file appears when it is complete, so that a second download continues the first one.
   */
  readonly isAtomic: boolean;
  readonly onProgress: (bytes: number, total: number) => void;
}

export interface Downloaded {
  readonly files: number;
  readonly bytes: number;
  /** The number of these files that the folder already had. */
  readonly unchanged: number;
}

/**
 * How many files of each size are downloaded at once. Each limit fills the 16 sockets of a session: a small file needs
 * one, and a large file `RANGES_AT_ONCE`.
 */
const SMALL_AT_ONCE = 16;
const LARGE_AT_ONCE = 2;

/** The start of the name of the temporary folder. */
export const TEMPORARY_PREFIX = '.synkti-download-';

/**
 * Downloads remote files into one local folder. Call `close` at the end. If `download` is called again, it uses the
 * files that have already arrived.
 */
export class FolderDownload {
  readonly #options: DownloadOptions;
  #temporary: string | null = null;
  #nextName = 0;
  /** The verified files in the temporary folder, by {@link identityOf}. */
  readonly #arrived = new Map<string, string>();

  constructor(options: DownloadOptions) {
    this.#options = options;
  }

  /**
   * Downloads the files that the local folder lacks, and creates the remote folder's subfolders and links.
   *
   * @throws UserError if existing files are in the way, ObjectGone, AwsFailure, and errors of the SDK
   */
  async download(remote: RemoteFolder): Promise<Downloaded> {
    const { folder, isAtomic, onProgress } = this.#options;
    try {
      const plan = await planDownload(remote, this.#options);
      mkdirSync(folder, { recursive: true });
      if (!isAtomic) createFolders(folder, remote);
      const total = totalBytes(plan.files);
      const missing = plan.files.filter((file) => !this.#arrived.has(identityOf(file)));
      let bytes = total - totalBytes(missing);
      const fetch = async (file: RemoteFile): Promise<void> => {
        this.#temporary ??= mkdtempSync(join(folder, TEMPORARY_PREFIX));
        const path = join(this.#temporary, String(this.#nextName++));
        await downloadObject(this.#options, file, path, (more) => {
          bytes += more;
          onProgress(bytes, total);
        });
        this.#arrived.set(identityOf(file), path);
        if (!isAtomic) this.#move(file, plan);
      };
      const small = missing.filter((file) => file.bytes <= RANGE_BYTES);
      const large = missing.filter((file) => file.bytes > RANGE_BYTES);
      await inParallel(small, fetch, { atOnce: SMALL_AT_ONCE });
      await inParallel(large, fetch, { atOnce: LARGE_AT_ONCE });
      if (isAtomic) {
        createFolders(folder, remote);
        for (const file of plan.files) this.#move(file, plan);
      }
      for (const path of plan.executables) makeExecutable(join(folder, path));
      for (const [path, target] of plan.links) symlinkSync(target, makeRoom(folder, path, plan));
      const files = remote.files.length;
      return { files, bytes: totalBytes(remote.files), unchanged: files - plan.files.length };
    } catch (error) {
      throw explainFileError(error, folder);
    }
  }

  /** Deletes the temporary folder, with any files that have not been moved into place. */
  close(): void {
    if (this.#temporary !== null) rmSync(this.#temporary, { recursive: true, force: true });
  }

  #move(file: RemoteFile, plan: DownloadPlan): void {
    renameSync(this.#arrived.get(identityOf(file)) ?? '', makeRoom(this.#options.folder, file.path, plan));
  }
}

const identityOf = (file: RemoteFile): string =>
  `${file.path}\0${file.chunks === undefined ? file.key : file.chunks.map(({ sha256 }) => sha256).join()}`;

/** What the local folder lacks. */
interface DownloadPlan {
  readonly files: readonly RemoteFile[];
  /** The paths of links, with their relative targets. */
  readonly links: ReadonlyMap<string, string>;
  /** The paths of existing files and links that differ. */
  readonly replaced: ReadonlySet<string>;
  /** The paths of existing, equal files that must have the executable bit. */
  readonly executables: readonly string[];
}

/**
 * Compares the remote folder with the local one, and changes nothing.
 * @throws UserError if existing files are in the way
 */
async function planDownload(remote: RemoteFolder, options: DownloadOptions): Promise<DownloadPlan> {
  const { folder, force } = options;
  const replaced = new Set<string>();
  const executables: string[] = [];
  const existingFolders = new Set(['.']);
  // `lstat` follows links in the folders of a path. A file behind such a link would count as present, although the
  // download replaces the link with an empty folder.
  const existing = (path: string): Stats | undefined =>
    existingFolders.has(posix.dirname(path)) ? lstatSync(join(folder, path), { throwIfNoEntry: false }) : undefined;
  const replace = (path: string, stats: Stats | undefined): void => {
    if (stats?.isDirectory()) {
      throw new UserError(`${join(folder, path)} is a folder, but the task has a file there. Choose another folder.`);
    }
    if (stats !== undefined) replaced.add(path);
  };
  for (const path of foldersOf(remote)) {
    const stats = existing(path);
    if (stats?.isDirectory()) existingFolders.add(path);
    else replace(path, stats);
  }
  const files = await inParallel(remote.files, async (file): Promise<RemoteFile[]> => {
    const stats = existing(file.path);
    const mayBeEqual = stats?.isFile() === true && stats.size === file.bytes;
    const found = mayBeEqual ? await compareWithObject(options, file, join(folder, file.path)) : null;
    if (found?.isEqual && found.isExecutable) executables.push(file.path);
    if (found?.isEqual) return [];
    replace(file.path, stats);
    return [file];
  });
  const links = new Map<string, string>();
  for (const [path, to] of remote.links) {
    const target = posix.relative(posix.dirname(`/${path}`), `/${to}`) || '.';
    const stats = existing(path);
    if (stats?.isSymbolicLink() && readlinkSync(join(folder, path)) === target) continue;
    replace(path, stats);
    links.set(path, target);
  }
  if (replaced.size > 0 && !force) {
    const paths = several([...replaced].sort(), 3);
    throw new UserError(
      `${folder} has other versions of ${paths}. To replace them, add --force, or choose another folder.`,
    );
  }
  return { files: files.flat(), links, replaced, executables };
}

/**
 * Creates the subfolders of a download. It removes a file or link in the place of one, because the plan replaces those.
 */
function createFolders(folder: string, remote: RemoteFolder): void {
  for (const inner of foldersOf(remote)) {
    const path = join(folder, inner);
    if (lstatSync(path, { throwIfNoEntry: false })?.isDirectory()) continue;
    rmSync(path, { force: true });
    mkdirSync(path);
  }
}

/** Returns the local path for a new file or link, after it has removed the one that the plan replaces. */
function makeRoom(folder: string, inner: string, { replaced }: DownloadPlan): string {
  const path = join(folder, inner);
  if (replaced.has(inner)) rmSync(path, { force: true });
  else if (lstatSync(path, { throwIfNoEntry: false }) !== undefined) {
    throw new UserError(
      `${path} appeared during the download. Another program writes there, or the task has two names that differ only in case.`,
    );
  }
  return path;
}

/**
 * Turns an error of the file system into one with advice, and returns any other error as it is. A session would take
 * errors of the file system for errors of the network.
 */
export function explainFileError(error: unknown, folder: string): unknown {
  const { code, syscall, path, message } = error as NodeJS.ErrnoException;
  if (code === 'ENOSPC' || code === 'EDQUOT') return new AwsFailure(`The disk of ${folder} is full.`, { cause: error });
  if (syscall === undefined || (path === undefined && code !== 'EFBIG')) return error;
  const reason = code === 'ENOTDIR' || code === 'EEXIST' ? 'it is not a folder' : message;
  return new UserError(`Cannot write to ${folder}: ${reason}. Choose another folder.`, { cause: error });
}
