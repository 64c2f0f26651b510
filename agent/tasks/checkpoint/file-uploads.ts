/** Uploads the contents of a checkpoint's files, and remembers which local files the bucket already has. */
import { manifestKey } from '../../../core/tasks/queue/keys.js';
import { type LastUpload, lastUploadKey, SLOW_UPLOAD_MS } from '../../../core/tasks/queue/last-upload.js';
import type { ManifestFile } from '../../../core/tasks/queue/manifest.js';
import {
  type Contents,
  findUploadedKey,
  keyForSave,
  recordManifestKeys,
  recordUpload,
} from '../../../core/tasks/worker/running/contents.js';
import { mapConcurrently } from '../bucket/requests.js';
import { FileChanged, type Uploader } from '../bucket/upload.js';
import { type FileInfo, isUnchanged } from '../files/file-info.js';
import type { RestoredFile } from './restore.js';
import type { Snapshot } from './snapshot.js';
import { Interference, type StagedFile, type Staging } from './staging.js';

/** A local file whose content is in the bucket. */
export interface UploadedFile extends FileInfo {
  readonly entry: ManifestFile;
}

export interface SaveAttempt {
  readonly seq: number;
  readonly deadlineMs: number;
  /** The size of each upload that this attempt has started, by digest. Identical files share one upload. */
  readonly uploadSizes: Map<string, number>;
  readonly signal: AbortSignal;
}

export const uploadedBytes = ({ uploadSizes }: SaveAttempt): number =>
  [...uploadSizes.values()].reduce((sum, bytes) => sum + bytes, 0);

export class FileUploads {
  readonly #uploader: Uploader;
  readonly #contents: Contents;
  readonly #files: Map<string, UploadedFile>;
  #hasHadSlowUpload = false;

  constructor(
    options: { readonly uploader: Uploader; readonly restored: readonly RestoredFile[] },
    contents: Contents,
  ) {
    this.#uploader = options.uploader;
    this.#contents = contents;
    this.#files = new Map(options.restored.map(({ entry, info }) => [entry.path, { ...info, entry }]));
  }

  /** The files of the last save or of the restore, and those that were uploaded ahead since then, by path. */
  get files(): ReadonlyMap<string, FileInfo> {
    return this.#files;
  }

  uploadAll({ files, staging }: Pick<Snapshot, 'files' | 'staging'>, attempt: SaveAttempt): Promise<UploadedFile[]> {
    return mapConcurrently(files, async (file) => {
      const uploaded = await this.#upload(file, attempt);
      // The transfer itself only compares the size and the modification time.
      if (staging.differsFromSample(file)) throw new FileChanged(`${file.path} changed during the transfer`);
      return uploaded;
    });
  }

  /** Uploads files for a later save. A file that changes meanwhile is left to that save. */
  async uploadAhead(files: readonly StagedFile[], staging: Staging, save: Omit<SaveAttempt, 'uploadSizes'>) {
    const attempt = { ...save, uploadSizes: new Map() };
    const uploaded = await mapConcurrently(files, async (file): Promise<UploadedFile[]> => {
      try {
        const done = await this.#upload(file, attempt);
        staging.verifyLink(file);
        return [done];
      } catch (error) {
        if (error instanceof FileChanged || error instanceof Interference) return [];
        throw error;
      }
    });
    // A file can share an upload that has failed.
    const stored = uploaded.flat().filter((file) => this.#isStored(file));
    for (const file of stored) this.#files.set(file.path, file);
    // No snapshot stages these files again, so a prune must keep their contents until a later save has taken over.
    const keys = stored.map(({ entry }) => entry.key);
    if (keys.length > 0) recordManifestKeys(this.#contents, save.seq, keys);
  }

  /** The contents of other files may be deleted from now on. */
  onSaved(files: readonly UploadedFile[]): void {
    this.#files.clear();
    for (const file of files) this.#files.set(file.path, file);
  }

  /**
   * Once any upload of this execution has been slow, stores the size and duration of each upload in the bucket. The
   * save does not wait for this request, because the record only serves to warn the user.
   */
  recordDuration(attempt: SaveAttempt, durationMs: number): void {
    const { task, fencingToken } = this.#contents;
    const record: LastUpload = { bytes: uploadedBytes(attempt), durationMs: Math.max(1, Math.round(durationMs)) };
    this.#hasHadSlowUpload ||= durationMs >= SLOW_UPLOAD_MS;
    if (!this.#hasHadSlowUpload || record.bytes === 0) return;
    const key = lastUploadKey(manifestKey(task, fencingToken, attempt.seq));
    this.#uploader.putJson(key, JSON.stringify(record), attempt.signal).catch(() => {});
  }

  #isStored({ entry }: UploadedFile): boolean {
    return findUploadedKey(this.#contents, entry.sha256) === entry.key;
  }

  /** Uploads a file's content unless the bucket already has it. */
  async #upload(file: StagedFile, { seq, uploadSizes, signal }: SaveAttempt): Promise<UploadedFile> {
    const contents = this.#contents;
    const previous = this.#files.get(file.path);
    if (previous !== undefined && isUnchanged(previous, file) && this.#isStored(previous)) {
      return { ...file, entry: { ...previous.entry, mode: file.mode } };
    }
    if (file.source === null) throw new Error(`${file.path} was saved, but its content no longer exists`);
    let ownsUpload = false;
    const target = {
      keyFor: (digest: string) => keyForSave(contents, seq, digest),
      claimUpload(digest: string) {
        ownsUpload = findUploadedKey(contents, digest) === null && !uploadSizes.has(digest);
        if (ownsUpload) uploadSizes.set(digest, file.bytes);
        return ownsUpload;
      },
      signal,
    };
    const sha256 = await this.#uploader.uploadByDigest({ ...(file.copy ?? file), source: file.source }, target);
    if (ownsUpload) recordUpload(contents, seq, sha256);
    const { path, bytes, mode } = file;
    return { ...file, entry: { path, bytes, sha256, key: keyForSave(contents, seq, sha256), mode } };
  }
}
