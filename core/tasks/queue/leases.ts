/** Builds the next content of a lease for each change of a task's state. This code does not depend on S3. */
import { FORMAT } from '../../formats.js';
import type { WallMs } from '../../time.js';
import type { Room, WorkerIdentity, WorkerState } from '../worker/state.js';
import { type Attempt, type Lease, MAX_ATTEMPTS, MAX_TAIL, type Run, type TaskSpec } from './task.js';

/**
 * The limit for consecutive executions that were lost because of their node and made no progress. The task itself may
 * cause these problems, so it then counts as failed. Fewer than one in ten node losses happen without notice.
 */
export const MAX_LOST = 20;
/** If there are too many attempts, this number of the first ones is kept. */
const FIRST_ATTEMPTS = 10;

/**
 * The length of a free lease is divisible by this number, and other leases have another length. Listings return lengths
 * but no contents, so nodes can find free leases without a read. The length is only a hint.
 */
const FREE_LENGTH = 16;

export function writeLease(lease: Lease): string {
  const text = JSON.stringify(lease);
  const over = new TextEncoder().encode(text).length % FREE_LENGTH;
  if (lease.state === 'free') return text + ' '.repeat((FREE_LENGTH - over) % FREE_LENGTH);
  return over === 0 ? `${text} ` : text;
}

/** Guesses from the length in a listing whether a lease is free. */
export const isApparentlyFree = (bytes: number): boolean => bytes > 0 && bytes % FREE_LENGTH === 0;

/** Returns a unique nonce, so that the bodies and ETags of two writes always differ. */
export const newNonce = (state: WorkerState): string => `${state.life}-${(state.nextNonce++).toString(36)}`;

/**
 * Claims a lease for this node. `previous` is the free or expired lease, and `ranMs` the duration of its last
 * execution.
 */
export function claimedLease(state: WorkerState, spec: TaskSpec, previous: Lease | null, ranMs: number | null): Lease {
  const { identity, room } = state.options;
  const attempts = closeLost(previous, ranMs, state.wallMs);
  const fencingToken = (previous?.fencingToken ?? 0) + 1;
  const mine = newAttempt(identity, room, spec, fencingToken, state.wallMs);
  return {
    ...(previous ?? unclaimedLease(spec)),
    state: 'held',
    fencingToken,
    holder: identity.id,
    nonce: newNonce(state),
    attempts: trimmed([...attempts, mine]),
    saveProblem: null,
  };
}

/** The state of a run before its first lease. */
export const unclaimedLease = ({ id, run }: Run): Lease => ({
  format: FORMAT.lease,
  id,
  run,
  state: 'free',
  fencingToken: 0,
  holder: null,
  nonce: '',
  checkpoint: null,
  progress: null,
  attempts: [],
  failures: 0,
  saveProblem: null,
  tail: '',
});

/** Marks a task as failed because it lost its node too often. No node runs it again. */
export function unrecoverableLease(state: WorkerState, previous: Lease, ranMs: number | null): Lease {
  const sentence = `The task failed because ${MAX_LOST} executions in a row were lost because of their node and made no progress.`;
  return {
    ...previous,
    state: 'failed',
    fencingToken: previous.fencingToken + 1,
    holder: null,
    nonce: newNonce(state),
    attempts: closeLost(previous, ranMs, state.wallMs),
    tail: lastOf(`${previous.tail}${previous.tail === '' || previous.tail.endsWith('\n') ? '' : '\n'}${sentence}\n`),
  };
}

/** Counts the latest executions that were lost without a new checkpoint, including the current one. */
export function lostInARow(lease: Lease): number {
  const since = lease.checkpoint?.fencingToken ?? 0;
  let lost = 0;
  for (const attempt of [...lease.attempts].reverse()) {
    const isLost = attempt.end === 'lost' || (attempt.end === null && lease.state === 'held');
    if (!isLost || attempt.fencingToken <= since) break;
    lost++;
  }
  return lost;
}

export interface Closing {
  readonly end: Exclude<Attempt['end'], null>;
  readonly exitCode: number | null;
  readonly redoneMs: number;
}

