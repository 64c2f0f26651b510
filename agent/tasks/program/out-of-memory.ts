/**
 * Makes the kernel end the right task when the node runs out of memory, and says so in that task's log. The decision is
 * in core/tasks/memory-scores.ts.
 *
 * The kernel's SIGKILL looks like any other, so the agent checks whether the kernel's count of such kills has just risen.
 */
import { readFileSync, writeFileSync } from 'node:fs';
import { totalmem } from 'node:os';
import { furthestAbove, type MemoryUse, outOfMemoryScore } from '@synkti/core/tasks/memory-scores';
import type { Findings } from '@synkti/core/tasks/queue/reports/tail-facts';
import { showBytes } from '@synkti/core/text/format';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { hasExited, processStat } from '../../drivers/process-group.ts';
import { asUser, runCommand } from './task-users.ts';
import type { MemorySample } from './usage.ts';

interface ExitStatus extends Findings {
  readonly exitCode: number | null;
  readonly signal: string | null;
  readonly problem: string | null;
}

/** A shell exits with this code if its command was ended by SIGKILL. */
export const SIGKILL_EXIT_CODE = 137;
/** A score is written again only if it is off by this much, which stands for 0.5% of the node's memory. */
const SCORE_TOLERANCE = 5;
/**
 * A kill explains an exit for this long, because a large process needs time to free its memory, and a script to clean up.
 * The count is that of the whole machine, so without a limit, one kill would explain each later SIGKILL of any task.
 */
const KILL_TO_EXIT_MS = 60 * SECOND_MS;
const WRITE_TIMEOUT_MS = 5 * SECOND_MS;
const WRITE_SCRIPT = 'for pid; do echo "$0" > "/proc/$pid/oom_score_adj"; done';

/** The tasks that share the memory of one machine. */
export interface MachineMemory {
  readonly totalMiB: number;
  readonly uses: Map<MemoryWatch, MemoryUse>;
  /** The number of commands of `tasks exec` that run. */
  commands?: number;
  /** Returns how many processes the kernel has ended for a lack of memory since the boot. */
  countKills(): number;
}

/** Returns the text of a file of the kernel, or '' if there is no such file. */
function readText(path: string): string {
  try {
    return readFileSync(path, 'latin1');
  } catch {
    return '';
  }
}

const THIS_MACHINE: MachineMemory = {
  totalMiB: totalmem() / MIB,
  uses: new Map(),
  countKills: () => Number(/^oom_kill (\d+)$/m.exec(readText('/proc/vmstat'))?.[1] ?? 0),
};

/**
 * Calls `run` for a command of `tasks exec`, after lowering the OOM scores of all tasks. Their next samples after its
 * end raise them again.
 */
export async function withRoomForCommand<T>(run: () => Promise<T>, machine = THIS_MACHINE): Promise<T> {
  machine.commands = (machine.commands ?? 0) + 1;
  try {
    await Promise.all([...machine.uses].map(([watch, use]) => watch.score(use)));
    return await run();
  } finally {
    machine.commands--;
  }
}

interface MemoryWatchOptions {
  /** What the task has requested. Without it, as for a setup, the processes keep their scores. */
  readonly requestMiB: number | undefined;
  readonly user: number | null;
  /** Receives notes for the user. */
  readonly note: (text: string) => void;
}

/** Follows the memory of one program. Create it before the program starts. */
export class MemoryWatch {
  readonly #options: MemoryWatchOptions;
  readonly #machine: MachineMemory;
  #kills: number;
  #killSeenMs = Number.NEGATIVE_INFINITY;
  /** The last sample before that kill. A later one can see the process while the kernel frees its memory. */
  #useBeforeKill: MemoryUse | undefined;
  #pids: readonly number[] = [];
  /** The score that each process was last given. A process that refuses it does not get it again. */
  #written = new Map<number, number>();
  /** Resolves when all scores and notes so far are written. */
  #writing: Promise<unknown> = Promise.resolve();
  #isClosed = false;

  constructor(options: MemoryWatchOptions, machine = THIS_MACHINE) {
    this.#options = options;
    this.#machine = machine;
    this.#kills = machine.countKills();
  }

