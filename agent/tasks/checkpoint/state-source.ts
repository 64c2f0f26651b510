/**
 * Decides which state a save gets. Once the program has confirmed a state, with its marker or by `synkti.checkpoint`, only
 * such states count. Until then, a save gets the folder as it is.
 *
 * A task with automatic checkpoints has two folders. A confirmed state is of its whole working folder. Any other is only of
 * its checkpoint folder, because a program that knows nothing of checkpoints would trip over its own files.
 */
import { join } from 'node:path';
import type { FileInfo } from '../files/file-info.ts';
import { NS_PER_MS } from '../files/file-info.ts';
import type { FolderScan } from '../files/scan.ts';
import type { Writers } from '../program/pause.ts';
import type { Marker } from './marker.ts';
import { QuietStates } from './quiet.ts';
import type { SaveRequests } from './save-requests.ts';
import { Snapshots } from './snapshot.ts';
import { SnapshotKeeper } from './snapshot-keeper.ts';
import type { SnapshotOptions, SnapshotPaths, SnapshotResult } from './snapshot-types.ts';

export interface SourceOptions extends SnapshotOptions {
  /** The task's processes. Without them, the agent cannot see which files are mapped. */
  readonly writers?: Writers;
  /** The folder of the unconfirmed states, if it is another one. */
  readonly unconfirmed?: Pick<SnapshotPaths, 'checkpointFolder' | 'visibleFolder'>;
  readonly requests?: Pick<SaveRequests, 'isExact'> | undefined;
}

export interface SavedFolder {
  readonly snapshots: Snapshots;
  readonly keeper: SnapshotKeeper;
}

interface SourceStart {
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  readonly isConfirmed: boolean;
  readonly preparedMs: number;
}

/** Until the first marker, the working folder is scanned at this fraction of the polls, to judge the changes after that marker. */
const POLLS_PER_WHOLE_SCAN = 10;

export class StateSource {
  readonly quietStates: QuietStates;
  readonly #requests: SourceOptions['requests'];
  readonly #confirmed: SavedFolder;
  readonly #unconfirmed: SavedFolder;
  #hasMarked: boolean;
  #hasSucceeded = false;
  #isDraining = false;
  #polls = 0;

  constructor(options: SourceOptions, { uploadedFiles, isConfirmed, preparedMs }: SourceStart) {
    const open = (paths: SnapshotOptions): SavedFolder => {
      const snapshots = new Snapshots(paths, options.writers);
      return { snapshots, keeper: new SnapshotKeeper(snapshots, paths.markerPath, uploadedFiles) };
    };
    const { unconfirmed, baseline: _, ...rest } = options;
    this.#requests = options.requests;
    this.#hasMarked = isConfirmed;
    this.#confirmed = open(options);
    this.#unconfirmed = unconfirmed
      ? open({ ...rest, ...unconfirmed, stagingFolder: join(options.stagingFolder, 'unconfirmed') })
      : this.#confirmed;
    if (this.#isAutomatic) this.#unconfirmed.keeper.ignoreMarker();
    this.quietStates = new QuietStates(this.#unconfirmed.snapshots, options.workFolder, BigInt(preparedMs) * NS_PER_MS);
  }

  /** True while only confirmed states count. */
  get usesMarkers(): boolean {
    return !this.#hasSucceeded && this.#confirms;
  }

  /** The folder that the next save gets. */
  get current(): SavedFolder {
    return this.#confirms ? this.#confirmed : this.#unconfirmed;
  }

  /** Returns true if the program has no state yet that may take the place of the one that it has started from. */
  async isEmpty(hasStoredFiles: boolean): Promise<boolean> {
    if (this.usesMarkers) return this.#isStrict && this.#confirmed.keeper.isUnused;
    if (this.current === this.#confirmed || hasStoredFiles) return false;
    const scanned = await this.#unconfirmed.snapshots.measure();
    return scanned.ok ? scanned.value.files.size === 0 : scanned.error.isTransient;
  }

  /** Scans the current folder. Returns null if it cannot be read. */
  async measure(): Promise<FolderScan | null> {
    const isDue = ++this.#polls % POLLS_PER_WHOLE_SCAN === 0 || this.#isDraining;
    if (isDue && this.current !== this.#confirmed) await this.#confirmed.snapshots.measure();
    const scanned = await this.current.snapshots.measure();
    return scanned.ok ? scanned.value : null;
  }

  onMarkerReplaced(): Promise<void> {
    this.#hasMarked = true;
    return this.#confirmed.keeper.onMarkerReplaced();
  }

  /** Takes a snapshot for a waiting program. Returns null if it has not waited long enough. */
  takeAwaited(request: Marker, isAwaited: () => boolean): Promise<SnapshotResult | null> {
    this.#hasMarked = true;
    return this.#confirmed.keeper.takeAwaited(request, isAwaited);
  }

  onNodeDraining(): void {
    this.#isDraining = true;
    for (const { keeper } of this.#folders) keeper.onNodeDraining();
  }

  onProgramEnded(): void {
    for (const { keeper } of this.#folders) keeper.onProgramEnded();
  }

  /**
   * From now on, a save contains the folder as the program has left it.
   * @param isFinal is false while another execution could still resume from that save
   */
  onProgramSucceeded(isFinal: boolean): void {
    if (!isFinal && this.#confirms && this.#isStrict) return;
    this.#hasSucceeded = true;
    this.current.keeper.ignoreMarker();
    this.current.snapshots.onProgramSucceeded();
  }

  async close(): Promise<void> {
    for (const { keeper, snapshots } of this.#folders) {
      await keeper.close();
      await snapshots.close();
    }
  }

  get #confirms(): boolean {
    return this.#hasMarked || this.#requests?.isExact === true;
  }

  /** True if the program was promised the files of a save, and no others. */
  get #isStrict(): boolean {
    return this.#isAutomatic || this.#requests?.isExact === true;
  }

  get #isAutomatic(): boolean {
    return this.#unconfirmed !== this.#confirmed;
  }

  get #folders(): ReadonlySet<SavedFolder> {
    return new Set([this.#confirmed, this.#unconfirmed]);
  }
}
