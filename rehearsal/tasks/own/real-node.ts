/** Compares the stop of a task in a rehearsal with the limits of a node in AWS. Pure. */
import { seconds } from '../../../cluster/checks/checks.js';
import { settleMsOf } from '../../../core/placement/evacuate.js';
import type { OwnExecution, Stop } from './executions.js';
import type { OwnTaskSpec } from './facts.js';

/** EC2 announces an interruption this long before it. */
export const REAL_NOTICE_MS = 120_000;
/** The part of a real notice that tasks have for their saves and uploads. */
export const REAL_WINDOW_MS = REAL_NOTICE_MS - settleMsOf(REAL_NOTICE_MS);

/** The longest time that a real node waits for a program after the first signal. */
export function realSaveLimitMs({ stopTimeoutMs }: OwnTaskSpec, _stop: Stop): number {
  return Math.min(stopTimeoutMs, REAL_WINDOW_MS / 2);
}

/** A complete save of a program after the first signal, and its upload. */
export interface Timing {
  readonly saveMs: number;
  readonly uploadMs: number;
  readonly bytes: number;
  readonly saveLimitMs: number;
  readonly fitsRealNotice: boolean;
  /** The upload rate that a real node needs for the rest of its notice. Null: no time is left. */
  readonly neededBytesPerSecond: number | null;
}

/** Null: the program did not save, or its end cut the measurement short. */
export function timingOf(task: OwnTaskSpec, { stop, upload }: OwnExecution): Timing | null {
  if (stop === null || upload === null) return null;
  if (stop.endedBy !== 'exit' && stop.notified && !stop.marked) return null;
  if (stop.endedBy === 'SIGKILL' && !stop.marked) return null;
  const { saveMs } = stop;
  const saveLimitMs = realSaveLimitMs(task, stop);
  const leftMs = REAL_WINDOW_MS - saveMs;
  return {
    saveMs,
    uploadMs: upload.ms,
    bytes: upload.bytes,
    saveLimitMs,
    fitsRealNotice: saveMs <= saveLimitMs && upload.ms <= leftMs,
    neededBytesPerSecond: leftMs > 0 ? Math.ceil((1_000 * upload.bytes) / leftMs) : null,
  };
}

const RERUN = 'To test that, add --notice 120s.';

/** What a real node would have done with a program that ran out of time here. */
export function realSaveText(task: OwnTaskSpec, stop: Stop): string {
  const limitMs = realSaveLimitMs(task, stop);
  // The node learns of a notice up to a second late.
  if (limitMs > stop.allowedMs + 2_000) return `A real node would have waited up to ${seconds(limitMs)}. ${RERUN}`;
  return `A real node waits ${limitMs < stop.allowedMs - 2_000 ? `only ${seconds(limitMs)}` : 'no longer'}.`;
}

/** What a real node would have done with an upload or a task that the end of the node cut short. */
export const realNoticeText = (noticeMs: number): string =>
  noticeMs < REAL_NOTICE_MS
    ? `A real node would have had ${seconds(REAL_NOTICE_MS)} instead of ${seconds(noticeMs)}. ${RERUN}`
    : 'A real node has no more time.';
