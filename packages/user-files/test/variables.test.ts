import { expect, it } from 'vitest';
import { parseVariables } from '../src/variables.ts';

const read = (text: string) => Object.fromEntries(parseVariables(text, '.env', () => {}));

it.each([
  ['A=1\nB=two words \n\nC=\n', { A: '1', B: 'two words', C: '' }],
  ['A=1\r\nB=2\r\n', { A: '1', B: '2' }],
  ['# first\n  # second\n   \nA=1 # third\nB=x#y', { A: '1', B: 'x#y' }],
  [
    'DEBUG\nDATABASE_URL=postgres://u:p#w@h/d?a=b\nLAST',
    { DEBUG: null, DATABASE_URL: 'postgres://u:p#w@h/d?a=b', LAST: null },
  ],
  ['export A=1\n B = 2', { A: '1', B: '2' }],
  [
    `A="x # y" # z\nB='it\\n'\nC="a\\nb"\nD="{\\"a\\": 1}"\nE={"a": 1}`,
    { A: 'x # y', B: 'it\\n', C: 'a\nb', D: '{"a": 1}', E: '{"a": 1}' },
  ],
  ['KEY="-----BEGIN\nabc==\n-----END"\nA=1', { KEY: '-----BEGIN\nabc==\n-----END', A: '1' }],
  [`A="open\nB='tis\nC="x" y`, { A: '"open', B: "'tis", C: '"x" y' }],
])('reads %j', (text, expected) => {
  expect(read(text)).toEqual(expected);
});

it.each([
  ['A=1\n\nunset B\nC=2', { A: '1', C: '2' }, 'line 3 is ignored'],
  ['password: secret', {}, 'line 1 is ignored'],
  ['=secret', {}, 'line 1 is ignored'],
  ['B=2\nA=1#secret', { A: '1#secret', B: '2' }, 'line 2: the value of A includes "#"'],
  ['A="x" secret', { A: '"x" secret' }, 'line 1: the value of A includes its quotes'],
])('warns about %j, without the value', (text, expected, warning) => {
  const warnings: string[] = [];
  expect(Object.fromEntries(parseVariables(text, '.env', (one) => warnings.push(one)))).toEqual(expected);
  expect(warnings).toEqual([expect.stringContaining(`.env, ${warning}`)]);
  expect(warnings[0]).not.toContain('secret');
});

it('does not warn about values that all tools read alike', () => {
  parseVariables('A="1#c"\nB=1 # c\n# unset B', '.env', (warning) => expect.unreachable(warning));
});
