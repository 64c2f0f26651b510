/**
 * Takes snapshots of a checkpoint folder. Each one is the state of the whole folder at one moment.
 *
 *     1. Scan the folder. With a marker, check that it still holds the marked state (late-changes.ts).
 *     2. Hold each resting file that the bucket does not have (staging.ts).
 *     3. Copy the files that the task is changing, at one moment (busy-files.ts, moment.ts).
 *     4. Verify that the other files and folders are still as the scan saw them (unchanged.ts, baseline.ts).
 *     5. Copy held files as far as that is cheap, because the task may write into them before they are uploaded.
 *
 * A task can notice a stop, so it keeps running, and the snapshot fails if it cannot be shown to be of one moment. Only
 * a task with `checkpoint.pause` is paused for the first four steps, once it has interfered (pause.ts).
 */

import { statfsSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure, type Result, success } from '@synkti/core/result';
import { isDraft } from '@synkti/core/tasks/marked-state';
import { openModes, type TaskProcess } from '@synkti/core/tasks/open-files';
import { MIB, SECOND_MS } from '@synkti/core/units';
import { serialQueue } from '../../base/serial-queue.ts';
import { deletedIn, type Touched } from '../files/baseline.ts';
import { type FileInfo, hasSameMetadata, identityOf, isUnchanged, NS_PER_MS, totalBytes } from '../files/file-info.ts';
import { FolderCursor, isGone, type OpenFolder } from '../files/open-folder.ts';
import { type FolderScan, openTaskFolder, parentOf, type ScanError, scanFolder, withFiles } from '../files/scan.ts';
import { HIDDEN_WRITERS, MAX_PAUSE_MS, type Pause, type Writers } from '../program/pause.ts';
import { BusyFiles, describeInterference, NO_PLAN } from './busy-files.ts';
import { flush, hasReflinks } from './copies.ts';
import type { MarkedVersion } from './held-versions.ts';
import { laterStateOf } from './later-state.ts';
import { isWalIndex } from './live-database.ts';
import { type Marker, readMarker } from './marker.ts';
import { atOneMoment, type Mapping, withSymlinks } from './moment.ts';
import { type SnapshotError, StateSelector } from './select-state.ts';
import type { CaptureFacts, Snapshot, SnapshotOptions, SnapshotRequest, SnapshotResult } from './snapshot-types.ts';
import {
  CLOCK_TICK_MS,
  Interference,
  readsOriginal,
  SMALL_FILE_BYTES,
  type StagedFile,
  Staging,
  wasJustChanged,
} from './staging.ts';
import { verifyUnchanged } from './unchanged.ts';

type Captured = Result<Snapshot & CaptureFacts, SnapshotError>;

const MAX_ATTEMPTS = 5;
const REVIEW_RETRY_MS = 5;
const TMPFS_MAGIC = 0x01021994;
/** A file that has not changed for this long is probably finished. */
const FINISHED_MS = 2 * SECOND_MS;
const NO_WRITERS: Writers = { ...HIDDEN_WRITERS, mappedInodes: () => new Set() };

interface StageRequest {
  readonly root: OpenFolder;
  readonly staging: Staging;
  /** The files whose content is already in the bucket, by path. */
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  /** The files of the last snapshot, by path. */
  readonly previous: ReadonlyMap<string, StagedFile>;
  /** Says whether the snapshot can do without a file that the task deletes or renames before the moment. */
  readonly mayVanish: (file: FileInfo) => boolean;
  /**
   * True if the agent cannot see the mappings. Linux protects a page against writes when it has written the page to
   * the disk, so the next write through any mapping updates the file's times.
   */
  readonly mustFlush: boolean;
}

/** At most this much is copied, apart from files that the task is known to write in place. */
const COPY_BUDGET_BYTES = 256 * MIB;
/** `synkti.checkpoint.save` only ever replaces these files, so their descriptors are enough. */
const SAVED_VALUE = /(^|\/)synkti-([\da-f]{32}-)?state\.pickle$/;

