/**
 * Finds the steps of a pipeline whose results are outdated, because a task that they wait for has run again since they
 * started, or is about to. A retry that builds on such a step would mix old results with new ones.
 */

import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { byName } from '@synkti/aws/tasks/ids';
import { inputNotes } from '@synkti/aws/tasks/input-notes';
import { isFinal, type TaskView } from '@synkti/aws/tasks/view';
import { type Advice, asNotes } from '@synkti/client/terminal';
import { withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { isUnfinished } from '../continue/advice.ts';
import { findNewerWork, newestOf } from '../continue/newer-work.ts';
import type { TaskQueue } from '../named-tasks.ts';
import { specReader } from './same-work.ts';

/** Some tasks, and all that they wait for, directly or through others. */
export interface Pipeline {
  /** The names that each task waits for, by its ID. A task that has neither started nor ended has none here. */
  readonly after: ReadonlyMap<string, readonly string[]>;
  /** The latest runs that each of those names stands for. */
  readonly named: ReadonlyMap<string, readonly TaskView[]>;
  /** The latest run of each task, by its ID. */
  readonly tasks: ReadonlyMap<string, TaskView>;
  /** When each task that another one waits for was first submitted, by its ID. */
  readonly createdMs: ReadonlyMap<string, number>;
  /** When each run has read its inputs, by its key. */
  readonly starts: ReadonlyMap<string, number>;
}

/**
 * A longer chain than this is read with one reading of all tasks, which is then faster. Each level of predecessors
 * takes about ten requests.
 */
const MAX_LEVELS = 8;

const startedMs = ({ lease }: TaskView): number | undefined => lease?.attempts.at(-1)?.startedMs;

/** Returns the start of the last execution of each run, by its key. For a member whose results `--continue` has
 * copied, the run that computed them counts. */
export async function readStartTimes(
  { store, reader }: Pick<TaskQueue, 'store' | 'reader'>,
  tasks: readonly TaskView[],
): Promise<ReadonlyMap<string, number>> {
  const starts = new Map<string, number>();
  for (let pending = tasks.map((view) => ({ key: view.key, view })); ;) {
    const found = await inParallel(pending, async ({ key, view }) => {
      const ms = view.lease?.realRun?.startedMs ?? startedMs(view);
      if (ms !== undefined) starts.set(key, ms);
      // If the lease lacks the real run, the source's record must tell.
      const isBare = view.carriedFrom !== undefined && view.state === 'done' && view.lease?.realRun === undefined;
      const spec = isBare ? await specOf(store, view) : null;
      const source = spec && sourceOf(spec);
      return source === null ? [] : [{ key, source, beforeMs: view.submittedMs }];
    });
    const sources = found.flat();
    if (sources.length === 0) return starts;
    const find = byName((await reader.read([...new Set(sources.map(({ source }) => withoutIndex(source.id)))])).tasks);
    // Once a record has expired, a later task can have its ID.
    pending = sources.flatMap(({ key, source, beforeMs }) =>
      find(taskKey(source)).flatMap((view) => (view.submittedMs < beforeMs ? { key, view } : [])),
    );
  }
}

/** Reads these tasks and all that they wait for, directly or through others. */
export async function readPipeline(
  { store, reader }: Pick<TaskQueue, 'store' | 'reader'>,
  lastSteps: readonly TaskView[],
): Promise<Pipeline> {
  const after = new Map<string, readonly string[]>();
  const named = new Map<string, readonly TaskView[]>();
  const tasks = new Map<string, TaskView>();
  const createdMs = new Map<string, number>();
  const readSpec = specReader(store);
  let find = byName<TaskView>([]);
  for (let level = 0, steps = lastSteps; ; level++) {
    const names = new Set<string>();
    await inParallel(steps, async (task) => {
      tasks.set(task.id, task);
      const spec = isFinal(task.state) || startedMs(task) !== undefined ? await readSpec(task) : null;
      after.set(task.id, spec?.after ?? []);
      for (const name of spec?.after ?? []) if (!named.has(name)) names.add(name);
    });
    if (names.size === 0) {
      const followers = [...tasks.values()].filter(({ id }) => after.get(id)?.length);
      return { after, named, tasks, createdMs, starts: await readStartTimes({ store, reader }, followers) };
    }
    if (level <= MAX_LEVELS) {
      const { tasks: runs } = await reader.read(level < MAX_LEVELS ? [...names] : undefined);
      for (const { id, submittedMs } of runs) if (!createdMs.has(id)) createdMs.set(id, submittedMs);
      find = byName(runs);
    }
    for (const name of names) named.set(name, find(name));
    steps = [...names].flatMap(find).filter(({ id }) => !tasks.has(id));
  }
}

/** Returns the IDs of all tasks that these tasks wait for, directly or through others. */
export function predecessorsOf({ after, named }: Pipeline, ids: Iterable<string>): ReadonlySet<string> {
  const names = new Set([...ids].flatMap((id) => after.get(id) ?? []));
  const found = new Set<string>();
  // The iteration also visits the names that it adds.
  for (const name of names) {
    for (const { id } of named.get(name) ?? []) {
      found.add(id);
      for (const next of after.get(id) ?? []) names.add(next);
    }
  }
  return found;
}

/**
 * Returns the IDs of the outdated tasks, each with the name in its `after` that has a newer or an outdated result.
 * @param retried the IDs of the tasks that are about to run again
 */
export function findOutdated(
  { after, named, tasks, createdMs, starts }: Pipeline,
  retried: ReadonlySet<string>,
): ReadonlyMap<string, string> {
  const outdated = new Map<string, string>();
  // A step is outdated if it started before this time. A first run outdates nothing, because its followers have waited
  // for it. Nor does a retry that has failed or was canceled, because it has no new result.
  const renewedMs = (task: TaskView): number => {
    if (retried.has(task.id) || outdated.has(task.id)) return Number.POSITIVE_INFINITY;
    if (task.run === 1) return 0;
    if (!isFinal(task.state)) return Number.POSITIVE_INFINITY;
    return task.state === 'done' ? (startedMs(task) ?? 0) : 0;
  };
  // A task does not wait for the members that an array got after the task's submission.
  const lastRenewalMs = (name: string, submittedMs: number): number =>
    (named.get(name) ?? [])
      .filter(({ id }) => id === name || (createdMs.get(id) ?? 0) <= submittedMs)
      .reduce((last, task) => Math.max(last, renewedMs(task)), 0);
  const followers = new Map([...named.keys()].map((name) => [name, [] as TaskView[]]));
  for (const task of tasks.values()) {
    const hasResult = task.state === 'done' || !isFinal(task.state);
    if (hasResult && !retried.has(task.id))
      for (const name of after.get(task.id) ?? []) followers.get(name)?.push(task);
  }
  const pending = new Set(followers.keys());
  for (const name of pending) {
    pending.delete(name);
    const bySubmission = new Map<number, number>();
    for (const task of followers.get(name) ?? []) {
      const renewalMs = bySubmission.get(task.submittedMs) ?? lastRenewalMs(name, task.submittedMs);
      bySubmission.set(task.submittedMs, renewalMs);
      if (outdated.has(task.id) || renewalMs <= (starts.get(task.key) ?? task.submittedMs)) continue;
      outdated.set(task.id, name);
      pending.add(task.id).add(task.array ?? task.id);
    }
  }
  return outdated;
}

/** Returns the names of tasks, with one name for all members of an array. */
export const stepNames = (tasks: readonly TaskView[]): string[] => [
  ...new Set(tasks.map(({ array, id }) => array ?? id)),
];

/**
 * Warns that a command builds on outdated steps, and says how to repeat them.
 * @param cause the name of a task or an array that has outdated them
 * @param names the tasks and arrays that a command has just put into the queue
 */
export function outdatedNotes(
  outdated: readonly TaskView[],
  cause: string | undefined,
  names: readonly string[],
): Advice[] {
  if (outdated.length === 0) return [];
  const steps = stepNames(outdated);
  return [
    {
      text: `${several(steps, 3)} ran before the last run of ${cause}, so the tasks of this command build on old results.`,
      fix: 'To repeat those steps too, cancel the tasks of this command, and start all again:',
      remedy: 'repeat-outdated-steps',
      commands: [
        ['synkti', 'tasks', 'cancel', ...names],
        ['synkti', 'tasks', 'retry', '--from-start', ...new Set([...steps, ...names])],
      ],
    },
  ];
}

/** Returns the notes on what these tasks will read from the outputs of others. */
export async function taskDataNotes(
  { reader }: Pick<TaskQueue, 'reader'>,
  tasks: readonly TaskSpec[],
): Promise<Advice[]> {
  const inputs = new Map(
    tasks.flatMap(({ data, inputArrays }) =>
      data
        .flatMap((url) => producerOf(url) ?? [])
        .map((name) => {
          const read = inputArrays?.find(({ id }) => id === name)?.indexes;
          return [JSON.stringify([name, read]), { name, read }] as const;
        }),
    ),
  );
  if (inputs.size === 0) return [];
  const find = byName((await reader.read([...inputs.values()].map(({ name }) => name))).tasks);
  const notes = new Set([...inputs.values()].flatMap(({ name, read }) => inputNotes(name, find(name), read)));
  return asNotes(notes);
}

/** Returns the notes for new tasks that wait for a failed task or build on an outdated step. */
export async function predecessorNotes(
  queue: Pick<TaskQueue, 'store' | 'reader'>,
  submitted: readonly TaskSpec[],
): Promise<Advice[]> {
  const own = new Set(submitted.map(({ id }) => id));
  const followers = submitted.filter(({ after }) => after !== undefined);
  const names = [...new Set(followers.flatMap(({ after = [] }) => after))].filter((name) => !own.has(name));
  if (names.length === 0) return [];
  const find = byName((await queue.reader.read(names)).tasks);
  const steps = names.flatMap(find);
  const stuck = steps.flatMap(({ id, state }) => (state === 'failed' || state === 'canceled' ? id : []));
  const failed = names.filter((name) => find(name).some(isUnfinished));
  const repairs = [...(await findNewerWork(queue, failed))].flatMap(([name, all]) => {
    const id = newestOf(all)?.id;
    return id === undefined
      ? []
      : ` ${id} has continued ${name}: cancel the new tasks, and submit them with --data task:${id} or --after ${id}.`;
  });
  const text = `the new tasks cannot start until a retry of ${several(stuck, 3)} is done. If you ran a fix under another ID, refer to that ID instead.${repairs.slice(0, 3).join('')}`;
  const pipeline = await readPipeline(queue, steps);
  const causes = [...findOutdated(pipeline, new Set())];
  const outdated = causes.flatMap(([id]) => pipeline.tasks.get(id) ?? []);
  const ids = followers.map(({ id }) => id);
  return [...(stuck.length === 0 ? [] : [{ text }]), ...outdatedNotes(outdated, causes[0]?.[1], ids)];
}
