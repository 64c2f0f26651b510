/**
 * Submits all tasks or none. If an error or Ctrl-C interrupts the submission, it withdraws the tasks that are already
 * in the queue, except those that a node has claimed.
 *
 * Of several commands with one ID, only the first writes a task. Each reserves its IDs, and then checks that they are
 * still as its plan found them.
 */

import { classify, isUnknown } from '@synkti/aws/errors';
import { inParallel } from '@synkti/aws/parallel';
import { withdraw } from '@synkti/aws/tasks/end';
import { catchUp } from '@synkti/aws/tasks/gates';
import { idsOfArrays } from '@synkti/aws/tasks/ids';
import { type QueueReader, queueReader } from '@synkti/aws/tasks/reader';
import { ReservationLost, type ReserveOptions, reserve, unreserved } from '@synkti/aws/tasks/reserve';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { type Batch, countBlocked, type Gate } from '@synkti/core/tasks/gates/gate';
import type { GatePlan } from '@synkti/core/tasks/gates/plan';
import { MAX_GATES_TOLD_AT_ONCE } from '@synkti/core/tasks/gates/progress';
import { withoutIndexes } from '@synkti/core/tasks/gates/ranges';
import { arrayParts, coversTask } from '@synkti/core/tasks/queue/arrays/arrays';
import { memberId } from '@synkti/core/tasks/queue/arrays/member-id';
import { LEASES, leaseKey, openKey, parseArrayKey, parseLeaseKey } from '@synkti/core/tasks/queue/keys';
import { reservationFor } from '@synkti/core/tasks/queue/store/reservation';
import type { Run, TaskSpec } from '@synkti/core/tasks/queue/task';
import type { CarriedPart } from '../continue/plan-types.ts';
import { duplicateIdsInGates, putGate, type WrittenGate, withdrawGate } from './after.ts';

export type PutEnd =
  | { readonly type: 'put' }
  | {
      readonly type: 'not-put';
      /** With `overtaken`, another command came first, and nothing was written. With `duplicate`, both have written. */
      readonly why: 'failed' | 'stopped' | 'overtaken' | 'duplicate';
      /** Of `failed`. */
      readonly error: unknown;
      /** IDs that another user submitted at the same time. */
      readonly duplicates: readonly string[];
      readonly withdrawn: number;
      /** Tasks that remain in the queue, because a node has claimed them or because they could not be withdrawn. */
      readonly standing: readonly string[];
      readonly unsure: readonly string[];
    };

export interface PutOptions extends ReserveOptions {
  /** Whether another command can have the same IDs. Generated IDs need no reservation and no check. */
  readonly checkIds: boolean;
  /** The runs on which the plan builds: those that are retried, or the members that an array already has. */
  readonly basis?: readonly Run[] | undefined;
  /** The reader that has made the plan. It reads only the objects that have changed since. */
  readonly reader?: QueueReader | undefined;
  readonly onPut?: (done: number) => void;
  /** The indexes of the tasks that are arrays, by ID. */
  readonly arrays?: ReadonlyMap<string, readonly number[]>;
  /** Which tasks have to wait in gates. Without it, none does. */
  readonly plan?: GatePlan | undefined;
  /** The members of `arrays` that have another spec. */
  readonly carried?: readonly CarriedPart[] | undefined;
}

/** An open object: a task, or a part of an array. */
interface OpenObject {
  readonly key: string;
  readonly body: string;
  readonly task: TaskSpec;
  readonly count: number;
}

/** Returns the objects that put a task into the queue: one for a single task, or one for each part of an array. */
function objectsOf(task: TaskSpec, indexes: readonly number[] | undefined): readonly OpenObject[] {
  if (indexes === undefined) return [{ key: openKey(task), body: JSON.stringify(task), task, count: 1 }];
  return [...arrayParts(task, indexes)].map(([key, part]) => {
    return { key, body: JSON.stringify(part), task, count: part.open.length };
  });
}

