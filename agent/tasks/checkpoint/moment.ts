/**
 * Copies the files that a running task is changing, so that all copies belong to one moment. The task is not stopped.
 *
 * If each file has the same content before and after an instant, the copies are the folder at that instant. So:
 *
 *     1. Copy each file, and list the folders whose entries change.
 *     2. Read what was appended meanwhile, with the fastest file last. This is the moment.
 *     3. Check that the other files end where their copies do, and that the folders have the same entries.
 *     4. Check that each file still starts with its copy. It may have grown since.
 *
 * Steps 2 and 3 take microseconds, so they succeed between two lines of a log. One file may even be overwritten all
 * the time, if it can be taken at the moment itself: as a reflink (copies.ts), or as an SQLite database
 * (live-database.ts). Nothing shows that two such files belong together, so the snapshot then fails.
 */
import { readdirSync } from 'node:fs';
import { posix } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { MAX_FILES } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { plainName } from '@synkti/core/tasks/queue/files/file-names';
import { MIB } from '@synkti/core/units';
import { type FileInfo, identityOf, isUnchanged, NS_PER_MS } from '../files/file-info.ts';
import { isNoRegularFile, type OpenFolder } from '../files/open-folder.ts';
import { childPath, type FolderScan, parentOf } from '../files/scan.ts';
import { COMPANION_SUFFIXES, copyDatabase, isDatabase, isInUse } from './live-database.ts';
import { LiveFile } from './live-file.ts';
import {
  CLOCK_TICK_MS,
  Interference,
  SMALL_FILE_BYTES,
  type StagedFile,
  type Staging,
  wasJustChanged,
} from './staging.ts';

/**
 * How the task has mapped a file into memory. With `exposed`, a flush makes writes through the mapping show in the
 * file's times. With `hidden`, only the content can show them.
 */
export type Mapping = 'none' | 'exposed' | 'hidden';

export interface MomentRequest {
  readonly root: OpenFolder;
  readonly scan: FolderScan;
  /** The files to copy, none of which is a symbolic link. The caller must verify that no other file has changed. */
  readonly files: readonly FileInfo[];
  /** The stored paths of the folders in which files may come and go. They include the folders of `files`. */
  readonly folders: ReadonlySet<string>;
  readonly staging: Staging;
  /** Says whether another file of these folders may be gone at the moment. */
  readonly mayVanish: (file: FileInfo) => boolean;
  readonly mappingOf: (file: FileInfo) => Mapping;
  /** The identity of the file to take at the moment itself, as a reflink. */
  readonly reflinked: string | null;
  /** The identity of the file to take as an SQLite database, if it is one and has a companion. */
  readonly database: string | null;
}

export interface Moment {
  /** The requested files that existed at the moment, and those that were new in the requested folders. */
  readonly files: readonly FileInfo[];
  /** The stored paths of the other scanned files that were gone at the moment. */
  readonly vanished: ReadonlySet<string>;
  /** Performs the slow part of step 4, and writes some of the files to the staging folder. @throws Interference */
  stage(files: readonly FileInfo[]): Promise<StagedFile[]>;
}

interface CapturedFolder {
  readonly path: string;
  readonly rawPath: string;
  readonly opened: OpenFolder;
  /** The raw names of the scanned entries that are not copied here, and have not vanished. */
  readonly fixedNames: Set<string>;
}

const MAX_TRIES = 50;
const MAX_TRY_MS = 150;
/** Files are read without yielding, so their number and their total size are limited. */
const MAX_NEW_FILES = 256;
const MAX_BYTES_IN_MEMORY = 16 * MIB;

/** Copies the requested files at one moment, and calls `use` while they are still open. @throws Interference */
export async function atOneMoment<T>(request: MomentRequest, use: (moment: Moment) => Promise<T>): Promise<T> {
  const capture = new Capture(request);
  try {
    return await use(await capture.run());
  } finally {
    capture.close();
  }
}

/**
 * Adds the symbolic links to the files that were copied at one moment. Returns the files in the order of their paths.
 * It throws Interference if the target of a link was not copied, or if there are too many files.
 */
