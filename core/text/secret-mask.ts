/**
 * Hides secrets in the text that Synkti quotes from a program.
 *
 * Libraries disagree on which characters they escape in a URL or in JSON, so no list of encoded forms would be complete.
 * The text is decoded instead, and a secret that turns up in any of its readings is hidden in the original.
 */
import { jsonIn } from './json.ts';

const MASK = '***';
/** A shorter value, such as a port or the user `admin`, would hide much ordinary text. */
const MIN_LENGTH = 8;
/** This bounds the memory of a node whose tasks have ever new secrets. The longest unused parts give way. */
const MAX_PARTS = 20_000;
/** One character takes at most three bytes of UTF-8, and each byte up to four characters. */
const MAX_ENCODED_LENGTH = 12;

/** A decoded text. `starts` has the place of each of its characters in the original, followed by the original's length. */
interface Reading {
  readonly text: string;
  readonly starts: readonly number[];
}

export class SecretMask {
  readonly #parts = new Set<string>();
  #longest = 0;

  add(...secrets: readonly string[]): void {
    for (const part of secrets.flatMap(partsOf).map(withSpaces)) {
      if (part.length < MIN_LENGTH) continue;
      this.#parts.delete(part);
      this.#parts.add(part);
      this.#longest = Math.max(this.#longest, part.length);
    }
    for (const part of this.#parts) {
      if (this.#parts.size <= MAX_PARTS) break;
      this.#parts.delete(part);
    }
  }

  /** How much more text, or how many more bytes, a caller must keep before the end that it wants to quote. */
  get margin(): number {
    return MAX_ENCODED_LENGTH * this.#longest;
  }

  /** Returns the last `length` characters without secrets, also without the rest of one that starts before them. */
  hide(text: string, length = text.length): string {
    let [hidden, at] = ['', Math.max(0, text.length - length)];
    for (const [start, end] of this.#placesIn(text)) {
      if (end <= at) continue;
      if (start >= at || hidden === '') hidden += `${text.slice(at, Math.max(at, start))}${MASK}`;
      at = end;
    }
    return hidden + text.slice(at);
  }

  /** Returns a copy of an event or a log line without secrets in its free text. IDs and keywords must stay as they are. */
  hideInFields<T extends object>(fields: T): T {
    const texts = Object.entries(fields).filter(([name, value]) => FREE_TEXT.has(name) && typeof value === 'string');
    return { ...fields, ...Object.fromEntries(texts.map(([name, text]) => [name, this.hide(text)])) };
  }

  #placesIn(original: string): (readonly [start: number, end: number])[] {
    if (this.#parts.size === 0) return [];
    const places: [number, number][] = [];
    for (const { text: decoded, starts } of readingsOf(original)) {
      const text = withSpaces(decoded);
      for (const part of this.#parts) {
        for (let at = text.indexOf(part); at >= 0; at = text.indexOf(part, at + part.length)) {
          places.push([starts[at] ?? 0, starts[at + part.length] ?? original.length]);
        }
      }
    }
    return places.sort(([start, end], [otherStart, otherEnd]) => start - otherStart || otherEnd - end);
  }
}

const FREE_TEXT = new Set([
  'why',
  'problem',
  'reason',
  'message',
  'error',
  'note',
  'output',
  'stack',
  'files',
  'changedFile',
]);

/** A form's encoding has a plus sign for a space, and others keep the sign. So the two count as the same. */
const withSpaces = (text: string): string => text.replaceAll('+', ' ');

/** A setting of a connection string, such as `password=x`, `Pwd={x}`, or `AccountKey=x`. */
const PASSWORD_SETTING = /(?:password|pwd|secret|token|key) ?= ?(?:'([^']*)'|"([^"]*)"|\{([^}]*)\}|([^\s;&]+))/gi;
/** What follows the scheme of a header, or a long segment of a URL's path, which is all that protects a webhook. */
const TOKEN = /(?<=^(?:Bearer|Basic|Token) )\S+|(?<=^https?:\/\/[^\s?]{1,500}\/)[\w:-]{16,}(?=[/?\s]|$)/gim;

