/** Writes docs/options.md from the jsii assembly. `npm run jsii` runs it, and .ci/run checks that the page has not changed. */
import { readFileSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { type Assembly, optionsPage } from './options-page.ts';

const ROOT = join(import.meta.dirname, '..');
const assembly: Assembly = JSON.parse(readFileSync(join(ROOT, '.jsii'), 'utf8'));
writeFileSync(join(ROOT, 'docs/options.md'), optionsPage(assembly));
