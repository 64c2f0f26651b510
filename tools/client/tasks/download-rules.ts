/**
 * Keeps kept files and live copies out of the submissions of the project around them. A download writes a block of rules
 * into the `.synktiignore` of its new folder. The block does not apply if the user names that folder or one in it, and it
 * never covers an output. All lines outside the block are the user's, so they always apply and never change.
 *
 * Release 0.7.0 wrote a bare `*` instead. A user can have written the same, so such a file is never changed. It gives way
 * only where a named folder would be refused for having no files.
 */
import { existsSync, readdirSync, readFileSync, realpathSync, rmSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { writeWhole } from '../files.js';
import { OWN_NAME } from './inspection/ledger.js';

export const IGNORE_FILE = '.synktiignore';
const BEGIN = '# Start of "synkti tasks get": these files are sent only if you name them or their folder';
const END = '# End of "synkti tasks get"';
const BLOCK = new RegExp(`^${BEGIN}\\r?\\n([^]*?)^${END}\\r?$\\n?`, 'm');
/** These files describe the download, and are no part of it. */
const OWN_RULES = [`/${IGNORE_FILE}`, `/${OWN_NAME}`];

const blockOf = (rules: readonly string[]): string => [BEGIN, ...rules, END, ''].join('\n');
const ruleFor = (path: string): string => `/${path.replace(/[\\[\]*? ]/g, '\\$&').replace(/[\r\n]/g, '?')}`;

/** An unreadable file is not one that a download wrote. */
function textIn(folder: string): string {
  try {
    return readFileSync(join(folder, IGNORE_FILE), 'utf8');
  } catch {
    return '';
  }
}

const withParents = (folder: string): string[] =>
  dirname(folder) === folder ? [folder] : [folder, ...withParents(dirname(folder))];

/** Returns false if the folder has its own rules. @throws UserError */
export function hideDownload(folder: string): boolean {
  const path = join(folder, IGNORE_FILE);
  if (existsSync(path)) return false;
  writeWhole(path, blockOf(['*']), 'the rules in');
  return true;
}

/** Returns the rules of a `.synktiignore` as they apply if the user has named its folder, or one in it. */
export const whenNamed = (text: string, liftsBareRule: boolean): string =>
  liftsBareRule ? blockOf(OWN_RULES) : text.replace(BLOCK, blockOf(OWN_RULES));

/** Returns the nearest folder, from this one upward, that 0.7.0 may have hidden. A repository is no download. */
export function findBareRule(root: string): string | undefined {
  for (const folder of withParents(root)) {
    if (existsSync(join(folder, '.git'))) break;
    if (textIn(folder) === '*\n') return folder;
  }
  return undefined;
}

export const liftedText = (folder: string): string =>
  `the line "*" of ${join(folder, IGNORE_FILE)} does not apply, because you named a folder that it would leave empty.`;

/**
 * Narrows the blocks in and above a folder to the entries that this download has not written.
 * @param paths the files, links, and folders of the download, from that folder
 * @returns a warning if a bare rule still hides them
 * @throws UserError
 */
export function revealDownload(folder: string, paths: readonly string[]): string | null {
  const root = realpathSync(folder);
  const written = new Set([...withParents(root), ...paths.map((path) => join(root, path))]);
  // A member of an array can have had its own download, into the subfolder that its output now gets.
  for (const base of written) {
    const file = join(base, IGNORE_FILE);
    if (!written.has(file) && existsSync(file)) narrow(base, written);
  }
  const bare = findBareRule(root);
  return bare === undefined
    ? null
    : `To send these files with the folder around them, delete ${join(bare, IGNORE_FILE)}, which excludes them.`;
}

function narrow(base: string, written: ReadonlySet<string>): void {
  const text = textIn(base);
  const [, lines] = BLOCK.exec(text) ?? [];
  if (lines === undefined) return;
  const before = new Set(lines.split(/\r?\n/));
  const remainingIn = (folder: string, isHidden: boolean): string[] =>
    readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
      const path = join(folder, entry.name);
      const rule = ruleFor(relative(base, path).split(sep).join('/'));
      const wasHidden = isHidden || before.has(rule);
      if (!written.has(path)) return wasHidden ? [rule] : [];
      return entry.isDirectory() ? remainingIn(path, wasHidden) : [];
    });
  const rules = remainingIn(base, before.has('*'));
  const isNeeded = rules.some((rule) => rule !== ruleFor(IGNORE_FILE));
  const next = text.replace(BLOCK, () => (isNeeded ? blockOf(rules) : ''));
  if (next === '') rmSync(join(base, IGNORE_FILE), { force: true });
  else if (next !== text) writeWhole(join(base, IGNORE_FILE), next, 'the rules in');
}
