/** Decides which state of a scanned folder a snapshot contains: the marked one, a later one, or none. */
import { failure, type Result, success } from '@synkti/core/result';
import {
  isCreation,
  isDraft,
  isNewDraft,
  judgeState,
  type LateChange,
  type MarkerHistory,
} from '@synkti/core/tasks/marked-state';
import type { SaveProblem } from '@synkti/core/tasks/queue/checkpoints/slow-save';
import type { Baseline } from '../files/baseline.ts';
import type { FileInfo } from '../files/file-info.ts';
import { editScan, type FolderScan, type ScanError } from '../files/scan.ts';
import { GrowingFiles } from './growing-files.ts';
import { HeldVersions } from './held-versions.ts';
import { LateChanges } from './late-changes.ts';
import { describeOvertaking } from './later-state.ts';
import { type Marker, readMarker } from './marker.ts';
import { Interference } from './staging.ts';

export interface SnapshotError extends ScanError, Pick<SaveProblem, 'isRestless'> {
  /** The marker whose state the folder no longer holds, if that is the problem. */
  readonly missedMarker?: Marker;
  /** True if the snapshot was taken, but did not pass its review. */
  readonly isRefused?: true;
}

interface SelectorPaths {
  readonly checkpointFolder: string;
  readonly workFolder: string;
  readonly markerPath: string;
  readonly baseline?: Baseline;
}

interface SelectionFacts {
  readonly historyOf: ((marker: Marker) => MarkerHistory) | undefined;
  readonly hasMappedFile: boolean;
  /** Why the task's writes have prevented an earlier snapshot for this marker, if they have. */
  readonly prevented: string | undefined;
}

interface SelectedState {
  readonly content: FolderScan;
  /** The changes after the marker that the state includes. */
  readonly changes: readonly LateChange[];
  /** The included changes, apart from logs that have only grown. */
  readonly lateChanges: readonly LateChange[];
}

const FIRST_MARKER: MarkerHistory = { sincePreviousMs: Number.POSITIVE_INFINITY, misses: 0 };

export class StateSelector {
  readonly growingFiles: GrowingFiles;
  readonly #markerPath: string;
  readonly #heldVersions: HeldVersions;
  readonly #lateChanges: LateChanges;

  constructor(paths: SelectorPaths) {
    this.#markerPath = paths.markerPath;
    this.growingFiles = new GrowingFiles(paths);
    this.#heldVersions = new HeldVersions(paths);
    this.#lateChanges = new LateChanges(paths, this.#heldVersions);
  }

  /** Learns from a scan between two snapshots. */
  observe(scan: FolderScan): void {
    this.growingFiles.observe(scan);
    this.#lateChanges.follow(scan);
  }

  close(): void {
    this.#lateChanges.close();
  }

  /**
   * Returns the state that the snapshot is to contain, or fails if the folder no longer holds the marked state.
   * @throws Interference
   */
  async select(
    marker: Marker | null,
    scan: FolderScan,
    { historyOf, hasMappedFile, prevented }: SelectionFacts,
  ): Promise<Result<SelectedState, SnapshotError>> {
    this.growingFiles.observe(scan);
    const isAppended = (file: FileInfo): boolean => this.growingFiles.hasOnlyGrown(file, marker?.changedNs ?? 0n);
    const changesSinceMarker = marker === null ? [] : await this.#lateChanges.find(marker, scan, isAppended);
    const replaced = changesSinceMarker.flatMap(
      ({ path, kind }) => (kind === 'replaced' && !isDraft(path) && scan.files.get(path)) || [],
    );
    const versions = replaced.flatMap((file) => (marker && this.#heldVersions.markedVersionOf(file, marker)) ?? []);
    this.#lateChanges.follow(scan);
    for (const file of replaced) if (!scan.symlinks.has(file.path)) this.#lateChanges.hold(file);
    if (marker === null) return success({ content: scan, changes: [], lateChanges: [] });
    const current = await readMarker(this.#markerPath);
    if (current?.id !== marker.id) throw new Interference('/');

    const history = historyOf?.(marker) ?? FIRST_MARKER;
    const sincePreviousMs = Math.min(history.sincePreviousMs, this.#lateChanges.markerSpacingMs);
    const changes = changesSinceMarker.map((change) => ({
      ...change,
      hasMarkedVersion: versions.some(({ path }) => path === change.path),
    }));
    const verdict = judgeState(changes, { ...history, sincePreviousMs }, hasMappedFile);
    if (verdict.kind === 'overtaken') {
      const reason = prevented ?? describeOvertaking(verdict.change);
      return failure({ reason, isTransient: true, missedMarker: marker, isRestless: prevented !== undefined });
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
}
