/**
 * Cancels tasks from outside. A conditional write makes its lease final, so either the completion or the
 * cancellation succeeds. Then the task is archived as described in core/tasks/queue/keys.ts. Each step can be
 * repeated.
 */

import { randomBytes, randomInt } from 'node:crypto';
import type { Result } from '@synkti/core/result';
import { stateInGate } from '@synkti/core/tasks/gates/decide';
import { type Gate, parseGate } from '@synkti/core/tasks/gates/gate';
import {
  arrayMemberSpec,
  isOpenIn,
  parseArrayPart,
  recordLine,
  withoutMembers,
} from '@synkti/core/tasks/queue/arrays/arrays';
import { isSnakemakeJob } from '@synkti/core/tasks/queue/files/kept-files';
import { journalKey, leaseKey, openKey, parseArrayKey } from '@synkti/core/tasks/queue/keys';
import { closeAttempt, serializeLease, unclaimedLease } from '@synkti/core/tasks/queue/leases';
import { parseLease, parseTaskSpec } from '@synkti/core/tasks/queue/parse';
import { update } from '@synkti/core/tasks/queue/store/store-script';
import type { Lease, Run, TaskRecord, TaskSpec } from '@synkti/core/tasks/queue/task';
import { wallMs } from '@synkti/core/time';
import { AwsFailure } from '../explain.ts';
import { inParallel } from '../parallel.ts';
import { tellGates } from './gates.ts';
import { runStoreScript, updateObject } from './run-script.ts';
import type { QueueStore } from './store.ts';
import { finalLease, type State, type TaskView } from './view.ts';

export type CancelEnd =
  | { readonly type: 'canceled'; readonly wasRunning: boolean; readonly keepsFiles?: true }
  /** The task ended by itself, before or during the call. */
  | { readonly type: 'ended'; readonly state: State }
  /** The task is archived or was withdrawn. */
  | { readonly type: 'gone' };

/** A journal of this length has a few MB. */
const JOURNAL_TASKS = 500;

/**
 * Cancels open tasks, and returns the results in the same order. The records of many tasks share a journal, because a
 * list of all tasks reads all journals.
 * @param keepFiles if true, the nodes of running tasks upload their files, unless the tasks are jobs of Snakemake
 */
export async function cancelTasks(
  store: QueueStore,
  views: readonly TaskView[],
  nowMs: number,
  onProgress: (done: number) => void = () => {},
  keepFiles = true,
): Promise<readonly CancelEnd[]> {
  let done = 0;
  const ends: CancelEnd[] = [];
  for (let at = 0; at < views.length; at += JOURNAL_TASKS) {
    const canceled: TaskRecord[] = [];
    const findSpec = currentSpecs(store);
    const decided = await inParallel(views.slice(at, at + JOURNAL_TASKS), async (view): Promise<CancelEnd> => {
      const end = await cancelTask(store, view, nowMs, canceled, findSpec, keepFiles);
      onProgress(++done);
      return end;
    });
    ends.push(...decided);
    await archive(store, canceled, nowMs);
  }
  return ends;
}

async function cancelTask(
  store: QueueStore,
  view: TaskView,
  nowMs: number,
  canceled: TaskRecord[],
  findSpec: ReturnType<typeof currentSpecs>,
  keepFiles: boolean,
): Promise<CancelEnd> {
  if (view.openKey === null) return { type: 'ended', state: view.state };
  const spec = await findSpec(view, view.openKey);
  if (spec === null) return { type: 'gone' };
  const { lease, wasRunning } = await endTask(store, spec, nowMs, keepFiles && !isSnakemakeJob(spec));
  if (lease.state !== 'canceled') return { type: 'ended', state: lease.state as State };
  // Archiving leads to the deletion of the lease, which the holder has yet to read.
  if (lease.keepsFiles === true) return { type: 'canceled', wasRunning, keepsFiles: true };
  // The node archives a running task of a throttled array once its program has stopped. Only then is its turn free.
  if (!wasRunning || spec.maxRunning === undefined) canceled.push({ spec, lease });
  return { type: 'canceled', wasRunning };
}

/** Returns a function that reads the spec of a task, or null if it has been archived since its view was read. */
function currentSpecs(store: QueueStore): (view: TaskView, openKey: string) => Promise<TaskSpec | null> {
  const gates = new Map<string, Promise<Result<Gate>>>();
  return async ({ id, spec }, key) => {
    if (spec?.gate === undefined) return readSpec(store, key, id);
    const reading = gates.get(spec.gate) ?? store.get(spec.gate).then((stored) => parseGate(stored?.body ?? ''));
    gates.set(spec.gate, reading);
    const gate = await reading;
    return gate.ok && stateInGate(gate.value, spec) !== null ? spec : null;
  };
}

