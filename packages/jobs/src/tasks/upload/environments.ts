/**
 * Virtual environments in a working folder. Their programs work only where they were created, so they are left out. But
 * a task can import the packages of one, for example with `PYTHONPATH=venv/lib/python3.12/site-packages`.
 */
import { existsSync } from 'node:fs';
import { join } from 'node:path';

/**
 * The entries that mark a folder as an environment. Environments of venv, virtualenv, and uv have the first entry, and
 * those of conda the second.
 */
const ENVIRONMENT_MARKERS = ['pyvenv.cfg', 'conda-meta'];

/** True if the folder is a virtual environment of Python, or a conda environment. */
export const isEnvironment = (folder: string): boolean =>
  ENVIRONMENT_MARKERS.some((name) => existsSync(join(folder, name)));

/**
 * Returns true if a task names a path in the environment, and does not create the environment itself.
 * lib/environments.ts has the same function.
 *
 * @param texts the command, the arguments, the setup, and the values of the variables
 * @param path relative to the working folder
 */
export function usesEnvironment(texts: readonly string[], path: string): boolean {
  const name = `(?<![\\w./-])(?:(?:\\.|\\$[\\w{}()]+)/)?${path.replace(/[.*+?^${}()|[\]\\]/g, '\\$&')}`;
  const has = (pattern: string): boolean => texts.some((text) => new RegExp(pattern).test(text));
  const isCreated =
    has(`\\b(?:venv|virtualenv|create)\\s[^;&|\\n]*?${name}/?(?![\\w./-])`) ||
    (path === '.venv' && has('\\buv (?:venv|sync|run)\\b'));
  return has(`${name}/|(?:^|[=:])${name}(?::|$)`) && !isCreated;
}
