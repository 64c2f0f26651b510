/** Stages the resting files of a snapshot, which are those that the task is not writing. */
import { type FileInfo, isUnchanged } from '../files/file-info.ts';
import { FolderCursor, type OpenFolder } from '../files/open-folder.ts';
import type { FolderScan } from '../files/scan.ts';
import { flush } from './copies.ts';
import type { MarkedVersion } from './held-versions.ts';
import { Interference, type StagedFile, type Staging } from './staging.ts';

interface StageRequest {
  readonly root: OpenFolder;
  readonly staging: Staging;
  /** The files whose content is already in the bucket, by path. */
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  /** The files of the last snapshot, by path. */
  readonly previous: ReadonlyMap<string, StagedFile>;
  /** Says whether the snapshot can do without a file that the task deletes or renames before the moment. */
  readonly mayVanish: (file: FileInfo) => boolean;
  /**
   * True if the agent cannot see the mappings. Linux protects a page against writes when it has written the page to
   * the disk, so the next write through any mapping updates the file's times.
   */
  readonly mustFlush: boolean;
}

/**
 * Stages each file whose content the bucket lacks, and returns the others without a source. It leaves out a file that
 * has changed and may vanish, which `remainingFiles` then checks.
 * @throws Interference
 */
export async function stageFiles(
  files: readonly (FileInfo | MarkedVersion)[],
  { root, staging, uploadedFiles, previous, mayVanish, mustFlush }: StageRequest,
): Promise<StagedFile[]> {
  const cursor = new FolderCursor(root);
  async function stage(file: FileInfo | MarkedVersion): Promise<StagedFile> {
    if (isUnchanged(uploadedFiles.get(file.path), file)) return { ...file, source: null };
    const earlier = previous.get(file.path);
    const reused = earlier !== undefined && isUnchanged(earlier, file) ? await staging.reuse(file, earlier) : null;
    if (reused !== null) return reused;
    if ('descriptor' in file) return staging.add(file, file.descriptor);
    const original = cursor.pathTo(file.rawPath);
    if (mustFlush) await flush(original);
    return staging.add(file, original);
  }
  const staged: StagedFile[] = [];
  try {
    for (const file of files) {
      try {
        staged.push(await stage(file));
      } catch (error) {
        if (!(error instanceof Interference && mayVanish(file))) throw error;
      }
    }
    staging.flush();
    return staged;
  } finally {
    cursor.close();
  }
}

/**
 * Returns the staged files that still existed at the moment.
 *
 * @param vanished are the stored paths of the others
 * @throws Interference if a file existed but could not be staged, or if a symbolic link has lost its target
 */
export function remainingFiles(
  resting: readonly FileInfo[],
  staged: readonly StagedFile[],
  vanished: ReadonlySet<string>,
  scan: FolderScan,
): StagedFile[] {
  const stagedPaths = new Set(staged.map(({ path }) => path));
  const lostTargets = new Set([...vanished].map((path) => scan.files.get(path)?.rawPath));
  const missing = resting.find(
    ({ path, rawPath }) => !vanished.has(path) && (!stagedPaths.has(path) || lostTargets.has(rawPath)),
  );
  if (missing !== undefined) throw new Interference(missing.path, missing);
  return staged.filter(({ path }) => !vanished.has(path));
}
