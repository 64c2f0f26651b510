/**
 * Finds what a task has changed in its checkpoint folder since it replaced its marker. marked-state.ts in the core
 * decides whether that matters.
 *
 * Change times show most of it. But they advance in ticks of up to 10 ms, and they do not say which entry of a folder
 * was deleted. On Linux, the order of inotify events adds both, because all watches of a process share one queue
 * (inotify(7)). The events are only extra evidence: new folders and very busy ones have no watch.
 */
import { type FSWatcher, readdirSync, watch } from 'node:fs';
import { basename, dirname } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { isDraft, isTemporaryFile, type LateChange } from '@synkti/core/tasks/marked-state';
import { storedName, toRaw } from '@synkti/core/tasks/queue/files/file-names';
import type { Baseline } from '../files/baseline.ts';
import { type FileInfo, NS_PER_MS } from '../files/file-info.ts';
import { childPath, type FolderScan, openTaskFolder, parentOf } from '../files/scan.ts';
import type { HeldVersions } from './held-versions.ts';
import { LoneDatabase } from './lone-database.ts';
import type { Marker } from './marker.ts';

interface WatchedPaths {
  readonly checkpointFolder: string;
  readonly workFolder: string;
  readonly markerPath: string;
  readonly baseline?: Baseline;
}

/**
 * True if folders can be watched. Other systems than Linux only run rehearsals. They treat an unknown file as a new
 * one, which is what a node's watch mostly finds.
 */
const CAN_WATCH = process.platform === 'linux';
const MAX_WATCHED_FOLDERS = 32;
/** The key of the checkpoint folder's watch until the first scan. */
const FIRST_WATCH = '.';
/**
 * The number of events since a marker after which the watches end until the next marker. Each write causes an event. By
 * default, Linux queues 16,384 events, and drops further ones.
 */
const MAX_EVENTS = 16_000;

/** The first scan that ends after an event may have begun before it. */
const SCANS_UNTIL_COVERED = 2;

export class LateChanges {
  readonly #paths: WatchedPaths;
  readonly #versions: HeldVersions;
  readonly #loneDatabase: LoneDatabase;
  readonly #markerWatcher: FSWatcher | null;
  /** The watches by the folder's inode and path. */
  readonly #watchers = new Map<string, { readonly path: string; readonly watcher: FSWatcher }>();
  /** The paths with events since the last marker. The value is true if the entry itself was affected. */
  #events = new Map<string, boolean>();
  /** The paths with events since the first one for an entry of the state, after the last marker. It is null before. */
  #sinceFirstEntry: Set<string> | null = null;
  #eventCount = 0;
  /** When the last three events for the marker arrived. Writing it in place causes two. */
  #markerEventsMs: readonly number[] = [];
  readonly #markedEntries = new MarkedEntries();
  /** The keys of the watches that existed at the last marker. */
  #watchedAtMarker: ReadonlySet<string> = new Set();
  /** The paths of the folders that have had a watch ever since the last marker. */
  #unbrokenWatches = new Set<string>();

