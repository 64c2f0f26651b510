/**
 * The inspector's view of an execution. The execution only reports its start, and when its folders are to be deleted.
 */
import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { pause } from '@synkti/aws/pause';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { SECOND_MS } from '@synkti/core/units';
import type { Notes } from '../output/notes.ts';
import type { Program } from '../program/program.ts';

export interface StartedExecution {
  readonly spec: TaskSpec;
  readonly program: Program;
  readonly notes: Notes;
  readonly folders: Readonly<Record<'workFolder' | 'logPath', string>>;
  /** These are the folders as the program sees them. */
  readonly visible: Readonly<Record<'workFolder' | 'checkpointFolder' | 'outputFolder', string>>;
}

/** The folders stay at most this much longer, so that a copy gets what the program wrote last. The lease does not wait. */
const LAST_READ_MS = 2 * SECOND_MS;
const START_POLL_MS = 100;

export class InspectedExecution {
  #started: StartedExecution | null = null;
  #isClosed = false;
  readonly #end = new AbortController();
  readonly #readers = new Set<Promise<unknown>>();
  readonly #isInHurry: () => boolean;

  constructor(isInHurry: () => boolean) {
    this.#isInHurry = isInHurry;
    setMaxListeners(0, this.#end.signal);
  }

  /** A signal that aborts when the program has ended, or will never start. */
  get ended(): AbortSignal {
    return this.#end.signal;
  }

  /** True once the folders may be deleted. The paths may then lead to the files of another execution. */
  get isClosed(): boolean {
    return this.#isClosed;
  }

  onStarted(started: StartedExecution): void {
    this.#started = started;
    void started.program.ended.then(() => this.#end.abort());
  }

  /** Waits for the program to start. Returns null if it has not started in time. */
  async awaitStart(timeoutMs: number, signal: AbortSignal): Promise<StartedExecution | null> {
    const untilMs = performance.now() + timeoutMs;
    while (this.#started === null && !this.ended.aborted && performance.now() < untilMs) {
      await pause(START_POLL_MS, signal);
      signal.throwIfAborted();
    }
    return this.#started;
  }

  /** Registers a read of the execution's folders, so that `close` briefly waits for it. */
  whileReading<T>(reading: Promise<T>): Promise<T> {
    this.#readers.add(reading);
    return reading.finally(() => this.#readers.delete(reading));
  }

  /** Waits briefly for the readers, and resolves when the folders may be deleted. */
  async close(): Promise<void> {
    this.#end.abort();
    if (this.#readers.size > 0 && !this.#isInHurry()) {
      await Promise.race([Promise.allSettled(this.#readers), sleep(LAST_READ_MS, null, { ref: false })]);
    }
    this.#isClosed = true;
  }
}
