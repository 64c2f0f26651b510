/**
 * Takes snapshots of a checkpoint folder. Each one is the state of the whole folder at one moment.
 *
 *     1. Scan the folder. With a marker, check that it still holds the marked state (late-changes.ts).
 *     2. Hard-link each file that the bucket does not have (staging.ts), and verify that it is as the scan saw it.
 *     3. Copy the files that the task is writing.
 *     4. Copy other files as far as that is cheap, because the task may write into them before they are uploaded.
 *
 * Most tasks leave their folder alone meanwhile, and are never disturbed. Once a task has interfered, or if it has
 * mapped one of the files, it is paused for the first three steps (pause.ts).
 */
import { mkdir, statfs } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { failure, type Result, success } from '../../../core/result.js';
import {
  isCreation,
  isDraft,
  isNewDraft,
  judgeState,
  type LateChange,
  type MarkerHistory,
} from '../../../core/tasks/marked-state.js';
import { MIB, SECOND_MS } from '../../../core/units.js';
import { readDiskSpace } from '../files/disk-space.js';
import { type FileInfo, hasSameMetadata, identityOf, isUnchanged, NS_PER_MS, totalBytes } from '../files/file-info.js';
import { FolderCursor, isGone, openRegularFile } from '../files/open-folder.js';
import { OwnLinks } from '../files/own-links.js';
import {
  editScan,
  type FolderScan,
  openTaskFolder,
  quote,
  type ScanError,
  type ScanOptions,
  scanFolder,
} from '../files/scan.js';
import { HIDDEN_WRITERS, MAX_PAUSE_MS, type Pause, type Writers } from '../program/pause.js';
import { GrowingFiles } from './growing-files.js';
import { HeldVersions, type MarkedVersion } from './held-versions.js';
import { LateChanges } from './late-changes.js';
import { type Marker, readMarker } from './marker.js';
import { CLOCK_TICK_MS, FileOvertaken, SMALL_FILE_BYTES, type StagedFile, Staging, wasJustChanged } from './staging.js';

export interface Snapshot {
  readonly scan: FolderScan;
  readonly files: readonly StagedFile[];
  readonly bytes: number;
  /** The marker that confirms this state, or null if the state is unconfirmed. */
  readonly marker: Marker | null;
  /** The changes after the marker that are part of this state, other than longer logs. */
  readonly lateChanges: readonly LateChange[];
  /** When the task reached this state: the time of the marker, or else that of the folder's last change. */
  readonly changedNs: bigint;
  /** The caller must remove it. */
  readonly staging: Staging;
}

export interface SnapshotError extends ScanError {
  /** The marker whose state the folder no longer holds, if that is the problem. */
  readonly missedMarker?: Marker;
}

export type SnapshotResult = Result<Snapshot, SnapshotError>;

/** Where a task keeps its checkpoint, and where the agent stages it. */
export interface SnapshotPaths extends Pick<ScanOptions, 'visibleFolder'> {
  readonly checkpointFolder: string;
  /** The task's working folder, which contains the checkpoint folder. */
  readonly workFolder: string;
  readonly markerPath: string;
  /** The parent of the staging folders. Hard links require it to be on the checkpoint folder's file system. */
  readonly stagingFolder: string;
}

export interface SnapshotRequest {
  /** The files whose content is already in the bucket, by path. They are staged only if they have changed. */
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  readonly historyOf?: (marker: Marker) => MarkerHistory;
  readonly ignoresMarker?: boolean;
  /** True for a quiet state (quiet.ts), which is kept for a long time, and is pointless if the task interferes. */
  readonly isQuiet?: boolean;
}

interface SelectedState extends Pick<Snapshot, 'lateChanges'> {
  readonly content: FolderScan;
  readonly changes: readonly LateChange[];
}

const MAX_ATTEMPTS = 3;
/** In a pause, step 3 also copies this much of the small files. Each counts as at least the second amount. */
const PAUSE_BUDGET_BYTES = 16 * MIB;
const MIN_COST_BYTES = MIB / 16;
/** Step 4 copies at most this much, apart from files that the task is known to write in place. */
const COPY_BUDGET_BYTES = 256 * MIB;
/** Copies occupy disk space that the task may need, so one is made only if this multiple of its size is free. */
const FREE_SPACE_FACTOR = 3;
const TMPFS_MAGIC = 0x01021994;
const FIRST_MARKER: MarkerHistory = { sincePreviousMs: Number.POSITIVE_INFINITY, misses: 0 };
const NO_WRITERS: Writers = { ...HIDDEN_WRITERS, mappedInodes: () => new Set() };

/** The task interfered, or could have done so unnoticed. Another attempt can succeed if the task is paused. */
class Interference extends Error {}

