/** Scripts that only call the bucket, so that nodes, the client, and the reconciler can all run them. */
import { call, type Script } from '../../script.js';
import type { StoreCall, StoredObject, StoreEntry } from '../worker/port.js';

export type StoreScript<T> = Script<T, StoreCall>;

/** A node writes an object at most every few seconds, so more conflicts in a row than this are unlikely. */
export const MAX_CONFLICTS = 10;

/** Returns null if a request failed. */
export function* listAll(prefix: string): StoreScript<StoreEntry[] | null> {
  const entries: StoreEntry[] = [];
  for (;;) {
    const page = yield* call({ op: 'list', prefix, after: entries.at(-1)?.key ?? null });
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
    const stored = yield* call({ op: 'get', key });
    if (!stored.ok) return null;
    const change = changer(stored.value);
    const { body } = change;
    if (body === undefined || body === (stored.value?.body ?? null)) return change;
    const written =
      body === null
        ? yield* call({ op: 'delete', keys: [key] })
        : yield* call({ op: 'put', key, body, etag: stored.value?.etag ?? null });
    if (written.ok) return change;
    if (written.error.kind !== 'conflict') return null;
  }
  return null;
}
