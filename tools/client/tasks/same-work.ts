/**
 * Checks that a submission of existing indexes of an array continues it. Such indexes are not submitted again, so with other
 * work, the user would take their old results for those of the new work. New indexes can do any work.
 */
import { isDeepStrictEqual } from 'node:util';
import { inParallel } from '../../../aws/parallel.js';
import { specOf } from '../../../aws/tasks/end.js';
import type { QueueStore } from '../../../aws/tasks/store.js';
import type { TaskView } from '../../../aws/tasks/view.js';
import { memberId, sharedEnvironment } from '../../../core/tasks/queue/arrays.js';
import { taskValues } from '../../../core/tasks/queue/each.js';
import type { TaskSpec } from '../../../core/tasks/queue/task.js';
import { several } from '../../../core/text/format.js';
import { UserError } from '../../../core/text/user-error.js';

/** What decides the results of a task. Its memory, priority, retries, and times may change. */
const WORK: Readonly<Record<string, (task: TaskSpec) => unknown>> = {
  'command or image': ({ work }) => work,
  'environment variables': (task) => [sharedEnvironment(task), task.secrets ?? {}],
  'files in the working folder': ({ workdir }) => workdir?.sha256,
  setup: ({ workdir }) => [workdir?.setup, workdir?.setupFiles],
  data: ({ data }) => data,
  'tasks that they wait for': ({ after }) => after,
  'output folder': ({ output }) => output,
};

/** @throws UserError if existing tasks with the submitted indexes do other work */
export async function refuseOtherWork(
  store: QueueStore,
  tasks: readonly TaskSpec[],
  arrays: ReadonlyMap<string, readonly number[]>,
  known: readonly TaskView[],
): Promise<void> {
  const firstRuns = new Map([...known].reverse().map((view) => [view.id, view]));
  for (const task of tasks) {
    const indexes = arrays.get(task.id);
    if (indexes === undefined) continue;
    const existing = indexes.flatMap((index) => firstRuns.get(memberId(task.id, index)) ?? []);
    const stranger = existing.find((view) => view.array !== task.id);
    if (stranger !== undefined) {
      throw new UserError(`Task "${stranger.id}" exists, and is not part of an array "${task.id}". Use another ID.`);
    }
    // The tasks of an open object are equal, so one of them is enough.
    const members = new Map(existing.map((view) => [objectOf(view), view]));
    const differences = new Map(
      await inParallel([...members], async ([key, member]) => {
        const spec = await specOf(store, member);
        const differs = Object.entries(WORK).filter(
          ([, of]) => spec !== null && !isDeepStrictEqual(of(spec), of(task)),
        );
        return [key, differs.map(([name]) => name)] as const;
      }),
    );
    const hasOtherValues = (view: TaskView): boolean => !isDeepStrictEqual(view.values, taskValues(task, view.id));
    const names = [...new Set([...differences.values()].flat()), ...(existing.some(hasOtherValues) ? ['values'] : [])];
    if (names.length === 0) continue;
    const ids = existing
      .filter((view) => differences.get(objectOf(view))?.length !== 0 || hasOtherValues(view))
      .map(({ id }) => id);
    throw new UserError(
      `The array "${task.id}" already has ${several(ids, 3)}, and its tasks differ from these in: ${names.join(', ')}. Use other indexes, or another ID.`,
    );
  }
}

const objectOf = (view: TaskView): string => view.openKey ?? view.key;