export class Snapshots {
  readonly #paths: SnapshotPaths;
  readonly #ownLinks = new OwnLinks();
  readonly #growingFiles: GrowingFiles;
  readonly #heldVersions: HeldVersions;
  readonly #lateChanges: LateChanges;
  #writers: Writers;
  #needsPause = false;
  #isDraining = false;
  #skipsOutsideLinks = false;
  /** The identities of the files that the task has written while the agent needed them unchanged. */
  readonly #busyFiles = new Set<string>();
  /** The files of the last snapshot, by path. Their staged contents may have been deleted. */
  #previous: ReadonlyMap<string, StagedFile> = new Map();
  #count = 0;
  #queueTail: Promise<unknown> = Promise.resolve();
  /** How long all pauses together have lasted. */
  pausedMs = 0;

  constructor(paths: SnapshotPaths, writers = HIDDEN_WRITERS) {
    this.#paths = paths;
    this.#writers = writers;
    this.#growingFiles = new GrowingFiles(paths);
    this.#heldVersions = new HeldVersions(paths, this.#ownLinks);
    this.#lateChanges = new LateChanges(paths, this.#heldVersions);
  }

  /** Scans the folder outside a snapshot. */
  async measure(): Promise<Result<FolderScan, ScanError>> {
    const scanned = await this.#scan();
    if (!scanned.ok) return scanned;
    this.#growingFiles.observe(scanned.value);
    this.#lateChanges.follow(scanned.value);
    return scanned;
  }

  /** Takes a snapshot after those that were requested earlier. It never rejects. */
  take(request: SnapshotRequest): Promise<SnapshotResult> {
    const result = this.#queueTail.then(() => this.#takeWithRetries(request));
    this.#queueTail = result;
    return result;
  }

  /** Returns false if the task has written into a hard-linked file. Later snapshots then copy its files. */
  isIntact({ files, staging }: Snapshot): boolean {
    let isIntact = true;
    for (const file of files) {
      try {
        staging.verifyLink(file);
      } catch {
        this.#busyFiles.add(identityOf(file));
        this.#needsPause = true;
        isIntact = false;
      }
    }
    return isIntact;
  }

  /** During a drain, a large file is not copied as a precaution, because the time is needed for its upload. */
  onNodeDraining(): void {
    this.#isDraining = true;
  }

  onProgramEnded(): void {
    this.#writers = NO_WRITERS;
  }

  /** No execution will resume from this state, so a link to a place outside need not cost the other files. */
  onProgramSucceeded(): void {
    this.#skipsOutsideLinks = true;
  }

  async close(): Promise<void> {
    await this.#queueTail;
    this.#lateChanges.close();
  }

  #scan(): Promise<Result<FolderScan, ScanError>> {
    const { checkpointFolder, workFolder, visibleFolder } = this.#paths;
    const options = { visibleFolder, ownLinks: this.#ownLinks, skipsOutsideLinks: this.#skipsOutsideLinks };
    return scanFolder(checkpointFolder, workFolder, options);
  }

  async #takeWithRetries(request: SnapshotRequest): Promise<SnapshotResult> {
    for (let attempt = 1; ; attempt++) {
      const folder = join(this.#paths.stagingFolder, `${request.isQuiet ? 'quiet-' : ''}${++this.#count}`);
      const staging = new Staging(folder, this.#ownLinks);
      try {
        await mkdir(folder, { recursive: true });
        const result = await this.#attempt(request, staging);
        if (!result.ok) await staging.remove();
        return result;
      } catch (error) {
        await staging.remove();
        const { message } = error as Error;
        if (!(error instanceof Interference || error instanceof FileOvertaken || isGone(error))) {
          return failure({ reason: `cannot create a snapshot: ${message}`, isTransient: false });
        }
        if (error instanceof FileOvertaken) this.#busyFiles.add(identityOf(error.file));
        if (request.isQuiet || attempt >= MAX_ATTEMPTS) return failure({ reason: message, isTransient: true });
        this.#needsPause = true;
      }
    }
  }

  async #attempt(request: SnapshotRequest, staging: Staging): Promise<SnapshotResult> {
    const startMs = performance.now();
    const pause = this.#needsPause && !request.isQuiet ? await this.#writers.pause() : null;
    let result: SnapshotResult;
    try {
      result = await this.#capture(request, staging, pause);
    } finally {
      await pause?.resume();
      if (pause !== null) this.pausedMs += performance.now() - startMs;
    }
    if (!result.ok) return result;
    const isAtRisk = result.value.marker !== null || request.isQuiet === true || pause !== null;
    const files = isAtRisk ? await this.#copyAsPrecaution(result.value, request) : result.value.files;
    // The upload must not read a linked file while another write could still get the same times.
    if (files.some((file) => file.copy === undefined && wasJustChanged(file))) await sleep(CLOCK_TICK_MS);
    this.#previous = new Map(files.map((file) => [file.path, file]));
    return success({ ...result.value, files });
  }

