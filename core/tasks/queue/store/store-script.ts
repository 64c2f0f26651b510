/** Scripts that only call the bucket, so that nodes, the client, and the reconciler can all run them. */
import { call, conditionalUpdate, type Decision, type Script } from '../../../cloud/script.ts';
import type { StoreCall, StoredObject, StoreEntry } from '../../../cloud/store-calls.ts';

export type StoreScript<T> = Script<T, StoreCall>;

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
 * Updates an object of the bucket: see `conditionalUpdate`. A deletion has no condition, so it suits only an object to which
 * nobody adds anything.
 */
export function update<T>(key: string, changer: Changer<T>, tries?: number): StoreScript<Change<T> | null> {
  return conditionalUpdate(function* (): StoreScript<Decision<Change<T>, StoreCall> | null> {
    const stored = yield* call({ op: 'get', key });
    if (!stored.ok) return null;
    const result = changer(stored.value);
    const { body } = result;
    if (body === undefined || body === (stored.value?.body ?? null)) return { result };
    if (body === null) return { write: { op: 'delete', keys: [key] }, result };
    return { write: { op: 'put', key, body, etag: stored.value?.etag ?? null }, result };
  }, tries);
}
