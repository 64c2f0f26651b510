/**
 * Finds what a task probably reads, although its working folder is sent without it. Git often ignores the data, and a
 * workflow that looks for its inputs with a pattern then succeeds with an empty result.
 */
import { readFileSync } from 'node:fs';
import { posix } from 'node:path';
import { isAtOrBelow } from '../../../core/tasks/queue/file-names.js';
import { several } from '../../../core/text/format.js';
import { MIB } from '../../../core/units.js';
import type { Selection } from './workdir-files.js';

/** Caches and settings of tools. */
const NO_INPUT = /(^|\/)(\.[^/]+|__pycache__|node_modules|[^/]+\.(pyc|egg-info))\/?$/;
/** Documents and ignore rules can name a file without reading it. */
const NO_PROGRAM = /(\.(md|rst)|(^|\/)\.\w+ignore)$/;
const MAX_PROGRAM_BYTES = MIB;

const literal = (text: string): string => text.replace(/[.*+?^${}()|[\]\\]/g, '\\$&');
const word = (name: string): string => `(?<![\\w.-])${literal(name)}(?![\\w-])`;

/** Matches the name of an entry or of its folder, and a pattern with its ending, such as `{sample}.fastq`. */
function mentionsOf(path: string): string[] {
  const { base, dir, ext } = posix.parse(path);
  // Thousands of files can share the first two, so the own name comes last.
  return [
    ...(dir === '' ? [] : [word(posix.basename(dir))]),
    ...(ext === '' ? [] : [`[*}][\\w.-]{0,40}${literal(ext)}(?!\\w)`]),
    word(base),
  ];
}

function namedIn(text: string, paths: readonly string[]): string[] {
  const known = new Map<string, boolean>();
  function occurs(pattern: string): boolean {
    if (!known.has(pattern)) known.set(pattern, new RegExp(pattern).test(text));
    return known.get(pattern) === true;
  }
  return paths.filter((path) => mentionsOf(path).some(occurs));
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
  const namedInFiles = namedIn(programs.join('\n'), omitted);
  return (texts: readonly string[], output: string | undefined): string | null => {
    const named = [...new Set([...namedInFiles, ...namedIn(texts.join('\n'), omitted)])].filter(
      (path) => output === undefined || !isAtOrBelow(path, output),
    );
    const [first] = named;
    if (first === undefined) return null;
    const fix = skipped.includes(first)
      ? `It links to another place. Replace the link with a copy, or confirm with the line "${first}" in .synktiignore`
      : `Git ignores it. Add a line to .synktiignore: "!${first}" sends it, and "${first}" leaves it out`;
    const others = named.length === 1 ? '' : ` Also decide on ${several(named.slice(1))}.`;
    return `the task may read ${first}, which would not be sent. ${fix}.${others} For large inputs, use "data"`;
  };
}
