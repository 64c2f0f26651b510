/**
 * Tracks which chunks an execution can refer to, and which objects it may delete. There are no locks and no reference
 * counts in the bucket. Deletion is safe because of four rules:
 *
 * 1. No key of a pack is written twice. So a late upload or deletion cannot affect a pack that was written after it.
 * 2. A manifest refers only to packs that its execution has uploaded, or that the checkpoint has from which the execution
 *    started. An execution never adopts a pack that it finds in the bucket, and forgets a pack before it deletes it.
 * 3. An execution deletes only after the lease has named one of its own checkpoints. It keeps all objects of the
 *    checkpoints that the lease may still name (`pruneIfCommitted`), and of all its later saves, also the failed ones.
 * 4. It deletes only objects of its own run, and never those of a later holder.
 *
 * From that commit on, the lease names only these checkpoints, or those of later holders. Each later holder starts from
 * one of them, so by rule 2, it needs only kept objects, and objects that rule 4 protects. An object that is garbage thus
 * stays garbage, and it does not matter when its deletion arrives, whether its execution still has the lease, or whether
 * the node dies halfway. The next holder lists the bucket, and deletes what was left.
 *
 * The objects of earlier runs stay, because a task of `submit --continue` may still copy them.
 */
import { saveSeq } from '../queue/checkpoints/checkpoint-states.ts';
import { holderOfKey, packKey } from '../queue/keys.ts';
import type { CheckpointRef, Run } from '../queue/task.ts';
import type { Chunk } from './chunk.ts';

/** What an execution starts from. */
export interface Inheritance {
  /** The states of the checkpoint whose manifests the execution has read. There are none if it starts from scratch. */
  readonly states: readonly CheckpointRef[];
  /** The keys of all their objects. */
  readonly keys: Iterable<string>;
  readonly chunks: Iterable<Chunk>;
}

/** Bounds the memory if deletions keep failing. Further keys are left to the next holder, or to the final cleanup. */
const MAX_GARBAGE = 100_000;

export class PackLedger {
  readonly #task: Run;
  readonly #fencingToken: number;
  /** The place of each chunk that a new manifest may refer to, by digest. */
  readonly #chunks = new Map<string, Chunk>();
  /** The objects that each save has written or refers to. The inherited checkpoint counts as the first save. */
  readonly #keysBySave = new Map<number, Set<string>>();
  readonly #inheritedSeq: number;
  readonly #inheritedManifests: ReadonlySet<string>;
  #knowsAllNeeded = false;
  /** The keys that are no longer needed, until their deletion is confirmed. */
  readonly #garbage = new Set<string>();

  constructor(task: Run, fencingToken: number, { states, keys, chunks }: Inheritance) {
    this.#task = task;
    this.#fencingToken = fencingToken;
    this.#inheritedSeq = states[0] === undefined ? 0 : this.#seqOf(states[0]);
    this.#inheritedManifests = new Set(states.map(({ manifest }) => manifest));
    this.retain(this.#inheritedSeq, keys);
    this.recordChunks(chunks);
  }

  /** True if this ledger has the objects of all checkpoints that must stay. Only then does a listing reveal garbage. */
  get knowsAllNeeded(): boolean {
    return this.#knowsAllNeeded;
  }

  /** The keys to delete. They stay here until their deletion is recorded. */
  get garbage(): string[] {
    return [...this.#garbage];
  }

  find(sha256: string): Chunk | undefined {
    return this.#chunks.get(sha256);
  }

  /**
   * Returns the key for one attempt to upload a pack. It is tracked from now on, because an upload can succeed although
   * its response is lost.
   * @param name a random text that no other attempt has
   */
  newPackKey(seq: number, name: string): string {
    const key = packKey(this.#task, this.#fencingToken, seq, name);
    this.retain(seq, [key]);
    return key;
  }

  /** Records chunks whose pack is in the bucket. They replace earlier copies of the same contents. */
  recordChunks(chunks: Iterable<Chunk>): void {
    for (const chunk of chunks) this.#chunks.set(chunk.sha256, chunk);
  }

  /** Keeps objects for as long as save `seq` is kept. Call this before a manifest that refers to them is uploaded. */
  retain(seq: number, keys: Iterable<string>): void {
    const retained = this.#keysBySave.get(seq) ?? new Set();
    for (const key of keys) retained.add(key);
    this.#keysBySave.set(seq, retained);
  }

  /** Makes later saves upload the chunks of these packs again. */
  forgetPacks(keys: ReadonlySet<string>): void {
    for (const [sha256, { pack }] of this.#chunks) if (keys.has(pack.key)) this.#chunks.delete(sha256);
  }

  /** Turns the objects into garbage that only saves before the oldest checkpoint in `keep` need. */
  prune(keep: readonly CheckpointRef[]): void {
    if (keep.length === 0) return;
    const oldestSeq = Math.min(...keep.map((checkpoint) => this.#seqOf(checkpoint)));
    const others = keep.filter((checkpoint) => this.#seqOf(checkpoint) <= this.#inheritedSeq);
    // The objects of a kept checkpoint whose manifest this execution never read would look like garbage in a listing.
    // And by rule 3, nothing may be deleted until one of its own checkpoints is kept.
    this.#knowsAllNeeded =
      others.length < keep.length && others.every(({ manifest }) => this.#inheritedManifests.has(manifest));
    const released = new Set<string>();
    for (const [seq, keys] of this.#keysBySave) {
      if (seq >= oldestSeq) continue;
      this.#keysBySave.delete(seq);
      for (const key of keys) released.add(key);
    }
    for (const key of released) if (this.#isRetained(key)) released.delete(key);
    this.forgetPacks(released);
    for (const key of released) this.#discard(key, this.#fencingToken);
  }

  /** Turns the listed objects of earlier holders into garbage, unless a save that is kept refers to them. */
  recordListing(keys: Iterable<string>): void {
    if (!this.#knowsAllNeeded) return;
    for (const key of keys) if (!this.#isRetained(key)) this.#discard(key, this.#fencingToken - 1);
  }

  recordDeletions(keys: readonly string[]): void {
    for (const key of keys) this.#garbage.delete(key);
  }

  /** A checkpoint of another execution comes before all saves. Another run can have the same fencing token. */
  #seqOf({ manifest, seq }: CheckpointRef): number {
    return holderOfKey(this.#task, manifest) === this.#fencingToken ? saveSeq(seq) : 0;
  }

  #isRetained(key: string): boolean {
    for (const keys of this.#keysBySave.values()) if (keys.has(key)) return true;
    return false;
  }

  #discard(key: string, latestHolder: number): void {
    const holder = holderOfKey(this.#task, key);
    if (holder !== null && holder <= latestHolder && this.#garbage.size < MAX_GARBAGE) this.#garbage.add(key);
  }
}
