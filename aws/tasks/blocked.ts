/** Shows the tasks in gates (core/tasks/gates/gate.ts) as users see them. */

import { type Blockage, blockagesOf, type ObstacleState } from '../../core/tasks/gates/blockage.js';
import {
  type Batch,
  type Gate,
  type GateEntry,
  idAt,
  openKeyAt,
  parseGate,
  specAt,
  templateAt,
} from '../../core/tasks/gates/gate.js';
import { hasIndex, indexesIn } from '../../core/tasks/gates/ranges.js';
import { BLOCKED } from '../../core/tasks/queue/keys.js';
import { withoutIndex } from '../../core/tasks/queue/member-id.js';
import type { Run } from '../../core/tasks/queue/task.js';
import { MINUTE_MS } from '../../core/units.js';
import { inParallel } from '../parallel.js';
import type { QueueStore } from './store.js';
import { openView, type TaskView, valuesField } from './view.js';

/** A submission writes its gates before the tasks that they wait for, so these may be missing for a while. */
const SUBMISSION_MS = 15 * MINUTE_MS;

/** The most gates that a summary of the queue reads. */
const SAMPLE_GATES = 100;

/** Returns the batches of the first gates, and whether there are more gates. */
export async function sampleBatches(store: QueueStore): Promise<{ batches: Batch[]; hasMore: boolean; nowMs: number }> {
  const { entries, nowMs } = await store.listSome(BLOCKED, { pages: 1 });
  const batches = await inParallel(entries.slice(0, SAMPLE_GATES), async ({ key }) => {
    const gate = parseGate((await store.get(key))?.body ?? '');
    return gate.ok ? gate.value.batches : [];
  });
  return { batches: batches.flat(), hasMore: entries.length > SAMPLE_GATES, nowMs };
}

/** Returns the gates of these tasks and arrays, and those of all that they may wait for, directly or through others. */
export function gatesBehind(gates: readonly GateEntry[], ids: Iterable<string>): readonly GateEntry[] {
  const byId = new Map<string, GateEntry[]>();
  for (const gate of gates) byId.set(gate.id, [...(byId.get(gate.id) ?? []), gate]);
  const found = new Set<GateEntry>();
  const names = new Set(ids);
  // The iteration also visits the names that it adds.
  for (const name of names) {
    for (const gate of [...(byId.get(name) ?? []), ...(byId.get(withoutIndex(name)) ?? [])]) {
      if (gate.awaited === null) return gates;
      found.add(gate);
      for (const id of gate.awaited) names.add(id);
    }
  }
  return [...found];
}

type OutcomesOf = (names: readonly string[]) => Promise<ReadonlyMap<string, readonly Pick<TaskView, 'id' | 'state'>[]>>;

export async function explainBatches(
  batches: readonly Batch[],
  outcomesOf: OutcomesOf | null,
  nowMs: number,
): Promise<ReadonlyMap<Batch, Blockage>> {
  const names = [...new Set(batches.flatMap(({ awaited }) => awaited.map(({ id }) => id)))];
  if (outcomesOf === null || names.length === 0) return blockagesOf(batches, () => null);
  const states = new Map([...(await outcomesOf(names)).values()].flat().map(({ id, state }) => [id, state]));
  const recent = batches.filter(({ task }) => nowMs - task.submittedMs < SUBMISSION_MS);
  const expected = new Set(recent.flatMap(({ awaited }) => awaited.map(({ id }) => id)));
  const stateOf: ObstacleState = (id) => {
    const state = states.get(id);
    if (state !== undefined) return state === 'failed' || state === 'canceled' ? state : null;
    return expected.has(id) || expected.has(withoutIndex(id)) ? null : 'unknown';
  };
  return blockagesOf(batches, stateOf);
}

/** A task that is released may have no open object yet, so it needs a view too. */
export function gateViews(
  key: string,
  { batches }: Gate,
  blockages: ReadonlyMap<Batch, Blockage>,
  isWanted: (task: Run) => boolean,
): TaskView[] {
  return batches.flatMap((batch) => {
    const viewsOf = (indexes: readonly number[], blocked: Blockage | undefined): TaskView[] =>
      indexes.flatMap((index) => {
        const { run, priority, submittedMs } = batch.task;
        const entry = { id: idAt(batch, index), run, priority, submittedMs };
        if (!isWanted(entry)) return [];
        const hadDuplicate = hasIndex(batch.refused ?? [], index);
        return {
          ...openView({ ...entry, key: openKeyAt(batch, index) }, null, 0, 0),
          ...valuesField(templateAt(batch, index), entry.id),
          // Each member has its own copy of the variables, and the copies of a whole array can take gigabytes.
          get spec() {
            return specAt(key, batch, index);
          },
          ...(blocked && { blocked: hadDuplicate ? { ...blocked, hadDuplicate } : blocked }),
        };
      });
    return [
      ...viewsOf(indexesIn(batch.blocked), blockages.get(batch)),
      ...viewsOf(indexesIn(batch.released), undefined),
    ];
  });
}