export class Snapshots {
  readonly #paths: SnapshotOptions;
  /** The stagings that have not been removed. They hold descriptors, which no deletion of a folder releases. */
  readonly #stagings = new Set<Staging>();
  readonly #selector: StateSelector;
  #writers: Writers;
  readonly #listProcesses: (sinceMs?: number) => readonly TaskProcess[];
  #isDraining = false;
  #skipsOutsideLinks = false;
  readonly #busyFiles = new BusyFiles();
  /** Whether the file system supports reflinks. It is null until the first snapshot that needs to know. */
  #hasReflinks: boolean | null = null;
  /** The last marker whose snapshot the task has prevented by its writes. */
  #prevented: { readonly markerId: string | undefined; readonly reason: string } | null = null;
  /** The files of the last snapshot, by path. Their staged contents may have been deleted. */
  #previous: ReadonlyMap<string, StagedFile> = new Map();
  /** True if the task has touched further entries of the baseline during the current snapshot. */
  #isTouching = false;
  #count = 0;
  readonly #enqueue = serialQueue();
  /** How long all pauses together have lasted. */
  pausedMs = 0;
  /** How long all precautionary copies of large new files have taken. */
  newCopiesMs = 0;

  constructor(paths: SnapshotOptions, writers = HIDDEN_WRITERS) {
    this.#paths = paths;
    this.#writers = writers;
    this.#listProcesses = (sinceMs) => writers.processes?.(sinceMs) ?? [];
    this.#selector = new StateSelector(paths);
  }

  /** Scans the folder between snapshots, and uses the scan to track growing files and to update the watches. */
  async measure(): Promise<Result<FolderScan, ScanError>> {
    const scanned = await this.#scan(await this.#paths.baseline?.refresh());
    if (scanned.ok) this.#selector.observe(scanned.value);
    return scanned;
  }

