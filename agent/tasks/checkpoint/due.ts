/**
 * Tells `synkti.checkpoint.due` when the node wants a save (python/synkti/_due.py). Each wish is a round with a number. As
 * in save-requests.ts, both sides use files in the folder of the marker:
 *
 *     due        The number of the open round, or 0.
 *     asks-PID   This process calls `due`. The file has the last round that it has answered, or `saving`.
 *
 * A round ends after a snapshot, once each of those processes has answered it. Until then, the worker does not hear of the
 * snapshot. It would otherwise upload it, or stop the program, while another rank or another key is still being saved.
 */
import { closeSync, openSync, readdirSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { SECOND_MS } from '@synkti/core/units';
import { readTaskFile } from './marker.ts';

const NUMBER_BYTES = 16;
const POLL_MS = 20;
/** Two calls of `save` in a row leave a gap, so the answers must hold for this many looks. */
const STEADY_LOOKS = 3;
/** A process that was killed leaves its file behind. After this time, a round ends without it. */
const MAX_SILENCE_MS = 30 * SECOND_MS;

const pause = (): Promise<void> => new Promise((resolve) => setTimeout(resolve, POLL_MS));

export class DueRounds {
  readonly #folder: string;
  readonly #file: number;
  readonly #intervalMs: number | null;
  readonly #onChange: () => void;
  #count = 0;
  #isOpen = false;
  #isClosed = false;
  #timer: NodeJS.Timeout | undefined;
  /** Resolves when the open round has ended. It is null until that round has a snapshot. */
  #ending: Promise<boolean> | null = null;
  /** The text in the files of the processes that a round has given up on. */
  readonly #silent = new Map<string, string>();

  /** None of the task's processes may be running yet. @param onChange is called before a program can see the change */
  constructor(markerFolder: string, intervalMs: number | null, onChange: () => void) {
    this.#folder = markerFolder;
    this.#intervalMs = intervalMs;
    this.#onChange = onChange;
    this.#file = openSync(join(markerFolder, 'due'), 'wx', 0o644);
    this.#publish(0);
  }

  /** True while a process of the task calls `due`. */
  get hasListener(): boolean {
    return this.#readAnswers().length > 0;
  }

  /** True while the node waits for a program's save. */
  get isAwaited(): boolean {
    return this.#isOpen && this.hasListener;
  }

  /** Begins the interval after which the next save is due. */
  restartInterval(): void {
    clearTimeout(this.#timer);
    if (this.#intervalMs !== null && !this.#isClosed) this.#timer = setTimeout(this.open, this.#intervalMs).unref();
  }

  /** Asks for a save, unless the node is waiting for one already. */
  readonly open = (): void => {
    clearTimeout(this.#timer);
    if (!this.#isOpen) this.#count++;
    this.#isOpen = true;
    this.#onChange();
    this.#publish(this.#count);
  };

  /** Call this after each snapshot. It resolves once the worker may hear of it: to true if that save was due. */
  afterSnapshot(): Promise<boolean> {
    this.#ending ??= this.#endRound().finally(() => {
      this.#ending = null;
    });
    return this.#ending;
  }

  /** Resolves when the open round has ended. It waits for half of the time, and for nearly all once a save has begun. */
  async awaitSave(timeoutMs: number): Promise<void> {
    const startMs = performance.now();
    const share = (): number => (this.#readAnswers().some(([, text]) => text.startsWith('saving')) ? 0.9 : 0.5);
    while (this.isAwaited && !this.#isClosed && performance.now() - startMs < share() * timeoutMs) await pause();
  }

  /** Repeated calls do nothing more. */
  async close(): Promise<void> {
    if (!this.#isClosed) closeSync(this.#file);
    this.#isClosed = true;
    clearTimeout(this.#timer);
    await this.#ending;
  }

  async #endRound(): Promise<boolean> {
    const [startMs, wasDue] = [performance.now(), this.isAwaited];
    for (let looks = 0; looks < STEADY_LOOKS && this.isAwaited && !this.#isClosed; await pause()) {
      const lacking = this.#readAnswers().filter(([, text]) => Number(text) !== this.#count);
      looks = lacking.length === 0 ? looks + 1 : 0;
      if (performance.now() - startMs > MAX_SILENCE_MS)
        for (const [name, text] of lacking) this.#silent.set(name, text);
    }
    this.#isOpen = false;
    this.#publish(0);
    this.#onChange();
    this.restartInterval();
    return wasDue;
  }

  #readAnswers(): (readonly [name: string, text: string])[] {
    try {
      return readdirSync(this.#folder)
        .filter((name) => name.startsWith('asks-'))
        .map((name) => [name, readTaskFile(join(this.#folder, name))?.text ?? ''] as const)
        .filter(([name, text]) => this.#silent.get(name) !== text);
    } catch {
      // The task has damaged its folder, so the node treats it as one that does not ask.
      return [];
    }
  }

  #publish(round: number): void {
    try {
      if (!this.#isClosed) writeSync(this.#file, String(round).padEnd(NUMBER_BYTES), 0);
    } catch {
      // On a full disk, the program could not save either.
    }
  }
}
