/**
 * Lists the Python modules of a sealed virtual environment, and guesses which of them a program imports. The guess only
 * decides what is compiled first. A setup has written these folders, so nothing here follows a link.
 */
import { readdir } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import { MIB } from '@synkti/core/units';
import { readRegularFile } from '../files/open-folder.ts';

export interface InstalledModules {
  readonly sitePackages: string;
  /** The paths of all `.py` files, relative to that folder. */
  readonly paths: ReadonlySet<string>;
  /** The names of the `.dist-info` folders. */
  readonly distributions: readonly string[];
}

const MAX_MODULES = 200_000;
const MAX_TEXT_BYTES = 4 * MIB;
/**
 * Matches an import without indentation, which depends on no condition. The names of a `from` can span lines in
 * parentheses.
 */
const TOP_LEVEL_IMPORT = /^(?:import ([\w.]+)|from (\.*)([\w.]*) import (\([^()]*\)|.*))/gm;

const subfolders = async (folder: string): Promise<string[]> =>
  (await readdir(folder, { withFileTypes: true })).filter((entry) => entry.isDirectory()).map(({ name }) => name);

const readText = (path: string): Promise<string> => readRegularFile(path, MAX_TEXT_BYTES).then(String, () => '');

/** Lists the modules and distributions of an environment. Returns null if it has no `site-packages`. */
export async function listModules(prefix: string): Promise<InstalledModules | null> {
  let sitePackages = prefix;
  for (const pattern of [/^lib$/, /^python3\.\d+t?$/, /^site-packages$/]) {
    const name = (await subfolders(sitePackages)).find((one) => pattern.test(one));
    if (name === undefined) return null;
    sitePackages = join(sitePackages, name);
  }
  const paths = new Set<string>();
  const folders = [''];
  for (const folder of folders) {
    for (const entry of await readdir(join(sitePackages, folder), { withFileTypes: true }).catch(() => [])) {
      if (entry.isDirectory() && entry.name !== '__pycache__') folders.push(join(folder, entry.name));
      else if (entry.isFile() && entry.name.endsWith('.py')) paths.add(join(folder, entry.name));
    }
    if (paths.size > MAX_MODULES) break;
  }
  return { sitePackages, paths, distributions: folders.filter((folder) => /^[^/]+\.dist-info$/.test(folder)) };
}

/** Yields the modules that `import NAME` loads for the packages that no other one requires, in Python's order. */
export async function* likelyImports(modules: InstalledModules): AsyncGenerator<string> {
  const seen = new Set<string>();
  const stack = (await topLevelPackages(modules)).flatMap((name) => moduleFiles(name, modules)).reverse();
  for (let path = stack.pop(); path !== undefined; path = stack.pop()) {
    if (seen.has(path)) continue;
    seen.add(path);
    yield path;
    const names = parseImports(await readText(join(modules.sitePackages, path)), dirname(path));
    for (const file of names.flatMap((name) => moduleFiles(name, modules)).reverse()) stack.push(file);
  }
}

/** Returns the files of a module and of the packages above it. Its name has slashes in place of dots. */
function moduleFiles(name: string, { paths }: InstalledModules): string[] {
  const parts = name.split('/', 20);
  const names = parts.map((_, index) => parts.slice(0, index + 1).join('/'));
  return names.flatMap((one) => [`${one}/__init__.py`, `${one}.py`].find((path) => paths.has(path)) ?? []);
}

/** Returns the names of the modules that a source file in `folder` imports, with slashes in place of dots. */
function parseImports(source: string, folder: string): string[] {
  return [...source.matchAll(TOP_LEVEL_IMPORT)].flatMap(([, plain, dots = '', from = '', members = '']) => {
    if (plain !== undefined) return plain.replaceAll('.', '/');
    const base = join(dots === '' ? '' : join(folder, '../'.repeat(dots.length - 1)), from.replaceAll('.', '/'));
    // Each member can be a module.
    return [base, ...(members.match(/\w+/g) ?? []).map((member) => `${base}/${member}`)];
  });
}

/** Returns the importable names of the distributions that no other one requires. The user has asked for these. */
async function topLevelPackages({ sitePackages, distributions }: InstalledModules): Promise<string[]> {
  const normalized = (name: string): string => name.replace(/[-_.]+/g, '_').toLowerCase();
  const required = new Set(['pip', 'setuptools']);
  for (const info of distributions) {
    const metadata = await readText(join(sitePackages, info, 'METADATA'));
    for (const [line, name = ''] of metadata.matchAll(/^Requires-Dist: ([\w.-]+).*/gm))
      if (!line.includes('extra ==')) required.add(normalized(name));
  }
  const names = new Set<string>();
  for (const info of distributions.filter((one) => !required.has(normalized(one.split('-')[0] ?? '')))) {
    const record = await readText(join(sitePackages, info, 'RECORD'));
    for (const [, name = ''] of record.matchAll(/^(\w+)(?:\/__init__)?\.py,/gm)) names.add(name);
  }
  return [...names];
}
