/** Uploads the output folder of a task that has ended: all of its files, or the task fails. */

import { createHash } from 'node:crypto';
import { classify } from '@synkti/aws/errors';
import { isTemporary } from '@synkti/aws/retry';
import { failure, type Result, success } from '@synkti/core/result';
import { findCredentials, isCredentialFile } from '@synkti/core/tasks/queue/files/credential-files';
import type { PathList } from '@synkti/core/tasks/queue/files/path-list';
import { messageOf } from '@synkti/core/text/error-message';
import { countText } from '@synkti/core/text/format';
import { FileChanged } from '../bucket/upload.ts';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { joinRaw, openRegularFile } from '../files/open-folder.ts';
import { quote, scanFolder } from '../files/scan.ts';
import { type FileSource, FileUpload, listFiles, UnreadableFolder, type UploadOptions } from './file-sets.ts';

interface OutputOptions extends FileSource, UploadOptions {
  readonly providedFiles?: ProvidedFiles;
  /** Examines the files that the task has written, while they are uploaded. It must not reject. */
  readonly examine?: (files: readonly FileInfo[]) => Promise<void>;
}

interface SavedOutput {
  readonly fileCount: number;
  readonly bytes: number;
  /** The number of entries that could not be uploaded. */
  readonly omittedCount: number;
  /** The paths of the uploaded files that come from the submitted folder, and that the task did not write. */
  readonly unchanged: readonly string[];
  readonly credentials?: PathList;
  /** Lines for the task's log about the entries that were left out or renamed. */
  readonly notes: readonly string[];
}

interface OutputError {
  readonly reason: string;
  /** True if the task is not to blame, so that another execution could succeed. Otherwise, none would. */
  readonly isNodeProblem: boolean;
}

const MAX_NAMES_IN_NOTE = 3;

/** The files that the submitted folder has put into the output folder, by path, and when they were read. */
export type ProvidedFiles = ReadonlyMap<
  string,
  { readonly bytes: number; readonly digest: string; readonly readNs: bigint }
>;

/** Records the digests of the provided files. Their times stay, because programs such as make compare them. */
export async function readProvidedFiles(outputFolder: string, workFolder: string): Promise<ProvidedFiles> {
  const readNs = BigInt(Date.now()) * NS_PER_MS;
  const scanned = await scanFolder(outputFolder, workFolder, { followsLinks: false });
  const provided = new Map();
  for (const { path, rawPath, bytes, modifiedNs } of scanned.ok ? scanned.value.files.values() : []) {
    const digest = await hashFile(joinRaw(outputFolder, rawPath));
    provided.set(path, { bytes, digest, readNs: modifiedNs > readNs ? modifiedNs : readNs });
  }
  return provided;
}

/**
 * Returns true if a file is one that was submitted, and the task has not written it. A later modification time means
 * that this execution has written the file, even if the content is the same. A checkpoint restores files with their
 * earlier times, so for all others the content decides.
 */
async function isUnchanged(file: FileInfo, { providedFiles, folder }: OutputOptions): Promise<boolean> {
  const provided = providedFiles?.get(file.path);
  if (provided === undefined || file.bytes !== provided.bytes || file.modifiedNs > provided.readNs) return false;
  return provided.digest === (await hashFile(joinRaw(folder, file.rawPath)).catch(() => null));
}

async function hashFile(path: Buffer): Promise<string> {
  const hash = createHash('sha256');
  for await (const chunk of (await openRegularFile(path)).createReadStream()) hash.update(chunk);
  return hash.digest('hex');
}

export async function saveOutput(options: OutputOptions): Promise<Result<SavedOutput, OutputError>> {
  const upload = new FileUpload('results', options);
  const [unchanged, omitted, escaped, secret] = [new Set<string>(), [] as string[], [] as string[], [] as string[]];
  try {
    await listFiles(options, async ({ scan, files, omitted: others }) => {
      for (const file of scan.files.values()) if (await isUnchanged(file, options)) unchanged.add(file.path);
      for (const path of others) omitted.push(path);
      for (const path of scan.escapedNames.keys()) escaped.push(path);
      for (const { path } of files) if (isCredentialFile(path)) secret.push(path);
      await Promise.all([options.examine?.(files.filter(({ path }) => !unchanged.has(path))), upload.add(files)]);
    });
  } catch (error) {
    return failure({ reason: messageOf(error), isNodeProblem: !isPermanent(error) });
  }
  const notes = describeSelection(omitted, escaped.sort());
  const credentials = findCredentials(secret);
  const counts = { fileCount: upload.sent.files, bytes: upload.sent.bytes, omittedCount: omitted.length };
  return success({ ...counts, unchanged: [...unchanged].sort(), ...(credentials && { credentials }), notes });
}

const isPermanent = (error: unknown): boolean =>
  error instanceof UnreadableFolder ||
  error instanceof FileChanged ||
  (error as NodeJS.ErrnoException).code === 'EACCES' ||
  (classify(error).kind === 'configuration' && !isTemporary(error));

/** Returns notes on the entries that the output lacks, and on the names that had to be escaped. */
function describeSelection(omitted: readonly string[], escaped: readonly string[]) {
  const notes: string[] = [];
  const add = (paths: readonly string[], text: string): void => {
    const names = paths.slice(0, MAX_NAMES_IN_NOTE).map(quote).join(', ');
    if (paths.length > 0) notes.push(`${text}: ${names}${paths.length > MAX_NAMES_IN_NOTE ? ', and others' : ''}.`);
  };
  const entries = countText(omitted.length, 'entry', 'entries');
  add(omitted, `The output lacks ${entries}, such as links to folders or to files outside the task's folders`);
  add(escaped, `The output lacks ${countText(escaped.length, 'original name')} that S3 cannot store, and has instead`);
  return notes;
}
