/**
 * The requests that apply the decisions about gates. Three hosts run them: a node after its tasks have ended
 * (worker/queue/gates.ts), and the client and the reconciler (aws/tasks/gates.ts). Any number of them can run at once.
 */
import { CONCURRENT_CALLS, call, together } from '../../cloud/script.ts';
import type { StoreCall, StoredObject } from '../../cloud/store-calls.ts';
import { sumOf } from '../../sum.ts';
import { withoutIndex } from '../queue/arrays/member-id.ts';
import { BLOCKED, openKey } from '../queue/keys.ts';
import { type Change, listAll, type StoreScript, update } from '../queue/store/store-script.ts';
import { decideGate, type Endings, type GateDecision } from './decide.ts';
import {
  type Batch,
  type Gate,
  type GateEntry,
  hasTooManyTasks,
  MAX_GATE_BYTES,
  openObjects,
  parseGate,
  parseGateKey,
} from './gate.ts';
import { indexesIn } from './ranges.ts';

/** Many nodes can write one gate. After this many conflicts, the host waits before it tries again. */
const TRIES = 4;
/** Nodes write the gate of a throttled array whenever one of its tasks ends, and a user is waiting. */
const JOIN_TRIES = 40;

/** Lists all gates, or those of one task or array. Returns null if a request failed. */
export function* listGates(id?: string): StoreScript<GateEntry[] | null> {
  const entries = yield* listAll(id === undefined ? BLOCKED : `${BLOCKED}${id}.`);
  return entries?.flatMap(({ key }) => parseGateKey(key) ?? []) ?? null;
}

/** An invalid gate counts as none, because reading it again would not help. `synkti tasks` reports it. */
function gateIn(stored: StoredObject | null): Gate | null {
  const parsed = stored === null ? null : parseGate(stored.body);
  return parsed?.ok === true ? parsed.value : null;
}

export interface StoredGate {
  readonly key: string;
  readonly gate: Gate;
  readonly etag: string;
}

function* readGate(key: string): StoreScript<StoredGate | 'none' | 'failed'> {
  const stored = yield* call({ op: 'get', key });
  if (!stored.ok) return 'failed';
  const gate = gateIn(stored.value);
  return stored.value === null || gate === null ? 'none' : { key, gate, etag: stored.value.etag };
}

/** Leaves out the gates that are gone. Returns null if a request failed. */
export function* readGates(keys: readonly string[]): StoreScript<StoredGate[] | null> {
  const reads = yield* together(keys.map(readGate));
  return reads.includes('failed') ? null : reads.flatMap((read) => (typeof read === 'string' ? [] : read));
}

/** Reads the gates that can hold the task or the array with this ID. Returns null if a request failed. */
export function* readGatesOf(id: string): StoreScript<StoredGate[] | null> {
  const lists = yield* together([...new Set([id, withoutIndex(id)])].map((name) => listGates(name)));
  return lists.includes(null) ? null : yield* readGates(lists.flatMap((list) => list ?? []).map(({ key }) => key));
}

/** Returns the IDs of the tasks and arrays whose endings can change these gates. */
export function namesIn(gates: readonly StoredGate[]): string[] {
  const batches = gates.flatMap(({ gate }) => gate.batches);
  return [...new Set(batches.flatMap(({ task, awaited }) => [task.id, ...awaited.map(({ id }) => id)]))];
}

/**
 * Changes a gate, and deletes it once it has no tasks. Returns null if that did not succeed.
 * @param ifNone the result if the gate does not exist
 */
export function* updateGate<T>(
  key: string,
  changer: (gate: Gate) => { readonly gate: Gate; readonly result: T },
  ifNone: T,
  tries?: number,
): StoreScript<Change<T> | null> {
  let isClosed = false;
  const change = (stored: StoredObject | null): Change<T> => {
    const before = gateIn(stored);
    isClosed = false;
    if (before === null) return { result: ifNone };
    const { gate, result } = changer(before);
    const body = JSON.stringify(gate);
    isClosed = gate.batches.length === 0;
    return body === JSON.stringify(before) ? { result } : { body, result };
  };
  // The write of the empty gate comes first, because it fails if somebody has added tasks.
  const changed = yield* update(key, change, tries);
  return changed !== null && isClosed && !(yield* call({ op: 'delete', keys: [key] })).ok ? null : changed;
}

