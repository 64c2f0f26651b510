/**
 * Pauses the processes of a task, and finds the files that they have mapped. The agent pauses a task with
 * `checkpoint.pause` while it takes a snapshot, for at most `MAX_PAUSE_MS`.
 *
 * SIGCONT is repeated for as long as a process stays stopped. A pause also ends if the agent dies, because a shell waits
 * for the end of a pipe from the agent, and then sends SIGCONT.
 */
import { spawn } from 'node:child_process';
import { readdirSync, readFileSync } from 'node:fs';
import { setTimeout as sleep } from 'node:timers/promises';
import type { TaskProcess } from '@synkti/core/tasks/open-files';
import { SECOND_MS } from '@synkti/core/units';
import { parseStat, processStat } from '../../drivers/process-group.ts';
import type { SignalTarget } from '../../drivers/program-signals.ts';
import { watchOpenFiles } from './open-files.ts';

/** What a snapshot needs from a running program. */
export interface Writers {
  /** Resolves when the processes have stopped. Only one pause may be in progress. */
  pause(): Promise<Pause>;
  /** Returns the inodes of the files that have a shared, writable mapping, or null if the agent cannot see them. */
  mappedInodes(): ReadonlySet<bigint> | null;
  /** Returns the processes with their open files: see open-files.ts. It also works after the end. */
  processes?(sinceMs?: number): readonly TaskProcess[];
}

export interface Pause {
  /** True once the processes may run again. */
  readonly isOver: boolean;
  /** Lets the processes run again. Calling it again has no effect. */
  resume(): Promise<void>;
}

/** The start time of each stopped process, which tells it from a later one with the same ID. */
type StoppedProcesses = ReadonlyMap<number, number | undefined>;

/** Stands for a program whose processes the agent cannot see, as with Docker Desktop. */
export const HIDDEN_WRITERS: Writers = {
  pause: async () => ({ isOver: false, resume: async () => {} }),
  mappedInodes: () => null,
};

export const MAX_PAUSE_MS = 10 * SECOND_MS;
/** A process in a system call, such as a large write, stops only after it. The snapshot notices if it goes on. */
const MAX_STOP_WAIT_MS = 500;
/** A process can start another just before it stops, so the list is read until it has no new ones. */
const MAX_ROUNDS = 10;
const FIRST_RETRY_MS = 10;
const MAX_RETRY_MS = SECOND_MS;
const GUARD_SCRIPT = 'while read -r more; do pids="$pids $more"; done; kill -CONT $pids';

/**
 * Returns the means to pause a program, and the target through which all its other signals must go. That target holds
 * signals back during a pause, and processes that it or the task has stopped stay stopped afterwards.
 *
 * @param listOthers lists processes of the task that have left its process tree
 * @param sendPauseSignal sends the signals of the pauses themselves
 */
export function withPauses(
  target: SignalTarget,
  listOthers: () => readonly number[] = () => [],
  sendPauseSignal: SignalTarget['send'] = target.send,
): { readonly target: SignalTarget; readonly writers: Writers } {
  const listProcesses = (): number[] => [...new Set([...target.list().map(({ pid }) => pid), ...listOthers()])];
  const pauses = new Pauses({ ...target, send: sendPauseSignal }, listProcesses);
  /** Listing the processes takes most of a small snapshot's time, so its two looks at them share one list. */
  let recent: number[] | null = null;
  function listOnce(): number[] {
    if (recent === null) queueMicrotask(forget);
    recent ??= listProcesses();
    return recent;
  }
  function forget(): void {
    recent = null;
  }
  const { target: watched, processes } = watchOpenFiles(target, listOnce);
  const send: SignalTarget['send'] = async (pid, signal) => {
    await pauses.resumed;
    if (signal === 'SIGSTOP') pauses.stoppedByOthers.add(pid);
    if (signal === 'SIGCONT') pauses.stoppedByOthers.delete(pid);
    return watched.send(pid, signal);
  };
  function kill(): void {
    watched.kill();
    // The end of the program waits for the signals that the pause holds back.
    void pauses.current?.resume();
  }
  const writers = { pause: () => pauses.pause(), processes, mappedInodes: () => mappedInodes(listOnce()) };
  return { target: { ...watched, send, kill }, writers };
}

class Pauses {
  readonly stoppedByOthers = new Set<number>();
  /** Resolves when the latest pause has ended. */
  resumed: Promise<void> = Promise.resolve();
  /** The pause in progress, or null if there is none. */
  current: Pause | null = null;
  readonly #target: SignalTarget;
  readonly #listProcesses: () => number[];

  constructor(target: SignalTarget, listProcesses: () => number[]) {
    this.#target = target;
    this.#listProcesses = listProcesses;
  }

