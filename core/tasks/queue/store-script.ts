/**
 * Sequences of requests to the bucket. They are generators, so that nodes, the client, and the reconciler run the same
 * code. Each script may stop after any request.
 */
import type { StoreCall, StoredObject, StoreEntry, StoreOutcome } from '../worker/port.js';

/** Yields requests that can be sent concurrently, and is resumed with their outcomes in the same order. */
export type StoreScript<T> = Generator<readonly StoreCall[], T, readonly StoreOutcome[]>;

export const CONCURRENT_CALLS = 16;
/** A node writes an object at most every few seconds, so more conflicts in a row than this are unlikely. */
export const MAX_CONFLICTS = 10;

export function* send<Op extends StoreCall['op']>(call: Extract<StoreCall, { op: Op }>): StoreScript<StoreOutcome<Op>> {
  return (yield [call])[0] as StoreOutcome<Op>;
}

/** Runs scripts side by side, and returns their results in the same order. */
export function* together<T>(scripts: readonly StoreScript<T>[]): StoreScript<T[]> {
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
export function* listAll(prefix: string): StoreScript<StoreEntry[] | null> {
  const entries: StoreEntry[] = [];
  for (;;) {
    const page = yield* send<'list'>({ op: 'list', prefix, after: entries.at(-1)?.key ?? null });
    if (!page.ok) return null;
    entries.push(...page.value.entries);
    if (!page.value.more) return entries;
  }
}

/** What to do with an object. Without a body, it stays as it is, and with null it is deleted. */
export interface Change<T> {
  readonly body?: string | null;
  readonly result: T;
}

/** Decides on the current object, which is null if there is none. It is called again after each conflict. */
export type Changer<T> = (stored: StoredObject | null) => Change<T>;

/**
 * Reads an object, changes it, and writes it unless somebody else was faster, in which case it starts over. Returns the
 * change that took effect, or null if a request failed or the object kept changing. A deletion has no condition, so it
 * suits only an object to which nobody adds anything.
 */
export function* update<T>(key: string, changer: Changer<T>, tries = MAX_CONFLICTS): StoreScript<Change<T> | null> {
  for (let n = 0; n < tries; n++) {
    const stored = yield* send<'get'>({ op: 'get', key });
    if (!stored.ok) return null;
    const change = changer(stored.value);
    const { body } = change;
    if (body === undefined || body === (stored.value?.body ?? null)) return change;
    const written =
      body === null
        ? yield* send<'delete'>({ op: 'delete', keys: [key] })
        : yield* send<'put'>({ op: 'put', key, body, etag: stored.value?.etag ?? null });
    if (written.ok) return change;
    if (written.error.kind !== 'conflict') return null;
  }
  return null;
}
