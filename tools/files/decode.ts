/** Turns the bytes of a file that a user wrote into text, as editors, spreadsheets, and PowerShell save it. */
import { failure, type Result } from '../../core/result.js';

/** Returns the part of a line whose characters must be exact, such as a value without its comment. */
export type ExactPart = (line: string) => string;

export const WHOLE_LINE: ExactPart = (line) => line;

const LF = 0x0a;
const CR = 0x0d;
const UTF8 = new TextDecoder('utf-8', { fatal: true });
const ANY_UTF8 = new TextDecoder();

/**
 * Returns the text without a byte-order mark, and with LF in place of the CR of classic Mac OS. A line that is not valid
 * UTF-8 is read as Windows-1252. That is only the most likely of many code pages, so it is an error in an exact part.
 */
export function decodeText(bytes: Uint8Array, exactPart: ExactPart = () => ''): Result<string> {
  const encoding = wideEncodingOf(bytes);
  if (encoding !== null) return { ok: true, value: withLineFeeds(new TextDecoder(encoding).decode(bytes)) };
  if (isBinary(bytes)) return failure('it is not text in UTF-8. Save it in this encoding');
  const narrow = bytes.includes(0) ? withoutPadding(bytes) : bytes;
  const whole = utf8Of(narrow);
  if (whole !== null) return { ok: true, value: withLineFeeds(whole) };
  const lines: string[] = [];
  for (const line of linesOf(narrow)) {
    const exact = utf8Of(line);
    if (exact === null && exactPart(ANY_UTF8.decode(line)).includes('\ufffd')) {
      return failure(
        `line ${lines.length + 1} is not valid UTF-8, so its characters would change. The encoding is probably Windows-1252, which Windows calls ANSI. Save the file as UTF-8`,
      );
    }
    lines.push(exact ?? new TextDecoder('windows-1252').decode(line));
  }
  return { ok: true, value: withLineFeeds(lines.join('')) };
}

function utf8Of(bytes: Uint8Array): string | null {
  try {
    return UTF8.decode(bytes);
  } catch {
    return null;
  }
}

/** Returns null unless the whole file is UTF-16. A shell of Unix may have appended lines in UTF-8. */
function wideEncodingOf(bytes: Uint8Array): 'utf-16le' | 'utf-16be' | null {
  const [first, second, third, fourth] = bytes;
  if (bytes.length % 2 === 1 || (third === 0 && fourth === 0)) return null;
  if (first === 0xff && second === 0xfe) return bytes.at(-1) === LF ? null : 'utf-16le';
  return first === 0xfe && second === 0xff ? 'utf-16be' : null;
}

/** Text in any encoding has no long run of zeros, and none beside control characters. */
function isBinary(bytes: Uint8Array): boolean {
  const start = bytes.subarray(0, 1_000);
  const isZeros = (at: number): boolean => [0, 1, 2, 3].every((next) => start[at + next] === 0);
  return start.includes(0) && start.some((byte, at) => (byte > 0 && byte < 9) || isZeros(at));
}

/**
 * In Windows PowerShell, `>>` appends UTF-16 to a file in any encoding. Without its zeros and its byte-order marks, a Latin
 * text in UTF-16 is one in Windows-1252.
 */
function withoutPadding(bytes: Uint8Array): Uint8Array {
  const isMark = (at: number): boolean => (bytes[at] ?? 0) + (bytes[at + 1] ?? 0) === 0xff + 0xfe;
  return bytes.filter((byte, at) => byte !== 0 && !isMark(at) && !isMark(at - 1));
}

/** Each line keeps its end. */
function* linesOf(bytes: Uint8Array): Generator<Uint8Array> {
  const end = bytes.includes(LF) ? LF : CR;
  for (let from = 0; from < bytes.length; ) {
    const to = bytes.indexOf(end, from) + 1 || bytes.length;
    yield bytes.subarray(from, to);
    from = to;
  }
}

/** The usual `.gitignore` for macOS has a CR as a character of the rule `Icon[\r]`. */
const withLineFeeds = (text: string): string => text.replaceAll(/\r(?!\r?\n|\])/g, '\n');
