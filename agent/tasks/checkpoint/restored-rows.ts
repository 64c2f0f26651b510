/**
 * Notices if a resumed program empties a file of results that it had been adding to. The kernel does not report a truncation, so
 * the file must still start as it did at the restore. A program that writes the same rows again has lost nothing.
 */
import { closeSync, fstatSync } from 'node:fs';
import type { GrowingFile } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { MIB } from '@synkti/core/units';
import type { FolderPaths } from '../files/task-folder.ts';
import { readRange } from './copies.ts';
import { openIn } from './task-files.ts';

interface Restored extends GrowingFile {
  readonly folder: FolderPaths;
  /** It follows the file through a rename. */
  readonly fd: number;
  readonly start: Buffer;
}

const SAMPLE_BYTES = 65_536;
const MAX_SORTED_BYTES = 16 * MIB;

export class RestoredRows {
  #files: readonly Restored[];

  /** None of the task's processes may be running yet. */
  constructor(listed: readonly GrowingFile[], saved: FolderPaths, home: FolderPaths) {
    this.#files = listed.flatMap((file) => {
      const folder = file.isInHome ? home : saved;
      const fd = openIn(folder, toRaw(file.path));
      if (fd === null) return [];
      // With `--continue`, the user can have replaced the file.
      const bytes = Math.min(file.bytes, fstatSync(fd).size);
      return { ...file, bytes, folder, fd, start: readRange(fd, 0, Math.min(bytes, SAMPLE_BYTES)) };
    });
  }

  /**
   * Returns a file that lacks restored rows, or null if there is none. It is `isLost` unless the program may be writing them again.
   * @param savedMs when the program confirmed its files. It is infinite after its end, and 0 without a marker.
   */
  findLoss(savedMs: number): { readonly file: GrowingFile; readonly isLost: boolean } | null {
    const losses = this.#files.flatMap((file) => {
      const replacement = fstatSync(file.fd).nlink === 0 ? openIn(file.folder, toRaw(file.path)) : undefined;
      if (replacement === null) return [];
      try {
        const fd = replacement ?? file.fd;
        const { size, ctimeMs } = fstatSync(fd);
        const start = readRange(fd, 0, file.start.length);
        const agrees = start.equals(file.start.subarray(0, start.length));
        if (size >= file.bytes && (agrees || !file.wasOpen || hasLinesOf(file.start, fd, size))) return [];
        const isAtWork = ctimeMs > savedMs || (file.isOfWorker && Number.isFinite(savedMs));
        return { file, isLost: !(agrees && isAtWork) };
      } finally {
        if (replacement !== undefined) closeSync(replacement);
      }
    });
    return losses.find(({ isLost }) => isLost) ?? losses[0] ?? null;
  }

  /** Ends the watch. Once the program has saved with its rows in place, it may do with them what it does in a plain run. */
  close(): void {
    for (const { fd } of this.#files) closeSync(fd);
    this.#files = [];
  }
}

/** True if a file has all complete lines of a sample in some order, as it does if the program sorts its results at the end. */
function hasLinesOf(sample: Buffer, fd: number, bytes: number): boolean {
  const wanted = sample.toString('latin1').split('\n').slice(0, -1);
  const lines = new Set(bytes > MAX_SORTED_BYTES ? [] : readRange(fd, 0, bytes).toString('latin1').split('\n'));
  return wanted.length > 0 && wanted.every((line) => lines.has(line));
}
