/**
 * Reviews each snapshot of an execution before it may become a checkpoint. The task's open files must be whole
 * (core/tasks/whole-files.ts), and its restored rows must still be there (restored-rows.ts). A snapshot that passes gets its extras,
 * and the list of the files whose rows the next execution must keep.
 */
import { readdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { Readable } from 'node:stream';
import { createGunzip } from 'node:zlib';
import { failure, success } from '@synkti/core/result';
import {
  isLog,
  isOfTool,
  isTable,
  isTemporary,
  type OpenMode,
  openModes,
  type TaskProcess,
} from '@synkti/core/tasks/open-files';
import { type GrowingFile, MAX_OPEN_FILES } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import { intervalOf } from '@synkti/core/tasks/queue/checkpoints/checkpoint-spec';
import { lostRowsText, neverWholeText } from '@synkti/core/tasks/queue/checkpoints/ways-on';
import type { TaskSpec } from '@synkti/core/tasks/queue/task';
import { isSave } from '@synkti/core/tasks/resume';
import {
  CLAIMS,
  type Claim,
  databaseOf,
  type Flaw,
  flawOf,
  flawText,
  isInTransit,
  isOfWorker,
  type SavedFile,
  type SaveMoment,
  START_BYTES,
} from '@synkti/core/tasks/whole-files';
import { MIB } from '@synkti/core/units';
import { type FileInfo, identityOf, NS_PER_MS } from '../files/file-info.ts';
import { quote } from '../files/scan.ts';
import type { FolderPaths } from '../files/task-folder.ts';
import type { Extras } from './extras.ts';
import { GrowingFiles } from './growing-files.ts';
import { type Marker, readTaskFile } from './marker.ts';
import type { RestoredRows } from './restored-rows.ts';
import type { ReviewRequest, Snapshot, SnapshotResult } from './snapshot-types.ts';
import { readIn } from './task-files.ts';

interface ReviewOptions {
  readonly spec: TaskSpec;
  readonly markerPath: string;
  readonly rows: RestoredRows;
  readonly extras: Extras;
  readonly note: (text: string) => void;
  /** True once the agent has begun to end the program. */
  readonly isStopping: () => boolean;
  /** Stops the program, and fails the task. */
  readonly fail: (problem: string) => void;
}

interface ReviewedFile extends SavedFile {
  readonly info: FileInfo;
  readonly folder: FolderPaths;
  readonly isOpen: boolean;
}

/** A task fails once its saves have been refused for this many checkpoint intervals. */
const MAX_INTERVALS = 3;
/** Another thread or process often needs only a moment to finish its file or its transaction. */
const SETTLE_MS = 500;
/** How long `tee` gets to write what it was sent. After a marker, the program can keep it busy with later lines. */
const RELAY_MS = 10_000;
const RELAY_AFTER_MARKER_MS = 100;
const MAX_CLAIM_FILES = 256;
const MAX_CLAIM_BYTES = MIB;
const MAX_GUNZIP_BYTES = 32 * MIB;
/** A program that resumes from an older save of its own may drop the later rows, so only the first ones must stay. */
const FIRST_ROWS_BYTES = 256;

export class SaveReview {
  readonly #options: ReviewOptions;
  readonly #growingInHome: GrowingFiles;
  /** The latest of the saves that were refused in a row, and the time of the first. */
  #refused: { readonly flaw: Flaw; readonly sinceMs: number } | null = null;
  /** The times of the databases and their logs at the previous marker, by the path of the database. */
  #commits = new Map<string, string>();
  /** Why no snapshot counts any more, once the program has lost rows. */
  #loss: string | null = null;

  constructor(options: ReviewOptions) {
    this.#options = options;
    this.#growingInHome = new GrowingFiles(options.extras.home);
  }

  /** Returns the message for a program that has succeeded without its restored rows, or null if it has them. */
  findLossAtEnd(): string | null {
    const loss = this.#options.rows.findLoss(Number.POSITIVE_INFINITY);
    if (loss !== null) this.#loss = `the program has emptied ${quote(shownPath(loss.file))}`;
    return loss && lostRowsText(shownPath(loss.file), this.#options.spec);
  }

  /** Returns the completed snapshot, or why it does not count. It returns null if another snapshot may do better in a moment. */
  async review(snapshot: Snapshot, request: ReviewRequest): Promise<SnapshotResult | null> {
    const { extras, rows, fail, spec } = this.#options;
    const { marker, processes } = snapshot;
    const { awaited, isAwaited = () => true, elapsedMs } = request;
    const refuse = (reason: string): SnapshotResult =>
      failure({ reason, isTransient: true, isRefused: true, ...(marker && !awaited && { missedMarker: marker }) });
    const { claims, savers } = awaited ? readClaims(dirname(this.#options.markerPath), processes) : NO_CLAIMS;
    const inHome = snapshot.isOverlay ? await extras.listHome() : [];
    if (!isAwaited()) return refuse('the program has stopped waiting');
    this.#growingInHome.observe({ files: new Map(inHome.map((file) => [file.path, file])) });
    const moment = { processes, savers };
    const files = this.#describe(snapshot, request, inHome, claims);
    const open = files.filter(({ isOpen }) => isOpen);

    const loss = rows.findLoss(marker === null ? 0 : Number(marker.changedNs) / Number(NS_PER_MS));
    if (loss?.isLost && this.#loss === null) {
      this.#loss = `the program has emptied ${quote(shownPath(loss.file))}`;
      fail(lostRowsText(shownPath(loss.file), spec));
    }
    if (this.#loss !== null) return refuse(this.#loss);
    if (loss !== null) return refuse(`the program has not yet written ${quote(shownPath(loss.file))} again`);

    if (marker !== null) {
      // A stop ends the reader of a pipe too, and what that has held back is gone.
      if (this.#refused?.flaw.kind === 'piped' && (request.hasProgramEnded || this.#options.isStopping()))
        return refuse(flawText(this.#refused.flaw));
      const flaw = await this.#findFlaw(open, moment, files, awaited ? null : marker);
      if (awaited && flaw !== null && this.#refused === null && elapsedMs < SETTLE_MS) return null;
      if (flaw === null && open.some((file) => isInTransit(file, moment) && !isOfWorker(file, moment))) {
        if (elapsedMs < (awaited ? RELAY_MS : RELAY_AFTER_MARKER_MS)) return null;
        if (awaited) return refuse('a pipeline has not written the output of the program in time');
      }
      if (flaw === 'unknown') return refuse('a transaction was open just after the first marker');
      if (flaw !== null) return refuse(this.#onRefused(flaw));
      this.#refused = null;
    }
    const growing = this.#listGrowing(files, moment, snapshot, request);
    if (marker !== null || growing.length > 0) rows.close();
    const modes = openModes(processes);
    const modeOf = (file: FileInfo): OpenMode | undefined =>
      marker === null ? modes.get(identityOf(file)) : undefined;
    return success({
      ...snapshot,
      details: { ...extras.read(inHome, modeOf), ...(growing.length > 0 && { growing }) },
    });
  }

  #describe(
    { processes }: Snapshot,
    { scanned, paths, isMapped, hasProgramEnded }: ReviewRequest,
    inHome: readonly FileInfo[],
    claims: ReadonlyMap<bigint, Claim>,
  ): ReviewedFile[] {
    const modes = openModes(processes);
    const describe = (info: FileInfo, folder: FolderPaths, path: string): ReviewedFile => {
      const [mode, claim] = [modes.get(identityOf(info)), claims.get(info.inode)];
      // An exit closes a file without completing it.
      const wasOpen = hasProgramEnded && this.#refused?.flaw.kind === 'packed' && this.#refused.flaw.path === path;
      const isOpen = mode !== undefined || claim !== undefined || wasOpen;
      const readStart = (): string => readIn(folder, info.rawPath, START_BYTES)?.toString('latin1') ?? '';
      return {
        path,
        inode: info.inode,
        bytes: info.bytes,
        info,
        folder,
        mode,
        claim,
        isOpen,
        readStart,
        isMapped: isMapped(info) || claim === 'mapped',
      };
    };
    return [
      ...scanned.map((info) => describe(info, paths, info.path)),
      ...inHome.map((info) => describe(info, this.#options.extras.home, `~/${info.path}`)),
    ];
  }

  /** @param marker is null if the program waits. Otherwise, it may have opened a file or begun a transaction since. */
  async #findFlaw(
    open: readonly ReviewedFile[],
    moment: SaveMoment,
    all: readonly ReviewedFile[],
    marker: Marker | null,
  ): Promise<Flaw | 'unknown' | null> {
    const earlier = this.#commits;
    const stores = marker === null ? [] : open.filter(({ path }) => !/-(journal|shm)$/.test(path));
    const families = Map.groupBy(stores, ({ path }) => databaseOf(path));
    this.#commits = new Map(
      [...families].map(([path, group]) => [path, group.map(({ info }) => info.modifiedNs).join()]),
    );
    let verdict: 'unknown' | null = null;
    for (const file of open) {
      const flaw = flawOf(file, moment);
      if (flaw === null || (flaw.kind === 'packed' && file.claim !== 'wrapped' && (await isWholeGzip(file)))) continue;
      if (flaw.kind !== 'transaction' || marker === null) return flaw;
      const journal = all.find(({ path }) => path === `${flaw.path}-journal`)?.info;
      const isOlder = journal !== undefined && journal.bytes > 0 && journal.changedNs < marker.changedNs;
      if (isOlder || earlier.get(flaw.path) === this.#commits.get(flaw.path)) return flaw;
      if (!earlier.has(flaw.path)) verdict = 'unknown';
    }
    return verdict;
  }

  /** Tells the user, fails the task if that is due, and returns the reason. */
  #onRefused(flaw: Flaw): string {
    const { spec, note, fail } = this.#options;
    const [reason, nowMs] = [flawText(flaw), performance.now()];
    const { sinceMs = nowMs } = this.#refused ?? {};
    const patienceMs = spec.checkpoint?.isRehearsed ? 0 : MAX_INTERVALS * intervalOf(spec);
    if (nowMs - sinceMs >= patienceMs) fail(neverWholeText(reason));
    else if (this.#refused === null) note(`A save is no checkpoint, because ${reason}.`);
    this.#refused = { flaw, sinceMs };
    return reason;
  }

  /** Lists the files of results that the program adds to, as opposed to those that it writes whole. */
  #listGrowing(
    files: readonly ReviewedFile[],
    moment: SaveMoment,
    { marker }: Snapshot,
    { growingFiles }: ReviewRequest,
  ): GrowingFile[] {
    const pattern = this.#options.spec.checkpoint?.resume?.pattern;
    // Without a marker, only a program that gets arguments is known to resume in the middle. Others write a file again.
    const saves = marker === null && pattern !== undefined ? files.filter(({ path }) => isSave(pattern, path)) : [];
    const savedNs = saves.reduce((last, { info }) => Math.max(last, Number(info.modifiedNs)), 0);
    if (marker === null && saves.length === 0) return [];
    const growing = files.flatMap((file): GrowingFile | [] => {
      const { path, info, mode, claim } = file;
      const isInHome = file.folder === this.#options.extras.home;
      const history = (isInHome ? this.#growingInHome : growingFiles).historyOf(info);
      const wasOpen =
        (mode === 'errors' && isTable(path)) || mode === 'write' || mode === 'append' || mode === 'stream';
      const grows =
        history === 'grown' ? wasOpen || mode === undefined : history === 'new' && wasOpen && !isTemporary(path);
      if (!grows || info.bytes === 0 || claim === 'log' || file.isMapped || isLog(path) || isOfTool(path)) return [];
      if (marker === null && !(wasOpen && info.createdNs < savedNs && !saves.includes(file))) return [];
      if (!wasOpen && file.readStart().includes('\0')) return [];
      // The program may drop the rows that are ahead of its save: those after its marker, and those of its workers.
      const isLate = marker === null || (moment.savers.length === 0 && info.changedNs > marker.changedNs);
      const ofWorker = isOfWorker(file, moment);
      const half = Math.min(wasOpen ? FIRST_ROWS_BYTES : info.bytes, Math.ceil(info.bytes / 2));
      return {
        path: info.path,
        bytes: isLate || ofWorker ? half : info.bytes,
        isInHome,
        wasOpen,
        isOfWorker: ofWorker,
      };
    });
    return growing.sort((a, b) => Number(b.wasOpen) - Number(a.wasOpen)).slice(0, MAX_OPEN_FILES);
  }
}

const shownPath = ({ path, isInHome }: GrowingFile): string => (isInHome ? `~/${path}` : path);

const NO_CLAIMS = { claims: new Map<bigint, Claim>(), savers: [] };

/**
 * Reads what the waiting processes say about their files: see python/synkti/_snapshots.py. Each keeps its list open, which shows
 * who it is, also in a container. If the processes are hidden, nothing tells a memory map or a database from another held file.
 */
function readClaims(markerFolder: string, processes: readonly TaskProcess[]) {
  const [claims, savers] = [new Map<bigint, Claim>(), [] as TaskProcess[]];
  const isHidden = processes.every(({ files }) => files.length === 0);
  try {
    const names = readdirSync(markerFolder).filter((name) => name.startsWith('open-'));
    for (const name of names.slice(0, MAX_CLAIM_FILES)) {
      const list = readTaskFile(join(markerFolder, name), MAX_CLAIM_BYTES);
      const holders = processes.filter(({ files }) => files.some(({ inode }) => list?.id.startsWith(`${inode}:`)));
      if (list === null || (holders.length === 0 && !isHidden)) continue;
      savers.push(...holders);
      for (const [, inode = '', word] of list.text.matchAll(/^(\d+) (\w+)$/gm)) {
        const claim = CLAIMS.find((one) => one === word);
        if (claim !== undefined) claims.set(BigInt(inode), claim);
      }
    }
  } catch {
    // The task has damaged the folder, so its save is judged like a marker.
  }
  return { claims, savers };
}

/** True if a small file ends with a complete gzip stream. A program can add one at each step, and keep the file open. */
async function isWholeGzip({ folder, info }: ReviewedFile): Promise<boolean> {
  const content = info.bytes === 0 || info.bytes > MAX_GUNZIP_BYTES ? null : readIn(folder, info.rawPath, info.bytes);
  if (content === null) return false;
  let bytes = 0;
  const isTooLarge = (chunk: Buffer): boolean => {
    bytes += chunk.length;
    return bytes > 8 * MAX_GUNZIP_BYTES;
  };
  return Readable.from([content])
    .pipe(createGunzip({ chunkSize: MIB }))
    .some(isTooLarge)
    .then(
      (isCut) => !isCut,
      () => false,
    );
}