export interface Advance {
  /** The number of open objects that were created. */
  readonly opened: number;
  /** The keys of the gates for which a request failed. They need another call with `repairs`. */
  readonly unfinished: readonly string[];
}

/**
 * Tells gates about endings, and creates the open objects of the tasks that they release.
 * @param repairs whether to look for tasks that an earlier call has released without creating their open objects
 */
export function* advanceGates(keys: readonly string[], endings: Endings, repairs: boolean): StoreScript<Advance> {
  const results = yield* together(keys.map((key) => advanceGate(key, endings, repairs)));
  return {
    opened: sumOf(results, ({ opened }) => opened),
    unfinished: keys.filter((_, i) => results[i]?.isFinished !== true),
  };
}

interface GateResult {
  readonly opened: number;
  readonly isFinished: boolean;
}

function* advanceGate(key: string, endings: Endings, repairs: boolean): StoreScript<GateResult> {
  const decide = (before: Gate) => {
    const decision = decideGate(before, endings);
    return { gate: decision.gate, result: decision };
  };
  const changed = yield* updateGate<GateDecision | null>(key, decide, null, TRIES);
  if (changed?.result == null) return { opened: 0, isFinished: changed !== null };
  return yield* openReleased(key, changed.result, repairs);
}

function* openReleased(key: string, { gate, released }: GateDecision, repairs: boolean): StoreScript<GateResult> {
  // S3 also reports a conflict while another write to the key is under way, and that one can fail. A repair finds out.
  const result = { opened: 0, isFinished: true };
  const calls: StoreCall[] = [];
  function* sendCalls(): StoreScript<void> {
    const outcomes = calls.length === 0 ? [] : yield calls.splice(0);
    result.opened += outcomes.filter(({ ok }) => ok).length;
    result.isFinished &&= outcomes.every(({ ok }) => ok);
  }
  for (const [i, batch] of gate.batches.entries()) {
    const indexes = repairs ? indexesIn(batch.released) : (released[i] ?? []);
    const existing = repairs && indexes.length > 0 ? yield* listAll(openKey(batch.task)) : [];
    if (existing === null) return { ...result, isFinished: false };
    for (const object of openObjects(key, batch, indexes, new Set(existing.map((entry) => entry.key)))) {
      if (calls.push({ op: 'put', ...object, etag: null }) === CONCURRENT_CALLS) yield* sendCalls();
    }
  }
  yield* sendCalls();
  return result;
}

/** The result of {@link joinGate}. `none` means that the array has no gate with tasks, so it needs a new one. */
export type Joined = { readonly key: string } | 'none' | 'full' | 'failed';

/** Adds batches to the gate that their throttled array already has. It can be repeated. */
export function* joinGate(id: string, batches: readonly Batch[]): StoreScript<Joined> {
  const entries = yield* listGates(id);
  if (entries === null) return 'failed';
  for (const { key } of entries) {
    const joined = yield* addBatches(key, batches);
    if (joined !== 'none') return joined;
  }
  return 'none';
}

function* addBatches(key: string, batches: readonly Batch[]): StoreScript<Joined> {
  const add = (gate: Gate): { readonly gate: Gate; readonly result: Joined } => {
    if (!gate.batches.some(({ task }) => task.maxRunning !== undefined)) return { gate, result: 'none' };
    const present = new Set(gate.batches.map(({ task }) => openKey(task)));
    const added = batches.filter(({ task }) => !present.has(openKey(task)));
    const next = { ...gate, batches: [...gate.batches, ...added] };
    return added.length === 0 || hasRoom(next) ? { gate: next, result: { key } } : { gate, result: 'full' };
  };
  return (yield* updateGate(key, add, 'none', JOIN_TRIES))?.result ?? 'failed';
}

/** A new gate may take half of the limit, because its ranges split while tasks end out of order. */
export const hasRoom = (gate: Gate): boolean =>
  !hasTooManyTasks(gate) && new TextEncoder().encode(JSON.stringify(gate)).length <= MAX_GATE_BYTES / 2;
