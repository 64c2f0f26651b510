/** Tells the user what may be wrong with a restored checkpoint that no marker has confirmed. */

import type { CheckpointRef } from '../task.js';
import { type CheckpointDetails, MAX_OPEN_FILES } from './checkpoint-details.js';
import { isQuietState } from './checkpoint-states.js';

/** A note has room for the advice and this much text of names. Further names go into the next note. */
const MAX_LIST_LENGTH = 600;
const MAX_NAME_LENGTH = 200;

const FALLBACK_NOTE =
  'This execution starts from the earlier state of its checkpoint, because the task failed soon after it resumed from the newest state, which had no marker.';
const ADVICE =
  'Delete or repair such files when your program starts, or write each file under another name and rename it when it is complete.';

export function restoreNotes(checkpoint: CheckpointRef, { openFiles = [] }: CheckpointDetails): string[] {
  const names = openFiles.map((path) =>
    JSON.stringify(path.length > MAX_NAME_LENGTH ? `...${path.slice(-MAX_NAME_LENGTH)}` : path),
  );
  if (names.length === MAX_OPEN_FILES) names.push('and perhaps others');
  const lists: string[] = [];
  for (const name of names) {
    const longer = `${lists.at(-1)}, ${name}`;
    if (lists.length > 0 && longer.length <= MAX_LIST_LENGTH) lists[lists.length - 1] = longer;
    else lists.push(name);
  }
  const subject = names.length === 1 ? 'This file was' : 'These files were';
  const notes = lists.map((list, index) =>
    index === 0
      ? `The restored checkpoint has no marker. ${subject} open for writing, and may be incomplete: ${list}. ${ADVICE}`
      : `Also open for writing: ${list}.`,
  );
  return isQuietState(checkpoint) ? [FALLBACK_NOTE, ...notes] : notes;
}
