/**
 * A note tells the user something about an execution of a task. Programs parse what their tasks print, often only the
 * last line, so the notes are no part of the log. They are an object of their own, with one note in each line.
 *
 * A few documented lines are in the log all the same, because scripts look for them. No line may join them.
 */

import { timeText } from '../../../text/format.ts';
import { printable } from '../../../text/printable.ts';
import { shellWord } from '../../../text/split-command.ts';

/** A node writes the whole object again for each note, so the object must stay small. */
const MAX_NOTES = 50;
const MAX_NOTE_LENGTH = 1_000;
/** In a full list, this many of the first notes stay, and the oldest of the others gives way. */
const FIRST_NOTES_KEPT = 10;

/** Returns the same list if it already has the note. */
export function withNote(notes: readonly string[], text: string): readonly string[] {
  const note = text.replace(/\s*\n\s*/g, ' ').slice(0, MAX_NOTE_LENGTH);
  if (notes.includes(note)) return notes;
  return [...notes.filter((_, index) => notes.length < MAX_NOTES || index !== FIRST_NOTES_KEPT), note];
}

/** The commands of `tasks exec` follow the other notes, so that they displace none. */
const MAX_COMMANDS = 500;
const MAX_COMMAND_LENGTH = 300;

/** The numbers show if the oldest commands have given way. */
export function withCommand(
  commands: readonly string[],
  number: number,
  wallMs: number,
  words: readonly string[],
): readonly string[] {
  const isLine = words.length === 3 && words[0] === '/bin/sh' && words[1] === '-c';
  const line = JSON.stringify(isLine ? words[2] : words.map(shellWord).join(' '));
  const shown = line.length > MAX_COMMAND_LENGTH ? `${line.slice(0, MAX_COMMAND_LENGTH)}..."` : line;
  return [...commands, `Command ${number} of tasks exec, ${timeText(wallMs)} UTC: ${shown}`].slice(-MAX_COMMANDS);
}

export const writeNotes = (notes: readonly string[]): string => notes.map((note) => `${note}\n`).join('');

/** A note can contain names that the task chose, so the result has no control characters. */
export const parseNotes = (text: string): readonly string[] =>
  text
    .split('\n', MAX_NOTES + MAX_COMMANDS)
    .filter((line) => line !== '')
    .map((line) => printable(line.slice(0, MAX_NOTE_LENGTH)));
