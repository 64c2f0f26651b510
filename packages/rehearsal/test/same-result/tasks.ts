import type { Attempt } from '@synkti/core/tasks/queue/task';
import type { OwnTask } from '../../src/tasks/own/facts.ts';
import { attempt, lease } from '../tasks/facts.ts';
import { type Changes, event, factsWith } from '../tasks/own-facts.ts';

export const lineOf = (id: string, ...after: readonly string[]) => ({ id, after, hasExpectedTime: false });

/** A task that runs for 10 s, saves in 2 s, and ends after 5 s on another node. */
export function interrupted(changes: Changes = {}): OwnTask {
  const outputFiles = { files: 1, bytes: 1 };
  const output = { fencingToken: 2, ...outputFiles };
  const [task] = factsWith({ ...changes, lease: { output, ...changes.lease } }).tasks;
  if (task === undefined) throw new Error('The facts have no task.');
  return { line: lineOf('one'), ...task, output: 'out', outputFiles };
}

export function undisturbed(lengthMs: number, changes: Partial<OwnTask> = {}): OwnTask {
  const attempts = [{ ...attempt(1, 'i-a', 'done'), startedMs: 0, endedMs: lengthMs }] as Attempt[];
  return {
    ...interrupted(),
    lease: lease('one', 'done', 1, { attempts, output: { fencingToken: 1, files: 1, bytes: 1 } }),
    checkpoints: [],
    lowestProgress: new Map([[1, 1]]),
    events: [event(0, 1, 'task-started')],
    ...changes,
  };
}
