/** Decides at a submission or a retry which tasks need a gate, and what they wait for. */

import { FORMAT } from '../../formats.ts';
import { failure, type Result, success } from '../../result.ts';
import { wallMs } from '../../time.ts';
import { parentArrayId, sharedEnvironment } from '../queue/arrays/arrays.ts';
import { memberId, splitMemberId, withoutIndex } from '../queue/arrays/member-id.ts';
import { producerOf } from '../queue/fields.ts';
import { MAX_SPEC_TEXT } from '../queue/parse.ts';
import type { Run, TaskSpec } from '../queue/task.ts';
import { hasRoom } from './advance.ts';
import type { Awaited, Batch, Gate } from './gate.ts';
import type { InputArray } from './input-arrays.ts';
import { overlap, type Ranges, rangesOf } from './ranges.ts';

/** The latest run of a task that the cluster has. */
export interface KnownRun extends Run {
  readonly state: string;
}

export interface PlanFacts {
  /** The indexes of the submitted tasks that are arrays, by ID. */
  readonly arrays: ReadonlyMap<string, readonly number[]>;
  /** The task, or all members of the array, for each name in `after`. An unknown name has none. */
  readonly known: ReadonlyMap<string, readonly KnownRun[]>;
  /** What the blocked tasks of the cluster wait for, as far as the submitted tasks depend on them. */
  readonly blocked?: readonly Batch[];
  /** The tasks and arrays of the cluster that are named in `data`, but have no output folder. */
  readonly withoutOutput?: ReadonlySet<string>;
  /** The IDs of retried tasks that have started before. What they waited for was done, even if its record is gone. */
  readonly started?: ReadonlySet<string>;
}

export interface GatePlan {
  /** The tasks and arrays that go straight to the queue. */
  readonly open: readonly TaskSpec[];
  readonly gates: readonly Gate[];
}

/** The end of a sentence about the submitted task with this position. */
export interface PlanProblem {
  readonly index: number;
  readonly problem: string;
}

/** The room that a spec needs for the keys of its gate and its part. */
const KEYS_TEXT = 2_048;

export function planGates(tasks: readonly TaskSpec[], facts: PlanFacts): Result<GatePlan, PlanProblem> {
  if (tasks.every((task) => task.after === undefined && task.maxRunning === undefined)) {
    return success({ open: tasks, gates: [] });
  }
  const named = resolveNames(tasks, facts);
  const outputs = new Map(tasks.map(({ id, output }) => [id, output !== undefined]));
  const lacksOutput = (name: string): boolean =>
    facts.withoutOutput?.has(name) === true || (outputs.get(name) ?? outputs.get(withoutIndex(name))) === false;
  const open: TaskSpec[] = [];
  const held: Held[] = [];
  for (const [index, given] of tasks.entries()) {
    const task = withInputArrays(given, named);
    const unknown = task.after?.find((name) => !named.has(name));
    if (unknown !== undefined && facts.started?.has(task.id) !== true) {
      const problem = `waits for "${unknown}", but no task or array has this ID. Submit that one first, or correct the ID.`;
      return failure({ index, problem });
    }
    const barren = task.data.flatMap((url) => producerOf(url) ?? []).find(lacksOutput);
    if (barren !== undefined) {
      const problem = `reads task:${barren}, but that has no output folder. Give it one with "output" or --output, or only wait for it with "after" or --after.`;
      return failure({ index, problem });
    }
    if (task !== given && JSON.stringify(task).length > MAX_SPEC_TEXT - KEYS_TEXT) {
      return failure({ index, problem: 'reads an array with too many gaps between its indexes. Use fewer gaps.' });
    }
    const awaited = (task.after ?? []).flatMap((name) => named.get(name)?.awaited ?? []);
    if (awaited.length === 0 && task.maxRunning === undefined) open.push(task);
    else held.push({ index, task, awaited });
  }
  const batches = batchesOf(held, facts.arrays);
  const cycle = findCycle([...batches.keys(), ...(facts.blocked ?? [])]);
  if (cycle !== null) {
    const index = cycle.map((batch) => batches.get(batch)).find((found) => found !== undefined) ?? 0;
    const ids = [...cycle, ...cycle.slice(0, 1)].map(({ task }) => task.id);
    const path = ids.length > 8 ? [...ids.slice(0, 4), '...', ...ids.slice(-2)] : ids;
    return failure({
      index,
      problem: `would never start, because of a cycle: ${path.join(' after ')}. Remove one of these.`,
    });
  }
  const groups = new Map<string | Batch, Batch[]>();
  for (const batch of batches.keys()) {
    const group = batch.task.maxRunning === undefined ? batch : batch.task.id;
    groups.set(group, [...(groups.get(group) ?? []), batch]);
  }
  const gates = [...groups.values()].map((group): Gate => ({ format: FORMAT.gate, batches: group }));
  const large = gates.find((gate) => !hasRoom(gate))?.batches[0];
  return large === undefined
    ? success({ open, gates })
    : failure({ index: batches.get(large) ?? 0, problem: TOO_LARGE });
}

