/**
 * Finds the tasks that have continued a task. Only the new task's spec records that, so its submission also leaves a hint
 * under the old ID (`hintKey`). A hint proves nothing, because its submission may have failed, and the spec decides.
 */
import { inParallel } from '@synkti/aws/parallel';
import { byName } from '@synkti/aws/tasks/ids';
import type { QueueStore } from '@synkti/aws/tasks/store';
import type { TaskView } from '@synkti/aws/tasks/view';
import type { Transfer } from '@synkti/aws/transfer';
import { matchMembers } from '@synkti/core/tasks/continuation/members';
import type { Blockage } from '@synkti/core/tasks/gates/blockage';
import { taskValues } from '@synkti/core/tasks/queue/arrays/each';
import { memberId, splitMemberId, withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import { WORKDIRS } from '@synkti/core/tasks/queue/keys';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import type { TaskQueue } from '../named-tasks.ts';
import { specReader } from '../repeat/same-work.ts';
import { laterVersions } from './advice.ts';

type Queue = Pick<TaskQueue, 'store' | 'reader'>;

/**
 * The prefix of all hints. Submitters of each release may write here, and the objects expire. The reconciler's listing
 * ends before this name.
 */
const HINTS_PREFIX = `${WORKDIRS}sources/`;

/**
 * Returns the prefix of the hints for a name. An array and its members share a prefix, also if the array's own ID ends
 * with a number.
 */
const hintPrefix = (name: string): string => `${HINTS_PREFIX}${name.replace(/(-\d+)+$/, '')}/`;
const hintKey = (name: string, id: string): string => `${hintPrefix(name)}${name}/${id}`;

/** With more prefixes than this, one listing of all hints takes fewer requests. */
const MAX_LISTINGS = 8;
/**
 * How many later IDs are tried without a hint. A stored task can lack its hint, and messages advise IDs such as
 * `fit-v2`.
 */
const GUESSED_VERSIONS = 2;

/**
 * Writes an object under the old ID for each task that continues another one, so that `findNewerWork` finds the new
 * task.
 */
export async function writeHints(
  transfer: Pick<Transfer, 'put'>,
  tasks: readonly TaskSpec[],
  signal: AbortSignal,
): Promise<void> {
  const keys = tasks.flatMap(({ id, continues }) => (continues === undefined ? [] : hintKey(continues.id, id)));
  await inParallel(keys, (key) => transfer.put(key, Buffer.from('{}'), { signal }));
}

/** A task or an array that has continued another one, directly or through others. */
export interface NewerWork {
  readonly id: string;
  /** The task or array that it has continued directly. */
  readonly continues: string;
  /** The latest run of each of its tasks. */
  readonly views: readonly TaskView[];
  /** It is true if it has continued only one member of the array in question. */
  readonly isOfMember: boolean;
  /** The members of the array in question that it has left out. */
  readonly lacks: readonly TaskView[];
}

type ContinuationLink = Omit<NewerWork, 'lacks'>;

/**
 * True if the work covers only a part of the array. Such work cannot stand for the array: a successor would miss
 * outputs, and a continuation would repeat members.
 */
export const isPartial = ({ isOfMember, lacks }: NewerWork): boolean => isOfMember || lacks.length > 0;

const asMember = (view: TaskView) => ({ index: splitMemberId(view.id)?.index ?? 0, values: view.values, view });

/** Returns the members of the old array that have no counterpart among `views`. */
function membersLeftOut(old: readonly TaskView[], views: readonly TaskView[]): TaskView[] {
  const matched = matchMembers(views.map(asMember), old.map(asMember));
  return old.filter((view) => !matched.has(asMember(view).index));
}

/**
 * Returns the newer work with `lacks` reduced to the members that the new array has. That array does not miss those
 * that it leaves out too.
 */
export function relativeToArray(
  task: TaskSpec,
  indexes: readonly number[] = [],
  all: readonly NewerWork[] = [],
): NewerWork[] {
  if (all.length === 0) return [];
  const members = indexes.map((index) => ({ index, values: taskValues(task, memberId(task.id, index)) }));
  return all.map((one) => ({
    ...one,
    lacks: [...matchMembers(one.lacks.map(asMember), members).values()].map(({ view }) => view),
  }));
}

/** True if the work was canceled before any of its tasks had started, apart from members that were carried over. */
const isCanceledUnstarted = ({ views }: NewerWork): boolean =>
  views.some(({ state }) => state === 'canceled') &&
  views.every(
    ({ state, run, lease, carriedFrom }) =>
      carriedFrom !== undefined || (state === 'canceled' && run === 1 && (lease?.attempts.length ?? 0) === 0),
  );

/** True if all tasks of the newer work have succeeded. */
export const isDone = ({ views }: NewerWork): boolean => views.every(({ state }) => state === 'done');

/**
 * Returns the last link in a chain of continuations, ignoring work that covers only a part of an array. Of several
 * ends, one that is done comes first, and then the latest.
 */
export function newestOf(all: readonly NewerWork[] = []): NewerWork | undefined {
  const whole = all.filter((one) => !isPartial(one));
  // A task that never ran has no work, and must not hide one that has.
  const useful = whole.every(isCanceledUnstarted) ? whole : whole.filter((one) => !isCanceledUnstarted(one));
  const ends = useful.filter(({ id }) => !useful.some(({ continues }) => continues === id));
  ends.sort((a, b) => (a.views[0]?.submittedMs ?? 0) - (b.views[0]?.submittedMs ?? 0));
  return ends.findLast(isDone) ?? ends.at(-1);
}

/**
 * Returns the tasks and arrays that have continued each name, directly or through others.
 * @param guesses how many advised IDs to try besides the hints. With none, a name without hints costs one request.
 */
export async function findNewerWork(
  queue: Queue,
  names: readonly string[],
  guesses = GUESSED_VERSIONS,
): Promise<ReadonlyMap<string, readonly NewerWork[]>> {
  const direct = new Map<string, readonly ContinuationLink[]>();
  const members = new Map<string, readonly TaskView[]>();
  for (let level = names; level.length > 0;) {
    const found = await findDirectContinuations(queue, [...new Set(level)], guesses);
    for (const [name, newer, own] of found) {
      direct.set(name, newer);
      members.set(name, own);
    }
    level = found.flatMap(([, newer]) => newer.map(({ id }) => id)).filter((id) => !direct.has(id));
  }
  const allAfter = (name: string): NewerWork[] => {
    const all = new Map(direct.get(name)?.map((one) => [one.id, one]));
    // The iteration also visits the entries that it adds.
    for (const { id, isOfMember } of all.values()) {
      for (const next of direct.get(id) ?? []) all.set(next.id, { ...next, isOfMember: isOfMember || next.isOfMember });
    }
    return [...all.values()].map((one) => ({
      ...one,
      lacks: one.isOfMember ? [] : membersLeftOut(members.get(name) ?? [], one.views),
    }));
  };
  return new Map(names.map((name) => [name, allAfter(name)]));
}

/** Returns the IDs that may have continued each name, one of its members, or its array. */
async function findCandidates(
  store: QueueStore,
  names: readonly string[],
  guesses: number,
): Promise<ReadonlyMap<string, string[]>> {
  const prefixes = [...new Set(names.map(hintPrefix))];
  const listings = await inParallel(prefixes.length > MAX_LISTINGS ? [HINTS_PREFIX] : prefixes, (one) =>
    store.list(one),
  );
  const [ofName, ofMembers] = [new Map<string, string[]>(), new Map<string, string[]>()];
  for (const { key } of listings.flatMap(({ entries }) => entries)) {
    const [, old = '', id = ''] = key.slice(HINTS_PREFIX.length).split('/');
    ofName.get(old)?.push(id) ?? ofName.set(old, [id]);
    ofMembers.get(withoutIndex(old))?.push(id) ?? ofMembers.set(withoutIndex(old), [id]);
  }
  const idsOf = (name: string): string[] => [...(ofName.get(name) ?? []), ...laterVersions(name, 0, guesses)];
  return new Map(
    names.map((name) => [
      name,
      [...new Set([...idsOf(name), ...idsOf(withoutIndex(name)), ...(ofMembers.get(name) ?? [])])],
    ]),
  );
}

/** Returns for each name the tasks that have continued it directly, and its members if it is an array. */
async function findDirectContinuations(
  { store, reader }: Queue,
  names: readonly string[],
  guesses: number,
): Promise<[name: string, newer: ContinuationLink[], members: readonly TaskView[]][]> {
  const candidates = await findCandidates(store, names, guesses);
  const ids = [...new Set([...candidates.values()].flat())];
  if (ids.length === 0) return names.map((name) => [name, [], []]);
  const { tasks } = await reader.read([...names, ...ids]);
  const find = byName(tasks);
  const firstRuns = new Map(tasks.toReversed().map((view) => [view.id, view]));
  const readSpec = specReader(store);
  // A retry from the start forgets its source, so only the first run tells.
  const sources = new Map(
    await inParallel(ids, async (id) => {
      const first = firstRuns.get(find(id)[0]?.id ?? '');
      return [id, first && (await readSpec(first))?.continues?.id] as const;
    }),
  );
  const relate = (name: string, id: string): ContinuationLink[] => {
    const [continues, views, own] = [sources.get(id), find(id), firstRuns.get(name)];
    if (continues === undefined) return [];
    if (continues === name || firstRuns.get(continues)?.array === name) {
      return [{ id, continues, views, isOfMember: continues !== name }];
    }
    if (own?.array !== continues) return [];
    const [match] = matchMembers(views.map(asMember), [asMember(own)]).values();
    return match === undefined ? [] : [{ id: match.view.id, continues: name, views: [match.view], isOfMember: false }];
  };
  return [...candidates].map(([name, own]) => [
    name,
    own.flatMap((id) => relate(name, id)),
    find(name).filter(({ id, key }) => id !== name && key !== name),
  ]);
}

/** Adds `continuedBy` to the obstacles of tasks that wait in vain. That is only advice, so a failed read leaves it out. */
export async function withContinuedObstacles<T extends { readonly blocked?: Blockage }>(
  queue: Queue,
  tasks: readonly T[],
): Promise<T[]> {
  const obstacleName = ({ blocked }: T): string | undefined => blocked?.obstacle?.array ?? blocked?.obstacle?.id;
  const newer = await findNewerWork(queue, [...new Set(tasks.flatMap((task) => obstacleName(task) ?? []))]).catch(
    () => null,
  );
  return tasks.map((task) => {
    const { blocked } = task;
    const continuedBy = newestOf(newer?.get(obstacleName(task) ?? ''))?.id;
    if (blocked?.obstacle == null || continuedBy === undefined) return task;
    return { ...task, blocked: { ...blocked, obstacle: { ...blocked.obstacle, continuedBy } } };
  });
}
