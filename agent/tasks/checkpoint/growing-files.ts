/**
 * Tells a log that has grown from a file that was rewritten. After each scan, it takes a digest of the start and the end
 * of the files that changed last. A file has only grown for as long as both are still in their places. The start matters
 * because formats such as WAV and HDF5 append their data, and then count it in a header.
 */
import { createHash } from 'node:crypto';
import { closeSync, readSync } from 'node:fs';
import { type FileInfo, hasSameMetadata, identityOf } from '../files/file-info.ts';
import { openRegularFileSync } from '../files/open-folder.ts';
import type { FolderScan } from '../files/scan.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';

interface Ends {
  readonly digest: string;
  readonly isDistinctive: boolean;
}

interface Sample {
  readonly file: FileInfo;
  readonly ends: Ends | null;
  /** A file that was rewritten once stays so. */
  readonly history: 'new' | 'grown' | 'rewritten';
  /** The change time of the oldest version that this one only extends. */
  readonly sinceNs: bigint;
}

const MAX_FILES = 64;
const START_BYTES = 65_536;
const END_BYTES = 4_096;
/** A shorter text that does not end a line could match by chance, as a counter does that goes from 10 to 105. */
const MIN_BYTES = 32;
const NEWLINE = 0x0a;

export class GrowingFiles {
  readonly #paths: FolderPaths;
  #samples = new Map<string, Sample>();

  constructor(paths: FolderPaths) {
    this.#paths = paths;
  }

  /** Samples the files of a scan that changed last, and forgets all others. */
  observe(scan: Pick<FolderScan, 'files'>): void {
    const recent = [...scan.files.values()].sort((a, b) => Number(b.changedNs - a.changedNs)).slice(0, MAX_FILES);
    this.#samples = new Map(recent.map((file) => [file.path, this.#sample(file)]));
  }

  /** Returns true if the file, as the last observed scan saw it, has only grown since a time. */
  hasOnlyGrown({ path, changedNs }: FileInfo, timeNs: bigint): boolean {
    const sample = this.#samples.get(path);
    return sample !== undefined && sample.sinceNs < changedNs && sample.sinceNs <= timeNs;
  }

  /** Tells how a file has changed in all observed scans. */
  historyOf({ path }: FileInfo): Sample['history'] {
    return this.#samples.get(path)?.history ?? 'new';
  }

  #sample(file: FileInfo): Sample {
    const earlier = this.#samples.get(file.path);
    if (earlier !== undefined && hasSameMetadata(earlier.file, file)) return earlier;
    const sample = { file, ends: this.#endsAt(file.bytes, file), sinceNs: file.changedNs };
    if (earlier?.ends == null) return { ...sample, history: earlier?.history ?? 'new' };
    if (earlier.ends.digest !== this.#endsAt(earlier.file.bytes, file)?.digest)
      return { ...sample, history: 'rewritten' };
    if (earlier.file.bytes === file.bytes || !earlier.ends.isDistinctive)
      return { ...sample, history: earlier.history };
    const sinceNs = identityOf(earlier.file) === identityOf(file) ? earlier.sinceNs : file.changedNs;
    return { ...sample, sinceNs, history: earlier.history === 'rewritten' ? 'rewritten' : 'grown' };
  }

  /** Returns the digest of both ends of the bytes before a position, or null if they are unreadable. */
  #endsAt(position: number, file: FileInfo): Ends | null {
    const folder = new TaskFolder(this.#paths);
    const closers = [() => folder.close()];
    try {
      const { fd, stats } = openRegularFileSync(folder.pathTo(file.rawPath));
      closers.push(() => closeSync(fd));
      if (stats.ino !== file.inode) return null;
      const end = Buffer.alloc(Math.min(END_BYTES, position));
      const start = Buffer.alloc(Math.min(START_BYTES, position - end.length));
      const isComplete =
        readSync(fd, start, 0, start.length, 0) === start.length &&
        readSync(fd, end, 0, end.length, position - end.length) === end.length;
      const isDistinctive = end.length >= MIN_BYTES || end.at(-1) === NEWLINE;
      return isComplete
        ? { digest: createHash('sha256').update(start).update(end).digest('base64'), isDistinctive }
        : null;
    } catch {
      return null;
    } finally {
      for (const close of closers) close();
    }
  }
}
