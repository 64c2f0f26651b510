import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { jsonIn } from '../../text/json.ts';
import { numberIn, parseJson } from '../../text/json-syntax.ts';

it.each([
  ['{"data": [4, 3,]}', 'line 1, column 15, remove the comma before "]"'],
  ['{\r\n  "a": {},\r\n}', 'line 2, column 10, remove the comma before "}"'],
  ['{\n  // prices\n}', 'line 2, column 3, remove the comment'],
  ["{'a': 1}", 'line 1, column 2, use straight double quotes'],
  ['{a: 1}', 'line 1, column 2, expected a key in double quotes'],
  ['{"a": 1\n "b": 2}', 'line 2, column 2, expected "," or "}"'],
  ['{"a": True}', 'line 1, column 7, expected a value'],
  ['{"a": "C:\\Users"}', 'line 1, column 10, write the backslash twice'],
  ['{"a": "b}\n', 'line 1, column 7, the string has no closing quote'],
  ['{"a": [1]\n', 'line 1, column 10, the closing "}" is missing'],
  ['{}\n{}', 'line 2, column 1, remove the text after the end'],
])('finds the mistake in %j', (text, message) => {
  expect(() => parseJson(text, 'a.json')).toThrow(`a.json is not valid JSON: at ${message}`);
});

it('finds no mistake inside of valid JSON', () => {
  fc.assert(
    fc.property(fc.json(), (text) => {
      expect(parseJson(text, 'a.json')).toEqual(jsonIn(text));
      expect(() => parseJson(`${text}\n!`, 'a.json')).toThrow('at line 2, column 1, remove the text after the end');
    }),
  );
});

it('reads prices as AWS prints them', () => {
  expect([0.077, '0.077000', '', '0,077', null].map(numberIn)).toEqual([0.077, 0.077, NaN, NaN, NaN]);
});
