/** Decides which tasks a gate releases. Every fact that it uses stays true forever, so an outdated caller only waits. */

import { sumOf } from '../../sum.ts';
import { splitMemberId } from '../queue/arrays/member-id.ts';
import type { Run } from '../queue/task.ts';
import type { Awaited, Batch, Gate, GateEntry } from './gate.ts';
import { countIndexes, hasIndex, indexesIn, rangesOf, withoutIndexes } from './ranges.ts';

/** A run that has ended. */
export interface Ending extends Run {
  readonly isDone: boolean;
}

/** Returns the endings that follow from the latest runs of tasks. */
export const endingsIn = (runs: readonly (Run & { readonly state: string })[]): Ending[] =>
  runs.flatMap(({ id, run, state }) => {
    if (state === 'done' || state === 'failed' || state === 'canceled') return { id, run, isDone: state === 'done' };
    return run === 1 ? [] : { id, run: run - 1, isDone: false };
  });

export interface MemberEnding extends Ending {
  readonly index: number;
}

/** Endings by the ID of the task, and those of possible members also by the ID of their array. */
export interface Endings {
  readonly ofTask: ReadonlyMap<string, readonly Ending[]>;
  readonly ofArray: ReadonlyMap<string, readonly MemberEnding[]>;
}

export function indexEndings(endings: Iterable<Ending>): Endings {
  const ofTask = new Map<string, Ending[]>();
  const ofArray = new Map<string, MemberEnding[]>();
  const add = <T>(map: Map<string, T[]>, key: string, value: T): unknown =>
    map.get(key)?.push(value) ?? map.set(key, [value]);
  for (const ending of endings) {
    add(ofTask, ending.id, ending);
    const member = splitMemberId(ending.id);
    if (member !== null) add(ofArray, member.array, { ...ending, index: member.index });
  }
  return { ofTask, ofArray };
}

export function mayAffect({ ofTask, ofArray }: Endings, { id, awaited }: GateEntry): boolean {
  const hasSuccess = (name: string): boolean =>
    ofTask.has(name) || (ofArray.get(name) ?? []).some(({ isDone }) => isDone);
  return awaited === null || ofTask.has(id) || ofArray.has(id) || awaited.some(hasSuccess);
}

export interface GateDecision {
  readonly gate: Gate;
  /** The indexes that this decision releases, for each batch of `gate`. */
  readonly released: readonly (readonly number[])[];
}

/**
 * Forgets the tasks that have ended, and releases those that wait for nothing more. In a throttled array, each task
 * that ends gives its turn to the next one, however it ended, and whichever tasks still run.
 */
export function decideGate(gate: Gate, endings: Endings): GateDecision {
  const batches = gate.batches
    .map((batch) => withoutEnded(batch, endings))
    .filter(({ blocked, released }) => blocked.length + released.length > 0);
  let taken = sumOf(batches, ({ released }) => countIndexes(released));
  const turns = batches.map(({ task, awaited, blocked }) => {
    const indexes = awaited.length > 0 ? [] : indexesIn(blocked, (task.maxRunning ?? Number.POSITIVE_INFINITY) - taken);
    taken += indexes.length;
    return indexes;
  });
  return { gate: { ...gate, batches: batches.map((batch, i) => release(batch, turns[i] ?? [])) }, released: turns };
}

const release = (batch: Batch, indexes: readonly number[]): Batch =>
  indexes.length === 0
    ? batch
    : {
        ...batch,
        blocked: withoutIndexes(batch.blocked, indexes),
        released: rangesOf([...indexesIn(batch.released), ...indexes]),
      };

function withoutEnded(batch: Batch, endings: Endings): Batch {
  const { task, range } = batch;
  // A later run exists only if the earlier one has ended.
  const ended = matches(endings, task.id, range !== undefined, ({ run }) => run >= task.run);
  return {
    ...batch,
    awaited: batch.awaited.flatMap((awaited) => stillAwaited(awaited, endings)),
    blocked: withoutIndexes(batch.blocked, ended),
    released: withoutIndexes(batch.released, ended),
  };
}

export function stillAwaited(awaited: Awaited, endings: Endings): Awaited[] {
  const { id, indexes } = awaited;
  const done = matches(endings, id, indexes !== undefined, ({ run, isDone }) => isDone && run >= awaited.run);
  if (indexes === undefined) return done.length === 0 ? [awaited] : [];
  const left = withoutIndexes(indexes, done);
  return left.length === 0 ? [] : [{ ...awaited, indexes: left }];
}

/** Returns the indexes with a matching ending. A single task has the index 0. */
function matches(endings: Endings, id: string, isArray: boolean, test: (ending: Ending) => boolean): number[] {
  if (!isArray) return endings.ofTask.get(id)?.some(test) === true ? [0] : [];
  return (endings.ofArray.get(id) ?? []).filter(test).map(({ index }) => index);
}

/** Where a gate lists a task. */
export interface GateListing {
  readonly batch: Batch;
  readonly index: number;
  readonly state: 'blocked' | 'released';
}

/** Returns where the gate lists each run of a task. */
export function listingsInGate({ batches }: Gate, id: string): GateListing[] {
  const member = splitMemberId(id);
  return batches.flatMap((batch): GateListing[] => {
    const [name, index] = batch.range === undefined ? [id, 0] : [member?.array, member?.index ?? 0];
    const state = batch.task.id === name ? STATES.find((one) => hasIndex(batch[one], index)) : undefined;
    return state === undefined ? [] : [{ batch, index, state }];
  });
}

const STATES = ['blocked', 'released'] as const;

/** Returns null if the gate does not list the run, which means that it has ended. */
export const stateInGate = (gate: Gate, { id, run }: Run): GateListing['state'] | null =>
  listingsInGate(gate, id).find(({ batch }) => batch.task.run === run)?.state ?? null;