  /** Takes a snapshot after those that were requested earlier. It never rejects. */
  take(request: SnapshotRequest): Promise<SnapshotResult> {
    return this.#enqueue(async () => {
      const { review } = this.#paths;
      for (const startMs = performance.now(); ; await sleep(REVIEW_RETRY_MS + (performance.now() - startMs) / 2)) {
        const taken = await this.#takeWithRetries(request);
        if (!taken.ok || review === undefined) return taken;
        const { scanned, isMapped, ...snapshot } = taken.value;
        const reviewed = await review(snapshot, {
          ...request,
          scanned,
          isMapped,
          paths: this.#paths,
          growingFiles: this.#selector.growingFiles,
          hasProgramEnded: this.#writers === NO_WRITERS,
          elapsedMs: performance.now() - startMs,
        }).catch((error) => failure({ reason: `cannot check the snapshot: ${error.message}`, isTransient: false }));
        if (!reviewed?.ok) await snapshot.staging.remove();
        if (reviewed !== null) return reviewed;
      }
    });
  }

  /** Stages the resting files that the bucket lacks, for the duration of `use`. They do not belong to one moment. */
  async withFinishedFiles(
    uploadedFiles: SnapshotRequest['uploadedFiles'],
    use: (files: readonly StagedFile[], staging: Staging) => Promise<void>,
  ): Promise<void> {
    // On tmpfs, the times do not show every write, so a later save would have to read these files again anyway.
    const scanned = this.#writers === NO_WRITERS || this.#isInMemory ? null : await this.measure();
    if (!scanned?.ok) return;
    const mapped = this.#writers.mappedInodes();
    const untilNs = BigInt(Date.now() - FINISHED_MS) * NS_PER_MS;
    const files = [...scanned.value.files.values()].filter(
      (file) =>
        file.changedNs < untilNs && !mapped?.has(file.inode) && !isUnchanged(uploadedFiles.get(file.path), file),
    );
    const staging = this.#newStaging('finished-');
    const root = openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
    try {
      const request = { root, staging, uploadedFiles, previous: new Map(), mustFlush: mapped === null };
      await use(await stageFiles(files, { ...request, mayVanish: () => true }), staging);
    } finally {
      root.close();
      await staging.remove();
    }
  }

  /** Returns false if the task has written into a file of which the snapshot has no copy. Later snapshots then copy it. */
  async isIntact({ files, staging }: Snapshot): Promise<boolean> {
    const changed = await staging.findChanged(files);
    for (const file of changed) this.#busyFiles.record({ file, isOverwritten: false });
    return changed.length === 0;
  }

  /** Stops copying large files as a precaution, because a drain needs the time for their upload. */
  onNodeDraining(): void {
    this.#isDraining = true;
  }

  onProgramEnded(): void {
    this.#writers = NO_WRITERS;
  }

  /** Makes scans skip links that lead outside. No execution resumes from this state, so they need not fail the save. */
  onProgramSucceeded(): void {
    this.#skipsOutsideLinks = true;
  }

  async close(): Promise<void> {
    await this.#enqueue(() => {});
    this.#selector.close();
    await Promise.all([...this.#stagings].map((staging) => staging.remove()));
  }

  get #isInMemory(): boolean {
    return statfsSync(this.#paths.workFolder).type === TMPFS_MAGIC;
  }

  async #scan(touched: Touched = new Set()): Promise<Result<FolderScan, ScanError>> {
    const { checkpointFolder, workFolder, visibleFolder, baseline } = this.#paths;
    const options = { visibleFolder, skipsOutsideLinks: this.#skipsOutsideLinks };
    const overlay = baseline && { followsLinks: false, skips: baseline.skipsFor(touched) };
    const scanned = await scanFolder(checkpointFolder, workFolder, { ...options, ...overlay });
    if (scanned.ok) this.#busyFiles.observe(scanned.value);
    return scanned;
  }

  #newStaging(prefix: string): Staging {
    const staging: Staging = new Staging(join(this.#paths.stagingFolder, `${prefix}${++this.#count}`), {
      ...this.#paths,
      hasProgramEnded: this.#writers === NO_WRITERS,
      onRemoved: () => this.#stagings.delete(staging),
    });
    this.#stagings.add(staging);
    return staging;
  }

  async #takeWithRetries(request: SnapshotRequest): Promise<Captured> {
    this.#isTouching = false;
    for (let attempt = 1; ; attempt++) {
      let staging: Staging | undefined;
      try {
        staging = this.#newStaging(request.isQuiet ? 'quiet-' : '');
        const result = await this.#attempt(request, staging);
        if (result.ok) return result;
        await staging.remove();
        if (result.error.isOverLimit || result.error.hasLongPath) this.#paths.onOverLimit?.(result.error.reason);
        return result;
      } catch (error) {
        await staging?.remove();
        if (!(error instanceof Interference || isGone(error))) {
          return failure({ reason: `cannot create a snapshot: ${(error as Error).message}`, isTransient: false });
        }
        const interference = error instanceof Interference ? error : new Interference('/');
        if (request.isQuiet) return failure({ reason: interference.message, isTransient: true });
        this.#busyFiles.record(interference);
        if (attempt >= MAX_ATTEMPTS) return this.#giveUp(interference);
      }
    }
  }

  async #giveUp(interference: Interference): Promise<Captured> {
    const { mayPause = false, markerPath, onNoReflinks } = this.#paths;
    const markerId = (await readMarker(markerPath).catch(() => null))?.id;
    const reason = describeInterference(interference, mayPause, markerId !== undefined);
    if (this.#hasReflinks === false && !mayPause && this.#prevented === null) onNoReflinks?.();
    this.#prevented = { markerId, reason };
    return failure({ reason, isTransient: true, isRestless: true });
  }

  async #attempt(request: SnapshotRequest, staging: Staging): Promise<Captured> {
    const startMs = performance.now();
    const { hasInterfered } = this.#busyFiles;
    const { baseline } = this.#paths;
    const pause = this.#paths.mayPause && hasInterfered && !request.isQuiet ? await this.#writers.pause() : null;
    // Reading the baseline can take long, so a pause includes that only if the task would disturb it.
    const isTouching = this.#isTouching;
    let result: Captured;
    let touched: Touched;
    try {
      touched = (isTouching ? await baseline?.refresh() : baseline?.touched) ?? new Set();
      result = await this.#capture(request, staging, pause, touched);
      if (result.ok && isTouching) await this.#verifyBaseline(touched);
    } finally {
      await pause?.resume();
      if (pause !== null) this.pausedMs += performance.now() - startMs;
    }
    if (!result.ok) return result;
    if (!isTouching) await this.#verifyBaseline(touched);
    // A write into a held file spoils the snapshot. That is likely if the task has interfered before, and a marked or
    // quiet state could not be taken again.
    const isAtRisk = result.value.marker !== null || request.isQuiet === true || hasInterfered;
    const files =
      isAtRisk && this.#writers !== NO_WRITERS
        ? await this.#copyAsPrecaution(result.value, request)
        : result.value.files;
    // The upload must not read a held file while another write could still get the same times.
    if (files.some((file) => readsOriginal(file) && wasJustChanged(file))) await sleep(CLOCK_TICK_MS);
    this.#previous = new Map(files.map((file) => [file.path, file]));
    return success({ ...result.value, files });
  }

  /**
   * Copies the files that a snapshot only keeps open, as far as the budget allows, so that a later write cannot spoil
   * them. It copies the small files first, and then the most recent ones, and returns all files.
   * A quiet state also gets reflinks of the files that are too large for a plain copy.
   *
   * @throws Interference
   */
  async #copyAsPrecaution(
    { files, staging }: Snapshot,
    { uploadedFiles, isQuiet = false }: SnapshotRequest,
  ): Promise<readonly StagedFile[]> {
    const [previous, isDraining] = [this.#previous, this.#isDraining];
    const isSmall = ({ bytes }: FileInfo): number => Number(bytes <= SMALL_FILE_BYTES);
    const held = files.filter(
      (file) => file.source?.kind === 'held' && (isSmall(file) || !SAVED_VALUE.test(file.path)),
    );
    held.sort((a, b) => isSmall(b) - isSmall(a) || Number(b.changedNs - a.changedNs));
    const copies = new Map<StagedFile, StagedFile>();
    let budgetBytes = COPY_BUDGET_BYTES;
    for (const file of held) {
      const earlier = previous.get(file.path) ?? uploadedFiles.get(file.path);
      const isRewritten = earlier !== undefined && identityOf(earlier) === identityOf(file);
      const isCheap = file.bytes <= budgetBytes;
      const allowsPlainCopy = isCheap || (isRewritten && !isDraining && !hasSameMetadata(earlier, file));
      if (!allowsPlainCopy && !isQuiet) continue;
      const startMs = performance.now();
      const copy = await staging.copy(file, !allowsPlainCopy);
      if (!isRewritten && !isSmall(file)) this.newCopiesMs += performance.now() - startMs;
      copies.set(file, copy);
      if (isCheap && copy !== file) budgetBytes -= file.bytes;
    }
    return files.map((file) => copies.get(file) ?? file);
  }

  /** Throws Interference if the task has changed provided files other than those in `touched`. */
  async #verifyBaseline(touched: Touched): Promise<void> {
    if ((await this.#paths.baseline?.hasOnlyTouched(touched)) !== false) return;
    this.#isTouching = true;
    throw new Interference('/');
  }

  /**
   * Scans the folder, stages its files as of one moment, and verifies that nothing else has changed. These are the
   * first four steps at the top of this file.
   *
   * @throws Interference
   */
  async #capture(request: SnapshotRequest, staging: Staging, pause: Pause | null, touched: Touched): Promise<Captured> {
    const { baseline } = this.#paths;
    const marker = request.ignoresMarker || request.awaited ? null : await readMarker(this.#paths.markerPath);
    const confirming = request.awaited ?? marker;
    // The task can open or close a file between the moment and a look at its descriptors, so there is one on each side.
    const before = confirming === null ? this.#listProcesses() : [];
    const scanned = await this.#scan(touched);
    if (!scanned.ok && scanned.error.isTransient) throw new Interference('/');
    if (!scanned.ok) return scanned;
    const scan = scanned.value;
    // The mappings are read after the scan. The first write through a later one makes its file differ from the scan.
    const mapped = this.#writers.mappedInodes();
    const confirmed = confirming && this.#listProcesses(Number(confirming.changedNs / NS_PER_MS));
    const isMapped = ({ inode }: FileInfo): boolean => mapped?.has(inode) === true;
    const state = await this.#selectState(marker, scan, request, [...scan.files.values()].some(isMapped));
    if (!state.ok) return state;
    const { changes, lateChanges } = state.value;

    const isInMemory = this.#isInMemory;
    const isRunning = this.#writers !== NO_WRITERS;
    const isOpenIndex = (file: FileInfo): boolean =>
      (mapped === null ? isRunning : isMapped(file)) && isWalIndex(file, scan);
    const kept = [...state.value.content.files.values()]
      .filter((file) => !isOpenIndex(file))
      .map((file) => (isInMemory || isMapped(file) ? { ...file, isVolatile: true } : file));
    const content = withFiles(state.value.content, kept);
    const hasMappedFile = kept.some(isMapped);
    const isWriting = changes.some(({ kind }) => kind !== 'appended');
    const wantsPause = this.#paths.mayPause === true && pause === null && (hasMappedFile || isWriting);
    if (wantsPause || (request.isQuiet && hasMappedFile)) throw new Interference('/');

    const written = new Set(
      changes.filter(({ kind }) => kind === 'appended' || kind === 'written').map(({ path }) => path),
    );
    const mustCopy = (file: FileInfo): boolean => isMapped(file) || written.has(file.path);
    const unsaved = kept.filter(
      (file) => !isUnchanged(request.uploadedFiles.get(file.path), file) && !('descriptor' in file),
    );
    const mayCopy = isRunning && !request.isQuiet;
    const busy = mayCopy ? this.#busyFiles.select(content, unsaved, mustCopy, marker === null) : [];
    const folders = this.#busyFiles.foldersFor(content, busy, mayCopy && marker === null);
    const busyInodes = new Set(busy.map(({ inode }) => inode));
    const resting = kept.filter(({ inode }) => !busyInodes.has(inode));
    const isIgnored = (file: FileInfo): boolean =>
      isOpenIndex(file) || (isDraft(file.path) && !content.files.has(file.path));
    const unverified = new Set([...busy, ...[...scan.files.values()].filter(isIgnored)].map(({ path }) => path));
    const isStopped = pause !== null && mapped !== null;
    function mappingOf(file: FileInfo): Mapping {
      if (isStopped || (mapped !== null && !isMapped(file))) return 'none';
      return mapped === null || isInMemory ? 'hidden' : 'exposed';
    }

    const root = openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
    try {
      const mayVanish = ({ path }: FileInfo): boolean => marker === null && folders.has(parentOf(path));
      const known = { uploadedFiles: request.uploadedFiles, previous: this.#previous };
      const staged = await stageFiles(resting, { ...known, root, staging, mayVanish, mustFlush: mapped === null });
      // A write within the same clock tick would leave a file's times as they are, so the moment must come after it.
      if (confirming === null && !isStopped && resting.some(wasJustChanged)) await sleep(CLOCK_TICK_MS);
      if (busy.length > 0) this.#hasReflinks ??= await hasReflinks(this.#paths.stagingFolder);
      const plan = isStopped ? NO_PLAN : this.#busyFiles.plan(content, busy, isMapped, this.#hasReflinks === true);
      const moment = {
        ...plan,
        root,
        scan,
        files: busy,
        folders,
        staging,
        mappingOf,
        mayVanish,
      };
      const files = await atOneMoment(moment, async ({ files: copies, vanished, stage }) => {
        const judged = marker && { ...state.value, marker, scan, busy, isMapped };
        const later = judged && laterStateOf(judged, copies, this.#selector.growingFiles);
        // With an intact marker, each file only has to be as it was then. A pause can miss a process, so it proves nothing.
        if (later === null || later.hasMovedOn || isWriting || pause !== null) {
          await verifyUnchanged(root, scan, { files: new Set([...unverified, ...vanished]), folders });
        }
        const remaining = remainingFiles(resting, staged, vanished, scan);
        return withSymlinks(content, [...remaining, ...(await stage(later?.files ?? copies))]);
      });
      if (hasMappedFile && pause?.isOver) {
        throw new Error(`its memory-mapped files cannot be copied within a pause of ${MAX_PAUSE_MS / SECOND_MS} s`);
      }
      const final = withFiles(content, files);
      const changedNs = confirming?.changedNs ?? (hasMappedFile ? BigInt(Date.now()) * NS_PER_MS : final.changedNs);
      const [bytes, deleted] = [totalBytes(files), deletedIn(final, touched)];
      const processes = confirmed ?? [...before, ...this.#listProcesses()];
      const open = openModes(confirming === null ? processes : []);
      const openFiles = (confirming === null ? files : []).flatMap((file) => {
        const openMode = isMapped(file) ? 'update' : open.get(identityOf(file));
        return openMode === undefined ? [] : { ...file, openMode };
      });
      const contents = { scan: final, files, bytes, deleted, staging, isOverlay: baseline !== undefined };
      const seen = {
        openFiles,
        processes,
        isMapped,
        scanned: [...files, ...[...scan.files.values()].filter(isOpenIndex)],
      };
      const takenMs = isRunning ? Date.now() : null;
      return success({ ...contents, ...seen, takenMs, marker: confirming, lateChanges, changedNs });
    } finally {
      root.close();
    }
  }

  #selectState(marker: Marker | null, scan: FolderScan, request: SnapshotRequest, hasMappedFile: boolean) {
    const prevented = this.#prevented?.markerId === marker?.id ? this.#prevented?.reason : undefined;
    return this.#selector.select(marker, scan, { historyOf: request.historyOf, hasMappedFile, prevented });
  }
}

/**
 * Stages each file whose content the bucket lacks, and returns the others without a source. It leaves out a file that
 * has changed and may vanish, which `remainingFiles` then checks.
 * @throws Interference
 */
async function stageFiles(
  files: readonly (FileInfo | MarkedVersion)[],
  { root, staging, uploadedFiles, previous, mayVanish, mustFlush }: StageRequest,
): Promise<StagedFile[]> {
  const cursor = new FolderCursor(root);
  async function stage(file: FileInfo | MarkedVersion): Promise<StagedFile> {
    if (isUnchanged(uploadedFiles.get(file.path), file)) return { ...file, source: null };
    const earlier = previous.get(file.path);
    const reused = earlier !== undefined && isUnchanged(earlier, file) ? await staging.reuse(file, earlier) : null;
    if (reused !== null) return reused;
    if ('descriptor' in file) return staging.add(file, file.descriptor);
    const original = cursor.pathTo(file.rawPath);
    if (mustFlush) await flush(original);
    return staging.add(file, original);
  }
  const staged: StagedFile[] = [];
  try {
    for (const file of files) {
      try {
        staged.push(await stage(file));
      } catch (error) {
        if (!(error instanceof Interference && mayVanish(file))) throw error;
      }
    }
    staging.flush();
    return staged;
  } finally {
    cursor.close();
  }
}

/**
 * Returns the staged files that still existed at the moment.
 *
 * @param vanished are the stored paths of the others
 * @throws Interference if a file existed but could not be staged, or if a symbolic link has lost its target
 */
function remainingFiles(
  resting: readonly FileInfo[],
  staged: readonly StagedFile[],
  vanished: ReadonlySet<string>,
  scan: FolderScan,
): StagedFile[] {
  const stagedPaths = new Set(staged.map(({ path }) => path));
  const lostTargets = new Set([...vanished].map((path) => scan.files.get(path)?.rawPath));
  const missing = resting.find(
    ({ path, rawPath }) => !vanished.has(path) && (!stagedPaths.has(path) || lostTargets.has(rawPath)),
  );
  if (missing !== undefined) throw new Interference(missing.path, missing);
  return staged.filter(({ path }) => !vanished.has(path));
}
