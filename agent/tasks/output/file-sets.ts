/**
 * Lists and uploads a set of a task's files, each as an object under its own path. An output (output.ts) and kept files
 * (kept-files.ts) differ only in which files they take, and in what a failure means. All of the task's processes must have
 * ended, because the files are read in place, without a snapshot.
 */

import { constants } from 'node:fs';
import { copyFile, lstat, mkdir } from 'node:fs/promises';
import { join, relative } from 'node:path';
import { fromRaw, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import { mapConcurrently } from '../bucket/requests.ts';
import type { Uploader } from '../bucket/upload.ts';
import { type FileInfo, toFileInfo, totalBytes } from '../files/file-info.ts';
import { joinRaw } from '../files/open-folder.ts';
import { childPath, type FolderScan, openTaskFolder, type Skips, scanFolder } from '../files/scan.ts';
import { findLinkedFile, type Mount } from './output-links.ts';
import { type ProgressOptions, withProgress } from './upload-progress.ts';

export interface FileSource extends Mount {
  /** The folder that contains all of the task's folders. Only the agent can replace it. */
  readonly home: string;
  /** The other folders to which links may lead. */
  readonly mounts: readonly Mount[];
  readonly skips: Skips;
}

export interface FileList {
  readonly scan: FolderScan;
  /** Their raw paths are relative to the home. A link to a file in the task's folders counts as that file. */
  readonly files: readonly FileInfo[];
  /** The paths of the other links, and of special files. */
  readonly omitted: readonly string[];
}

/** The task has left a folder that nobody can list. */
export class UnreadableFolder extends Error {}

/** Passes on the entries in parts, so that their number needs no limit. @throws UnreadableFolder, and what `take` throws */
export async function listFiles(source: FileSource, take: (part: FileList) => Promise<void>): Promise<void> {
  const { folder, home, visibleFolder, skips } = source;
  const errors: unknown[] = [];
  const onFull = (scan: FolderScan): Promise<void> =>
    take(selectFiles(scan, source)).catch((error) => {
      errors.push(error);
      throw error;
    });
  const scanned = await scanFolder(folder, home, { followsLinks: false, visibleFolder, skips, onFull, name: 'folder' });
  if (errors.length > 0) throw errors[0];
  if (!scanned.ok) throw new UnreadableFolder(scanned.error.reason);
  await take(selectFiles(scanned.value, source));
}

function selectFiles(scan: FolderScan, source: FileSource): FileList {
  const { home } = source;
  const rawTop = toRaw(relative(home, source.folder));
  const files = [...scan.files.values()].map((file) => ({ ...file, rawPath: childPath(rawTop, file.rawPath) }));
  const omitted = [...scan.skipped];
  const mounts = [source, ...source.mounts].filter(({ folder }) => isRealFolder(folder, home));
  // Tools such as Weights & Biases create links to their caches. That must not cost the results of a long run.
  for (const [path, { rawPath }] of scan.symlinks) {
    const linked = findLinkedFile(`${toRaw(source.visibleFolder)}/${rawPath}`, home, mounts);
    if (linked === null) omitted.push(path);
    else files.push(toFileInfo(path, linked.stats, linked.rawPath));
  }
  return { scan, files, omitted: omitted.sort() };
}

function isRealFolder(folder: string, home: string): boolean {
  try {
    openTaskFolder(folder, home).close();
    return true;
  } catch {
    return false;
  }
}

export interface UploadOptions {
  readonly home: string;
  readonly prefix: string;
  readonly uploader: Pick<Uploader, 'uploadTo'>;
  readonly progress?: ProgressOptions | undefined;
  readonly signal: AbortSignal;
  /** With this, a failure does not stop the other files. */
  readonly onFailure?: (file: FileInfo, error: unknown) => void;
}

/** Uploads one set of files, which can come in several parts. */
export class FileUpload {
  /** What has arrived in the bucket. */
  readonly sent = { files: 0, bytes: 0 };
  readonly #known = { files: 0, bytes: 0 };
  readonly #name: string;
  readonly #options: UploadOptions;
  #copyCount = 0;

  /** @param name such as `results` */
  constructor(name: string, options: UploadOptions) {
    this.#name = name;
    this.#options = options;
  }

  async add(files: readonly FileInfo[]): Promise<void> {
    const { prefix, uploader, progress, signal, onFailure } = this.#options;
    this.#known.files += files.length;
    this.#known.bytes += totalBytes(files);
    const upload = async (file: FileInfo): Promise<void> => {
      signal.throwIfAborted();
      await uploader.uploadTo(`${prefix}${file.path}`, await this.#withTextPath(file), { signal });
      this.sent.files++;
      this.sent.bytes += file.bytes;
    };
    await withProgress(progress, { name: this.#name, sent: this.sent, known: this.#known }, () =>
      mapConcurrently(files, (file) => upload(file).catch(onFailure && ((error) => onFailure(file, error)))),
    );
  }

  /** A transfer needs a path that is valid text, so a file with any other path is copied beside the working folder. */
  async #withTextPath(file: FileInfo): Promise<FileInfo & { source: string }> {
    const { home } = this.#options;
    const text = fromRaw(file.rawPath);
    if (text !== null) return { ...file, source: join(home, text) };
    const source = join(home, 'work.output', `${this.#name} ${this.#copyCount++}`);
    await mkdir(join(source, '..'), { recursive: true, mode: 0o700 });
    await copyFile(joinRaw(home, file.rawPath), source, constants.COPYFILE_FICLONE);
    return { ...toFileInfo(file.path, await lstat(source, { bigint: true })), source };
  }
}
