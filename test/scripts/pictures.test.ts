import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { pictures } from '../../scripts/pictures/index.ts';
import { rows } from '../../scripts/pictures/timeline.ts';

const read = (path: string): string => readFileSync(join(import.meta.dirname, '../../docs', path), 'utf8');

it('docs/images has the current drawings (to update them, run node scripts/pictures.ts)', () => {
  for (const [name, svg] of Object.entries(pictures())) expect(read(`images/${name}`), name).toBe(svg);
});

it('the table of an interruption in docs/concepts.md has the times that the nodes compute', () => {
  const page = read('concepts.md').replace(/ +/g, ' ');
  for (const { name, phases } of rows()) expect(page).toContain(`| ${name} | ${phases[0][2]} s | ${phases[1][2]} s |`);
});
