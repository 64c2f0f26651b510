/** Selects the tests that watch mode runs after a change. */
import { importsOf } from './imports.ts';
import type { Source } from './sources.ts';

/** Returns the files that import each file. Ignores imports of types, because they do not exist at run time. */
function importersOf(files: readonly Source[]): ReadonlyMap<string, readonly string[]> {
  const importers = new Map<string, string[]>();
  for (const file of files) {
    for (const { target, typeOnly } of importsOf(file)) {
      if (target !== null && !typeOnly) importers.set(target, [...(importers.get(target) ?? []), file.path]);
    }
  }
  return importers;
}

/** Returns the tests with the shortest chain of imports to the changed file. */
export function nearestTests(changed: string, files: readonly Source[]): string[] {
  const importers = importersOf(files);
  const seen = new Set([changed]);
  let level = [changed];
  while (level.length > 0) {
    const tests = level.filter((path) => path.endsWith('.test.ts'));
    if (tests.length > 0) return tests;
    level = [...new Set(level.flatMap((path) => importers.get(path) ?? []))].filter((path) => !seen.has(path));
    for (const path of level) seen.add(path);
  }
  return [];
}
