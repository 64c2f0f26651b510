/**
 * Notifies and stops a program that may run below any number of shells, as if it had been started directly. Services
 * and tasks both use this, for processes as well as for containers.
 *
 * core/process-tree.ts selects the processes that receive a signal. Before they do, the processes above them are paused
 * with SIGSTOP. This keeps a shell from dying before its program has saved, which would end a container, and from
 * starting its next command afterwards.
 *
 * A stop proceeds in rounds, and each round waits until its receivers have exited:
 *
 *     programs with a handler -> shells with a trap, from the inside out -> other programs -> SIGKILL for the rest
 *
 * In a service, a shell with a trap counts as a program with a handler, because its trap decides how the service stops.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { invariant } from '../../core/invariant.js';
import {
  ancestorsOf,
  handlersOfTermination,
  isNodeJs,
  isPassive,
  programsOf,
  receiversOfNotification,
  type StopSignal,
} from '../../core/process-tree.js';
import { type ExitStatus, readExitStatus } from './exit-status.js';
import { isSignalDiscarded, processStat, sendSignal, signalName } from './process-group.js';
import { type LiveProcess, type ProcessTree, trackProcessTree } from './process-tree.js';
import {
  endedByRaisedSignal,
  endedWithoutHandler,
  killedAfterTimeout,
  killedWithoutHandler,
  killedWithShell,
  type StopOutcome,
  withExitCode,
} from './stop-outcome.js';

export type ControlSignal = StopSignal | 'SIGSTOP' | 'SIGCONT';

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

const POLL_INTERVAL_MS = 50;
/** The time that programs such as `tee` get to write the last output of a program that has exited. */
const OUTPUT_FLUSH_MS = 250;
/** A shell whose trap does not wait for its programs is expected to exit within this time after the signal. */
const TRAP_EXIT_MS = 250;
/** How long to wait for SIGSTOP to take effect, and how often to check. */
const PAUSE_TIMEOUT_MS = 200;
const PAUSE_POLL_INTERVAL_MS = 5;
/** If Node.js dies from its stop signal later than this, a handler has done some work first. */
const IMMEDIATE_EXIT_MS = 1_000;

type Processes = readonly LiveProcess[];

/** Sends the signals for one run of a program. */
export class ProgramSignals {
  readonly #target: SignalTarget;
  readonly #isService: boolean;
  /** The IDs of the processes that are paused because they are above a receiver. */
  readonly #paused = new Set<number>();
  /** The IDs of the processes that were sent SIGUSR1. */
  readonly #notified = new Set<number>();
  /** Resolves after the last round of the stop. It is null until the stop begins. */
  #stopping: Promise<void> | null = null;
  #killTimer: NodeJS.Timeout | undefined;
  /** When the remaining processes get SIGKILL. It is infinite until `stop` is called. */
  #killAtMs = Number.POSITIVE_INFINITY;
  #isKilled = false;
  #hasRootEnded = false;
  /** True if the root process was still there after the last round, so that it got SIGKILL instead of exiting. */
  #wasRootKilled = false;
  /** True if the root process is a shell, and a program below it has been notified. */
  #wasNotifiedBelowShell = false;
  /** The processes that got the stop signal in the current round. It is empty before the first round. */
  #receivers: Processes = [];
  /** The IDs of the Node.js processes that ended right after their stop signal, with their names. */
  readonly #endedAtOnce = new Map<number, string>();
  #isTimedOut = false;
  #outcome: StopOutcome = {};

  constructor(target: SignalTarget, kind: 'task' | 'service' = 'task') {
    this.#target = target;
    this.#isService = kind === 'service';
  }

  /** How the stop went. It is final once `afterRootEnded` has resolved. */
  get outcome(): StopOutcome {
    return this.#outcome;
  }

