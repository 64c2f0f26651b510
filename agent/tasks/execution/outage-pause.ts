/** Pauses the program of one execution during an outage of S3, and tells the user: see core/tasks/worker/running/pause.ts. */
import { setTimeout as sleep } from 'node:timers/promises';
import { PAUSE_EFFECT } from '../../../core/tasks/queue/reports/pauses.js';
import { taskKey } from '../../../core/tasks/queue/task.js';
import { messageOf } from '../../../core/text/error-message.js';
import { showSpan, timeText } from '../../../core/text/format.js';
import { SECOND_MS } from '../../../core/units.js';
import { serialQueue } from '../../base/serial-queue.js';
import type { Pause } from '../program/pause.js';
import type { Program } from '../program/program.js';
import { Obstacle } from '../suspend/open-files.js';
import { LostOutput, pausePipeWriters } from '../suspend/pipe-writes.js';
import type { ExecutionContext } from './execution-options.js';

const RETRY_MS = 250;
/** How long a program gets to reach a point at which a pause does it no harm. */
const OBSTACLE_WAIT_MS = 10 * SECOND_MS;

type PausableProgram = Pick<Program, 'hold' | 'stop' | 'ended'>;

type OutagePauseOptions = Pick<ExecutionContext, 'spec' | 'fencingToken' | 'note' | 'onEvent'>;

/** Returns the reason for a failed pause. It replaces the messages of pipe-writes.ts, which are about images. */
const whyNotPaused = (error: unknown): string =>
  error instanceof Obstacle || error instanceof LostOutput
    ? 'unbuffered Python is writing into a pipe, and would lose a part of that output in a pause'
    : messageOf(error);

export class OutagePause {
  readonly #options: OutagePauseOptions;
  readonly #enqueue = serialQueue();
  #program: PausableProgram | null = null;
  /** When the worker asked for the pause, or null if it wants none. */
  #wantedSince: Date | null = null;
  #pause: Pause | null = null;
  /** How many steps are in the queue. */
  #openSteps = 0;

  constructor(options: OutagePauseOptions) {
    this.#options = options;
  }

  onProgramStarted(program: PausableProgram): void {
    this.#program = program;
    if (this.#wantedSince !== null) this.begin();
    // A paused program can be killed, for example for its memory. The pause's guard process must not stay behind.
    void program.ended.then(() => {
      this.#wantedSince = null;
      this.#inTurn(() => this.#wake());
    });
  }

  /** Pauses the program, now or as soon as it has started. If that fails, the worker gets `task-not-paused`. */
  begin(): void {
    this.#wantedSince ??= new Date();
    const program = this.#program;
    if (program !== null) this.#inTurn(() => this.#hold(program));
  }

  /** Ends the pause, and adds a note on its duration, which can only now reach the bucket. */
  resume(): void {
    const since = this.#wantedSince;
    if (since === null) return;
    this.#wantedSince = null;
    // The worker may ask for an image in the same step.
    void this.#pause?.resume();
    this.#inTurn(async () => {
      if (this.#pause === null) return;
      await this.#wake();
      const seconds = Math.max(1, Math.round((Date.now() - since.getTime()) / SECOND_MS));
      this.#options.note(
        `The task was paused for ${showSpan(seconds * SECOND_MS)} from ${timeText(since.getTime())} UTC, because no node could reach S3. It has continued where it was. ${PAUSE_EFFECT}`,
      );
    });
  }

  /**
   * Stops the program, which must have started. A paused one is resumed first, unless it gets no time to react anyway.
   */
  stopProgram(timeoutMs: number, suspends: boolean): void {
    this.#wantedSince = null;
    const stop = (): void => this.#program?.stop(timeoutMs, suspends);
    if (timeoutMs === 0 || (this.#pause === null && this.#openSteps === 0)) stop();
    else this.#inTurn(() => this.#wake().finally(stop));
  }

  async #hold(program: PausableProgram): Promise<void> {
    const untilMs = performance.now() + OBSTACLE_WAIT_MS;
    while (this.#wantedSince !== null && this.#pause === null) {
      try {
        if (program.hold === undefined) throw new Error("the agent cannot see the program's processes");
        // Most tasks run Python unbuffered, which loses piped output if it is stopped in the middle of a write.
        this.#pause = await program.hold(pausePipeWriters);
      } catch (error) {
        if (!(error instanceof Obstacle) || performance.now() >= untilMs) {
          const { spec, fencingToken, onEvent } = this.#options;
          onEvent({ type: 'task-not-paused', task: taskKey(spec), fencingToken, why: whyNotPaused(error) });
          // Its result could be wrong, so it must not save anything.
          if (error instanceof LostOutput) program.stop(0);
          return;
        }
      }
      if (this.#pause === null) await sleep(RETRY_MS);
    }
  }

  async #wake(): Promise<void> {
    await this.#pause?.resume();
    this.#pause = null;
  }

  #inTurn(step: () => Promise<void>): void {
    this.#openSteps++;
    void this.#enqueue(step).finally(() => this.#openSteps--);
  }
}
