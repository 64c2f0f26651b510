/** The state, the events, and the effects of `stepStop` in stop.ts. */

import type { StopOutcome } from './outcome.ts';
import type { StopSignal, TreeProcess } from './process-tree.ts';

export type ControlSignal = StopSignal | 'SIGSTOP' | 'SIGCONT';

/** A running process. Its ID and its start time together identify it. */
export interface LiveProcess extends TreeProcess {
  readonly startedTicks: number;
  readonly group: number;
  /** The program's name, for messages. */
  readonly name: string;
  /** The numbers of the signals that the process gets instead, because a process above it rewrites them. */
  readonly rewritten?: Partial<Record<StopSignal, number>>;
}

export type Processes = readonly LiveProcess[];

export interface ExitStatus {
  /** The exit code. If a signal ended the process, it is 128 plus the signal's number, as in a shell. */
  readonly code: number;
  /** The number of the signal that ended the process, or null if it exited or if only the code is known. */
  readonly signal: number | null;
}

/** The facts about a program that stay the same while it runs. */
export interface StoppedProgram {
  /** The ID of its first process. */
  readonly root: number;
  readonly kind: 'task' | 'service';
  /** The signal that is sent in place of SIGTERM, such as an image's STOPSIGNAL. */
  readonly stopSignal: { readonly number: number; readonly name: string };
  /** True for a container, where Linux kills all other processes as soon as the root process exits. */
  readonly endsWithRoot: boolean;
}

/** The time of a step, and the processes at that time. These are functions because most steps need few of the facts. */
export interface Observation {
  readonly nowMs: number;
  list(): Processes;
  isRunning(process: LiveProcess): boolean;
  /** True if the process has neither exited nor been paused. */
  isActive(pid: number): boolean;
  /** True if Linux would discard the stop signal, as it does for a container's first process without a handler. */
  discardsStopSignal(pid: number): boolean;
}

export type StopEvent =
  /** The state's `wakeMs` has been reached. */
  | { readonly type: 'tick' }
  /** Sends SIGUSR1 to the processes that handle it. `receiversOfNotification` explains `expecting`. */
  | { readonly type: 'notify'; readonly expecting?: readonly number[]; readonly skipped?: readonly number[] }
  /** The program is about to be notified by other means than a signal, after which it may save and exit. */
  | { readonly type: 'expect-notification' }
  /** With several of these, the earliest deadline applies. `dumps` counts only in the one that begins the stop. */
  | { readonly type: 'stop'; readonly timeoutMs: number; readonly dumps?: boolean }
  | { readonly type: 'root-ended' }
  /** The response to `signal`. It is delivered if at least one of the processes got its signal. */
  | { readonly type: 'signaled'; readonly purpose: SignalPurpose; readonly isDelivered: boolean }
  /** The response to `read-exit`. The status is null if it is unknown. */
  | { readonly type: 'exit-read'; readonly pid: number; readonly status: ExitStatus | null }
  /** The response to `dump`. */
  | { readonly type: 'dumped'; readonly isComplete: boolean };

export type SignalPurpose = 'pause' | 'continue' | 'notify' | 'stop';

export interface Delivery {
  readonly pid: number;
  readonly signal: ControlSignal | number;
}

/** The host carries out one effect after the other, and responds to each. Only `kill` neither waits nor has a response. */
export type StopEffect =
  | { readonly type: 'signal'; readonly purpose: SignalPurpose; readonly deliveries: readonly Delivery[] }
  /** Reads how a process below a paused parent has ended. */
  | { readonly type: 'read-exit'; readonly pid: number }
  /** Writes an image of all processes, and leaves them frozen if that succeeds. */
  | { readonly type: 'dump' }
  /** Sends SIGKILL to all processes. */
  | { readonly type: 'kill' };

