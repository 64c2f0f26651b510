/**
 * Walks the working folder of a running task with no more rights than the task has. The kernel follows no link here: this
 * file resolves each one within the working folder, and opens every entry relative to its open parent. Names are raw.
 */
import type { BigIntStats } from 'node:fs';
import { type FileHandle, lstat, opendir, readlink } from 'node:fs/promises';
import { MAX_LIVE_ENTRIES } from '@synkti/core/tasks/inspection/blocks';
import { type Aliases, namesOf } from '@synkti/core/tasks/inspection/paths';
import { plainName, storedName, storedNames } from '@synkti/core/tasks/queue/files/file-names';
import {
  describeFileError,
  isGone,
  OpenFolder,
  openRegularFile,
  PERMISSION,
  requirePermission,
} from '../files/open-folder.ts';

export interface TaskTree {
  readonly workFolder: string;
  readonly aliases: Aliases;
  readonly user: number | null;
}

export interface FoundFile {
  /** The path in the copy. */
  readonly path: string;
  readonly stats: BigIntStats;
  /** Opens the file. It works only until the walk goes on. */
  open(): Promise<FileHandle>;
}

/** What a walk yields: a file, an entry that is left out with the reason, or an entry whose name had to be escaped. */
export type WalkResult =
  FoundFile | { readonly path: string; readonly whyNot: string } | { readonly path: string; readonly isEscaped: true };

/** The entry `name` of an open folder, which `names` lead to without a link. */
interface Entry {
  readonly parent: OpenFolder;
  readonly names: readonly string[];
  readonly name: string;
  readonly stats: BigIntStats;
}

export class TooManyEntries extends Error {
  constructor() {
    super(`it has more than ${MAX_LIVE_ENTRIES} files and folders. Name a subfolder`);
  }
}

export const LEADS_OUTSIDE = "it leads out of the task's folders";
/** `synkti run` sends its own helpers in this folder. */
const RUN_HELPERS_FOLDER = '.synkti-run';
const MAX_LINKS = 40;
/** The deepest level of folders that a walk enters. Each level holds a descriptor. */
const MAX_DEPTH = 64;

/** One pass through the files at a path. */
export class TreeWalk {
  readonly #tree: TaskTree;
  #entries = 0;

  constructor(tree: TaskTree) {
    this.#tree = tree;
  }

  /**
   * Yields the files at or below a path, which is given as its components. @throws if the path itself cannot be read
   */
  async *files(names: readonly string[]): AsyncGenerator<WalkResult> {
    const entry = await this.#resolve(names);
    try {
      yield* this.#visit(entry, names.map(storedName));
    } finally {
      entry.parent.close();
    }
  }

  /** Returns the names in the working folder itself. */
  async top(): Promise<string[]> {
    const folder = this.#enter(this.#tree.workFolder);
    return (await this.#list(folder).finally(() => folder.close())).map(storedName);
  }

  async *#visit({ parent, names, name, stats }: Entry, path: readonly string[]): AsyncGenerator<WalkResult> {
    if (stats.isFile()) {
      yield { path: path.join('/'), stats, open: () => this.#open(parent.entryPath(name)) };
    } else if (stats.isSymbolicLink()) {
      const target = await this.#resolve([...names, name]);
      try {
        if (target.stats.isDirectory()) throw new Error('it is a link to a folder');
        yield* this.#visit(target, path);
      } finally {
        target.parent.close();
      }
    } else if (stats.isDirectory()) {
      if (path.length > MAX_DEPTH) throw new Error(`it is more than ${MAX_DEPTH} folders deep`);
      const folder = this.#enter(parent.entryPath(name));
      try {
        yield* this.#visitEntries(folder, name === '.' ? names : [...names, name], path);
      } finally {
        folder.close();
      }
    } else throw new Error('it is not a regular file');
  }

  async *#visitEntries(
    parent: OpenFolder,
    names: readonly string[],
    path: readonly string[],
  ): AsyncGenerator<WalkResult> {
    for (const [name, stored] of storedNames(await this.#list(parent))) {
      if (path.length === 0 && name === RUN_HELPERS_FOLDER) continue;
      if (plainName(name) === null) yield { path: [...path, stored].join('/'), isEscaped: true };
      try {
        const stats = await lstat(parent.entryPath(name), { bigint: true });
        yield* this.#visit({ parent, names, name, stats }, [...path, stored]);
      } catch (error) {
        if (error instanceof TooManyEntries) throw error;
        if (!isGone(error)) yield { path: [...path, stored].join('/'), whyNot: whyUnreadable(error) };
      }
    }
  }

  async #list(folder: OpenFolder): Promise<string[]> {
    requirePermission(folder.stat(), this.#tree, PERMISSION.read);
    const names: string[] = [];
    for await (const { name } of await opendir(folder.path, { encoding: 'latin1' })) {
      if (++this.#entries > MAX_LIVE_ENTRIES) throw new TooManyEntries();
      names.push(name);
    }
    return names.sort();
  }

  /** Resolves the links in a path, and returns the entry that it leads to. The caller must close the entry's parent. */
  async #resolve(path: readonly string[], links = 0): Promise<Entry> {
    if (links > MAX_LINKS) throw new Error('it leads through too many links');
    let parent = this.#enter(this.#tree.workFolder);
    let other: readonly string[] | null = null;
    try {
      for (let at = 0; other === null; at++) {
        const [names, name, rest] = [path.slice(0, at), path[at] ?? '.', path.slice(at + 1)];
        if (name === '..') {
          if (at === 0) throw new Error(LEADS_OUTSIDE);
          other = [...names.slice(0, -1), ...rest];
          break;
        }
        const stats = await lstat(parent.entryPath(name), { bigint: true });
        if (stats.isSymbolicLink()) {
          const text = await readlink(parent.entryPath(name), 'latin1');
          const target = namesOf(text.startsWith('/') ? text : ['.', ...names, text].join('/'), this.#tree.aliases);
          if (target === null) throw new Error(LEADS_OUTSIDE);
          other = [...target, ...rest];
        } else if (rest.length === 0) return { parent, names, name, stats };
        else {
          const above = parent;
          parent = this.#enter(above.entryPath(name));
          above.close();
        }
      }
    } catch (error) {
      parent.close();
      throw error;
    }
    parent.close();
    return this.#resolve(other, links + 1);
  }

  #enter(path: string | Buffer): OpenFolder {
    const folder = new OpenFolder(path);
    try {
      requirePermission(folder.stat(), this.#tree, PERMISSION.search);
      return folder;
    } catch (error) {
      folder.close();
      throw error;
    }
  }

  async #open(path: Buffer): Promise<FileHandle> {
    const handle = await openRegularFile(path);
    try {
      requirePermission(await handle.stat({ bigint: true }), this.#tree, PERMISSION.read);
      return handle;
    } catch (error) {
      await handle.close();
      throw error;
    }
  }
}

/** Describes an error of reading a file, as a clause that can follow "because". */
export const whyUnreadable = (error: unknown): string =>
  (error as NodeJS.ErrnoException).code === undefined
    ? describeFileError(error)
    : `reading it fails with ${describeFileError(error)}`;
