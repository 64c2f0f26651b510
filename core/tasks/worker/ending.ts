/**
 * Handles a program that ended by itself. The node keeps the lease until it has uploaded what the task left: the output
 * folder after a success, or the last marked checkpoint after a failure. Then the task is done, failed, or free for
 * another attempt.
 */
import { showSpan } from '../../text/format.js';
import { after } from '../../time.js';
import { isQuietState } from '../queue/checkpoint-states.js';
import { outputPrefix } from '../queue/keys.js';
import { changedLease, lastOf } from '../queue/leases.js';
import type { CheckpointRef, Lease } from '../queue/task.js';
import { executionOf, log } from './calls.js';
import type { WorkerEvent } from './port.js';
import { closingOf, howItEnded } from './program.js';
import { beginWrite } from './register.js';
import { beginSave, hasUnsavedState, isOutOfTime, MAX_SAVE_MS } from './saves.js';
import type { Ended, Held, WorkerState } from './state.js';

/** A task that fails within this time after it resumed from an unconfirmed checkpoint may have failed because of it. */
const SOON_MS = 600_000;

const OLDER_STATE =
  'The task failed soon after it resumed from a checkpoint without a marker, which may be incomplete. Its next execution starts from the older state in which the folder was quiet.';
const NEWER_STATE =
  'The task also failed with the older state of its checkpoint folder. Its next execution starts from the newest state.';
/** Shells and Docker report a fatal signal as 128 plus its number on Linux. */
const SIGNAL_CODES: ReadonlyMap<number | null, string> = new Map([
  [132, 'SIGILL'],
  [134, 'SIGABRT'],
  [135, 'SIGBUS'],
  [137, 'SIGKILL'],
  [139, 'SIGSEGV'],
]);
const NO_OUTPUT = 'The output folder is empty, so the checkpoints of the task are kept.';

/** Returns true if the lease is being written. Otherwise an upload is in progress, and the lease needs its renewals. */
export function settleEnded(state: WorkerState, held: Held, lease: Lease): boolean {
  const { ended, saves } = held;
  if (ended === null) return false;
  if (howItEnded(held) === 'done') return complete(state, held, lease, ended);
  // A program that crashed may have been writing, but one that was stopped had the time to save.
  if ((saves.markerMs !== null || held.stop === 'time-limit') && !isOutOfTime(state)) {
    if (saves.sending === null && hasUnsavedState(held)) beginSave(state, held, after(state.nowMs, MAX_SAVE_MS), true);
    if (saves.sending !== null) return false;
  }
  fail(state, held, lease, ended);
  return true;
}

function complete(state: WorkerState, held: Held, lease: Lease, { exitCode, tail }: Ended): boolean {
  const { output, spec } = held;
  if (spec.output !== undefined && output === null) {
    held.output = 'uploading';
    state.emit({ type: 'save-output', ...executionOf(held), prefix: outputPrefix(spec, held.fencingToken) });
    return false;
  }
  if (output === 'uploading' || output === 'failed') {
    if (!isOutOfTime(state)) return false;
    // The node ends before the upload does. The next execution produces the output again.
    log(state, 'warn', 'output-not-saved', { ...executionOf(held), why: 'not enough time' });
    const change = { state: 'free', holder: null, checkpoint: newest(held, lease), tail } as const;
    beginWrite(state, held, changedLease(state, lease, change, closingOf(state, held, change, 'interrupted')), 'free');
    return true;
  }
  const change = {
    ...({ state: 'done', holder: null, progress: 1 } as const),
    tail: output?.files === 0 ? withLine(tail, NO_OUTPUT) : tail,
    ...(output === null ? {} : { output, checkpoint: newest(held, lease) }),
  };
  beginWrite(state, held, changedLease(state, lease, change, { end: 'done', exitCode, redoneMs: 0 }), 'done');
  return true;
}

export function handleOutput(
  state: WorkerState,
  held: Held,
  event: WorkerEvent & { readonly type: 'output-saved' | 'output-failed' },
): void {
  if (held.output !== 'uploading' || held.ended === null) return;
  if (event.type === 'output-saved') {
    const { files, bytes, note } = event;
    held.output = { fencingToken: held.fencingToken, files, bytes };
    if (note !== null) held.ended = { ...held.ended, tail: withLine(held.ended.tail, note) };
    return;
  }
  log(state, 'warn', 'output-not-saved', { ...executionOf(held), why: event.why });
  const problem = `cannot upload the output folder: ${event.why}`;
  held.output = 'failed';
  held.ended = { ...held.ended, problem, isNodeProblem: event.isNodeProblem, tail: withLine(held.ended.tail, problem) };
}

function fail(state: WorkerState, held: Held, lease: Lease, ended: Ended): void {
  const { exitCode, signal, problem, isNodeProblem } = ended;
  const kept = newest(held, lease);
  const other = isSuspect(held, ended) ? (held.origin?.otherState ?? null) : null;
  const notes = [causeOf(held, ended), other && (isQuietState(other) ? OLDER_STATE : NEWER_STATE)];
  const tail = notes.reduce<string>((text, line) => (line === null ? text : withLine(text, line)), ended.tail);
  const failures = lease.failures + (isNodeProblem ? 0 : 1);
  const outcome = failures > held.spec.retries || held.stop === 'time-limit' ? 'failed' : 'free';
  const change = { state: outcome, holder: null, checkpoint: other ?? kept, failures, tail } as const;
  const next = changedLease(state, lease, change, closingOf(state, held, change, isNodeProblem ? 'lost' : 'failed'));
  log(state, 'warn', 'task-failed', { task: held.key, exitCode, signal, failures, isNodeProblem, problem });
  beginWrite(state, held, next, outcome);
}

/** Explains an end for which the program's own output has no reason. */
function causeOf({ stop, spec }: Held, { signal, exitCode, problem }: Ended): string | null {
  if (stop === 'time-limit') return `The task reached its time limit of ${showSpan(spec.timeLimitMs ?? 0)}.`;
  if (problem !== null) return null;
  if (signal !== null) return `The task was ended by the signal ${signal}.`;
  const behind = SIGNAL_CODES.get(exitCode);
  return behind === undefined ? null : `Exit code ${exitCode} usually means that the signal ${behind} ended the task.`;
}

const newest = ({ saves }: Held, lease: Lease): CheckpointRef | null => saves.uncommitted ?? lease.checkpoint;

/** Checks if the program may have failed because the state that it started from is incomplete. */
const isSuspect = ({ saves, startedMs, stop }: Held, ended: Ended): boolean =>
  stop === null &&
  saves.markerMs === null &&
  !saves.hasNewState &&
  ended.problem === null &&
  ended.atMs - (startedMs ?? 0) < SOON_MS;

const withLine = (text: string, line: string): string =>
  lastOf(`${text}${text === '' || text.endsWith('\n') ? '' : '\n'}${line}\n`);
