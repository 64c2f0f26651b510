/**
 * A stop proceeds in rounds, and each round waits until its receivers have exited:
 *
 *     programs with a handler -> shells with a trap and paused runners, from the inside out -> other programs -> SIGKILL
 *
 * In a service, a shell with a trap counts as a program with a handler, because its trap decides how the service stops.
 */

import { endedWithoutHandler, killedWithoutHandler, killedWithShell } from './outcome.ts';
import { ancestorsOf, handlersOfTermination, isNodeJs, isPassive, programsOf } from './process-tree.ts';
import {
  emit,
  kill,
  type LiveProcess,
  type Observation,
  POLL_INTERVAL_MS,
  type Processes,
  pause,
  type Stage,
  type StopState,
  send,
  toAll,
  wakeBy,
} from './state.ts';

/** The time that programs such as `tee` get to write the last output of a program that has exited. */
const OUTPUT_FLUSH_MS = 250;
/** A shell whose trap does not wait for its programs is expected to exit within this time after the signal. */
const TRAP_EXIT_MS = 250;
/** How long to wait for SIGSTOP to take effect, and how often to check. */
const PAUSE_TIMEOUT_MS = 200;
const PAUSE_POLL_INTERVAL_MS = 5;
/** If Node.js dies from its stop signal later than this, a handler has done some work first. */
const IMMEDIATE_EXIT_MS = 1_000;

type StageOf<Name extends Stage['name']> = Extract<Stage, { readonly name: Name }>;

export function beginRounds(state: StopState, { nowMs }: Observation): void {
  // If shells are already paused, a notified program may have just exited and left output in a pipe.
  state.stage = { name: 'selecting', atMs: nowMs, mayHaveUnflushedOutput: state.paused.size > 0 };
}

/** Does what is due in the current stage of a round. It replaces the stage only if that makes progress. */
export function advanceRound(state: StopState, seen: Observation): void {
  const { stage } = state;
  if (stage.name === 'selecting') selectReceivers(state, stage, seen);
  else if (stage.name === 'pausing') signalOncePaused(state, stage, seen);
  else if (stage.name === 'signaling') afterSignals(state, stage, seen);
  else if (stage.name === 'watching-trap') checkTrap(state, stage, seen);
  else if (stage.name === 'waiting') collectExits(state, stage, seen);
}

/** Returns true if the time lies ahead, and then schedules a step for it. */
function isAhead(state: StopState, atMs: number, { nowMs }: Observation): boolean {
  if (atMs > nowMs) wakeBy(state, atMs);
  return atMs > nowMs;
}

function selectReceivers(state: StopState, stage: StageOf<'selecting'>, seen: Observation): void {
  if (isAhead(state, stage.atMs, seen)) return;
  const { program, paused, notified } = state;
  const isService = program.kind === 'service';
  const tree = seen.list();
  const isRootRunning = tree.some(({ pid }) => pid === program.root);
  // Whatever is above a paused process cannot finish, so it must not become a receiver.
  const pausedProcesses = tree.filter(({ pid }) => paused.has(pid));
  pause(state, ancestorsOf(tree, pausedProcesses));

  let receivers = handlersOfTermination(tree, notified, paused, isService);
  // Programs without a handler come last. If a task's root has exited, they are mere leftovers and get SIGKILL.
  const isLast = receivers.length === 0 && (isRootRunning || isService);
  if (isLast) receivers = programsOf(tree, paused);
  const mayEndOutput = receivers.some(({ pid, isRunner }) => isLast || (isRunner === true && paused.has(pid)));
  if (mayEndOutput && stage.mayHaveUnflushedOutput) {
    state.stage = { name: 'selecting', atMs: seen.nowMs + OUTPUT_FLUSH_MS, mayHaveUnflushedOutput: false };
    return;
  }
  recordMissingHandler(state, tree, receivers);
  if (receivers.length === 0) {
    state.wasRootKilled = isRootRunning;
    kill(state);
    return;
  }
  // A launcher keeps running while its workers save, because they may need the rendezvous store that it hosts.
  // Above a service in Node.js, it is paused, because it would hide whether the program died from the signal.
  // MPI has several processes above a program, which all carry its output.
  const keepsRunning = ({ pid, isLauncher, isMpi }: LiveProcess): boolean =>
    isMpi === true ||
    (isLauncher && receivers.some(({ parent, name }) => parent === pid && !(isService && isNodeJs(name))));
  const above = ancestorsOf(tree, receivers).filter((ancestor) => !keepsRunning(ancestor));
  pause(state, above);
  state.receivers = receivers;
  state.stage = { name: 'pausing', tree, untilMs: null };
}

/**
 * If none of the receivers handles the stop signal, records the first program that will be cut off in its work. If the
 * first round finds no such program, the root process is doing the work itself.
 */
function recordMissingHandler(state: StopState, tree: Processes, receivers: Processes): void {
  if (receivers.some(({ handles, isLauncher }) => !isLauncher && handles.includes('SIGTERM'))) return;
  const launchers = tree.filter(({ isLauncher }) => isLauncher).map(({ pid }) => pid);
  const programs = programsOf(tree, new Set([...state.paused, ...launchers]));
  const isFirstRound = state.receivers.length === 0;
  const root = isFirstRound ? tree.find(({ pid }) => pid === state.program.root) : undefined;
  const affected = programs.find(({ name }) => !isPassive(name)) ?? root;
  if (affected === undefined) return;
  // What an earlier round has recorded takes precedence.
  state.outcome = { ...endedWithoutHandler(affected.name, state.program.stopSignal.name), ...state.outcome };
}

