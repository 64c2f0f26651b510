/**
 * Decides from the code of a task whether R gets SIGUSR1. R then runs its exit handlers, saves its variables to `.RData`,
 * and quits with code 2 (`?Signals` in R). A script that loads this file continues from there. Any other script would
 * only get a stray file in its output, and its caller would see a failure.
 *
 * The rules prefer to send the signal, because a stray file costs less than the task's progress.
 */

const SAVES_OR_RESUMES = [
  // The name `results.RData` and the pattern `\\.RData$` are about other files.
  /(?<![\w*.\\})-])\.RData\b/,
  /\.Last\s*(<<?-|=)|["']\.Last["']/,
  /\bon\.exit\(\s*(\{[^}]{0,500})?[\w.]{0,40}(save|checkpoint)/i,
  /\bonexit\s*=\s*T/,
  /\bSIGUSR1\b/,
];
/** Such a call adds the extension to a name. */
const EXTENSION = /\bpaste0?\((?:[^()\n]|\([^()\n]{0,200}\)){0,200},\s*["']\.RData["']/g;
/** A script can tell only in these ways that R has restored its variables. */
const LOOKS_FOR_VARIABLES = /(?<![\w.])(exists|get0|mget|ls|objects|try|tryCatch)\s*\(/;
const LOOP = /(?<![\w.])for\s*\(\s*[\w.]+\s+in\s/;
/** A loop that begins at its first step, however far an earlier execution has come. */
const LOOP_FROM_START = new RegExp(
  String.raw`${LOOP.source}\s*([01]L?\s*:|(seq_len|seq_along|list\.files|dir|Sys\.glob|c)\(|[\w.]+\s*\))`,
  'g',
);
const MAY_SKIP_STEPS = /(?<![\w.])(while|repeat|next|setdiff)(?![\w.])|%in%/;
/** A test such as `if (!exists("total"))`, and the code that gives variables their first values. */
const GUARD = /\bif\s*\(\s*!?exists\(\s*["'][\w.]+["']\s*\)\s*\)/g;
const FIRST_VALUES = new RegExp(String.raw`${GUARD.source}\s*(\{[^}]{0,2000}|.{0,200})`, 'g');
const ASSIGNED = /(?<![\w.])[\w.]+(?=\s*(<-|=))/g;
const CONDITION = /(?<![\w.])if\s*\(.{0,200}/g;
const NO_RESTORE: ReadonlySet<string> = new Set(['--no-restore', '--no-restore-data', '--vanilla']);

const withoutComments = (code: string): string => code.replace(/(^|\s)#.*/g, '$1');

/**
 * Checks if the loops of a script do all their steps again. With restored variables, it would count the finished steps
 * twice, whereas a start from nothing gives the right result and takes no longer.
 */
function repeatsAllSteps(code: string): boolean {
  const start = code.search(LOOP);
  if (start < 0 || MAY_SKIP_STEPS.test(code)) return false;
  const loops = code.slice(start);
  if (LOOP.test(loops.replace(LOOP_FROM_START, ''))) return false;
  const restored = new Set((code.match(FIRST_VALUES) ?? []).flatMap((text) => text.match(ASSIGNED) ?? []));
  const conditions = loops.replace(GUARD, '').match(CONDITION) ?? [];
  return !conditions.some((text) => restored.size === 0 || text.split(/[^\w.]+/).some((word) => restored.has(word)));
}

/** The start script of R encodes the spaces in its arguments. */
export const decodeArguments = (command: readonly string[]): string[] =>
  command.map((word) => word.replaceAll('~+~', ' '));

/** Returns the file that R runs, or undefined if its code comes from its arguments or its standard input. */
export function mainScript(command: readonly string[]): string | undefined {
  const index = command.findIndex((word) => word === '-f' || word.startsWith('--file=') || word === '--args');
  const word = command[index] ?? '--args';
  const path = word === '--args' ? undefined : word === '-f' ? command[index + 1] : word.slice('--file='.length);
  return path === '-' || path?.startsWith('/dev/') === true ? undefined : path;
}

/** Returns the paths of the R files that some code names, as in `source("state.R")` or `R < main.R`. */
export const mentionedScripts = (code: string): string[] =>
  withoutComments(code)
    .split(/[\s"'`()<>=,;|&]+/)
    .filter((word) => /\.(R|r|Rmd)$/.test(word));

/**
 * @param command the arguments of R. Unlike Rscript, R and `R CMD BATCH` load `.RData` by themselves.
 * @param code the texts of its scripts, of the shell scripts above it, and of their arguments
 */
export function expectsSignal(command: readonly string[], code: readonly string[]): boolean {
  const restores = command.findLast((word) => word === '--restore' || NO_RESTORE.has(word)) ?? '--restore';
  const texts = code.map((text) => withoutComments(text).replace(EXTENSION, ''));
  if (texts.some((text) => SAVES_OR_RESUMES.some((pattern) => pattern.test(text)))) return true;
  return restores === '--restore' && texts.some((text) => LOOKS_FOR_VARIABLES.test(text) && !repeatsAllSteps(text));
}
