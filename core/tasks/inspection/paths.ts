/** Turns the paths that a user or a link names into paths in the task's working folder. */
import { isAtOrBelow } from '../queue/files/file-names.ts';

/** Pairs of another name for a folder, such as its path in a container, and its path in the working folder. */
export type Aliases = readonly (readonly [name: string, path: string])[];

/**
 * Returns the names on the way from the working folder, which can include `..`. Returns null for an absolute path that is
 * outside the task's folders.
 */
export function namesOf(path: string, aliases: Aliases): string[] | null {
  const alias = aliases.find(([name]) => isAtOrBelow(path, name));
  if (alias === undefined && path.startsWith('/')) return null;
  const inner = alias === undefined ? path : `${alias[1]}${path.slice(alias[0].length)}`;
  return inner.split('/').filter((name) => name !== '' && name !== '.');
}
