/**
 * Makes the commands that messages suggest ready to paste. A message names a plain command, such as `synkti logs 3`.
 * Without the flags of the current command, that could act on another cluster, or on AWS instead of a rehearsal.
 *
 * Put a command on a line of its own, indented by two spaces. Such a line is read as a shell reads it, whatever surrounds it.
 * The texts that nodes store, values in JSON, and a few errors are single lines. There, a command follows a colon or
 * stands in backticks, and punctuation ends it. Anywhere else in a sentence, it is only a mention.
 */
import { TASK_OPTIONS } from '@synkti/core/tasks/queue/input/task-options';
import { shellWord } from '@synkti/core/text/split-command';
import { wrap } from '../layout.ts';
import type { ClusterAccess } from './open.ts';

/** The flags that select a cluster, as far as the user has given them. */
export type Selection = { readonly [K in keyof ClusterAccess]: ClusterAccess[K] | undefined } & {
  readonly bucket?: string | undefined;
};

/** The commands that take `--cluster`. A test compares them with the command line. */
export const CLUSTER_COMMANDS =
  'up down status ui incidents incident savings forecast doctor drain replace scale update pause resume avoid-zone drill exec logs run submit tasks secrets'.split(
    ' ',
  );

/** The flags of `run` that take no value, which tell where its program starts. A test compares these too. */
export const RUN_SWITCHES = [
  ...'dry-run rehearse wait detach git active local json no-color'.split(' '),
  ...TASK_OPTIONS.flatMap(([, { flag, parts = {} }]) =>
    [flag, ...Object.values(parts)].flatMap((one) => (one?.[2] === 'switch' ? one[0].slice(2) : [])),
  ),
];

const NAME = `(?:npx )?synkti (?:${CLUSTER_COMMANDS.join('|')}|verify-aws|init tasks --from)(?![\\w-])`;
const START = `(?:${NAME}|aws (?!sso |configure)[a-z0-9-]+ [a-z])`;
/** A word of a shell. Quotes and backslashes can continue it on the next line. */
const WORD = String.raw`(?:'[^']*'|"(?:[^"\\]|\\[^])*"|\\[^]|[^ \n\u001b])+`;
const LINE = `(?<=^ {2})(?=${START})${WORD}(?: +${WORD})*`;

const AWS = 'aws (?:s3 (?:rm|rb|sync)|[a-z0-9-]+ [a-z]+-)';
/** Within a sentence, a command ends with its line or its clause. The words after ` -- ` belong to another program. */
const END = '(?: -- .*|(?=$|(?<! )[.,](?: |$)|[`)\\u001b]| \\(| && ))';
/** Messages put a user's text into quotes. An apostrophe within a word starts no quotation. */
const QUOTED = `"(?:[^"\\\\\\n]|\\\\.)*"|(?<!\\w)'[^'\\n]*'(?!\\w)`;
const COMMAND = `(?<=^ *|: |\`|[&|] |\\u001b\\[\\d+m)(?:${NAME}|${AWS})(?:${QUOTED}|.)*?${END}`;

/**
 * Splits a text so that the odd parts are our commands. A user's text can look like one, so quotations are skipped, and so
 * are the arguments of the current command, which some messages repeat without quotes.
 */
function splitAtCommands(text: string, args: readonly string[]): string[] {
  const own = args
    .filter((word) => word.includes(' '))
    .map((word) => word.replace(/[^\w ]/g, (char) => (char < '\x80' ? `\\${char}` : char)));
  // An argument can equal a command of ours, which must not lose its flags.
  const skipped = [
    QUOTED,
    ...own.map((word) => `(?<!(?:: |^ +)(?=synkti [a-z-]+(?: [a-z]+)?(?:$|[ ,]|\\.(?: |$))))${word}`),
  ];
  const parts: string[] = [];
  let end = 0;
  for (const match of text.matchAll(new RegExp(`(${LINE})|${skipped.join('|')}|(${COMMAND})`, 'gm'))) {
    const [index, command] = [match.index, match[1] ?? match[2]];
    if (command === undefined) continue;
    parts.push(text.slice(end, index), command);
    end = index + command.length;
  }
  return [...parts, text.slice(end)];
}

