/**
 * Keeps snapshots of a checkpoint folder's quiet states, for tasks that do not use a checkpoint marker.
 *
 * Nobody can tell from the outside whether such a folder is consistent. But a training program writes its checkpoint in
 * a burst and then computes for much longer, so a state that stayed unchanged for a while is probably complete. If the
 * program is stopped in the middle of a write, it can resume from that state.
 */
import { MINUTE_MS, SECOND_MS } from '@synkti/core/units';
import { readDiskSpace } from '../files/disk-space.ts';
import { NS_PER_MS } from '../files/file-info.ts';
import type { FolderScan } from '../files/scan.ts';
import type { Snapshots } from './snapshot.ts';
import type { Snapshot } from './snapshot-types.ts';

/** A folder is quiet once nothing in it has changed for this long. */
export const QUIET_MS = 2 * SECOND_MS;
/** A state that lasted less than this fraction of its predecessor's time was probably a pause between two files. */
const PAUSE_FRACTION = 0.25;
/** A state that lasted this long is trusted, however long its predecessor lasted. */
const ALWAYS_TRUSTED_MS = 2 * MINUTE_MS;
/** After this many saves, a state is older than the previous checkpoint, which becomes the better fallback. */
const MAX_USES = 2;
/** Snapshots occupy disk space that the task may need, so one is taken only if this multiple of its size is free. */
const FREE_SPACE_FACTOR = 3;

interface QuietState {
  readonly snapshot: Snapshot;
  /** How long the folder is known to have stayed in this state. */
  lastedMs: number;
  /** The number of saves that have selected this state as their fallback. */
  uses: number;
}

/** Holds at most two quiet states. The caller must let each method finish before it calls another. */
export class QuietStates {
  readonly #snapshots: Snapshots;
  readonly #workFolder: string;
  /** Changes up to this time come from restoring the checkpoint, not from the program. */
  readonly #preparedNs: bigint;
  #newest: QuietState | null = null;
  #older: QuietState | null = null;

  constructor(snapshots: Snapshots, workFolder: string, preparedNs: bigint) {
    this.#snapshots = snapshots;
    this.#workFolder = workFolder;
    this.#preparedNs = preparedNs;
  }

  /** Takes a snapshot if the scan shows a new quiet state, or records that the newest state has lasted longer. */
  async observe({ changedNs, bytes }: FolderScan): Promise<void> {
    const lastedMs = Date.now() - Number(changedNs / NS_PER_MS);
    if (changedNs <= this.#preparedNs || lastedMs < QUIET_MS) return;
    if (this.#newest?.snapshot.changedNs === changedNs) {
      this.#newest.lastedMs = lastedMs;
      return;
    }
    await this.#keepOnly(this.#mostTrusted());
    if ((await readDiskSpace(this.#workFolder)).freeBytes < FREE_SPACE_FACTOR * bytes) return;
    const result = await this.#snapshots.take({ uploadedFiles: new Map(), isQuiet: true });
    if (!result.ok) return;
    const snapshot = result.value;
    // If the program resumed writing after the scan, the snapshot shows a different state, which was not quiet.
    if (snapshot.changedNs === changedNs) this.#newest = { snapshot, lastedMs, uses: 0 };
    else await snapshot.staging.remove();
  }

  /** Selects the best quiet state that precedes the snapshot being saved, and counts the use. Returns null if none. */
  selectFallbackFor({ changedNs }: Snapshot): Snapshot | null {
    const candidate = this.#newest?.snapshot.changedNs === changedNs ? this.#older : this.#mostTrusted();
    if (candidate === null) return null;
    candidate.uses += 1;
    return candidate.uses <= MAX_USES ? candidate.snapshot : null;
  }

  /** Deletes all snapshots to free their disk space. */
  clear(): Promise<void> {
    return this.#keepOnly(null);
  }

  /** Prefers the newest state, unless it looks like a short pause and the older state is still usable. */
  #mostTrusted(): QuietState | null {
    const newest = this.#newest;
    const older = this.#older;
    if (newest === null || older === null) return newest ?? older;
    const looksComplete = newest.lastedMs >= Math.min(ALWAYS_TRUSTED_MS, older.lastedMs * PAUSE_FRACTION);
    return looksComplete || older.uses >= MAX_USES ? newest : older;
  }

  /** Makes `kept` the older state, and deletes the others. */
  async #keepOnly(kept: QuietState | null): Promise<void> {
    const discarded = [this.#newest, this.#older].filter((state) => state !== kept);
    this.#newest = null;
    this.#older = kept;
    for (const state of discarded) if (state !== null) await state.snapshot.staging.remove();
  }
}