export function withSymlinks(scan: FolderScan, staged: readonly StagedFile[]): StagedFile[] {
  const files = new Map(staged.map((file) => [file.path, file]));
  const byRawPath = new Map(staged.map((file) => [file.rawPath, file]));
  for (const { path, rawPath } of scan.files.values()) {
    if (files.has(path) || !scan.symlinks.has(path)) continue;
    const target = byRawPath.get(rawPath);
    if (target === undefined) throw new Interference(path);
    files.set(path, { ...target, path });
  }
  if (files.size > MAX_FILES) throw new Interference('/');
  return [...files.values()].sort((a, b) => (a.path < b.path ? -1 : 1));
}

class Capture {
  readonly #request: MomentRequest;
  readonly #folders = new Map<string, CapturedFolder>();
  /** The requested files by their raw paths. */
  readonly #requested: ReadonlyMap<string, FileInfo>;
  /** The open files by their raw paths, in the order in which step 2 reads them. */
  readonly #files = new Map<string, LiveFile>();
  /** The files that were copied once, because they are too large to be read in each try. */
  readonly #large = new Set<LiveFile>();
  /** The files that step 2 takes as a whole, and that need no check. */
  #taken: readonly LiveFile[] = [];
  readonly #vanished = new Set<string>();

  constructor(request: MomentRequest) {
    this.#request = request;
    this.#requested = new Map(request.files.map((file) => [file.rawPath, file]));
  }

