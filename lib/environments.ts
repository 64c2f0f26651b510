/**
 * The programs of a virtual environment work only where it was created, but a task can import its packages. States have
 * the rule of `synkti submit`, which packages/jobs/src/tasks/upload/environments.ts explains. A test compares the two.
 */
import { existsSync, readdirSync } from 'node:fs';
import { join, posix } from 'node:path';

/**
 * Returns the globs that keep the unused virtual environments at the top of a folder out of its asset.
 *
 * The CDK matches a name without a slash at any depth, so `env` would drop the package `mypkg/env` too. Such a path is
 * added back, unless it is an unused environment itself. Git's syntax could anchor the name, but the CDK ignores case in it.
 */
export function excludeEnvironments(root: string, texts: readonly string[]): string[] {
  const isUnused = (path: string): boolean =>
    ['pyvenv.cfg', 'conda-meta'].some((sign) => existsSync(join(root, path, sign))) && !usesEnvironment(texts, path);
  const names = readdirSync(root).filter(isUnused);
  const namesakesIn = (folder: string): string[] =>
    readdirSync(join(root, folder), { withFileTypes: true }).flatMap((entry) => {
      const path = posix.join(folder, entry.name);
      const isMatched = names.includes(entry.name);
      if (isMatched && isUnused(path)) return [];
      return [...(isMatched ? [path] : []), ...(entry.isDirectory() ? namesakesIn(path) : [])];
    });
  const kept = names.length === 0 ? [] : namesakesIn('');
  return [...names.map(escapeGlob), ...kept.map((path) => `!${escapeGlob(path)}`)];
}

export const escapeGlob = (path: string): string => path.replace(/[\\*?[\]{}()!#]/g, '\\$&');

export function usesEnvironment(texts: readonly string[], path: string): boolean {
  const name = `(?<![\\w./-])(?:(?:\\.|\\$[\\w{}()]+)/)?${path.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}`;
  const has = (pattern: string): boolean => texts.some((text) => new RegExp(pattern).test(text));
  const isCreated =
    has(`\\b(?:venv|virtualenv|create)\\s[^;&|\\n]*?${name}/?(?![\\w./-])`) ||
    (path === '.venv' && has('\\buv (?:venv|sync|run)\\b'));
  return has(`${name}/|(?:^|[=:])${name}(?::|$)`) && !isCreated;
}
