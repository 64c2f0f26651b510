/** Writes the files that repeat the table of task options where it cannot be imported. A test checks that they are up to date. */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { optionFiles } from './tables/option-files.ts';

for (const [path, text] of optionFiles()) writeFileSync(join(import.meta.dirname, '..', path), text);
