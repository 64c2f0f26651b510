/** Creates the next run of a task that ended. It has the same spec and continues from the last checkpoint. */

import type { QueueStore } from '../../../aws/tasks/store.js';
import { isFinal, type TaskView } from '../../../aws/tasks/view.js';
import { resumePoint } from '../../../core/tasks/queue/leases.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { UserError } from '../../../core/text/user-error.js';
import { wallMs } from '../../../core/time.js';

/** @throws UserError if the task cannot run again */
export async function nextRun(
  store: QueueStore,
  view: TaskView,
  options: { readonly fromStart: boolean; readonly nowMs: number; readonly memoryMiB?: number | undefined },
): Promise<TaskSpec> {
  const { id, state, spec, lease } = view;
  if (!isFinal(state)) {
    throw new UserError(
      `Task "${id}" is ${state}. If it is interrupted, it continues automatically. To start another run, cancel it first: synkti tasks cancel ${id}`,
    );
  }
  if (spec === null) throw new UserError(`Task "${id}" is being archived. Try again in a few seconds.`);
  if (state === 'done' && !options.fromStart) {
    throw new UserError(`Task "${id}" is already done. To run it again from the start, add --from-start.`);
  }
  const resume = options.fromStart ? null : resumePoint(lease, spec);
  if (resume !== null) {
    const { entries } = await store.list(resume.manifest);
    if (!entries.some(({ key }) => key === resume.manifest)) {
      throw new UserError(
        `The last checkpoint of task "${id}" no longer exists. To run the task from the start, add --from-start.`,
      );
    }
  }
  const { deadline } = spec;
  const { array: _, gate: __, ...alone } = spec;
  return {
    ...alone,
    run: spec.run + 1,
    memoryMiB: options.memoryMiB ?? spec.memoryMiB,
    submittedMs: wallMs(options.nowMs),
    // The new run gets the same amount of time as the previous one.
    deadline:
      deadline === null ? null : { ...deadline, atMs: wallMs(options.nowMs + deadline.atMs - spec.submittedMs) },
    resume,
  };
}
