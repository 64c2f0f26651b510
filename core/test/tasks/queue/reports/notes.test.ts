import { expect, it } from 'vitest';
import { parseNotes, withNote, writeNotes } from '../../../../tasks/queue/reports/notes.ts';

it('stores each note once, as one line', () => {
  const notes = ['First\nnote.', 'Second.', 'Second.'].reduce(withNote, []);
  expect(writeNotes(notes)).toBe('First note.\nSecond.\n');
});

it('keeps the first and the latest of many notes', () => {
  const all = Array.from({ length: 200 }, (_, index) => `Note ${index}.`);
  expect(parseNotes(writeNotes(all.reduce(withNote, [])))).toEqual([...all.slice(0, 10), ...all.slice(-40)]);
});
