/** Reads the checkpoint that an execution starts from: its manifest, and whether the task confirmed its state. */
import { isConfirmed } from '@synkti/core/stored/tasks/manifests';
import {
  isQuietState,
  MAX_STATES_TEXT,
  parseStates,
  statesKey,
} from '@synkti/core/tasks/queue/checkpoints/checkpoint-states';
import type { CheckpointRef } from '@synkti/core/tasks/queue/task';
import { Damaged, type Downloader } from '../bucket/download.ts';
import { type DetailedManifest, readManifest } from './restore.ts';

export interface StoredCheckpoint {
  readonly checkpoint: CheckpointRef;
  readonly manifest: DetailedManifest;
}

export interface CheckpointOrigin extends StoredCheckpoint {
  /** True if the task confirmed this state with its marker. */
  readonly isConfirmed: boolean;
  /**
   * The state that is not being restored, or null if there is none. An unconfirmed save stores a pair of states, the
   * newest and a quiet one (see checkpoint-states.ts in the core).
   */
  readonly otherState: StoredCheckpoint | null;
}

/**
 * Downloads the manifest of a checkpoint and, if it is unconfirmed, that of the other state of its pair.
 * @throws Damaged if the checkpoint's own manifest is missing or invalid. A damaged other state is ignored.
 */
export async function readOrigin(
  downloader: Downloader,
  task: string,
  checkpoint: CheckpointRef,
  signal: AbortSignal,
): Promise<CheckpointOrigin> {
  const manifest = await readManifest(downloader, task, checkpoint, signal);
  if (isConfirmed(manifest, checkpoint)) return { checkpoint, manifest, isConfirmed: true, otherState: null };
  const readOtherState = async (): Promise<StoredCheckpoint | null> => {
    const states = parseStates(await downloader.readText(statesKey(checkpoint.manifest), MAX_STATES_TEXT, signal));
    if (!states.ok) return null;
    const other = isQuietState(checkpoint) ? states.value.newest : states.value.quiet;
    return { checkpoint: other, manifest: await readManifest(downloader, task, other, signal) };
  };
  const otherState = await readOtherState().catch((error) => {
    if (error instanceof Damaged) return null;
    throw error;
  });
  return { checkpoint, manifest, isConfirmed: false, otherState };
}