/** Returns the next content of a lease that this node holds. */
export function changedLease(
  state: WorkerState,
  lease: Lease,
  change: Partial<Omit<Lease, 'format' | 'id' | 'run' | 'nonce' | 'attempts'>>,
  closing: Closing | null,
): Lease {
  const attempts =
    closing === null ? lease.attempts : closed(lease.attempts, lease.fencingToken, closing, state.wallMs);
  return { ...lease, ...change, attempts, nonce: newNonce(state) };
}

/** Adds this node's execution to a lease that a peer wrote for it. */
export function withOwnAttempt(state: WorkerState, lease: Lease, spec: TaskSpec): Lease {
  const { identity, room } = state.options;
  if (lease.attempts.some((a) => a.fencingToken === lease.fencingToken)) return lease;
  return {
    ...lease,
    attempts: trimmed([...lease.attempts, newAttempt(identity, room, spec, lease.fencingToken, state.wallMs)]),
  };
}

export const committedMs = (lease: Pick<Lease, 'checkpoint'> | null, spec: TaskSpec): number =>
  (lease?.checkpoint ?? spec.resume)?.doneMs ?? 0;

/** Returns the end of the text, up to the maximum length in a lease. */
export const lastOf = (text: string): string => text.slice(-MAX_TAIL);

function newAttempt(
  identity: WorkerIdentity,
  room: Room,
  spec: TaskSpec,
  fencingToken: number,
  wallMs: WallMs,
): Attempt {
  const part = (need: number, whole: number): number => (whole > 0 ? Math.min(1, need / whole) : 0);
  const share = Math.max(part(spec.memoryMiB, room.memoryMiB), part(spec.gpuMemoryMiB, room.gpuMemoryMiB));
  return {
    fencingToken,
    instanceId: identity.id,
    instanceType: identity.instanceType,
    zone: identity.zone,
    lifecycle: identity.lifecycle,
    startedMs: wallMs,
    endedMs: null,
    end: null,
    exitCode: null,
    share: Math.round(share * 10_000) / 10_000,
    redoneMs: 0,
  };
}

/** Closes the attempt of a holder that failed without notice. Its last renewal proves a minimum duration. */
function closeLost(lease: Lease | null, ranMs: number | null, wallMs: WallMs): readonly Attempt[] {
  if (lease === null) return [];
  const open = lease.attempts.find((a) => a.fencingToken === lease.fencingToken && a.end === null);
  if (lease.state !== 'held' || open === undefined) return lease.attempts;
  const endedMs = ranMs === null ? wallMs : Math.max(open.startedMs, open.startedMs + Math.round(ranMs));
  const keptBefore = lease.attempts
    .filter((a) => a !== open && a.endedMs !== null)
    .reduce((sum, a) => sum + Math.max(0, (a.endedMs ?? 0) - a.startedMs - a.redoneMs), 0);
  const saved =
    lease.checkpoint?.fencingToken === lease.fencingToken ? Math.max(0, lease.checkpoint.doneMs - keptBefore) : 0;
  const redoneMs = Math.round(Math.max(0, endedMs - open.startedMs - saved));
  return closed(lease.attempts, lease.fencingToken, { end: 'lost', exitCode: null, redoneMs }, endedMs as WallMs);
}

/** Ends the current execution. */
export function closed(
  attempts: readonly Attempt[],
  fencingToken: number,
  closing: Closing,
  wallMs: WallMs,
): readonly Attempt[] {
  return attempts.map((attempt) =>
    attempt.fencingToken === fencingToken && attempt.end === null
      ? { ...attempt, ...closing, endedMs: Math.max(wallMs, attempt.startedMs) as WallMs }
      : attempt,
  );
}

function trimmed(attempts: readonly Attempt[]): readonly Attempt[] {
  if (attempts.length <= MAX_ATTEMPTS) return attempts;
  return [...attempts.slice(0, FIRST_ATTEMPTS), ...attempts.slice(FIRST_ATTEMPTS - MAX_ATTEMPTS)];
}
