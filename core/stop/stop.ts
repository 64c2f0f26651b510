/**
 * Notifies and stops a program that may run below any number of shells, as if it had been started directly. Services
 * and tasks both use this, for processes as well as for containers. agent/drivers/program-signals.ts is the host.
 *
 * process-tree.ts selects the processes that receive a signal. Before they do, the processes above them are paused with
 * SIGSTOP. This keeps a shell from dying before its program has saved, which would end a container, and from starting
 * its next command afterwards. The same goes for runners such as `xargs` and `make` (known-programs.ts).
 *
 * A stop sends its signals in rounds (rounds.ts). It can dump the processes instead, which then get no signal but
 * SIGKILL. If the dump fails, the rounds follow.
 */
import { invariant } from '../invariant.ts';
import { endedByRaisedSignal, killedAfterTimeout, withExitCode } from './outcome.ts';
import { ancestorsOf, programsOf, receiversOfNotification } from './process-tree.ts';
import { advanceRound, beginRounds } from './rounds.ts';
import {
  type ExitStatus,
  emit,
  kill,
  type LiveProcess,
  type Observation,
  POLL_INTERVAL_MS,
  type Processes,
  pause,
  type StopEffect,
  type StopEvent,
  type StopState,
  send,
  wakeBy,
} from './state.ts';

/** Updates the state in place, and returns what the host must do. */
export function stepStop(state: StopState, event: StopEvent, seen: Observation): readonly StopEffect[] {
  state.effects = [];
  state.wakeMs = Number.POSITIVE_INFINITY;
  handleEvent(state, event, seen);
  if (state.stage.name !== 'killed' && seen.nowMs >= state.killAtMs) killAfterTimeout(state, seen);
  for (let before = null; state.openEffects === 0 && state.stage !== before;) {
    before = state.stage;
    if (before.name === 'running') beginAfterCommands(state, before.awaited, seen);
    else advanceRound(state, seen);
  }
  if (state.stage.name !== 'killed') wakeBy(state, state.killAtMs);
  return state.effects;
}

/** True once the root process has ended, and nothing is left to do for the other processes. */
export const isStopOver = ({ hasRootEnded, stage, openEffects }: StopState): boolean =>
  hasRootEnded && openEffects === 0 && (stage.name === 'running' || stage.name === 'killed');

/** True if the root's exit status means nothing, because it is that of a shell whose program was interrupted. */
export const wasInterrupted = (state: StopState): boolean => state.hasEndedAfterNotification || state.wasRootKilled;

/** Adds the root's exit status to the outcome, unless it comes from SIGKILL. Call it once the stop is over. */
export function recordRootExit(state: StopState, status: ExitStatus | null): void {
  if (status === null || state.wasRootKilled || state.isTimedOut) return;
  // A shell that merely reports its own stop signal says nothing about a program that has already ended.
  if (state.outcome.exitCode !== undefined && status.code === 128 + state.program.stopSignal.number) return;
  recordExit(state, state.program.root, status);
}

function handleEvent(state: StopState, event: StopEvent, seen: Observation): void {
  if (event.type === 'signaled' || event.type === 'exit-read' || event.type === 'dumped') {
    invariant(state.openEffects > 0, 'The host responds once to each effect of a stop.');
    state.openEffects = Math.max(0, state.openEffects - 1);
  }
  switch (event.type) {
    case 'tick':
      return;
    case 'notify':
    case 'expect-notification':
      notify(state, event, seen);
      return;
    case 'stop':
      requestStop(state, event, seen);
      return;
    case 'root-ended':
      state.hasRootEnded = true;
      state.hasEndedAfterNotification = state.wasNotifiedBelowShell && state.killAtMs === Number.POSITIVE_INFINITY;
      if (state.hasEndedAfterNotification && state.stage.name === 'running') beginRounds(state, seen);
      return;
    case 'signaled':
      if (event.purpose === 'stop') state.isDelivered = event.isDelivered;
      return;
    case 'exit-read':
      if (event.status !== null) recordExit(state, event.pid, event.status);
      return;
    case 'dumped':
      if (state.stage.name !== 'dumping') return;
      state.wasRootKilled = event.isComplete;
      if (event.isComplete) kill(state);
      else beginRounds(state, seen);
  }
}

type Notification = StopEvent & { readonly type: 'notify' | 'expect-notification' };

