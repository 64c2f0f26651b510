/**
 * Recognizes a task whose only changing state is one SQLite database. Such a folder is consistent at each moment, so the
 * agent need not give up on a marker that it has seen late (marked-state.ts in the core).
 */
import { isTemporaryFile } from '@synkti/core/tasks/marked-state';
import type { FileInfo } from '../files/file-info.ts';
import { openRegularFile } from '../files/open-folder.ts';
import type { FolderScan } from '../files/scan.ts';
import { type FolderPaths, TaskFolder } from '../files/task-folder.ts';
import { SQLITE_HEADER } from './live-database.ts';

export class LoneDatabase {
  readonly #paths: FolderPaths;
  /** The first marker that the agent has seen, and the files of that time. It is null until that marker. */
  #first: { readonly changedNs: bigint; readonly paths: readonly string[] } | null = null;

  constructor(paths: FolderPaths) {
    this.#paths = paths;
  }

  /** Returns the database's path if nothing else but logs has changed since the first marker, and otherwise null. */
  async find(markerNs: bigint, scan: FolderScan, isLog: (file: FileInfo) => boolean): Promise<string | null> {
    const files = [...scan.files.values()].filter(({ path }) => !isTemporaryFile(path));
    this.#first ??= { changedNs: markerNs, paths: files.map(({ path }) => path) };
    const first = this.#first;
    // Until the second marker, nothing shows which files belong to the state.
    if (first.changedNs === markerNs || !first.paths.every((path) => scan.files.has(path))) return null;
    const [file, other] = files.filter((one) => one.changedNs > first.changedNs && !isLog(one));
    return file !== undefined && other === undefined && (await this.#isDatabase(file)) ? file.path : null;
  }

  async #isDatabase({ rawPath }: FileInfo): Promise<boolean> {
    const folder = new TaskFolder(this.#paths);
    try {
      const handle = await openRegularFile(folder.pathTo(rawPath));
      const { buffer } = await handle
        .read(Buffer.alloc(SQLITE_HEADER.length), 0, SQLITE_HEADER.length, 0)
        .finally(() => handle.close());
      return buffer.equals(SQLITE_HEADER);
    } catch {
      return false;
    } finally {
      folder.close();
    }
  }
}
