import { readFileSync } from 'node:fs';
import { ALL_OPTIONS } from '@synkti/jobs/submit';
import { expect, it } from 'vitest';
import { optionFiles } from '../../scripts/tables/option-files.ts';

/** The formatter breaks long types into lines, and ends the last member of a broken one with a semicolon. */
const flat = (text: string) =>
  text
    .replace(/\?:\s+\|/g, '?:')
    .replace(/\s+/g, ' ')
    .replaceAll('; }', ' }');

it.each([...optionFiles()])('has an up-to-date %s. If not, run: npm run options', (path, text) => {
  expect(flat(readFileSync(new URL(`../../${path}`, import.meta.url), 'utf8'))).toBe(flat(text));
});

it('names only existing options in the rules of a row', () => {
  const named = ALL_OPTIONS.flatMap(([, { rules }]) => [...rules.replaces, ...(rules.parent?.slice(0, 1) ?? [])]);
  expect(ALL_OPTIONS.map(([name]) => name)).toEqual(expect.arrayContaining(named));
});

it('gives each flag a place of its own in the help', () => {
  const places = ALL_OPTIONS.flatMap(([, { flag, cli }]) => (flag === undefined ? [] : String(cli?.help)));
  expect(places).not.toContain('undefined');
  expect(new Set(places).size).toBe(places.length);
});
