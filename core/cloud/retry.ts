/** Retries a script that failed, for as long as the function has time. */

import type { MonoMs } from '../time.ts';
import { SECOND_MS } from '../units.ts';
import type { CloudResult } from './calls.ts';
import { now, pause, type Script } from './script.ts';

export interface RetryOptions {
  /** The time after which the script stops trying. */
  readonly untilMs: MonoMs;
  /**
   * How long to retry configuration errors. They are usually permanent, but new permissions and roles take a while to
   * propagate through AWS. A higher value delays the error message for a real mistake.
   */
  readonly configRetryMs: number;
}

const RETRY_PAUSE_MS = 2 * SECOND_MS;

/** Runs `attempt` until it succeeds or time runs out, and returns its last result. */
export function* withRetries<T>(
  attempt: () => Script<CloudResult<T>>,
  { untilMs, configRetryMs }: RetryOptions,
): Script<CloudResult<T>> {
  const start = yield* now();
  for (;;) {
    const result = yield* attempt();
    const { nowMs } = yield* now();
    if (result.ok || nowMs >= untilMs) return result;
    // A resource that was just created can be missing for the same reason as a new permission.
    const isLikelyPermanent = result.error.kind === 'configuration' || result.error.kind === 'not-found';
    if (isLikelyPermanent && nowMs - start.nowMs >= configRetryMs) return result;
    yield* pause(RETRY_PAUSE_MS);
  }
}