/** Returns null if the task is no longer open. @param id the task, because a part of an array has several */
export async function readSpec(store: QueueStore, key: string, id: string): Promise<TaskSpec | null> {
  const stored = await store.get(key);
  if (stored === null) return null;
  const isPart = parseArrayKey(key) !== null;
  const parsed = isPart ? parseArrayPart(stored.body) : parseTaskSpec(stored.body);
  if (!parsed.ok) throw new AwsFailure(`Cannot read s3://${store.bucket}/${key}: ${parsed.error}`);
  if (!('open' in parsed.value)) return parsed.value;
  const spec = arrayMemberSpec(parsed.value, id, key);
  return isOpenIn(stored.body, spec) ? spec : null;
}

/** Returns null if the task was archived or deleted since the view was read. */
export const specOf = async (store: QueueStore, { spec, openKey: key, id }: TaskView): Promise<TaskSpec | null> =>
  spec ?? (key === null ? null : await readSpec(store, key, id));

/**
 * Returns the lease in its final state, which this call or another one set.
 * @param keepFiles if true, a node that holds the lease uploads the task's files
 */
export async function endTask(
  store: QueueStore,
  spec: Run,
  nowMs: number,
  keepFiles = false,
): Promise<{ readonly lease: Lease; readonly wasRunning: boolean }> {
  const key = leaseKey(spec);
  return updateObject(store, key, (stored) => {
    const parsed = stored === null ? null : parseLease(stored.body);
    if (parsed?.ok === false) throw new AwsFailure(`Cannot read s3://${store.bucket}/${key}: ${parsed.error}`);
    const before = parsed?.value ?? null;
    if (before !== null && finalLease(before)) return { result: { lease: before, wasRunning: false } };
    const keepsFiles = keepFiles && before?.state === 'held';
    const lease = { ...canceledLease(spec, before, nowMs), ...(keepsFiles && { keepsFiles }) };
    return { body: serializeLease(lease), result: { lease, wasRunning: before?.state === 'held' } };
  });
}

function canceledLease(run: Run, before: Lease | null, nowMs: number): Lease {
  const last = before ?? unclaimedLease(run);
  const closing = { end: 'canceled', exitCode: null, redoneMs: 0 } as const;
  return {
    ...last,
    state: 'canceled',
    fencingToken: last.fencingToken + 1,
    holder: null,
    nonce: randomBytes(8).toString('hex'),
    attempts: closeAttempt(last.attempts, last.fencingToken, closing, wallMs(nowMs)),
  };
}

/**
 * Writes the records, removes the tasks from their gates, then deletes the open objects. The leases must outlive the
 * open objects for a while (core/tasks/worker/queue/claim.ts). Nodes use the leases to find and delete what remains.
 */
async function archive(store: QueueStore, records: readonly TaskRecord[], nowMs: number): Promise<void> {
  if (records.length === 0) return;
  const journal = records.map((record) => `${recordLine(record)}\n`).join('');
  await store.create(journalKey(wallMs(nowMs), 'cli', randomInt(1, 1_000_000_000)), journal);
  const gates = new Set(records.flatMap(({ spec }) => spec.gate ?? []));
  await tellGates(
    store,
    [...gates],
    records.map(({ spec: { id, run } }) => ({ id, run, isDone: false })),
  );
  await store.remove(records.flatMap(({ spec }) => (spec.array === undefined ? [openKey(spec)] : [])));
  for (const key of new Set(records.flatMap(({ spec }) => spec.array ?? []))) {
    await removeMembers(store, key, new Set(records.map(({ spec }) => spec.id)));
  }
}

/** If nodes keep changing the part, this gives up. The nodes then find the canceled leases, and remove the tasks. */
const removeMembers = (store: QueueStore, key: string, ids: ReadonlySet<string>): Promise<unknown> =>
  runStoreScript(
    store,
    update(key, (stored) => ({ body: stored && withoutMembers(stored.body, ids), result: null })),
  );

/**
 * Withdraws a task that was just submitted. Returns false if a node has already claimed it. The canceled lease
 * prevents later claims, and nodes delete it. No record is written.
 */
export async function withdraw(store: QueueStore, spec: TaskSpec, nowMs: number): Promise<boolean> {
  if (!(await store.create(leaseKey(spec), serializeLease(canceledLease(spec, null, nowMs))))) return false;
  await store.remove([openKey(spec)]);
  return true;
}
