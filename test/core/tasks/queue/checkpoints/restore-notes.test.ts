import { expect, it } from 'vitest';
import { MAX_OPEN_FILES, NO_DETAILS } from '../../../../../core/tasks/queue/checkpoints/checkpoint-details.js';
import { quietSeq } from '../../../../../core/tasks/queue/checkpoints/checkpoint-states.js';
import { restoreNotes } from '../../../../../core/tasks/queue/checkpoints/restore-notes.js';
import { withNote } from '../../../../../core/tasks/queue/reports/notes.js';

const NEWEST = { fencingToken: 1, seq: 2, manifest: 'key', bytes: 0, progress: null, doneMs: 0 };

it('says nothing about a state without open files, unless it is the fallback', () => {
  expect(restoreNotes(NEWEST, NO_DETAILS)).toEqual([]);
  expect(restoreNotes({ ...NEWEST, seq: quietSeq(2) }, NO_DETAILS)).toEqual([expect.stringContaining('earlier state')]);
});

it('names all open files, in notes that are not cut off', () => {
  const openFiles = Array.from({ length: MAX_OPEN_FILES }, (_, index) => `${'folder/'.repeat(index)}${index}.part`);
  const notes = restoreNotes(NEWEST, { ...NO_DETAILS, openFiles });
  expect(notes.reduce(withNote, [])).toEqual(notes);
  expect(notes.join().match(/\d+\.part"|perhaps others/g)).toEqual([
    ...openFiles.map((_, index) => `${index}.part"`),
    'perhaps others',
  ]);
});
