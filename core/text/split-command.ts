import { UserError } from './user-error.ts';

/**
 * Splits a command into arguments at spaces, and supports quotes, backslashes, and variables. It rejects other shell
 * syntax, because the agent starts programs without a shell. The package shell-quote would silently drop the end of
 * `--tag v1#2 b` as a comment, and accept a quote that is never closed. @throws UserError
 */
export function splitCommand(text: string, option: string): string[] {
  const words: string[] = [];
  let word: string | null = null;
  let quote: string | null = null;
  for (let i = 0; i < text.length; i++) {
    const c = text[i] ?? '';
    if (c === '$' && quote !== "'" && VARIABLE.test(text.slice(i))) {
      const [whole = '', name] = VARIABLE.exec(text.slice(i)) ?? [];
      word = `${word ?? ''}${variable(name ?? '')}`;
      i += whole.length - 1;
    } else if (quote !== null) {
      if (c === quote) quote = null;
      else if (c === '\\' && quote === '"' && '"\\$'.includes(text[i + 1] ?? ' '))
        word = (word ?? '') + (text[++i] ?? '');
      else word = (word ?? '') + c;
    } else if (c === '"' || c === "'") {
      quote = c;
      word ??= '';
    } else if (c === '\\' && i + 1 < text.length) {
      word = (word ?? '') + (text[++i] ?? '');
    } else if (c === ' ' || c === '\t' || c === '\n') {
      if (word !== null) words.push(word);
      word = null;
    } else if ('|&;<>`$()'.includes(c)) {
      throw new UserError(
        `${option} contains "${c}", which only a shell can interpret. Put it in quotes, or use ${option} "sh -c '...'".`,
      );
    } else {
      word = (word ?? '') + c;
    }
  }
  if (quote !== null) throw new UserError(`${option} has an opening ${quote} without a closing one: ${text}`);
  if (word !== null) words.push(word);
  if (words.length === 0)
    throw new UserError(`${option} is empty. Specify the program to run, such as "node server.js".`);
  return words;
}

const VARIABLE = /^\$(?=\w+|\{\w+\})\{?(\w+)\}?/;

/** Arguments cannot contain this character, so it marks a variable. */
const MARK = '\0';
const variable = (name: string): string => `${MARK}${name}${MARK}`;

/** A shell replaces the variables, because each node has its own values. */
export function withVariables(words: readonly string[]): readonly string[] {
  if (!words.some((word) => word.includes(MARK))) return words;
  const quoted = words.map((word) =>
    word
      .split(MARK)
      .map((part, i) => (i % 2 === 1 ? `"$${part}"` : part === '' ? '' : `'${part.replaceAll("'", `'\\''`)}'`))
      .join(''),
  );
  return ['/bin/sh', '-c', `exec ${quoted.map((word) => word || "''").join(' ')}`];
}

/** Quotes a text as one word of a shell, for commands that users copy. */
export const shellWord = (word: string): string =>
  /^[\w./:=@%+,-]+$/.test(word) ? word : `'${word.replaceAll("'", `'\\''`)}'`;
