/** Shows the tasks in gates (core/tasks/gates/gate.ts) as users see them. */

import { type Blockage, blockagesOf, type ObstacleState } from '@synkti/core/tasks/gates/blockage';
import { endingsIn, indexEndings, stillAwaited } from '@synkti/core/tasks/gates/decide';
import {
  type Batch,
  countAwaited,
  type Gate,
  type GateEntry,
  idAt,
  openKeyAt,
  parseGate,
  specAt,
  templateAt,
} from '@synkti/core/tasks/gates/gate';
import { indexesIn } from '@synkti/core/tasks/gates/ranges';
import { withoutIndex } from '@synkti/core/tasks/queue/arrays/member-id';
import { BLOCKED } from '@synkti/core/tasks/queue/keys';
import type { Run } from '@synkti/core/tasks/queue/task';
import { MINUTE_MS } from '@synkti/core/units';
import { inParallel } from '../parallel.ts';
import type { QueueStore } from './store.ts';
import { memberFields, openView, type TaskView } from './view.ts';

/**
 * A submission writes its gates before the tasks that they wait for. For this long, a missing task counts as on its
 * way, or a gate would look stuck while its submission is still running.
 */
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

function groupById(gates: readonly GateEntry[]): ReadonlyMap<string, readonly GateEntry[]> {
  const byId = new Map<string, GateEntry[]>();
  for (const gate of gates) byId.set(gate.id, [...(byId.get(gate.id) ?? []), gate]);
  return byId;
}

/** Returns the gates of these tasks and arrays, and those of all that they may wait for, directly or through others. */
export function gatesBehind(gates: readonly GateEntry[], ids: Iterable<string>): readonly GateEntry[] {
  const byId = groupById(gates);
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

type OutcomesOf = (
  names: readonly string[],
  options?: { readonly skipsGates: boolean },
) => Promise<ReadonlyMap<string, readonly Pick<TaskView, 'id' | 'run' | 'state'>[]>>;

const hasFailed = (state: TaskView['state']): state is 'failed' | 'canceled' =>
  state === 'failed' || state === 'canceled';

/**
 * Returns the gates whose keys say all that an explanation needs, so that a long chain need not be read. A key also names
 * what its gate no longer waits for, so a gate is left out if any of its names could be an obstacle.
 * @param own the gates that are read in any case
 */
export async function findLinks(
  gates: readonly GateEntry[],
  own: ReadonlySet<GateEntry>,
  outcomesOf: OutcomesOf,
): Promise<GateEntry[]> {
  const byId = groupById(gates);
  const names = new Set(gates.flatMap(({ awaited }) => awaited ?? []));
  // Only a gate itself can tell which members it holds.
  const arrays = new Set([...names].flatMap((name) => (name === withoutIndex(name) ? [] : withoutIndex(name))));
  const others = gates.filter((gate) => !own.has(gate) && !arrays.has(gate.id) && byId.get(gate.id)?.length === 1);
  if (others.length === 0) return [];
  const outcomes = await outcomesOf([...names], { skipsGates: true });
  const isHarmless = (name: string, follower: GateEntry): boolean => {
    const [gate, ...more] = byId.get(name) ?? [];
    const runs = outcomes.get(name) ?? [];
    if (gate === undefined) return runs.some(({ id, state }) => id === name && !hasFailed(state));
    // The follower may have counted an earlier run as done.
    if (more.length > 0 || (gate.run > 1 && gate.submittedMs > follower.submittedMs)) return false;
    return runs.every(({ id, run, state }) => !hasFailed(state) || (id === name && run < gate.run));
  };
  return others.filter((gate) => gate.awaited?.every((name) => isHarmless(name, gate)));
}

export async function explainBatches(
  batches: readonly Batch[],
  outcomesOf: OutcomesOf | null,
  nowMs: number,
  links: readonly GateEntry[] = [],
): Promise<ReadonlyMap<Batch, Blockage>> {
  const names = [...new Set(batches.flatMap(({ awaited }) => awaited.map(({ id }) => id)))];
  if (outcomesOf === null || names.length === 0) return blockagesOf(batches, () => null);
  const outcomes = [...(await outcomesOf(names)).values()].flat();
  const states = new Map(outcomes.map(({ id, state }) => [id, state]));
  const recent = batches.filter(({ task }) => nowMs - task.submittedMs < SUBMISSION_MS);
  const expected = new Set(recent.flatMap(({ awaited }) => awaited.map(({ id }) => id)));
  const stateOf: ObstacleState = (id) => {
    const state = states.get(id);
    if (state !== undefined) return hasFailed(state) ? state : null;
    return expected.has(id) || expected.has(withoutIndex(id)) ? null : 'unknown';
  };
  // A gate learns late of the progress of an array: see core/tasks/gates/progress.ts.
  const endings = indexEndings(endingsIn(outcomes));
  return new Map(
    [...blockagesOf(batches, stateOf, links)].map(([batch, blockage]) => {
      const count = countAwaited({ awaited: batch.awaited.flatMap((awaited) => stillAwaited(awaited, endings)) });
      return [batch, { ...blockage, count: Math.max(count, blockage.after.length) }];
    }),
  );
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
        return {
          ...openView({ ...entry, key: openKeyAt(batch, index) }, null, 0, 0),
          ...memberFields(templateAt(batch, index), entry.id),
          // Each member has its own copy of the variables, and the copies of a whole array can take gigabytes.
          get spec() {
            return specAt(key, batch, index);
          },
          ...(blocked && { blocked }),
        };
      });
    return [
      ...viewsOf(indexesIn(batch.blocked), blockages.get(batch)),
      ...viewsOf(indexesIn(batch.released), undefined),
    ];
  });
}
