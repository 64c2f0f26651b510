/** Tells the user if an execution starts from an earlier save than the last one that its program had made. */
import type { Attempt } from '../task.ts';
import { lostWorkText } from './unsaved.ts';

/**
 * Returns the note, or null if the last save is known to be the checkpoint, or if there was none.
 * @param previous the last execution before this one whose program ran
 */
export function earlierSaveNote(previous: Attempt | undefined, hasCheckpoint: boolean): string | null {
  if (previous === undefined) return null;
  const { saveProblem, skippedSave, end, canSave, checkpoints, redoneMs } = previous;
  const start = `This execution starts from ${hasCheckpoint ? 'an earlier save' : 'the beginning'}`;
  const cost = `It repeats ${lostWorkText(redoneMs)}.`;
  const why = saveProblem ?? skippedSave;
  if (why !== undefined) return `${start}, because the last save is no checkpoint: ${why}. ${cost}`;
  if (end !== 'lost' || (canSave !== true && checkpoints === undefined)) return null;
  return hasCheckpoint
    ? `This execution starts from the last save that was uploaded, because any later save was lost with the previous node. ${cost}`
    : `${start}, because the previous node failed before any save had become a checkpoint. ${cost}`;
}
