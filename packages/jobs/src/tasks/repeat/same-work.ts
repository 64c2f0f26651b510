/**
 * Compares a submission with the tasks that already have its IDs. Existing indexes of an array are not submitted again,
 * and a retry repeats what was first submitted. So if the work differs, the user would take old results for those of the
 * new work. New indexes can do any work.
 */

import { isDeepStrictEqual } from 'node:util';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { byName } from '@synkti/aws/tasks/ids';
import { laterMembers } from '@synkti/aws/tasks/input-notes';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import { type Aspect, changedAspects, changedFiles } from '@synkti/core/tasks/continuation/work';
import { taskValues } from '@synkti/core/tasks/queue/arrays/each';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import type { TaskSpec, Workdir } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';
import { memoize, type TaskFiles } from '../continue/files.ts';

export const FILES_DIFFERENCE = 'files in the working folder';
export const VALUES_DIFFERENCE = 'values of the sweep';

/** How a message names each aspect of the work. Those with null are ignored. */
const ASPECT_NAMES: Readonly<Record<Aspect, string | null>> = {
  command: 'command or image',
  env: 'environment variables',
  secrets: 'environment variables',
  resultsFrom: 'results of other tasks',
  resultLayers: null,
  setup: 'setup',
  setupFiles: 'setup',
  data: 'data',
  after: 'tasks that they wait for',
  output: 'output folder',
  checkpoint: null,
};

export interface OtherWork {
  /** The submitted task or array. */
  readonly task: TaskSpec;
  /** The latest runs of the existing tasks that do other work. */
  readonly existing: readonly TaskView[];
  /** The names of what differs. */
  readonly differences: readonly string[];
  /** The working folder of an existing task, if it is not the submitted one. */
  readonly oldWorkdir: Workdir | undefined;
}

/**
 * Returns the first submitted task whose ID, or the ID of one of whose members, stands for other work.
 * @param known sorted by ID and run, with the arrays that the tasks read
 * @param files without it, working folders with other digests count as different
 * @throws UserError if a single task has the ID of a member
 */
export async function findOtherWork(
  store: QueueStore,
  tasks: readonly TaskSpec[],
  arrays: ReadonlyMap<string, readonly number[]>,
  known: readonly TaskView[],
  files?: Pick<TaskFiles, 'workdirOf'>,
): Promise<OtherWork | null> {
  const latest = new Map(known.map((view) => [view.id, view]));
  const readSpec = specReader(store);
  const find = byName(known);
  const haveSameFiles = memoize(
    (specs: readonly TaskSpec[]) => specs.map(({ workdir }) => workdir?.sha256).join(),
    async (specs) => {
      if (specs[0]?.workdir?.sha256 === specs[1]?.workdir?.sha256) return true;
      const [old, now] = await Promise.all(specs.map((spec) => files?.workdirOf(spec).catch(() => null)));
      return old != null && now != null && changedFiles(old, now).length === 0;
    },
  );
  const found = await inParallel(tasks, async (task): Promise<OtherWork[]> => {
    const members = arrays.get(task.id)?.flatMap((index) => latest.get(memberId(task.id, index)) ?? []);
    const unrelated = members?.find((view) => view.array !== task.id);
    if (unrelated !== undefined) {
      throw new UserError(`Task "${unrelated.id}" exists, and is not part of an array "${task.id}". Use another ID.`);
    }
    const compared = await inParallel(members ?? [latest.get(task.id) ?? []].flat(), async (view) => {
      const spec = await readSpec(view);
      const names = (spec === null ? [] : changedAspects(spec, task, [])).flatMap((one) => ASPECT_NAMES[one] ?? []);
      if (spec !== null && !(await haveSameFiles([spec, task]))) names.push(FILES_DIFFERENCE);
      if (!isDeepStrictEqual(view.values, taskValues(task, view.id))) names.push(VALUES_DIFFERENCE);
      // A retry reads the members that an array had at the first submission. An array may get new tasks all the same.
      const grown = (members === undefined ? spec?.inputArrays : [])?.filter(
        ({ id, indexes }) => laterMembers(find(id), indexes).length > 0,
      );
      names.push(...(grown ?? []).map(({ id }) => `task:${id}, which has more tasks now`));
      return { view, names, workdir: spec?.workdir };
    });
    const others = compared.filter(({ names }) => names.length > 0);
    const differences = [...new Set(others.flatMap(({ names }) => names))];
    const oldWorkdir = others.find(({ names }) => names.includes(FILES_DIFFERENCE))?.workdir;
    if (others.length === 0) return [];
    return [{ task, existing: others.map(({ view }) => view), differences, oldWorkdir }];
  });
  return found.flat()[0] ?? null;
}

/**
 * Returns a function that gets the spec of a task, and reads each object of the queue only once. For a member of an
 * array, it may return the spec of another member.
 */
export function specReader(store: QueueStore): (view: TaskView) => Promise<TaskSpec | null> {
  const specs = new Map<string, Promise<TaskSpec | null>>();
  return (view) => {
    if (view.openKey === null) return Promise.resolve(view.spec);
    const spec = specs.get(view.openKey) ?? specOf(store, view);
    specs.set(view.openKey, spec);
    return spec;
  };
}
