/** Compares the stop of a task in a rehearsal with the limits of a node in AWS. Pure. */

import { seconds } from '@synkti/client/checks';
import { planDrain } from '@synkti/core/drain/plan';
import { SETTLE_MS } from '@synkti/core/placement/evacuate';
import { DEFAULT_POLICY } from '@synkti/core/spec/policy';
import { saveTimeoutMs, stopTimes } from '@synkti/core/tasks/worker/drain/stop-times';
import { REAL_NOTICE_MS } from '../../timings.ts';
import { type OwnExecution, type Stop, wasCutShort } from './executions.ts';
import type { OwnTaskSpec } from './facts.ts';

/** How long after a real notice a node kills its workloads. */
export const REAL_STOP_MS = planDrain(REAL_NOTICE_MS, DEFAULT_POLICY, 0).stoppedBy;
/** The part of a real notice that tasks have for their saves and uploads. */
export const REAL_WINDOW_MS = REAL_STOP_MS - SETTLE_MS;
/** A node learns of a notice up to a second late, and a program needs a moment to end. */
const TOLERANCE_MS = 3_000;

/** The latest times of the signals on a real node, after the first one. Large uploads make them earlier. */
export function realSignals({ stopTimeoutMs }: OwnTaskSpec, { notified }: Stop) {
  const times = stopTimes(REAL_WINDOW_MS, 0, stopTimeoutMs);
  const terminateMs = notified ? times.terminateMs : 0;
  const timeoutMs = terminateMs + saveTimeoutMs(stopTimeoutMs);
  return { terminateMs, killMs: Math.min(timeoutMs, times.killMs), isLimitedByStopTimeout: timeoutMs < times.killMs };
}

/** The longest time for a save on a real node. A program that was not seen to survive SIGTERM has only until then. */
function realSaveLimitMs(task: OwnTaskSpec, stop: Stop): number {
  const { terminateMs, killMs } = realSignals(task, stop);
  const survives = stop.endedBy !== 'SIGTERM' && stop.terminatedAfterMs !== null;
  return stop.notified && !survives ? terminateMs : killMs;
}

/** A complete save of a program after the first signal, and its upload. */
export interface Timing {
  readonly saveMs: number;
  readonly uploadMs: number;
  readonly bytes: number;
  readonly saveLimitMs: number;
  readonly fitsRealNotice: boolean;
  /** The upload rate that a real node needs for the rest of its notice. */
  readonly neededBytesPerSecond: number;
}

/** Null: the program ended before it had saved, or nothing was uploaded. */
export function timingOf(task: OwnTaskSpec, execution: OwnExecution): Timing | null {
  const { stop, upload } = execution;
  if (stop === null || upload === null || wasCutShort(execution)) return null;
  const { saveMs, terminatedAfterMs } = stop;
  const saveLimitMs = realSaveLimitMs(task, stop);
  // A program that saved only after SIGTERM may wait for it, and a real node sends it later.
  const isAfterSigterm = terminatedAfterMs !== null && saveMs > terminatedAfterMs;
  const delayMs = isAfterSigterm ? Math.max(0, realSignals(task, stop).terminateMs - terminatedAfterMs) : 0;
  const leftMs = REAL_WINDOW_MS - Math.min(saveMs + delayMs, saveLimitMs);
  return {
    saveMs,
    uploadMs: upload.ms,
    bytes: upload.bytes,
    saveLimitMs,
    fitsRealNotice: saveMs <= saveLimitMs && saveMs + upload.ms <= REAL_WINDOW_MS,
    neededBytesPerSecond: Math.ceil((1_000 * upload.bytes) / leftMs),
  };
}

const RERUN = 'To test that, add --notice 120s.';

/** What a real node would have done with a program that ran out of time here. */
export function realSaveText(task: OwnTaskSpec, stop: Stop): string {
  const limitMs = realSaveLimitMs(task, stop);
  if (limitMs > stop.endedAfterMs + TOLERANCE_MS)
    return `A real node would have waited up to ${seconds(limitMs)}. ${RERUN}`;
  return `A real node waits ${limitMs < stop.endedAfterMs - TOLERANCE_MS ? `only ${seconds(limitMs)}` : 'no longer'}.`;
}

/** What a real node would have done with an upload or a task that the end of the node cut short. */
export const realNoticeText = (noticeMs: number): string =>
  noticeMs < REAL_NOTICE_MS
    ? `A real node would have had ${seconds(REAL_NOTICE_MS)} instead of ${seconds(noticeMs)}. ${RERUN}`
    : 'A real node has no more time.';
