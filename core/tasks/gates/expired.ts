/**
 * When the records of a task have expired, its ID is free, and a new task with that ID starts with run 1. A gate that
 * still waits for a later run must then count any run.
 *
 * A retry writes its gates before the runs that they wait for, so a missing run may also be about to appear, while the
 * earlier one is done. A run therefore counts as expired only if it has been seen before. This assumes that the records
 * of a task's earlier runs do not outlast that of a later one.
 */
import { splitMemberId } from '../queue/arrays/member-id.ts';
import type { Run } from '../queue/task.ts';
import { listingsInGate } from './decide.ts';
import type { Awaited, Gate } from './gate.ts';
import { type Ranges, subtract, withoutIndexes } from './ranges.ts';

/** What the cluster has under the ID of a task or an array. */
export interface Existing {
  /** The gates that can hold its tasks. */
  readonly gates: readonly Gate[];
  /** The latest runs outside of gates. They must have been read after the gates. */
  readonly runs: readonly Run[];
}

/** Returns the IDs for which the gate needs to know what exists. */
export const namesOfLaterRuns = ({ batches }: Gate): string[] => [
  ...new Set(batches.flatMap(({ awaited }) => awaited.flatMap(({ id, run }) => (run > 1 ? id : [])))),
];

/** @param existing must have been read after the gate */
export function withoutExpiredRuns(gate: Gate, existing: ReadonlyMap<string, Existing>): Gate {
  const revise = (awaited: Awaited): Awaited[] => {
    const found = existing.get(awaited.id);
    if (awaited.run === 1 || found === undefined) return [awaited];
    const missing = missingIndexes(awaited, found);
    if (missing.length === 0) return [{ ...awaited, isSeen: true }];
    if (awaited.isSeen !== true) return [awaited];
    const { id, indexes } = awaited;
    if (indexes === undefined) return [{ id, run: 1 }];
    const rest = subtract(indexes, missing);
    return [{ id, run: 1, indexes: missing }, ...(rest.length === 0 ? [] : [{ ...awaited, indexes: rest }])];
  };
  return { ...gate, batches: gate.batches.map((batch) => ({ ...batch, awaited: batch.awaited.flatMap(revise) })) };
}

/** A single task has the index 0. */
function missingIndexes({ id, run, indexes }: Awaited, { gates, runs }: Existing): Ranges {
  const current = runs.filter((one) => one.run >= run);
  if (indexes === undefined) {
    const isInGate = gates.some((gate) => listingsInGate(gate, id).some(({ batch }) => batch.task.run >= run));
    return isInGate || current.some((one) => one.id === id) ? [] : [[0, 0]];
  }
  const outside = current.flatMap((one) => (one.id === id ? [] : (splitMemberId(one.id)?.index ?? [])));
  return gates
    .flatMap(({ batches }) => batches)
    .filter(({ task, range }) => task.id === id && task.run >= run && range !== undefined)
    .reduce(
      (left, { blocked, released }) => subtract(subtract(left, blocked), released),
      withoutIndexes(indexes, outside),
    );
}
