/** Runs `stepStop` of core/stop for one run of a program: it reads /proc, sends the signals, and keeps the timer. */
import { readlinkSync } from 'node:fs';
import { isRuntime } from '@synkti/core/stop/known-programs';
import type { StopOutcome } from '@synkti/core/stop/outcome';
import { hasSaveHandler } from '@synkti/core/stop/process-tree';
import {
  type ControlSignal,
  type ExitStatus,
  type Observation,
  type Processes,
  type StopEffect,
  type StopEvent,
  StopState,
} from '@synkti/core/stop/state';
import { isStopOver, recordRootExit, stepStop, wasInterrupted } from '@synkti/core/stop/stop';
import { serialQueue } from '../base/serial-queue.ts';
import { readExitStatus } from './exit-status.ts';
import { isSignalDiscarded, processStat, sendSignal, signalName } from './process-group.ts';
import { type ProcessTree, trackProcessTree } from './process-tree.ts';

/** The processes of a process group or a container, with the means to signal them. */
export interface SignalTarget extends ProcessTree {
  /** Resolves to false if the signal could not be sent. It never rejects. */
  send(pid: number, signal: ControlSignal | number): Promise<boolean>;
  /** Sends SIGKILL to all processes. */
  kill(): void;
  /** True for a container, where Linux kills all other processes as soon as the root process exits. */
  readonly endsWithRoot?: boolean;
  /** Tells how a process below a paused parent ended. Resolves to null if that is unknown. It never rejects. */
  exitStatus?(pid: number): Promise<ExitStatus | null>;
  /** Writes an image of all processes, and leaves them frozen. Resolves to false if that failed. It never rejects. */
  dump?(): Promise<boolean>;
}

/** Returns the target for a program that leads its own process group. */
export function processGroupTarget(leader: number): SignalTarget {
  const tree = trackProcessTree(leader);
  return {
    ...tree,
    send: async (pid, name) => sendSignal(pid, name, false),
    exitStatus: async (pid) => readExitStatus(pid),
    kill() {
      for (const { pid } of tree.list()) sendSignal(pid, 'SIGKILL', false);
      sendSignal(leader, 'SIGKILL', true);
    },
  };
}

export class ProgramSignals {
  readonly #target: SignalTarget;
  readonly #state: StopState;
  readonly #enqueue = serialQueue();
  #timer: NodeJS.Timeout | undefined;
  /** The callers of `afterRootEnded` that are still waiting. */
  readonly #waiters: (() => void)[] = [];

  constructor(target: SignalTarget, kind: 'task' | 'service' = 'task') {
    const { root, stopSignal: number, endsWithRoot = false } = target;
    this.#target = target;
    this.#state = new StopState({ root, kind, endsWithRoot, stopSignal: { number, name: signalName(number) } });
  }

  /** How the stop went. It is final once `afterRootEnded` has resolved. */
  get outcome(): StopOutcome {
    return this.#state.outcome;
  }

