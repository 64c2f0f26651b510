/**
 * The commands of `tasks exec` beside one program. They always give way: before the program gets a signal or an image,
 * and at its end, they are killed with all that they have started. A debugger could otherwise hold the program up.
 */
import { once } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import type { End } from '@synkti/core/tasks/inspection/frames';
import { messageOf } from '@synkti/core/text/error-message';
import { SECOND_MS } from '@synkti/core/units';
import { CommandMark } from './command-marks.ts';
import type { LaunchedCommand, Launcher } from './launchers.ts';
import { SIGKILL_EXIT_CODE, withRoomForCommand } from './out-of-memory.ts';
import type { OnOutput } from './streams.ts';

const MAX_COMMANDS = 8;
const KILL_PAUSE_MS = 20;
/** A wrapper gets this many rounds to reap its command. Otherwise, a zombie could keep a sandbox open. */
const ROUNDS_BEFORE_GROUP = 5;
/** A process in a system call can outlast SIGKILL, so the task waits no longer than this for it. */
const MAX_WAIT_MS = SECOND_MS;

const waitBriefly = (work: unknown): Promise<unknown> => Promise.race([work, sleep(MAX_WAIT_MS, null, { ref: false })]);

export class Commands {
  hasRunAny = false;
  readonly #launch: Launcher;
  readonly #running = new Map<AbortController, Promise<End>>();
  /** The reasons why no command may start. Each is a clause that can follow "because". */
  readonly #obstacles = new Set<string>();

  constructor(launch: Launcher) {
    this.#launch = launch;
  }

  /** Why no command can start now, or null if one can. */
  get obstacle(): string | null {
    const limit = this.#running.size < MAX_COMMANDS ? null : `${MAX_COMMANDS} commands already run in the task`;
    return [...this.#obstacles].at(-1) ?? limit;
  }

  /**
   * Runs a command, and resolves with how it has ended.
   * @param stopper ends the command. The reason of its abort must be an `End`, which is then the result.
   */
  async run(words: readonly string[], onOutput: OnOutput, stopper: AbortController): Promise<End> {
    const { obstacle } = this;
    if (obstacle !== null) return { reason: 'refused', why: obstacle };
    this.hasRunAny = true;
    const { signal } = stopper;
    const mark = new CommandMark();
    const ended = withRoomForCommand(() => this.#supervise(mark, words, onOutput, signal)).catch(
      (error): End => (signal.aborted ? signal.reason : { reason: 'stopped', why: messageOf(error) }),
    );
    this.#running.set(stopper, ended);
    return ended.finally(() => {
      this.#running.delete(stopper);
      mark.release();
    });
  }

  /** Ends all commands, and refuses new ones until `allow` is called with the same text. */
  async forbid(why: string): Promise<void> {
    this.#obstacles.add(why);
    for (const stopper of this.#running.keys()) stopper.abort({ reason: 'stopped', why } satisfies End);
    if (this.#running.size > 0) await waitBriefly(Promise.all(this.#running.values()));
  }

  allow(why: string): void {
    this.#obstacles.delete(why);
  }

  onTaskStopping(): Promise<void> {
    return this.forbid('the task is being stopped or moved');
  }

  close(): Promise<void> {
    return this.forbid("the task's program has ended");
  }

  async #supervise(mark: CommandMark, words: readonly string[], onOutput: OnOutput, signal: AbortSignal): Promise<End> {
    signal.throwIfAborted();
    const aborted = once(signal, 'abort').then(() => null);
    const launched = await this.#launch(mark.wrap(words), onOutput, signal);
    const exitCode = await Promise.race([launched.exitCode, aborted]).finally(() => killAll(mark, launched));
    await waitBriefly(launched.drained);
    // The end of a container kills its commands before the agent learns of it.
    if (exitCode === SIGKILL_EXIT_CODE) await waitBriefly(aborted);
    return signal.aborted || exitCode === null ? signal.reason : { reason: 'done', exitCode };
  }
}

/**
 * Kills all processes of a command. It repeats that until the command has exited, because one that is just starting has
 * no mark yet.
 */
async function killAll(mark: CommandMark, { exitCode, kill, killGroup }: LaunchedCommand): Promise<void> {
  const exited = Promise.allSettled([exitCode]).then(() => true);
  for (let round = 0, hasExited = false; ; round++) {
    const pids = mark.processes();
    await Promise.all(pids.map(kill));
    if (hasExited || round >= ROUNDS_BEFORE_GROUP) killGroup?.();
    if (hasExited && pids.length === 0) return;
    const paused: Promise<boolean> = sleep(Math.min(MAX_WAIT_MS, KILL_PAUSE_MS * (round + 1)), hasExited);
    hasExited = await (hasExited ? paused : Promise.race([exited, paused]));
  }
}
