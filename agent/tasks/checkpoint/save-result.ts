/** How the save of a checkpoint can end. */

import { failure, type Result } from '@synkti/core/result';
import type { SaveProblem } from '@synkti/core/tasks/queue/checkpoints/slow-save';
import type { SavedCheckpoint } from '@synkti/core/tasks/worker/port';

export interface CompletedSave extends Pick<SaveProblem, 'isRestless'> {
  readonly checkpoint: SavedCheckpoint;
  /** The size of the content that this save had to upload. */
  readonly sentBytes: number;
  /** How long the task had computed, over all its executions, when it reached the saved state. */
  readonly stateDoneMs: number;
  /** Why the state is that of an older marker. It is absent if the state is the latest. */
  readonly whyOutdated?: string | undefined;
}

/**
 * The outcome of a save. `isBlocked` means that the task's folder is the cause, so only the task can fix the failure.
 * `isNeedless` means that the program has no state to save.
 */
export type SaveResult = Result<CompletedSave> & {
  readonly isBlocked?: true;
  readonly isNeedless?: true;
} & Omit<SaveProblem, 'why'>;

/** Returns a failed save that only the task can fix, because its folder is the cause. */
export const blocked = (reason: string): SaveResult => ({ ...failure(reason), isBlocked: true });

export const NEEDLESS: SaveResult = { ...failure('the program has saved nothing yet'), isNeedless: true };
