/** Wraps the task worker of core/tasks/worker in an object that keeps its state between steps. */
import type { WorkerEffect, WorkerEvent } from '@synkti/core/tasks/worker/port';
import { summarizeWorker, type WorkerSummary } from '@synkti/core/tasks/worker/summary';
import { countUnsettledTasks, createWorker, stepWorker, type WorkerOptions } from '@synkti/core/tasks/worker/worker';
import type { Context, MonoMs } from '@synkti/core/time';

/** The worker as its host sees it. The host's tests substitute a scripted implementation. */
export interface TaskController {
  step(event: WorkerEvent, context: Context): readonly WorkerEffect[];
  /** Returns when the worker needs its next tick. */
  nextDeadlineMs(): MonoMs;
  /** Returns the number of unfinished tasks, which the node waits for during a drain. */
  countUnfinished(): number;
  /** Returns a summary for the agent's status pages. */
  view(): WorkerSummary;
}

export function createController(options: WorkerOptions, initialContext: Context): TaskController {
  let state = createWorker(options, initialContext);
  return {
    step(event, context) {
      const step = stepWorker(state, event, context);
      state = step.state;
      return step.effects;
    },
    nextDeadlineMs: () => state.wakeMs,
    countUnfinished: () => countUnsettledTasks(state),
    view: () => summarizeWorker(state),
  };
}
