/** Follows the files that were half written in the restored checkpoint, until the task writes, renames, or deletes them. */
import { MAX_OPEN_FILES, type UnfinishedFile } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { mayBeBroken } from '@synkti/core/tasks/unfinished-files';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { type FolderScan, parentOf } from '../files/scan.ts';
import type { RestoredFile } from './restore.ts';
import type { Snapshot } from './snapshot-types.ts';

export class UnfinishedFiles {
  readonly #restored: readonly (UnfinishedFile & { readonly info: FileInfo })[];
  readonly #preparedNs: bigint;

  constructor(listed: readonly UnfinishedFile[], restored: readonly RestoredFile[], preparedMs: number) {
    const infos = new Map(listed.length === 0 ? [] : restored.map(({ info }) => [info.path, info]));
    this.#restored = listed.flatMap((file) => {
      const info = infos.get(file.path);
      return info === undefined ? [] : { ...file, info };
    });
    this.#preparedNs = BigInt(preparedMs) * NS_PER_MS;
  }

  get isEmpty(): boolean {
    return this.#restored.length === 0;
  }

  /** Returns the restored files that are still as they were. */
  untouchedIn(scan: FolderScan): UnfinishedFile[] {
    const files = this.isEmpty ? [] : [...scan.files.values()];
    const changed = [...files, ...[...scan.folders].map(([path, { changedNs }]) => ({ path: `${path}/`, changedNs }))]
      .filter(({ changedNs }) => changedNs > this.#preparedNs)
      .map(({ path }) => path);
    return this.#restored.flatMap(({ info, isFolderWritten }) => {
      // With automatic checkpoints, the scan can be of the folder around the restored one.
      const path = files.find(
        (file) =>
          file.inode === info.inode && file.modifiedNs === info.modifiedNs && `/${file.path}`.endsWith(`/${info.path}`),
      )?.path;
      if (path === undefined) return [];
      return { path, isFolderWritten: isFolderWritten || changed.some((one) => one.startsWith(`${parentOf(path)}/`)) };
    });
  }

  /** Returns the list for a new checkpoint: the untouched files, and those that the task is writing now. */
  listFor({ scan, openFiles }: Snapshot): UnfinishedFile[] {
    const untouched = this.untouchedIn(scan);
    const written = openFiles.filter(
      ({ path, bytes, openMode }) => mayBeBroken(path, bytes, openMode) && !untouched.some((one) => one.path === path),
    );
    return [...untouched, ...written.map(({ path }) => ({ path, isFolderWritten: false }))].slice(0, MAX_OPEN_FILES);
  }
}
