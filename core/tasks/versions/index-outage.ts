/**
 * How long a task that has run before keeps trying to download its pinned packages. The agent repeats the installation
 * within one execution, so the tries use no retry: see agent/tasks/versions/repeated-download.ts.
 */
import { backoffMs } from '../../backoff.ts';
import { sumOf } from '../../sum.ts';
import type { Rng } from '../../time.ts';
import { HOUR_MS, MINUTE_MS, SECOND_MS } from '../../units.ts';
import type { Attempt, Lease } from '../queue/task.ts';

export const DOWNLOAD_PATIENCE_MS = HOUR_MS;
/** A preparation only outlasts a brief failure, because the old node can wait without paying for its successor. */
export const PREPARATION_PATIENCE_MS = 20 * SECOND_MS;

/** @param failures is 0 for the pause after the first failure */
export const downloadPauseMs = (failures: number, rng: Rng): number =>
  backoffMs(failures, rng, 5 * SECOND_MS, 3 * MINUTE_MS);

/** A node that crashes can have recorded only some of these. */
const hasStarted = ({ start, usage, checkpoints, exitCode }: Attempt): boolean =>
  (start ?? usage ?? checkpoints ?? exitCode) !== null;

/**
 * Returns how long an execution may keep trying. The executions since the program last ran share the hour, so neither
 * further moves nor retries prolong it. A task that has never run gets no time.
 * @param isResumed true if the execution starts from a checkpoint, which can be that of an earlier run
 */
export function downloadPatienceMs(
  { attempts }: Pick<Lease, 'attempts'>,
  fencingToken: number,
  isResumed: boolean,
): number {
  const earlier = attempts.filter((attempt) => attempt.fencingToken < fencingToken);
  const last = earlier.findLastIndex(hasStarted);
  if (last < 0 && !isResumed) return 0;
  const spentMs = sumOf(earlier.slice(last + 1), ({ startedMs, endedMs }) => (endedMs ?? startedMs) - startedMs);
  return Math.max(0, DOWNLOAD_PATIENCE_MS - spentMs);
}
