/**
 * Answers `synkti.checkpoint.save`, which waits for its snapshot (python/synkti/_snapshots.py). Both sides use files in the
 * folder of the marker, because a container has that folder too:
 *
 *     offer          The number of the next snapshot, and how many ms a program may wait for it. With 0, it does not ask.
 *     request        The program replaces it with that number and the ms that it has spent, and waits for the next number.
 *     withdrawn-N    The program has stopped waiting for snapshot N, which may therefore have its later writes.
 *     skipped-N      The program has saved without asking, before snapshot N.
 *     open-*         What a waiting process knows about its open files: see save-review.ts.
 *     exact          The program has called `load` or `save`, so only the files at a save may become a checkpoint.
 *     problem        Why the task must fail, whatever its exit code is.
 *
 * The folder belongs to the task. So the agent opens the offer before it hands the folder over, and keeps it open.
 */
import { closeSync, type FSWatcher, lstatSync, openSync, watch, writeSync } from 'node:fs';
import { join } from 'node:path';
import { intervalOf } from '@synkti/core/tasks/queue/checkpoints/checkpoint-spec';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { NO_SAVES, patienceMs, withSnapshot } from '@synkti/core/tasks/save-budget';
import { SECOND_MS } from '@synkti/core/units';
import { DueRounds } from './due.ts';
import { type Marker, readTaskFile } from './marker.ts';

/** Takes a snapshot, and keeps it if `isAwaited` is still true afterwards. Returns true if it has kept one. */
export type TakeSnapshot = (request: Marker, isAwaited: () => boolean) => Promise<boolean>;

/** The offer is overwritten in place, so it always has the same length. */
const OFFER_BYTES = 32;
/** The patience grows with time, and a watch can miss the writes of a container. */
const POLL_MS = SECOND_MS / 4;
/** Other processes can save during a snapshot, as the ranks of a training do. It is then repeated for them. */
const MAX_REPEATS = 2;
/** The program sleeps between its looks at the offer, and needs time to write its request. */
const LATENCY_MS = 1;
const LATENCY_SHARE = 0.05;

export class SaveRequests {
  readonly due: DueRounds;
  readonly #folder: string;
  readonly #offer: number;
  readonly #intervalMs: number;
  readonly #startedMs = performance.now();
  #turn = 1;
  #costs = NO_SAVES;
  #patienceMs = 0;
  #isUrgent = false;
  #isClosed = false;
  #serving: Promise<void> | null = null;
  #watcher: FSWatcher | null = null;
  #timer: NodeJS.Timeout | undefined;

  /** None of the task's processes may be running yet. */
  constructor(markerFolder: string, spec: TaskSpec) {
    this.#intervalMs = intervalOf(spec);
    this.#folder = markerFolder;
    this.#offer = openSync(join(markerFolder, 'offer'), 'wx', 0o644);
    this.due = new DueRounds(markerFolder, spec.checkpoint?.intervalMs ?? null, () => this.#writeOffer());
    this.#writeOffer();
  }

  /** True once the program has called `load` or `save`. */
  get isExact(): boolean {
    return this.#has('exact');
  }

  /** True if the program's last save has got no snapshot. */
  get hasSkippedLast(): boolean {
    return [`skipped-${this.#turn}`, `withdrawn-${this.#turn - 1}`].some((name) => this.#has(name));
  }

  /** Returns why the library has refused to load a state, or null if it has not. */
  readProblem(): string | null {
    return this.#read('problem')?.text ?? null;
  }

  /** Answers requests until `close`. */
  serve(take: TakeSnapshot): void {
    const check = (): void => {
      this.#serving ??= this.#answerAll(take).finally(() => {
        this.#serving = null;
      });
    };
    try {
      this.#watcher = watch(this.#folder, (_, name) => name === 'request' && check()).on('error', () => {});
    } catch {
      // The machine has run out of file watches, so only the timer finds a request.
    }
    this.#timer = setInterval(check, POLL_MS).unref();
    this.due.restartInterval();
    check();
  }

  /** Makes a save due, and gives each further one a snapshot. Call this before the program is told to save or to stop. */
  urge(): void {
    if (this.#isUrgent) return;
    this.#isUrgent = true;
    this.due.open();
  }

  /** Waits for the snapshot that is being taken. Repeated calls do nothing more. */
  async close(): Promise<void> {
    if (!this.#isClosed) closeSync(this.#offer);
    this.#isClosed = true;
    this.#watcher?.close();
    clearInterval(this.#timer);
    await this.#serving;
    await this.due.close();
  }

  async #answerAll(take: TakeSnapshot): Promise<void> {
    for (let request = this.#readRequest(); request !== null && !this.#isClosed; request = this.#readRequest()) {
      const sinceMs = performance.now() - request.spentMs;
      const isAwaited = (): boolean => !this.#has(`withdrawn-${this.#turn}`);
      let isKept = false;
      for (let count = 0; count <= MAX_REPEATS && isAwaited(); count++) {
        isKept = await take(request, isAwaited);
        const latest = this.#readRequest();
        if (latest === null || latest.id === request.id) break;
        request = latest;
      }
      const tookMs = (performance.now() - sinceMs) * (1 + LATENCY_SHARE) + LATENCY_MS;
      // A refused save leaves the interval without its snapshot, so the following ones are not skipped.
      const endedMs = isKept ? performance.now() - this.#startedMs : this.#costs.endedMs;
      this.#costs = withSnapshot(this.#costs, tookMs, this.#patienceMs, endedMs);
      this.#turn++;
      this.#writeOffer();
    }
    this.#writeOffer();
  }

  /** Returns the request for the next snapshot, or null if there is none. */
  #readRequest(): (Marker & { readonly spentMs: number }) | null {
    const file = this.#read('request');
    const [, turn, flushMs] = /^(\d{1,15}) (\d{1,9})$/.exec(file?.text ?? '') ?? [];
    if (file === null || Number(turn) !== this.#turn) return null;
    const ageMs = Math.min(this.#patienceMs, Math.max(0, Date.now() - Number(file.changedNs / 1_000_000n)));
    return { id: file.id, changedNs: file.changedNs, progress: null, spentMs: Number(flushMs) + ageMs };
  }

  #writeOffer(): void {
    if (this.#isClosed) return;
    const isUrgent = this.#isUrgent || this.due.isAwaited;
    this.#patienceMs = patienceMs(this.#costs, performance.now() - this.#startedMs, this.#intervalMs, isUrgent);
    try {
      writeSync(this.#offer, `${this.#turn} ${this.#patienceMs}`.padEnd(OFFER_BYTES), 0);
    } catch {
      // On a full disk, the program stops waiting by itself.
    }
  }

  #read(name: string): ReturnType<typeof readTaskFile> {
    try {
      return readTaskFile(join(this.#folder, name));
    } catch {
      return null;
    }
  }

  #has(name: string): boolean {
    try {
      return lstatSync(join(this.#folder, name), { throwIfNoEntry: false }) !== undefined;
    } catch {
      return false;
    }
  }
}
