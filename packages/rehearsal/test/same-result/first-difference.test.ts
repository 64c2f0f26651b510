import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it } from 'vitest';
import { firstDifference } from '../../src/same-result/first-difference.ts';

const folder = mkdtempSync(join(tmpdir(), 'first-difference-'));
afterAll(() => rmSync(folder, { recursive: true }));

const MANY = 'abcdefg\n'.repeat(300_000);
const LONG = 'é'.repeat(100);

it.each([
  ['a line', 'a\n100\n', 'a\n91\n', 'line 2 is "91" instead of "100"'],
  ['a missing line', 'a\nb\n', 'a\n', 'line 2 is missing instead of "b"'],
  ['an added line', 'a\n', 'a\na\n', 'line 2 is "a" instead of missing'],
  ['a cut line', 'abc\n', 'abc', 'line 1 is "abc" (the file ends there) instead of "abc"'],
  ['control characters', 'a\n', 'a\u001b[2J\r\n', 'line 1 is "a\\u001b[2J\\r" instead of "a"'],
  ['a large file', `${MANY}1\n`, `${MANY}2\n`, 'line 300001 is "2" instead of "1"'],
  [
    'a long line',
    `${LONG}x1${LONG}`,
    `${LONG}x2${LONG}`,
    /^line 1 is "\.\.\.é{11}x2é{19}\.\.\." instead of "\.\.\.é+x1/,
  ],
  ['bytes', Buffer.from([0, 1, 2, 3]), Buffer.from([0, 1, 255]), 'it has ff instead of 02 03 at byte 3'],
  ['a shorter binary file', Buffer.from([0, 1]), Buffer.from([0]), 'it has nothing instead of 01 at byte 2'],
])('shows %s', (_, expected, actual, text) => {
  writeFileSync(join(folder, 'expected'), expected);
  writeFileSync(join(folder, 'actual'), actual);
  expect(firstDifference(join(folder, 'expected'), join(folder, 'actual'))).toMatch(text);
});
