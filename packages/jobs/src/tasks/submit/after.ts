/** The part of a submission or a retry that concerns tasks which wait for others, or for their turn in an array. */

import { AwsFailure } from '@synkti/aws/explain';
import { inParallel } from '@synkti/aws/parallel';
import { specOf } from '@synkti/aws/tasks/end';
import { byName } from '@synkti/aws/tasks/ids';
import type { QueueReader } from '@synkti/aws/tasks/reader';
import { runStoreScript } from '@synkti/aws/tasks/run-script';
import type { QueueStore } from '@synkti/aws/tasks/store';
import { joinGate, listGates, updateGate } from '@synkti/core/tasks/gates/advance';
import { type Batch, countBlocked, type Gate, gateKey, parseGate } from '@synkti/core/tasks/gates/gate';
import { type GatePlan, type PlanFacts, planGates, TOO_LARGE } from '@synkti/core/tasks/gates/plan';
import { producerOf } from '@synkti/core/tasks/queue/fields';
import { openKey } from '@synkti/core/tasks/queue/keys';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { UserError } from '@synkti/core/text/user-error';

interface PlanOptions extends Pick<PlanFacts, 'arrays' | 'started'> {
  /** The start of an error about the task with this position. */
  readonly subjectOf: (index: number) => string;
}

/**
 * Decides which tasks go straight into the queue, and which wait in gates. It changes nothing, and reads nothing unless
 * a task has `after`.
 * @throws UserError for unknown IDs and cycles
 */
export async function planTasks(
  { store, reader }: { readonly store: QueueStore; readonly reader: QueueReader },
  tasks: readonly TaskSpec[],
  { subjectOf, ...facts }: PlanOptions,
): Promise<GatePlan> {
  const names = [...new Set(tasks.flatMap(({ after = [] }) => after))];
  const known = names.length === 0 ? new Map() : await reader.outcomes(names);
  const blocked = names.length === 0 ? [] : await reader.batchesBehind(names);
  const submitted = new Set(tasks.map(({ id }) => id));
  const producers = new Set(tasks.flatMap(({ data }) => data.flatMap((url) => producerOf(url) ?? [])));
  const earlier = [...producers].filter((name) => !submitted.has(name));
  const find = byName(earlier.length === 0 ? [] : (await reader.read(earlier)).tasks);
  const lacking = await inParallel(earlier, async (name) => {
    const [view] = find(name);
    const spec = view === undefined ? null : await specOf(store, view);
    return spec !== null && spec.output === undefined ? [name] : [];
  });
  const plan = planGates(tasks, { ...facts, known, blocked, withoutOutput: new Set(lacking.flat()) });
  if (plan.ok) return plan.value;
  throw new UserError(`${subjectOf(plan.error.index)} ${plan.error.problem}`);
}

/** The batches that a submission has written, or may have written, to a gate. */
export interface WrittenGate {
  readonly key: string;
  readonly batches: readonly [Batch, ...Batch[]];
}

/**
 * Writes a new gate, or adds its batches to the gate that a throttled array already has. A gate is the object in which
 * tasks wait for others, or for their turn.
 *
 * @param written receives the gate before its write, whose response may be lost
 */
export async function putGate(store: QueueStore, gate: Gate, written: WrittenGate[]): Promise<void> {
  const batches = gate.batches as WrittenGate['batches'];
  const { task } = batches[0];
  const joined = task.maxRunning === undefined ? 'none' : await runStoreScript(store, joinGate(task.id, batches));
  if (joined === 'full') throw new UserError(`${task.id} ${TOO_LARGE}`);
  if (joined === 'failed') throw new AwsFailure(`Cannot add tasks to the array ${task.id}, because it keeps changing.`);
  if (joined !== 'none') return void written.push({ key: joined.key, batches });
  const key = gateKey(batches[0]);
  written.push({ key, batches });
  await store.create(key, JSON.stringify(gate));
}

/** Removes the batches of a submission from their gate. Returns false if a task of them has already been released. */
export async function withdrawGate(store: QueueStore, { key, batches }: WrittenGate): Promise<boolean> {
  const own = new Map(batches.map((batch) => [openKey(batch.task), batch]));
  const withdraw = (gate: Gate): { readonly gate: Gate; readonly result: boolean } => {
    const mine = gate.batches.filter(({ task }) => own.has(openKey(task)));
    if (countBlocked({ batches: mine }) < countBlocked({ batches })) return { gate, result: false };
    return { gate: { ...gate, batches: gate.batches.filter((batch) => !mine.includes(batch)) }, result: true };
  };
  return (await runStoreScript(store, updateGate(key, withdraw, true)))?.result ?? false;
}

/** Finds the IDs for which another submission has written a gate at the same time. */
export async function duplicateIdsInGates(
  store: QueueStore,
  tasks: readonly TaskSpec[],
  written: readonly WrittenGate[],
  arrays: ReadonlyMap<string, unknown> | undefined,
): Promise<string[]> {
  const ownKeys = new Set(written.map(({ key }) => key));
  const singles = new Set(tasks.filter(({ id }) => arrays?.has(id) !== true).map(taskKey));
  const throttled = new Set(
    written.flatMap(({ batches: [{ task }] }) => (task.maxRunning === undefined ? [] : task.id)),
  );
  const others = ((await runStoreScript(store, listGates())) ?? []).filter(({ key }) => !ownKeys.has(key));
  const duplicates = await inParallel(others, async (other) => {
    if (!throttled.has(other.id)) return singles.has(taskKey(other)) ? [other.id] : [];
    // With two gates, an array would run twice as many tasks.
    const gate = parseGate((await store.get(other.key))?.body ?? '');
    return gate.ok && gate.value.batches.some(({ task }) => task.maxRunning !== undefined) ? [other.id] : [];
  });
  return duplicates.flat();
}
