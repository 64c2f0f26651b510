/** Finds and describes the first difference of two local files, which can be binary, and larger than the memory. */
import { closeSync, openSync, readSync } from 'node:fs';
import { printable } from '@synkti/core/text/printable';
import { MIB } from '@synkti/core/units';

const NEWLINE = 0x0a;
/** How much of a long line is shown before and after the difference. */
const BEFORE_BYTES = 24;
const AFTER_BYTES = 40;
const BINARY_BYTES = 8;

/** Returns a text such as `line 3 is "91" instead of "100"`. The files must differ. */
export function firstDifference(expectedPath: string, actualPath: string): string {
  const files = [openSync(actualPath, 'r'), openSync(expectedPath, 'r')] as const;
  try {
    const { offset, line, lineStart } = locate(...files);
    const from = Math.max(lineStart, offset - BEFORE_BYTES);
    const [actual = null, expected = null] = files.map((file) => textAt(file, from, offset, from > lineStart));
    if (actual !== null && expected !== null) return `line ${line} is ${actual} instead of ${expected}`;
    const hex = (file: number): string =>
      read(file, offset, BINARY_BYTES).toString('hex').replace(/..\B/g, '$& ') || 'nothing';
    return `it has ${hex(files[0])} instead of ${hex(files[1])} at byte ${offset + 1}`;
  } finally {
    for (const file of files) closeSync(file);
  }
}

function read(file: number, position: number, length: number): Buffer {
  const buffer = Buffer.alloc(length);
  return buffer.subarray(0, readSync(file, buffer, 0, length, position));
}

function locate(one: number, other: number): { offset: number; line: number; lineStart: number } {
  let [line, lineStart] = [1, 0];
  for (let start = 0; ; start += MIB) {
    const [a, b] = [read(one, start, MIB), read(other, start, MIB)];
    let same = a.equals(b) ? a.length : 0;
    while (same < a.length && a[same] === b[same]) same++;
    for (let at = a.indexOf(NEWLINE); at >= 0 && at < same; at = a.indexOf(NEWLINE, at + 1)) {
      line++;
      lineStart = start + at + 1;
    }
    if (same < MIB) return { offset: start + same, line, lineStart };
  }
}

/** Returns the quoted part of the line around `offset`. Null: it is no text. */
function textAt(file: number, from: number, offset: number, isCut: boolean): string | null {
  const length = offset - from + AFTER_BYTES;
  const bytes = read(file, from, length);
  if (bytes.length === 0) return 'missing';
  const end = bytes.indexOf(NEWLINE);
  const goesOn = end < 0 && bytes.length === length;
  let text = bytes.toString('utf8', 0, end < 0 ? bytes.length : end);
  // A cut can fall into a character.
  if (isCut) text = text.replace(/^\ufffd{1,3}/, '');
  if (goesOn) text = text.replace(/\ufffd$/, '');
  if (bytes.includes(0) || text.includes('\ufffd')) return null;
  const quoted = printable(JSON.stringify(`${isCut ? '...' : ''}${text}${goesOn ? '...' : ''}`));
  return end < 0 && !goesOn && bytes.length === offset - from ? `${quoted} (the file ends there)` : quoted;
}