/** A program that npx or a script of package.json has started is usually not on the user's PATH. */
const runsInNpx = (env: NodeJS.ProcessEnv): boolean => /(^|&& )["']?synkti\b/.test(env.npm_lifecycle_script ?? '');

/** Adds npx to the commands that follow a colon or stand in a line of their own, if they need it. */
export const withNpx = (text: string, env = process.env): string =>
  runsInNpx(env) ? text.replace(/(?<=^ +|: )synkti (?=[a-z])/gm, 'npx synkti ') : text;

/** Returns the words that belong to the command itself, without those of the program that it runs. */
function ownWords(words: readonly string[]): readonly string[] {
  const takesValue = (word = ''): boolean => /^--[^=]+$/.test(word) && !RUN_SWITCHES.includes(word.slice(2));
  const isProgram = (word: string, at: number): boolean =>
    words[1] === 'run' && at > 1 && !/^(-|\\\n)/.test(word) && !takesValue(words[at - 1]);
  const end = words.findIndex((word, at) => word === '--' || isProgram(word, at));
  return end < 0 ? words : words.slice(0, end);
}

/** Returns the flags of the selection that a command accepts and does not have yet. */
function missingFlags(words: readonly string[], selection: Selection): string {
  const { cluster, bucket, profile, region, endpoint } = selection;
  const has = (name: string): boolean => words.some((word) => word.split('=')[0] === `--${name}`);
  if (has('local') || has('rehearse')) return '';
  if (selection.local === true) return ' --local';
  const line = words.join(' ');
  const readsHistory = /^synkti tasks($| --| (list|show|logs|get)\b)/.test(line) && !has('cluster');
  const needsNoCluster = has('bucket') || /^synkti (verify-aws|init)/.test(line);
  const source = bucket !== undefined && readsHistory ? { bucket } : needsNoCluster ? {} : { cluster };
  const flags =
    words[0] === 'aws' ? { profile, region, 'endpoint-url': endpoint } : { ...source, profile, region, endpoint };
  return Object.entries(flags)
    .map(([name, value]) => (value === undefined || has(name) ? '' : ` --${name} ${shellWord(value)}`))
    .join('');
}

/** @param spaced the words of one command, each with the spaces before it */
function completeCommand(spaced: readonly string[], selection: Selection, env: NodeJS.ProcessEnv): string {
  if (!new RegExp(`^ *${START}`).test(spaced.join(''))) return spaced.join('');
  if (spaced[0]?.trim() === 'npx') return spaced[0] + completeCommand(spaced.slice(1), selection, {});
  const words = ownWords(spaced.map((word) => word.trimStart()));
  const isLocal = selection.local === true;
  // The AWS CLI would reach the user's real account.
  if (isLocal && words[0] === 'aws') return '(not available for the local cluster)';
  const parts = [...spaced];
  const named = words.findIndex((word, at) => word === '--cluster' && words[at + 1] === 'local');
  if (isLocal && named >= 0) parts.fill('', named, named + 2);
  parts.splice(words[1] === 'run' ? 2 : words.length, 0, missingFlags(words, selection));
  return parts.join('').replace(/^ *(?=synkti)/, runsInNpx(env) ? '$&npx ' : '$&');
}

/** A line can join several commands, redirect their output, or end with a comment. */
function completeLine(line: string, selection: Selection, env: NodeJS.ProcessEnv): string {
  const commands: string[][] = [[]];
  for (const word of line.match(new RegExp(` *${WORD}|[^]`, 'g')) ?? []) {
    if (/^ +(&&|\|\|?|>>?|<|#)$/.test(word)) commands.push([word], []);
    else commands.at(-1)?.push(word);
  }
  return commands.map((words) => completeCommand(words, selection, env)).join('');
}

/** Adds the flags to each command in a text. Applying it twice changes nothing more. */
export const completeCommands = (text: string, selection: Selection, env = process.env, args = process.argv): string =>
  splitAtCommands(text, args)
    .map((part, index) => (index % 2 === 1 ? completeLine(part, selection, env) : part))
    .join('');

/** Adds the flags only to the commands that have a line of their own, so it needs to know nothing about the text. */
export const completeCommandLines = (text: string, selection: Selection, env = process.env): string =>
  text.replace(new RegExp(LINE, 'gm'), (line) => completeLine(line, selection, env));

/** Wraps a text like `wrap`, but gives each command a line of its own, however long it is. */
export function wrapAroundCommands(text: string, width: number, head = ''): string[] {
  const indent = ' '.repeat(head.length);
  // The backticks around a command and the punctuation after it would be pasted too.
  const parts = splitAtCommands(text, process.argv).map((part, index, { length }) => {
    if (index % 2 === 1) return part.trim();
    const rest = index === 0 ? part : part.replace(/^`?[.,]?/, '');
    return (index === length - 1 ? rest : rest.replace(/`$/, '')).trim();
  });
  return parts.flatMap((part, index) => {
    const start = index === 0 || (index === 1 && parts[0] === '') ? head : indent;
    if (index % 2 === 1) return [`${start}${parts[0] === '' ? '' : '  '}${part}`];
    return part === '' ? [] : wrap(part, width, start);
  });
}
