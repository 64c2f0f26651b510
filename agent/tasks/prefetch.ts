/**
 * Fetches the data, working folder, packages, and image of a task that still runs on another node, so that its execution
 * finds them in the caches: see core/tasks/worker/drain/prepare-receiver.ts. It uses the same code as an execution, but has no
 * lease, and therefore writes nothing to the bucket.
 */
import { mkdir } from 'node:fs/promises';
import { join } from 'node:path';
import { violatedRule } from '@synkti/core/tasks/rules';
import { preparableInputs } from '@synkti/core/tasks/worker/drain/early-inputs';
import type { WorkerEffect } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { ExecutionInputs } from './execution/execution-inputs.ts';
import type { ExecutionContext, ExecutionOptions } from './execution/execution-options.ts';
import { isNearlyFull, readDiskSpace } from './files/disk-space.ts';
import { type Fill, type FolderCache, removeFolder } from './inputs/folder-cache.ts';
import { isDownloadFailure } from './inputs/workdir.ts';

/** What the executions and preparations of a node have in common. */
export type SharedExecutionOptions = Omit<ExecutionOptions, 'spec' | 'fencingToken' | 'restore'>;

type PreparationEffect = Extract<WorkerEffect, { readonly type: 'prepare-inputs' | 'release-inputs' }>;

/** A fill that a preparation had started has failed. */
class EarlyFillFailed extends Error {}

const NO_ROOM = 'the disk has no room for the inputs';

export class Preparations {
  readonly #options: SharedExecutionOptions;
  /** The preparations by their IDs. `ended` resolves when one has been released and has cleaned up. */
  readonly #running = new Map<number, { readonly abortController: AbortController; readonly ended: Promise<void> }>();
  /** Resolves when the latest preparation no longer uses the scratch folder. */
  #lastFetch: Promise<void> = Promise.resolve();

  constructor(options: SharedExecutionOptions) {
    this.#options = options;
  }

  /**
   * Starts to fetch a task's inputs after those of earlier preparations, or cancels a preparation and releases its
   * inputs.
   */
  carryOut(effect: PreparationEffect): void {
    const { id } = effect;
    if (effect.type === 'release-inputs') {
      this.#running.get(id)?.abortController.abort();
      return;
    }
    const abortController = new AbortController();
    const { signal } = abortController;
    const context = preparationContext(this.#options, effect.spec);
    const inputs = new ExecutionInputs(context, signal);
    const released = new Promise((resolve) => signal.addEventListener('abort', resolve));
    this.#lastFetch = this.#lastFetch
      .then(() => fetchInputs(context, inputs, signal))
      .then(
        () => ({ problem: null }),
        (error) => ({ problem: messageOf(error), isIndexDown: isDownloadFailure(error) }),
      )
      .then((outcome) => this.#options.onEvent({ type: 'inputs-prepared', id, ...outcome }));
    const ended = Promise.all([this.#lastFetch, released]).then(() => {
      inputs.release();
      this.#running.delete(id);
    });
    this.#running.set(id, { abortController, ended });
  }

  /** Cancels all preparations, and waits until they have released their inputs. */
  async close(): Promise<void> {
    const all = [...this.#running.values()];
    for (const { abortController } of all) abortController.abort();
    await Promise.all(all.map(({ ended }) => ended));
  }
}

/**
 * Returns the cache as executions see it. An execution can join a fill that a preparation has started. If that fails, the
 * execution fills the folder itself, so that only its own failure counts against the task.
 */
export function withRetryAfterEarlyFill(cache: FolderCache): FolderCache {
  const acquire: FolderCache['acquire'] = (...request) =>
    cache.acquire(...request).catch((error) => {
      if (error instanceof EarlyFillFailed) return acquire(...request);
      throw error;
    });
  return { ...cache, acquire };
}

/** Returns the cache as preparations see it. Their fills leave room for the tasks that already run on this node. */
function withEarlyFills(cache: FolderCache): FolderCache {
  const early =
    (fill: Fill): Fill =>
    async (target) => {
      const freeUpSpace = async (bytes: number): Promise<void> => {
        await target.freeUpSpace(bytes);
        const space = await readDiskSpace(target.folder);
        if (isNearlyFull({ ...space, freeBytes: space.freeBytes - bytes })) throw new Error(NO_ROOM);
      };
      try {
        await fill({ ...target, freeUpSpace });
      } catch (error) {
        throw new EarlyFillFailed(messageOf(error), { cause: error });
      }
    };
  return { ...cache, acquire: (name, fill, signal) => cache.acquire(name, early(fill), signal) };
}

/** Returns the context of an execution whose notes, events, logs, and lists of versions go nowhere. */
function preparationContext(options: SharedExecutionOptions, spec: ExecutionContext['spec']): ExecutionContext {
  const { workdir: _, ...withoutWorkdir } = spec;
  return {
    ...options,
    // Without a checkpoint, the versions of the data are not recorded.
    spec: { ...withoutWorkdir, ...preparableInputs(spec), checkpoint: null },
    fencingToken: 0,
    restore: null,
    cache: withEarlyFills(options.cache),
    transfer: { ...options.transfer, put: async () => {} },
    note() {},
    onEvent() {},
  };
}

async function fetchInputs(context: ExecutionContext, inputs: ExecutionInputs, signal: AbortSignal): Promise<void> {
  const { spec, workload, bucket, cache, stateDir } = context;
  signal.throwIfAborted();
  // The old node can have other rules, if a deployment has changed them.
  const violation = violatedRule(spec, workload, bucket);
  if (violation !== null) throw new Error(`the task ${violation}`);
  if (!(await cache.hasSpace())) throw new Error(NO_ROOM);
  // This folder receives what an execution would get for itself. Only the cached folders are kept.
  const scratch = join(stateDir, 'preparation');
  await removeFolder(scratch);
  await mkdir(join(scratch, 'work'), { recursive: true, mode: 0o700 });
  try {
    const folders = { inputsPath: join(scratch, 'inputs.json'), workFolder: join(scratch, 'work') };
    await inputs.fetchAll(await inputs.sharedVariables(), folders);
  } finally {
    await inputs.versions.finish(null);
    await removeFolder(scratch);
  }
}
