/**
 * Reads JSON that users write. The messages of `JSON.parse` depend on the version of Node.js, often have no position, and
 * quote the text, which can contain secrets. So this file finds the mistake itself.
 *
 * A library such as jsonc-parser would not do. It recurses, so deeply nested input overflows the stack, and it points
 * beside a stray comma or backslash. Nodes also read their input with this file, and core/ imports no packages.
 */
import { UserError } from './user-error.ts';

/**
 * @param subject starts the message, for example `--trace a.json`
 * @param firstLine the line of the file on which `text` starts
 * @throws the result of `errorOf`, with the position of the mistake and its cause
 */
export function parseJson(
  text: string,
  subject: string,
  errorOf: (message: string) => Error = (message) => new UserError(message),
  firstLine = 1,
): unknown {
  try {
    return JSON.parse(text);
  } catch {
    if (text.trim() === '') throw errorOf(`${subject} is not valid JSON: it is empty.`);
    const { at, cause } = firstMistake(text);
    const lines = text.slice(0, at).split('\n');
    const column = (lines.at(-1)?.length ?? 0) + 1;
    throw errorOf(`${subject} is not valid JSON: at line ${firstLine + lines.length - 1}, column ${column}, ${cause}.`);
  }
}

/** Returns a number, also one in quotes, because the APIs of AWS return prices as strings. Otherwise returns NaN. */
export function numberIn(value: unknown): number {
  if (typeof value === 'string' && /^\d+(\.\d+)?$/.test(value)) return Number(value);
  return typeof value === 'number' ? value : Number.NaN;
}

interface Mistake {
  readonly at: number;
  readonly cause: string;
}

/** What the grammar allows next. `more` is a comma or the end of the enclosing object or array. */
type Expected = 'value' | 'key' | 'colon' | 'more';

const SPACE = /[ \t\r\n]*/y;
const LITERAL = /(?:true|false|null|-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)(?![\w.])/y;
const ESCAPE = /\\(?:["\\/bfnrt]|u[\da-fA-F]{4})/y;

/** Returns the position after a match that starts at `at`, or `at` if there is none. */
function skip(pattern: RegExp, text: string, at: number): number {
  pattern.lastIndex = at;
  return pattern.test(text) ? pattern.lastIndex : at;
}

function firstMistake(text: string): Mistake {
  const closers: string[] = [];
  let expected: Expected = 'value';
  let previous = 0;
  for (let at = skip(SPACE, text, 0); at < text.length; at = skip(SPACE, text, at)) {
    const char = text.charAt(at);
    const closer = closers.at(-1);
    let end: number | Mistake = at + 1;
    if (char === closer && text[previous] === ',') return { at: previous, cause: `remove the comma before "${char}"` };
    if (char === closer && (expected === 'more' || '[{'.includes(text.charAt(previous)))) {
      closers.pop();
      expected = 'more';
    } else if (expected === 'more' && char === ',' && closer !== undefined) expected = closer === '}' ? 'key' : 'value';
    else if (expected === 'colon' && char === ':') expected = 'value';
    else if (char === '"' && (expected === 'key' || expected === 'value')) {
      end = endOfString(text, at);
      expected = expected === 'key' ? 'colon' : 'more';
    } else if (expected === 'value' && (char === '{' || char === '[')) {
      closers.push(char === '{' ? '}' : ']');
      expected = char === '{' ? 'key' : 'value';
    } else if (expected === 'value' && skip(LITERAL, text, at) > at) {
      end = skip(LITERAL, text, at);
      expected = 'more';
    } else return { at, cause: causeOf(char, expected, closer) };
    if (typeof end !== 'number') return end;
    [previous, at] = [at, end];
  }
  const missing = expected === 'more' ? `the closing "${closers.at(-1)}" is missing` : 'the text ends too early';
  return { at: text.trimEnd().length, cause: missing };
}

function endOfString(text: string, start: number): number | Mistake {
  for (let at = start + 1; at < text.length && !'\r\n'.includes(text.charAt(at)); at++) {
    if (text[at] === '"') return at + 1;
    if (text.charCodeAt(at) < 0x20) return { at, cause: 'escape the control character, for example a tab as \\t' };
    if (text[at] !== '\\') continue;
    const end = skip(ESCAPE, text, at);
    if (end === at) return { at, cause: 'write the backslash twice' };
    at = end - 1;
  }
  return { at: start, cause: 'the string has no closing quote on this line' };
}

function causeOf(char: string, expected: Expected, closer: string | undefined): string {
  if (char === '/' || char === '#') return 'remove the comment';
  if (/['\u2018-\u201e]/.test(char)) return 'use straight double quotes';
  if (/\s/.test(char)) return 'replace the special space with an ordinary one';
  if (expected === 'key') return 'expected a key in double quotes';
  if (expected === 'colon') return 'expected ":"';
  if (expected === 'value') return 'expected a value, such as "text", 1.5, or true';
  return closer === undefined ? 'remove the text after the end of the value' : `expected "," or "${closer}"`;
}
