import * as fc from 'fast-check';
import { expect, it } from 'vitest';
import { ExactJson } from '../tasks/exact-json.ts';

const again = (text: string): string => ExactJson.stringify(ExactJson.parse(text));

it('keeps an integer of any length beside any other JSON', () => {
  fc.assert(
    fc.property(fc.jsonValue(), fc.bigInt(), (value, integer) => {
      const text = `[${JSON.stringify(value)},${integer},${JSON.stringify(`\\" NaN ${integer} \\`)}]`;
      expect(again(text)).toBe(text);
      expect(ExactJson.parse(text)?.toValue()).toEqual(JSON.parse(text));
    }),
  );
});

it('keeps the digits in a result that is printed without indentation', () => {
  const text = `[${Array(1_000).fill('9007199254740993')}]`;
  expect(ExactJson.stringify([ExactJson.parse(text)], 2)).toBe(`[\n  ${text}\n]`);
});

it('leaves the digits of fractions to the built-in parser', () => {
  expect(again('[0.50000000000000000001,10000000000000000000e-19]')).toBe('[0.5,1]');
});

it.each(['{NaN : 1}', '{12345678901234567890: 1}', '012345678901234567890', '[NaNa]', '[1 NaN]', '"NaN'])(
  'rejects %s',
  (text) => {
    expect(ExactJson.parse(text)).toBe(null);
  },
);
