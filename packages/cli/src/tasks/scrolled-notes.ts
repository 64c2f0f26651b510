/** Remembers the notes that a node gives while a program runs, so that `run` can repeat those that the log has pushed away. */
import { isInSight, markShown } from '../terminal.ts';

/** The notes of a node, and those of a setup. */
const NOTE = /^(synkti|Note): .*\n/gm;
/** A task that runs for days can get a note at each interruption. */
const MAX_REPEATED = 10;

export function watchNotes(say: (text: string) => void): { say: typeof say; scrolledText: () => string } {
  const notes = new Set<string>();
  return {
    say(text) {
      say(text);
      for (const note of text.match(NOTE) ?? []) {
        notes.add(note);
        markShown(note);
      }
    },
    scrolledText() {
      const scrolled = [...notes].filter((note) => !isInSight(note));
      const more = scrolled.length > MAX_REPEATED ? `The first ${MAX_REPEATED} notes` : 'Notes';
      return scrolled.length === 0 ? '' : `${more} from above the log:\n${scrolled.slice(0, MAX_REPEATED).join('')}`;
    },
  };
}
