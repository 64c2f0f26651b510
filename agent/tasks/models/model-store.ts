/**
 * The model files that a node has verified. Each is alone in a folder of the folder cache, which evicts it like any other:
 *
 *     <cache>/model-<SHA-256>/<SHA-256>                    the file, of which each task gets a clone or a copy
 *     <cache>-models/<project>/<SHA-256>.<repository>      an empty file for each one that a project has used
 *
 * The hash alone makes a file safe to share. Projects only limit which files a task can ask for.
 */
import { existsSync } from 'node:fs';
import { type FileHandle, mkdir, readdir, stat, writeFile } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { serialQueue } from '../../base/serial-queue.ts';
import { type DiskSpace, isLowOnSpace, readDiskSpace } from '../files/disk-space.ts';
import type { FolderCache } from '../inputs/folder-cache.ts';
import { MAX_FILES, type ModelFile } from './hub-cache.ts';
import { copyVerified } from './verified-copy.ts';

/**
 * The share of the disk that all model files together may take. A task may need the room, but cannot get back what is
 * cloned into its cache.
 */
const MAX_DISK_SHARE = 0.25;
const PREFIX = 'model-';

interface StoredFile extends ModelFile {
  readonly path: string;
  readonly bytes: number;
}

export class ModelStore {
  static readonly #stores = new WeakMap<FolderCache, ModelStore>();
  readonly #cache: FolderCache;
  readonly #space: () => Promise<DiskSpace>;
  /** Verifies one file at a time, because tasks need the disk and the CPUs. */
  readonly #enqueue = serialQueue();
  readonly #draining = new AbortController();
  /** The last verification of each project, while it is queued or under way. */
  readonly #pending = new Map<string, Promise<unknown>>();
  #openFiles = 0;

  /** Returns the one store of a node's cache. */
  static of(cache: FolderCache): ModelStore {
    const store = ModelStore.#stores.get(cache) ?? new ModelStore(cache);
    ModelStore.#stores.set(cache, store);
    return store;
  }

  /** @param space lets tests replace the measurement of the disk */
  constructor(cache: FolderCache, space = () => readDiskSpace(cache.root)) {
    this.#cache = cache;
    this.#space = space;
  }

  /** False in a drain, and while too many files wait. */
  get isAccepting(): boolean {
    return !this.#draining.signal.aborted && this.#openFiles < MAX_FILES;
  }

  /** Ends all copying for good, because checkpoints need the disk now, and no later task will run here. */
  onNodeDraining(): void {
    this.#draining.abort();
  }

  /**
   * Copies a task's model file into the node's cache and verifies it, unless the node has it, and records it for the
   * project. It closes the handle.
   *
   * @throws if the node does not keep the file
   */
  add(project: string, file: ModelFile, source: FileHandle): Promise<void> {
    this.#openFiles++;
    const added = this.#enqueue(() => this.#verify(project, file, source)).finally(() => {
      this.#openFiles--;
      if (this.#pending.get(project) === added) this.#pending.delete(project);
      return source.close();
    });
    this.#pending.set(project, added);
    return added;
  }

  /** Resolves when the files that the project's tasks have added so far are verified or refused. */
  async settled(project: string): Promise<void> {
    await this.#pending.get(project)?.catch(() => {});
  }

  /** Returns a file if the project has used it and the node still has it. It is not evicted until the caller releases it. */
  async acquire(project: string, file: ModelFile): Promise<StoredFile | null> {
    const { sha256 } = file;
    const entry = this.#entryOf(project, file);
    if (!existsSync(entry)) return null;
    // `acquire` would wait for a file that is being verified again.
    const bytes = await this.#sizeOf(sha256);
    if (bytes === null) return null;
    const found = await this.#cache
      .acquire(PREFIX + sha256, () => Promise.reject(new Error('evicted')), this.#draining.signal)
      .catch(() => null);
    return found && { ...file, path: join(found.folder, sha256), bytes };
  }

  release({ sha256 }: ModelFile): void {
    this.#cache.release(PREFIX + sha256);
  }

  async hasRoomFor(bytes: number): Promise<boolean> {
    return !isLowOnSpace(await this.#space(), bytes);
  }

  /** Tries to make room for this many bytes by evicting unused model files, and nothing else. */
  async freeUpSpace(bytes: number): Promise<void> {
    await this.#cache.evictWhile(PREFIX, async () => isLowOnSpace(await this.#space(), bytes));
  }

  async #verify(project: string, file: ModelFile, source: FileHandle): Promise<void> {
    const { signal } = this.#draining;
    const name = PREFIX + file.sha256;
    signal.throwIfAborted();
    const { size } = await source.stat();
    if ((await this.#sizeOf(file.sha256)) === null) await this.#makeRoom(size);
    try {
      await this.#cache.acquire(name, (target) => copyVerified(source, size, file.sha256, target), signal);
    } catch (error) {
      // Nothing else would delete the rejected copy while the disk has room.
      if (!signal.aborted) await this.#cache.evictWhile(name, async () => true);
      throw error;
    }
    this.release(file);
    const entry = this.#entryOf(project, file);
    await mkdir(dirname(entry), { recursive: true, mode: 0o700 });
    await writeFile(entry, '');
  }

  /** Makes room for a new file by evicting other model files, and nothing else. @throws if that is not enough */
  async #makeRoom(bytes: number): Promise<void> {
    const limit = MAX_DISK_SHARE * (await this.#space()).bytes;
    const isFull = async (): Promise<boolean> => {
      const names = (await readdir(this.#cache.root)).filter((name) => name.startsWith(PREFIX));
      const sizes = await Promise.all(names.map((name) => this.#sizeOf(name.slice(PREFIX.length))));
      const total = sizes.reduce((sum: number, size) => sum + (size ?? 0), bytes);
      return total > limit || isLowOnSpace(await this.#space(), bytes);
    };
    if (bytes <= limit) await this.#cache.evictWhile(PREFIX, isFull);
    if (await isFull()) throw new Error('the disk has no room for it');
  }

  /** Returns the size of a model file, or null if the node lacks it. */
  #sizeOf(sha256: string): Promise<number | null> {
    return stat(join(this.#cache.root, PREFIX + sha256, sha256)).then(
      ({ size }) => size,
      () => null,
    );
  }

  #entryOf(project: string, { repository, sha256 }: ModelFile): string {
    return join(`${this.#cache.root}-models`, project, `${sha256}.${repository}`);
  }
}
