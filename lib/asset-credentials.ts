/** Applies the filter of core/text/credentials.ts to a folder that a deployment uploads. */
import { existsSync, lstatSync, readdirSync, readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, posix, resolve, sep } from 'node:path';
import { credentialsProblem, mayHoldCredentials } from '@synkti/core/text/credentials';
import { IgnoreStrategy, Stage } from 'aws-cdk-lib';
import type { Construct } from 'constructs';
import { escapeGlob } from './environments.ts';
import { report } from './validation/finding.ts';

const IGNORE_FILE = '.synktiignore';

/**
 * Returns the globs that keep credentials out of an asset, and reports an error for those on which no `.synktiignore`
 * decides. The CDK treats a link as a whole, and a repository's history can hold anything, so each counts as one file.
 *
 * @param excluded the globs of what the asset lacks anyway
 */
export function excludeCredentials(scope: Construct, folder: string, excluded: readonly string[] = []): string[] {
  if (statSync(folder, { throwIfNoEntry: false })?.isDirectory() !== true) return [];
  const root = realpathSync(folder);
  const unsent = IgnoreStrategy.glob(root, [...excluded]);
  const outdir = resolve(Stage.of(scope)?.outdir ?? root);
  const entriesIn = (path: string): string[] =>
    readdirSync(join(root, path)).flatMap((name) => {
      const [inner, source] = [posix.join(path, name), join(root, path, name)];
      if (source === outdir || unsent.ignores(source)) return [];
      return [inner, ...(name !== '.git' && lstatSync(source).isDirectory() ? entriesIn(inner) : [])];
    });
  const entries = entriesIn('');
  const suspects = entries.filter((path) => {
    const source = join(root, path);
    return lstatSync(source).isDirectory() ? posix.basename(path) === '.git' : hasCredentials(source, new Set([root]));
  });
  const verdicts = suspects.map((path) => ({ path, verdict: verdictOn(root, join(root, path)) }));
  const undecided = verdicts.flatMap(({ path, verdict }) => (verdict === null ? path : []));
  if (undecided.length > 0) report(scope, [`${folder} ${credentialsProblem(undecided, join(folder, IGNORE_FILE))}.`]);
  const omitted = new Set(verdicts.flatMap(({ path, verdict }) => (verdict === 'included' ? [] : path)));
  // The CDK matches a name without a slash at any depth.
  const namesakes = entries.filter((path) => !omitted.has(path) && omitted.has(posix.basename(path)));
  return [...[...omitted].map(escapeGlob), ...namesakes.map((path) => `!${escapeGlob(path)}`)];
}

/** Checks a file, or all that a link leads to. @param seen the folders that need no check, by their real paths */
function hasCredentials(source: string, seen: Set<string>): boolean {
  if (!existsSync(source)) return false;
  const [real, stats] = [realpathSync(source), statSync(source)];
  if (stats.isDirectory()) {
    return (
      !seen.has(real) && seen.add(real) && readdirSync(real).some((name) => hasCredentials(join(source, name), seen))
    );
  }
  const paths = [source, real].map((path) => path.replaceAll(sep, '/'));
  return stats.isFile() && mayHoldCredentials({ paths, bytes: stats.size, read: () => readFileSync(real, 'latin1') });
}

/** The nearest `.synktiignore` with a matching line decides. */
function verdictOn(root: string, source: string): 'ignored' | 'included' | null {
  for (let at = dirname(source); ; at = dirname(at)) {
    const file = join(at, IGNORE_FILE);
    const lines = existsSync(file)
      ? readFileSync(file, 'utf8')
          .replace(/^\ufeff/, '')
          .split(/\r?\n/)
      : [];
    if (!IgnoreStrategy.git(at, ['*', '!*/', ...lines]).ignores(source)) return 'included';
    // An asset keeps the other files of an ignored folder, so such a line does not decide on one of them. But a line such as
    // `.git/` does, and it matches only what is inside.
    const rules = IgnoreStrategy.git(at, statSync(source).isDirectory() ? lines : [...lines, '!*/']);
    if (rules.ignores(source) || (statSync(source).isDirectory() && rules.ignores(join(source, 'any'))))
      return 'ignored';
    if (at === root) return null;
  }
}
