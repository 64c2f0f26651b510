/** What snapshot.ts needs for a snapshot, and what it returns. */

import type { Result } from '@synkti/core/result';
import type { LateChange, MarkerHistory } from '@synkti/core/tasks/marked-state';
import type { OpenMode, TaskProcess } from '@synkti/core/tasks/open-files';
import type { CheckpointDetails } from '@synkti/core/tasks/queue/checkpoints/checkpoint-details';
import type { Baseline } from '../files/baseline.ts';
import type { FileInfo } from '../files/file-info.ts';
import type { FolderScan, ScanOptions } from '../files/scan.ts';
import type { FolderPaths } from '../files/task-folder.ts';
import type { GrowingFiles } from './growing-files.ts';
import type { Marker } from './marker.ts';
import type { SnapshotError } from './select-state.ts';
import type { StagedFile, Staging } from './staging.ts';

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
  /** The raw paths of the baseline's entries that this state lacks. */
  readonly deleted: readonly string[];
  /** True if the state leaves out the untouched entries of a baseline. */
  readonly isOverlay: boolean;
  /** The files of an unconfirmed state that the task had open for writing. */
  readonly openFiles: readonly (FileInfo & { readonly openMode: OpenMode })[];
  /** The task's processes at this state. */
  readonly processes: readonly TaskProcess[];
  /** When the snapshot was taken, in ms since 1970. It is null after the program's end. */
  readonly takenMs: number | null;
  /** What the review has added. */
  readonly details?: Pick<CheckpointDetails, 'growing' | 'result' | 'home'>;
  /** The staged contents of the files. The caller must remove them. */
  readonly staging: Staging;
}

export type SnapshotResult = Result<Snapshot, SnapshotError>;

/** Where a task keeps its checkpoint, and where the agent stages it. */
export interface SnapshotPaths extends Pick<ScanOptions, 'visibleFolder'> {
  readonly checkpointFolder: string;
  /** The task's working folder, which contains the checkpoint folder. */
  readonly workFolder: string;
  readonly markerPath: string;
  /** The parent of the staging folders. Reflinks require it to be on the checkpoint folder's file system. */
  readonly stagingFolder: string;
}

export interface SnapshotOptions extends SnapshotPaths {
  /** Snapshots leave out its untouched entries, and keep all links as they are. */
  readonly baseline?: Baseline;
  /** Completes a snapshot, refuses it, or returns null to ask for another one: see save-review.ts. */
  readonly review?: (snapshot: Snapshot, request: ReviewRequest) => Promise<SnapshotResult | null>;
  /** True if the task has asked for pauses. */
  readonly mayPause?: boolean;
  /** Is called once if a snapshot fails that a file system with reflinks might have allowed. */
  readonly onNoReflinks?: () => void;
  /** Is called if no checkpoint can hold the folder, however much time there is. */
  readonly onOverLimit?: (reason: string) => void;
}

export interface SnapshotRequest {
  /** The files whose content is already in the bucket, by path. They are staged only if they have changed. */
  readonly uploadedFiles: ReadonlyMap<string, FileInfo>;
  readonly historyOf?: (marker: Marker) => MarkerHistory;
  readonly ignoresMarker?: boolean;
  /** The request of a program that waits for this snapshot. It confirms the folder's current state, as a marker would. */
  readonly awaited?: Marker;
  readonly isAwaited?: () => boolean;
  /** True for a quiet state (quiet.ts), which is kept for a long time, and is pointless if the task interferes. */
  readonly isQuiet?: boolean;
}

export interface ReviewRequest extends SnapshotRequest, CaptureFacts {
  readonly paths: FolderPaths;
  readonly growingFiles: GrowingFiles;
  readonly hasProgramEnded: boolean;
  /** The time since the first snapshot for this request began. */
  readonly elapsedMs: number;
}

export interface CaptureFacts {
  /** The files of the state, with the indexes of open databases, which a snapshot leaves out. */
  readonly scanned: readonly FileInfo[];
  readonly isMapped: (file: FileInfo) => boolean;
}
