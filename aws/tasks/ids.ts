/** Generates task IDs, rejects IDs that are in use, and finds the tasks that a command names. */
import { randomBytes } from 'node:crypto';
import { memberId, withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import { suggestion } from '@synkti/core/text/nearest';
import { UserError } from '@synkti/core/text/user-error';
import { isFinal, type TaskView } from './view.ts';

/** Characters that are easy to distinguish. */
const LETTERS = '23456789abcdefghjkmnpqrstuvwxyz';

/** Returns an ID such as `python-4k7f2m9x`: the program's name and 40 random bits. */
export function madeUpId(word: string): string {
  const random = [...randomBytes(8)].map((byte) => LETTERS[byte % LETTERS.length]).join('');
  return `${wordIn(word.split('/').at(-1)?.split(/[.:@]/)[0] ?? '')}-${random}`;
}

/** Returns the start of an ID. */
export function wordIn(name: string): string {
  const letters = name.toLowerCase().replace(/[^a-z0-9]+/g, '-');
  return letters.replace(/^-+|-+$/g, '').slice(0, 30) || 'task';
}

/** @throws UserError if a task with this ID is in the queue or still in its history */
export function refuseUsed(tasks: readonly TaskSpec[], known: readonly TaskView[], cluster: string): void {
  const byId = new Map<string, TaskView>();
  for (const view of known) byId.set(view.id, view);
  const taken = tasks.flatMap(({ id }) => byId.get(id) ?? []);
  const [first] = taken;
  if (first === undefined) return;
  const others = taken.length === 1 ? '' : ` (and ${taken.length - 1} more with IDs in use)`;
  const what = isFinal(first.state)
    ? `already ended (${first.state}). Use another ID, or run the task again with:\n  synkti tasks retry ${first.id}${first.state === 'done' ? ' --from-start' : ''} --cluster ${cluster}`
    : `is already ${first.state}. Use another ID, or cancel the existing task first.`;
  throw new UserError(`Task "${first.id}"${others} ${what}`);
}

/** Returns the IDs of those single tasks that a known array has too. Such a task would hide the array from each command. */
export function idsOfArrays(singles: readonly Pick<TaskSpec, 'id'>[], known: readonly TaskView[]): string[] {
  const arrays = new Set(known.map(({ array }) => array));
  return singles.map(({ id }) => id).filter((id) => arrays.has(id));
}

/** @throws UserError if one of these single tasks has the ID of an array */
export function refuseArrayIds(singles: readonly TaskSpec[], known: readonly TaskView[]): void {
  const [id] = idsOfArrays(singles, known);
  if (id !== undefined) throw new UserError(`The array "${id}" exists. Use another ID for a single task.`);
}

/**
 * Returns the tasks of each array that do not exist yet. So a submission that stopped halfway can be repeated.
 * @throws UserError if all exist
 */
export function missingMembers(
  arrays: ReadonlyMap<string, readonly number[]>,
  known: readonly TaskView[],
  cluster: string,
): ReadonlyMap<string, readonly number[]> {
  const ids = new Set(known.map(({ id }) => id));
  return new Map(
    [...arrays].map(([id, indexes]) => {
      const missing = indexes.filter((index) => !ids.has(memberId(id, index)));
      if (missing.length > 0) return [id, missing];
      throw new UserError(
        `All tasks of the array "${id}" exist. Use another ID, or run the failed ones again:\n  synkti tasks retry ${id} --cluster ${cluster}`,
      );
    }),
  );
}

/** Continues after the run of a withdrawn task, because its canceled lease still exists. */
export function freshRuns(tasks: readonly TaskSpec[], leftovers: ReadonlyMap<string, number>): readonly TaskSpec[] {
  const runs = new Map(leftovers);
  for (const [id, run] of leftovers) {
    const array = withoutIndex(id);
    runs.set(array, Math.max(run, runs.get(array) ?? 0));
  }
  return tasks.map((task) => ({ ...task, run: Math.max(task.run, (runs.get(task.id) ?? 0) + 1) }));
}

type Named = Pick<TaskView, 'id' | 'key' | 'array'>;

/**
 * Returns a function that finds the latest run of an ID, the run that `id.run` names, or the latest runs of all tasks of
 * an array. @param known sorted by ID and run
 */
export function byName<T extends Named>(known: readonly T[]): (name: string) => readonly T[] {
  const tasks = new Map(known.flatMap((view) => [[view.id, view] as const, [view.key, view] as const]));
  // A task that was retried alone has left the open objects of its array.
  const arrays = new Map(known.flatMap(({ id, array }) => (array === null ? [] : [[id, array] as const])));
  const members = new Map([...arrays.values()].map((array) => [array, [] as T[]]));
  for (const view of new Map(known.map((one) => [one.id, one])).values()) {
    members.get(arrays.get(view.id) ?? '')?.push(view);
  }
  return (name) => {
    const task = tasks.get(name);
    return task === undefined ? (members.get(name) ?? []) : [task];
  };
}

export interface Picked {
  /** The runs in the order of their names, each once. */
  readonly tasks: readonly TaskView[];
  /** The names that stand for no task. */
  readonly unknown: readonly string[];
}

export function pickKnown(names: readonly string[], known: readonly TaskView[]): Picked {
  const find = byName(known);
  const tasks = new Map(names.flatMap((name) => find(name).map((view) => [view.key, view] as const)));
  return { tasks: [...tasks.values()], unknown: names.filter((name) => find(name).length === 0) };
}

/**
 * Finds the runs that the names stand for: see {@link byName}.
 * @param cluster its name, or the URL of a bucket without a cluster
 * @param otherIds the IDs of further tasks, for a suggestion
 * @throws UserError if a task does not exist
 */
export function pick(
  names: readonly string[],
  known: readonly TaskView[],
  cluster: string,
  otherIds: readonly string[] = [],
): TaskView[] {
  const { tasks, unknown } = pickKnown(names, known);
  const [first] = unknown;
  if (first === undefined) return [...tasks];
  const ids = [...new Set([...known.map(({ id }) => id), ...otherIds])];
  // The key of an unreadable object can have this very ID.
  const others = ids.filter((id) => id !== first);
  const isBucket = cluster.startsWith('s3://');
  const hint = ids.length === 0 ? ` The ${isBucket ? 'bucket' : 'cluster'} has no tasks.` : suggestion(first, others);
  const what = unknown.length === 1 ? `no task "${first.slice(0, 80)}"` : `no tasks ${several(unknown)}`;
  throw new UserError(`${isBucket ? 'Bucket' : 'Cluster'} "${cluster}" has ${what}.${hint}`);
}
