/**
 * The time by the clock of AWS. A schedule decides for the whole cluster, so one node with a wrong clock must not apply
 * it at the wrong hour. AWS rejects a request with a wrong time, but its SDK then corrects the signatures by itself.
 */
import type { StoredText } from '../cloud/calls.ts';
import { after, type WallMs } from '../time.ts';
import type { ReadonlyState, Writable } from './access.ts';
import type { Step } from './step.ts';

/** S3 reports whole seconds, and its response takes time. Within this limit, the node's own clock is more exact. */
const TOLERANCE_MS = 10_000;

/** Remembers the time of a response from S3. */
export function noteAwsTime(state: Writable<'awsClock'>, stored: StoredText | null, { nowMs }: Step): void {
  if (stored?.awsNowMs !== undefined) state.awsClock = { wallMs: stored.awsNowMs, atMs: nowMs };
}

/** Continues the last known time with the monotonic clock. Until a response has a time, this is the node's own. */
export function awsTimeMs({ awsClock }: ReadonlyState, { nowMs, wallMs }: Step): WallMs {
  if (awsClock === null) return wallMs;
  const awsMs = after(awsClock.wallMs, nowMs - awsClock.atMs);
  return Math.abs(awsMs - wallMs) <= TOLERANCE_MS ? wallMs : awsMs;
}
