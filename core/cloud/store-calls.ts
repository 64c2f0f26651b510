/** The calls with which workers, scripts, and the client reach the task queue. */

import type { WallMs } from '../time.ts';
import type { CallOf, CloudResult } from './calls.ts';

/** Requests to the bucket. They never throw, and a lost response becomes an error of kind `unknown`. */
export interface StoreCalls {
  /** Lists a page of at most 1,000 keys after `after`, in key order. */
  list(call: { prefix: string; after: string | null }): StoreListing;
  /** Returns the object, or null if it does not exist. */
  get(call: { key: string }): StoredObject | null;
  /**
   * Writes an object. If `etag` is a string, the object must have that ETag. If it is null, the object must not exist,
   * and if it is absent, the write is unconditional. The host sends a conditional write only once, because a retry
   * after a lost response would conflict with the first attempt. An error of kind `conflict` means that the condition
   * failed, or that the object to replace no longer exists.
   */
  put(call: { key: string; body: string; etag?: string | null }): { readonly etag: string };
  /** Deletes at most 1,000 keys. Missing keys are not an error. */
  delete(call: { keys: readonly string[] }): null;
}

export type StoreCall = CallOf<StoreCalls>;
export type StoreOutcome<Op extends keyof StoreCalls = keyof StoreCalls> = CloudResult<ReturnType<StoreCalls[Op]>>;

export interface StoredObject {
  readonly body: string;
  readonly etag: string;
}

export interface StoreListing {
  readonly entries: readonly StoreEntry[];
  /** S3's time when it responded. The age of a lease is measured on S3's clock, never on a node's. */
  readonly nowMs: WallMs;
  /** True if more keys follow this page. */
  readonly more: boolean;
}

export interface StoreEntry {
  readonly key: string;
  readonly etag: string;
  readonly bytes: number;
  /** When the object was last written, on S3's clock and rounded to whole seconds. */
  readonly modifiedMs: WallMs;
}
