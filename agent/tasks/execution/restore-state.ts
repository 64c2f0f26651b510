/** Finds the checkpoint that an execution starts from, and puts its files into the working folder. */

import { join } from 'node:path';
import type { SavedState } from '@synkti/core/tasks/continuation/edits';
import { isQuietState } from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import { sourceOf } from '@synkti/core/tasks/queue/continuation/continuation';
import { savedPathOf } from '@synkti/core/tasks/queue/files/task-folders';
import { type TaskSpec, taskKey } from '@synkti/core/tasks/queue/task';
import { resumeArguments, selectResumable, without } from '@synkti/core/tasks/resume';
import { shellWord } from '@synkti/core/text/split-command';
import { Damaged } from '../bucket/download.ts';
import { type CheckpointOrigin, readOrigin } from '../checkpoint/origin.ts';
import { restoreOverlay } from '../checkpoint/overlay.ts';
import { restoredBytes, restoreFiles, restoreFolderModes } from '../checkpoint/restore.ts';
import { NO_STATE } from '../checkpoint/stored-state.ts';
import { emptyUnfinished } from '../checkpoint/unfinished.ts';
import type { ExecutionFolders, TaskFolders } from './execution-folders.ts';
import type { ExecutionContext } from './execution-options.ts';
import { refuseOversizedData } from './full-disk.ts';
import { inheritCheckpoint } from './inherit.ts';

interface RestoreOptions extends ExecutionContext {
  readonly folders: ExecutionFolders & TaskFolders;
  readonly dataBytes: number;
  readonly signal: AbortSignal;
}

const FALLBACK_NOTE =
  'This execution starts from the earlier state of its checkpoint, because the task failed soon after it resumed from the newest state, which had no marker.';

const withWayOut =
  ({ id }: TaskSpec) =>
  (error: unknown): never => {
    if (!(error instanceof Damaged)) throw error;
    throw new Damaged(
      `cannot restore the checkpoint: ${error.message}. To start from the beginning: synkti tasks retry ${id} --from-start`,
    );
  };

/** Returns the task's checkpoint, or a copy of that of the task which it continues. It is null if there is neither. */
export async function findOrigin(options: RestoreOptions): Promise<CheckpointOrigin | null> {
  const { spec, downloader, folders, signal } = options;
  const source = options.restore === null ? sourceOf(spec) : null;
  const restore = source === null ? options.restore : await inheritCheckpoint({ ...options, ...folders }, source);
  return restore && (await readOrigin(downloader, taskKey(spec), restore, signal).catch(withWayOut(spec)));
}

/** For a program that needs arguments to resume, returns those and the state that they fit. Without a match, that is empty. */
export function withResumeArguments(
  { spec, note }: ExecutionContext,
  origin: CheckpointOrigin | null,
): { readonly origin: CheckpointOrigin | null; readonly addedArguments: readonly string[] } {
  const pattern = spec.checkpoint?.resume?.pattern;
  if (origin === null || pattern === undefined)
    return { origin: origin && withState(origin, origin.manifest), addedArguments: [] };
  const { manifest, otherState } = origin;
  const earlier = otherState !== null && isQuietState(otherState.checkpoint) ? [otherState.manifest] : [];
  const found = selectResumable(pattern, [manifest, ...earlier]);
  const addedArguments = found === null ? [] : resumeArguments(spec, found.path);
  note(
    found === null
      ? `The task starts from the beginning, because its checkpoint has no complete ${pattern}.`
      : `The task resumes with the added arguments ${addedArguments.map(shellWord).join(' ')}`,
  );
  if (found?.passedOver) note(`That is not its last save, because ${found.passedOver}.`);
  return { origin: withState(origin, found?.state ?? NO_STATE), addedArguments };
}

/** Returns the checkpoint with another state, apart from the empty files that were open for writing. */
function withState(origin: CheckpointOrigin, state: SavedState): CheckpointOrigin {
  const empty = emptyUnfinished(state);
  const { files, emptyFolders, links, details } = empty.length === 0 ? state : without(state, empty);
  return { ...origin, manifest: { ...origin.manifest, files, emptyFolders, links, details } };
}

/** True if the checkpoint is of the whole working folder. */
export const isOfWorkFolder = (spec: TaskSpec, { manifest }: CheckpointOrigin): boolean =>
  savedPathOf(spec, manifest.details) === '.';

/** @param places the raw paths that this execution has for those of an overlay */
export async function restoreOrigin(
  options: RestoreOptions,
  origin: CheckpointOrigin,
  places: readonly string[],
): Promise<void> {
  const { spec, cache, downloader, workload, signal, note } = options;
  const { root, workFolder, checkpointFolder } = options.folders;
  const { manifest } = origin;
  const bytes = restoredBytes(manifest);
  await refuseOversizedData(options.dataBytes, options, bytes);
  await cache.freeUpSpace(bytes);
  const isWhole = isOfWorkFolder(spec, origin);
  const restoring = isWhole
    ? restoreOverlay(downloader, manifest, { workFolder, download: join(root, 'download'), places }, signal)
    : restoreFiles(downloader, manifest, checkpointFolder, signal);
  await restoring.catch(withWayOut(spec));
  // The user of an image does not own the restored folders, so a private mode would lock that user out.
  const isOwner = spec.work.kind === 'process' || workload.useImageUser !== true;
  if (isOwner) restoreFolderModes(manifest, isWhole ? workFolder : checkpointFolder);
  if (isQuietState(origin.checkpoint)) note(FALLBACK_NOTE);
}

/** Returns what the worker needs to know about the restored checkpoint. */
export const describeOrigin = (origin: CheckpointOrigin | null) =>
  origin === null
    ? {}
    : { origin: { isConfirmed: origin.isConfirmed, otherState: origin.otherState?.checkpoint ?? null } };