function signalOncePaused(state: StopState, stage: StageOf<'pausing'>, seen: Observation): void {
  const { program, paused, receivers } = state;
  // Until SIGSTOP has taken effect, a parent can still reap its child, whose exit status is then lost.
  if (program.kind === 'service' && [...paused].some(seen.isActive)) {
    if (stage.untilMs === null) state.stage = { ...stage, untilMs: seen.nowMs + PAUSE_TIMEOUT_MS };
    else if (seen.nowMs < stage.untilMs) wakeBy(state, seen.nowMs + PAUSE_POLL_INTERVAL_MS);
    if (stage.untilMs === null || seen.nowMs < stage.untilMs) return;
  }
  const containerRoot = program.endsWithRoot ? receivers.find(({ pid }) => pid === program.root) : undefined;
  // Launchers are exempt, because an init process such as tini uses sigtimedwait(2), which /proc does not show.
  if (containerRoot !== undefined && !containerRoot.isLauncher && seen.discardsStopSignal(containerRoot.pid)) {
    state.outcome = killedWithoutHandler(containerRoot.name, program.stopSignal.name);
    kill(state);
    return;
  }
  // A trap that exits without waiting ends the container while its programs are still shutting down. To tell that from
  // a quick, clean stop, these programs are paused for a moment: a shell that waits for them is then still running.
  const shell = program.kind === 'service' && containerRoot?.hasTrap === true ? containerRoot : null;
  const children = shell === null ? [] : childrenWithHandler(state, stage.tree, shell);
  send(state, 'pause', toAll(children, 'SIGSTOP'));
  const deliveries = receivers.map(({ pid, rewritten }) => ({
    pid,
    signal: rewritten?.SIGTERM ?? ('SIGTERM' as const),
  }));
  send(state, 'stop', deliveries);
  const pausedReceivers = receivers.filter(({ pid }) => paused.delete(pid));
  send(state, 'continue', toAll(pausedReceivers, 'SIGCONT'));
  state.isDelivered = false;
  state.stage = { name: 'signaling', trap: shell === null || children.length === 0 ? null : { shell, children } };
}

/**
 * Returns the shell's children that handle the stop signal. Children in another process group are left out, because
 * their shell uses job control and would notice if they were paused.
 */
function childrenWithHandler({ notified, paused }: StopState, tree: Processes, shell: LiveProcess): Processes {
  const others = tree.filter((member) => member !== shell);
  return handlersOfTermination(others, notified, paused).filter(
    ({ group, parent }) => group === shell.group && parent === shell.pid,
  );
}

function afterSignals(state: StopState, { trap }: StageOf<'signaling'>, seen: Observation): void {
  if (trap === null) beginWaiting(state, seen);
  else state.stage = { name: 'watching-trap', trap, untilMs: seen.nowMs + TRAP_EXIT_MS };
}

function checkTrap(state: StopState, { trap, untilMs }: StageOf<'watching-trap'>, seen: Observation): void {
  if (isAhead(state, untilMs, seen)) return;
  if (seen.isRunning(trap.shell)) send(state, 'continue', toAll(trap.children, 'SIGCONT'));
  else state.outcome = killedWithShell(trap.shell.name, trap.children);
  beginWaiting(state, seen);
}

function beginWaiting(state: StopState, seen: Observation): void {
  const { receivers, paused, program } = state;
  // In an image without a shell, the agent can reach only the root process. An init process passes the signal on.
  if (!state.isDelivered && receivers.some(seen.isRunning)) {
    if (paused.delete(program.root)) send(state, 'continue', [{ pid: program.root, signal: 'SIGCONT' }]);
    send(state, 'stop', [{ pid: program.root, signal: 'SIGTERM' }]);
  }
  state.stage = { name: 'waiting', remaining: receivers, signaledMs: seen.nowMs };
}

function collectExits(state: StopState, stage: StageOf<'waiting'>, seen: Observation): void {
  const exited = stage.remaining.filter((receiver) => !seen.isRunning(receiver));
  if (stage.remaining.length === 0) {
    state.stage = { name: 'selecting', atMs: seen.nowMs, mayHaveUnflushedOutput: true };
  } else if (exited.length === 0) {
    wakeBy(state, seen.nowMs + POLL_INTERVAL_MS);
  } else {
    for (const receiver of state.program.kind === 'service' ? exited : []) {
      observeExit(state, receiver, seen.nowMs - stage.signaledMs);
    }
    state.stage = { ...stage, remaining: stage.remaining.filter((receiver) => !exited.includes(receiver)) };
  }
}

/** The exit status of a process stays readable for as long as its parent is paused. */
function observeExit(state: StopState, receiver: LiveProcess, afterMs: number): void {
  const { pid, parent, name, isShell, isLauncher, hasTrap } = receiver;
  const isWorker = isShell ? hasTrap === true : !isLauncher && !isPassive(name);
  if (!isWorker) return;
  if (isNodeJs(name) && afterMs < IMMEDIATE_EXIT_MS) state.endedAtOnce.set(pid, name);
  if (state.paused.has(parent)) emit(state, { type: 'read-exit', pid });
}
