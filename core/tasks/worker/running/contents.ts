/**
 * Tracks which file contents one execution has uploaded for its checkpoints, and which of them it may delete. A file
 * that has not changed is not uploaded again, so several manifests can refer to the same content.
 *
 * A content's key includes the holder's fencing token and the number of the save that first uploaded it. No key is ever
 * reused, so a delayed deletion cannot remove something that a newer manifest needs. Pruning is also safe across
 * holders:
 *
 * - A holder keeps the contents of every manifest since the oldest checkpoint that it must keep. That includes
 *   manifests whose upload may or may not have succeeded.
 * - An earlier holder that was suspended while pruning deletes only keys with its own fencing token, by the same rule.
 *   The next holder resumed from the oldest kept checkpoint or a later one, so it needs none of those keys.
 */
import { detailsKey } from '../../queue/checkpoints/checkpoint-details.js';
import { quietSeq, statesKey } from '../../queue/checkpoints/checkpoint-states.js';
import { contentKey, manifestKey } from '../../queue/keys.js';
import type { CheckpointRef } from '../../queue/task.js';

export interface Contents {
  readonly task: { readonly id: string; readonly run: number };
  readonly fencingToken: number;
  /** The keys of contents that earlier holders uploaded, by digest. This execution never deletes them. */
  readonly inherited: ReadonlyMap<string, string>;
  /** The keys of contents that this execution uploaded, by digest. */
  readonly own: Map<string, string>;
  /** The keys from `own` that each manifest refers to, by the number of its save. */
  readonly keysBySave: Map<number, Set<string>>;
  /** The numbers of the saves that also wrote an older, quiet state: see checkpoint-states.ts. */
  readonly savesWithQuietState: Set<number>;
  /** The keys that are no longer needed, until their deletion is confirmed. */
  readonly garbage: Set<string>;
}

/** If deletions keep failing, the oldest keys beyond this limit are forgotten and left for the final cleanup. */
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
  keysBySave: new Map(),
  savesWithQuietState: new Set(),
  garbage: new Set(),
});

/** Returns the key under which a content is already in the bucket, or null if it must be uploaded. */
export const findUploadedKey = ({ own, inherited }: Contents, sha256: string): string | null =>
  own.get(sha256) ?? inherited.get(sha256) ?? null;

/** Returns the key that save `seq` uses for a content: its existing key, or else the one to upload it to. */
export const keyForSave = (contents: Contents, seq: number, sha256: string): string =>
  findUploadedKey(contents, sha256) ?? contentKey(contents.task, contents.fencingToken, seq, sha256);

/** Records that save `seq` has uploaded a content. */
export function recordUpload(contents: Contents, seq: number, sha256: string): void {
  if (findUploadedKey(contents, sha256) === null) {
    contents.own.set(sha256, contentKey(contents.task, contents.fencingToken, seq, sha256));
  }
}

/**
 * Records the keys that a manifest refers to. Call this before uploading the manifest, because the upload can succeed
 * even if its response is lost. Each attempt of a save can refer to different keys, so they accumulate.
 */
export function recordManifestKeys(
  contents: Contents,
  seq: number,
  keys: Iterable<string>,
  hasQuietState = false,
): void {
  if (hasQuietState) contents.savesWithQuietState.add(seq);
  const ownKeys = new Set(contents.own.values());
  const referenced = contents.keysBySave.get(seq) ?? new Set();
  for (const key of keys) if (ownKeys.has(key)) referenced.add(key);
  contents.keysBySave.set(seq, referenced);
}

/**
 * Returns the keys to delete, given the checkpoints that must stay. Later saves no longer use these keys, and later
 * calls return them again until their deletion is recorded.
 */
export function prune(contents: Contents, keep: readonly CheckpointRef[]): readonly string[] {
  const { fencingToken, own, keysBySave, garbage } = contents;
  const keptSeqs = keep.filter((checkpoint) => checkpoint.fencingToken === fencingToken).map(({ seq }) => seq);
  if (keptSeqs.length === 0) return [];
  const oldestKeptSeq = Math.min(...keptSeqs);
  for (const seq of [...keysBySave.keys()]) if (seq < oldestKeptSeq) discardManifest(contents, seq);

  const neededKeys = new Set([...keysBySave.values()].flatMap((keys) => [...keys]));
  for (const [sha256, key] of [...own]) {
    if (neededKeys.has(key)) continue;
    garbage.add(key);
    own.delete(sha256);
  }
  for (const key of garbage) {
    if (garbage.size <= MAX_GARBAGE) break;
    garbage.delete(key);
  }
  return [...garbage];
}

function discardManifest(contents: Contents, seq: number): void {
  const { task, fencingToken, garbage } = contents;
  const manifest = manifestKey(task, fencingToken, seq);
  garbage.add(manifest).add(detailsKey(manifest));
  contents.keysBySave.delete(seq);
  if (contents.savesWithQuietState.delete(seq)) {
    const quiet = manifestKey(task, fencingToken, quietSeq(seq));
    garbage.add(quiet).add(detailsKey(quiet)).add(statesKey(manifest));
  }
}

/** Records that the bucket has confirmed the deletion of these keys. */
export function recordDeletions({ garbage }: Contents, keys: readonly string[]): void {
  for (const key of keys) garbage.delete(key);
}