/** Returns the gates and the open objects of a plan. Carried members go straight to the queue, in parts of their own. */
function objectsIn({ open, gates }: GatePlan, { arrays, carried = [] }: PutOptions) {
  const carriedIndexes = new Map<string, Set<number>>();
  for (const { task, indexes } of carried) {
    const known = carriedIndexes.get(task.id) ?? new Set();
    for (const index of indexes) known.add(index);
    carriedIndexes.set(task.id, known);
  }
  const running = (id: string) => arrays?.get(id)?.filter((index) => carriedIndexes.get(id)?.has(index) !== true);
  const withoutCarried = (batch: Batch): Batch => ({
    ...batch,
    blocked: withoutIndexes(batch.blocked, [...(carriedIndexes.get(batch.task.id) ?? [])]),
  });
  return {
    gates: gates.map((gate) => ({ ...gate, batches: gate.batches.map(withoutCarried) })).filter(countBlocked),
    open: [
      ...carried.flatMap(({ task, indexes }) => objectsOf(task, indexes)),
      ...open.flatMap((task) => objectsOf(task, running(task.id))),
    ],
  };
}

const NOTHING_PUT = { type: 'not-put', error: null, duplicates: [], withdrawn: 0, standing: [], unsure: [] } as const;

/**
 * Reserves the IDs that the user has chosen, checks that they are still as the plan found them, and writes the tasks.
 * After a failure, it withdraws what it has written, and reports that in its result.
 */
export async function putTasks(store: QueueStore, tasks: readonly TaskSpec[], options: PutOptions): Promise<PutEnd> {
  if (!options.checkIds || tasks.length === 0) return writeTasks(store, tasks, options);
  const { signal, arrays, basis = [], reader = queueReader(store, 0) } = options;
  let hold = unreserved(store);
  let end: PutEnd;
  try {
    hold = await reserve(store, reservationFor(tasks), options);
    const singles = tasks.filter(({ id }) => arrays?.has(id) !== true);
    // A single task can also have taken the ID of an array itself.
    const duplicates = await changedIds(reader, [...tasks, ...runsOf(tasks, arrays)], basis, singles);
    end =
      duplicates.length > 0
        ? { ...NOTHING_PUT, why: 'overtaken', duplicates }
        : await writeTasks(hold.store, tasks, options);
  } catch (error) {
    end = signal.aborted ? { ...NOTHING_PUT, why: 'stopped' } : { ...NOTHING_PUT, why: 'failed', error };
  }
  // A write without a response may still arrive, so the next command has to wait for it.
  if (end.type === 'not-put' && end.unsure.length > 0) hold.abandon();
  else await hold.release();
  return end;
}

/**
 * True if a write may have taken effect despite this error. A reservation can be lost between two attempts of one
 * write.
 */
const mayHaveWritten = (error: unknown): boolean => error instanceof ReservationLost || isUnknown(classify(error));

/**
 * Writes the gates and the open objects. It withdraws them after an error, an abort, or if another command has written
 * the same IDs.
 */
async function writeTasks(store: QueueStore, tasks: readonly TaskSpec[], options: PutOptions): Promise<PutEnd> {
  const { signal, checkIds, now, onPut, arrays } = options;
  const plan = objectsIn(options.plan ?? { open: tasks, gates: [] }, options);
  /** Includes tasks whose write got no response, because they may exist. */
  const written: OpenObject[] = [];
  const gates: WrittenGate[] = [];
  let done = 0;
  const undo = async (why: 'failed' | 'stopped' | 'duplicate', error: unknown, duplicates: readonly string[]) => {
    const remove = why === 'duplicate' ? withdrawDuplicate : withdraw;
    const { back, standing, unsure } = await withdrawAll([
      ...gates.map((gate) => ({
        id: gate.batches[0].task.id,
        count: countBlocked(gate),
        remove: () => withdrawGate(store, gate),
      })),
      ...written.map(({ key, task, count }) => ({
        id: task.id,
        count,
        remove: () => (arrays?.has(task.id) ? withdrawPart(store, key) : remove(store, task, now())),
      })),
    ]);
    return { type: 'not-put', why, error, duplicates, withdrawn: back, standing, unsure } as const;
  };
  try {
    // The gates come first, so that no task of the submission can end before those that wait for it exist.
    const putOne = async (gate: Gate): Promise<void> => {
      await putGate(store, gate, gates);
      done += countBlocked(gate);
      onPut?.(done);
    };
    await inParallel(plan.gates, putOne, { signal });
    await inParallel(
      plan.open,
      async (object) => {
        try {
          await store.create(object.key, object.body);
        } catch (error) {
          if (mayHaveWritten(error)) written.push(object);
          throw error;
        }
        written.push(object);
        done += object.count;
        onPut?.(done);
      },
      { signal },
    );
  } catch (error) {
    return await undo('failed', error, []);
  }
  if (signal.aborted) return await undo('stopped', null, []);
  try {
    const duplicateIds = checkIds ? await duplicateIdsInGates(store, tasks, gates, arrays) : [];
    if (duplicateIds.length > 0) return await undo('duplicate', null, duplicateIds);
    // A task that ended since the plan was made has found no gate to tell. If this fails, the reconciler catches up.
    const keys = gates.map(({ key }) => key);
    const reader = queueReader(store, 0);
    await catchUp(store, reader, keys).catch(() => 0);
    // If an array ended meanwhile, its last node may have seen a gate that had not caught up, and told none of them.
    const afterArrays = gates.flatMap(({ key, batches }) => (batches[0].awaited.some((one) => one.indexes) ? key : []));
    if (afterArrays.length > MAX_GATES_TOLD_AT_ONCE) await catchUp(store, reader, afterArrays, 0).catch(() => 0);
    await store.announce();
    return { type: 'put' };
  } catch (error) {
    return await undo('failed', error, []);
  }
}

