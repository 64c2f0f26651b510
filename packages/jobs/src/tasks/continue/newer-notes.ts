/** Tells a user who names a task that another one has continued it, and what to do instead. */

import { specOf } from '@synkti/aws/tasks/end';
import { byName } from '@synkti/aws/tasks/ids';
import { runStoreScript } from '@synkti/aws/tasks/run-script';
import { isFinal, stateText, type TaskView } from '@synkti/aws/tasks/view';
import type { Advice } from '@synkti/client/terminal';
import { listGates, readGates } from '@synkti/core/tasks/gates/advance';
import { withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { several } from '@synkti/core/text/format';
import type { TaskQueue } from '../named-tasks.ts';
import type { Submission } from '../submit/submission.ts';
import { findVersionedIds, isUnfinished } from './advice.ts';
import { findNewerWork, isDone, type NewerWork, newestOf } from './newer-work.ts';

type Queue = Pick<TaskQueue, 'store' | 'reader'>;

const hasEnded = ({ views }: NewerWork): boolean => views.every(({ state }) => isFinal(state));

const leftOutIdsText = ({ lacks }: NewerWork): string =>
  several(
    lacks.map(({ id }) => id),
    3,
  );

/** The limit on notes of one kind, because a file can continue thousands of tasks. */
const MAX_NOTES = 5;

/** Says which tasks have continued a task or an array. Returns null if none has. */
export function newerWorkText(name: string, all: readonly NewerWork[] = []): string | null {
  const newest = newestOf(all);
  const parts = all.flatMap(({ id, continues, isOfMember }) => (isOfMember ? `${id} has continued ${continues}` : []));
  const sentences = parts.length === 0 ? [] : [`${several(parts, 3)}.`];
  const partial = all.findLast(({ lacks }) => lacks.length > 0);
  if (partial !== undefined)
    sentences.unshift(`${partial.id} has already continued ${name}, but without ${leftOutIdsText(partial)}.`);
  if (newest !== undefined) {
    const state = hasEnded(newest) ? stateText(newest.views.find(isUnfinished)?.state ?? 'done') : 'has not ended';
    const through = newest.continues === name ? '' : ` through ${newest.continues}`;
    sentences.unshift(`${newest.id} has already continued ${name}${through}, and ${state}.`);
  }
  return sentences.length === 0 ? null : sentences.join(' ');
}

/** What `tasks show` and the page say about the next step. */
export interface NextStep {
  readonly continuedBy: readonly string[];
  readonly facts: readonly [label: string, text: string][];
}

/**
 * Returns the tasks that have continued a task, and advice on running a fix if the last of them has failed.
 * @param views the runs that the name stands for
 */
export async function readNextStep(
  queue: Queue,
  name: string,
  views: readonly TaskView[],
  spec: TaskSpec | null,
): Promise<NextStep> {
  // Guesses cost a second reading of the queue, and Synkti advises new IDs mostly after a failure.
  const guesses = views.some(isUnfinished) ? undefined : 0;
  const all = (await findNewerWork(queue, [name], guesses)).get(name) ?? [];
  const [text, newest] = [newerWorkText(name, all), newestOf(all)];
  const facts: [string, string][] = [];
  if (text !== null) facts.push(['Newer', `${text} To see it: synkti tasks show ${(newest ?? all[0])?.id}`]);
  const last = newest?.views ?? views;
  const failed = last.every(({ state }) => isFinal(state)) ? last.find(isUnfinished) : undefined;
  // An image of `suspend` holds the old program, so only the finished members of an array can be kept.
  if (failed !== undefined && (spec?.suspend !== true || failed.array !== null)) {
    const flags = `--continue ${failed.array ?? failed.id}${spec?.suspend === true ? ' --from-start' : ''}`;
    facts.push(['Next', `To run a fix and keep any saved work, repeat your submission with a new ID and ${flags}`]);
  }
  return { continuedBy: all.map(({ id }) => id), facts };
}

/**
 * Returns notes for the tasks that continue an old task, although another one has continued it since. Users may mean
 * that, so it is no error.
 */
export async function passedOverNotes(
  queue: Queue,
  continued: readonly { readonly id: string; readonly name: string; readonly newer: readonly NewerWork[] }[],
  { commandWith, givenIds, arrays }: Pick<Submission, 'commandWith' | 'givenIds' | 'arrays'>,
): Promise<Advice[]> {
  const affected = continued.filter(({ newer }) => newer.length > 0);
  const notes: Advice[] = [];
  for (const { id, name, newer } of affected.slice(0, MAX_NOTES)) {
    const newest = newestOf(newer);
    const text = `${newerWorkText(name, newer)} ${id} does not get that newer work.`;
    if (newest === undefined || (isDone(newest) && (arrays.get(id)?.length ?? 1) <= newest.views.length)) {
      const commands = [['synkti', 'tasks', 'show', `${(newest ?? newer[0])?.id}`]];
      notes.push({ text, fix: 'To see it:', remedy: 'show-newer-work', commands });
      continue;
    }
    const free = givenIds ? (await findVersionedIds(queue, id)).free : undefined;
    const commands = [
      ['synkti', 'tasks', 'cancel', id],
      ...(hasEnded(newest) ? [] : [['synkti', 'tasks', 'follow', newest.id]]),
      commandWith?.({ id: free, continue: newest.id }) ?? `Submit it with a new "id", and "continue": "${newest.id}".`,
    ];
    notes.push({ text, fix: 'To continue from it instead:', remedy: 'continue-newer-work', commands });
  }
  const others = affected.slice(MAX_NOTES).map(({ id }) => id);
  return others.length === 0 ? notes : [...notes, { text: `the same goes for ${several(others)}.` }];
}

/** Returns the notes on the tasks that wait for what these tasks continue, directly or through others. */
export async function successorNotes({ store, reader }: Queue, tasks: readonly TaskSpec[]): Promise<Advice[]> {
  const newIds = new Map(tasks.flatMap(({ id, continues }) => (continues ? [[continues.id, id] as const] : [])));
  const gates = newIds.size === 0 ? [] : ((await runStoreScript(store, listGates())) ?? []);
  if (gates.length === 0) return [];
  for (let names = [...newIds.keys()]; names.length > 0;) {
    const find = byName((await reader.read(names)).tasks);
    const known = newIds.size;
    for (const name of names) {
      const [view] = find(name);
      const earlier = view && (await specOf(store, view))?.continues?.id;
      if (earlier !== undefined && !newIds.has(earlier)) newIds.set(earlier, newIds.get(name) ?? '');
    }
    names = [...newIds.keys()].slice(known);
  }
  const isOld = (name: string): boolean => newIds.has(name) || newIds.has(withoutIndex(name));
  const keys = gates.flatMap(({ key, awaited }) => ((awaited?.some(isOld) ?? true) ? key : []));
  const waiting = new Map<string, Set<string>>();
  for (const { gate } of (await runStoreScript(store, readGates(keys))) ?? []) {
    for (const { task, awaited } of gate.batches.filter(({ blocked }) => blocked.length > 0)) {
      for (const { id } of awaited) if (isOld(id)) waiting.set(id, (waiting.get(id) ?? new Set<string>()).add(task.id));
    }
  }
  const shown = [...waiting].slice(0, MAX_NOTES);
  // A member of a sweep can have another index in the new one, or be left out.
  const newer = await findNewerWork(
    { store, reader },
    shown.map(([name]) => name),
  );
  const notes = shown.flatMap(([name, [...ids]]): Advice | [] => {
    const id = newIds.get(name) ?? newestOf(newer.get(name))?.id;
    const [waits, it] = ids.length === 1 ? ['waits', 'it'] : ['wait', 'them'];
    const partial = newer.get(name)?.find((one) => one.id === id && one.lacks.length > 0);
    if (partial !== undefined) {
      return {
        text: `${several(ids, 3)} still ${waits} for ${name}. A task that depends on ${id} would not get ${leftOutIdsText(partial)}. If it needs all outputs, continue ${name} with all its tasks.`,
      };
    }
    if (id === undefined) return [];
    return {
      text: `${id} has continued ${name}, but ${several(ids, 3)} still ${waits} for ${name}.`,
      fix: `Cancel ${it}, and submit ${it} under a new ID, with --data task:${id} or --after ${id}:`,
      remedy: 'cancel-successors',
      commands: [['synkti', 'tasks', 'cancel', ...ids]],
    };
  });
  return waiting.size > MAX_NOTES
    ? [...notes, { text: 'more tasks wait for old IDs, as the list of tasks shows.' }]
    : notes;
}

/**
 * Returns the runs of a retry, marked to keep their checkpoint if a continuation has yet to copy it, and the notes that
 * name the continuations. A retry that is done would otherwise delete the checkpoint from which it has resumed.
 */
export async function keepSourceCheckpoints(
  queue: Queue,
  picked: readonly TaskView[],
  runs: readonly TaskSpec[],
): Promise<{ readonly runs: readonly TaskSpec[]; readonly notes: readonly Advice[] }> {
  const names = new Map(picked.map(({ id, array }) => [id, array ?? id]));
  const newer = [...(await findNewerWork(queue, [...new Set(names.values())]))].filter(([, all]) => all.length > 0);
  const lacksCopy = ({ views }: NewerWork): boolean =>
    views.some(({ state, lease }) => state !== 'done' && lease?.checkpoint == null);
  const needed = new Set(newer.flatMap(([name, all]) => (all.some(lacksCopy) ? name : [])));
  const noteOn = ([name, all]: (typeof newer)[number]): Advice => ({
    text: `${newerWorkText(name, all)} A retry of ${name} does not use those newer files or that work.`,
  });
  return {
    runs: runs.map(({ keepsResume: _, ...run }) =>
      run.resume !== null && needed.has(names.get(run.id) ?? '') ? { ...run, keepsResume: true } : run,
    ),
    notes: newer.slice(0, MAX_NOTES).map(noteOn),
  };
}
