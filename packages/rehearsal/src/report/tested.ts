/** Finds out whether the faults of a rehearsal have hit any work. All checks can pass although none did. Pure. */
import type { Report } from '@synkti/client/checks';
import type { RehearsalTimeline } from '../checks/checks.ts';
import { executionsOf, wasInterrupted } from '../tasks/own/executions.ts';
import { taskStories } from '../tasks/stories.ts';

export const NOT_TESTED = 'no interruption was tested';

type Work = Pick<RehearsalTimeline, 'tasks' | 'jobTasks' | 'job' | 'hasWorkers'>;

/** Returns the end of the verdict, such as {@link NOT_TESTED}. Null: each kind of work was interrupted. */
export function untestedText(
  { incidents, traffic }: Report,
  { tasks, jobTasks, job, hasWorkers }: Work,
): string | null {
  const own = [...(tasks?.own?.tasks ?? []), ...(jobTasks?.tasks ?? [])];
  // An execution of the user's task counts only if its program had started. A fault during the setup tests no save.
  const hasHitTask =
    own.some((task) => executionsOf(task, []).some(wasInterrupted)) ||
    (tasks !== undefined && tasks.own === undefined && taskStories(tasks).some((one) => one.interruptions > 0));
  // Workers without requests have work only while the job runs.
  const busyUntilMs = traffic === null && job !== undefined ? job.endedMs : Number.POSITIVE_INFINITY;
  const hasHitWorker = hasWorkers !== false && incidents.some(({ atMs }) => atMs <= busyUntilMs);
  if (hasHitTask) return null;
  if (!hasHitWorker) return NOT_TESTED;
  return tasks === undefined && jobTasks === undefined ? null : 'no interruption of a task was tested';
}
