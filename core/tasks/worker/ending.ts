/**
 * Handles a program that ended by itself. The node keeps the lease until it has uploaded what the task left: the output
 * folder after a success, or the last marked checkpoint after a failure. Then the task is done, failed, or free for
 * another attempt.
 */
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
const NO_OUTPUT = 'The output folder is empty, so the checkpoints of the task are kept.';

/** Returns true if the lease is being written. Otherwise an upload is in progress, and the lease needs its renewals. */
export function settleEnded(state: WorkerState, held: Held, lease: Lease): boolean {
  const { ended, saves } = held;
  if (ended === null) return false;
  if (howItEnded(held) === 'done') return complete(state, held, lease, ended);
  if (saves.markerMs !== null && !isOutOfTime(state)) {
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
  if (output === 'uploading') {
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
  held.output = null;
  held.ended = { ...held.ended, problem, isNodeProblem: event.isNodeProblem, tail: withLine(held.ended.tail, problem) };
}

function fail(state: WorkerState, held: Held, lease: Lease, ended: Ended): void {
  const { exitCode, signal, problem, isNodeProblem } = ended;
  const kept = newest(held, lease);
  const other = isSuspect(held, ended) ? (held.origin?.otherState ?? null) : null;
  const tail = other === null ? ended.tail : withLine(ended.tail, isQuietState(other) ? OLDER_STATE : NEWER_STATE);
  const failures = lease.failures + (isNodeProblem ? 0 : 1);
  const outcome = failures > held.spec.retries ? 'failed' : 'free';
  const change = { state: outcome, holder: null, checkpoint: other ?? kept, failures, tail } as const;
  const next = changedLease(state, lease, change, closingOf(state, held, change, isNodeProblem ? 'lost' : 'failed'));
  log(state, 'warn', 'task-failed', { task: held.key, exitCode, signal, failures, isNodeProblem, problem });
  beginWrite(state, held, next, outcome);
}

const newest = ({ saves }: Held, lease: Lease): CheckpointRef | null => saves.uncommitted ?? lease.checkpoint;

/** Checks if the program may have failed because the state that it started from is incomplete. */
const isSuspect = ({ saves, startedMs }: Held, ended: Ended): boolean =>
  saves.markerMs === null && !saves.hasNewState && ended.problem === null && ended.atMs - (startedMs ?? 0) < SOON_MS;

const withLine = (text: string, line: string): string =>
  lastOf(`${text}${text === '' || text.endsWith('\n') ? '' : '\n'}${line}\n`);
