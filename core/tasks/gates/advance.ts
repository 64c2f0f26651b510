/**
 * The requests that apply the decisions about gates. They are generators, so that three hosts run the same code: a node
 * after its tasks have ended (worker/release.ts), and the client and the reconciler (aws/tasks/gates.ts). Any number of
 * them can run at once, and each may stop after any request.
 */
import { BLOCKED, openKey } from '../queue/keys.js';
import type { StoreCall, StoreEntry, StoreOutcome } from '../worker/port.js';
import { decideGate, type Endings, type GateDecision } from './decide.js';
import { type Batch, type Gate, type GateEntry, MAX_GATE_BYTES, openObjects, parseGate, parseGateKey } from './gate.js';
import { indexesIn } from './ranges.js';

/** Yields requests that can be sent concurrently, and is resumed with their outcomes in the same order. */
export type StoreScript<T> = Generator<readonly StoreCall[], T, readonly StoreOutcome[]>;

const CONCURRENT_CALLS = 16;
/** After this many conflicts on one gate, the host waits before it tries again. */
const MAX_CONFLICTS = 4;

function* send<Op extends StoreCall['op']>(call: Extract<StoreCall, { op: Op }>): StoreScript<StoreOutcome<Op>> {
  return (yield [call])[0] as StoreOutcome<Op>;
}

/** Runs scripts side by side, and returns their results in the same order. */
function* together<T>(scripts: readonly StoreScript<T>[]): StoreScript<T[]> {
  const results: T[] = [];
  for (let at = 0; at < scripts.length; at += CONCURRENT_CALLS) {
    const running = scripts.slice(at, at + CONCURRENT_CALLS).map((script) => ({ script, step: script.next() }));
    while (running.some(({ step }) => !step.done)) {
      const outcomes = [...(yield running.flatMap(({ step }) => (step.done ? [] : step.value)))];
      for (const one of running) {
        if (!one.step.done) one.step = one.script.next(outcomes.splice(0, one.step.value.length));
      }
    }
    results.push(...running.map(({ step }) => step.value as T));
  }
  return results;
}

/** Returns null if a request failed. */
function* listAll(prefix: string): StoreScript<StoreEntry[] | null> {
  const entries: StoreEntry[] = [];
  for (;;) {
    const page = yield* send<'list'>({ op: 'list', prefix, after: entries.at(-1)?.key ?? null });
    if (!page.ok) return null;
    entries.push(...page.value.entries);
    if (!page.value.more) return entries;
  }
}

/** Lists all gates, or those of one task or array. Returns null if a request failed. */
export function* listGates(id?: string): StoreScript<GateEntry[] | null> {
  const entries = yield* listAll(id === undefined ? BLOCKED : `${BLOCKED}${id}.`);
  return entries?.flatMap(({ key }) => parseGateKey(key) ?? []) ?? null;
}

type GateRead = { readonly gate: Gate; readonly body: string; readonly etag: string } | 'none' | 'failed';

/** An invalid gate counts as none, because reading it again would not help. `synkti tasks` reports it. */
function* readGate(key: string): StoreScript<GateRead> {
  const stored = yield* send<'get'>({ op: 'get', key });
  if (!stored.ok) return 'failed';
  const parsed = stored.value === null ? null : parseGate(stored.value.body);
  return stored.value !== null && parsed?.ok === true ? { ...stored.value, gate: parsed.value } : 'none';
}

/** Returns the IDs of the tasks and arrays whose endings can change these gates. */
export function* namesInGates(keys: readonly string[]): StoreScript<string[]> {
  const batches = (yield* together(keys.map(readGate))).flatMap((read) =>
    typeof read === 'string' ? [] : read.gate.batches,
  );
  return [...new Set(batches.flatMap(({ task, awaited }) => [task.id, ...awaited.map(({ id }) => id)]))];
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
    opened: results.reduce((sum, { opened }) => sum + opened, 0),
    unfinished: keys.filter((_, i) => results[i]?.isFinished !== true),
  };
}

interface GateResult {
  readonly opened: number;
  readonly isFinished: boolean;
}

function* advanceGate(key: string, endings: Endings, repairs: boolean): StoreScript<GateResult> {
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
    const read = yield* readGate(key);
    if (typeof read === 'string') return { opened: 0, isFinished: read === 'none' };
    const decision = decideGate(read.gate, endings);
    const body = JSON.stringify(decision.gate);
    if (body !== JSON.stringify(read.gate)) {
      const written = yield* send<'put'>({ op: 'put', key, body, etag: read.etag });
      if (!written.ok && written.error.kind === 'conflict') continue;
      if (!written.ok) break;
    }
    if (decision.gate.batches.length > 0) return yield* openReleased(key, decision, repairs);
    return { opened: 0, isFinished: (yield* send<'delete'>({ op: 'delete', keys: [key] })).ok };
  }
  return { opened: 0, isFinished: false };
}

function* openReleased(key: string, { gate, released }: GateDecision, repairs: boolean): StoreScript<GateResult> {
  const calls: StoreCall[] = [];
  for (const [i, batch] of gate.batches.entries()) {
    const objects = openObjects(key, batch, repairs ? indexesIn(batch.released) : (released[i] ?? []));
    const existing = repairs && objects.size > 0 ? yield* listAll(openKey(batch.task)) : [];
    if (existing === null) return { opened: 0, isFinished: false };
    for (const entry of existing) objects.delete(entry.key);
    for (const [objectKey, body] of objects) calls.push({ op: 'put', key: objectKey, body, etag: null });
  }
  const outcomes = yield* together(calls.map((call) => send(call)));
  return {
    opened: outcomes.filter(({ ok }) => ok).length,
    // S3 also reports a conflict while another write to the key is under way, and that one can fail. A repair finds out.
    isFinished: outcomes.every(({ ok }) => ok),
  };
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
  for (let conflicts = 0; conflicts < MAX_CONFLICTS; conflicts++) {
    const read = yield* readGate(key);
    if (typeof read === 'string') return read;
    const { gate, etag } = read;
    if (!gate.batches.some(({ task }) => task.maxRunning !== undefined)) return 'none';
    const present = new Set(gate.batches.map(({ task }) => openKey(task)));
    const added = batches.filter(({ task }) => !present.has(openKey(task)));
    if (added.length === 0) return { key };
    const next = { ...gate, batches: [...gate.batches, ...added] };
    if (!hasRoom(next)) return 'full';
    const written = yield* send<'put'>({ op: 'put', key, body: JSON.stringify(next), etag });
    if (written.ok) return { key };
    if (written.error.kind !== 'conflict') break;
  }
  return 'failed';
}

/** A new gate may take half of the limit, because its ranges split while tasks end out of order. */
export const hasRoom = (gate: Gate): boolean =>
  new TextEncoder().encode(JSON.stringify(gate)).length <= MAX_GATE_BYTES / 2;
