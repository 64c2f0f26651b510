/** Finds and reads a project's settings for `synkti run`: synkti.toml, or `[tool.synkti]` in pyproject.toml. */
import { existsSync, lstatSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, relative, sep } from 'node:path';
import { messageOf } from '@synkti/core/text/error-message';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { decodeText, type ExactPart, NO_PART, UNLESS_COMMENT } from '@synkti/user-files';
import { directoryIn, projectRoot } from '../project.ts';
import { outerFolders } from '../surroundings.ts';
import { parseToml, valueAt } from '../tables.ts';
import { isTable, readSetting, type Setting } from './keys.ts';

export interface SettingsFile {
  /** Its path from the current folder. */
  readonly name: string;
  /** Its folder, without links. */
  readonly folder: string;
  readonly settings: ReadonlyMap<string, Setting>;
}

const [OWN, PYPROJECT] = ['synkti.toml', 'pyproject.toml'];

/**
 * The size limit of a file of settings. No real project comes near it, but it keeps a damaged file from being read for
 * minutes.
 */
const MAX_FILE_MIB = 16;

/** True if `path` lies below `folder`. It is false for the folder itself, and it does not resolve links. */
export const isInside = (path: string, folder: string): boolean => path.startsWith(folder + sep);

/** Reads and decodes a file, and converts its line ends to LF. @throws UserError */
function readSettingsText(path: string, exactPart: ExactPart): string {
  try {
    if (!statSync(path).isFile()) throw new Error('it is not a file');
    if (statSync(path).size > MAX_FILE_MIB * MIB)
      throw new Error(`a file of settings can have at most ${MAX_FILE_MIB} MiB`);
    const text = decodeText(readFileSync(path), exactPart);
    if (!text.ok) throw new Error(text.error);
    return text.value.replaceAll('\r\n', '\n');
  } catch (error) {
    throw new UserError(`Cannot read ${relative('.', path)}: ${messageOf(error)}.`, { cause: error });
  }
}

/**
 * True if a pyproject.toml has `[tool.synkti]`. A damaged pyproject.toml counts only if it mentions our table, because
 * a run may not need that file at all.
 */
function hasSynktiTable(path: string): boolean {
  let text = '';
  try {
    text = readSettingsText(path, NO_PART);
    return valueAt(parseToml(text, path), 'tool.synkti') !== undefined;
  } catch {
    return /^[ \t]*\[ *tool\.synkti *[.\]]/m.test(text);
  }
}

/** Returns the paths of the folder's synkti.toml, and of its pyproject.toml if that has `[tool.synkti]`. */
const settingsFilesIn = (folder: string): string[] => [
  ...(lstatSync(join(folder, OWN), { throwIfNoEntry: false }) === undefined ? [] : [join(folder, OWN)]),
  ...(hasSynktiTable(join(folder, PYPROJECT)) ? [join(folder, PYPROJECT)] : []),
];

/**
 * Reads the nearest file between the folder in which the program runs and the one that is sent. Files are never merged.
 * It returns null if there is none, and calls `onNote` for each file of settings that it passes over.
 *
 * @throws UserError
 */
export function findSettings(current: string, project: string, onNote: (text: string) => void): SettingsFile | null {
  const root = projectRoot(project);
  const paths: string[] = [];
  for (let at = join(root, directoryIn(project, current)); at === root || isInside(at, root); at = dirname(at)) {
    paths.push(...settingsFilesIn(at));
    const hidden = relative('.', join(at, `.${OWN}`));
    if (existsSync(hidden)) onNote(`${hidden} is not read. To use its settings, put them in ${OWN}, without the dot.`);
  }
  const [path, ...others] = paths;
  if (path === undefined) {
    const [outer] = outerFolders({ root })
      .flatMap(settingsFilesIn)
      .map((one) => relative('.', one));
    if (outer !== undefined) {
      onNote(
        `the settings in ${outer} are not used, because they are outside the folder that is sent. To use them, add --project ${shellWord(dirname(outer))}`,
      );
    }
    return null;
  }
  const name = relative('.', path);
  for (const other of others)
    onNote(`the settings in ${relative('.', other)} are not used, because ${name} takes precedence.`);
  // Guessing the encoding is harmless only in a comment.
  const text = readSettingsText(path, UNLESS_COMMENT);
  // An error of the parser would print lines of the link's target.
  if (!isInside(realpathSync(path), root)) {
    throw new UserError(`${name} is a link to a file outside the project. Replace it with a copy of that file.`);
  }
  const all = parseToml(text, name);
  const [table, source] = path.endsWith(OWN) ? [all, name] : [valueAt(all, 'tool.synkti'), `[tool.synkti] of ${name}`];
  if (!isTable(table))
    throw new UserError(`tool.synkti in ${name} must be a table. Start it with the line [tool.synkti].`);
  const settings = new Map<string, Setting>();
  for (const [key, value] of Object.entries(table)) {
    const setting = readSetting(key, value, source);
    if (setting !== undefined) settings.set(key, setting);
  }
  return { name, folder: dirname(path), settings };
}
