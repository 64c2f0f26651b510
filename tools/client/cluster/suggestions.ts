/**
 * Makes the commands that messages suggest ready to paste. A message names a plain command, such as `synkti logs 3`.
 * Without the flags of the current command, that could act on another cluster, or on AWS instead of a rehearsal.
 */
import { wrap } from '../../../core/text/format.js';
import { shellWord } from '../../../core/text/split-command.js';
import type { ClusterAccess } from './open.js';

/** The flags that select a cluster, as far as the user has given them. */
export type Selection = { readonly [K in keyof ClusterAccess]: ClusterAccess[K] | undefined };

/** The commands that take `--cluster`. A test compares them with the command line. */
export const CLUSTER_COMMANDS =
  'up down status ui incidents incident savings forecast doctor drain replace scale update pause resume avoid-zone drill exec logs run submit tasks secrets'.split(
    ' ',
  );

const SYNKTI = `(?<![\\w/"-]|\\b(?:of|with|like) )(?:npx )?synkti (?:${CLUSTER_COMMANDS.join('|')}|verify-aws|init tasks --from)(?![\\w-])`;
const AWS = '(?<=^|: |&& )aws (?:s3 (?:rm|rb|sync)|[a-z0-9-]+ [a-z]+-)';
/** A command ends with its line or its clause. The words after ` -- ` belong to another program. */
const END = '(?: -- .*|(?=$|(?<! )[.,](?: |$)|[`)\\u001b]| \\(| (?:to|and|or|rolls|&&) ))';
/** Messages put a user's text into quotes. An apostrophe within a word starts no quotation. */
const QUOTED = `"(?:[^"\\\\\\n]|\\\\.)*"|(?<!\\w)'[^'\\n]*'(?!\\w)`;
const COMMAND = `(?:${SYNKTI}|${AWS})(?:${QUOTED}|.)*?${END}`;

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
    ...own.map(
      (word) => `(?<!(?:: |[Rr]un |[Ss]ee |[Uu]se |^ +)(?=synkti [a-z-]+(?: [a-z]+)?(?:$|[ ,]|\\.(?: |$))))${word}`,
    ),
  ];
  const parts: string[] = [];
  let end = 0;
  for (const { index, 1: command } of text.matchAll(new RegExp(`${skipped.join('|')}|(${COMMAND})`, 'gm'))) {
    if (command === undefined) continue;
    parts.push(text.slice(end, index), command);
    end = index + command.length;
  }
  return [...parts, text.slice(end)];
}

/** Leaves out the flags that `command` already has. */
const flagsText = (flags: Readonly<Record<string, string | undefined>>, command: string): string =>
  Object.entries(flags)
    .map(([name, value]) =>
      value === undefined || command.includes(` --${name} `) ? '' : ` --${name} ${shellWord(value)}`,
    )
    .join('');

/** A program that npx or a script of package.json has started is usually not on the user's PATH. */
const runsInNpx = (env: NodeJS.ProcessEnv): boolean => /(^|&& )["']?synkti\b/.test(env.npm_lifecycle_script ?? '');

/** Adds npx to the commands that follow a colon or stand in a line of their own, if they need it. */
export const withNpx = (text: string, env = process.env): string =>
  runsInNpx(env) ? text.replace(/(?<=^ +|: )synkti (?=[a-z])/gm, 'npx synkti ') : text;

/** Adds the flags to each command in a text. Applying it twice changes nothing more. */
export function completeCommands(text: string, selection: Selection, env = process.env, args = process.argv): string {
  const { cluster, profile, region, endpoint } = selection;
  const complete = (whole: string): string => {
    const [command = '', ...program] = whole.split(' -- ');
    const flags = command.startsWith('aws ')
      ? { profile, region, 'endpoint-url': endpoint }
      : { cluster: /synkti (verify-aws|init)/.test(command) ? undefined : cluster, profile, region, endpoint };
    const npx = command.startsWith('synkti ') && runsInNpx(env) ? 'npx ' : '';
    if (selection.local === true) {
      // The AWS CLI would reach the user's real account.
      if (command.startsWith('aws ')) return '(not available for the local cluster)';
      // The flag comes first, because all words after the program of `run` are the program's.
      const plain = command.replace(/ --cluster local(?= |$)/, '');
      const local = / --local( |$)/.test(plain) ? plain : plain.replace(/(?<=synkti run)|$/, ' --local');
      return [`${npx}${local}`, ...program].join(' -- ');
    }
    return [`${npx}${command.replace(/(?<=synkti run)|$/, () => flagsText(flags, command))}`, ...program].join(' -- ');
  };
  return splitAtCommands(text, args)
    .map((part, index) => (index % 2 === 1 ? complete(part) : part))
    .join('');
}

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
