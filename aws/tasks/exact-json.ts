/**
 * JSON as programs write it: with integers beyond 2^53, and with Python's NaN, Infinity, and -Infinity. `JSON.parse` rounds
 * the former and rejects the latter. So these numbers pass through the
 * built-in functions as strings that start with a random mark. The mark never leaves this file.
 */
import { randomBytes } from 'node:crypto';
import { nestingDepth } from '@synkti/core/tasks/queue/fields';
import { isObject, jsonIn } from '@synkti/core/text/json';

const MARK = randomBytes(8).toString('hex');
const MARKED = new RegExp(`"${MARK}([^"]*)"`, 'g');
const NOT_FINITE = /^(NaN|-?Infinity)$/;
/** Indentation multiplies the size of a value by its depth. Beyond these limits, it helps no reader either. */
const MAX_INDENTED_CHARS = 10_000;
const MAX_INDENTED_DEPTH = 10;

/** A value that is no object. An integer that a number cannot hold, or a list, is given by its text. */
export type Leaf = string | number | boolean | { readonly digits: string } | { readonly list: string };

export class ExactJson {
  readonly #marked: unknown;
  readonly #hasMarks: boolean;
  readonly #isIndented: boolean;

  private constructor(marked: unknown, hasMarks: boolean, text: string) {
    this.#marked = marked;
    this.#hasMarks = hasMarks;
    this.#isIndented = text.length <= MAX_INDENTED_CHARS && nestingDepth(text) <= MAX_INDENTED_DEPTH;
  }

  /** Returns null if the text is not JSON. */
  static parse(text: string): ExactJson | null {
    const withMarks = markNumbers(text);
    const marked = jsonIn(withMarks);
    return marked === undefined ? null : new ExactJson(marked, withMarks !== text, text);
  }

  /** Like `JSON.stringify`, for a value that contains instances of this class. NaN and Infinity become null. */
  static stringify(value: unknown, indent = 0): string {
    const compact: string[] = [];
    const unwrap = (_: string, inner: unknown): unknown => {
      if (!(inner instanceof ExactJson)) return inner;
      return inner.#isIndented ? inner.#marked : `${MARK}#${compact.push(JSON.stringify(inner.#marked)) - 1}`;
    };
    const unmark = (text: string): string =>
      text.replace(MARKED, (_, word: string) => {
        if (word.startsWith('#')) return unmark(compact[Number(word.slice(1))] ?? '');
        return NOT_FINITE.test(word) ? 'null' : word;
      });
    return unmark(JSON.stringify(value, unwrap, indent));
  }

  /** Returns the value with the numbers of JavaScript, which round long integers. */
  toValue(): unknown {
    if (!this.#hasMarks) return this.#marked;
    return JSON.parse(JSON.stringify(this.#marked), (_, value) => (isMarked(value) ? Number(wordOf(value)) : value));
  }

  /** Visits what is not null, with names such as `eval.loss`, until `visit` returns false. */
  visitLeaves(visit: (name: string, leaf: Leaf) => boolean): void {
    const walk = (name: string, value: unknown): boolean =>
      isObject(value)
        ? Object.keys(value).every((key) => walk(name === '' ? key : `${name}.${key}`, value[key]))
        : value === null || visit(name, leafOf(value));
    walk('', this.#marked);
  }
}

const isMarked = (value: unknown): value is string => typeof value === 'string' && value.startsWith(MARK);
const wordOf = (marked: string): string => marked.slice(MARK.length);

function leafOf(value: unknown): Leaf {
  if (Array.isArray(value)) return { list: JSON.stringify(value).replace(MARKED, '$1') };
  if (!isMarked(value)) return value as Leaf;
  return NOT_FINITE.test(wordOf(value)) ? Number(wordOf(value)) : { digits: wordOf(value) };
}

function markNumbers(text: string): string {
  if (!/NaN|Infinity|\d{16}/.test(text)) return text;
  let isInString = false;
  // A pattern for a whole string would overflow the stack. A word keeps its colon, so that it cannot become a valid key.
  return text.replace(/\\.|"|[-+.\w]+(?:\s*:)?/g, (word) => {
    if (word === '"') isInString = !isInString;
    if (isInString) return word;
    const isLong = /^-?[1-9]\d*$/.test(word) && !Number.isSafeInteger(Number(word));
    return isLong || NOT_FINITE.test(word) ? `"${MARK}${word}"` : word;
  });
}