export const TOO_LARGE = 'belongs to too many different tasks that wait together. Submit or retry fewer at a time.';

/** What an ID in `after` stands for. */
interface Named {
  /** The runs that are not done yet. */
  readonly awaited: readonly Awaited[];
  /** All members, or none if it is not an array. */
  readonly indexes: Ranges;
}

/** A retried task keeps the members of its first run, so that it repeats the same work. */
function withInputArrays(task: TaskSpec, named: ReadonlyMap<string, Named>): TaskSpec {
  const inputArrays = [...new Set(task.data.flatMap((url) => producerOf(url) ?? []))]
    .map((id): InputArray => ({ id, indexes: named.get(id)?.indexes ?? [] }))
    .filter(({ indexes }) => indexes.length > 0);
  return task.inputArrays !== undefined || inputArrays.length === 0 ? task : { ...task, inputArrays };
}

/** Unknown IDs are left out. */
function resolveNames(tasks: readonly TaskSpec[], { arrays, known }: PlanFacts): Map<string, Named> {
  const submitted = new Map<string, Map<string, KnownRun>>();
  const add = (name: string, id: string, run: number): void => {
    submitted.set(name, (submitted.get(name) ?? new Map()).set(id, { id, run, state: 'waiting' }));
  };
  const names = new Set(tasks.flatMap(({ after = [] }) => after));
  for (const task of tasks) {
    const indexes = arrays.get(task.id);
    const array = indexes === undefined ? parentArrayId(task) : task.id;
    for (const id of indexes?.map((index) => memberId(task.id, index)) ?? [task.id]) {
      for (const name of [id, array]) if (name !== null && names.has(name)) add(name, id, task.run);
    }
  }
  const resolved = new Map<string, Named>();
  for (const name of names) {
    const runs = new Map([
      ...(known.get(name) ?? []).map((run) => [run.id, run] as const),
      ...(submitted.get(name) ?? []),
    ]);
    const unfinished = [...runs.values()].filter(({ state }) => state !== 'done');
    const indexes = runs.has(name) ? [] : [...runs.keys()].flatMap((id) => splitMemberId(id)?.index ?? []);
    if (runs.size > 0)
      resolved.set(name, {
        awaited: markSeen(toAwaited(name, unfinished), submitted.has(name)),
        indexes: rangesOf(indexes),
      });
  }
  return resolved;
}

/** The runs that are submitted together with a gate do not exist yet: see expired.ts. */
const markSeen = (all: readonly Awaited[], isSubmitted: boolean): Awaited[] =>
  all.map((awaited) => (awaited.run === 1 || isSubmitted ? awaited : { ...awaited, isSeen: true }));

function toAwaited(name: string, runs: readonly KnownRun[]): Awaited[] {
  const members = runs.filter(({ id }) => id !== name);
  return [
    ...runs.filter(({ id }) => id === name).map(({ id, run }) => ({ id, run })),
    ...[...new Set(members.map(({ run }) => run))].map((run) => ({
      id: name,
      run,
      indexes: rangesOf(members.flatMap((one) => (one.run === run ? (splitMemberId(one.id)?.index ?? []) : []))),
    })),
  ];
}

