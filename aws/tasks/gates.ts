/** Changes gates (core/tasks/gates/gate.ts) for the client and the reconciler. It throws the errors of the SDK. */
import type { CloudError } from '../../core/cloud.js';
import { failure, success } from '../../core/result.js';
import { advanceGates, listGates, namesInGates, type StoreScript } from '../../core/tasks/gates/advance.js';
import { type Ending, endingsIn, indexEndings } from '../../core/tasks/gates/decide.js';
import type { StoreCall, StoreOutcome } from '../../core/tasks/worker/port.js';
import { AwsFailure } from '../explain.js';
import { inParallel } from '../parallel.js';
import type { QueueReader } from './reader.js';
import type { QueueStore } from './store.js';

const CONFLICT: CloudError = { kind: 'conflict', code: 'PreconditionFailed', message: 'The object has changed.' };
/** Each round already tries several times. */
const ROUNDS = 5;
/** A sweep reads the outcomes once for this many gates. */
const GATES_PER_STEP = 500;

export async function runStoreScript<T>(store: QueueStore, script: StoreScript<T>): Promise<T> {
  let step = script.next();
  while (!step.done) step = script.next(await inParallel(step.value, (call) => carryOut(store, call)));
  return step.value;
}

async function carryOut(store: QueueStore, call: StoreCall): Promise<StoreOutcome> {
  switch (call.op) {
    case 'list':
      return success(await store.listSome(call.prefix, { pages: 1, after: call.after ?? undefined }));
    case 'get':
      return success(await store.get(call.key));
    case 'put': {
      const { key, body, etag } = call;
      const isWritten = await (etag == null ? store.create(key, body) : store.replace(key, body, etag));
      // No script uses the new ETag.
      return isWritten ? success({ etag: '' }) : failure(CONFLICT);
    }
    case 'delete':
      await store.remove(call.keys);
      return success(null);
  }
}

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

/** Brings gates up to date with all that has ended so far. */
export async function catchUp(
  store: QueueStore,
  reader: Pick<QueueReader, 'outcomes'>,
  keys: readonly string[],
): Promise<number> {
  const names = await runStoreScript(store, namesInGates(keys));
  const outcomes = names.length === 0 ? [] : [...(await reader.outcomes(names)).values()].flat();
  return tellGates(store, keys, endingsIn(outcomes));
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
  const listed = ((await runStoreScript(store, listGates())) ?? []).map(({ key }) => key);
  const first = Math.floor(startAt * listed.length);
  const keys = [...listed.slice(first), ...listed.slice(0, first)];
  let opened = 0;
  for (let at = 0; at < keys.length && hasTime(); at += GATES_PER_STEP) {
    opened += await catchUp(store, reader, keys.slice(at, at + GATES_PER_STEP));
  }
  return opened;
}
