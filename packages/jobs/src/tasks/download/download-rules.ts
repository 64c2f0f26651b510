/**
 * Keeps kept files and live copies out of the submissions of the project around them. A download writes a block into the
 * `.synktiignore` of its new folder, which hides all but the outputs that it lists. The block does not apply if the user
 * names that folder or one in it. All lines outside the block are the user's, so they always apply and never change.
 *
 * A file with only a bare `*` can be a download's or the user's, so it is never changed. It gives way
 * only where a named folder would be refused for having no files.
 */
import { existsSync, readFileSync, realpathSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { writeWhole } from '@synkti/client/terminal';
import { jsonIn } from '@synkti/core/text/json';
import { LEDGER_NAME } from '../inspection/ledger.ts';

export const IGNORE_FILE = '.synktiignore';
const BEGIN = '# Start of "synkti tasks get": these files are sent only if you name them or their folder';
const END = '# End of "synkti tasks get"';
const BLOCK = new RegExp(`^${BEGIN}\\r?\\n([^]*?)^${END}\\r?$\\n?`, 'm');
/** The rules for the files that describe the download, and are no part of it. */
const OWN_RULES = [`/${IGNORE_FILE}`, `/${LEDGER_NAME}`];

/**
 * The start of a comment that lists an output. As rules with `!`, outputs would also override what the user excludes,
 * such as `.env`.
 */
const OUTPUT_PREFIX = '# Sent as an output: ';

const blockOf = (outputs: readonly string[]): string =>
  [BEGIN, '*', ...outputs.map((path) => OUTPUT_PREFIX + JSON.stringify(path)), END, ''].join('\n');

export interface IgnoreFile {
  /** These are the user's own lines. */
  readonly rules: string;
  /** Only these files and folders of a download are sent. The value is null if the folder is no download. */
  readonly outputs: ReadonlySet<string> | null;
}

/** Splits the text of a `.synktiignore` into the user's own rules and the outputs that a download's block lists. */
export function parseIgnoreFile(text: string): IgnoreFile {
  const lines = BLOCK.exec(text)?.[1]?.split(/\r?\n/) ?? [];
  // A user who deletes the `*` wants the files to be sent.
  if (!lines.includes('*')) return { rules: text, outputs: null };
  const listed = lines
    .filter((line) => line.startsWith(OUTPUT_PREFIX))
    .map((line) => jsonIn(line.slice(OUTPUT_PREFIX.length)));
  const added = lines.filter((line) => line !== '*' && !line.startsWith(OUTPUT_PREFIX));
  return {
    rules: text.replace(BLOCK, () => added.join('\n')),
    outputs: new Set(listed.filter((path) => typeof path === 'string')),
  };
}

/**
 * Returns the text of a folder's `.synktiignore`. It is empty if the file is unreadable, because a download wrote no
 * such file.
 */
function readIgnoreText(folder: string): string {
  try {
    return readFileSync(join(folder, IGNORE_FILE), 'utf8');
  } catch {
    return '';
  }
}

const withParents = (folder: string): string[] =>
  dirname(folder) === folder ? [folder] : [folder, ...withParents(dirname(folder))];

/**
 * Writes a `.synktiignore` that keeps the folder's files out of submissions. If that file already exists, it stays as
 * it is, and the result is false.
 * @throws UserError if the file cannot be written
 */
export function hideDownload(folder: string): boolean {
  const path = join(folder, IGNORE_FILE);
  if (existsSync(path)) return false;
  writeWhole(path, blockOf([]), 'the rules in');
  return true;
}

/**
 * Returns the rules of a `.synktiignore` as they apply if the user has named its folder, or one in it. The rules that
 * hide a download are dropped, and with `liftsBareRule` so is the whole text.
 */
export function rulesWhenNamed(text: string, liftsBareRule: boolean): IgnoreFile {
  const { rules, outputs } = parseIgnoreFile(liftsBareRule ? blockOf([]) : text);
  return { rules: outputs === null ? rules : [...OWN_RULES, rules].join('\n'), outputs: null };
}

/** Returns true if a download has written the folder's rules. */
export const isDownload = (folder: string): boolean => BLOCK.test(readIgnoreText(folder));

/**
 * Returns the nearest folder, from this one upward, whose `.synktiignore` has only the line `*`. The search ends at a repository, which is no download.
 */
export function findBareRule(root: string): string | undefined {
  for (const folder of withParents(root)) {
    if (existsSync(join(folder, '.git'))) break;
    if (readIgnoreText(folder) === '*\n') return folder;
  }
  return undefined;
}

/** Explains that a `.synktiignore` with only `*` is not applied, because the user has named its folder. */
export const bareRuleLiftedNote = (folder: string): string =>
  `the line "*" of ${join(folder, IGNORE_FILE)} does not apply, because it would exclude everything in the folder that you specified. To exclude other files there, replace that line. If it must always apply, add a comment to the file.`;

/**
 * Lets submissions send a downloaded output, by listing it in each `.synktiignore` that a download has written in or
 * above its folder.
 *
 * @param paths the files, links, and folders of the download, from that folder
 * @returns a warning if a bare rule still hides them
 * @throws UserError
 */
export function revealDownload(folder: string, paths: readonly string[]): string | null {
  const root = realpathSync(folder);
  const written = withAllParents(root, paths);
  editBlocks(written, written, (outputs, path) => outputs.add(path));
  const bare = findBareRule(root);
  return bare === undefined
    ? null
    : `To send these files with the folder around them, delete ${join(bare, IGNORE_FILE)}, which excludes them.`;
}

/**
 * Keeps files out of submissions again after kept files have overwritten them, by removing them from the outputs that
 * `.synktiignore` lists.
 *
 * @throws UserError
 */
export function hideReplaced(folder: string, files: readonly string[]): void {
  const root = realpathSync(folder);
  const written = files.map((path) => join(root, path));
  editBlocks(withAllParents(root, files.map(dirname)), written, (outputs, path) => outputs.delete(path));
}

const withAllParents = (root: string, paths: readonly string[]): string[] => [
  ...new Set(paths.flatMap((path) => withParents(join(root, path)))),
];

/**
 * Applies `edit` to the list of outputs in each of these folders that has a block, once for each written path below it.
 * A block can also lie below the folder of a download, because a member of an array can have had its own.
 */
function editBlocks(
  folders: readonly string[],
  written: readonly string[],
  edit: (outputs: Set<string>, path: string) => void,
): void {
  for (const base of folders.filter((one) => existsSync(join(one, IGNORE_FILE)))) {
    const { rules, outputs: before } = parseIgnoreFile(readIgnoreText(base));
    if (before === null) continue;
    const outputs = new Set(before);
    for (const path of written)
      if (path.startsWith(base + sep)) edit(outputs, relative(base, path).split(sep).join('/'));
    if (outputs.size !== before.size)
      writeWhole(join(base, IGNORE_FILE), blockOf([...outputs]) + rules, 'the rules in');
  }
}
