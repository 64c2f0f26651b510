/** Prints advice in a terminal. It adds the prefix, wraps the text, and gives each command a line of its own. */

import { type Advice, wrap } from '@synkti/client/terminal';
import { adviceText } from '@synkti/jobs/run';
import { isInSight, markShown, wasShown, writeError } from './terminal.ts';

/** The record of each member of a sweep repeats the warnings. */
const MAX_REMINDER = 600;

/** Wraps a text for a terminal. An indented line is a command, which a line break would change. */
export const wrapText = (text: string): string =>
  `${text
    .split('\n')
    .flatMap((line) => (line.startsWith('  ') ? line : wrap(line, 80)))
    .join('\n')}\n`;

export const noteText = (advice: Advice): string =>
  wrapText(`${advice.hasLabel ? '' : 'Note: '}${adviceText(advice, true)}`);

/** Returns what the last lines of a run repeat of a note. A command needs the sentence that leads to it. */
export const reminderOf = (advice: Advice): string =>
  (advice.commands ? adviceText(advice, true) : advice.text).slice(0, MAX_REMINDER);

/** Names the row of remedies.ts, so that its test can tell that it has met this advice and no other. */
export function traceRemedy({ remedy }: Advice): void {
  if (remedy !== undefined && process.env.SYNKTI_DEBUG !== undefined) writeError(`remedy ${remedy}\n`);
}

/** Prints each note that this command has not printed yet. With `isReminder`, it also prints those that are out of sight. */
export function writeNotes(advice: readonly Advice[], isReminder = false): void {
  for (const one of advice) {
    if ((isReminder ? isInSight : wasShown)(reminderOf(one))) continue;
    traceRemedy(one);
    writeError(noteText(one));
    markShown(reminderOf(one));
  }
}
