/**
 * Saves the checkpoints of one execution to the bucket, and deletes the objects that no checkpoint needs any longer.
 *
 * When the worker requests a save, the agent acquires a snapshot (state-source.ts), uploads the files that the
 * bucket does not have yet, and finally uploads a manifest that lists all files. Because the manifest comes last, an
 * incomplete checkpoint is never restored. If no marker confirms the snapshot, an older, quiet state is stored beside
 * it as a fallback (quiet.ts, and checkpoint-states.ts in the core).
 *
 * Saves and deletions run one at a time, so a deletion cannot remove content that the next checkpoint relies on.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { Transfer } from '@synkti/aws/transfer';
import { FORMAT } from '@synkti/core/formats';
import { failure, success } from '@synkti/core/result';
import { detailsKey, type Overlay, writeDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { quietSeq, statesKey } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { type ManifestFile, writeManifest } from '@synkti/core/tasks/queue/checkpoints/manifest';
import { slowSave, summarizeChanges } from '@synkti/core/tasks/queue/checkpoints/slow-save';
import { manifestKey } from '@synkti/core/tasks/queue/keys';
import { MAX_MANIFEST_TEXT } from '@synkti/core/tasks/queue/parse';
import { type CheckpointRef, type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { isSave, selectEarlier, without } from '@synkti/core/tasks/resume';
import type { Versions } from '@synkti/core/tasks/versions/versions';
import type { WorkerEvent } from '@synkti/core/tasks/worker/port';
import { messageOf } from '@synkti/core/text/error-message';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import { withDeadline } from '../bucket/requests.ts';
import { FileChanged, type Uploader } from '../bucket/upload.ts';
import { hasSameMetadata, isUnchanged, NS_PER_MS, totalBytes } from '../files/file-info.ts';
import type { FolderScan } from '../files/scan.ts';
import { ChunkWriter, type SaveAttempt } from './chunk-writer.ts';
import { FileUploads, type UploadedFile } from './file-uploads.ts';
import { type LateChangeOutputs, LateChangeReporter } from './late-change-reporter.ts';
import type { Marker } from './marker.ts';
import type { CheckpointOrigin } from './origin.ts';
import type { RestoredFile } from './restore.ts';
import { blocked, type CompletedSave, NEEDLESS, type SaveResult } from './save-result.ts';
import type { Snapshots } from './snapshot.ts';
import type { Snapshot, SnapshotResult } from './snapshot-types.ts';
import { SMALL_FILE_BYTES, type StagedFile, type Staging } from './staging.ts';
import { type SourceOptions, StateSource } from './state-source.ts';
import {
  checkpointDetails,
  initialStates,
  isSameState,
  NO_STATE,
  type StoredState,
  type StoredStates,
} from './stored-state.ts';
import { UnfinishedFiles } from './unfinished.ts';

export interface CheckpointsOptions extends SourceOptions, LateChangeOutputs {
  readonly task: Pick<TaskSpec, 'id' | 'run'>;
  readonly fencingToken: number;
  readonly restored: readonly RestoredFile[];
  /** The checkpoint that the files were restored from. It is null or absent if the task starts from scratch. */
  readonly origin?: CheckpointOrigin | null;
  /** When the folder was ready, in ms since 1970. Later changes were made by the program. The default is now. */
  readonly preparedMs?: number;
  /** What the program saves, if it needs arguments to resume: see core/tasks/resume.ts. */
  readonly resumePattern?: string | undefined;
  /** Returns the versions that the task has used, or null if they have changed, so that nothing may be saved. */
  readonly checkVersions?: () => Promise<Versions | null>;
  /** This describes the provided files. Like `baseline`, it exists if the checkpoint is the whole working folder. */
  readonly overlay?: Omit<Overlay, 'deleted'>;
  readonly uploader: Uploader;
  readonly transfer: Pick<Transfer, 'remove' | 'list'>;
  readonly nowMs: () => number;
  /** Receives the paths of special files that a save left out. */
  readonly onSkipped: (paths: readonly string[]) => void;
  /** Tells the worker which files a save has to read. */
  readonly onEvent?: (event: WorkerEvent) => void;
}

