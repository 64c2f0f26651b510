/** Measures how much work the faults of a run have cost, by a comparison with the undisturbed run. Pure. */

import type { TimelineEvent } from '@synkti/client/checks';
import { sum } from '@synkti/core/sum';
import { SECOND_MS } from '@synkti/core/units';
import { executionsOf, isEmpty, wasInterrupted } from '../tasks/own/executions.ts';
import type { OwnTask } from '../tasks/own/facts.ts';

export interface RepeatedWork {
  /** The number of tasks whose program a fault has stopped. */
  readonly interrupted: number;
  /** The running time of all tasks in the undisturbed run. */
  readonly workMs: number;
  readonly repeatedMs: number;
  /** The keys of the tasks that needed nearly their whole time again, although they had received a checkpoint. */
  readonly startedOver: readonly string[];
  /** The keys of those that needed less. */
  readonly resumed: readonly string[];
}

const STARTED_OVER_SHARE = 0.93;
/** The time of a shorter task is mostly that of its start, so it would seem to start over even if it resumed. */
const MIN_TELLING_MS = 8 * SECOND_MS;

export function repeatedWork(
  tasks: readonly OwnTask[],
  undisturbed: readonly OwnTask[],
  events: readonly TimelineEvent[],
): RepeatedWork {
  const lengths = new Map(undisturbed.map((task) => [task.key, executionsOf(task, []).at(-1)?.workedMs ?? 0]));
  const interrupted = tasks
    .map((task) => ({ task, executions: executionsOf(task, []), usualMs: lengths.get(task.key) ?? 0 }))
    .filter(({ executions }) => executions.some(wasInterrupted));
  // Either figure can be too low, so the larger one counts: a lease cannot know whether a program has used its
  // checkpoint, and a measured time varies with the machine's load.
  const repeated = interrupted.map(({ task, executions, usualMs }) =>
    Math.max(runningMs(task, events) - usualMs, sum(executions.map(({ redoneMs }) => redoneMs))),
  );
  const restored = interrupted.flatMap(({ task, executions, usualMs }) => {
    const { restored = null, workedMs = 0 } = executions.at(-1) ?? {};
    const isSlow = workedMs >= STARTED_OVER_SHARE * usualMs;
    return isEmpty(restored) || usualMs < MIN_TELLING_MS ? [] : { key: task.key, isSlow };
  });
  return {
    interrupted: interrupted.length,
    workMs: sum([...lengths.values()]),
    repeatedMs: sum(repeated),
    startedOver: restored.flatMap(({ key, isSlow }) => (isSlow ? key : [])),
    resumed: restored.flatMap(({ key, isSlow }) => (isSlow ? [] : key)),
  };
}

/** How long the program of a task ran in all its executions. */
function runningMs(task: OwnTask, events: readonly TimelineEvent[]): number {
  const times = executionsOf(task, []).map(({ fencingToken, end, workedMs, stop }) => {
    const started = task.events.find((one) => one.code === 'task-started' && one.fencingToken === fencingToken);
    // The lease of a crashed node knows only its last renewal.
    const died = end === 'lost' && events.find((one) => one.type === 'died' && one.instanceId === started?.instanceId);
    return died && started !== undefined ? died.atMs - started.atMs : workedMs + (stop?.endedAfterMs ?? 0);
  });
  return sum(times);
}
