/** The times that apply to an outage of S3. Most of them shrink with a short lease. */

import { MINUTE_MS, SECOND_MS } from '../../../units.ts';
import type { ReadonlyState } from '../access.ts';

/** How long a node waits for S3 to return. This is ten minutes, and a margin for noticing that it has. */
export const MAX_OUTAGE_MS = 11 * MINUTE_MS;

const shareOfLease = ({ options }: ReadonlyState, share: number, maxMs: number): number =>
  Math.min(maxMs, Math.floor(options.workload.leaseMs * share));

/** Requests must fail for this long before a node says that it lacks S3. A lower value also reports single errors. */
export const lossDelayMs = (state: ReadonlyState): number => shareOfLease(state, 1 / 6, 10 * SECOND_MS);

/** The longest delay between two attempts of a node that waits for S3. A higher value leaves expired leases to others. */
export const outageRetryMs = (state: ReadonlyState): number =>
  Math.max(state.timings.retryMs, shareOfLease(state, 1 / 12, 5 * SECOND_MS));

/** S3 returns to the nodes at different times, so they wait this long for each other. It covers a timeout and a retry. */
export const recoveryGraceMs = (state: ReadonlyState): number => shareOfLease(state, 1 / 2, 30 * SECOND_MS);