  /** Performs the first three steps. */
  async #capture(request: SnapshotRequest, staging: Staging, pause: Pause | null): Promise<SnapshotResult> {
    const marker = request.ignoresMarker ? null : await readMarker(this.#paths.markerPath);
    const scanned = await this.#scan();
    if (!scanned.ok && scanned.error.isTransient) throw new Interference(scanned.error.reason);
    if (!scanned.ok) return scanned;
    const scan = scanned.value;
    this.#ownLinks.keepOnly(new Set([...scan.files.values()].map(({ inode }) => inode)));
    // The mappings are read after the scan. The first write through a later one makes its file differ from the scan.
    const mapped = this.#writers.mappedInodes();
    const isMapped = ({ inode }: FileInfo): boolean => mapped?.has(inode) === true;
    const state = await this.#selectState(marker, scan, request, [...scan.files.values()].some(isMapped));
    if (!state.ok) return state;
    const { changes, lateChanges, content } = state.value;

    const changedPaths = new Set(changes.map(({ path }) => path));
    const kept = [...content.files.values()];
    const hasMappedFile = kept.some(isMapped);
    const isWriting = changes.some(({ kind }) => kind !== 'appended');
    if (pause === null && (hasMappedFile || isWriting)) throw new Interference('the task is writing its files');

    const isInMemory = (await statfs(this.#paths.workFolder)).type === TMPFS_MAGIC;
    const flagged = kept.map((file) => (isInMemory || isMapped(file) ? { ...file, isVolatile: true } : file));
    const files = await this.#linkFiles(flagged, request, staging, mapped === null);
    // With an intact marker, each file only has to be as it was then. A pause can miss a process, so it proves nothing.
    if (marker === null || pause !== null) await this.#verifyFolder(scan, pause !== null && mapped !== null);
    let budgetBytes = pause === null ? 0 : PAUSE_BUDGET_BYTES;
    for (const [index, file] of this.#writers === NO_WRITERS ? [] : files.entries()) {
      if (file.source === null || file.copy !== undefined) continue;
      const isBusy = isMapped(file) || changedPaths.has(file.path) || this.#busyFiles.has(identityOf(file));
      const costBytes = Math.max(file.bytes, MIN_COST_BYTES);
      const isCheap = file.bytes <= SMALL_FILE_BYTES && costBytes <= budgetBytes;
      if (isCheap) budgetBytes -= costBytes;
      if (isBusy || isCheap) files[index] = await staging.copy(file);
    }
    if (hasMappedFile && pause?.isOver) {
      throw new Error(`its memory-mapped files cannot be copied within a pause of ${MAX_PAUSE_MS / SECOND_MS} s`);
    }
    const changedNs = marker?.changedNs ?? (hasMappedFile ? BigInt(Date.now()) * NS_PER_MS : scan.changedNs);
    return success({ scan: content, files, bytes: totalBytes(files), marker, lateChanges, changedNs, staging });
  }

  /** Decides what the snapshot contains. `changes` are those after the marker that it includes. */
  async #selectState(
    marker: Marker | null,
    scan: FolderScan,
    request: SnapshotRequest,
    hasMappedFile: boolean,
  ): Promise<Result<SelectedState, SnapshotError>> {
    this.#growingFiles.observe(scan);
    const isAppended = (file: FileInfo): boolean => this.#growingFiles.hasOnlyGrown(file, marker?.changedNs ?? 0n);
    const found = marker === null ? [] : await this.#lateChanges.find(marker, scan, isAppended);
    const replaced = found.flatMap(
      ({ path, kind }) => (kind === 'replaced' && !isDraft(path) && scan.files.get(path)) || [],
    );
    const versions = replaced.flatMap((file) => (marker && this.#heldVersions.markedVersionOf(file, marker)) ?? []);
    this.#lateChanges.follow(scan);
    for (const file of replaced) if (!scan.symlinks.has(file.path)) this.#lateChanges.hold(file);
    if (marker === null) return success({ content: scan, changes: [], lateChanges: [] });
    const current = await readMarker(this.#paths.markerPath);
    if (current?.id !== marker.id) throw new Interference('the marker changed during the snapshot');

    const history = request.historyOf?.(marker) ?? FIRST_MARKER;
    const sincePreviousMs = Math.min(history.sincePreviousMs, this.#lateChanges.markerSpacingMs);
    const changes = found.map((change) => ({
      ...change,
      hasMarkedVersion: versions.some(({ path }) => path === change.path),
    }));
    const verdict = judgeState(changes, { ...history, sincePreviousMs }, hasMappedFile);
    if (verdict.kind === 'overtaken') {
      return failure({ reason: describeOvertaking(verdict.change), isTransient: true, missedMarker: marker });
    }
    const isExact = verdict.kind === 'exact';
    const isLeftOut = (change: LateChange): boolean => isNewDraft(change) || (isExact && isCreation(change));
    const leftOut = new Set(changes.filter(isLeftOut).map(({ path }) => path));
    return success({
      content: editScan(scan, leftOut, isExact ? versions : []),
      changes: changes.filter((change) => !isLeftOut(change) && !(isExact && change.hasMarkedVersion)),
      lateChanges: isExact ? [] : verdict.changes,
    });
  }

  /**
   * @param mustFlush is true if the agent cannot see the mappings. Linux protects a page against writes when it has
   *   written the page to the disk, so the next write through any mapping updates the file's times.
   */
  async #linkFiles(
    files: readonly (FileInfo | MarkedVersion)[],
    { uploadedFiles }: SnapshotRequest,
    staging: Staging,
    mustFlush: boolean,
  ): Promise<StagedFile[]> {
    const root = openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
    const cursor = new FolderCursor(root);
    const stage = async (file: FileInfo | MarkedVersion): Promise<StagedFile> => {
      if (isUnchanged(uploadedFiles.get(file.path), file)) return { ...file, source: null };
      const earlier = this.#previous.get(file.path);
      const reused = earlier !== undefined && isUnchanged(earlier, file) ? await staging.reuse(file, earlier) : null;
      if (reused !== null) return reused;
      const original = 'link' in file ? Buffer.from(file.link) : cursor.pathTo(file.rawPath);
      if (mustFlush) await flush(original);
      return staging.link(file, original);
    };
    try {
      const staged: StagedFile[] = [];
      for (const file of files) staged.push(await stage(file));
      return staged;
    } finally {
      cursor.close();
      root.close();
    }
  }

  /** Scans the folder again. @throws Interference unless it still matches the earlier scan */
  async #verifyFolder(before: FolderScan, isPaused: boolean): Promise<void> {
    if (!isPaused && [...before.files.values()].some(wasJustChanged)) await sleep(CLOCK_TICK_MS);
    const rescanned = await this.#scan();
    const after = rescanned.ok ? rescanned.value : null;
    const changed = [...before.files.values()].filter((file) => !hasSameMetadata(after?.files.get(file.path), file));
    if (after !== null) for (const file of changed) this.#busyFiles.add(identityOf(file));
    if (after === null || changed.length > 0 || describeStructure(after) !== describeStructure(before)) {
      throw new Interference('files changed during the snapshot');
    }
  }

  /** Performs step 4. Small files come first, and among them those that changed last. */
  async #copyAsPrecaution({ files, staging }: Snapshot, request: SnapshotRequest): Promise<readonly StagedFile[]> {
    if (this.#writers === NO_WRITERS) return files;
    const isSmall = ({ bytes }: FileInfo): number => Number(bytes <= SMALL_FILE_BYTES);
    const linked = files.filter(({ source, copy }) => source !== null && copy === undefined);
    linked.sort((a, b) => isSmall(b) - isSmall(a) || Number(b.changedNs - a.changedNs));
    const copies = new Map<StagedFile, StagedFile>();
    let budgetBytes = COPY_BUDGET_BYTES;
    let spareBytes = (await readDiskSpace(this.#paths.workFolder)).freeBytes / FREE_SPACE_FACTOR;
    for (const file of linked) {
      const earlier = this.#previous.get(file.path) ?? request.uploadedFiles.get(file.path);
      const isRewritten = earlier !== undefined && identityOf(earlier) === identityOf(file);
      const isCheap = file.bytes <= budgetBytes;
      const isWanted = isCheap || (isRewritten && !this.#isDraining && !hasSameMetadata(earlier, file));
      if (!isWanted && !request.isQuiet) continue;
      try {
        copies.set(file, await staging.copy(file, !isWanted || file.bytes > spareBytes));
        if (isCheap) budgetBytes -= file.bytes;
        spareBytes -= file.bytes;
      } catch (error) {
        // After an error of the file system, the link may still be enough.
        if (error instanceof FileOvertaken) throw error;
      }
    }
    return files.map((file) => copies.get(file) ?? file);
  }
}

function describeOvertaking({ path, kind }: LateChange): string {
  const subject = path.endsWith('/') ? `an entry of ${quote(`.${path === '/' ? '' : '/'}${path}`)}` : quote(path);
  return `${subject} was ${kind} after the checkpoint marker, before the agent had taken its snapshot`;
}

async function flush(path: Buffer): Promise<void> {
  const handle = await openRegularFile(path).catch(() => null);
  await handle?.datasync().finally(() => handle.close());
}

/** Joins everything but the contents of the files into one string for comparison. */
const describeStructure = ({ files, folders, symlinks }: FolderScan): string =>
  [files.size, ...folders.keys(), ...[...symlinks].map(([path, link]) => `${path}\0${link.rawTarget}`).sort()].join(
    '\0',
  );
