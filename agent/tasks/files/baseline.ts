/**
 * Tells what a task has written, changed, or deleted in its working folder, compared with what its workdir and its setup
 * have provided. Checkpoints and outputs of the whole folder contain only that difference.
 *
 * A provided entry is touched once its metadata differs, and so are the folders above it. A program cannot set a change
 * time back (file-info.ts), so an entry that is untouched now has been so at every earlier moment. Scans therefore skip
 * the untouched entries, however many a setup has installed, and a snapshot checks them after its moment.
 *
 * All paths are raw, and relative to the working folder.
 */

import { type BigIntStats, lstatSync, readdirSync } from 'node:fs';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { Overlay } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { joinRaw, setTime } from './open-folder.ts';
import { childPath, type FolderScan, parentOf, type Skips } from './scan.ts';

/** The provided entries that are known to be touched. A set never changes, so a snapshot can rely on it. */
export type Touched = ReadonlySet<string>;

/** A setup can install very many files, so the loops yield after this many. Otherwise, lease renewals would wait. */
const BATCH_SIZE = 64;

/**
 * Matches `__pycache__` folders. Python rebuilds them, and writes them beside each module that it imports, also beside
 * those of a setup.
 */
export const isBytecodeCache: Skips = (rawPath) => /(^|\/)__pycache__$/.test(rawPath);

interface BaselineOptions {
  /** The modification times to give to the entries first. */
  readonly overlay?: Pick<Overlay, 'providedUs' | 'times'> | undefined;
  /** These entries have the user's times. They and their folders keep them, unless the overlay names the entry. */
  readonly dated?: ReadonlySet<string>;
  /** The entries that count neither as provided nor as the task's own. */
  readonly ignores?: Skips;
}

export class Baseline {
  readonly #folder: string;
  readonly #ignores: Skips;
  /** The metadata of each provided entry, as one text. */
  readonly #stamps = new Map<string, string>();
  #touched: Touched = new Set();
  #count = 0;

  private constructor(folder: string, ignores: Skips) {
    this.#folder = folder;
    this.#ignores = ignores;
  }

