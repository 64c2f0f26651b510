/**
 * Decides when an execution takes snapshots, and how long they are kept.
 *
 * A task resumes writing soon after it replaces its checkpoint marker, often long before the worker asks for a save.
 * The keeper therefore takes a snapshot as soon as the marker changes, and keeps it until a newer one exists. It does the
 * same for a program that waits (save-requests.ts).
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { invariant } from '@synkti/core/invariant';
import { failure, success } from '@synkti/core/result';
import type { MarkerHistory } from '@synkti/core/tasks/marked-state';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { type Marker, readMarker } from './marker.ts';
import type { SnapshotError } from './select-state.ts';
import type { Snapshots } from './snapshot.ts';
import type { Snapshot, SnapshotResult } from './snapshot-types.ts';

/** While the folder is inconsistent, a save tries for this long before it reports the problem. */
const MAX_WAIT_MS = 2_000;
const RETRY_DELAY_MS = 100;
/**
 * A task can replace its marker at any rate. The next snapshot therefore waits for this multiple of the last one's
 * duration, and for a larger multiple of its pause, so that pauses cost a task at most 2% of its time. Copies of large new
 * files do not count, because the task has taken as long to write them, and a wait can cost the state of its last marker.
 */
const COOLDOWN_FACTOR = 10;
const PAUSE_COOLDOWN_FACTOR = 50;
/** After a missed marker and during a drain, the next marker is more important than the cost. */
const SHORT_COOLDOWN_FACTOR = 3;
const MARKER_DELETED: SnapshotError = {
  reason: 'the checkpoint marker was deleted before the agent had taken its snapshot. Only replace it',
  isTransient: true,
};
const OVERWRITTEN: SnapshotError = {
  reason: 'a large file was overwritten before its upload. Write it under another name, and rename it',
  isTransient: true,
};

/**
 * The snapshot for a save. `outdatedBy` is present if it is that of an older marker, and says what has prevented the
 * latest one.
 */
type AcquiredSnapshot = SnapshotResult & { readonly outdatedBy?: SnapshotError };

export class SnapshotKeeper {
  readonly #snapshots: Snapshots;
  readonly #markerPath: string;
  readonly #uploadedFiles: ReadonlyMap<string, FileInfo>;
  /** The latest snapshot that a marker confirms, or null if there is none. */
  #latestConfirmed: Snapshot | null = null;
  /** The snapshot that a save is uploading, which must not be deleted. It is null between saves. */
  #acquired: Snapshot | null = null;
  /** The ID of the marker whose snapshot was saved last. */
  #savedMarkerId: string | null = null;
  /** The last two markers that the agent has seen, the older one first. */
  #recentMarkers: readonly Marker[] = [];
  /** The number of markers in a row whose exact state was missed. */
  #misses = 0;
  /** The failure for the last marker whose state was gone. Looking at the folder again would not bring it back. */
  #lastMiss: (SnapshotResult & { readonly ok: false }) | null = null;
  /** The snapshot that is being taken. Concurrent callers share it. */
  #inProgress: Promise<SnapshotResult> | null = null;
  /** The last request of a waiting program, with the outcome of its snapshot. */
  #awaited: { readonly request: Marker; readonly error: SnapshotError | null } | null = null;
  #cooldownEndMs = 0;
  /** Takes the snapshot for a marker that arrived during the cooldown. */
  #deferredTimer: NodeJS.Timeout | undefined;
  #isDraining = false;
  #hasProgramEnded = false;
  #ignoresMarker = false;

  constructor(snapshots: Snapshots, markerPath: string, uploadedFiles: ReadonlyMap<string, FileInfo>) {
    this.#snapshots = snapshots;
    this.#markerPath = markerPath;
    this.#uploadedFiles = uploadedFiles;
  }

