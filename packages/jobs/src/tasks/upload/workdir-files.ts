/**
 * Scans a working folder. `.gitignore` and `.synktiignore` exclude files, and virtual environments are left out unless the
 * task uses them. A file that Git tracks, or a record of Snakemake, is excluded only by `.synktiignore`.
 */
import { accessSync, constants, existsSync, lstatSync, readdirSync, realpathSync, statSync } from 'node:fs';
import { join, relative, sep } from 'node:path';
import { firstEntries } from '@synkti/client/terminal';
import { fromRaw, isAtOrBelow, storedName } from '@synkti/core/tasks/queue/files/file-names';
import { askGit } from '../../git.ts';
import { isEnvironment } from './environments.ts';
import { type IgnoreRules, RESULTS_FOLDER, rulesAround, rulesOf, verdictOn } from './ignore-rules.ts';
import { IN_GIT, nameProblem } from './odd-files.ts';
import { isSent, Scan, type ScanEntry, type ScanReason } from './scan.ts';
import { RECORDS_FOLDER, recordsIn, withFolders } from './snakemake.ts';

interface Walk {
  readonly root: string;
  readonly entries: ScanEntry[];
  /** The files that Git tracks, and the folders that contain them. */
  readonly tracked: ReadonlySet<string>;
  readonly used: readonly string[];
  /** The folders with records of Snakemake, each with the rules that apply to it. */
  readonly recordFolders: Map<string, readonly IgnoreRules[]>;
}

/**
 * Lists the entries of a folder, each with the reason why it is sent or left out.
 * @param root a path without links
 * @param used the virtual environments that the task uses
 * @param lifted a folder whose bare rule does not apply: see download-rules.ts
 */
export function scanFolder(root: string, used: readonly string[] = [], lifted?: string): Scan {
  const walk: Walk = { root, entries: [], tracked: trackedIn(root), used, recordFolders: new Map() };
  visit(walk, root, rulesAround(root, lifted), 'ordinary');
  const { files } = new Scan(root, walk.entries);
  const records = [...walk.recordFolders].flatMap(([folder, rules]) =>
    recordsIn(root, folder, files).map((record) => {
      const isExcluded = verdictOn(record.source, false, rules, 'own') === 'ignored';
      return { ...record, kind: 'file', reason: isExcluded ? 'excluded' : 'record' } as const;
    }),
  );
  return new Scan(root, walk.entries, records);
}

/** Leaves out the entries that a task gets as data instead, and the folders above them, which the node creates. */
export function withoutData(scan: Scan, dataPaths: readonly string[]): Scan {
  const isData = (entry: ScanEntry): boolean =>
    dataPaths.some(
      (dataPath) => isAtOrBelow(entry.path, dataPath) || (isSent(entry) && isAtOrBelow(dataPath, entry.path)),
    );
  return dataPaths.length === 0 ? scan : scan.revised((entry) => (isData(entry) ? 'data' : undefined));
}

const pathIn = ({ root }: Walk, source: string): string => relative(root, source).split(sep).join('/');

/**
 * Adds the entries of one folder to the walk, with those of its subfolders that are sent.
 * @param folderReason the reason for which this folder is sent
 */
function visit(walk: Walk, folder: string, rules: readonly IgnoreRules[], folderReason: ScanReason): void {
  for (const bytes of readdirSync(folder, 'buffer').sort((a, b) => (String(a) < String(b) ? -1 : 1))) {
    const name = String(bytes);
    if (name === RESULTS_FOLDER || (name === '.git' && folder === walk.root)) continue;
    const source = join(folder, name);
    const stats = lstatSync(Buffer.concat([Buffer.from(folder + sep), bytes]));
    const kind = stats.isDirectory() ? 'folder' : stats.isSymbolicLink() ? 'link' : 'file';
    const found = { path: pathIn(walk, source), source, kind, bytes: stats.size } as const;
    const entry = {
      ...found,
      ...(verdictOn(source, kind === 'folder', rules, 'own') === 'included' && { isIncluded: true }),
      ...(name === '.git' ? { reason: 'repository' as const } : classifyEntry(walk, found, rules, folderReason)),
    };
    if (name === RECORDS_FOLDER) walk.recordFolders.set(entry.path, rules);
    const raw = bytes.toString('latin1');
    // The decoded name would not lead to the file.
    if (isSent(entry) && fromRaw(raw) === null)
      throw new Error(nameProblem(pathIn(walk, join(folder, storedName(raw))), 'is not UTF-8'));
    if (!isSent(entry) || stats.isFile()) walk.entries.push(entry);
    else if (kind === 'link') walk.entries.push(followLink(walk, entry));
    else if (kind === 'folder') {
      walk.entries.push(entry);
      // venv and uv write a .gitignore that excludes the whole environment, so one that is wanted would arrive empty.
      const isWanted = entry.reason !== 'tracked' && entry.isEnvironment === true;
      visit(walk, source, [...rulesOf(source, !isWanted), ...rules], entry.reason);
    }
  }
}