/** A stage ends only after the host has responded to all effects. */
export type Stage =
  /** The stop has not begun. It begins by itself once all processes in one of these lists have exited. */
  | { readonly name: 'running'; readonly awaited: readonly Processes[] }
  | { readonly name: 'dumping' }
  /** The next round selects its receivers at this time. */
  | { readonly name: 'selecting'; readonly atMs: number; readonly mayHaveUnflushedOutput: boolean }
  /** The processes above the receivers are being paused. The time limit is null until their signals are sent. */
  | { readonly name: 'pausing'; readonly tree: Processes; readonly untilMs: number | null }
  /** The receivers are getting the stop signal. */
  | { readonly name: 'signaling'; readonly trap: PausedTrap | null }
  | { readonly name: 'watching-trap'; readonly trap: PausedTrap; readonly untilMs: number }
  | { readonly name: 'waiting'; readonly remaining: Processes; readonly signaledMs: number }
  | { readonly name: 'killed' };

/** A container's first process, which is a shell with a trap, and the programs below it that are paused for a moment. */
export interface PausedTrap {
  readonly shell: LiveProcess;
  readonly children: Processes;
}

/** The state of one run of a program. `stepStop` changes it in place. */
export class StopState {
  readonly program: StoppedProgram;
  stage: Stage = { name: 'running', awaited: [] };
  /** When the host must send `tick`. It is infinite if only other events matter. */
  wakeMs = Number.POSITIVE_INFINITY;
  /** The effects of the current step. */
  effects: StopEffect[] = [];
  /** The number of effects to which the host has yet to respond. */
  openEffects = 0;
  /** The IDs of the processes that are paused because they are above a receiver. */
  readonly paused = new Set<number>();
  /** The IDs of the processes that were sent SIGUSR1. */
  readonly notified = new Set<number>();
  /** The names of their programs. */
  readonly notifiedNames = new Set<string>();
  /** The receivers of the current round. It is empty before the first round. */
  receivers: Processes = [];
  /** True if the stop signal of the current round has reached any receiver. */
  isDelivered = false;
  /** When the remaining processes get SIGKILL. It is infinite until a stop is requested. */
  killAtMs = Number.POSITIVE_INFINITY;
  isTimedOut = false;
  hasRootEnded = false;
  /** True if the root process was still there after the last round, so that it got SIGKILL instead of exiting. */
  wasRootKilled = false;
  /** True if the root process is a shell or a runner, and a program below it has been notified. */
  wasNotifiedBelowShell = false;
  /** True if the root process then ended before a stop was requested. */
  hasEndedAfterNotification = false;
  /** The names of the Node.js processes that ended right after their stop signal, by their IDs. */
  readonly endedAtOnce = new Map<number, string>();
  outcome: StopOutcome = {};

  constructor(program: StoppedProgram) {
    this.program = program;
  }
}

export function emit(state: StopState, effect: StopEffect): void {
  state.effects.push(effect);
  if (effect.type !== 'kill') state.openEffects++;
}

export function send(state: StopState, purpose: SignalPurpose, deliveries: readonly Delivery[]): void {
  if (deliveries.length > 0) emit(state, { type: 'signal', purpose, deliveries });
}

export const toAll = (processes: Processes, signal: ControlSignal): Delivery[] =>
  processes.map(({ pid }) => ({ pid, signal }));

/** @param processes ordered so that each one comes before its children */
export function pause(state: StopState, processes: Processes): void {
  const running = processes.filter(({ pid }) => !state.paused.has(pid));
  for (const { pid } of running) state.paused.add(pid);
  // The topmost process is paused first, because a shell with job control would notice that its child is paused.
  send(state, 'pause', toAll(running.slice(0, 1), 'SIGSTOP'));
  send(state, 'pause', toAll(running.slice(1), 'SIGSTOP'));
}

export function kill(state: StopState): void {
  state.stage = { name: 'killed' };
  emit(state, { type: 'kill' });
}

export function wakeBy(state: StopState, atMs: number): void {
  state.wakeMs = Math.min(state.wakeMs, atMs);
}

/** How often a stop checks whether processes have exited. */
export const POLL_INTERVAL_MS = 50;
