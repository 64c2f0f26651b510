/**
 * Shares the Hugging Face models of one execution with the later tasks of its project on this node. It clones one of the
 * node's files when the task is about to download it, and hands new ones to the node while the task runs and when it ends.
 * No problem here affects the task, which then only downloads the model itself.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { metadataOf } from '@synkti/core/tasks/queue/metadata';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, SECOND_MS } from '@synkti/core/units';
import type { Log } from '../../base/log.ts';
import { serialQueue } from '../../base/serial-queue.ts';
import type { FolderCache } from '../inputs/folder-cache.ts';
import { shortDigest } from '../versions/pin-store.ts';
import { listBlobs, MAX_FILES, type ModelFile, openBlob } from './hub-cache.ts';
import { answerModelRequests, copyForTask, type ModelRequests } from './model-requests.ts';
import { ModelStore } from './model-store.ts';
import { MAX_COPIED_BYTES } from './verified-copy.ts';

interface SharedModelsOptions {
  readonly spec: TaskSpec;
  readonly cache: FolderCache;
  readonly log: Log['write'];
}

interface TaskCache {
  readonly hubCache: string;
  readonly user: number;
  /** A folder on the cache's file system that only the agent can change. */
  readonly home: string;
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
  /** The hashes of the files that the task has got. It gets each once, so it cannot keep the node copying. */
  readonly #provided = new Set<string>();
  #watched: TaskCache | null = null;
  #requests: ModelRequests | null = null;
  #isFinished = false;
  #copiedBytes = 0;
  #timer: NodeJS.Timeout | undefined;

  constructor(options: SharedModelsOptions) {
    this.#options = options;
    this.#store = ModelStore.of(options.cache);
    this.#project = projectDigest(options.spec);
  }

  /** Starts to answer the task's requests, and to watch its cache, in which it creates nothing. It never rejects. */
  async start(cache: TaskCache): Promise<void> {
    const waited = new AbortController();
    const timeout = sleep(PENDING_WAIT_MS, null, { signal: waited.signal }).catch(() => {});
    await Promise.race([this.#store.settled(this.#project), timeout]);
    waited.abort();
    await this.#store.freeUpSpace(this.#reservedBytes).catch(this.#warn);
    const provide = async (file: ModelFile, path: string): Promise<boolean> =>
      (await this.#enqueue(() => this.#provide(file, path, cache.user)).catch(this.#warn)) === true;
    this.#requests = (await answerModelRequests(cache.home, cache.user, provide).catch(this.#warn)) ?? null;
    this.#watched = cache;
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
    this.#isFinished = true;
    await this.#requests?.close();
    await this.#enqueue(() => this.#collect()).catch(this.#warn);
  }

  /** Lets the node evict the files that it has cloned for the task. */
  release(): void {
    for (const file of this.#cloned.splice(0)) this.#store.release(file);
  }

  /** The room that the task has reserved comes before any model. */
  get #reservedBytes(): number {
    return (this.#options.spec.diskGiB ?? 0) * 1_024 * MIB;
  }

  /** Returns true if it has made a file for the task at the path. */
  async #provide(wanted: ModelFile, path: string, user: number): Promise<boolean> {
    if (this.#isFinished || this.#provided.has(wanted.sha256)) return false;
    const file = await this.#store.acquire(this.#project, wanted);
    if (file === null) return false;
    let how: Awaited<ReturnType<typeof copyForTask>> = null;
    try {
      const hasRoom = await this.#store.hasRoomFor(this.#reservedBytes + file.bytes);
      how = await copyForTask(file.path, path, user, hasRoom && this.#copiedBytes + file.bytes <= MAX_COPIED_BYTES);
    } finally {
      if (how === 'cloned') this.#cloned.push(file);
      else this.#store.release(file);
    }
    if (how === null) return false;
    if (how === 'copied') this.#copiedBytes += file.bytes;
    this.#provided.add(file.sha256);
    this.#known.add(modelFileId(file));
    return true;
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