/**
 * Deletes the open object of a task that another user has submitted too, unless a node has claimed it. Both tasks share
 * the lease, so the canceled lease that `withdraw` writes would end the other user's task too.
 */
async function withdrawDuplicate(store: QueueStore, task: TaskSpec): Promise<boolean> {
  if ((await store.get(leaseKey(task))) !== null) return false;
  await store.remove([openKey(task)]);
  return true;
}

/**
 * Deletes a part of an array from the queue. Returns false if nodes already run tasks of it, which they then complete.
 */
async function withdrawPart(store: QueueStore, key: string): Promise<boolean> {
  await store.remove([key]);
  const part = parseArrayKey(key);
  if (part === null) return true;
  const { entries } = await store.list(`${LEASES}${part.id}-`);
  return !entries.some((entry) => {
    const task = parseLeaseKey(entry.key);
    return task !== null && coversTask(part, task);
  });
}

interface Withdrawal {
  readonly id: string;
  readonly count: number;
  /** Returns false if the tasks remain. */
  remove(): Promise<boolean>;
}

/**
 * Runs all withdrawals. Returns the number of withdrawn tasks, the IDs that remain, and the IDs whose withdrawal has
 * failed.
 */
async function withdrawAll(objects: readonly Withdrawal[]) {
  let withdrawnCount = 0;
  const standing = new Set<string>();
  const unsure = new Set<string>();
  await inParallel(objects, async (object) => {
    try {
      if (await object.remove()) withdrawnCount += object.count;
      else standing.add(object.id);
    } catch {
      unsure.add(object.id);
    }
  });
  return { back: withdrawnCount, standing: [...standing].sort(), unsure: [...unsure].sort() };
}

/** Returns each task, and each member of an array. */
export const runsOf = (tasks: readonly TaskSpec[], arrays?: ReadonlyMap<string, readonly number[]>): Run[] =>
  tasks.flatMap(({ id, run }) => arrays?.get(id)?.map((index) => ({ id: memberId(id, index), run })) ?? { id, run });

/**
 * Returns the IDs whose latest run is not the one that the command saw when it made its plan. An upload can lie in between.
 * @param basis sorted by run. The other IDs of `runs` were free.
 * @param singles the tasks that are no arrays
 */
async function changedIds(
  reader: QueueReader,
  runs: readonly Run[],
  basis: readonly Run[],
  singles: readonly Run[],
): Promise<string[]> {
  const ids = [...new Set([...runs, ...basis].map(({ id }) => id))];
  const { tasks, leftovers } = await reader.read(ids);
  const [before, now, planned] = [latestRuns(basis), latestRuns(tasks), latestRuns(runs)];
  // The canceled lease of a withdrawn task would end a new task with the same run.
  const isCanceled = (id: string): boolean => (leftovers.get(id) ?? 0) === planned.get(id);
  const arrayIds = new Set(
    idsOfArrays(
      singles.filter(({ id }) => !before.has(id)),
      tasks,
    ),
  );
  return ids.filter((id) => before.get(id) !== now.get(id) || isCanceled(id) || arrayIds.has(id));
}

const latestRuns = (runs: readonly Run[]): ReadonlyMap<string, number> => new Map(runs.map(({ id, run }) => [id, run]));
