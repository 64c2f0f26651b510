/** Changes gates (core/tasks/gates/gate.ts) for the client and the reconciler. It throws the errors of the SDK. */
import { advanceGates, namesIn, readGates, readGatesOf, type StoredGate } from '@synkti/core/tasks/gates/advance';
import { decideGate, type Ending, type Endings, endingsIn, indexEndings } from '@synkti/core/tasks/gates/decide';
import { namesOfLaterRuns, withoutExpiredRuns } from '@synkti/core/tasks/gates/expired';
import { countBlocked, type Gate, MAX_GATE_BYTES, parseGateKey } from '@synkti/core/tasks/gates/gate';
import { BLOCKED } from '@synkti/core/tasks/queue/keys';
import { HOUR_MS } from '@synkti/core/units';
import { AwsFailure } from '../explain.ts';
import { inParallel } from '../parallel.ts';
import type { QueueReader } from './reader.ts';
import { runStoreScript } from './run-script.ts';
import type { QueueStore } from './store.ts';

/** Each round already tries several times. */
const ROUNDS = 5;
/** A sweep reads the outcomes once for this many gates, or for as many as have this size together. */
const GATES_PER_STEP = 500;
const BYTES_PER_STEP = 2 * MAX_GATE_BYTES;
/**
 * A sweep does not write the progress of an array to each gate that waits for it, until the gate is this old. It must do
 * so before the records of the members expire, which takes at least a day.
 */
const PATIENCE_MS = 6 * HOUR_MS;

/**
 * Tells gates about endings, and returns the number of open objects that it created. It always repairs, because the SDK
 * repeats a write whose response was lost, which then looks like a conflict.
 */
export async function tellGates(store: QueueStore, keys: readonly string[], all: readonly Ending[]): Promise<number> {
  const endings = indexEndings(all);
  let opened = 0;
  let left = keys;
  for (let round = 0; round < ROUNDS && left.length > 0; round++) {
    const advance = await runStoreScript(store, advanceGates(left, endings, true));
    opened += advance.opened;
    left = advance.unfinished;
  }
  if (left.length === 0) return opened;
  throw new AwsFailure(`Cannot change s3://${store.bucket}/${left[0]}, because others keep changing it. Try again.`);
}

/** True if the gate is recent, and the endings at most shorten its lists of awaited members. */
function keepsWaiting(gate: Gate, endings: Endings, sinceMs: number): boolean {
  if (gate.batches.some(({ task, awaited }) => task.submittedMs < sinceMs || awaited.length === 0)) return false;
  const after = decideGate(gate, endings).gate;
  return (
    countBlocked(gate) > 0 &&
    countBlocked(after) === countBlocked(gate) &&
    gate.batches.every(({ awaited }, i) => awaited.length === after.batches[i]?.awaited.length)
  );
}

/**
 * Brings gates up to date with all that has ended so far.
 * @param patientSinceMs gates that were submitted since this time need not learn of the progress of an array yet
 */
export async function catchUp(
  store: QueueStore,
  reader: Pick<QueueReader, 'outcomes'>,
  keys: readonly string[],
  patientSinceMs = Number.POSITIVE_INFINITY,
): Promise<number> {
  const gates = (await runStoreScript(store, readGates(keys))) ?? [];
  const names = namesIn(gates);
  const later = [...new Set(gates.flatMap(({ gate }) => namesOfLaterRuns(gate)))];
  const holders = await inParallel(later, async (id) => (await runStoreScript(store, readGatesOf(id))) ?? []);
  const outcomes = names.length === 0 ? null : await reader.outcomes(names, { skipsGates: true });
  const existing = new Map(
    later.map((id, i) => [id, { gates: (holders[i] ?? []).map(({ gate }) => gate), runs: outcomes?.get(id) ?? [] }]),
  );
  const all = endingsIn([...(outcomes?.values() ?? [])].flat());
  const endings = indexEndings(all);
  const due = new Set(keys);
  // The decision holds only for the version that was read. If the gate has changed since, the next sweep decides again.
  await inParallel(gates, async ({ key, gate, etag }: StoredGate) => {
    const body = JSON.stringify(withoutExpiredRuns(gate, existing));
    if (body !== JSON.stringify(gate)) await store.replace(key, body, etag);
    else if (keepsWaiting(gate, endings, patientSinceMs)) due.delete(key);
  });
  return tellGates(store, [...due], all);
}

interface SweepOptions {
  readonly hasTime: () => boolean;
  /** A number from 0 to 1. A sweep that runs out of time must not miss the same gates each time. */
  readonly startAt: number;
}

/** Does what nodes and clients have left undone because they failed, or because their release has no gates. */
export async function sweepGates(
  store: QueueStore,
  reader: Pick<QueueReader, 'outcomes'>,
  { hasTime, startAt }: SweepOptions,
): Promise<number> {
  const { entries, nowMs } = await store.list(BLOCKED);
  const listed = entries.filter(({ key, bytes }) => parseGateKey(key) !== null && bytes <= MAX_GATE_BYTES);
  const first = Math.floor(startAt * listed.length);
  const steps: { readonly keys: string[]; bytes: number }[] = [];
  for (const { key, bytes } of [...listed.slice(first), ...listed.slice(0, first)]) {
    const step = steps.at(-1);
    if (step === undefined || step.keys.length === GATES_PER_STEP || step.bytes + bytes > BYTES_PER_STEP) {
      steps.push({ keys: [key], bytes });
      continue;
    }
    step.keys.push(key);
    step.bytes += bytes;
  }
  let opened = 0;
  for (const { keys } of steps) if (hasTime()) opened += await catchUp(store, reader, keys, nowMs - PATIENCE_MS);
  return opened;
}
