/**
 * Reads the large files in a task's Hugging Face cache. The library stores each in
 * `<cache>/models--OWNER--NAME/blobs/<SHA-256>`, and skips the download if that path exists. Small files are named after a
 * SHA-1 of Git, and are left alone.
 *
 * @see https://huggingface.co/docs/huggingface_hub/guides/manage-cache
 */
import { type FileHandle, readdir, readlink } from 'node:fs/promises';
import { join } from 'node:path';
import { openRegularFile, type TaskView } from '../files/open-folder.ts';

export interface ModelFile {
  /** The name of the repository's folder. */
  readonly repository: string;
  readonly sha256: string;
}

const REPOSITORY = /^models--[\w.-]{1,180}$/;
const SHA_256 = /^[\da-f]{64}$/;
/** Matches the target of a blob that is a link. With Xet, blobs lead into a folder that all repositories share. */
const SHARED_BLOB = /^\.\.\/\.\.\/(blobs\/[\da-f]{2}\/[\da-f]{64})$/;
const MAX_REPOSITORIES = 1_000;
export const MAX_FILES = 1_000;

/** Parses `<repository>/<SHA-256>`. Returns null for any other text. */
export function parseModelFile(text: string): ModelFile | null {
  const [repository = '', sha256 = '', ...rest] = text.split('/');
  return REPOSITORY.test(repository) && SHA_256.test(sha256) && rest.length === 0 ? { repository, sha256 } : null;
}

const blobsFolder = (hubCache: string, repository: string): string => join(hubCache, repository, 'blobs');

/**
 * Lists the large model files in a task's Hugging Face cache. The task can have put anything there, so only `openBlob`
 * may read them.
 */
export async function listBlobs(hubCache: string): Promise<ModelFile[]> {
  const list = async (path: string, pattern: RegExp): Promise<string[]> =>
    (await readdir(path).catch(() => [])).filter((name) => pattern.test(name));
  const files: ModelFile[] = [];
  for (const repository of (await list(hubCache, REPOSITORY)).slice(0, MAX_REPOSITORIES)) {
    const names = await list(blobsFolder(hubCache, repository), SHA_256);
    files.push(...names.slice(0, MAX_FILES - files.length).map((sha256) => ({ repository, sha256 })));
  }
  return files;
}

/**
 * Opens a blob. Returns null unless it is a regular file that the task may read. It follows no link except that of Xet.
 */
export async function openBlob(hubCache: string, file: ModelFile, view: TaskView): Promise<FileHandle | null> {
  const path = join(blobsFolder(hubCache, file.repository), file.sha256);
  const [, shared] = SHARED_BLOB.exec(await readlink(path).catch(() => '')) ?? [];
  return openRegularFile(shared === undefined ? path : join(hubCache, shared), view).catch(() => null);
}
