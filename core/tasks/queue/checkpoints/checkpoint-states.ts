/**
 * Records whether a checkpoint is known to be consistent.
 *
 * - A checkpoint is confirmed if the task vouched for it with its checkpoint marker.
 * - An unconfirmed checkpoint may have caught the task in the middle of a write. An older state of the folder is
 *   therefore kept with it, normally one in which the folder was quiet. That state is an ordinary checkpoint with the
 *   number `quietSeq`, and the object at `statesKey` refers to both.
 */

import type { Result } from '../../../result.ts';
import type { ReadBy, Readers } from '../../../spec/field.ts';
import { readBounded } from '../fields.ts';
import { type CheckpointRef, checkpointRef } from '../task.ts';
import { detailsKey } from './checkpoint-details.ts';

/** Separates the numbers of quiet states from regular ones. No execution saves this many checkpoints. */
const QUIET_OFFSET = 500_000_000;
export const MAX_STATES_TEXT = 8_192;

/** Returns the number of the quiet state that is kept with checkpoint `seq`. */
export const quietSeq = (seq: number): number => seq + QUIET_OFFSET;

/** Returns the number of the save that has stored a state, which may be a quiet one. */
export const saveSeq = (seq: number): number => seq % QUIET_OFFSET;

/** True if this is the older state that is kept with an unconfirmed checkpoint. */
export const isQuietState = ({ seq }: Pick<CheckpointRef, 'seq'>): boolean => seq > QUIET_OFFSET;

/** Returns the key of the object that refers to both states, given the manifest key of either one. */
export const statesKey = (manifestKey: string): string =>
  manifestKey.replace(/(\d+)\.json$/, (_, seq) => `${saveSeq(Number(seq))}.states.json`);

/** Returns the keys of the objects that describe the states of a save, given the manifest key of either state. */
export function manifestObjects(manifestKey: string, hasQuietState: boolean): string[] {
  const keyOf = (toSeq: (seq: number) => number): string =>
    manifestKey.replace(/(\d+)\.json$/, (_, seq) => `${toSeq(saveSeq(Number(seq)))}.json`);
  const [newest, quiet] = [keyOf((seq) => seq), keyOf(quietSeq)];
  return [newest, detailsKey(newest), ...(hasQuietState ? [quiet, detailsKey(quiet), statesKey(newest)] : [])];
}

const STATES = { newest: checkpointRef, quiet: checkpointRef } satisfies Readers;

export interface CheckpointStates extends ReadBy<typeof STATES> {}

export const parseStates = (text: string): Result<CheckpointStates> =>
  readBounded('states', text, MAX_STATES_TEXT, (field) => field.fields(STATES));
