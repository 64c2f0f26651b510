/** Reads the sources of the user's service, to name the lines that a message is about. */
import { type Dirent, readdirSync, readFileSync } from 'node:fs';
import { extname, join, relative } from 'node:path';

const ENDINGS = new Set('.js .mjs .cjs .ts .mts .cts .jsx .tsx .py .rb .go .java .kt .rs .php .cs .ex .sh'.split(' '));
const SKIPPED = /^(\.|node_modules$|venv$|__pycache__$|cdk\.out$)/;
const MAX_FILES = 500;

/** The files closest to the folder first, without those of dependencies. */
export function* sourcesIn(folder: string): Generator<{ readonly file: string; readonly text: string }> {
  const folders = [folder];
  let files = 0;
  for (let current = folders.shift(); current !== undefined; current = folders.shift()) {
    for (const entry of entriesOf(current)) {
      const path = join(current, entry.name);
      if (entry.isDirectory() && !SKIPPED.test(entry.name)) folders.push(path);
      if (!entry.isFile() || !ENDINGS.has(extname(entry.name))) continue;
      if (++files > MAX_FILES) return;
      const text = textOf(path);
      if (text !== null) yield { file: relative(folder, path), text };
    }
  }
}

/** Reads a file or folder. Returns `none` if it does not exist, or belongs to another user. */
export const readOr =
  <T>(read: (path: string) => T, none: T) =>
  (path: string): T => {
    try {
      return read(path);
    } catch {
      return none;
    }
  };
const textOf = readOr<string | null>((path) => readFileSync(path, 'utf8'), null);
const entriesOf = readOr<Dirent[]>((folder) => readdirSync(folder, { withFileTypes: true }), []);
