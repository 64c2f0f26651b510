/**
 * Finds what a task probably reads, although its working folder is sent without it. Git often ignores the data, and a
 * workflow that looks for its inputs with a pattern then succeeds with an empty result.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { MIB } from '@synkti/core/units';
import { nameFinder } from './mentions.ts';
import { type Scan, type ScanEntry, shownPath } from './scan.ts';

/** Matches the caches and settings of tools, which are no inputs of a program. */
export const NO_INPUT = /(^|\/)(\.[^/]+|__pycache__|node_modules|[^/]+\.(pyc|egg-info))\/?$/;
/** Matches documents and ignore rules, which can name a file without reading it. */
const NO_PROGRAM = /(\.(md|rst)|(^|\/)\.\w+ignore)$/;
const MAX_PROGRAM_BYTES = MIB;

/**
 * Returns a function that finds the entries which some texts name: by their own name, by that of their folder, or by a
 * pattern with their ending, such as `{sample}.fastq`. It returns one list for each name, so many tasks can share them.
 */
function mentionFinder(paths: readonly string[]): (texts: readonly string[]) => (readonly string[])[] {
  const [byName, byEnding] = [new Map<string, string[]>(), new Map<string, string[]>()];
  function add(index: Map<string, string[]>, key: string, path: string): void {
    if (key !== '') (index.get(key) ?? index.set(key, []).get(key))?.push(path);
  }
  for (const path of paths) {
    const { base, dir, ext } = posix.parse(path);
    add(byName, posix.basename(dir), path);
    add(byName, base, path);
    add(byEnding, ext, path);
  }
  const searches = [
    [byName, nameFinder(new Set(byName.keys()), '(?<![\\w.-])', /[\w-]/)],
    [byEnding, nameFinder(new Set(byEnding.keys()), '(?<=[*}][\\w.-]{0,40})', /\w/)],
  ] as const;
  return (texts) =>
    searches.flatMap(([index, find]) =>
      [...new Set(texts.flatMap((text) => [...find(text)]))].map((name) => index.get(name) ?? []),
    );
}

/** Recognizes Cargo's `target`, and the `build` that `pip install .` leaves behind. Much code has these two words. */
export function isBuildFolder({ kind, path, source }: ScanEntry): boolean {
  if (kind !== 'folder' || !/(^|\/)(build|target)$/.test(path)) return false;
  try {
    const names = readdirSync(source);
    return (
      names.includes('CACHEDIR.TAG') || (names.includes('lib') && names.every((name) => /^(lib$|bdist\.)/.test(name)))
    );
  } catch {
    return false;
  }
}

/** Reads the files that may be programs, which excludes documents, large files, and binary files. */
const programsIn = (files: readonly ScanEntry[]): string[] =>
  files
    .filter(({ path, bytes }) => bytes <= MAX_PROGRAM_BYTES && !NO_PROGRAM.test(path))
    .map(({ source }) => readFileSync(source))
    .filter((content) => !content.includes(0))
    .map(String);

/**
 * Returns a function that checks one task. It returns the entries that are not sent although the task or a file of the
 * folder names them, each entry only for the first such task.
 * @param files those that the program may use
 */
export function missingInputFinder(scan: Scan, files = scan.files) {
  const omitted = [...scan.withReason('git-rule', 'personal'), ...scan.withReason('link')]
    .map(shownPath)
    .filter((path) => !NO_INPUT.test(path));
  const find = mentionFinder(omitted);
  const built = scan.withReason('git-rule', 'personal').filter(isBuildFolder).map(shownPath);
  const namedInFiles = [...new Set(find(omitted.length === 0 ? [] : programsIn(files)).flat())].filter(
    (path) => !built.includes(path),
  );
  const reported = new Set<string>();
  /** For each list, its entries that are not reported yet, and the folders of the last task that needed none of them. */
  const open = new Map<readonly string[], { readonly paths: readonly string[]; readonly folders: string }>();
  /**
   * @param written the folders that the task writes
   * @param links the places of its data. A user who names a part of a folder there has decided on that folder
   */
  return (texts: readonly string[], written: readonly string[], links: readonly string[]): string[] => {
    if (omitted.length === 0) return [];
    const folders = JSON.stringify([written, links]);
    const isProvided = (path: string): boolean =>
      [...written, ...links].some((top) => isAtOrBelow(path, top)) ||
      links.some((link) => isAtOrBelow(link, path.replace(/\/$/, '')));
    const inputs = new Set<string>();
    for (const list of [namedInFiles, ...find(texts)]) {
      const known = open.get(list);
      if (known?.folders === folders) continue;
      const paths = (known?.paths ?? list).filter((path) => !reported.has(path));
      for (const path of paths) if (!isProvided(path)) inputs.add(path);
      open.set(list, { paths, folders });
    }
    for (const path of inputs) reported.add(path);
    return inputs.size === 0 ? [] : omitted.filter((path) => inputs.has(path));
  };
}