function notify(state: StopState, event: Notification, seen: Observation): void {
  // A dump must not see a signal, and frozen processes must stay as the image has them.
  if (state.hasRootEnded || state.stage.name === 'dumping') return;
  const tree = seen.list();
  const sendsSignal = event.type === 'notify';
  const receivers = sendsSignal
    ? receiversOfNotification(tree, event.expecting, event.skipped)
    : programsOf(tree, state.paused);
  pauseShellsAbove(state, tree, receivers);
  // Children come first, because a shell can exit in its trap.
  for (const { pid, name, rewritten } of sendsSignal ? [...receivers].reverse() : []) {
    state.notified.add(pid);
    state.notifiedNames.add(name);
    send(state, 'notify', [{ pid, signal: rewritten?.SIGUSR1 ?? 'SIGUSR1' }]);
  }
}

const runsCommands = ({ isShell, isRunner }: LiveProcess): boolean => isShell || isRunner === true;

/**
 * Pauses the shells and runners above the receivers of a notification. They cannot exit then, so the stop begins as
 * soon as the commands that these shells were running have exited.
 */
function pauseShellsAbove(state: StopState, tree: Processes, receivers: Processes): void {
  const { stage, program, paused } = state;
  // Once the stop has begun, its rounds decide what is paused.
  if (stage.name !== 'running') return;
  const programs = receivers.filter(({ isShell }) => !isShell);
  if (ancestorsOf(tree, programs).some((ancestor) => runsCommands(ancestor) && ancestor.pid === program.root)) {
    state.wasNotifiedBelowShell = true;
  }
  const ancestors = ancestorsOf(tree, receivers);
  const shells = ancestors.filter((ancestor) => runsCommands(ancestor) && !receivers.includes(ancestor));
  if (shells.length === 0) return;
  pause(state, shells);
  // A process above a paused shell cannot exit either, so it must not be waited for.
  const blocked = new Set([...shells, ...ancestorsOf(tree, shells)]);
  const commands = [...ancestors, ...receivers].filter((member) => paused.has(member.parent) && !blocked.has(member));
  state.stage = { name: 'running', awaited: [...stage.awaited, commands] };
}

function beginAfterCommands(state: StopState, awaited: readonly Processes[], seen: Observation): void {
  if (awaited.length === 0 || state.hasRootEnded) return;
  if (awaited.some((commands) => !commands.some(seen.isRunning))) beginRounds(state, seen);
  else wakeBy(state, seen.nowMs + POLL_INTERVAL_MS);
}

function requestStop(state: StopState, event: StopEvent & { readonly type: 'stop' }, seen: Observation): void {
  if (state.stage.name === 'running') {
    // The program has already exited by itself.
    if (state.hasRootEnded) return;
    // A paused shell would stay paused in the image.
    if (event.dumps === true && state.paused.size === 0) {
      state.stage = { name: 'dumping' };
      emit(state, { type: 'dump' });
    } else beginRounds(state, seen);
  }
  // Even without any time, the first round gets a moment to send its signals.
  state.killAtMs = Math.min(state.killAtMs, seen.nowMs + Math.max(1, event.timeoutMs));
}

/** Records which process was too slow, and kills everything. */
function killAfterTimeout(state: StopState, seen: Observation): void {
  const { receivers, stage, program } = state;
  const signal = program.stopSignal.name;
  state.isTimedOut = true;
  const tree = seen.list();
  const hasSignaled = stage.name !== 'pausing' && receivers.length > 0;
  const straggler = hasSignaled ? receivers.find(seen.isRunning) : undefined;
  if (straggler !== undefined) {
    const commands = straggler.isShell ? tree.filter(({ parent }) => parent === straggler.pid) : [];
    state.outcome = killedAfterTimeout(straggler.name, signal, commands);
  } else if (!hasSignaled && tree[0] !== undefined) {
    // The timeout was so short that the round has not sent its signals yet.
    state.outcome = killedAfterTimeout(tree[0].name, signal);
  }
  kill(state);
}

function recordExit(state: StopState, pid: number, { code, signal }: ExitStatus): void {
  const { stopSignal } = state.program;
  const name = state.endedAtOnce.get(pid);
  if (name !== undefined && signal === stopSignal.number) {
    state.outcome = { ...endedByRaisedSignal(name, stopSignal.name), ...state.outcome };
  }
  state.outcome = withExitCode(state.outcome, code);
}
