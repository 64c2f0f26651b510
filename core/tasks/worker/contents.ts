/**
 * Tracks the uploaded contents of a task's files, their keys, and the keys to delete. Each key contains the holder's
 * fencing token and the number of the save that first uploaded the content. So no key is used twice, and a delayed
 * deletion cannot delete contents that a newer manifest needs. Other holders cannot delete needed contents either:
 *
 *     an earlier holder, suspended during a prune   it deletes only keys with its own fencing token that no manifest uses since
 *                                                   the oldest one it kept. The next holder started from that one or a later one
 *     this holder                                   it keeps all contents of all manifests since the oldest one it kept, including
 *                                                   those of a manifest whose upload is uncertain
 */
import { quietSeq, statesKey } from '../queue/checkpoint-states.js';
import { contentKey, manifestKey } from '../queue/keys.js';
import type { CheckpointRef } from '../queue/task.js';

export interface Contents {
  readonly task: { readonly id: string; readonly run: number };
  readonly fencingToken: number;
  /**
   * Keys by digest. `inherited` has the keys of earlier holders, which this holder never deletes. `own` has the keys of
   * this execution.
   */
  readonly inherited: ReadonlyMap<string, string>;
  readonly own: Map<string, string>;
  /** This execution's keys by the save whose manifest uses them. */
  readonly named: Map<number, Set<string>>;
  /** The saves that also wrote an older state: see checkpoint-states.ts. */
  readonly withQuiet: Set<number>;
  /** Keys that must be deleted and whose deletion is not confirmed. */
  readonly garbage: Set<string>;
}

/** If more deletions fail, the oldest keys stay until the end of the task, when all are deleted. */
const MAX_GARBAGE = 100_000;

export const newContents = (
  task: Contents['task'],
  fencingToken: number,
  inherited: ReadonlyMap<string, string>,
): Contents => ({
  task,
  fencingToken,
  inherited,
  own: new Map(),
  named: new Map(),
  withQuiet: new Set(),
  garbage: new Set(),
});

/** Returns the key of a content in the bucket, or null if it must be uploaded. */
export const keyOf = ({ own, inherited }: Contents, sha256: string): string | null =>
  own.get(sha256) ?? inherited.get(sha256) ?? null;

/** Returns the existing key of a content, or the key for its upload by save `seq`. */
export const keyFor = (contents: Contents, seq: number, sha256: string): string =>
  keyOf(contents, sha256) ?? contentKey(contents.task, contents.fencingToken, seq, sha256);

/** Records the upload of a content by save `seq`. */
export function hasSent(contents: Contents, seq: number, sha256: string): void {
  if (keyOf(contents, sha256) === null) {
    contents.own.set(sha256, contentKey(contents.task, contents.fencingToken, seq, sha256));
  }
}

/**
 * Records the keys in a manifest before its upload, because the upload can succeed although its response is lost. Each
 * attempt of a save can have other keys.
 */
export function willName(contents: Contents, seq: number, keys: Iterable<string>, hasQuiet = false): void {
  if (hasQuiet) contents.withQuiet.add(seq);
  const own = new Set(contents.own.values());
  const named = contents.named.get(seq) ?? new Set();
  for (const key of keys) if (own.has(key)) named.add(key);
  contents.named.set(seq, named);
}

/**
 * Returns the keys to delete after the lease refers to the checkpoints in `keep`. The worker no longer uses these keys.
 */
export function prune(contents: Contents, keep: readonly CheckpointRef[]): readonly string[] {
  const { task, fencingToken, own, named, withQuiet, garbage } = contents;
  const kept = keep.filter((one) => one.fencingToken === fencingToken).map(({ seq }) => seq);
  if (kept.length === 0) return [];
  const oldest = Math.min(...kept);
  const needed = new Set([...named].flatMap(([seq, keys]) => (seq >= oldest ? [...keys] : [])));
  for (const seq of [...named.keys()].filter((seq) => seq < oldest)) {
    garbage.add(manifestKey(task, fencingToken, seq));
    named.delete(seq);
    if (!withQuiet.delete(seq)) continue;
    garbage.add(manifestKey(task, fencingToken, quietSeq(seq)));
    garbage.add(statesKey(manifestKey(task, fencingToken, seq)));
  }
  for (const [sha256, key] of [...own]) {
    if (needed.has(key)) continue;
    garbage.add(key);
    own.delete(sha256);
  }
  for (const key of garbage) {
    if (garbage.size <= MAX_GARBAGE) break;
    garbage.delete(key);
  }
  return [...garbage];
}

export function wereDeleted({ garbage }: Contents, keys: readonly string[]): void {
  for (const key of keys) garbage.delete(key);
}