  /** Takes a snapshot now, or after the cooldown if the previous one was too recent. */
  async onMarkerReplaced(): Promise<void> {
    clearTimeout(this.#deferredTimer);
    await this.#inProgress;
    const marker = await this.#readMarker();
    if (marker === null || this.#knownResult(marker) !== null || this.#hasProgramEnded) return;
    const waitMs = this.#cooldownEndMs - performance.now();
    clearTimeout(this.#deferredTimer);
    if (waitMs > 0) this.#deferredTimer = setTimeout(() => void this.onMarkerReplaced(), waitMs).unref();
    else await this.#takeOrJoinSnapshot();
  }

  /** Takes a snapshot for a waiting program. Returns null if that has stopped waiting, and may have written on. */
  async takeAwaited(request: Marker, isAwaited: () => boolean): Promise<SnapshotResult | null> {
    const result = await this.#snapshots.take({ uploadedFiles: this.#uploadedFiles, awaited: request, isAwaited });
    if (result.ok && !isAwaited()) this.#deleteIfUnused(result.value);
    // A program that has written on explains a disturbed snapshot, but not a folder that breaks a rule.
    if (!isAwaited() && (result.ok || result.error.isTransient)) return null;
    this.#awaited = { request, error: result.ok ? null : result.error };
    if (result.ok) this.#keep(result.value);
    return result;
  }

  /** True if the program has neither replaced its marker nor waited for a snapshot. */
  get isUnused(): boolean {
    return this.#awaited === null && this.#recentMarkers.length === 0;
  }

  onNodeDraining(): void {
    if (!this.#isDraining) this.#cooldownEndMs = 0;
    this.#isDraining = true;
    this.#snapshots.onNodeDraining();
  }

  /**
   * True once the program has ended. Saves then do not wait for an inconsistent folder to become consistent, because it
   * never will.
   */
  get hasProgramEnded(): boolean {
    return this.#hasProgramEnded;
  }

  onProgramEnded(): void {
    this.#hasProgramEnded = true;
    this.#snapshots.onProgramEnded();
  }

  /** From now on, a save gets the folder's current state. */
  ignoreMarker(): void {
    this.#ignoresMarker = true;
  }

  /**
   * Returns the snapshot to save: the one for the latest marker, or the folder's current state if the task has no
   * marker. The caller must release it afterwards.
   */
  async acquire(signal: AbortSignal): Promise<AcquiredSnapshot> {
    invariant(this.#acquired === null, 'A save releases its snapshot before the next save acquires one.');
    const result = await (this.#ignoresMarker
      ? this.#snapshots.take({ uploadedFiles: this.#uploadedFiles, ignoresMarker: true })
      : this.#selectSnapshot(signal));
    this.#acquired = result.ok ? result.value : null;
    return result;
  }

  /**
   * Ends a save's use of the snapshot, and deletes its staged files unless they are still needed.
   * @param outcome is `damaged` if a staged file has changed, so that uploading the snapshot again cannot succeed
   */
  release(snapshot: Snapshot, outcome: 'saved' | 'failed' | 'damaged'): void {
    this.#acquired = null;
    if (outcome === 'saved') this.#savedMarkerId = snapshot.marker?.id ?? null;
    if (outcome === 'damaged' && this.#latestConfirmed === snapshot) this.#latestConfirmed = null;
    if (outcome === 'saved' && this.#latestConfirmed === snapshot) {
      this.#latestConfirmed = {
        ...snapshot,
        files: snapshot.files.map((file) => snapshot.staging.releaseUploaded(file)),
      };
    }
    this.#deleteIfUnused(snapshot);
  }

  /** Waits until no snapshot is being taken. */
  async close(): Promise<void> {
    this.onProgramEnded();
    clearTimeout(this.#deferredTimer);
    await this.#inProgress;
  }

  async #selectSnapshot(signal: AbortSignal): Promise<AcquiredSnapshot> {
    for (const untilMs = performance.now() + MAX_WAIT_MS; ;) {
      // If the program ends during this attempt, its final state still deserves another one.
      const isLastAttempt = this.#hasProgramEnded || performance.now() >= untilMs;
      await this.#inProgress;
      const marker = await this.#readMarker();
      const awaited = this.#awaited;
      if (awaited !== null && awaited.request.changedNs >= (marker?.changedNs ?? 0n))
        return this.#afterRequest(awaited.error);
      const result = this.#knownResult(marker) ?? (await this.#takeOrJoinSnapshot());
      const confirmed = this.#latestConfirmed;
      // A task may delete its marker while it writes. Its last confirmed state is safer than the current one.
      if (result.ok && confirmed !== null) {
        this.#deleteIfUnused(result.value);
        return result.value.marker === null ? this.#fallBackTo(confirmed, MARKER_DELETED) : success(confirmed);
      }
      if (result.ok || !(result.error.isTransient || result.error.isOverLimit)) return result;
      // The task is writing its next state. If the previous one has not been saved yet, save that instead of waiting.
      if (confirmed !== null && confirmed.marker?.id !== this.#savedMarkerId) {
        return this.#fallBackTo(confirmed, result.error);
      }
      if (signal.aborted || isLastAttempt || !result.error.isTransient) return result;
      await sleep(RETRY_DELAY_MS, undefined, { signal }).catch(() => {});
    }
  }

  /** The program has gone on since its last request, so the folder cannot give another snapshot. */
  #afterRequest(error: SnapshotError | null): AcquiredSnapshot {
    const confirmed = this.#latestConfirmed;
    if (confirmed !== null && error === null) return success(confirmed);
    if (confirmed === null || confirmed.marker?.id === this.#savedMarkerId) return failure(error ?? OVERWRITTEN);
    return { ...success(confirmed), outdatedBy: error ?? OVERWRITTEN };
  }

  #fallBackTo(confirmed: Snapshot, outdatedBy: SnapshotError): AcquiredSnapshot {
    const isLatest = confirmed.marker?.id === this.#recentMarkers.at(-1)?.id;
    return isLatest ? success(confirmed) : { ...success(confirmed), outdatedBy };
  }

  async #readMarker(): Promise<Marker | null> {
    const marker = await readMarker(this.#markerPath).catch(() => null);
    if (marker !== null) this.#remember(marker);
    return marker;
  }

  #remember(marker: Marker): void {
    if (this.#recentMarkers.at(-1)?.id !== marker.id) this.#recentMarkers = [...this.#recentMarkers.slice(-1), marker];
  }

  #historyOf(marker: Marker): MarkerHistory {
    this.#remember(marker);
    const previous = this.#recentMarkers.at(-2);
    const sincePreviousMs =
      previous === undefined ? Number.POSITIVE_INFINITY : Number((marker.changedNs - previous.changedNs) / NS_PER_MS);
    return { sincePreviousMs, misses: this.#misses };
  }

  /** Returns the result of an earlier snapshot for this marker, or null if there has been none. */
  #knownResult(marker: Marker | null): SnapshotResult | null {
    if (marker === null) return null;
    if (this.#latestConfirmed?.marker?.id === marker.id) return success(this.#latestConfirmed);
    return this.#lastMiss?.error.missedMarker?.id === marker.id ? this.#lastMiss : null;
  }

  #takeOrJoinSnapshot(): Promise<SnapshotResult> {
    this.#inProgress ??= this.#takeSnapshot().finally(() => {
      this.#inProgress = null;
    });
    return this.#inProgress;
  }

  async #takeSnapshot(): Promise<SnapshotResult> {
    const startMs = performance.now();
    const { pausedMs, newCopiesMs } = this.#snapshots;
    const historyOf = (marker: Marker): MarkerHistory => this.#historyOf(marker);
    const result = await this.#snapshots.take({ uploadedFiles: this.#uploadedFiles, historyOf });
    const endMs = performance.now();
    const costMs = endMs - startMs - (this.#snapshots.newCopiesMs - newCopiesMs);
    const cooldownMs =
      this.#isDraining || !result.ok
        ? costMs * SHORT_COOLDOWN_FACTOR
        : Math.max(costMs * COOLDOWN_FACTOR, (this.#snapshots.pausedMs - pausedMs) * PAUSE_COOLDOWN_FACTOR);
    // A snapshot without a marker must not delay the one for the task's first marker.
    if (this.#recentMarkers.length > 0 && !(result.ok && result.value.marker === null))
      this.#cooldownEndMs = endMs + cooldownMs;
    if (!result.ok && result.error.missedMarker !== undefined) {
      this.#lastMiss = result;
      if (!result.error.isRefused) this.#misses += 1;
    } else if (result.ok && result.value.marker !== null) {
      this.#misses = result.value.lateChanges.length === 0 ? 0 : this.#misses + 1;
      this.#keep(result.value);
    }
    return result;
  }

  #keep(snapshot: Snapshot): void {
    const previous = this.#latestConfirmed;
    this.#latestConfirmed = snapshot;
    if (previous !== null) this.#deleteIfUnused(previous);
  }

  #deleteIfUnused({ staging }: Snapshot): void {
    if (staging !== this.#latestConfirmed?.staging && staging !== this.#acquired?.staging) void staging.remove();
  }
}
