/**
 * Reads files with environment variables in the forms of `docker run --env-file`, dotenv, and shells:
 *
 *     # A comment
 *     API_URL=https://example.com/#top     a comment needs a space before its `#`
 *     export GREETING='Hello, # world'     quotes are removed
 *     KEY="-----BEGIN                      quoted values can have several lines, and `\n` in double quotes is one
 *     -----END"
 *     TOKEN                                the value in the user's shell
 *
 * `util.parseEnv` of Node.js would silently cut `A=abc#123` to `abc`, and it cannot read a name without a value.
 */

const QUOTES = '"\'`';
const START = /\s*(?:export\s+)?([^\s=#][^\s=]*)[^\S\n]*(=?)[^\S\n]*/y;

/**
 * Returns the variables in order. The value is null if the file has only the name.
 * @param warn receives each line that is ignored or that other tools read differently. Values can be secret, so it gets none.
 */
export function parseVariables(text: string, file: string, warn: (text: string) => void): Map<string, string | null> {
  const found = new Map<string, string | null>();
  const whole = text.replaceAll(/\r\n?/g, '\n');
  for (let at = 0; at < whole.length;) {
    const end = endOfLine(whole, at);
    const line = whole.slice(at, end).trim();
    START.lastIndex = at;
    const [head = '', name, equals] = START.exec(whole) ?? [];
    const from = at + head.length;
    const start = at;
    at = end + 1;
    if (line === '' || line.startsWith('#')) continue;
    const place = (): string => `${file}, line ${whole.slice(0, start).split('\n').length}`;
    if (name === undefined || (equals === '' && from < end && whole[from] !== '#')) {
      warn(`${place()} is ignored, because it is not NAME=VALUE or NAME.`);
    } else if (equals === '') found.set(name, null);
    else {
      const value = valueAt(whole, from);
      if (value.doubt !== undefined) warn(`${place()}: the value of ${name} includes ${value.doubt}.`);
      found.set(name, value.text);
      at = value.end + 1;
    }
  }
  return found;
}

/** Returns a line without its comment. If its quotes leave a doubt, returns the whole line. */
export const withoutComment = (line: string): string =>
  line.replace(/^([^"'`#]*(?:"[^"\\]*"|'[^']*')?[^"'`#]*)(?<!\S)#.*/, '$1');

const endOfLine = (text: string, at: number): number => (text.indexOf('\n', at) + 1 || text.length + 1) - 1;

interface Value {
  readonly text: string;
  /** The end of the last line of the value. */
  readonly end: number;
  /** The part that Docker and this reader keep, but dotenv and Node.js drop. */
  readonly doubt?: string;
}

function valueAt(text: string, from: number): Value {
  const quote = text[from] ?? '';
  let close = quote !== '' && QUOTES.includes(quote) ? text.indexOf(quote, from + 1) : -1;
  while (quote === '"' && text[close - 1] === '\\' && close > 0) close = text.indexOf(quote, close + 1);
  const after = text.slice(close + 1, endOfLine(text, close + 1));
  if (close > 0 && /^\s*(#|$)/.test(after)) {
    const inside = text.slice(from + 1, close);
    const plain = quote === '"' ? inside.replaceAll('\\n', '\n').replaceAll('\\"', '"') : inside;
    return { text: plain, end: close + 1 + after.length };
  }
  const end = endOfLine(text, from);
  const plain = text
    .slice(from, end)
    .replace(/(^|\s+)#.*$/, '')
    .trim();
  if (close > 0) return { text: plain, end, doubt: 'its quotes, because text follows them. Quote the whole value' };
  if (!plain.includes('#')) return { text: plain, end };
  return { text: plain, end, doubt: '"#" and the text after it. Quote the value, or put a space before a comment' };
}