  async run(): Promise<Moment> {
    const settledNs = BigInt(Date.now() - CLOCK_TICK_MS) * NS_PER_MS;
    this.#openFolders();
    const [database, reflinked] = await this.#copyLargeFiles();
    const untilMs = performance.now() + MAX_TRY_MS;
    for (let count = 1; ; count++) {
      const problem = await this.#try(database, reflinked, count);
      if (problem === null) break;
      if (count >= MAX_TRIES || performance.now() > untilMs) throw problem;
      await sleep(1);
    }
    for (const file of this.#taken) file.updateInfo();
    const checked = [...this.#files.values()].filter((file) => !this.#taken.includes(file));
    // A later save may rely on the times of a file only if they were settled when it was read.
    const isVolatile = ({ info }: LiveFile): boolean =>
      info.changedNs > settledNs || !isUnchanged(this.#requested.get(info.rawPath), info);
    const live = [...this.#files.values()].map((file) => ({
      file,
      info: { ...file.content, isVolatile: isVolatile(file) },
    }));
    const stage = async (files: readonly FileInfo[]): Promise<StagedFile[]> => {
      for (const file of checked) if (!(await file.isUnchanged())) throw overwriteInterference(file);
      const requestedFiles = new Set(files);
      return live.filter(({ info }) => requestedFiles.has(info)).map(({ file, info }) => file.stage(info));
    };
    return { files: live.map(({ info }) => info), vanished: this.#vanished, stage };
  }

  close(): void {
    for (const file of this.#files.values()) file.close();
    for (const { opened } of this.#folders.values()) opened.close();
  }

  #openFolders(): void {
    const { root, scan, folders } = this.#request;
    for (const path of folders) {
      const { rawPath = '', rawNames = [], inode } = scan.folders.get(path) ?? {};
      const fixedNames = new Set(rawNames.filter((name) => !this.#requested.has(childPath(rawPath, name))));
      const opened = root.openSubfolder(rawPath || '.');
      this.#folders.set(rawPath, { path, rawPath, opened, fixedNames });
      if (opened.stat().ino !== inode) throw new Interference(`${path}/`);
    }
  }

  /** Performs the slow part of step 1. Returns the database and the file for a reflink, if there are any. */
  async #copyLargeFiles(): Promise<[LiveFile | null, LiveFile | null]> {
    const { files, mappingOf } = this.#request;
    const opened = files.flatMap((file) => this.#open(file) ?? []);
    const find = (identity: string | null) => opened.find(({ info }) => identityOf(info) === identity) ?? null;
    const candidate = find(this.#request.database);
    const database = candidate !== null && isDatabase(candidate) && (await this.#awaitCompanion(candidate));
    const reflinked = database ? null : find(this.#request.reflinked);
    const isTaken = ({ info }: LiveFile): boolean =>
      database
        ? ['', ...COMPANION_SUFFIXES].some((suffix) => info.rawPath === candidate.info.rawPath + suffix)
        : info === reflinked?.info;
    const others = opened.filter((file) => !isTaken(file) && this.#files.get(file.info.rawPath) === file);
    let budgetBytes = MAX_BYTES_IN_MEMORY;
    for (const file of others) {
      if (file.info.bytes <= Math.min(SMALL_FILE_BYTES, budgetBytes)) budgetBytes -= file.info.bytes;
      else this.#large.add(file);
    }
    const exposed = others.filter(({ info }) => mappingOf(info) === 'exposed');
    const areResting = await Promise.all(exposed.map((file) => file.exposeMappedWrites()));
    const writing = exposed[areResting.indexOf(false)];
    if (writing !== undefined) throw overwriteInterference(writing);
    for (const file of this.#large) await file.copy(mappingOf(file.info) !== 'hidden');
    return [database ? candidate : null, reflinked];
  }

  /**
   * Waits briefly for the database's journal or write-ahead log, because a journal exists only during a transaction.
   * Returns false if none appears.
   */
  async #awaitCompanion(database: LiveFile): Promise<boolean> {
    for (let count = 0; count < MAX_TRIES / 2; count++) {
      if (this.#companionOf(database) !== null) return true;
      await sleep(1);
    }
    return false;
  }

  #companionOf({ info }: LiveFile): LiveFile | null {
    for (const suffix of COMPANION_SUFFIXES) {
      const companion = this.#open({ path: info.path + suffix, rawPath: info.rawPath + suffix });
      if (companion !== null && isInUse(companion)) return companion;
    }
    return null;
  }

  /**
   * Makes one try at the moment. Returns null if the copies are of one moment, and otherwise what prevented that.
   * @throws Interference if another try would not help
   */
  async #try(database: LiveFile | null, reflinked: LiveFile | null, count: number): Promise<Interference | null> {
    const companion = database === null ? null : this.#companionOf(database);
    if (database !== null && companion === null) return overwriteInterference(database);
    this.#taken = [database, companion, reflinked].filter((file) => file !== null);
    const takeCompanion = database !== null && companion !== null ? await copyDatabase(database, companion) : null;

    const folders = [...this.#folders.values()];
    const changedNs = folders.map(({ opened }) => opened.stat().ctimeNs);
    const listings = folders.map((folder) => this.#list(folder));
    const changedFolder = folders.find((folder, index) => !this.#follow(folder, listings[index] ?? []));
    if (changedFolder !== undefined) return new Interference(`${changedFolder.path}/`);
    const files = [...this.#files.values()].filter((file) => !this.#taken.includes(file));
    for (const file of files) if (!this.#large.has(file)) file.read();

    let behind = files.find((file) => !file.catchUp());
    if (behind === undefined) {
      // A reflink takes long enough for a journal to come and go, which the folder's time hides within one tick.
      const unsettled = folders.find((_, index) => wasJustChanged({ changedNs: changedNs[index] ?? 0n }));
      if (reflinked !== null && unsettled !== undefined) return new Interference(`${unsettled.path}/`);
      if (reflinked !== null && !((await reflinked.reflink()) && reflinked.hasName))
        return overwriteInterference(reflinked);
      if (database !== null && (await takeCompanion?.()) !== true) return overwriteInterference(database);
      // The last read can be the moment itself. Earlier tries do without that, because the file's time is then too late.
      const mustEnd = this.#taken.length === 0 && count > 2 ? files.slice(0, -1) : files;
      behind = mustEnd.findLast((file) => !file.isAtEnd);
    }
    if (behind !== undefined) {
      this.#files.delete(behind.info.rawPath);
      this.#files.set(behind.info.rawPath, behind);
      return new Interference(behind.info.path);
    }
    const replaced = files.find((file) => !file.hasName);
    if (replaced !== undefined) return new Interference(replaced.info.path);
    // The end of a transaction changes the folder, so only the other names count beside a journal.
    const hasJournal = companion?.info.rawPath.endsWith('-journal') === true;
    const isSame = (folder: CapturedFolder, index: number): boolean =>
      String(this.#list(folder)) === String(listings[index]) &&
      (hasJournal || folder.opened.stat().ctimeNs === changedNs[index]);
    const changed = folders.find((folder, index) => !isSame(folder, index));
    if (changed !== undefined) return new Interference(`${changed.path}/`);
    const written = files.find((file) => !file.seemsUnchanged());
    if (written === undefined) return null;
    if (this.#large.has(written) || this.#request.mappingOf(written.info) === 'exposed')
      throw overwriteInterference(written);
    return overwriteInterference(written);
  }

  /** Returns the sorted raw names in a folder, apart from the files that step 2 takes as a whole. */
  #list({ opened, rawPath }: CapturedFolder): string[] {
    const isTaken = (name: string): boolean =>
      this.#taken.some(({ info }) => info.rawPath === childPath(rawPath, name));
    return readdirSync(opened.path, 'latin1')
      .filter((name) => !isTaken(name))
      .sort();
  }

  /**
   * Opens the files that are new in a folder or were replaced, and closes those that are gone. Returns false if the
   * folder has changed again. @throws Interference for a change that needs a new scan
   */
  #follow({ path, rawPath, fixedNames }: CapturedFolder, listing: readonly string[]): boolean {
    const { scan, mayVanish } = this.#request;
    const listed = new Set(listing);
    for (const name of [...fixedNames].filter((one) => !listed.has(one))) {
      const file = scan.files.get(childPath(path, plainName(name) ?? ''));
      if (file === undefined || scan.symlinks.has(file.path) || !mayVanish(file)) throw new Interference(`${path}/`);
      fixedNames.delete(name);
      this.#vanished.add(file.path);
    }
    const names = listing.filter((name) => !fixedNames.has(name));
    const rawPaths = new Set(names.map((name) => childPath(rawPath, name)));
    const newCount = [...rawPaths].filter((one) => !this.#requested.has(one)).length;
    if (newCount > MAX_NEW_FILES) throw new Interference(`${path}/`);
    for (const file of this.#files.values()) {
      const isGoneNow = rawParent(file.info) === rawPath && !rawPaths.has(file.info.rawPath);
      if (isGoneNow && !this.#taken.includes(file)) this.#forget(file);
    }
    return names.every((name) => {
      const requested = this.#requested.get(childPath(rawPath, name));
      const plain = plainName(name);
      const storedPath = requested?.path ?? childPath(path, plain ?? '');
      if (requested === undefined && (plain === null || scan.escapedNames.has(storedPath))) {
        throw new Interference(`${path}/`);
      }
      const file = this.#open({ path: storedPath, rawPath: childPath(rawPath, name) });
      if (file !== null && !this.#large.has(file) && file.info.bytes > 2 * SMALL_FILE_BYTES) {
        throw new Interference(storedPath, file.info);
      }
      return file !== null;
    });
  }

  /** Returns the file that has this path now, or null if there is none. */
  #open(file: Pick<FileInfo, 'path' | 'rawPath'>): LiveFile | null {
    const known = this.#files.get(file.rawPath);
    if (known?.hasName === true) return known;
    if (known !== undefined) this.#forget(known);
    const { staging } = this.#request;
    const name = this.#folders.get(rawParent(file))?.opened.entryPath(rawBasename(file));
    try {
      const opened = name === undefined ? null : new LiveFile(file, name, staging.nextPath());
      if (opened !== null) this.#files.set(file.rawPath, opened);
      return opened;
    } catch (error) {
      if (isNoRegularFile(error)) return null;
      throw error;
    }
  }

  #forget(file: LiveFile): void {
    this.#files.delete(file.info.rawPath);
    this.#large.delete(file);
    file.close();
  }
}

const overwriteInterference = ({ info }: LiveFile): Interference => new Interference(info.path, info, true);
const rawBasename = ({ rawPath }: Pick<FileInfo, 'rawPath'>): string => posix.basename(rawPath);
const rawParent = ({ rawPath }: Pick<FileInfo, 'rawPath'>): string => parentOf(rawPath);