  /** Adds the root's exit status to the outcome, unless it comes from SIGKILL. Call it after `afterRootEnded`. */
  recordRootExit(status: ExitStatus | null): void {
    if (status === null || this.#wasRootKilled || this.#isTimedOut) return;
    // A shell that merely reports its own stop signal says nothing about a program that has already ended.
    if (this.#outcome.exitCode !== undefined && status.code === 128 + this.#target.stopSignal) return;
    this.#recordExit(this.#target.root, status);
  }

  /** True once the remaining processes have been sent SIGKILL. */
  get isKilled(): boolean {
    return this.#isKilled;
  }

  /**
   * Sends SIGUSR1 to the processes that handle it. Returns null if it reached any, and otherwise the reason why not.
   */
  async notify(): Promise<string | null> {
    const tree = this.#hasRootEnded ? [] : this.#target.list();
    if (tree.length === 0) return 'the program has ended';
    const receivers = receiversOfNotification(tree);
    if (receivers.length === 0) return 'the program has no handler for SIGUSR1';
    await this.#pauseShellsAbove(tree, receivers);
    let isDelivered = false;
    // Children come first, because a shell can exit in its trap.
    for (const { pid, rewritten } of [...receivers].reverse()) {
      this.#notified.add(pid);
      if (await this.#target.send(pid, rewritten?.SIGUSR1 ?? 'SIGUSR1')) isDelivered = true;
    }
    return isDelivered ? null : 'the program has ended';
  }

  /** Pauses the shells before the program is notified by other means than a signal, since it may then save and exit. */
  async expectNotification(): Promise<void> {
    const tree = this.#hasRootEnded ? [] : this.#target.list();
    await this.#pauseShellsAbove(tree, programsOf(tree, this.#paused));
  }

  /** Sends the stop signal, and SIGKILL after `timeoutMs`. If it is called again, the earliest deadline applies. */
  stop(timeoutMs: number): void {
    // The program has already exited by itself.
    if (this.#hasRootEnded && this.#stopping === null) return;
    this.#beginStop();
    const killAtMs = performance.now() + timeoutMs;
    if (killAtMs >= this.#killAtMs) return;
    this.#killAtMs = killAtMs;
    clearTimeout(this.#killTimer);
    this.#killTimer = setTimeout(() => this.#killAfterTimeout(), timeoutMs).unref();
  }

  /**
   * Call this when the root process has exited. If that happened in the middle of a stop, it waits for the other
   * programs.
   *
   * @returns true if the caller must report "ended by SIGTERM" instead of the root's exit status, because that status
   *   comes from a shell whose program was interrupted
   */
  async afterRootEnded(): Promise<boolean> {
    this.#hasRootEnded = true;
    const wasStopRequested = this.#killAtMs !== Number.POSITIVE_INFINITY;
    const endedAfterNotification = this.#wasNotifiedBelowShell && !wasStopRequested;
    if (endedAfterNotification) this.#beginStop();
    await this.#stopping;
    clearTimeout(this.#killTimer);
    return endedAfterNotification || this.#wasRootKilled;
  }

  /**
   * Pauses the shells above the receivers of a notification. A paused shell cannot exit by itself, so the stop begins
   * as soon as the commands that these shells were running have exited.
   */
  async #pauseShellsAbove(tree: Processes, receivers: Processes): Promise<void> {
    // Once the stop has begun, its rounds decide what is paused.
    if (this.#stopping !== null) return;
    const programs = receivers.filter(({ isShell }) => !isShell);
    if (ancestorsOf(tree, programs).some(({ pid, isShell }) => isShell && pid === this.#target.root)) {
      this.#wasNotifiedBelowShell = true;
    }
    const ancestors = ancestorsOf(tree, receivers);
    const shells = ancestors.filter((ancestor) => ancestor.isShell && !receivers.includes(ancestor));
    if (shells.length === 0) return;
    await this.#pause(shells);
    // A process above a paused shell cannot exit either, so it must not be waited for.
    const blocked = new Set([...shells, ...ancestorsOf(tree, shells)]);
    const commands = [...ancestors, ...receivers].filter(
      (member) => this.#paused.has(member.parent) && !blocked.has(member),
    );
    void this.#waitForExit(commands).then(() => {
      if (!this.#hasRootEnded) this.#beginStop();
    });
  }

  #beginStop(): void {
    this.#stopping ??= this.#stopInRounds();
  }

  async #stopInRounds(): Promise<void> {
    const target = this.#target;
    // If shells are already paused, a notified program may have just exited and left output in a pipe.
    let mayHaveUnflushedOutput = this.#paused.size > 0;
    while (!this.#isKilled) {
      const tree = target.list();
      const isRootRunning = tree.some(({ pid }) => pid === target.root);
      // Whatever is above a paused process cannot finish, so it must not become a receiver.
      const paused = tree.filter(({ pid }) => this.#paused.has(pid));
      await this.#pause(ancestorsOf(tree, paused));

      let receivers = handlersOfTermination(tree, this.#notified, this.#paused, this.#isService);
      // Programs without a handler come last. If a task's root has exited, they are mere leftovers and get SIGKILL.
      if (receivers.length === 0 && (isRootRunning || this.#isService)) {
        receivers = programsOf(tree, this.#paused);
        if (receivers.length > 0 && mayHaveUnflushedOutput) {
          mayHaveUnflushedOutput = false;
          await sleep(OUTPUT_FLUSH_MS);
          continue;
        }
      }
      this.#recordMissingHandler(tree, receivers);
      if (receivers.length === 0) {
        this.#wasRootKilled = isRootRunning;
        this.#kill();
        return;
      }
      await this.#runRound(tree, receivers);
      mayHaveUnflushedOutput = true;
    }
  }

  /** Pauses the processes above the receivers, sends the stop signal, and waits until the receivers have exited. */
  async #runRound(tree: Processes, receivers: Processes): Promise<void> {
    // A launcher keeps running while its workers save, because they may need the rendezvous store that it hosts.
    // Above a service in Node.js, it is paused, because it would hide whether the program died from the signal.
    // MPI has several processes above a program, which all carry its output.
    const isLauncherOfReceiver = ({ pid, isLauncher, isMpi }: LiveProcess): boolean =>
      isMpi === true ||
      (isLauncher && receivers.some(({ parent, name }) => parent === pid && !(this.#isService && isNodeJs(name))));
    await this.#pause(ancestorsOf(tree, receivers).filter((ancestor) => !isLauncherOfReceiver(ancestor)));
    if (this.#isService) await this.#waitUntilPaused();
    this.#receivers = receivers;
    const sent = await Promise.all(receivers.map((receiver) => this.#sendStopSignal(tree, receiver)));
    if (!sent.includes(true) && receivers.some(this.#target.isRunning)) await this.#stopThroughRoot();
    if (this.#isService) await Promise.all(receivers.map((receiver) => this.#observeExit(receiver)));
    else await this.#waitForExit(receivers);
  }

  /** Until SIGSTOP has taken effect, a parent can still reap its child, whose exit status is then lost. */
  async #waitUntilPaused(): Promise<void> {
    const untilMs = performance.now() + PAUSE_TIMEOUT_MS;
    const isActive = (pid: number): boolean => /[RSD]/.test(processStat(pid)?.state ?? '');
    while ([...this.#paused].some(isActive) && performance.now() < untilMs) await sleep(PAUSE_POLL_INTERVAL_MS);
  }

  /** Waits for a receiver that has just got its signal. If its parent is paused, records how it ended. */
  async #observeExit(receiver: LiveProcess): Promise<void> {
    const { pid, parent, name, isShell, isLauncher, hasTrap } = receiver;
    const signaledAtMs = performance.now();
    await this.#waitForExit([receiver]);
    const isWorker = isShell ? hasTrap === true : !isLauncher && !isPassive(name);
    if (this.#isKilled || !isWorker) return;
    if (isNodeJs(name) && performance.now() - signaledAtMs < IMMEDIATE_EXIT_MS) this.#endedAtOnce.set(pid, name);
    const status = this.#paused.has(parent) ? await this.#target.exitStatus?.(pid) : null;
    if (status) this.#recordExit(pid, status);
  }

  #recordExit(pid: number, { code, signal }: ExitStatus): void {
    const name = this.#endedAtOnce.get(pid);
    if (name !== undefined && signal === this.#target.stopSignal) {
      this.#outcome = { ...endedByRaisedSignal(name, this.#stopSignalName), ...this.#outcome };
    }
    this.#outcome = withExitCode(this.#outcome, code);
  }

  /** In an image without a shell, the agent can reach only the root process. An init process passes the signal on. */
  async #stopThroughRoot(): Promise<void> {
    const { root, send } = this.#target;
    if (this.#paused.delete(root)) await send(root, 'SIGCONT');
    await send(root, 'SIGTERM');
  }

  /** Returns false if the signal could not be sent. */
  async #sendStopSignal(tree: Processes, receiver: LiveProcess): Promise<boolean> {
    const target = this.#target;
    const { pid } = receiver;
    const isContainerRoot = pid === target.root && target.endsWithRoot === true;
    // Launchers are exempt, because an init process such as tini uses sigtimedwait(2), which /proc does not show.
    if (isContainerRoot && !receiver.isLauncher && isSignalDiscarded(pid, target.stopSignal)) {
      this.#outcome = killedWithoutHandler(receiver.name, this.#stopSignalName);
      this.#kill();
      return true;
    }

    // A trap that exits without waiting ends the container while its programs are still shutting down. To tell that
    // from a quick, clean stop, these programs are paused for a moment: a shell that waits for them is then still
    // running.
    const isServiceTrap = isContainerRoot && this.#isService && receiver.hasTrap === true;
    const children = isServiceTrap ? this.#childrenWithHandler(tree, receiver) : [];
    await this.#sendToAll(children, 'SIGSTOP');
    const isSent = await target.send(pid, receiver.rewritten?.SIGTERM ?? 'SIGTERM');
    if (this.#paused.delete(pid)) await target.send(pid, 'SIGCONT');
    if (children.length === 0) return isSent;
    await sleep(TRAP_EXIT_MS);
    if (target.isRunning(receiver)) await this.#sendToAll(children, 'SIGCONT');
    else if (!this.#isKilled) this.#outcome = killedWithShell(receiver.name, children);
    return isSent;
  }

  /**
   * Returns the shell's children that handle the stop signal. Children in another process group are left out, because
   * their shell uses job control and would notice if they were paused.
   */
  #childrenWithHandler(tree: Processes, shell: LiveProcess): Processes {
    const others = tree.filter((member) => member !== shell);
    return handlersOfTermination(others, this.#notified, this.#paused).filter(
      ({ group, parent }) => group === shell.group && parent === shell.pid,
    );
  }

  /**
   * If none of the receivers handles the stop signal, records the first program that will be cut off in its work. If
   * the first round finds no such program, the root process is doing the work itself.
   */
  #recordMissingHandler(tree: Processes, receivers: Processes): void {
    if (receivers.some(({ handles, isLauncher }) => !isLauncher && handles.includes('SIGTERM'))) return;
    const launchers = tree.filter(({ isLauncher }) => isLauncher).map(({ pid }) => pid);
    const programs = programsOf(tree, new Set([...this.#paused, ...launchers]));
    const isFirstRound = this.#receivers.length === 0;
    const root = isFirstRound ? tree.find(({ pid }) => pid === this.#target.root) : undefined;
    const affected = programs.find(({ name }) => !isPassive(name)) ?? root;
    if (affected === undefined) return;
    // What an earlier round has recorded takes precedence.
    this.#outcome = { ...endedWithoutHandler(affected.name, this.#stopSignalName), ...this.#outcome };
  }

  /** Records which process was too slow, and kills everything. */
  #killAfterTimeout(): void {
    // The stop has already finished, or has given up on a signal that Linux would discard.
    if (this.#isKilled) return;
    this.#isTimedOut = true;
    const tree = this.#target.list();
    const straggler = this.#receivers.find(this.#target.isRunning);
    if (straggler !== undefined) {
      const commands = straggler.isShell ? tree.filter(({ parent }) => parent === straggler.pid) : [];
      this.#outcome = killedAfterTimeout(straggler.name, this.#stopSignalName, commands);
    } else if (this.#receivers.length === 0 && tree[0] !== undefined) {
      // The timeout was so short that the first round has not sent its signals yet.
      this.#outcome = killedAfterTimeout(tree[0].name, this.#stopSignalName);
    }
    this.#kill();
  }

  /** @param processes ordered so that each one comes before its children */
  async #pause(processes: Processes): Promise<void> {
    const running = processes.filter(({ pid }) => !this.#paused.has(pid));
    for (const { pid } of running) this.#paused.add(pid);
    // The topmost process is paused first, because a shell with job control would notice that its child is paused.
    await this.#sendToAll(running.slice(0, 1), 'SIGSTOP');
    await this.#sendToAll(running.slice(1), 'SIGSTOP');
  }

  async #sendToAll(processes: Processes, name: ControlSignal): Promise<void> {
    await Promise.all(processes.map(({ pid }) => this.#target.send(pid, name)));
  }

  async #waitForExit(processes: Processes): Promise<void> {
    while (!this.#isKilled && processes.some(this.#target.isRunning)) await sleep(POLL_INTERVAL_MS);
  }

  #kill(): void {
    invariant(this.#stopping !== null, 'A program is killed only after its stop has begun.');
    this.#isKilled = true;
    this.#target.kill();
  }

  get #stopSignalName(): string {
    return signalName(this.#target.stopSignal);
  }
}
