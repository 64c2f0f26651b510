/** Tells the user that the node lacks the locale of their shell, which packages/node-scripts/run/start.sh has found out. */
import { readRegularFile } from '../files/open-folder.ts';

const MAX_NAME_BYTES = 100;

/** Returns a note if the node lacks the user's locale, and otherwise none. It never rejects. */
export async function missingLocaleNotes(markerFolder: string): Promise<string[]> {
  // The task has written the file, so only a locale's name may pass from it into a note.
  const name = String(await readRegularFile(`${markerFolder}/missing-locale`, MAX_NAME_BYTES).catch(() => ''));
  if (!/^[a-z]{2,3}_[A-Z]{2}[\w.@-]*$/.test(name)) return [];
  return [
    `The node lacks your locale ${name}, so the program used a neutral one with UTF-8. It may sort text, and write numbers and dates, differently. To see whether that matters, run it on your machine with LC_ALL=C.UTF-8.`,
  ];
}
