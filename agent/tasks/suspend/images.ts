/** Saves the images of a running task: it dumps the program, and uploads the result as an ordinary checkpoint. */
import { rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import {
  type ImageFacts,
  MAX_FACTS_BYTES,
  type ProcessFacts,
  parseImageFacts,
  writeImageFacts,
} from '@synkti/core/tasks/suspend/facts';
import { messageOf } from '@synkti/core/text/error-message';
import { showBytes } from '@synkti/core/text/format';
import { serialQueue } from '../../base/serial-queue.ts';
import type { Checkpoints } from '../checkpoint/checkpoint.ts';
import { blocked, type SaveResult } from '../checkpoint/save-result.ts';
import type { Saver } from '../checkpoint/saver.ts';
import { readDiskSpace } from '../files/disk-space.ts';
import { describeFileError, readRegularFile } from '../files/open-folder.ts';
import { IMAGE_FOLDER, type TaskFiles } from './files.ts';
import type { SuspendableProcess } from './process.ts';

const FACTS_FILE = `${IMAGE_FOLDER}/facts.json`;

/**
 * Reads an image's facts.json, which must be a regular file. A task's author can forge a checkpoint, and so decides
 * what a download puts at this path.
 */
export async function readFacts(home: string): Promise<ImageFacts> {
  const bytes = await readRegularFile(join(home, FACTS_FILE), MAX_FACTS_BYTES).catch((error) => {
    throw new Error(`its facts.json is missing, or is not a regular file (${describeFileError(error)})`);
  });
  const facts = parseImageFacts(bytes.toString('utf8'));
  if (!facts.ok) throw new Error(facts.error);
  return facts.value;
}

/** Writes facts.json, always as a new file, because a downloaded one can have a second name in the task's folders. */
export async function writeFacts(home: string, facts: ImageFacts): Promise<void> {
  const path = join(home, FACTS_FILE);
  await rm(path, { recursive: true, force: true });
  await writeFile(path, writeImageFacts(facts), { flag: 'wx', mode: 0o600 });
}

interface ImagesOptions {
  readonly home: string;
  readonly process: SuspendableProcess;
  readonly files: TaskFiles;
  /** Uploads the image folder. */
  readonly checkpoints: Checkpoints;
  /** The facts that are the same for all images of this execution. */
  readonly facts: Omit<ImageFacts, keyof ProcessFacts>;
  /** The time between two regular images, or null if there are none. */
  readonly intervalMs: number | null;
  readonly freeUpSpace: (bytes: number) => Promise<void>;
  readonly onDumped: (dump: { readonly last: boolean; readonly dumpMs: number }) => void;
  readonly onFailed: (error: unknown) => void;
  /** Cancels a dump. */
  readonly signal: AbortSignal;
}

export class Images implements Saver {
  /** No state of the folders needs to be caught in time, so the monitor can measure rarely. */
  readonly usesMarkers = true;
  frozenUntilMs = 0;
  readonly #options: ImagesOptions;
  /** Dumps and uploads must not overlap, because they all use one folder. */
  readonly #enqueue = serialQueue();
  /** Cancels the upload of a regular image, whose folder and bandwidth the last image needs. */
  readonly #regularUploads = new AbortController();
  /** Resolves to null if the last image is complete, and otherwise to the reason. It is null until the stop. */
  #lastDump: Promise<string | null> | null = null;

  constructor(options: ImagesOptions) {
    this.#options = options;
    // Nothing writes into the image folder during an upload.
    options.checkpoints.onProgramEnded();
    // The folder may still have the image that the program continues.
    void this.#enqueue(() => options.files.removeImage()).catch(() => {});
    options.process.onStop = async () => {
      this.#regularUploads.abort();
      this.#lastDump ??= this.#enqueue(() => this.#dump(true));
      return (await this.#lastDump) === null;
    };
  }

  save(seq: number, deadlineMs: number): Promise<SaveResult> {
    const { checkpoints, files } = this.#options;
    const lastDump = this.#lastDump;
    return this.#enqueue(async () => {
      const problem = await (lastDump ?? this.#dump(false));
      if (problem !== null) return blocked(problem);
      if (lastDump !== null) return checkpoints.save(seq, deadlineMs);
      const result = await checkpoints.save(seq, deadlineMs, this.#regularUploads.signal);
      await files.removeImage().catch(() => {});
      return result;
    });
  }

  prune(keep: readonly CheckpointRef[]): Promise<void> {
    return this.#options.checkpoints.prune(keep);
  }

  async measure(): ReturnType<Saver['measure']> {
    const { files, process } = this.#options;
    const { memoryBytes } = process;
    process.prepareDump();
    // The listing fails if the program deletes a folder at the same time.
    const sizes = await files.measure().catch(() => null);
    return sizes && { bytes: sizes.bytes + memoryBytes, changedBytes: sizes.changedBytes + memoryBytes };
  }

  async close(): Promise<void> {
    this.#regularUploads.abort();
    await this.#options.checkpoints.close();
    await this.#enqueue(() => {});
  }

  /**
   * Dumps the program into the image folder. Resolves to null if the image is complete, and otherwise to the reason.
   */
  async #dump(isFinal: boolean): Promise<string | null> {
    const { home, process, files, facts, intervalMs, freeUpSpace, onDumped, signal } = this.#options;
    const startMs = performance.now();
    try {
      // A dump that fills the disk would also fail the other tasks of the node.
      const { memoryBytes } = process;
      await freeUpSpace(memoryBytes);
      if ((await readDiskSpace(home)).freeBytes < memoryBytes) {
        return `the disk of the node has no room for ${showBytes(memoryBytes)} of memory. Raise machine.rootVolumeSize`;
      }
      // A longer wait would be reported as a slow save, and not with its cause.
      this.frozenUntilMs = Number.POSITIVE_INFINITY;
      const found = await process.dump(isFinal, signal, isFinal || intervalMs === null ? undefined : intervalMs / 2);
      await writeFacts(home, { ...facts, ...found });
      onDumped({ last: isFinal, dumpMs: Math.round(performance.now() - startMs) });
      return null;
    } catch (error) {
      this.#options.onFailed(error);
      await files.removeImage().catch(() => {});
      return messageOf(error);
    } finally {
      this.frozenUntilMs = performance.now();
    }
  }
}
