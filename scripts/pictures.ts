/** Writes the drawings of the manual to docs/images. Look at them in a browser afterwards. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { pictures } from './pictures/index.ts';

for (const [name, svg] of Object.entries(pictures()))
  writeFileSync(join(import.meta.dirname, '../docs/images', name), svg);