  constructor(paths: WatchedPaths, versions: HeldVersions) {
    this.#paths = paths;
    this.#versions = versions;
    this.#loneDatabase = new LoneDatabase(paths);
    this.#markerWatcher = tryToWatch(dirname(paths.markerPath), (_, rawName) => {
      if (rawName !== toRaw(basename(paths.markerPath))) return;
      this.#markedEntries.onMarker();
      this.#watchedAtMarker = new Set(this.#watchers.keys());
      this.#unbrokenWatches = new Set([...this.#watchers.values()].map(({ path }) => path));
      this.#events = new Map();
      this.#sinceFirstEntry = null;
      this.#eventCount = 0;
      versions.onMarker();
      this.#markerEventsMs = [...this.#markerEventsMs.slice(-2), performance.now()];
    });
    this.#watchFolder(FIRST_WATCH, '', '.');
  }

  /** The recent time between markers, including those that a busy agent never read. It is infinite if unknown. */
  get markerSpacingMs(): number {
    const [first = 0, , last = Number.POSITIVE_INFINITY] = this.#markerEventsMs;
    return (last - first) / 2;
  }

  /**
   * Returns the changes that the task has made to the scanned folder since the marker.
   * @param isAppended says whether a file has only grown since the marker
   */
  async find(marker: Marker, scan: FolderScan, isAppended: (file: FileInfo) => boolean): Promise<LateChange[]> {
    // Two turns of the event loop deliver the events of everything that the scan has seen.
    await nextTurn();
    await nextTurn();
    const changes = new Map<string, LateChange>();
    const add = (path: string, kind: LateChange['kind'], changedNs: bigint): void =>
      void changes.set(path, { path, kind, afterMs: Math.max(0, Number((changedNs - marker.changedNs) / NS_PER_MS)) });
    const isNewer = (changedNs: bigint | undefined): boolean => (changedNs ?? 0n) > marker.changedNs;
    const parentChangedNs = (path: string): bigint => scan.folders.get(parentOf(path))?.changedNs ?? 0n;
    const existed = (path: string): boolean => this.#existed(path, scan);

    for (const [path, file] of scan.files) {
      const isEntryEvent = this.#events.get(path);
      if (scan.symlinks.has(path) || (isEntryEvent === undefined && !isNewer(file.changedNs))) continue;
      // A write sets both times of a file, and a rename sets only its change time.
      const seemsMoved = isNewer(file.createdNs) || file.changedNs !== file.modifiedNs;
      if (isEntryEvent === true || (isNewer(parentChangedNs(path)) && seemsMoved)) {
        add(path, existed(path) ? 'replaced' : 'created', file.changedNs);
      } else add(path, isAppended(file) ? 'appended' : 'written', file.changedNs);
    }
    for (const [path, { changedNs }] of scan.symlinks) {
      if (isNewer(changedNs)) add(path, existed(path) ? 'replaced' : 'created', changedNs);
    }
    /** The folders whose own change has a known cause. */
    const explained = new Set<string>();
    for (const [path, isEntryEvent] of this.#events) {
      if (!isEntryEvent) continue;
      explained.add(parentOf(path));
      if (changes.has(path)) continue;
      if (hasEntry(scan, path)) add(path, existed(path) ? 'replaced' : 'created', parentChangedNs(path));
      else if (existed(path)) add(path, 'deleted', parentChangedNs(path));
    }
    // A database creates and deletes its journal. A temporary file explains only what happened when it was created.
    for (const { path, kind } of changes.values()) {
      const isCause = !isTemporaryFile(path) || (scan.files.get(path)?.createdNs ?? 0n) >= parentChangedNs(path);
      if (kind !== 'appended' && isCause) explained.add(parentOf(path));
    }
    for (const [path, { changedNs }] of scan.folders) {
      if (isNewer(changedNs) && !explained.has(path) && !changes.has(path)) add(`${path}/`, 'deleted', changedNs);
    }
    const all = [...changes.values()];
    const isOrderKnown = all.every(({ path }) => this.#events.has(path) || isDraft(path));
    const precedesEntries = (path: string): boolean => isOrderKnown && this.#sinceFirstEntry?.has(path) === false;
    const ordered = all.map((change) => ({
      ...change,
      precedesEntries: precedesEntries(change.path),
      isWatched: this.#isWatched(change.path, scan),
      mayHaveExisted: CAN_WATCH && change.kind === 'created' && !this.#wasAbsent(change.path, scan),
    }));
    const database = await this.#loneDatabase.find(marker.changedNs, scan, isAppended);
    // A journal that has come and gone has changed the database's folder.
    const isOfDatabase = ({ path, kind }: LateChange): boolean =>
      database !== null && (path === database ? kind === 'written' : path === `${parentOf(database)}/`);
    return ordered.map((change) => (isOfDatabase(change) ? { ...change, isOfLoneDatabase: true } : change));
  }

  /** Remembers a scan, and watches those of its folders that changed last. */
  follow(scan: FolderScan): void {
    this.#markedEntries.onScan(scan);
    const recent = [...scan.folders]
      .sort(([, a], [, b]) => Number(b.changedNs - a.changedNs))
      .slice(0, MAX_WATCHED_FOLDERS);
    const foldersToWatch = new Map(recent.map(([path, folder]) => [watchKey(folder.inode, path), { path, ...folder }]));
    for (const [key, { path, rawPath }] of foldersToWatch)
      if (!this.#watchers.has(key)) this.#watchFolder(key, path, rawPath);
    this.#unwatch((key) => !foldersToWatch.has(key));
  }

  /** Keeps each version of a file open from now on, if its folder has a watch, so that its marked version survives. */
  hold(file: FileInfo): void {
    if ([...this.#watchers.values()].some(({ path }) => path === parentOf(file.path))) this.#versions.hold(file);
  }

  close(): void {
    this.#markerWatcher?.close();
    this.#unwatch(() => true);
  }

  #existed(path: string, { files, folders }: FolderScan): boolean {
    const rawPath = (files.get(path) ?? folders.get(path))?.rawPath ?? toRaw(path);
    return this.#markedEntries.has(path) || this.#paths.baseline?.has(rawPath) === true;
  }

  /** Returns true if a watch shows that the entry, or a folder above it, did not exist at the marker. */
  #wasAbsent(path: string, scan: FolderScan): boolean {
    if (path === '' || this.#existed(path, scan)) return false;
    const parent = parentOf(path);
    if (parent === '' && this.#watchedAtMarker.has(FIRST_WATCH)) return true;
    return (
      this.#watchedAtMarker.has(watchKey(scan.folders.get(parent)?.inode, parent)) || this.#wasAbsent(parent, scan)
    );
  }

  /** Returns true if an event has reported the entry, or a new folder above it, and its watch has never ended. */
  #isWatched(path: string, scan: FolderScan): boolean {
    if (path === '' || this.#existed(path, scan)) return false;
    const parent = parentOf(path);
    const isReported = this.#events.get(path) === true && this.#unbrokenWatches.has(parent);
    return isReported || this.#isWatched(parent, scan);
  }

  #watchFolder(key: string, path: string, rawPath: string): void {
    if (this.#markerWatcher === null || this.#eventCount > MAX_EVENTS) return;
    try {
      const root = openTaskFolder(this.#paths.checkpointFolder, this.#paths.workFolder);
      try {
        const folder = root.openSubfolder(rawPath || '.');
        // With the final dot, an event for the folder itself has the name ".".
        const watcher = tryToWatch(folder.entryPath('.'), (type, rawName) => this.#onEvent(path, type, rawName));
        if (watcher !== null) this.#watchers.set(key, { path, watcher });
        try {
          // No event reports the entries that the task has made between the scan and the watch.
          const rawNames = readdirSync(folder.entryPath('.'), 'latin1');
          for (const rawName of rawNames) this.#markedEntries.onSeen(childPath(path, storedName(rawName)));
        } finally {
          folder.close();
        }
      } finally {
        root.close();
      }
    } catch {
      // The task has deleted the folder in the meantime.
    }
  }

  #onEvent(folderPath: string, type: string, rawName: string): void {
    if (++this.#eventCount > MAX_EVENTS) {
      this.#unwatch(() => true);
      // An incomplete list could explain the change of a folder, and hide a later deletion.
      this.#events.clear();
      return;
    }
    if (rawName === '.') return;
    const path = childPath(folderPath, storedName(rawName));
    this.#markedEntries.onSeen(path);
    // A watch ends with its folder, and a new folder of that name can get the same inode.
    if (type === 'rename') this.#unwatch((_, watched) => `${watched}/`.startsWith(`${path}/`));
    if (type === 'rename') this.#versions.onReplaced(path);
    else this.#versions.onWritten(path);
    if (type === 'rename' && !isTemporaryFile(path)) this.#sinceFirstEntry ??= new Set();
    this.#sinceFirstEntry?.add(path);
    this.#events.set(path, type === 'rename' || this.#events.get(path) === true);
  }

  #unwatch(isObsolete: (key: string, path: string) => boolean): void {
    for (const [key, { path, watcher }] of this.#watchers) {
      if (!isObsolete(key, path)) continue;
      watcher.close();
      this.#watchers.delete(key);
      if (![...this.#watchers.values()].some((other) => other.path === path)) this.#unbrokenWatches.delete(path);
      this.#versions.forget((file) => parentOf(file) === path);
    }
  }
}

/** Watches a folder. Returns null if the system does not order its events, or has run out of watches. */
function tryToWatch(path: string | Buffer, onEvent: (type: string, rawName: string) => void): FSWatcher | null {
  if (!CAN_WATCH) return null;
  try {
    const options = { encoding: 'latin1', persistent: false } as const;
    return watch(path, options, (type, rawName) => onEvent(type, rawName ?? '.')).on('error', () => {});
  } catch {
    return null;
  }
}

const watchKey = (inode: bigint | undefined, path: string): string => `${inode}/${path}`;

/**
 * Knows which entries a checkpoint folder had at its last marker. A file that a task has replaced since then looks just
 * like one that it has created, but a snapshot may leave out only the second.
 */
class MarkedEntries {
  #lastScan: FolderScan | null = null;
  #lastScanBeforeMarker: FolderScan | null = null;
  #scanCount = 0;
  /** The paths that were seen outside scans, with the number of scans at that time. Markers can outpace scans. */
  readonly #seenBeforeMarker = new Map<string, number>();
  readonly #seenSinceMarker = new Map<string, number>();

  onSeen(path: string): void {
    this.#seenSinceMarker.set(path, this.#scanCount);
  }

  onScan(scan: FolderScan): void {
    this.#lastScan = scan;
    this.#scanCount += 1;
  }

  onMarker(): void {
    this.#lastScanBeforeMarker = this.#lastScan;
    for (const [path, scanCount] of this.#seenBeforeMarker) {
      if (this.#scanCount - scanCount >= SCANS_UNTIL_COVERED) this.#seenBeforeMarker.delete(path);
    }
    for (const [path, scanCount] of this.#seenSinceMarker) this.#seenBeforeMarker.set(path, scanCount);
    this.#seenSinceMarker.clear();
  }

  /** Returns true if the entry was seen around the time of the marker. Only a watch can show that it did not exist. */
  has(path: string): boolean {
    const scans = [this.#lastScanBeforeMarker, this.#lastScan];
    return this.#seenBeforeMarker.has(path) || scans.some((scan) => scan !== null && hasEntry(scan, path));
  }
}

const hasEntry = ({ files, folders, symlinks }: FolderScan, path: string): boolean =>
  files.has(path) || folders.has(path) || symlinks.has(path);
