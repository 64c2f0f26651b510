/** Remembers which local files the bucket already has, and passes the others to the writer. */
import type { ManifestFile } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { FileChanged, type SourceFile } from '../bucket/upload.ts';
import { type FileInfo, isUnchanged } from '../files/file-info.ts';
import type { ChunkWriter, SaveAttempt } from './chunk-writer.ts';
import type { RestoredFile } from './restore.ts';
import type { Snapshot } from './snapshot-types.ts';
import { differsFromSample, type StagedFile, type Staging } from './staging.ts';

/** A local file whose content is in the bucket. */
export interface UploadedFile extends FileInfo {
  readonly entry: ManifestFile;
}

export class FileUploads {
  readonly #writer: ChunkWriter;
  readonly #files: Map<string, UploadedFile>;

  constructor(writer: ChunkWriter, restored: readonly RestoredFile[]) {
    this.#writer = writer;
    this.#files = new Map(restored.map(({ entry, info }) => [entry.path, { ...info, entry }]));
    // The restored files may not be stored as chunks.
    this.forgetMissing();
  }

  /** The files of the last save or of the restore, and those that were uploaded ahead since then, by path. */
  get files(): ReadonlyMap<string, FileInfo> {
    return this.#files;
  }

  /** Uploads a snapshot's changed files, and returns all its files with their manifest entries. @throws FileChanged */
  async uploadAll({ files, staging }: Pick<Snapshot, 'files' | 'staging'>, attempt: SaveAttempt) {
    const uploaded = await this.#upload(files, staging, attempt, false);
    // The transfer itself only compares the size and the modification time.
    const named = files.filter(
      (file) => file.source?.kind === 'named' && !isUnchanged(this.#files.get(file.path), file),
    );
    const changed = files.find(differsFromSample) ?? (await staging.findChanged(named))[0];
    if (changed !== undefined) throw new FileChanged(`${changed.path} changed during the transfer`);
    return uploaded;
  }

  /** Uploads files for a later save. A file that changes meanwhile is left to that save. */
  async uploadAhead(files: readonly StagedFile[], staging: Staging, attempt: SaveAttempt): Promise<void> {
    const uploaded = await this.#upload(files, staging, attempt, true);
    const changed = new Set(await staging.findChanged(uploaded));
    // Identical files share one upload. If that was skipped, the others have an entry but no content in the bucket.
    const stored = uploaded.filter((file) => !changed.has(file) && this.#writer.locate(file.entry) !== null);
    for (const file of stored) this.#files.set(file.path, file);
    // No snapshot stages these files again, so a prune must keep their contents until a later save has taken over.
    const entries = stored.map(({ entry }) => entry);
    if (entries.length > 0) this.#writer.retain(attempt.seq, entries, false);
  }

  /** Forgets all files that are not in this save, because a prune may now delete their contents. */
  onSaved(files: readonly UploadedFile[]): void {
    this.#files.clear();
    for (const file of files) this.#files.set(file.path, file);
  }

  /** Makes the next snapshot stage the files whose contents the writer cannot refer to. */
  forgetMissing(): void {
    for (const [path, { entry }] of this.#files) if (this.#writer.locate(entry) === null) this.#files.delete(path);
  }

  /**
   * Uploads the files whose metadata has changed, and returns all files with their manifest entries, in the same order.
   */
  async #upload(files: readonly StagedFile[], staging: Staging, attempt: SaveAttempt, skipsChanged: boolean) {
    const sources: SourceFile[] = [];
    const known = files.map((file) => {
      const previous = this.#files.get(file.path);
      const entry = previous !== undefined && isUnchanged(previous, file) ? this.#writer.locate(previous.entry) : null;
      if (entry !== null) return entry;
      if (file.source === null) throw new Error(`${file.path} was saved, but its content no longer exists`);
      sources.push(staging.locate(file, file.source));
      return null;
    });
    const fresh = (await this.#writer.upload(sources, attempt, skipsChanged)).values();
    return files.flatMap((file, index): (StagedFile & UploadedFile)[] => {
      const entry = known[index] ?? fresh.next().value;
      if (entry == null) return [];
      return [{ ...file, entry: entry.mode === file.mode ? entry : { ...entry, mode: file.mode } }];
    });
  }
}
