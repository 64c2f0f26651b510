/**
 * Shares the Hugging Face models of one execution with the later tasks of its project on this node. It clones the node's files
 * into the task's private cache before the start, and hands new ones to the node while the task runs and when it ends.
 * No problem here affects the task, which then only downloads the model itself.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { metadataOf } from '../../../core/tasks/queue/metadata.js';
import { type TaskSpec, taskKey } from '../../../core/tasks/queue/task.js';
import { messageOf } from '../../../core/text/error-message.js';
import { MIB, SECOND_MS } from '../../../core/units.js';
import type { Log } from '../../base/log.js';
import { serialQueue } from '../../base/serial-queue.js';
import type { FolderCache } from '../inputs/folder-cache.js';
import { shortDigest } from '../versions/pin-store.js';
import { listBlobs, MAX_FILES, type ModelFile, openBlob, seedBlob } from './hub-cache.js';
import { ModelStore } from './model-store.js';
import { MAX_COPIED_BYTES } from './verified-copy.js';

interface SharedModelsOptions {
  readonly spec: TaskSpec;
  readonly cache: FolderCache;
  readonly log: Log['write'];
}

const WATCH_INTERVAL_MS = 10 * SECOND_MS;
/** A task waits this long for the files of a task that has just ended. A download would rarely be faster. */
const PENDING_WAIT_MS = 3 * SECOND_MS;

/**
 * Returns a digest that identifies the task's project, which is a folder on a user's machine. Without one, tasks with
 * the same files belong together.
 */
function projectDigest(spec: TaskSpec): string {
  const { runPlace, runSettings } = metadataOf(spec);
  return shortDigest(runPlace?.root ?? runSettings?.root ?? spec.workdir?.sha256 ?? '');
}

/** Returns a text that identifies a model file within the set of known ones. */
const modelFileId = ({ repository, sha256 }: ModelFile): string => `${repository}/${sha256}`;

export class SharedModels {
  readonly #options: SharedModelsOptions;
  readonly #store: ModelStore;
  readonly #project: string;
  readonly #enqueue = serialQueue();
  /** The node's files that share their blocks with the task's, so that evicting them would free nothing. */
  readonly #cloned: ModelFile[] = [];
  /** The files that the task has got from the node, or given to it. */
  readonly #known = new Set<string>();
  #watched: { readonly hubCache: string; readonly user: number } | null = null;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: SharedModelsOptions) {
    this.#options = options;
    this.#store = ModelStore.of(options.cache);
    this.#project = projectDigest(options.spec);
  }

  /** Seeds the cache, whose folders must still belong to the agent, and starts to watch it. It never rejects. */
  async start(hubCache: string, user: number): Promise<void> {
    const waited = new AbortController();
    const timeout = sleep(PENDING_WAIT_MS, null, { signal: waited.signal }).catch(() => {});
    await Promise.race([this.#store.settled(this.#project), timeout]);
    waited.abort();
    // The room that the task has reserved comes first.
    const reservedBytes = (this.#options.spec.diskGiB ?? 0) * 1_024 * MIB;
    await this.#store.freeUpSpace(reservedBytes).catch(this.#warn);
    await this.#seed(hubCache, reservedBytes);
    this.#watched = { hubCache, user };
    this.#timer = setInterval(() => {
      void this.#enqueue(() => this.#store.freeUpSpace(0).then(() => this.#collect())).catch(this.#warn);
    }, WATCH_INTERVAL_MS).unref();
  }

  onNodeDraining(): void {
    this.#store.onNodeDraining();
  }

  /**
   * Hands the last new files to the node. It resolves when they are open, so the node can verify them even after their
   * folder is deleted.
   */
  async finish(): Promise<void> {
    clearInterval(this.#timer);
    await this.#enqueue(() => this.#collect()).catch(this.#warn);
  }

  /** Lets the node evict the files that it has cloned for the task. */
  release(): void {
    for (const file of this.#cloned.splice(0)) this.#store.release(file);
  }

  async #seed(hubCache: string, reservedBytes: number): Promise<void> {
    let copiedBytes = 0;
    for (const file of await this.#store.acquire(this.#project)) {
      const hasRoom = await this.#store.hasRoomFor(reservedBytes + file.bytes).catch(() => false);
      const mayCopy = hasRoom && copiedBytes + file.bytes <= MAX_COPIED_BYTES;
      const how = await seedBlob(hubCache, file, file.path, mayCopy).catch(this.#warn);
      if (how === 'cloned' || how === 'copied') this.#known.add(modelFileId(file));
      if (how === 'copied') copiedBytes += file.bytes;
      if (how === 'cloned') this.#cloned.push(file);
      else this.#store.release(file);
    }
  }

  async #collect(): Promise<void> {
    if (this.#watched === null || !this.#store.isAccepting) return;
    const { hubCache, user } = this.#watched;
    for (const file of await listBlobs(hubCache)) {
      if (this.#known.has(modelFileId(file)) || this.#known.size >= MAX_FILES || !this.#store.isAccepting) continue;
      const source = await openBlob(hubCache, file, { root: '', user });
      if (source === null) continue;
      this.#known.add(modelFileId(file));
      this.#store.add(this.#project, file, source).catch(this.#warn);
    }
  }

  readonly #warn = (error: unknown): void =>
    this.#options.log('info', 'model-not-cached', { task: taskKey(this.#options.spec), why: messageOf(error) });
}
