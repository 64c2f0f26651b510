/** run.ts takes minutes. This notices at once that a change of the source has outdated an entry. */
import { existsSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { SABOTAGES } from './catalog.ts';

const ROOT = join(import.meta.dirname, '../../..');

it('the catalog has at least 20 sabotages, each with a name of its own', () => {
  expect(SABOTAGES.length).toBeGreaterThanOrEqual(20);
  expect(new Set(SABOTAGES.map(({ name }) => name)).size).toBe(SABOTAGES.length);
});

it.each(SABOTAGES)('"$name" applies to one place of the source', ({ file, from, to, breaks }) => {
  expect(readFileSync(join(ROOT, file), 'utf8').split(from).length - 1, `"${from}" in ${file}`).toBe(1);
  expect(to).not.toBe(from);
  expect(existsSync(join(ROOT, 'docs', breaks.split(':')[0] ?? ''))).toBe(true);
});