/** The quiet state may take only this fraction of the remaining time, because the manifests still have to follow. */
const QUIET_UPLOAD_FRACTION = 0.5;
/** A save is attempted again if a file changed or a request failed. The delay grows by one step each time. */
const MAX_ATTEMPTS = 8;
const RETRY_STEP_MS = 150;

const PRUNE_REQUEST_MS = 10 * SECOND_MS;
/** S3 deletes at most this many objects in one request. */
const MAX_KEYS_PER_DELETE = 1_000;
/** Compaction may take this fraction of the time that its save has left, because the manifests still have to follow. */
const COMPACTION_FRACTION = 0.05;
/**
 * The most that a save compacts in a drain, when the other tasks of the node need the network. It is not zero, because
 * a task that saves only in drains must still compact a little.
 */
const MAX_DRAIN_COMPACTION_BYTES = 32 * MIB;
/**
 * How long a deletion may continue after the execution has ended. An execution ends right after its last commit. If
 * that always aborted the deletion, each move would leave garbage.
 */
const CLOSE_GRACE_MS = 2 * SECOND_MS;

const newAttempt = (seq: number, deadlineMs: number, signal: AbortSignal): SaveAttempt => ({
  seq,
  deadlineMs,
  signal,
  cost: { readBytes: 0, sentBytes: 0 },
});

/** A save failed for a reason that a retry cannot fix. */
class PermanentSaveError extends Error {}

/** The bucket has lost a content that the snapshot relies on. A new snapshot reads the file again. */
class ContentLost extends Error {}

class ListTooLong extends Error {}

export class Checkpoints {
  /** The sum of the files' modification times in the last measurement. */
  writeStamp = 0n;
  readonly #options: CheckpointsOptions;
  readonly #writer: ChunkWriter;
  readonly #uploads: FileUploads;
  readonly #source: StateSource;
  readonly #lateChanges: LateChangeReporter;
  readonly #unfinished: UnfinishedFiles;
  /** The files that the next execution must write again, which no save has from now on. */
  #broken: readonly string[] = [];
  #versions: Versions | undefined;
  /** When a signal or an error ended the program, in ms since 1970, or null if none has. */
  #killedMs: number | null = null;
  readonly #startedMs = Date.now();
  /** The states that the last save stored, or those that the task started from. */
  #storedStates: StoredStates;
  #isQuietCheckPending = false;
  readonly #closeController = new AbortController();
  /** Aborts the deletions, which may outlast the saves by `CLOSE_GRACE_MS`. */
  readonly #pruneController = new AbortController();
  #compaction: AbortController | null = null;
  #isDraining = false;
  readonly #enqueue = serialQueue();

