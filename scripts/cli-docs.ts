/** Writes docs/cli.md from the help of the commands. */
import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { reference } from '@synkti/cli/reference';

await writeFile(join(import.meta.dirname, '..', 'docs', 'cli.md'), await reference());
