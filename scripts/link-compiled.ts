/**
 * Makes the files that the compilers have written to dist/ import each other by relative paths. Their sources import the
 * workspaces by name, but users install only one package. It also deletes the declarations that no public type needs.
 */
import { globSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { dirname, join, relative } from 'node:path';
import { fileURLToPath } from 'node:url';
import manifest from '../package.json' with { type: 'json' };

const root = join(import.meta.dirname, '..');
const dist = join(root, 'dist');
const OWN_SPECIFIER = /(?<=(?:from |import\()['"])(?:@synkti\/|\.\.?\/)[^'"]+(?=['"])/g;
const reached = new Set<string>();

/** Returns the path in dist/, without an ending. */
function compiledPath(importer: string, specifier: string): string {
  const path = specifier.startsWith('.')
    ? join(dirname(importer), specifier)
    : join(dist, relative(root, fileURLToPath(import.meta.resolve(specifier))));
  return path.replace(/\.[jt]s$/, '');
}

/** Rewrites a file, and all that it imports. @throws Error if a compiler has not written one of them */
function link(file: string, ending: '.js' | '.d.ts'): void {
  if (reached.has(file)) return;
  reached.add(file);
  const text = readFileSync(file, 'utf8').replace(OWN_SPECIFIER, (specifier) => {
    const target = compiledPath(file, specifier);
    link(target + ending, ending);
    return `./${relative(dirname(file), target)}.js`.replace('./../', '../');
  });
  writeFileSync(file, text);
}

link(join(root, manifest.main), '.js');
for (const entry of Object.values(manifest.exports)) {
  if (typeof entry !== 'string') link(join(root, entry.types), '.d.ts');
}
for (const path of globSync(join(dist, '**/*.d.ts'))) if (!reached.has(path)) rmSync(path);
