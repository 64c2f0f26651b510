/**
 * Selects the files of local data. Git's rules do not apply, because data is what they usually exclude. Neither do the
 * `.synktiignore` files above the folder, which keep the data out of a working folder. Links are followed, because
 * caches and tools for data sets, such as those of Hugging Face and DVC, consist of links.
 */
import { existsSync, lstatSync, readdirSync, realpathSync, type Stats, statSync } from 'node:fs';
import { basename, join, resolve, sep } from 'node:path';
import { MAX_DATA_FILES } from '@synkti/core/tasks/queue/data/local-data';
import { pathProblem } from '@synkti/core/tasks/queue/fields';
import { fromRaw, storedName } from '@synkti/core/tasks/queue/files/file-names';
import { mayHoldCredentials } from '@synkti/core/text/credentials';
import { printable } from '@synkti/core/text/printable';
import { findBareRule } from '../download/download-rules.ts';
import { uploadedFile } from '../upload/credentials.ts';
import { type IgnoreRules, RESULTS_FOLDER, rulesOf, rulesOfNamed, verdictOn } from '../upload/ignore-rules.ts';
import { IN_GIT } from '../upload/odd-files.ts';

export interface DataFile {
  /** Relative to the data folder, with `/` separators. */
  readonly path: string;
  readonly source: string;
  readonly bytes: number;
  readonly modifiedMs: number;
  readonly isExecutable: boolean;
}

export interface DataFiles {
  /** The name of the folder or the file. */
  readonly name: string;
  readonly isFile: boolean;
  /** The folder itself, if it is sent although its `.synktiignore` is a bare `*`: see download-rules.ts. */
  readonly lifted?: string | undefined;
  readonly files: DataFile[];
  readonly emptyFolders: string[];
  /** The files that may hold credentials. */
  readonly sensitive: string[];
  /** Those of them that the user has neither named nor included with `!`. They keep the data from being sent. */
  readonly undecided: string[];
  /** Links that lead out of the folder. Their targets are sent. */
  readonly followed: string[];
  /** Entries that a `.synktiignore` in the folder excludes. */
  readonly excluded: string[];
  /** Links that lead nowhere, in a circle, or into `.git`, and entries such as sockets. */
  readonly unusable: string[];
}

/** The error for data that cannot be sent. Its message completes a sentence that starts with the folder. */
export class UnusableData extends Error {}

interface Walk extends DataFiles {
  readonly root: string;
}

const withSlashes = (path: string): string => path.split(sep).join('/');

/**
 * Lists the files of a data folder or a single file, and the entries that deserve a note.
 * @throws UnusableData, and the errors of the file system
 */
export function selectData(path: string): DataFiles {
  const root = realpathSync(path);
  const stats = statSync(root);
  const lists = { files: [], emptyFolders: [], sensitive: [], undecided: [], followed: [], excluded: [], unusable: [] };
  const lifted = findBareRule(root) === root ? root : undefined;
  const walk: Walk = { root, lifted, name: basename(resolve(path)), isFile: stats.isFile(), ...lists };
  if (IN_GIT.test(withSlashes(root))) throw new UnusableData('belongs to .git, which is never sent');
  if (stats.isFile()) addFile(walk, walk.name, root, stats, true);
  else if (stats.isDirectory()) visit(walk, '', [root], []);
  else throw new UnusableData('is neither a folder nor a file');
  const cause = walk.excluded.length > 0 ? ', because its .synktiignore excludes them all' : '';
  if (walk.files.length === 0) throw new UnusableData(`contains no files to send${cause}`);
  return walk;
}

/**
 * Adds the entries of one folder to the walk, with those of its subfolders.
 * @param real the paths without links of this folder and of those that lead to it, this one first
 */
function visit(walk: Walk, prefix: string, real: readonly string[], outer: readonly IgnoreRules[]): void {
  const folder = join(walk.root, prefix);
  const rules = prefix === '' ? rulesOfNamed(folder, false, walk.lifted) : [...rulesOf(folder, false), ...outer];
  const count = (): number => walk.files.length + walk.emptyFolders.length;
  const before = count();
  const rawNames = readdirSync(folder, 'latin1').filter(
    (name) => !['.git', '.synktiignore', RESULTS_FOLDER].includes(name),
  );
  for (const rawName of rawNames.sort()) {
    const name = fromRaw(rawName);
    const path = `${prefix}${name ?? storedName(rawName)}`;
    const source = join(walk.root, path);
    const stats = name !== null && existsSync(source) ? statSync(source) : null;
    const verdict = verdictOn(source, stats?.isDirectory() === true, rules, 'own');
    if (verdict === 'ignored') {
      walk.excluded.push(path);
      continue;
    }
    if (name === null) throw badNameError(path, 'is not UTF-8');
    const isLink = lstatSync(source).isSymbolicLink();
    const target = isLink && stats !== null ? realpathSync(source) : join(real[0] ?? '', name);
    const isCircle = real.some((one) => `${one}${sep}`.startsWith(join(target, sep)));
    if (stats === null || !(stats.isFile() || stats.isDirectory()) || isCircle || IN_GIT.test(withSlashes(target))) {
      walk.unusable.push(path);
      continue;
    }
    if (isLink && !target.startsWith(walk.root + sep)) walk.followed.push(path);
    if (stats.isFile()) addFile(walk, path, target, stats, verdict === 'included');
    else visit(walk, `${path}/`, [target, ...real], rules);
    if (count() > MAX_DATA_FILES) {
      throw new UnusableData(
        `has more than ${MAX_DATA_FILES} files. Pack them into archives, or specify its subfolders`,
      );
    }
  }
  if (prefix !== '' && count() === before) walk.emptyFolders.push(requireValidPath(prefix.slice(0, -1)));
}

/** Adds a file to the walk, and also lists it as sensitive if it may hold credentials. @throws UnusableData */
function addFile(walk: Walk, path: string, source: string, { size, mtimeMs, mode }: Stats, isWanted: boolean): void {
  walk.files.push({
    path: requireValidPath(path),
    source,
    bytes: size,
    modifiedMs: mtimeMs,
    isExecutable: (mode & 0o100) !== 0,
  });
  if (!mayHoldCredentials(uploadedFile(source, size, [path, source]))) return;
  walk.sensitive.push(path);
  if (!isWanted) walk.undecided.push(path);
}

function requireValidPath(path: string): string {
  const problem = pathProblem(path);
  if (problem !== null) throw badNameError(path, problem);
  return path;
}

const badNameError = (path: string, problem: string): UnusableData =>
  new UnusableData(
    `has ${printable(path)}, whose name ${problem}. Rename it, or exclude it in a .synktiignore in that folder`,
  );
