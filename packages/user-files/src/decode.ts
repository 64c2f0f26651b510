/** Turns the bytes of a file that a user wrote into text. The byte-order mark chooses the encoding, and nothing is guessed. */
import { failure, type Result, success } from '@synkti/core/result';

/** Returns the part of a line whose characters must be exact, such as a value without its comment. */
export type ExactPart = (line: string) => string;

/** For a file whose words only describe, such as the title of a table. */
export const NO_PART: ExactPart = () => '';
/** For a table whose words only describe. Excel can put a no-break space between the digits of a number. */
export const NUMBERS: ExactPart = (line) => line.match(/\d\D\d/g)?.join('') ?? '';
export const UNLESS_COMMENT: ExactPart = (line) => (/^\s*#/.test(line) ? '' : line);

const ENCODINGS: Readonly<Record<string, string>> = { '255,254': 'utf-16le', '254,255': 'utf-16be' };
/** A line of ASCII inside UTF-16LE decodes to valid characters: pairs of its letters, and then its line end as Gurmukhi. */
const APPENDED_LINE = /[\u2020-\u7e7e][\u0a0d-\u0a7e]/;

/** Returns the text without a byte-order mark, and with LF in place of a lone CR. Another encoding is an error. */
export function decodeText(bytes: Uint8Array, exactPart: ExactPart = (line) => line): Result<string> {
  const encoding = ENCODINGS[bytes.subarray(0, 2).join()] ?? 'utf-8';
  // The usual `.gitignore` for macOS has a CR as a character of the rule `Icon[\r]`.
  const text = new TextDecoder(encoding).decode(bytes).replaceAll(/\r(?!\r?\n|\])/g, '\n');
  const isWide = encoding === 'utf-16le';
  const lines = isWide || /[\0\ufffd\ufeff]/.test(text) ? text.split('\n') : [];
  const joined = lines.findIndex((line) => exactPart(line).startsWith('\ufeff'));
  if (joined >= 0)
    return failure(
      `line ${joined + 1} starts with the invisible byte-order mark of an encoding, as after joining two files. Type that line again`,
    );
  // In UTF-16LE, a line end has a zero as its last byte.
  const isAppended = (line: string, at: number): boolean =>
    line.includes('\0') || (isWide && (APPENDED_LINE.test(line) || (at === lines.length - 1 && bytes.at(-1) === 0x0a)));
  const damaged = lines.findIndex((line, at) => isAppended(line, at) || exactPart(line).includes('\ufffd'));
  if (damaged < 0) return success(text);
  const cause =
    encoding !== 'utf-8' || isAppended(lines[damaged] ?? '', damaged)
      ? 'It may have been appended with >> in another encoding, or the file is not text'
      : 'The file may have another encoding, such as Windows-1252, which Windows calls ANSI';
  return failure(
    `line ${damaged + 1} is not valid ${encoding.toUpperCase()}. ${cause}. Correct that line, and save the file as UTF-8`,
  );
}
