import { beforeEach, expect, it, onTestFinished, vi } from 'vitest';
import { writeNotes } from '../../src/notes.ts';
import { watchNotes } from '../../src/tasks/scrolled-notes.ts';
import { keepFlags, writeError } from '../../src/terminal.ts';

const SCREEN = process.stderr.rows > 0 ? process.stderr.rows : 24;
let printed = '';
beforeEach(() => {
  printed = '';
  keepFlags({});
  const spy = vi.spyOn(process.stderr, 'write').mockImplementation((text) => {
    printed += text;
    return true;
  });
  onTestFinished(() => spy.mockRestore());
});

it('repeats only the notes of a node that the log has pushed out of sight', () => {
  const output = watchNotes(writeError);
  output.say('a runs on i-1\nsynkti: early\nNote: of the setup\n');
  output.say('synkti: late\n');
  expect(output.scrolledText()).toBe('');
  writeError('line\n'.repeat(SCREEN));
  expect(output.scrolledText()).toBe('Notes from above the log:\nsynkti: early\nNote: of the setup\n');
});

it('prints a note again only as a reminder, and only after more than a screen of output', () => {
  const [note, reminder] = [{ text: 'a is lost.', fix: 'Send it.' }, { text: 'a is lost.' }];
  writeNotes([note, note]);
  writeError('\n'.repeat(SCREEN));
  writeNotes([reminder], true);
  writeError('\n');
  writeNotes([note]);
  expect(printed.trim()).toBe('Note: a is lost. Send it.');
  writeNotes([reminder, reminder], true);
  expect(printed.replace(/\n+/g, '|')).toBe('Note: a is lost. Send it.|Note: a is lost.|');
});
