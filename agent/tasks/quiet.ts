/**
 * Remembers the states in which a checkpoint folder without a marker was quiet. Nobody can tell from outside whether
 * such a folder is consistent. But a training program writes its checkpoint in a burst and then computes for much
 * longer, so a state that lasted is probably whole. If the program is stopped during a save, that state is the one from
 * which it can continue.
 */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { spaceOf } from './folder-cache.js';
import type { FolderView } from './scan.js';
import { type Snapshot, type SnapshotParts, takeSnapshot } from './snapshot.js';

/** A folder is quiet when nothing in it has changed for this time. */
export const QUIET_MS = 2_000;
/** A state that lasted less than this share of the one before was probably a pause between two files of a save. */
const PAUSE_SHARE = 0.25;
/** A state that lasted this long counts in any case. */
const LONG_MS = 120_000;
/** After this number of saves, a state is older than the previous checkpoint, which then takes its place. */
const MAX_USES = 2;
/** Old states keep their disk space, which the task must not miss. This is the free space as a multiple of a state. */
const ROOM_FACTOR = 3;

interface QuietState {
  readonly snapshot: Snapshot;
  /** How long the state is known to have lasted, in ms. */
  lastedMs: number;
  uses: number;
}

/** The caller must not use two methods at the same time. */
export class QuietStates {
  readonly #parts: Omit<SnapshotParts, 'known'>;
  /** Changes up to this time belong to the restored checkpoint. */
  readonly #startedNs: bigint;
  #newest: QuietState | null = null;
  #older: QuietState | null = null;
  #count = 0;

  constructor(parts: Omit<SnapshotParts, 'known'>, startedNs: bigint) {
    this.#parts = parts;
    this.#startedNs = startedNs;
  }

  /** Keeps the state of the folder if it is quiet. */
  async observe({ changedNs, bytes }: FolderView): Promise<void> {
    const lastedMs = Date.now() - Number(changedNs / 1_000_000n);
    if (changedNs <= this.#startedNs || lastedMs < QUIET_MS) return;
    if (this.#newest?.snapshot.changedNs === changedNs) {
      this.#newest.lastedMs = lastedMs;
      return;
    }
    const better = this.#better();
    await this.#keepOnly(better);
    if ((await spaceOf(this.#parts.work)).freeBytes < ROOM_FACTOR * bytes) return;
    const staging = join(this.#parts.staging, `quiet-${++this.#count}`);
    const taken = await takeSnapshot({ ...this.#parts, staging, known: new Map(), prefersCopies: true });
    if (!taken.ok) return;
    if (taken.snapshot.changedNs === changedNs) this.#newest = { snapshot: taken.snapshot, lastedMs, uses: 0 };
    else await remove(taken.snapshot);
  }

  /** Returns the best quiet state before the one that is being saved, or null if there is none. */
  before({ changedNs }: Snapshot): Snapshot | null {
    const found = this.#newest?.snapshot.changedNs === changedNs ? this.#older : this.#better();
    return found !== null && found.uses++ < MAX_USES ? found.snapshot : null;
  }

  /** Frees the disk space of all states. */
  clear(): Promise<void> {
    return this.#keepOnly(null);
  }

  #better(): QuietState | null {
    const [newest, older] = [this.#newest, this.#older];
    if (newest === null || older === null) return newest ?? older;
    const isWhole = older.uses >= MAX_USES || newest.lastedMs >= Math.min(LONG_MS, older.lastedMs * PAUSE_SHARE);
    return isWhole ? newest : older;
  }

  async #keepOnly(kept: QuietState | null): Promise<void> {
    const others = [this.#newest, this.#older].filter((state) => state !== kept);
    this.#newest = null;
    this.#older = kept;
    for (const state of others) if (state !== null) await remove(state.snapshot);
  }
}

const remove = ({ staging }: Snapshot): Promise<void> => rm(staging, { recursive: true, force: true });