  /** Stops all processes, and returns the pause. */
  async pause(): Promise<Pause> {
    while (this.current !== null) await this.resumed;
    let onResumed = (): void => {};
    this.resumed = new Promise((resolve) => {
      onResumed = resolve;
    });
    // The guard is detached, so that a signal to the agent's process group cannot end it and leave the task stopped.
    const guard = spawn('/bin/sh', ['-c', GUARD_SCRIPT], { detached: true, stdio: ['pipe', 'ignore', 'ignore'] });
    guard.on('error', () => {}).stdin?.on('error', () => {});
    const stopped = new Map<number, number | undefined>();
    /** The round of SIGSTOP that is on its way, or null. Through Docker, a signal can arrive after its SIGCONT. */
    let stopping: Promise<unknown> | null = null;
    let resuming: Promise<void> | null = null;
    const resume = (): Promise<void> => {
      clearTimeout(timer);
      const lateStop = stopping?.catch(() => {});
      resuming ??= this.#wake(stopped).then((left) => {
        this.current = null;
        onResumed();
        const rest = lateStop === undefined ? this.#keepWaking(left) : lateStop.then(() => this.#keepWaking(stopped));
        void rest.then(() => guard.kill('SIGKILL'));
      });
      return resuming;
    };
    const timer = setTimeout(resume, MAX_PAUSE_MS);
    const pause = {
      get isOver() {
        return resuming !== null;
      },
      resume,
    };
    this.current = pause;
    try {
      for (let round = 0; round < MAX_ROUNDS && resuming === null; round++) {
        const running = this.#listProcesses().filter(
          (pid) => !stopped.has(pid) && !this.stoppedByOthers.has(pid) && processStat(pid)?.state !== 'T',
        );
        if (running.length === 0) break;
        guard.stdin?.write(`${running.join(' ')}\n`);
        for (const pid of running) stopped.set(pid, processStat(pid)?.startedTicks);
        stopping = this.#stop(running);
        await stopping;
        stopping = null;
        await waitUntilStopped(running);
      }
    } catch (error) {
      stopping = null;
      await resume();
      throw error;
    }
    return pause;
  }

  #stop(pids: readonly number[]): Promise<boolean[]> {
    return Promise.all(pids.map((pid) => this.#target.send(pid, 'SIGSTOP')));
  }

  /** Sends SIGCONT, and returns the processes that it may not have reached. */
  async #wake(processes: StoppedProcesses): Promise<StoppedProcesses> {
    const isOurs = ([pid, startedTicks]: readonly [number, number | undefined]): boolean =>
      !this.stoppedByOthers.has(pid) && processStat(pid)?.startedTicks === startedTicks;
    // Children continue first and stop last, so that a shell with job control rarely sees one of them stopped.
    const entries = [...processes].filter(isOurs).reverse();
    const areSent = await Promise.all(entries.map(([pid]) => this.#target.send(pid, 'SIGCONT')));
    // Docker reports one result for all processes of a user, so the state counts too.
    const isLeft = (pid: number, index: number): boolean => {
      const state = processStat(pid)?.state;
      return state === 'T' || (areSent[index] === false && state !== undefined && state !== 'Z');
    };
    return new Map(entries.filter(([pid], index) => isLeft(pid, index)).reverse());
  }

  async #keepWaking(processes: StoppedProcesses): Promise<void> {
    let left = processes;
    for (let delayMs = FIRST_RETRY_MS; left.size > 0; delayMs = Math.min(2 * delayMs, MAX_RETRY_MS)) {
      await sleep(delayMs);
      // A retry must not end a later pause.
      await this.resumed;
      left = await this.#wake(left);
    }
  }
}

async function waitUntilStopped(pids: readonly number[]): Promise<void> {
  const untilMs = performance.now() + MAX_STOP_WAIT_MS;
  while (pids.some(hasActiveThread) && performance.now() < untilMs) await sleep(1);
}

function hasActiveThread(pid: number): boolean {
  try {
    const stateOf = (thread: string) => parseStat(readFileSync(`/proc/${pid}/task/${thread}/stat`, 'latin1'))?.state;
    return readdirSync(`/proc/${pid}/task`).some((thread) => /[RSD]/.test(stateOf(thread) ?? ''));
  } catch {
    return false;
  }
}

/**
 * Returns the inodes that the processes have mapped shared and writable, or null if the agent cannot see that. Reading
 * the mappings of another user's process requires CAP_SYS_PTRACE (proc(5)).
 */
function mappedInodes(pids: readonly number[]): ReadonlySet<bigint> | null {
  if (process.platform !== 'linux') return null;
  const inodes = new Set<bigint>();
  for (const pid of pids) {
    try {
      // The device is not compared, because some file systems report another one here than in stat(2).
      const mappings = readFileSync(`/proc/${pid}/maps`, 'latin1').matchAll(/^\S+ .w.s \S+ \S+ (\d+)/gm);
      for (const [, inode = '0'] of mappings) inodes.add(BigInt(inode));
    } catch (error) {
      const { code } = error as NodeJS.ErrnoException;
      if (code !== 'ENOENT' && code !== 'ESRCH') return null;
    }
  }
  return inodes;
}
