/**
 * Keeps the contents of a snapshot's files until they are uploaded. It never links a task's file, because programs such
 * as gzip, git, and tar react to its number of links and to its change time. A file gets the first of these that is possible:
 *
 *     1. A descriptor (descriptors.ts). It copies no data, and outlives a rename or a deletion.
 *     2. A copy in the agent's folder, which is a reflink on a node (copies.ts). Only a copy survives a write into the file.
 *     3. Nothing, if the disk has no room. The upload reads the file by its name, and fails if it has changed.
 *
 * Small files share one copy (spool.ts), and many tiny ones skip the first step.
 *
 * A copy counts only if the file's times are the same before and after it. But the times cannot show every write. A task
 * can set the modification time back, and deleting or renaming a file updates its change time as a write does. So the
 * start of a held file is also read, and compared later.
 */
import { linkSync, lstatSync, mkdirSync, statfsSync, writeFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { setImmediate as nextTurn, setTimeout as sleep } from 'node:timers/promises';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { MIB } from '@synkti/core/units';
import type { SourceFile } from '../bucket/upload.ts';
import { type FileInfo, hasSameMetadata, matchesStats, NS_PER_MS, toFileInfo } from '../files/file-info.ts';
import { describeFileError, isGone, isNoRegularFile } from '../files/open-folder.ts';
import { childPath } from '../files/scan.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';
import { copyPlainly, readRange, reflink, startsWithCopy } from './copies.ts';
import { CAN_SHARE_DESCRIPTORS, Descriptor, hasSpareDescriptor } from './descriptors.ts';
import { fitsIntoSpool, Spool, TINY_FILE_BYTES } from './spool.ts';

interface HeldSource {
  readonly kind: 'held';
  readonly descriptor: Descriptor;
  /** The first bytes that the file had when it was staged. Only the first files of a snapshot have them. */
  readonly sample: Buffer | null;
}

/** Where the upload finds the content of a file. */
type StagedSource =
  | HeldSource
  | { readonly kind: 'copied'; readonly copy: FileInfo }
  | { readonly kind: 'spooled'; readonly spool: Spool; readonly offset: number }
  | { readonly kind: 'named' };

export interface StagedFile extends FileInfo {
  /** Where its content is. This is null if the file was not staged, because the bucket already has it. */
  readonly source: StagedSource | null;
}

/** The task changed a file or folder that a snapshot needed unchanged. Another attempt can succeed. */
export class Interference extends Error {
  /** The stored path, which ends with a slash for a folder. */
  readonly path: string;
  readonly file: FileInfo | null;
  /** True if the task wrote into the file, as opposed to appending to it or replacing it. */
  readonly isOverwritten: boolean;

  constructor(path: string, file: FileInfo | null = null, isOverwritten = false) {
    super(`${path} changed during the snapshot`);
    [this.path, this.file, this.isOverwritten] = [path, file, isOverwritten];
  }
}

/** A file up to this size is copied through memory, which is much faster than waiting for the disk. */
export const SMALL_FILE_BYTES = MIB;
/** The longest tick of the file system's clock is 10 ms, and the time of a file can lag by one more. */
export const CLOCK_TICK_MS = 20;
/** The number of files to handle synchronously before yielding. Asynchronous calls would take ten times as long. */
export const BATCH_SIZE = 64;
/** The most files of a snapshot that get a sample. The task can overtake a snapshot while the samples are read. */
const MAX_SAMPLES = 256;
const SAMPLE_BYTES = 65_536;
/** Copies occupy disk space that the task may need, so those of a snapshot take at most this share of the free space. */
const FREE_SPACE_SHARE = 1 / 3;

/** Returns true if another write to the file could still get the same times. */
export const wasJustChanged = ({ changedNs }: Pick<FileInfo, 'changedNs'>): boolean =>
  changedNs > BigInt(Date.now() - CLOCK_TICK_MS) * NS_PER_MS;

/** Describes a finished copy in a staging folder. */
export const copiedSource = (path: string): StagedSource => ({
  kind: 'copied',
  copy: toFileInfo(path, lstatSync(path, { bigint: true })),
});

/** Returns true if the upload reads the task's own file, so that a write into it spoils the snapshot. */
export const readsOriginal = ({ source }: StagedFile): boolean => source?.kind === 'held' || source?.kind === 'named';

interface StagingOptions extends FolderPaths {
  /** If true, nothing changes the files, so a copy would only take time from the upload. */
  readonly hasProgramEnded: boolean;
  readonly onRemoved?: () => void;
}

export class Staging {
  readonly #folder: string;
  readonly #options: StagingOptions;
  readonly #held = new Set<HeldSource>();
  #spool: Spool | null = null;
  #spareBytes: number;
  #fileCount = 0;
  #holdCount = 0;
  #operationCount = 0;
  #removal: Promise<void> | null = null;

  /** @param folder the folder to create. Reflinks require it to be on the file system of the task's files */
  constructor(folder: string, options: StagingOptions) {
    this.#folder = folder;
    this.#options = options;
    mkdirSync(folder, { recursive: true });
    const { bavail, bsize } = statfsSync(folder);
    this.#spareBytes = bavail * bsize * FREE_SPACE_SHARE;
  }

  /**
   * Stages a file that the task is not writing. Call `flush` after the last one.
   *
   * @param original the file's path, or the descriptor of a version that has lost its name
   * @throws Interference
   */
  async add(file: FileInfo, original: Buffer | Descriptor): Promise<StagedFile> {
    if (this.#mustYield) await nextTurn();
    const descriptor = acquireDescriptor(file, original);
    try {
      if (!matchesStats(file, descriptor.stats) && !(original instanceof Descriptor)) throw changeInterference(file);
      const kind = original instanceof Descriptor ? 'busy' : file.bytes > SMALL_FILE_BYTES ? 'large' : 'small';
      const isTiny = file.bytes <= TINY_FILE_BYTES;
      const fitsSpool =
        file.bytes <= this.#spareBytes &&
        fitsIntoSpool(this.#spool, file.bytes) &&
        (isTiny || !this.#options.hasProgramEnded);
      const isSettled = !wasJustChanged(file);
      const prefersSpool = fitsSpool && isTiny && isSettled && this.#holdCount >= MAX_SAMPLES;
      if (!prefersSpool && CAN_SHARE_DESCRIPTORS && hasSpareDescriptor(kind)) return this.#hold(file, descriptor);
      // The times would not show a write between the copy and the end of this tick.
      if (!isSettled) await sleep(CLOCK_TICK_MS);
      const source = fitsSpool ? this.#addToSpool(file, descriptor) : await this.#copyOrName(file, descriptor);
      if (!matchesStats(file, descriptor.stat())) throw changeInterference(file);
      return { ...file, source };
    } finally {
      descriptor.release();
    }
  }

  /** Writes the buffered contents of small files to the disk, which must happen before their upload. */
  flush(): void {
    this.#spool?.flush();
  }

  /** Shares the copy that an earlier snapshot has of the same content. Returns null if there is none any longer. */
  async reuse(file: FileInfo, { source }: StagedFile): Promise<StagedFile | null> {
    if (source?.kind !== 'copied') return null;
    if (this.#mustYield) await nextTurn();
    const path = this.nextPath();
    try {
      linkSync(source.copy.path, path);
      return { ...file, source: { kind: 'copied', copy: { ...source.copy, path } } };
    } catch {
      return null;
    }
  }

  /**
   * Replaces a descriptor with a copy. If the file system does not allow that, the descriptor stays.
   *
   * @param mustShareBlocks if true, the file is copied only if that needs no disk space
   * @throws Interference
   */
  async copy(file: StagedFile, mustShareBlocks: boolean): Promise<StagedFile> {
    const held = file.source;
    if (held?.kind !== 'held') return file;
    if (this.#mustYield) await nextTurn();
    const isVolatile = file.isVolatile === true || wasJustChanged(file);
    const folder = new TaskFolder(this.#options);
    try {
      if (!isIntact(file, folder)) throw changeInterference(file);
      const source = await this.#copy(file, held.descriptor, file.bytes <= SMALL_FILE_BYTES, mustShareBlocks);
      if (!isIntact(file, folder)) throw changeInterference(file);
      if (source === null) return file;
      if (this.#held.delete(held)) held.descriptor.release();
      return { ...file, isVolatile, source };
    } finally {
      folder.close();
    }
  }

  /** Lets go of a file whose content is in the bucket, so that the task frees its disk space if it deletes the file. */
  releaseUploaded(file: StagedFile): StagedFile {
    // Each save reads a volatile file again.
    if (file.source?.kind !== 'held' || file.isVolatile === true) return file;
    if (this.#held.delete(file.source)) file.source.descriptor.release();
    return { ...file, source: null };
  }

  /** Returns the files whose staged content the task may have changed. */
  async findChanged<File extends StagedFile>(files: readonly File[]): Promise<File[]> {
    const folder = new TaskFolder(this.#options);
    const changedFiles: File[] = [];
    try {
      for (const file of files.filter(readsOriginal)) {
        if (this.#mustYield) await nextTurn();
        if (!isIntact(file, folder)) changedFiles.push(file);
      }
      return changedFiles;
    } finally {
      folder.close();
    }
  }

  /** Returns the description with which a transfer reads a staged file. */
  locate({ path, rawPath, mode, bytes, inode, modifiedNs }: FileInfo, source: StagedSource): SourceFile {
    const file = { path, mode, bytes, inode, modifiedNs };
    switch (source.kind) {
      case 'held':
        return { ...file, source: source.descriptor.path, access: { by: 'descriptor' } };
      case 'copied':
        return { ...source.copy, path, mode, source: source.copy.path };
      case 'spooled': {
        const { spool, offset } = source;
        return {
          path,
          mode,
          bytes,
          inode: spool.inode,
          modifiedNs: null,
          source: spool.path,
          access: { by: 'offset', offset },
        };
      }
      case 'named': {
        const { workFolder, checkpointFolder } = this.#options;
        const below = childPath(toRaw(relative(workFolder, checkpointFolder)), rawPath);
        return { ...file, source: workFolder, access: { by: 'name', rawPath: below } };
      }
    }
  }

  /** Returns an unused path in the folder. */
  nextPath(): string {
    return join(this.#folder, String(this.#fileCount++));
  }

  /** Releases the descriptors, and deletes the folder. It never rejects. */
  remove(): Promise<void> {
    this.#removal ??= this.#remove();
    return this.#removal;
  }

  async #remove(): Promise<void> {
    for (const held of this.#held) {
      if (this.#mustYield) await nextTurn();
      if (this.#held.delete(held)) held.descriptor.release();
    }
    await rm(this.#folder, { recursive: true, force: true }).catch(() => {});
    this.#options.onRemoved?.();
  }

  /**
   * Stages a file by keeping its descriptor open, with a sample of its start if it is among the first.
   *
   * @throws Interference
   */
  #hold(file: FileInfo, descriptor: Descriptor): StagedFile {
    const hasSample = this.#holdCount++ < MAX_SAMPLES;
    // The sample comes first, so that the comparison of the metadata covers it.
    const sample = hasSample ? readRange(descriptor.fd, 0, Math.min(file.bytes, SAMPLE_BYTES)) : null;
    if (!matchesStats(file, descriptor.stat())) throw changeInterference(file);
    const source: HeldSource = { kind: 'held', descriptor, sample };
    descriptor.retain();
    this.#held.add(source);
    return { ...file, source };
  }

  #addToSpool(file: FileInfo, { fd }: Descriptor): StagedSource {
    this.#spool ??= new Spool(this.nextPath());
    const offset = this.#spool.add(fd, file.bytes);
    if (offset === null) throw changeInterference(file);
    this.#spareBytes -= file.bytes;
    return { kind: 'spooled', spool: this.#spool, offset };
  }

  /** Copies a file. If no copy is needed or possible, it returns a source that the upload reads by the file's name. */
  async #copyOrName(file: FileInfo, descriptor: Descriptor): Promise<StagedSource> {
    // A version that the task has replaced has no name to fall back on.
    const needsCopy = !this.#options.hasProgramEnded || descriptor.stat().nlink === 0n;
    const copy = needsCopy ? await this.#copy(file, descriptor, false, false) : null;
    return copy ?? { kind: 'named' };
  }

  /**
   * Copies a file into the staging folder. Returns null if the file system allows no copy.
   *
   * @param prefersMemory avoids a reflink, which first waits until the file is on the disk
   * @throws Interference
   */
  async #copy(
    file: FileInfo,
    { fd, path }: Descriptor,
    prefersMemory: boolean,
    mustShareBlocks: boolean,
  ): Promise<StagedSource | null> {
    const target = this.nextPath();
    const hasRoom = file.bytes <= this.#spareBytes;
    try {
      if (!(prefersMemory && hasRoom)) {
        if (await reflink(path, target)) return copiedSource(target);
        if (mustShareBlocks || !hasRoom) return null;
      }
      this.#spareBytes -= file.bytes;
      await copyAndCompare(file, fd, target);
      return copiedSource(target);
    } catch (error) {
      await rm(target, { force: true });
      if (error instanceof Interference) throw error;
      return null;
    }
  }

  get #mustYield(): boolean {
    return ++this.#operationCount % BATCH_SIZE === 0;
  }
}

const changeInterference = (file: FileInfo): Interference => new Interference(file.path, file);

function acquireDescriptor(file: FileInfo, original: Buffer | Descriptor): Descriptor {
  try {
    const descriptor = original instanceof Descriptor ? original.retain() : new Descriptor(original);
    if (descriptor !== null) return descriptor;
  } catch (error) {
    if (!isNoRegularFile(error)) throw new Error(`cannot read ${file.path}: ${describeFileError(error)}`);
  }
  throw changeInterference(file);
}

/** Returns true if a file that is staged as an open descriptor is known to start differently than at that time. */
export const differsFromSample = ({ source }: StagedFile): boolean =>
  source?.kind === 'held' && source.sample?.equals(readRange(source.descriptor.fd, 0, source.sample.length)) === false;

/**
 * Returns false if the task may have written into a staged file that has no copy, so that the upload reads the
 * original, through an open descriptor or by its name.
 */
function isIntact(file: StagedFile, folder: TaskFolder): boolean {
  const { source } = file;
  try {
    if (source?.kind !== 'held') return matchesStats(file, folder.stat(file.rawPath));
    if (differsFromSample(file)) return false;
    const stats = source.descriptor.stat();
    if (matchesStats(file, stats)) return true;
    if (!hasSameMetadata({ ...toFileInfo(file.path, stats), changedNs: file.changedNs }, file)) return false;
    // If the task has deleted, replaced, or renamed the file, that has updated its change time but not its content.
    return stats.nlink < source.descriptor.stats.nlink || folder.stat(file.rawPath).ino !== file.inode;
  } catch (error) {
    return source?.kind === 'held' && isGone(error);
  }
}

/**
 * Copies a file, and compares the copy with it if it has just changed. A write in the same tick as the last one would
 * tear a plain copy, and leave the file's times as they are.
 * @throws Interference
 */
async function copyAndCompare(file: FileInfo, fd: number, target: string): Promise<void> {
  const mustCompare = wasJustChanged(file);
  if (file.bytes <= SMALL_FILE_BYTES) {
    const content = readRange(fd, 0, file.bytes);
    if (content.length < file.bytes || (mustCompare && !content.equals(readRange(fd, 0, file.bytes))))
      throw changeInterference(file);
    writeFileSync(target, content);
  } else {
    await copyPlainly(fd, target);
    if (mustCompare && !(await startsWithCopy(fd, target, file.bytes))) throw changeInterference(file);
  }
}
