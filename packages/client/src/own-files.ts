/**
 * Finds the files of the package that is running. It can be in a project's node_modules, in npm's global folder or cache,
 * or in the cache of the Python wheel, so a message with a fixed path would name a file that many users lack.
 */
import { existsSync } from 'node:fs';
import { dirname, isAbsolute, join, relative, sep } from 'node:path';
import { fileURLToPath } from 'node:url';

export function packageRoot(): string {
  // This file is in dist/, or in packages/client/src/ if the program runs from source.
  const here = dirname(fileURLToPath(import.meta.url));
  return join(here, existsSync(join(here, '../examples')) ? '..' : '../../..');
}

/**
 * Returns a path that works in the current folder.
 * @param path from the package's root, such as `docs/llm.md#choose-the-gpus`
 */
export function packagePath(path: string): string {
  const whole = join(packageRoot(), path);
  try {
    const short = relative(process.cwd(), whole);
    return short === '' || short.split(sep)[0] === '..' || isAbsolute(short) ? whole : short;
  } catch {
    // The current folder may have been deleted.
    return whole;
  }
}
