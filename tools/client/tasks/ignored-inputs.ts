/**
 * Finds what a task probably reads, although its working folder is sent without it. Git often ignores the data, and a
 * workflow that looks for its inputs with a pattern then succeeds with an empty result.
 */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { isAtOrBelow } from '../../../core/tasks/queue/file-names.js';
import { several } from '../../../core/text/format.js';
import { MIB } from '../../../core/units.js';
import { nameFinder } from './mentions.js';
import type { Selection } from './workdir-files.js';

/** Caches and settings of tools. */
const NO_INPUT = /(^|\/)(\.[^/]+|__pycache__|node_modules|[^/]+\.(pyc|egg-info))\/?$/;
/** Documents and ignore rules can name a file without reading it. */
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

/**
 * Returns a function that checks one task, given its texts and its output folder. That function returns the end of a
 * sentence if the task or a file of the folder names an entry that is not sent, and otherwise null.
 */
export function missingInputFinder({ files, ignoredByGit, skipped }: Selection) {
  const omitted = [...ignoredByGit, ...skipped].filter((path) => !NO_INPUT.test(path));
  const programs = (omitted.length === 0 ? [] : files)
    .filter(({ path, bytes }) => bytes <= MAX_PROGRAM_BYTES && !NO_PROGRAM.test(path))
    .map(({ source }) => readFileSync(source))
    .filter((content) => !content.includes(0));
  const find = mentionFinder(omitted);
  const namedInFiles = [...new Set(find(programs.map(String)).flat())];
  /** For each output folder, the lists that are known to lie in it. */
  const harmless = new Map<string | undefined, Set<readonly string[]>>();
  return (texts: readonly string[], output: string | undefined): string | null => {
    const known = harmless.get(output) ?? new Set();
    const lists = [namedInFiles, ...find(texts)].filter((list) => !known.has(list));
    const inputs = new Set(lists.flat().filter((path) => output === undefined || !isAtOrBelow(path, output)));
    if (inputs.size === 0) {
      for (const list of lists) known.add(list);
      harmless.set(output, known);
      return null;
    }
    const named = omitted.filter((path) => inputs.has(path));
    const [first = ''] = named;
    const fix = skipped.includes(first)
      ? `It links to another place. Replace the link with a copy, or confirm with the line "${first}" in .synktiignore`
      : `Git ignores it. Add a line to .synktiignore: "!${first}" sends it, and "${first}" leaves it out`;
    const others = named.length === 1 ? '' : ` Also decide on ${several(named.slice(1))}.`;
    return `the task may read ${first}, which would not be sent. ${fix}.${others} For large inputs, use "data"`;
  };
}