  constructor(options: CheckpointsOptions) {
    const { restored, origin = null, preparedMs = this.#startedMs } = options;
    this.#options = options;
    this.#lateChanges = new LateChangeReporter(options);
    const restoredFiles = origin?.manifest.files ?? restored.map(({ entry }) => entry);
    const inherited = [...(origin?.otherState?.manifest.files ?? []), ...restoredFiles];
    const states = [origin, origin?.otherState].flatMap((state) => state?.checkpoint ?? []);
    this.#writer = new ChunkWriter(options, inherited, states);
    this.#uploads = new FileUploads(this.#writer, restored);
    const isConfirmed = origin?.isConfirmed ?? false;
    this.#source = new StateSource(options, { uploadedFiles: this.#uploads.files, isConfirmed, preparedMs });
    this.#storedStates = initialStates(origin);
    this.#unfinished = new UnfinishedFiles(origin?.manifest.details.unfinished ?? [], restored, preparedMs);
  }

  /** True once the task confirms its states, in this execution or in the one whose checkpoint was restored. */
  get usesMarkers(): boolean {
    return this.#source.usesMarkers;
  }

  /** True once a task with automatic checkpoints confirms its states. */
  get savesWorkFolder(): boolean {
    return this.#options.unconfirmed !== undefined && this.usesMarkers;
  }

  async onMarkerReplaced(): Promise<void> {
    if (!this.#closeController.signal.aborted) await this.#source.onMarkerReplaced();
  }

  /** Takes a snapshot for a waiting program. Returns null if it has not waited long enough. */
  takeAwaited(request: Marker, isAwaited: () => boolean): Promise<SnapshotResult | null> {
    return this.#source.takeAwaited(request, isAwaited);
  }

  onNodeDraining(): void {
    this.#source.onNodeDraining();
    // A compaction that began before the drain has no limit on its bytes, so it would slow down the last saves.
    if (!this.#isDraining) this.#compaction?.abort();
    this.#isDraining = true;
  }

  onProgramKilled(): void {
    this.#killedMs = Date.now();
  }

  onProgramEnded(): void {
    this.#source.onProgramEnded();
  }

  onProgramSucceeded(isFinal = true): void {
    this.#source.onProgramSucceeded(isFinal);
  }

  /**
   * Returns the files of a program that has succeeded which an interruption has broken. If there are any, the next save gets the
   * folder without them.
   */
  async findBroken(): Promise<readonly string[]> {
    const scan = this.#unfinished.isEmpty ? null : await this.#source.measure();
    this.#broken = scan === null ? [] : this.#unfinished.untouchedIn(scan);
    if (this.#broken.length > 0) this.#source.onProgramSucceeded(false);
    return this.#broken;
  }

  /** Returns true if this execution has written something that its program can resume from with arguments. */
  async hasNewMatch(): Promise<boolean> {
    const { resumePattern, preparedMs = this.#startedMs } = this.#options;
    if (resumePattern === undefined) return false;
    const files = [...((await this.#source.measure())?.files.values() ?? [])];
    return files.some(({ changedNs, path }) => changedNs / NS_PER_MS > preparedMs && isSave(resumePattern, path));
  }

  /** Saves checkpoint number `seq`, and gives up when `nowMs` reaches the deadline. It never rejects. */
  save(seq: number, deadlineMs: number, cancellation = this.#closeController.signal): Promise<SaveResult> {
    const save = () =>
      withDeadline(deadlineMs - this.#options.nowMs(), cancellation, async (signal) => {
        const result = await this.#saveWithRetries(seq, deadlineMs, signal, cancellation);
        if (result.isBlocked && !this.usesMarkers) await this.#uploadFinishedFiles(newAttempt(seq, deadlineMs, signal));
        return result;
      });
    return this.#enqueue(save).catch((error) => failure(messageOf(error)));
  }

  /**
   * Deletes the objects that are needed neither by the checkpoints in `keep` nor by a later one. No checkpoint depends on
   * this work, so it has limits and may fail.
   */
  prune(keep: readonly CheckpointRef[]): Promise<void> {
    const limited = <T>(request: (signal: AbortSignal) => Promise<T>): Promise<T> =>
      withDeadline(PRUNE_REQUEST_MS, this.#pruneController.signal, request);
    return this.#enqueue(async () => {
      const keys = await limited((signal) => this.#writer.findGarbage(keep, signal));
      for (let start = 0; start < keys.length; start += MAX_KEYS_PER_DELETE) {
        const batch = keys.slice(start, start + MAX_KEYS_PER_DELETE);
        await limited((signal) => this.#options.transfer.remove(batch, signal));
        this.#writer.recordDeletions(batch);
      }
    });
  }

  /**
   * Returns the folder's size and how much of it has changed since the last save, or null if the folder cannot be read.
   * For a task without a marker, the same scan serves to detect quiet states.
   */
  async measure(): Promise<{ readonly changedBytes: number; readonly bytes: number } | null> {
    const scan = await this.#source.measure();
    if (scan === null) return null;
    this.writeStamp = [...scan.files.values()].reduce((sum, { modifiedNs }) => sum + modifiedNs, 0n);
    this.#checkForQuietState(scan);
    const changed = [...scan.files.values()].filter((file) => {
      // Small files are often volatile although the task leaves them alone, and they hardly affect an upload's duration.
      const isSame = file.bytes > SMALL_FILE_BYTES ? isUnchanged : hasSameMetadata;
      return !isSame(this.#uploads.files.get(file.path), file);
    });
    return { bytes: scan.bytes, changedBytes: totalBytes(changed) };
  }

  /** Aborts all saves and deletions, and waits until they have stopped. */
  async close(): Promise<void> {
    this.#closeController.abort();
    const timer = setTimeout(() => this.#pruneController.abort(), CLOSE_GRACE_MS);
    await this.#enqueue(() => {});
    clearTimeout(timer);
    this.#pruneController.abort();
    await this.#source.close();
  }

  #checkForQuietState(scan: FolderScan): void {
    if (this.#isQuietCheckPending || this.#closeController.signal.aborted) return;
    this.#isQuietCheckPending = true;
    const { quietStates } = this.#source;
    // A task that confirms its states needs no quiet ones. Errors are ignored, because a save also works without them.
    void this.#enqueue(() => (this.usesMarkers ? quietStates.clear() : quietStates.observe(scan)))
      .catch(() => {})
      .then(() => {
        this.#isQuietCheckPending = false;
      });
  }

  async #saveWithRetries(
    seq: number,
    deadlineMs: number,
    signal: AbortSignal,
    cancellation: AbortSignal,
  ): Promise<SaveResult> {
    const { task, fencingToken, onEvent } = this.#options;
    let reason = 'not enough time';
    let remedy: string | undefined;
    let isLate = true;
    for (let attempt = 1; attempt <= MAX_ATTEMPTS && !signal.aborted; attempt++) {
      const { usesMarkers, current } = this.#source;
      const { keeper, snapshots } = current;
      if (await this.#source.isEmpty(this.#storedStates.newest.files.length > 0)) return NEEDLESS;
      const acquired = await keeper.acquire(signal);
      if (!acquired.ok) return { ...blocked(acquired.error.reason), isRestless: acquired.error.isRestless };
      const snapshot = acquired.value;
      // The program has begun to confirm its states meanwhile, so this one can lie between two of its saves.
      if (!usesMarkers && this.usesMarkers && snapshot.marker === null) {
        keeper.release(snapshot, 'failed');
        continue;
      }
      const files = summarizeChanges(snapshot.files.filter(({ source }) => source !== null));
      if (files !== undefined) onEvent?.({ type: 'save-begun', task: taskKey(task), fencingToken, seq, files });
      const versions = await this.#options.checkVersions?.();
      if (versions === null) {
        keeper.release(snapshot, 'failed');
        return NEEDLESS;
      }
      this.#versions = versions;
      try {
        // Without this check, a state that may be half written would replace one that the task has confirmed.
        if (usesMarkers && snapshot.marker === null) {
          throw new PermanentSaveError('the checkpoint marker does not exist');
        }
        const completed = await this.#uploadCheckpoint(snapshot, snapshots, newAttempt(seq, deadlineMs, signal));
        keeper.release(snapshot, 'saved');
        this.#reportOddities(snapshot);
        const { outdatedBy } = acquired;
        return success({ ...completed, whyOutdated: outdatedBy?.reason, isRestless: outdatedBy?.isRestless });
      } catch (error) {
        isLate = signal.aborted;
        if (!isLate) reason = messageOf(error);
        else if (error !== signal.reason && !/abort/i.test(messageOf(error)))
          reason = `not enough time: ${messageOf(error)}`;
        else if (attempt > 1) reason = `not enough time: ${reason}`;
        else if (!cancellation.aborted && files !== undefined) ({ why: reason, remedy } = slowSave(reason, files));
        const isDamaged =
          error instanceof ContentLost || (error instanceof FileChanged && !(await snapshots.isIntact(snapshot)));
        keeper.release(snapshot, isDamaged ? 'damaged' : 'failed');
        if (error instanceof ListTooLong) this.#options.onOverLimit?.(reason);
        if (error instanceof PermanentSaveError || error instanceof ListTooLong) return blocked(reason);
      }
      await sleep(RETRY_STEP_MS * attempt, undefined, { signal }).catch(() => {});
    }
    return { ...failure(reason), remedy, isLate };
  }

  /** Uploads the resting files after a missed save, so that the save after an interruption has less to do. */
  async #uploadFinishedFiles(save: SaveAttempt): Promise<void> {
    const upload = (files: readonly StagedFile[], staging: Staging) => this.#uploads.uploadAhead(files, staging, save);
    await this.#source.current.snapshots.withFinishedFiles(this.#uploads.files, upload).catch(() => {});
  }

  #reportOddities({ scan, lateChanges }: Snapshot): void {
    if (scan.skipped.length > 0) this.#options.onSkipped(scan.skipped);
    this.#lateChanges.report(lateChanges, this.#source.current.keeper.hasProgramEnded);
  }

  async #uploadCheckpoint(snapshot: Snapshot, snapshots: Snapshots, attempt: SaveAttempt): Promise<CompletedSave> {
    const { fencingToken, nowMs } = this.#options;
    const startMs = nowMs();
    const files = await this.#uploads.uploadAll(snapshot, attempt);

    const isConfirmed = snapshot.marker !== null;
    // Without a marker, the upload reads the task's own files, and starting over loses nothing.
    if (!isConfirmed && !(await snapshots.isIntact(snapshot))) throw new FileChanged('files changed during the upload');
    const newest = this.#toStoredState(snapshot, files);
    const paired = isConfirmed ? { newest, quiet: null } : await this.#addQuietState(snapshot, newest, attempt);
    await this.#compact([...newest.files, ...(paired.quiet?.files ?? [])], attempt);
    const states = this.#locate(paired);
    this.#writer.retain(attempt.seq, [...states.newest.files, ...(states.quiet?.files ?? [])], states.quiet !== null);
    const { manifest, doneMs } = await this.#uploadManifests(states, isConfirmed, attempt);

    this.#storedStates = states;
    this.#uploads.onSaved(files);
    const progress = snapshot.marker?.progress ?? null;
    const checkpoint = { fencingToken, seq: attempt.seq, manifest, bytes: snapshot.bytes, progress };
    const cost = { ...attempt.cost, durationMs: Math.max(1, Math.round(nowMs() - startMs)) };
    return {
      checkpoint: { ...checkpoint, cost },
      sentBytes: cost.sentBytes,
      stateDoneMs: doneMs,
    };
  }

  /** Lets the writer repack the contents of a save, within a small share of the save's remaining time. */
  async #compact(entries: readonly ManifestFile[], attempt: SaveAttempt): Promise<void> {
    const compaction = new AbortController();
    const abort = (): void => compaction.abort();
    this.#compaction = compaction;
    attempt.signal.throwIfAborted();
    attempt.signal.addEventListener('abort', abort);
    const timeoutMs = (attempt.deadlineMs - this.#options.nowMs()) * COMPACTION_FRACTION;
    const maxBytes = this.#isDraining ? MAX_DRAIN_COMPACTION_BYTES : Number.POSITIVE_INFINITY;
    await withDeadline(timeoutMs, compaction.signal, async (signal) =>
      this.#writer.compact(entries, { ...attempt, signal }, maxBytes),
    );
    attempt.signal.removeEventListener('abort', abort);
  }

  /** Uploads a manifest for each state and, if there are two, the object that pairs them. Returns the newest one. */
  async #uploadManifests(
    states: StoredStates,
    isConfirmed: boolean,
    { seq, signal }: SaveAttempt,
  ): Promise<CheckpointRef> {
    const quiet = states.quiet && (await this.#uploadManifest(states.quiet, false, quietSeq(seq), signal));
    const newest = await this.#uploadManifest(states.newest, isConfirmed, seq, signal);
    if (quiet !== null)
      await this.#options.uploader.putJson(statesKey(newest.manifest), JSON.stringify({ newest, quiet }), signal);
    return newest;
  }

  async #uploadManifest(
    { details, doneMs, ...contents }: StoredState,
    isConfirmed: boolean,
    seq: number,
    signal: AbortSignal,
  ): Promise<CheckpointRef> {
    const { task, fencingToken, uploader } = this.#options;
    const writer = { task: taskKey(task), fencingToken, seq };
    const text = writeManifest({ format: FORMAT.chunkedManifest, ...writer, ...contents, isConfirmed });
    const detailsText = writeDetails(details);
    if (Math.max(Buffer.byteLength(text), Buffer.byteLength(detailsText)) > MAX_MANIFEST_TEXT) {
      throw new ListTooLong('the list of files is too long');
    }
    const manifest = manifestKey(task, fencingToken, seq);
    // The details come first, because a restore would go on without them.
    await uploader.putJson(detailsKey(manifest), detailsText, signal);
    await uploader.putJson(manifest, text, signal);
    return { fencingToken, seq, manifest, bytes: totalBytes(contents.files), progress: null, doneMs };
  }

  /** Updates the states with the current location of each content. A fallback that lacks a content is dropped. */
  #locate({ newest, quiet }: StoredStates): StoredStates {
    const locate = (state: StoredState): StoredState | null => {
      const files = state.files.map((file) => this.#writer.locate(file));
      return files.every((file) => file !== null) ? { ...state, files } : null;
    };
    const located = locate(newest);
    if (located !== null) return { newest: located, quiet: quiet && locate(quiet) };
    this.#uploads.forgetMissing();
    throw new ContentLost('objects of the previous checkpoint were deleted or changed');
  }

  /**
   * Pairs an unconfirmed state with a fallback: the best quiet state if there is one and its upload succeeds in time,
   * and otherwise the previous save's state.
   */
  async #addQuietState(snapshot: Snapshot, newest: StoredState, attempt: SaveAttempt): Promise<StoredStates> {
    const previous = this.#storedStates;
    // An unchanged folder contains no new progress, so it keeps the previous computing time and fallback.
    if (isSameState(newest, previous.newest)) {
      return { ...previous, newest: { ...newest, doneMs: previous.newest.doneMs } };
    }
    const fallback = this.#source.quietStates.selectFallbackFor(snapshot);
    const timeoutMs = (attempt.deadlineMs - this.#options.nowMs()) * QUIET_UPLOAD_FRACTION;
    const upload = async (signal: AbortSignal) =>
      fallback && this.#toStoredState(fallback, await this.#uploads.uploadAll(fallback, { ...attempt, signal }));
    const quiet = await withDeadline(timeoutMs, attempt.signal, upload).catch(() => null);
    const { resumePattern } = this.#options;
    if (resumePattern === undefined) return { newest, quiet: quiet ?? previous.newest };
    const earlier = [quiet, previous.newest, previous.quiet].filter((state) => state !== null);
    return { newest, quiet: selectEarlier(resumePattern, newest, earlier) ?? NO_STATE };
  }

  #toStoredState(snapshot: Snapshot, files: readonly UploadedFile[]): StoredState {
    const { emptyFolders, links } = snapshot.scan;
    const restoredDoneMs = this.#options.origin?.checkpoint.doneMs ?? 0;
    const changedAfterMs = Math.max(0, Number(snapshot.changedNs / NS_PER_MS) - this.#startedMs);
    const unfinished = this.#unfinished
      .listFor(snapshot)
      .flatMap((path) => (this.#broken.includes(path) ? [] : { path }));
    const cutOffMs = snapshot.marker === null ? (snapshot.takenMs ?? this.#killedMs) : null;
    const state = {
      files: files.map(({ entry }) => entry),
      emptyFolders,
      links: [...links].map(([path, target]) => ({ path, target })),
      details: {
        ...checkpointDetails(snapshot, this.#options.overlay),
        ...(this.#versions && { versions: this.#versions }),
        ...(unfinished.length > 0 && { unfinished }),
        ...(cutOffMs !== null && { cutOffUs: cutOffMs * 1_000 }),
      },
    };
    return {
      ...(this.#broken.length === 0 ? state : without(state, this.#broken)),
      // The clock may have been set back, so the elapsed time is the upper bound.
      doneMs: restoredDoneMs + Math.min(changedAfterMs, Date.now() - this.#startedMs),
    };
  }
}