/**
 * Decides what becomes of a link. A link is sent as a copy of its target, if that is a file of the folder outside of
 * `.git`.
 */
function followLink(walk: Walk, link: ScanEntry): ScanEntry {
  const real = existsSync(link.source) ? realpathSync(link.source) : '';
  if (!(real + sep).startsWith(walk.root + sep)) return { ...link, reason: 'link' };
  const target = pathIn(walk, real) || '.';
  if (IN_GIT.test(target)) return { ...link, reason: 'git-link' };
  const stats = statSync(real);
  return stats.isFile() ? { ...link, target, kind: 'file', bytes: stats.size } : { ...link, target, reason: 'link' };
}

/** Decides whether a file or a folder is sent, by the rules and by what Git tracks. */
function classifyEntry(
  walk: Walk,
  { source, path, kind }: Pick<ScanEntry, 'source' | 'path' | 'kind'>,
  rules: readonly IgnoreRules[],
  folderReason: ScanReason,
): Pick<ScanEntry, 'reason' | 'isEnvironment' | 'isOtherCase'> {
  const isFolder = kind === 'folder';
  const ignores = (which: Parameters<typeof verdictOn>[3]): boolean =>
    verdictOn(source, isFolder, rules, which) === 'ignored';
  const own = verdictOn(source, isFolder, rules, 'own');
  const [isTracked, isUsed] = [walk.tracked.has(path), walk.used.includes(path)];
  const facts = { isEnvironment: isFolder && isEnvironment(source) };
  const isInIgnored = folderReason === 'tracked' || folderReason === 'included';
  if (isInIgnored || ignores('all')) {
    if (isTracked && own !== 'ignored') return { ...facts, reason: 'tracked' };
    if (isInIgnored && own === 'included' && !facts.isEnvironment) return { reason: 'included' };
    const isOtherCase = isTracked ? !ignores('ownExact') : !isInIgnored && !ignores('allExact');
    if (facts.isEnvironment) return { ...facts, isOtherCase, reason: isUsed ? 'excluded-environment' : 'excluded' };
    if (own === 'ignored') return { isOtherCase, reason: 'excluded' };
    return { isOtherCase, reason: isFolder && countsAsEmpty(source, rules) ? 'ignored-empty' : 'git-rule' };
  }
  if (!facts.isEnvironment) return { reason: folderReason };
  if (isUsed) return { ...facts, reason: 'used-environment' };
  return { ...facts, reason: own === 'included' ? folderReason : isTracked ? 'tracked' : 'environment' };
}

/** True if a folder has no entries, or if `.synktiignore` has a rule such as `outputs/*`, which leaves the folder itself. */
function countsAsEmpty(folder: string, rules: readonly IgnoreRules[]): boolean {
  if (verdictOn(join(folder, 'any-name'), false, rules, 'own') === 'ignored') return true;
  try {
    accessSync(folder, constants.R_OK);
    return firstEntries(folder, 1).length === 0;
  } catch {
    // An ignored folder need not be readable.
    return false;
  }
}

/** Returns the files that Git tracks, and their folders. Without Git, or outside a repository, no file is tracked. */
function trackedIn(root: string): ReadonlySet<string> {
  const listed = askGit(root, 'ls-files -z --cached --recurse-submodules')?.split('\0') ?? [];
  return withFolders(listed.map((path) => ({ path })));
}
