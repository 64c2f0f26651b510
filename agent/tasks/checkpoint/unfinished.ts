/** Follows the files that were half written in the restored checkpoint, until the task writes, renames, or deletes them. */
import type { SavedState } from '@synkti/core/tasks/continuation/edits';
import { MAX_OPEN_FILES } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { belongsToExecution, mayBeBroken } from '@synkti/core/tasks/unfinished-files';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { type FolderScan, parentOf } from '../files/scan.ts';
import type { RestoredFile } from './restore.ts';
import type { Snapshot } from './snapshot-types.ts';

/** Returns the half-written files that are empty. A restore leaves them out, so that the program writes them again. */
export const emptyUnfinished = ({ files, details }: SavedState): string[] =>
  (details.unfinished ?? []).flatMap(({ path }) => (files.find((file) => file.path === path)?.bytes === 0 ? path : []));

export class UnfinishedFiles {
  /** A file that was not restored has no metadata. */
  readonly #listed: readonly { readonly path: string; readonly info: FileInfo | undefined }[];
  readonly #preparedMs: number;

  constructor(listed: readonly { readonly path: string }[], restored: readonly RestoredFile[], preparedMs: number) {
    const infos = new Map(listed.length === 0 ? [] : restored.map(({ info }) => [info.path, info]));
    this.#listed = listed.map(({ path }) => ({ path, info: infos.get(path) }));
    this.#preparedMs = preparedMs;
  }

  get isEmpty(): boolean {
    return this.#listed.length === 0;
  }

  /** Returns the paths of the files that are still as the restore has left them. */
  untouchedIn(scan: FolderScan): string[] {
    const files = this.isEmpty ? [] : [...scan.files.values()];
    return this.#listed.flatMap(({ path, info }) => {
      if (info === undefined) {
        // A program can skip a step because its folder exists. Creating the file would have changed that folder.
        const folder = path.includes('/') && !scan.files.has(path) ? scan.folders.get(parentOf(path)) : undefined;
        return folder !== undefined && folder.modifiedNs / NS_PER_MS < this.#preparedMs ? path : [];
      }
      // With automatic checkpoints, the scan can be of the folder around the restored one.
      const isSame = (file: FileInfo): boolean =>
        file.inode === info.inode && file.modifiedNs === info.modifiedNs && `/${file.path}`.endsWith(`/${path}`);
      const found = files.find(isSame);
      return found === undefined || this.#isDraftOfNewFile(found, scan) ? [] : found.path;
    });
  }

  /** mkstemp(3) adds six or more characters to a name, and makes the file private. So a later execution uses another draft. */
  #isDraftOfNewFile({ path, mode }: FileInfo, scan: FolderScan): boolean {
    const finished = mode === 0o600 ? scan.files.get(path.replace(/[._-]\w{6,}$/, '')) : undefined;
    return finished !== undefined && finished.path !== path && finished.modifiedNs / NS_PER_MS > this.#preparedMs;
  }

  /** Returns the list for a new checkpoint: the untouched files, and those that the task is writing now. */
  listFor({ scan, openFiles, processes }: Snapshot): string[] {
    const origin = { startedMs: this.#preparedMs, pids: processes.map(({ pid }) => pid) };
    const written = openFiles
      .filter(({ path, openMode }) => mayBeBroken(path, openMode))
      .slice(0, MAX_OPEN_FILES)
      .filter(
        ({ path, createdNs }) => !belongsToExecution(path, { ...origin, createdMs: Number(createdNs / NS_PER_MS) }),
      );
    return [...new Set([...this.untouchedIn(scan), ...written.map(({ path }) => path)])].slice(0, MAX_OPEN_FILES);
  }
}
