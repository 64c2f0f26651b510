/**
 * Finds the runtimes that must not get SIGUSR1. Node.js, Ruby, and PHP catch it whatever their program does, and without a
 * handler of the program, Node.js opens its debugger and the others end. Only the source shows whether there is one.
 */
import { posix } from 'node:path';
import { RUNTIMES, type Runtime } from '@synkti/core/stop/known-programs';
import jsTokens from 'js-tokens';
import type { CodeFile, Project } from './project.ts';

const LANGUAGES: Readonly<Record<Runtime, { readonly file: RegExp; readonly inline: RegExp }>> = {
  node: { file: /\.[cm]?[jt]sx?$/, inline: /\bnode(js)?\s+(\S+\s+)*?(-e|-p|--eval|--print)\b/ },
  ruby: { file: /(\.rb|\.rake|Rakefile)$/, inline: /\bruby[\d.]*\s+(\S+\s+)*?-e\b/ },
  php: { file: /\.php$/, inline: /\bphp[\d.]*\s+(\S+\s+)*?-r\b/ },
};
const SIGNAL = /USR1\b/;
const STRING_OR_COMMENT = /("(?:[^"\\]|\\.)*"|'(?:[^'\\]|\\.)*')|(?<=^|\s)(?:\/\/.*|# .*|\/\*[\s\S]*?\*\/)/g;
/** A comment that names the signal is no handler. */
const withoutComments = (runtime: Runtime, text: string): string =>
  runtime === 'node'
    ? [...jsTokens(text)].map(({ type, value }) => (type.endsWith('Comment') ? '' : value)).join('')
    : text.replace(STRING_OR_COMMENT, '$1');
/** Many packages name the signal, although they install no handler that saves. */
const PACKAGES = /(^|\/)(node_modules|vendor)\//;

/** @param hasFolder if false, nothing suggests that a program saves at the signal, even if its source is unknown */
export function runtimesToSkip(project: Project, command: readonly string[], hasFolder: boolean): Runtime[] {
  const line = command.join(' ');
  const code = project.code().filter(({ path }) => !PACKAGES.test(path));
  const words = new Set(line.split(/[\s;&|()<>"']+/).map((word) => project.fromRoot(word)));
  return RUNTIMES.filter((runtime) => {
    const { file, inline } = LANGUAGES[runtime];
    const shebang = new RegExp(`^#!.*\\b${runtime}`);
    const sources = code.filter(({ path, text }) => file.test(path) || shebang.test(text.slice(0, 200)));
    const named = sources.filter(({ path }) => words.has(path));
    const used = named.length > 0 ? withMentioned(named, sources) : sources;
    const isReadable = used.length > 0 || inline.test(line);
    return (
      (isReadable || !hasFolder) &&
      ![line, ...used.map(({ text }) => (SIGNAL.test(text) ? withoutComments(runtime, text) : ''))].some((text) =>
        SIGNAL.test(text),
      )
    );
  });
}

/** Adds the files whose names occur in a string of these, as in an import. */
function withMentioned(start: readonly CodeFile[], all: readonly CodeFile[]): CodeFile[] {
  const nameOf = (path: string): string => posix.parse(path.replace(/\/index\.\w+$/, '')).name;
  const used = new Set(start);
  // The iteration also visits the files that are added on the way.
  for (const { text } of used) {
    const names = new Set([...text.matchAll(/["'`]([\w./@-]{1,200})["'`]/g)].map(([, path = '']) => nameOf(path)));
    for (const file of all) if (names.has(nameOf(file.path))) used.add(file);
  }
  return [...used];
}
