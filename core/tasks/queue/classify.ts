/**
 * Decides whether a task in the queue waits, runs, or has ended. Its readers have different budgets, so each chooses which
 * leases to read. A listing tells almost everything, because it has the age of a lease, and its size shows whether it is free.
 */
import { isApparentlyFree } from './leases.ts';
import type { Lease } from './task.ts';

/** What a reader has seen of a task's lease. */
export interface SeenLease {
  readonly bytes: number;
  /** The time since its last write, by the clock of S3. */
  readonly ageMs: number;
  /** It is absent or null if the lease was not read, or is invalid. */
  readonly lease?: Lease | null | undefined;
}

/** A `silent` lease has not been read. Its task has either ended or lost its node, and counts as waiting until someone knows. */
export type QueueState = 'waiting' | 'running' | 'silent' | 'done' | 'failed' | 'canceled';

/** @param seen undefined if the task has no lease */
export function classifyTask(seen: SeenLease | undefined, leaseMs: number): QueueState {
  if (seen === undefined) return 'waiting';
  const { bytes, ageMs, lease } = seen;
  if (lease == null) return isApparentlyFree(bytes) ? 'waiting' : ageMs <= leaseMs ? 'running' : 'silent';
  if (lease.state === 'free') return 'waiting';
  if (lease.state === 'held') return ageMs <= leaseMs ? 'running' : 'waiting';
  return lease.state;
}

export const isFinal = (state: QueueState | Lease['state']): state is 'done' | 'failed' | 'canceled' =>
  state === 'done' || state === 'failed' || state === 'canceled';
