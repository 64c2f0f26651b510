/** Waits for batch tasks in a program, like `synkti tasks follow`. */

import { AwsFailure } from '@synkti/aws/explain';
import { pause } from '@synkti/aws/pause';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import type { Session } from '@synkti/client';
import { obstacleAdvice } from '@synkti/core/tasks/gates/blockage';
import { parseTaskKey } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { findTasks, type TaskQueue } from '@synkti/jobs';
import { withContinuedObstacles } from '@synkti/jobs/continue';
import { TemporaryClusterError } from './error.ts';
import type { AwsOptions } from './options-aws.ts';
import { statusesOf, withQueue } from './tasks.ts';
import type { TaskResult } from './types.ts';

export interface WaitOptions extends AwsOptions {
  /** Default: SYNKTI_CLUSTER, or the only cluster of the Region. */
  readonly cluster?: string;
  /** Ends the wait. The tasks continue. */
  readonly signal?: AbortSignal;
}

const INTERVAL_MS = 2_000;
/** Tasks continue while AWS does not answer, so only this many failed reads in a row end the wait. */
const MAX_FAILURES = 30;

/** Returns the results in the order of the IDs. An array has one for each of its tasks. @throws TemporaryClusterError */
export async function waitForTasks(ids: readonly string[], options: WaitOptions = {}): Promise<TaskResult[]> {
  return withQueue(ids, options, async (queue, session) => {
    const tasks = await endedTasks(queue, session, ids, options.signal ?? new AbortController().signal);
    return (await statusesOf(queue.store, tasks)) as TaskResult[];
  });
}

async function endedTasks(
  queue: TaskQueue,
  session: Session,
  ids: readonly string[],
  signal: AbortSignal,
): Promise<readonly TaskView[]> {
  const tasks = new Map((await findTasks(queue, ids)).tasks.map((task) => [task.key, task]));
  for (let failures = 0; ;) {
    const unfinished = [...tasks.values()].flatMap(({ key, state }) => (isFinal(state) ? [] : key));
    if (unfinished.length === 0) return [...tasks.values()];
    const obstacles = unfinished.map((key) => tasks.get(key)?.blocked?.obstacle ?? null);
    // If all remaining tasks wait for a failed or canceled one, the wait would never end without a retry.
    if (obstacles[0] != null && !obstacles.includes(null)) {
      const ids = several(
        unfinished.map((key) => parseTaskKey(key).id),
        3,
      );
      const [first] = await withContinuedObstacles(
        queue,
        [...tasks.values()].filter(({ key }) => key === unfinished[0]),
      );
      const advice = obstacleAdvice(first?.blocked?.obstacle ?? obstacles[0]);
      throw new TemporaryClusterError('BLOCKED', `Cannot start ${ids}. ${advice}`);
    }
    await pause(INTERVAL_MS, signal);
    if (signal.aborted) throw new TemporaryClusterError('ABORTED', 'The wait was canceled. The tasks continue.');
    try {
      for (const task of (await findTasks(queue, unfinished)).tasks) tasks.set(task.key, task);
      failures = 0;
    } catch (error) {
      if (++failures >= MAX_FAILURES || !(session.explain(error) instanceof AwsFailure)) throw error;
    }
  }
}
