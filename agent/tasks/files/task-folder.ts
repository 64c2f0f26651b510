/** Reaches the files of a task's checkpoint folder by their raw paths, without following a link. */
import { type BigIntStats, lstatSync } from 'node:fs';
import { FolderCursor, type OpenFolder } from './open-folder.ts';
import { openTaskFolder } from './scan.ts';

export interface FolderPaths {
  readonly checkpointFolder: string;
  /** The task's working folder, which contains the checkpoint folder. */
  readonly workFolder: string;
}

/** Gives safe paths to the files in a checkpoint folder, which it opens at its first use. The caller must close it. */
export class TaskFolder {
  readonly #paths: FolderPaths;
  #root: OpenFolder | null = null;
  #cursor: FolderCursor | null = null;

  constructor(paths: FolderPaths) {
    this.#paths = paths;
  }

  /** Returns a safe path to a file. It is valid until the next call. */
  pathTo(rawPath: string): Buffer {
    this.#root ??= openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
    this.#cursor ??= new FolderCursor(this.#root);
    return this.#cursor.pathTo(rawPath);
  }

  stat(rawPath: string): BigIntStats {
    return lstatSync(this.pathTo(rawPath), { bigint: true });
  }

  close(): void {
    this.#cursor?.close();
    this.#root?.close();
  }
}