  /**
   * Takes all entries of the folder as provided. None of the task's processes may be running. With `overlay`, it first
   * sets their modification times.
   */
  static async read(
    folder: string,
    { overlay, dated, ignores = isBytecodeCache }: BaselineOptions = {},
  ): Promise<Baseline> {
    const baseline = new Baseline(folder, ignores);
    await baseline.#addChildren('');
    if (overlay === undefined) return baseline;
    const times = new Map(overlay.times?.map(({ path, modifiedUs }) => [path, modifiedUs]));
    // A folder has the time of its newest file. If that one was corrected, the time differs between executions.
    const [datedFolders, unsteady] = [foldersAbove(dated ?? []), foldersAbove(times.keys())];
    // A new time changes the metadata of all hard links to a file, so the times come before all stamps.
    await baseline.#forEach((rawPath) => {
      const modifiedUs =
        dated?.has(rawPath) || (datedFolders.has(rawPath) && !unsteady.has(rawPath))
          ? times.get(rawPath)
          : Math.max(overlay.providedUs, times.get(rawPath) ?? 0);
      if (modifiedUs !== undefined) setTime(joinRaw(folder, rawPath), modifiedUs);
    });
    await baseline.#stampAll();
    return baseline;
  }

  get touched(): Touched {
    return this.#touched;
  }

  has(rawPath: string): boolean {
    return this.#stamps.has(rawPath);
  }

  /** Returns the filter for a scan of the task's own entries. */
  skipsFor(touched: Touched): Skips {
    return (rawPath) => (this.#stamps.has(rawPath) ? !touched.has(rawPath) : this.#ignores(rawPath));
  }

  /** Looks for entries that were touched since the last call. If there is none, it returns the same set again. */
  async refresh(): Promise<Touched> {
    const changedPaths: string[] = [];
    // The entries that the task is working on come last, so that the result is as recent as possible for them.
    for (const rawPaths of this.#untouchedEntries(this.#touched).reverse()) {
      for (const rawPath of rawPaths) {
        if (++this.#count % BATCH_SIZE === 0) await nextTurn();
        if (this.#differs(rawPath)) changedPaths.push(rawPath);
      }
    }
    const touched = new Set(this.#touched);
    for (let rawPath of changedPaths) for (; rawPath !== ''; rawPath = parentOf(rawPath)) touched.add(rawPath);
    if (touched.size > this.#touched.size) this.#touched = touched;
    return this.#touched;
  }

  /**
   * Returns true if no other entry was touched before this call. A change during the call can also make it return false,
   * so it first checks the entries that the task is working on. A setup can have so many that they take seconds.
   */
  async hasOnlyTouched(touched: Touched): Promise<boolean> {
    for (const rawPaths of this.#untouchedEntries(touched)) {
      for (const rawPath of rawPaths) {
        if (++this.#count % BATCH_SIZE === 0) await nextTurn();
        if (this.#differs(rawPath)) return false;
      }
    }
    return true;
  }

  /**
   * Runs an operation of the agent that changes only metadata, such as the owner, without counting it as the task's
   * change.
   */
  async ignoring(operation: () => Promise<void>): Promise<void> {
    await this.refresh();
    await operation();
    await this.#stampAll();
  }

  #differs(rawPath: string): boolean {
    return metadataStamp(this.#stat(rawPath)) !== this.#stamps.get(rawPath);
  }

  /** Returns the entries in the top folder and in touched folders, which the task probably changes next, and the others. */
  #untouchedEntries(touched: Touched): [likely: string[], unlikely: string[]] {
    const [likely, unlikely]: [string[], string[]] = [[], []];
    for (const rawPath of this.#stamps.keys()) {
      const parent = parentOf(rawPath);
      if (!touched.has(rawPath)) (parent === '' || touched.has(parent) ? likely : unlikely).push(rawPath);
    }
    return [likely, unlikely];
  }

  #stampAll(): Promise<void> {
    return this.#forEach((rawPath) => this.#stamps.set(rawPath, metadataStamp(this.#stat(rawPath))));
  }

  /** Visits the untouched entries. */
  async #forEach(visit: (rawPath: string) => void): Promise<void> {
    for (const rawPath of this.#stamps.keys()) {
      if (++this.#count % BATCH_SIZE === 0) await nextTurn();
      if (!this.#touched.has(rawPath)) visit(rawPath);
    }
  }

  async #addChildren(folder: string): Promise<void> {
    for (const name of listFolder(joinRaw(this.#folder, folder))) {
      if (++this.#count % BATCH_SIZE === 0) await nextTurn();
      const rawPath = childPath(folder, name);
      const stats = this.#ignores(rawPath) ? undefined : this.#stat(rawPath);
      if (stats !== undefined) this.#stamps.set(rawPath, metadataStamp(stats));
      if (stats?.isDirectory()) await this.#addChildren(rawPath);
    }
  }

  /**
   * Returns an entry's metadata, or undefined if that cannot be read. A task can redirect this call with a link, but
   * then learns nothing, and has touched the link's path itself.
   */
  #stat(rawPath: string): BigIntStats | undefined {
    try {
      return lstatSync(joinRaw(this.#folder, rawPath), { bigint: true, throwIfNoEntry: false });
    } catch {
      return undefined;
    }
  }
}

/** Returns the provided entries that the task has deleted, sorted, and of a deleted folder only the folder itself. */
export function deletedIn({ files, folders, symlinks }: FolderScan, touched: Touched): string[] {
  const rawPaths = (entries: Iterable<{ readonly rawPath: string }>) => [...entries].map(({ rawPath }) => rawPath);
  const parents = new Set(rawPaths(folders.values()));
  const others = new Set(rawPaths([...files.values(), ...symlinks.values()]));
  return [...touched].filter((one) => parents.has(parentOf(one)) && !parents.has(one) && !others.has(one)).sort();
}

function foldersAbove(rawPaths: Iterable<string>): Set<string> {
  const folders = new Set<string>();
  for (const rawPath of rawPaths)
    for (let at = parentOf(rawPath); at !== '' && !folders.has(at); at = parentOf(at)) folders.add(at);
  return folders;
}

const metadataStamp = (stats: BigIntStats | undefined): string =>
  stats === undefined ? '' : `${stats.ino} ${stats.size} ${stats.mtimeNs} ${stats.ctimeNs}`;

/**
 * Returns the raw names in a folder, or none if it is unreadable. What the agent cannot read does not count as
 * provided.
 */
function listFolder(path: Buffer): string[] {
  try {
    return readdirSync(path, 'latin1');
  } catch {
    return [];
  }
}