  /** Adds the root's exit status to the outcome, unless it comes from SIGKILL. Call it after `afterRootEnded`. */
  recordRootExit(status: ExitStatus | null): void {
    recordRootExit(this.#state, status);
  }

  /** True once the remaining processes have been sent SIGKILL. */
  get isKilled(): boolean {
    return this.#state.stage.name === 'killed';
  }

  /** The names of the programs that were sent SIGUSR1. */
  get notifiedNames(): readonly string[] {
    return [...this.#state.notifiedNames];
  }

  /**
   * Sends SIGUSR1 to the processes that handle it. Returns null if it reached any, and otherwise the reason why not.
   * @param findExpecting returns the IDs of processes that get it although their program has another use for it
   * @param runtimes do not get it
   */
  async notify(
    findExpecting?: (tree: Processes) => Promise<readonly number[]>,
    runtimes: readonly string[] = [],
  ): Promise<string | null> {
    const expecting = findExpecting === undefined ? [] : await findExpecting(this.#target.list());
    const skipped = this.#target.list().flatMap((one) => (isRuntime(executableOf(one), runtimes) ? one.pid : []));
    const responses = await this.#step({ type: 'notify', expecting, skipped });
    const results = responses.flatMap((one) => (one?.type === 'signaled' && one.purpose === 'notify' ? one : []));
    if (results.some(({ isDelivered }) => isDelivered)) return null;
    const hasEnded = results.length > 0 || this.#state.hasRootEnded || this.#target.list().length === 0;
    return hasEnded ? 'the program has ended' : 'the program has no handler for SIGUSR1';
  }

  hasHandler(isNotified: boolean): boolean {
    return hasSaveHandler(this.#target.list(), isNotified);
  }

  /** Pauses the shells before the program is notified by other means than a signal, since it may then save and exit. */
  async expectNotification(): Promise<void> {
    await this.#step({ type: 'expect-notification' });
  }

  /**
   * Sends the stop signal, and SIGKILL after `timeoutMs`. If it is called again, the earliest deadline applies.
   * @param dumps whether to try the target's dump first
   */
  stop(timeoutMs: number, dumps = false): void {
    void this.#step({ type: 'stop', timeoutMs, dumps });
  }

  /**
   * Call this when the root process has exited. If that happened in the middle of a stop, it waits for the other
   * programs.
   *
   * @returns true if the caller must report "ended by SIGTERM" instead of the root's exit status, because that status
   *   comes from a shell whose program was interrupted
   */
  async afterRootEnded(): Promise<boolean> {
    await new Promise<void>((resolve) => {
      this.#waiters.push(resolve);
      void this.#step({ type: 'root-ended' });
    });
    return wasInterrupted(this.#state);
  }

  /** Resolves to the responses to the effects of this step. */
  #step(event: StopEvent): Promise<readonly (StopEvent | null)[]> {
    const state = this.#state;
    const effects = stepStop(state, event, this.#observe());
    clearTimeout(this.#timer);
    if (state.wakeMs !== Number.POSITIVE_INFINITY) {
      const delayMs = Math.max(0, Math.ceil(state.wakeMs - performance.now()));
      this.#timer = setTimeout(() => void this.#step({ type: 'tick' }), delayMs);
    }
    const responses = effects.map((effect) => this.#carryOut(effect));
    if (isStopOver(state)) for (const resolve of this.#waiters.splice(0)) resolve();
    return Promise.all(responses);
  }

  #observe(): Observation {
    const { list, isRunning, stopSignal } = this.#target;
    return {
      nowMs: performance.now(),
      list,
      isRunning,
      isActive: (pid) => /[RSD]/.test(processStat(pid)?.state ?? ''),
      discardsStopSignal: (pid) => isSignalDiscarded(pid, stopSignal),
    };
  }

  async #carryOut(effect: StopEffect): Promise<StopEvent | null> {
    if (effect.type === 'kill') {
      this.#target.kill();
      return null;
    }
    const response = await this.#enqueue(() => respondTo(effect, this.#target));
    void this.#step(response);
    return response;
  }
}

/** A program can replace its name with a title, as npm does. */
function executableOf({ pid, name }: Processes[number]): string {
  try {
    return readlinkSync(`/proc/${pid}/exe`);
  } catch {
    return name;
  }
}

async function respondTo(effect: Exclude<StopEffect, { type: 'kill' }>, target: SignalTarget): Promise<StopEvent> {
  switch (effect.type) {
    case 'signal': {
      const sent = await Promise.all(effect.deliveries.map(({ pid, signal }) => target.send(pid, signal)));
      return { type: 'signaled', purpose: effect.purpose, isDelivered: sent.includes(true) };
    }
    case 'read-exit':
      return { type: 'exit-read', pid: effect.pid, status: (await target.exitStatus?.(effect.pid)) ?? null };
    case 'dump':
      return { type: 'dumped', isComplete: (await target.dump?.()) ?? false };
  }
}
