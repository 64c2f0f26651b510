/**
 * Tells a log that has grown from a file that was rewritten. After each scan, it takes a digest of the ends of the files
 * that changed last. A file has only grown for as long as each earlier end is still in its place.
 */
import { createHash } from 'node:crypto';
import { closeSync, readSync } from 'node:fs';
import { type FileInfo, hasSameMetadata, identityOf } from '../files/file-info.js';
import { FolderCursor, openRegularFileSync } from '../files/open-folder.js';
import { type FolderScan, openTaskFolder } from '../files/scan.js';

interface Sample {
  readonly file: FileInfo;
  readonly endDigest: string | null;
  /** The change time of the oldest version that this one only extends. */
  readonly sinceNs: bigint;
}

const MAX_FILES = 64;
const COMPARED_BYTES = 4_096;
/** A shorter text that does not end a line could match by chance, as a counter does that goes from 10 to 105. */
const MIN_BYTES = 32;
const NEWLINE = 0x0a;

export class GrowingFiles {
  readonly #paths: { readonly checkpointFolder: string; readonly workFolder: string };
  #samples = new Map<string, Sample>();

  constructor(paths: { readonly checkpointFolder: string; readonly workFolder: string }) {
    this.#paths = paths;
  }

  observe(scan: FolderScan): void {
    const recent = [...scan.files.values()].sort((a, b) => Number(b.changedNs - a.changedNs)).slice(0, MAX_FILES);
    this.#samples = new Map(recent.map((file) => [file.path, this.#sample(file)]));
  }

  /** Returns true if the file, as the last observed scan saw it, has only grown since a time. */
  hasOnlyGrown({ path, changedNs }: FileInfo, timeNs: bigint): boolean {
    const sample = this.#samples.get(path);
    return sample !== undefined && sample.sinceNs < changedNs && sample.sinceNs <= timeNs;
  }

  #sample(file: FileInfo): Sample {
    const earlier = this.#samples.get(file.path);
    if (earlier !== undefined && hasSameMetadata(earlier.file, file)) return earlier;
    const isLonger =
      earlier !== undefined && identityOf(earlier.file) === identityOf(file) && earlier.file.bytes < file.bytes;
    const hasGrown =
      isLonger && earlier.endDigest !== null && earlier.endDigest === this.#digestAt(earlier.file.bytes, file);
    return { file, endDigest: this.#digestAt(file.bytes, file), sinceNs: hasGrown ? earlier.sinceNs : file.changedNs };
  }

  /** Returns the digest of the bytes before a position, or null if they cannot be read or are not distinctive. */
  #digestAt(position: number, file: FileInfo): string | null {
    const closers: (() => void)[] = [];
    try {
      const root = openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
      const cursor = new FolderCursor(root);
      closers.push(
        () => root.close(),
        () => cursor.close(),
      );
      const { fd, stats } = openRegularFileSync(cursor.pathTo(file.rawPath));
      closers.push(() => closeSync(fd));
      if (stats.ino !== file.inode) return null;
      const end = Buffer.alloc(Math.min(COMPARED_BYTES, position));
      const isComplete = readSync(fd, end, 0, end.length, position - end.length) === end.length;
      const isDistinctive = end.length >= MIN_BYTES || end.at(-1) === NEWLINE;
      return isComplete && isDistinctive ? createHash('sha256').update(end).digest('base64') : null;
    } catch {
      return null;
    } finally {
      for (const close of closers) close();
    }
  }
}
