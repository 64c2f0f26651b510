/** A model of one S3 bucket with strict conditions, under virtual time. It reports each change to a listener. */
import type { CloudError } from '@synkti/core/cloud/calls';
import type { StoreCall, StoreOutcome } from '@synkti/core/cloud/store-calls';
import { hash32 } from '@synkti/core/rng';
import { wallMs } from '@synkti/core/time';

export interface StoredObject {
  readonly body: string;
  readonly etag: string;
  /** The exact time of the change. Listings show whole seconds. */
  readonly atMs: number;
}

interface Watcher {
  /** Called after a put or a deletion has taken effect. `by`: the sender. */
  changed(by: string, key: string, before: StoredObject | null, after: StoredObject | null): void;
}

const PAGE = 1_000;
/** The limit of aws/store.ts. */
const MAX_BODY = 1_048_576;

export class ModelS3 {
  readonly objects = new Map<string, StoredObject>();
  readonly requests = new Map<string, number>();
  readonly #watcher: Watcher | null;
  readonly #nowMs: () => number;
  readonly #sorted: string[] = [];

  /** @param nowMs S3's own wall clock */
  constructor(watcher: Watcher | null, nowMs: () => number) {
    this.#watcher = watcher;
    this.#nowMs = nowMs;
  }

  carryOut(by: string, call: StoreCall, pageKeys = PAGE): StoreOutcome {
    this.requests.set(call.op, (this.requests.get(call.op) ?? 0) + 1);
    switch (call.op) {
      case 'list':
        return { ok: true, value: this.list(call.prefix, call.after, pageKeys) };
      case 'get': {
        const found = this.objects.get(call.key);
        if ((found?.body.length ?? 0) > MAX_BODY) return failure('configuration', 'TooLong');
        return { ok: true, value: found === undefined ? null : { body: found.body, etag: found.etag } };
      }
      case 'put': {
        const before = this.objects.get(call.key) ?? null;
        if (call.etag !== undefined && (before?.etag ?? null) !== call.etag) {
          return failure('conflict', 'PreconditionFailed');
        }
        return { ok: true, value: { etag: this.put(by, call.key, call.body).etag } };
      }
      case 'delete':
        for (const key of call.keys) this.remove(by, key);
        return { ok: true, value: null };
    }
  }

  put(by: string, key: string, body: string): StoredObject {
    const before = this.objects.get(key) ?? null;
    const object = { body, etag: digest(body), atMs: this.#nowMs() };
    this.objects.set(key, object);
    if (before === null) this.#sorted.splice(this.#position(key), 0, key);
    this.#watcher?.changed(by, key, before, object);
    return object;
  }

  remove(by: string, key: string): void {
    const before = this.objects.get(key);
    if (before === undefined) return;
    this.objects.delete(key);
    this.#sorted.splice(this.#position(key), 1);
    this.#watcher?.changed(by, key, before, null);
  }

  under(prefix: string): string[] {
    return this.#sorted.slice(this.#position(prefix), this.#position(`${prefix}\uffff`));
  }

  /** The number of keys that come before this one. */
  #position(key: string): number {
    let [low, high] = [0, this.#sorted.length];
    while (low < high) {
      const middle = (low + high) >> 1;
      if ((this.#sorted[middle] as string) < key) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  list(prefix: string, after: string | null, pageKeys = PAGE): (StoreOutcome<'list'> & { ok: true })['value'] {
    const keys = this.under(prefix).filter((key) => after === null || key > after);
    const entries = keys.slice(0, pageKeys).map((key) => {
      const { etag, body, atMs } = this.objects.get(key) as StoredObject;
      return { key, etag, bytes: body.length, modifiedMs: wallMs(Math.floor(atMs / 1_000) * 1_000) };
    });
    return { entries, nowMs: wallMs(Math.floor(this.#nowMs())), more: keys.length > pageKeys };
  }
}

/** An ETag depends on the body alone, as in S3. */
const digest = (body: string): string => `"${hash32(body).toString(16)}${hash32(`2${body}`).toString(16)}"`;

export function failure(kind: CloudError['kind'], code: string): StoreOutcome {
  return { ok: false, error: { kind, code, message: code } };
}
