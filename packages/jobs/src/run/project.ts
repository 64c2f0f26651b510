/** The folder that `synkti run` sends: the files of a working folder, without the private ones. */
import { existsSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { basename, dirname, join, posix, relative, sep } from 'node:path';
import { firstEntries } from '@synkti/client/terminal';
import { sumOf } from '@synkti/core/sum';
import { BOUNDS, pathProblem } from '@synkti/core/tasks/queue/fields';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { OWN_FOLDER, PRIVATE_CHECKPOINT } from '@synkti/core/tasks/queue/files/run-layout';
import { holdsCredentials } from '@synkti/core/text/credentials';
import { messageOf } from '@synkti/core/text/error-message';
import { UserError } from '@synkti/core/text/user-error';
import { MIB } from '@synkti/core/units';
import { decodeText, NO_PART } from '@synkti/user-files';
import { askGit } from '../git.ts';
import { uploadedFile } from '../tasks/upload/credentials.ts';
import { RESULTS_FOLDER, rulesOf, verdictOn } from '../tasks/upload/ignore-rules.ts';
import type { Scan, ScanEntry, ScanReason } from '../tasks/upload/scan.ts';
import { withFolders } from '../tasks/upload/snakemake.ts';
import { scanFolder } from '../tasks/upload/workdir-files.ts';

/** Matches documents, which do not count as code, because they can name a function without calling it. */
const DOCUMENT = /\.(md|rst|txt|html|log)$/i;

/** Returns the user's home folder, with links resolved if it exists. */
const homeFolder = (): string => (existsSync(homedir()) ? realpathSync(homedir()) : homedir());

/** True if the folder is the user's home folder, or lies above it. */
export const containsHome = (folder: string): boolean =>
  folder === sep || join(homeFolder(), sep).startsWith(join(folder, sep));

/**
 * Returns the folder's absolute path with links resolved.
 *
 * @throws UserError if it is no folder, or contains the home folder
 */
export function projectRoot(folder: string): string {
  if (!existsSync(folder) || !statSync(folder).isDirectory()) throw new UserError(`${folder} is not a folder.`);
  const root = realpathSync(folder);
  if (!containsHome(root)) return root;
  throw new UserError(
    `${root} ${root === homeFolder() ? 'is' : 'contains'} your home folder, and all of it would be sent.\nMove your program into a folder of its own, and run it there.`,
  );
}

/** Returns the path from a project to the folder in which its program runs. @throws UserError */
export function directoryIn(folder: string, current: string): string {
  const path = relative(projectRoot(folder), projectRoot(current)).replaceAll(sep, '/') || '.';
  if (!isAtOrBelow(path, '..')) return path;
  throw new UserError(
    `The project ${folder} does not contain ${projectRoot(current)}, where the program would run.\nSpecify a parent folder, such as .., or use --workdir in place of --project.`,
  );
}

/** The folders of a task that the project's links must respect, each from the project's root. */
interface TaskFolders {
  readonly data?: readonly string[];
  readonly output?: string | undefined;
}

export interface CodeFile {
  readonly path: string;
  /** The content as Latin-1, with one character for each byte. */
  readonly text: string;
}

export class Project {
  readonly root: string;
  /** The folder in which the program runs, relative to the root. It is `.` without `--project`. */
  readonly directory: string;
  readonly scan: Scan;
  /** The links that the node creates. Any other link to a file arrives as a copy. */
  readonly links: readonly { readonly path: string; readonly target: string }[];
  /** The reasons that only `run` has, by path. */
  readonly #reasons: Map<string, ScanReason>;
  readonly #paths: ReadonlySet<string>;
  readonly #texts = new Map<string, string>();

  /** @throws UserError */
  constructor(folder: string, checkpoint: string = PRIVATE_CHECKPOINT, current = folder, others: TaskFolders = {}) {
    this.root = projectRoot(folder);
    this.directory = directoryIn(folder, current);
    try {
      const all = scanFolder(this.root);
      this.#reasons = this.#findPrivate(all, checkpoint);
      const links = findLinks(this.#revise(all), checkpoint, others);
      for (const { path, kind } of links) if (kind === 'link') this.#reasons.set(path, 'folder-link');
      this.links = links.map(({ path, target = '.' }) => ({ path, target }));
      this.scan = this.#revise(all);
    } catch (error) {
      throw new UserError(`Cannot read ${folder}: ${messageOf(error)}.`, { cause: error });
    }
    this.#paths = new Set(this.scan.files.map(({ path }) => path));
  }

  /**
   * Returns the project's scan with the files of some virtual environments.
   * @param used the virtual environments that the task uses
   */
  readonly rescan = (used: readonly string[]): Scan =>
    used.length === 0 ? this.scan : this.#revise(scanFolder(this.root, used));

  /** True if this file is sent. */
  has(path: string): boolean {
    return this.#paths.has(posix.normalize(path));
  }

  /** True for the root, and for a folder with at least one file that is sent. */
  hasFolder(path: string): boolean {
    return path === '.' || this.scan.files.some((file) => file.path.startsWith(`${path}/`));
  }

  /** Returns the text of a file with LF, also of one that is not sent. @throws UserError */
  read(path: string, exactPart = NO_PART): string {
    const source = join(this.root, path);
    if (!existsSync(source)) throw new UserError(`${path} does not exist.`);
    const text = decodeText(readFileSync(source), exactPart);
    if (!text.ok) throw new UserError(`Cannot read ${path}: ${text.error}.`);
    return text.value.replaceAll('\r\n', '\n');
  }

  /** Returns the paths of the submodules that were never initialized. */
  emptySubmodules(): string[] {
    const [listed] = this.code(this.scan.files.filter(({ path }) => path === '.gitmodules'));
    const paths = listed?.text.match(/(?<=^\s*path\s*=\s*)\S.*/gm) ?? [];
    return paths.filter((path) => firstEntries(join(this.root, path), 1).length === 0);
  }

  /** Turns a path as the program writes it into one that starts at the root. */
  fromRoot(path: string): string {
    return posix.join(this.directory, path);
  }

  /** Turns a path that starts at the root into one as the program writes it. */
  fromDirectory(path: string): string {
    return posix.relative(`/${this.directory}`, `/${path}`) || '.';
  }

  /** Reads those of the files that can be code, which excludes documents and large files. Each is read only once. */
  code(files = this.scan.files, skipped = DOCUMENT): CodeFile[] {
    // The images in its outputs make a notebook large.
    const small = files.filter(({ path, bytes }) => (bytes <= MIB || path.endsWith('.ipynb')) && !skipped.test(path));
    return withinArchiveLimit(small).map(({ path, source }) => {
      const text = this.#texts.get(path) ?? readFileSync(source, 'latin1');
      this.#texts.set(path, text);
      return { path, text };
    });
  }

  /** Returns the path of the first file of code that has a match. */
  findInCode(pattern: RegExp): string | undefined {
    return this.code().find(({ text }) => pattern.test(text))?.path;
  }

  /** Returns what `keep` makes of each file of code. */
  search<T>(keep: (path: string, text: string) => T | readonly T[]): T[] {
    return this.code().flatMap(({ path, text }) => keep(path, text));
  }

  /** Finds the files that `submit` would send, but `run` does not. A line with `!` in `.synktiignore` sends each. */
  #findPrivate({ files }: Scan, checkpoint: string): Map<string, ScanReason> {
    const ignoredByGit = listIgnoredByGit(this.root);
    const sendsCheckpoint = this.#isIncluded(join(this.root, checkpoint), true);
    const reasonOf = (file: ScanEntry): ScanReason | null => {
      const { path, reason } = file;
      if (isPrivateFile(this.root, file)) return 'credentials';
      if (!sendsCheckpoint && path.startsWith(`${checkpoint}/`) && !/\/\.(keep|git\w+)$/.test(path))
        return 'checkpoint';
      return reason === 'ordinary' && this.#isIgnored(path, ignoredByGit) ? 'personal' : null;
    };
    const reasons = new Map<string, ScanReason>();
    for (const file of files) {
      const reason = reasonOf(file);
      if (reason !== null && !this.#isIncluded(file.source)) reasons.set(file.path, reason);
    }
    return reasons;
  }

  /** Applies the reasons that only `run` has to a scan, and excludes our own folder. */
  #revise(scan: Scan): Scan {
    return scan.revised(({ path }) => (isAtOrBelow(path, OWN_FOLDER) ? 'excluded' : this.#reasons.get(path)));
  }

  /** True if a line with `!` in a `.synktiignore` includes this entry. */
  #isIncluded(source: string, isFolder = false): boolean {
    const rules = [];
    for (let at = dirname(source); at.length >= this.root.length; at = dirname(at)) rules.push(...rulesOf(at));
    return verdictOn(source, isFolder, rules, 'own') === 'included';
  }

  #isIgnored(path: string, ignoredByGit: ReadonlySet<string>): boolean {
    const folders = [...path.matchAll(/\//g)].map(({ index }) => path.slice(0, index + 1));
    return (
      [path, ...folders].some((one) => ignoredByGit.has(one)) &&
      !folders.some((one) => this.#isIncluded(join(this.root, one), true))
    );
  }
}

/**
 * Returns no more files than an archive can have, so that a forgotten data set is refused without filling the memory.
 * If they are too large, it keeps only the ordinary files, or none if those are too large as well.
 */
function withinArchiveLimit(files: readonly ScanEntry[]): readonly ScanEntry[] {
  if (sumOf(files, ({ bytes }) => bytes) <= BOUNDS.workdirBytes) return files;
  // An archive that is too large loses all other files first.
  const ordinary = files.filter(({ reason }) => reason === 'ordinary');
  return ordinary.length < files.length ? withinArchiveLimit(ordinary) : [];
}

/**
 * Returns the links whose targets the task has, those to folders first. A node refuses a link on the way to the checkpoint,
 * the output, or the data, and would save one that lies in such a folder.
 */
function findLinks(scan: Scan, checkpoint: string, { data = [], output = '.' }: TaskFolders): ScanEntry[] {
  const reserved = [checkpoint, output, ...data].filter((path) => path !== '.');
  const present = withFolders(scan.files).add('.');
  for (const path of [...scan.folders, ...scan.withReason('ignored-empty').map((one) => one.path)])
    if (!/(^|\/)(\.|__pycache__)/.test(path)) present.add(path);
  const isUsable = ({ path, target }: ScanEntry): boolean =>
    target !== undefined &&
    (present.has(target) || data.some((dataPath) => isAtOrBelow(target, dataPath))) &&
    [path, target].every((one) => pathProblem(one) === null || one === '.') &&
    !reserved.some((folder) => isAtOrBelow(folder, path) || isAtOrBelow(path, folder));
  return [...scan.withReason('link'), ...scan.files].filter(isUsable).slice(0, BOUNDS.links);
}

/** True if the name or the content of a project's file clearly shows credentials. */
const isPrivateFile = (root: string, { path, source, bytes }: Pick<ScanEntry, 'path' | 'source' | 'bytes'>): boolean =>
  holdsCredentials(uploadedFile(source, bytes, [path, relative(root, realpathSync.native(source))]));

/**
 * Returns the untracked paths that Git ignores, also by the user's global rules and `.git/info/exclude`. The path of a
 * folder ends with a slash.
 */
function listIgnoredByGit(root: string): ReadonlySet<string> {
  // Synkti itself has told Git to ignore all of that folder.
  if (basename(root) === RESULTS_FOLDER) return new Set();
  return new Set(askGit(root, 'ls-files -z --others --ignored --exclude-standard --directory')?.split('\0'));
}
