/**
 * A note tells the user something about an execution of a task. Programs parse what their tasks print, often only the
 * last line, so the notes are no part of the log. They are an object of their own, with one note in each line.
 *
 * The lines that nodes of 0.4.0 add to a log stay there, because scripts look for them. No line may join them.
 */
import { printable } from '../../text/printable.js';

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

export const writeNotes = (notes: readonly string[]): string => notes.map((note) => `${note}\n`).join('');

/** A note can contain names that the task chose, so the result has no control characters. */
export const parseNotes = (text: string): readonly string[] =>
  text
    .split('\n', MAX_NOTES)
    .filter((line) => line !== '')
    .map((line) => printable(line.slice(0, MAX_NOTE_LENGTH)));
