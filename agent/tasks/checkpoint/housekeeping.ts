/** Frees space in the bucket for one execution. No checkpoint depends on this work, so it has limits and may fail. */
import type { Transfer } from '@synkti/aws/transfer';
import type { ManifestFile } from '@synkti/core/tasks/queue/checkpoints/manifest';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { withDeadline } from '../bucket/requests.ts';
import type { ChunkWriter, SaveAttempt } from './chunk-writer.ts';

const REQUEST_TIMEOUT_MS = 10 * SECOND_MS;
/** S3 deletes at most this many objects in one request. */
const MAX_KEYS_PER_DELETE = 1_000;
/** Compaction may take this fraction of the time that its save has left, because the manifests still have to follow. */
const COMPACTION_FRACTION = 0.05;
/**
 * The most that a save compacts in a drain, when the other tasks of the node need the network. It is not zero, because
 * a task that saves only in drains must still compact a little.
 */
const MAX_DRAIN_COMPACTION_BYTES = 32 * MIB;
/**
 * How long a deletion may continue after the execution has ended. An execution ends right after its last commit. If
 * that always aborted the deletion, each move would leave garbage.
 */
const CLOSE_GRACE_MS = 2 * SECOND_MS;

interface HousekeepingOptions {
  readonly transfer: Pick<Transfer, 'remove'>;
  readonly nowMs: () => number;
}

export class Housekeeping {
  readonly #writer: ChunkWriter;
  readonly #options: HousekeepingOptions;
  readonly #closeController = new AbortController();
  #compaction: AbortController | null = null;
  #isDraining = false;

  constructor(writer: ChunkWriter, options: HousekeepingOptions) {
    this.#writer = writer;
    this.#options = options;
  }

  /**
   * Aborts a compaction that began before the drain. It has no limit on its bytes, so it would slow down the last
   * saves.
   */
  onNodeDraining(): void {
    if (!this.#isDraining) this.#compaction?.abort();
    this.#isDraining = true;
  }

  /** Lets the writer repack the contents of a save, within a small share of the save's remaining time. */
  async compact(entries: readonly ManifestFile[], attempt: SaveAttempt): Promise<void> {
    const compaction = new AbortController();
    const abort = (): void => compaction.abort();
    this.#compaction = compaction;
    attempt.signal.throwIfAborted();
    attempt.signal.addEventListener('abort', abort);
    const timeoutMs = (attempt.deadlineMs - this.#options.nowMs()) * COMPACTION_FRACTION;
    const maxBytes = this.#isDraining ? MAX_DRAIN_COMPACTION_BYTES : Number.POSITIVE_INFINITY;
    await withDeadline(timeoutMs, compaction.signal, async (signal) =>
      this.#writer.compact(entries, { ...attempt, signal }, maxBytes),
    );
    attempt.signal.removeEventListener('abort', abort);
  }

  /** Deletes the objects that neither the checkpoints in `keep` nor later ones need. */
  async prune(keep: readonly CheckpointRef[]): Promise<void> {
    const limited = <T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> =>
      withDeadline(REQUEST_TIMEOUT_MS, this.#closeController.signal, request);
    const keys = await limited((signal) => this.#writer.findGarbage(keep, signal));
    for (let start = 0; start < keys.length; start += MAX_KEYS_PER_DELETE) {
      const batch = keys.slice(start, start + MAX_KEYS_PER_DELETE);
      await limited((signal) => this.#options.transfer.remove(batch, signal));
      this.#writer.recordDeletions(batch);
    }
  }

  /** Waits for the work that is under way, and aborts its deletions if they take long. */
  async closeAfter(work: Promise<void>): Promise<void> {
    const timer = setTimeout(() => this.#closeController.abort(), CLOSE_GRACE_MS);
    await work;
    clearTimeout(timer);
    this.#closeController.abort();
  }
}
