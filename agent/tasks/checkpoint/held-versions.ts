/**
 * Keeps the marked version of files that a task replaces directly after its marker, such as a status file. That version
 * is gone before the agent can react to the marker. So once a file has been replaced like this, the agent opens
 * each of its versions when it appears. late-changes.ts reports the events in their order.
 */
import { type FileInfo, toFileInfo } from '../files/file-info.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';
import { Descriptor, hasSpareDescriptor } from './descriptors.ts';
import type { Marker } from './marker.ts';

export interface MarkedVersion extends FileInfo {
  readonly descriptor: Descriptor;
}

const MAX_HELD_FILES = 100;

export class HeldVersions {
  readonly #paths: FolderPaths;
  /** The raw paths of the files to hold, by their stored paths. */
  readonly #rawPaths = new Map<string, string>();
  readonly #current = new Map<string, Descriptor>();
  /** The versions that were current at the last marker. */
  #marked = new Map<string, Descriptor>();

  constructor(paths: FolderPaths) {
    this.#paths = paths;
  }

  /**
   * Keeps each version of the file open from now on, unless too many files are open like this. The caller must report
   * each later write and replacement, or call `forget`.
   */
  hold({ path, rawPath }: FileInfo): void {
    if (this.#rawPaths.has(path) || this.#rawPaths.size >= MAX_HELD_FILES) return;
    this.#rawPaths.set(path, rawPath);
    this.onReplaced(path);
  }

  forget(isAffected: (path: string) => boolean): void {
    for (const path of [...this.#rawPaths.keys()].filter(isAffected)) {
      this.#rawPaths.delete(path);
      for (const versions of [this.#current, this.#marked]) this.#drop(versions, path);
    }
  }

  /** Opens the new version of a file that `hold` has registered. It ignores other files. */
  onReplaced(path: string): void {
    const rawPath = this.#rawPaths.get(path);
    if (rawPath === undefined) return;
    this.#drop(this.#current, path);
    const folder = new TaskFolder(this.#paths);
    try {
      if (hasSpareDescriptor('busy')) this.#current.set(path, new Descriptor(folder.pathTo(rawPath)));
    } catch {
      // The file does not exist at the moment.
    } finally {
      folder.close();
    }
  }

  /**
   * Drops the marked version of a file if the task has written into it. Its times could not show that write once the
   * task has set them back and has replaced the file.
   */
  onWritten(path: string): void {
    if (this.#marked.get(path) === this.#current.get(path)) this.#drop(this.#marked, path);
  }

  onMarker(): void {
    for (const path of [...this.#marked.keys()]) this.#drop(this.#marked, path);
    this.#marked = new Map(this.#current);
  }

  /** Returns the version that a replaced file had at the marker, or null if the agent was too late for it. */
  markedVersionOf(file: FileInfo, marker: Marker): MarkedVersion | null {
    const version = this.#marked.get(file.path);
    // The first change time says when this version took the file's name.
    if (version === undefined || version.stats.ctimeNs > marker.changedNs) return null;
    const stats = version.stat();
    if (stats.ino === file.inode || stats.mtimeNs > marker.changedNs) return null;
    return { ...toFileInfo(file.path, stats, file.rawPath), isVolatile: true, descriptor: version };
  }

  #drop(versions: Map<string, Descriptor>, path: string): void {
    const version = versions.get(path);
    versions.delete(path);
    if (version === undefined || this.#current.get(path) === version || this.#marked.get(path) === version) return;
    version.release();
  }
}
