/**
 * Lists the files in a task's checkpoint folder or output folder.
 *
 * The task controls this folder, so the scan does not trust it. Following a symbolic link out of the folder would copy
 * someone else's file into the bucket. The scan therefore resolves links itself:
 *
 * - A link to a file inside the folder also counts as a file with its target's content.
 * - A link that leads outside fails the whole scan.
 */
import { type BigIntStats, lstatSync, readdirSync } from 'node:fs';
import { relative } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { failure, type Result, success } from '@synkti/core/result';
import { MAX_LINKS } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import type { Links } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { MAX_FILES } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { pathProblem } from '@synkti/core/tasks/queue/fields';
import { plainName, storedName, storedNames, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { type FileInfo, toFileInfo } from './file-info.ts';
import { type LinkedFile, readLink, resolveLink, targetOf } from './links.ts';
import { isGone, OpenFolder } from './open-folder.ts';

export interface FolderInfo {
  readonly rawPath: string;
  /** The sorted raw names of all its entries. */
  readonly rawNames: readonly string[];
  readonly inode: bigint;
  readonly mode: number;
  readonly modifiedNs: bigint;
  /** The change time, which every new, renamed, or deleted entry updates. */
  readonly changedNs: bigint;
}

export interface SymlinkInfo {
  readonly rawPath: string;
  readonly changedNs: bigint;
  readonly modifiedNs: bigint;
  /** The raw text of the link, if the scan does not follow links. */
  readonly rawText?: string;
  /** The target's raw path relative to the scanned folder, or null if the scan does not follow links. */
  readonly rawTarget: string | null;
}

/** The entries that a scan has found. All maps have the stored paths as their keys. */
export interface FolderScan {
  readonly files: ReadonlyMap<string, FileInfo>;
  /** The scanned folder itself has the path ''. */
  readonly folders: ReadonlyMap<string, FolderInfo>;
  readonly symlinks: ReadonlyMap<string, SymlinkInfo>;
  /** The raw names of the entries whose last component is escaped. */
  readonly escapedNames: ReadonlyMap<string, string>;
  /** When a file or folder last changed. */
  readonly changedNs: bigint;
  /** The subfolders that contain neither a file nor a folder, in sorted order. */
  readonly emptyFolders: readonly string[];
  /** The links to folders and to missing files, which have no content to upload. */
  readonly links: Links;
  /** The total size of the files. */
  readonly bytes: number;
  /** The first few entries that were left out, such as sockets and FIFOs, which hold no state. */
  readonly skipped: readonly string[];
}

export interface ScanError {
  /** True if the folder has too many entries. */
  readonly isOverLimit?: true;
  /** True if a path cannot be stored. Other characters are escaped, so only its length can be the cause. */
  readonly hasLongPath?: true;
  readonly reason: string;
  /** True if the task changed the folder while the agent was reading it, so that a retry can succeed. */
  readonly isTransient: boolean;
}

/** Says whether a scan leaves out an entry, with everything below it. */
export type Skips = (rawPath: string) => boolean;

/** Matches a hidden entry, and each entry below one. */
export const isHidden: Skips = (rawPath) => /(^|\/)\./.test(rawPath);

export interface ScanOptions {
  /** The folder's path as the task sees it, which absolute links start with. It defaults to the agent's path. */
  readonly visibleFolder?: string | undefined;
  /** If false, links are only listed. The default is true. */
  readonly followsLinks?: boolean;
  /** If true, a link that leads outside is skipped, and does not fail the scan. */
  readonly skipsOutsideLinks?: boolean;
  readonly skips?: Skips;
  /** What errors call the folder. The default is `checkpoint folder`. */
  readonly name?: string;
  /** With this, the number of entries has no limit. It gets those so far whenever they reach one, and the result has the rest. */
  readonly onFull?: (part: FolderScan) => Promise<void>;
}

const MAX_DEPTH = 64;
/**
 * The number of entries to examine before yielding. Asynchronous calls would take ten times as long, and far longer on
 * a busy machine, while a snapshot must fit between two changes of the task.
 */
const BATCH_SIZE = 64;
const MAX_SKIPPED = 20;

/** The folder breaks a rule or a limit, so scanning it again would not help. */
class InvalidFolder extends Error {
  /** Completes a sentence that starts with the folder's name. */
  readonly problem: string;

  constructor(problem: string) {
    super(`the checkpoint folder ${problem}`);
    this.problem = problem;
  }
}
class OverLimit extends InvalidFolder {}
class InvalidName extends InvalidFolder {}

/**
 * Lists the files in `folder`.
 *
 * @param trustedParent contains `folder`, and nobody but the agent may be able to replace it
 */
export async function scanFolder(
  folder: string,
  trustedParent: string,
  options: ScanOptions = {},
): Promise<Result<FolderScan, ScanError>> {
  try {
    const root = openTaskFolder(folder, trustedParent);
    try {
      return success(await new Scanner(root, toRaw(options.visibleFolder ?? folder), options).run());
    } finally {
      root.close();
    }
  } catch (error) {
    const { name = 'checkpoint folder' } = options;
    if (error instanceof InvalidFolder) {
      const invalid = { reason: `the ${name} ${error.problem}`, isTransient: false };
      if (error instanceof OverLimit) return failure({ ...invalid, isOverLimit: true });
      return failure(error instanceof InvalidName ? { ...invalid, hasLongPath: true } : invalid);
    }
    const { code, message } = error as NodeJS.ErrnoException;
    return failure({ reason: `cannot read the ${name}: ${code ?? message}`, isTransient: isGone(error) });
  }
}

/** Returns a scan without some entries and everything below them, and with other versions of some files. */
export function editScan(scan: FolderScan, removed: ReadonlySet<string>, versions: readonly FileInfo[]): FolderScan {
  if (removed.size === 0 && versions.length === 0) return scan;
  const stays = (path: string): boolean =>
    !removed.has(path) && (!path.includes('/') || stays(path.slice(0, path.lastIndexOf('/'))));
  const remaining = <T>(entries: ReadonlyMap<string, T>) => new Map([...entries].filter(([path]) => stays(path)));
  const files = remaining(scan.files);
  for (const version of versions) files.set(version.path, version);
  return {
    ...scan,
    files,
    folders: remaining(scan.folders),
    symlinks: new Map([...remaining(scan.symlinks)].filter(([path]) => !versions.some((one) => one.path === path))),
    escapedNames: remaining(scan.escapedNames),
    emptyFolders: scan.emptyFolders.filter(stays),
    links: remaining(scan.links),
  };
}

/** Returns a scan with other files, and with the empty folders that follow from them. */
export function withFiles(scan: FolderScan, list: readonly FileInfo[]): FolderScan {
  const files = new Map(list.map((file) => [file.path, file]));
  const isRemoved = (path: string): boolean => scan.files.has(path) && !files.has(path);
  let { changedNs } = scan;
  for (const file of list) if (file.changedNs > changedNs) changedNs = file.changedNs;
  const filled = new Set(['', ...[...files.keys(), ...scan.folders.keys()].map(parentOf)]);
  return {
    ...scan,
    files,
    escapedNames: new Map([...scan.escapedNames].filter(([path]) => !isRemoved(path))),
    emptyFolders: [...scan.folders.keys()].filter((path) => !filled.has(path)).sort(),
    changedNs,
  };
}

/** The stored path and the raw path of an entry. */
interface Location {
  readonly path: string;
  readonly rawPath: string;
}

interface Entry extends Location {
  readonly rawName: string;
}

class Scanner {
  readonly #root: OpenFolder;
  readonly #rawVisibleFolder: string;
  readonly #options: ScanOptions;
  readonly #files = new Map<string, FileInfo>();
  readonly #folders = new Map<string, FolderInfo>();
  readonly #symlinks = new Map<string, SymlinkInfo>();
  readonly #escapedNames = new Map<string, string>();
  readonly #links = new Map<string, string>();
  readonly #skipped: string[] = [];
  readonly #nonEmptyFolders = new Set<string>(['']);
  #entryCount = 0;

  constructor(root: OpenFolder, rawVisibleFolder: string, options: ScanOptions) {
    this.#root = root;
    this.#rawVisibleFolder = rawVisibleFolder;
    this.#options = options;
  }

  async run(): Promise<FolderScan> {
    await this.#visitFolder(this.#root, { path: '', rawPath: '' }, 0);
    return this.#result();
  }

  #result(): FolderScan {
    let [bytes, changedNs] = [0, 0n];
    for (const file of this.#files.values()) {
      bytes += file.bytes;
      if (file.changedNs > changedNs) changedNs = file.changedNs;
    }
    // A change of a folder's mode is no change of the state, and a modification time can lie in the future.
    for (const folder of this.#folders.values()) {
      const isInFuture = folder.modifiedNs > folder.changedNs;
      const entriesChangedNs = isInFuture ? folder.changedNs : folder.modifiedNs;
      if (entriesChangedNs > changedNs) changedNs = entriesChangedNs;
    }
    return {
      files: this.#files,
      folders: this.#folders,
      symlinks: this.#symlinks,
      escapedNames: this.#escapedNames,
      changedNs,
      emptyFolders: [...this.#folders.keys()].filter((path) => !this.#nonEmptyFolders.has(path)).sort(),
      links: this.#links,
      bytes,
      skipped: this.#skipped,
    };
  }

  get #isFull(): boolean {
    return this.#files.size + this.#folders.size + this.#symlinks.size >= MAX_FILES;
  }

  async #passOn(take: (part: FolderScan) => Promise<void>): Promise<void> {
    await take(this.#result());
    for (const path of this.#folders.keys()) this.#nonEmptyFolders.delete(path);
    for (const map of [this.#files, this.#folders, this.#symlinks, this.#escapedNames, this.#links]) map.clear();
    this.#skipped.length = 0;
  }

  async #visitFolder(folder: OpenFolder, location: Location, depth: number): Promise<void> {
    if (this.#options.onFull && this.#isFull) await this.#passOn(this.#options.onFull);
    if (this.#folders.size > MAX_FILES) throw overLimit(MAX_FILES, 'folders');
    if (depth > MAX_DEPTH) throw overLimit(MAX_DEPTH, 'levels of subfolders');
    const rawNames = readdirSync(folder.path, 'latin1').sort();
    const entries = [...storedNames(rawNames)].map(([rawName, name]) => ({
      rawName,
      path: childPath(location.path, name),
      rawPath: childPath(location.rawPath, rawName),
    }));
    const subfolders: typeof entries = [];
    for (const entry of entries) {
      if (++this.#entryCount % BATCH_SIZE === 0) await nextTurn();
      if (this.#options.onFull && this.#isFull) await this.#passOn(this.#options.onFull);
      if (await this.#visitEntry(folder, location.path, entry)) subfolders.push(entry);
    }
    // The folder's times are read last, so that they show whether the list of its entries changed during the scan.
    const { ino, mode, mtimeNs, ctimeNs } = folder.stat();
    this.#folders.set(location.path, {
      rawPath: location.rawPath,
      rawNames,
      inode: ino,
      mode: Number(mode) & 0o777,
      modifiedNs: mtimeNs,
      changedNs: ctimeNs,
    });
    // Visiting subfolders one at a time limits the number of open folders to the depth of the tree.
    for (const entry of subfolders) {
      const subfolder = new OpenFolder(folder.entryPath(entry.rawName));
      try {
        await this.#visitFolder(subfolder, entry, depth + 1);
      } finally {
        subfolder.close();
      }
    }
  }

  /** Records an entry. Returns true if it is a folder, which the caller must then visit. */
  async #visitEntry(folder: OpenFolder, folderPath: string, entry: Entry): Promise<boolean> {
    const { path, rawPath, rawName } = entry;
    if (this.#options.skips?.(rawPath)) return false;
    const problem = pathProblem(path);
    if (problem !== null) {
      throw new InvalidName(`has a file whose name ${problem}: ${quote(path)}`);
    }
    const stats = lstatSync(folder.entryPath(rawName), { bigint: true });
    if (!stats.isDirectory() && !stats.isFile() && !stats.isSymbolicLink()) {
      if (this.#skipped.length < MAX_SKIPPED) this.#skipped.push(path);
      return false;
    }
    if (plainName(rawName) === null) this.#escapedNames.set(path, rawName);
    const content = stats.isSymbolicLink() ? await this.#visitLink(folder, entry, stats) : { rawPath, stats };
    if (content === null) return false;
    this.#nonEmptyFolders.add(folderPath);
    if (stats.isDirectory()) return true;
    if (this.#files.size >= MAX_FILES) throw overLimit(MAX_FILES, 'files');
    this.#files.set(path, toFileInfo(path, content.stats, content.rawPath));
    return false;
  }

  /** Records a symbolic link, and returns the file that it resolves to, or null if there is none. */
  async #visitLink(folder: OpenFolder, link: Entry, stats: BigIntStats): Promise<LinkedFile | null> {
    const { path, rawPath } = link;
    const { followsLinks = true, skipsOutsideLinks = false } = this.#options;
    if (this.#symlinks.size >= MAX_FILES + MAX_LINKS) throw overLimit(MAX_FILES + MAX_LINKS, 'links');
    const info = { rawPath, changedNs: stats.ctimeNs, modifiedNs: stats.mtimeNs };
    if (!followsLinks) {
      const rawText = readLink(folder.entryPath(link.rawName));
      this.#symlinks.set(path, { ...info, rawText, rawTarget: null });
      const target = storedPath(targetOf(rawPath, rawText, this.#rawVisibleFolder));
      if (pathProblem(target) === null && this.#links.size < MAX_LINKS) this.#links.set(path, target);
      return null;
    }
    const resolved = await resolveLink(this.#root, this.#rawVisibleFolder, link);
    if (resolved === null) {
      if (!skipsOutsideLinks) throw new InvalidFolder(`has a link to a file outside: ${quote(path)}`);
      if (this.#skipped.length < MAX_SKIPPED) this.#skipped.push(path);
      return null;
    }
    const { rawTarget, file } = resolved;
    this.#symlinks.set(path, { ...info, rawTarget });
    if (file !== null) return file;
    const target = storedPath(rawTarget);
    const problem = target === '' ? null : pathProblem(target);
    if (problem !== null) {
      throw new InvalidFolder(`has a link to a path that ${problem}: ${quote(path)}`);
    }
    if (this.#links.size >= MAX_LINKS) throw overLimit(MAX_LINKS, 'links');
    this.#links.set(path, target);
    return null;
  }
}

/** Appends a name to a relative path, in which the empty string stands for the top folder. */
export const childPath = (folderPath: string, name: string): string =>
  folderPath === '' ? name : `${folderPath}/${name}`;

/** Returns the folder of a relative path, which is the empty string for an entry at the top. */
export const parentOf = (path: string): string => path.slice(0, Math.max(0, path.lastIndexOf('/')));

const overLimit = (limit: number, items: string): InvalidFolder => new OverLimit(`has more than ${limit} ${items}`);

/**
 * Opens `folder` without following a link anywhere below `trustedParent`.
 *
 * @throws InvalidFolder if a part of that path is a link or a file
 */
export function openTaskFolder(folder: string, trustedParent: string): OpenFolder {
  const parent = new OpenFolder(trustedParent);
  try {
    return parent.openSubfolder(toRaw(relative(trustedParent, folder)) || '.');
  } catch (error) {
    const { code } = error as NodeJS.ErrnoException;
    if (code !== 'ENOTDIR' && code !== 'ELOOP') throw error;
    throw new InvalidFolder('is not a folder, or its path contains a link');
  } finally {
    parent.close();
  }
}

const storedPath = (rawPath: string): string => rawPath.split('/').map(storedName).join('/');

/** Shortens and escapes a path that the task chose, for use in a message. */
export const quote = (path: string): string => JSON.stringify(path.slice(0, 100));
