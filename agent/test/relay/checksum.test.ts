import { expect, it } from 'vitest';
import { checksum } from '../../relay/checksum.ts';

it('depends on each character and on the sum before, and not on earlier calls', () => {
  const text = '文a'.repeat(4_101).slice(1);
  const changed = [0, 1, 8_191, 8_192, 8_200].map((at) => `${text.slice(0, at)}b${text.slice(at + 1)}`);
  const short = checksum('a', 0);
  expect(new Set([checksum(text, 1), ...[text, ...changed].map((one) => checksum(one, 0))]).size).toBe(7);
  expect(checksum('a', 0)).toBe(short);
});
