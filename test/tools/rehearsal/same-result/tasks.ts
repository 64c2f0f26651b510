import type { Attempt } from '../../../../core/tasks/queue/task.js';
import type { OwnTask } from '../../../../tools/rehearsal/tasks/own/facts.js';
import { attempt, lease } from '../tasks/facts.js';
import { type Changes, event, factsWith } from '../tasks/own-facts.js';

export const lineOf = (id: string, ...after: readonly string[]) => ({ id, after, hasExpectedTime: false });

/** A task that runs for 10 s, saves in 2 s, and ends after 5 s on another node. */
export function interrupted(changes: Changes = {}): OwnTask {
  const [task] = factsWith(changes).tasks;
  if (task === undefined) throw new Error('The facts have no task.');
  return { line: lineOf('one'), ...task };
}

export function undisturbed(lengthMs: number, changes: Partial<OwnTask> = {}): OwnTask {
  const attempts = [{ ...attempt(1, 'i-a', 'done'), startedMs: 0, endedMs: lengthMs }] as Attempt[];
  return {
    ...interrupted(),
    lease: lease('one', 'done', 1, { attempts }),
    checkpoints: [],
    lowestProgress: new Map([[1, 1]]),
    events: [event(0, 1, 'task-started')],
    ...changes,
  };
}
