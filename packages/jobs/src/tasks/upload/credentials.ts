/** Applies the filter of core/text/credentials.ts to the files of this machine. */
import { readFileSync, realpathSync, statSync } from 'node:fs';
import { dirname, join, relative, resolve, sep } from 'node:path';
import { credentialsProblem, mayHoldCredentials, type UploadedFile } from '@synkti/core/text/credentials';
import { printable } from '@synkti/core/text/printable';
import { UserError } from '@synkti/core/text/user-error';
import { IGNORE_FILE } from '../download/download-rules.ts';
import { rulesAround, rulesOf, verdictOn } from './ignore-rules.ts';

/** @param paths those that the filter sees. The name of a folder can give a file away, as in `.aws/credentials`. */
export const uploadedFile = (source: string, bytes: number, paths: readonly string[]): UploadedFile => ({
  paths: paths.map((path) => path.replaceAll(sep, '/')),
  bytes,
  read: () => readFileSync(source, 'latin1'),
});

/** Returns the refusal of a folder with such files, without its last period. */
export const credentialsRefusal = (folder: string, paths: readonly string[]): string =>
  `${printable(folder === '.' ? 'the current directory' : folder)} ${credentialsProblem(paths, printable(join(folder, IGNORE_FILE)))}`;

/**
 * Checks files of the current folder that another program uploads. Returns those that it must leave out.
 * @throws UserError if no `.synktiignore` decides on a file that may hold credentials
 */
export function screenFiles(paths: readonly string[]): string[] {
  const root = realpathSync('.');
  const suspects = paths.flatMap((path) => {
    const source = resolve(root, path);
    const stats = statSync(source, { throwIfNoEntry: false });
    if (!stats?.isFile() || !mayHoldCredentials(uploadedFile(source, stats.size, [source, realpathSync(source)])))
      return [];
    const rules = [];
    for (let at = dirname(source); at.length > root.length; at = dirname(at)) rules.push(...rulesOf(at, false));
    return { path, source, verdict: verdictOn(source, false, [...rules, ...rulesAround(root)], 'own') };
  });
  const undecided = suspects.flatMap(({ source, verdict }) => (verdict === null ? relative(root, source) : []));
  if (undecided.length > 0) throw new UserError(`The workflow ${credentialsProblem(undecided.sort(), IGNORE_FILE)}.`);
  return suspects.flatMap(({ path, verdict }) => (verdict === 'ignored' ? path : []));
}