  /** Updates the scores of the processes, and resolves when they are written. It never rejects. */
  async onSample({ pids, usedMiB, largestMiB }: MemorySample): Promise<void> {
    const { requestMiB } = this.#options;
    if (this.#isClosed) return;
    this.#noteKill();
    if (requestMiB === undefined) return;
    const use = { requestMiB, usedMiB, largestMiB };
    this.#machine.uses.set(this, use);
    this.#pids = pids;
    await this.score(use);
  }

  /** Sets the OOM score of the task's processes from this use of memory, and resolves when it is written. */
  async score(use: MemoryUse): Promise<void> {
    const { uses, totalMiB, commands = 0 } = this.#machine;
    this.#track(this.#write(outOfMemoryScore(use, [...uses.values()], totalMiB, commands > 0)));
    await this.#writing;
  }

  /**
   * Stops watching after the program has ended. It returns the exit, with an explanation if the kernel probably ended
   * the program.
   */
  async close<Exit extends ExitStatus>(exit: Exit): Promise<Exit> {
    const wasKilled = exit.signal === 'SIGKILL' || exit.exitCode === SIGKILL_EXIT_CODE;
    if (exit.exitCode !== 0) this.#noteKill();
    this.#isClosed = true;
    this.#machine.uses.delete(this);
    await this.#writing;
    if (!wasKilled || performance.now() - this.#killSeenMs > KILL_TO_EXIT_MS) return exit;
    const use = this.#useBeforeKill;
    const advice = use === undefined || use.usedMiB <= use.requestMiB ? '' : `. ${describeExcess(use)}`;
    const problem = `the node ran out of memory, and the kernel ended the task with SIGKILL${advice}`;
    return { ...exit, problem, cause: 'out of memory' };
  }

  /**
   * Tells the user if the kernel has probably killed one of the task's processes. A program that has lost a worker can
   * fail with an unrelated error or hang, so its exit status would not show the cause.
   */
  #noteKill(): void {
    const { uses } = this.#machine;
    const [killsBefore, use] = [this.#kills, uses.get(this)];
    this.#kills = this.#machine.countKills();
    if (this.#kills === killsBefore) return;
    this.#killSeenMs = performance.now();
    this.#useBeforeKill = use;
    if (use === undefined || use !== furthestAbove([...uses.values()])) return;
    const isGone = (pid: number): boolean => {
      const stat = processStat(pid);
      return stat === null || hasExited(stat);
    };
    if (!this.#pids.some(isGone)) return;
    const text = `Memory ran out, and the kernel has ended a process, probably of this task. ${describeExcess(use)}.`;
    this.#options.note(text);
  }

  #track(write: Promise<void>): void {
    this.#writing = this.#writing.then(() => write);
  }

  async #write(score: number): Promise<void> {
    const { user } = this.#options;
    const isClose = (value: number | undefined): boolean => Math.abs((value ?? Number.NaN) - score) < SCORE_TOLERANCE;
    // A new process inherits the score of its parent.
    const outdated = this.#pids.filter(
      (pid) => !isClose(this.#written.get(pid)) && !isClose(Number.parseInt(readText(scorePath(pid)), 10)),
    );
    const kept = this.#pids.map(
      (pid) => [pid, outdated.includes(pid) ? score : (this.#written.get(pid) ?? Number.NaN)] as const,
    );
    this.#written = new Map(kept);
    if (outdated.length === 0) return;
    // The file belongs to the task's user, who needs no privilege for any score from 0 up.
    if (user === null) for (const pid of outdated) writeScore(pid, score);
    else
      await runCommand(
        asUser(user, ['sh', '-c', WRITE_SCRIPT, String(score), ...outdated.map(String)]),
        WRITE_TIMEOUT_MS,
      );
  }
}

const scorePath = (pid: number): string => `/proc/${pid}/oom_score_adj`;

function writeScore(pid: number, score: number): void {
  try {
    writeFileSync(scorePath(pid), String(score));
  } catch {
    // The process has ended.
  }
}

const describeExcess = ({ usedMiB, requestMiB }: MemoryUse): string =>
  `The task last used ${showBytes(usedMiB * MIB)}, but its memory is ${showBytes(requestMiB * MIB)}. Raise it with --memory`;