/** Returns a secret with the pieces that a program may print alone: its lines, JSON fields, passwords, and tokens. */
function partsOf(secret: string): string[] {
  const lines = secret.split(/[\r\n]+/).map((line) => line.trim());
  const passwords = [...secret.matchAll(/:\/\/(?:[^\s/:@]*:)?([^\s/]+)@/g)].map(([, password = '']) => password);
  const decoded = passwords.flatMap((password) => readingsOf(password).map(({ text }) => text));
  const settings = [...secret.matchAll(PASSWORD_SETTING)].map(([, ...values]) => values.join(''));
  const fields = /^\s*[[{"]/.test(secret) ? fieldsOf(jsonIn(secret)) : [];
  return [secret.trim(), ...lines, ...decoded, ...settings, ...(secret.match(TOKEN) ?? []), ...fields.flatMap(partsOf)];
}

function fieldsOf(json: unknown): string[] {
  const [open, fields] = [[json], [] as string[]];
  for (const value of open) {
    if (typeof value === 'string' || typeof value === 'number') fields.push(String(value));
    else if (typeof value === 'object' && value !== null) for (const inner of Object.values(value)) open.push(inner);
  }
  return fields;
}

type Decoder = readonly [pattern: RegExp, decode: (match: string) => string];

const CONTROLS: Readonly<Record<string, string>> = { b: '\b', f: '\f', n: '\n', r: '\r', t: '\t' };

/** Readers of a log drop its colors, which would join the pieces of a highlighted secret. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: this is the escape character of terminals
const COLORS: Decoder = [/\x1b\[[\d;]*[a-z]/gi, () => ''];
/** This also reads the strings that Python and other languages print. */
const BACKSLASHES: Decoder = [
  /\\(?:u[\da-f]{4}|x[\da-f]{2}|.)/gi,
  (match) =>
    match.length > 2
      ? String.fromCharCode(Number.parseInt(match.slice(2), 16))
      : (CONTROLS[match.slice(1)] ?? match.slice(1)),
];
/** Each match is one character of UTF-8. */
const PERCENTS: Decoder = [/%[0-7][\da-f]|%[c-f][\da-f](?:%[89ab][\da-f]){1,3}/gi, characterOf];
/** The same in the bytes that Python prints. */
const BYTES: Decoder = [
  /\\x[c-f][\da-f](?:\\x[89ab][\da-f]){1,3}/gi,
  (match) => characterOf(match.replaceAll('\\x', '%')),
];
/** A shell's trace has this for a single quote. */
const SHELL_QUOTES: Decoder = [/'\\''|'"'"'/g, () => "'"];

function characterOf(encoded: string): string {
  try {
    return decodeURIComponent(encoded);
  } catch {
    return encoded;
  }
}

/** A log in JSON can contain an error that has quoted a string itself, so backslashes are decoded up to twice. */
function readingsOf(text: string): Reading[] {
  const original = { text, starts: Array.from({ length: text.length + 1 }, (_, at) => at) };
  const plain = decoded(original, COLORS);
  const once = decoded(plain, BACKSLASHES);
  const [bytes, traced] = [decoded(plain, BYTES), decoded(plain, SHELL_QUOTES)];
  const unquoted = [
    plain,
    once,
    decoded(once, BACKSLASHES),
    bytes === plain ? once : decoded(bytes, BACKSLASHES),
    traced,
  ];
  return [...new Set([original, ...unquoted, ...[...new Set(unquoted)].map((one) => decoded(one, PERCENTS))])];
}

/** Returns the same reading if it has nothing to decode. */
function decoded(reading: Reading, [pattern, decode]: Decoder): Reading {
  const starts: number[] = [];
  let from = 0;
  const copyUpTo = (end: number): void => {
    while (from < end) starts.push(reading.starts[from++] ?? 0);
  };
  const text = reading.text.replace(pattern, (match: string, at: number) => {
    const characters = decode(match);
    copyUpTo(at);
    for (let count = 0; count < characters.length; count++) starts.push(reading.starts[at] ?? 0);
    from += match.length;
    return characters;
  });
  if (from === 0) return reading;
  copyUpTo(reading.starts.length);
  return { text, starts };
}