interface Held {
  readonly index: number;
  readonly task: TaskSpec;
  readonly awaited: readonly Awaited[];
}

/** Returns each batch with the position of its first task. Retried members of an array share a batch if they are equal. */
function batchesOf(held: readonly Held[], arrays: PlanFacts['arrays']): Map<Batch, number> {
  const batches = new Map<Batch, number>();
  const retried = new Map<string, Held & { readonly members: TaskSpec[] }>();
  for (const one of held) {
    const { task, awaited, index } = one;
    const array = parentArrayId(task);
    if (array === null) {
      batches.set(batchOf(task, awaited, arrays.get(task.id)), index);
      continue;
    }
    const { each: _, ...shared } = task;
    const template = { ...shared, id: array, environment: sharedEnvironment(task), resume: null };
    const key = JSON.stringify(template);
    if (!retried.has(key)) retried.set(key, { ...one, task: template, members: [] });
    retried.get(key)?.members.push(task);
  }
  for (const [n, { task, awaited, index, members }] of [...retried.values()].entries()) {
    const indexOf = ({ id }: TaskSpec): number => splitMemberId(id)?.index ?? 0;
    const resumes = members.flatMap((one) => (one.resume === null ? [] : [{ index: indexOf(one), from: one.resume }]));
    const combinations = members.flatMap((one) => (one.each ? [{ index: indexOf(one), each: one.each }] : []));
    // The time is part of the keys of a batch's objects, which must differ from those of the other batches.
    const batch = batchOf({ ...task, submittedMs: wallMs(task.submittedMs + n) }, awaited, members.map(indexOf));
    batches.set(
      { ...batch, ...(resumes.length > 0 && { resumes }), ...(combinations.length > 0 && { combinations }) },
      index,
    );
  }
  return batches;
}

function batchOf(task: TaskSpec, awaited: readonly Awaited[], indexes: readonly number[] | undefined): Batch {
  const blocked = rangesOf(indexes ?? [0]);
  const range = [blocked[0]?.[0] ?? 0, blocked.at(-1)?.[1] ?? 0] as const;
  return { task, ...(indexes === undefined ? {} : { range }), awaited, blocked, released: [] };
}

/** Returns a function that finds the batches with a blocked task that a batch waits for. */
export function blockersAmong(batches: readonly Batch[]): (batch: Pick<Batch, 'awaited'>) => Batch[] {
  const singles = new Map<string, Batch[]>();
  const arrays = new Map<string, Batch[]>();
  for (const batch of batches) {
    if (batch.blocked.length === 0) continue;
    const map = batch.range === undefined ? singles : arrays;
    map.set(batch.task.id, [...(map.get(batch.task.id) ?? []), batch]);
  }
  const within = (array: string, wanted: Ranges): Batch[] =>
    (arrays.get(array) ?? []).filter(({ blocked }) => overlap(blocked, wanted));
  return ({ awaited }) =>
    awaited.flatMap(({ id, indexes }) => {
      if (indexes !== undefined) return within(id, indexes);
      const member = splitMemberId(id);
      return singles.get(id) ?? (member === null ? [] : within(member.array, [[member.index, member.index]]));
    });
}

/** Returns batches of which each waits for the next, and the last for the first. A chain can be too long to recurse. */
function findCycle(batches: readonly Batch[]): Batch[] | null {
  const blockersOf = blockersAmong(batches);
  const states = new Map<Batch, 'on-path' | 'clear'>();
  for (const start of batches) {
    const path = states.has(start) ? [] : [{ batch: start, next: blockersOf(start) }];
    for (let top = path.at(-1); top !== undefined; top = path.at(-1)) {
      const next = top.next.pop();
      states.set(top.batch, next === undefined ? 'clear' : 'on-path');
      if (next === undefined) path.pop();
      else if (!states.has(next)) path.push({ batch: next, next: blockersOf(next) });
      else if (states.get(next) === 'on-path') {
        const onPath = path.map(({ batch }) => batch);
        return onPath.slice(onPath.indexOf(next));
      }
    }
  }
  return null;
}
