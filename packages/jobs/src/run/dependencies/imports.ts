/** Finds the modules of other packages that a program imports. */
import { existsSync } from 'node:fs';
import { join, posix } from 'node:path';
import type { Project } from '../project.ts';
import { listAt, tableAt, textsAt, valueAt } from '../tables.ts';
import { type Environment, providerOf, readTextOrEmpty, withDependencies } from './environment.ts';
import { isStandardModule, packageNamesFor } from './module-names.ts';
import { foldersUpToRoot, type PackageRequest } from './source.ts';
import { packageName } from './versions.ts';

const IMPORT = /^(?:import[ \t]+([\w., \t]+)|from[ \t]+([\w.]+)[ \t]+import[ \t]*(\([^)]*|.*))/gm;
const COMMENT = /("""|''')[\s\S]*?\1|#.*/g;
/** Matches a block of `try` or `if`, in which an import can be optional. */
const CONDITIONAL_BLOCK = /^([ \t]*)(?:try|except|if(?! __name__)|elif|else)\b.*\n(?:\1[ \t].*\n?|[ \t]*\n)*/gm;
/** Matches a block of `try`, and then its first handler if that catches a failed import. */
const GUARDED_BLOCK =
  /^([ \t]*)try:(.*\n(?:\1[ \t].*\n|[ \t]*\n)*)\1except\b(?: *:|.*(?:ImportError|ModuleNotFoundError|\bException))(.*\n?(?:\1[ \t].*\n?)*)/gm;
/** Matches the module in `celery -A tasks`, `flask --app shop`, and `uvicorn shop.main:app`. */
const NAMED_APP = /\s(?:-A|--app)[ =]([\w.]+)|\s([\w.]+):[A-Za-z_]/g;
const MAX_FILES = 300;

/** Returns the text of a source file, or the code cells of a notebook. */
export function readCode({ root }: Project, path: string): string {
  const text = readTextOrEmpty(root, path).replace(/^\ufeff/, '');
  if (!path.endsWith('.ipynb')) return text;
  try {
    const cells = listAt(JSON.parse(text), 'cells').filter((cell) => valueAt(cell, 'cell_type') === 'code');
    return cells.map((cell) => textsAt(cell, 'source').join('')).join('\n');
  } catch {
    // Its execution reports a damaged notebook.
    return '';
  }
}

/**
 * Returns the dotted names that Python code imports at its top level, and with `isDeep` also inside its functions.
 * Imports in a block of `try` or `if` do not count, because they can be optional.
 */
function importsIn(code: string, isDeep: boolean): string[] {
  const names = (list: string): string[] => list.split(',').flatMap((one) => /[\w.]+/.exec(one)?.[0] ?? []);
  const plain = code.replace(COMMENT, '');
  const statements = (isDeep ? plain.replace(CONDITIONAL_BLOCK, '').replace(/^[ \t]+/gm, '') : plain).replace(
    /^(?:import|from) .*/gm,
    (line) => line.replace(/; */g, '\n'),
  );
  return [...statements.matchAll(IMPORT)].flatMap(([, plain = '', from, members = '']) =>
    from === undefined
      ? names(plain)
      : [from, ...names(members).map((name) => `${from}${from.endsWith('.') ? '' : '.'}${name}`)],
  );
}

/** Returns the Python files that a command starts: directly, as a module, or through a shell script or a Makefile. */
export function entryFiles(
  project: Project,
  { script, command = [] }: Pick<PackageRequest, 'script' | 'command'>,
): string[] {
  if (script !== undefined) return [script];
  const folders = foldersUpToRoot(project);
  const sent = (paths: readonly string[]): string[] => paths.filter((path) => project.has(path));
  const scripts = command.flatMap((word) => (word === 'make' ? 'Makefile' : word.endsWith('.sh') ? word : []));
  const texts = sent(scripts.map((word) => project.fromRoot(word))).map((path) => readTextOrEmpty(project.root, path));
  const targets = folders.map(({ pyproject }) => `-m ${tableAt(pyproject, 'project.scripts')[command[0] ?? ''] ?? ''}`);
  const apps = [...command.join(' ').matchAll(NAMED_APP)].map(([, flagged, served]) => `-m ${flagged ?? served}`);
  const text = [command.join(' '), ...texts, ...targets, ...apps].join('\n');
  const roots = folders.flatMap(({ path, own }) => [path, ...(own?.roots ?? [])]);
  const stems = [...text.matchAll(/-m ([\w.]+)/g)].map(([, name = '']) => name.replaceAll('.', '/'));
  const modules = stems.flatMap((stem) => [`${stem}.py`, `${stem}/__main__.py`, `${stem}/__init__.py`]);
  return sent([
    ...(text.match(/(?<![\w./-])[\w./-]+\.(py|ipynb)\b/g) ?? []).map((word) => project.fromRoot(word)),
    ...roots.flatMap((root) => modules.map((path) => posix.join(root, path))),
  ]);
}

/** Returns the top-level names of the modules that these files need from other packages. */
export const thirdPartyImports = (project: Project, scripts: readonly string[]): string[] =>
  // A module in the folder above belongs to the user too.
  followImports(project, scripts, true).unsent.filter(
    (top) => ![`${top}.py`, `${top}/__init__.py`].some((path) => existsSync(join(project.root, '..', path))),
  );

/** Returns the top-level names of the modules without which these files go on, and for which they import no substitute. */
export function optionalImports(project: Project, scripts: readonly string[]): string[] {
  const blocks = followImports(project, scripts, true).files.flatMap((path) => [
    ...readCode(project, path).replace(COMMENT, '').matchAll(GUARDED_BLOCK),
  ]);
  const names = blocks.flatMap(([, , body = '', handler = '']) =>
    /\b(raise|exit|import)\b/.test(handler.replace(/(["']).*?\1/g, ''))
      ? []
      : importsIn(body.replace(/^[ \t]+/gm, ''), false),
  );
  const own = ownModules(project);
  const tops = new Set(names.map((name) => name.replace(/\..*/, '')));
  return [...tops].filter((top) => top !== '' && top !== 'synkti' && !own.has(top) && !isStandardModule(top));
}

/** A program can extend its path, so each module of the project may be meant. */
const ownModules = (project: Project): Set<string> =>
  new Set([
    ...project.scan.files.flatMap(({ path }) => /^(.*)\.pyx?$/.exec(path)?.[1]?.split('/') ?? []),
    ...project.emptySubmodules().map((path) => posix.basename(path)),
  ]);

/**
 * Follows the project's own modules from these files. Returns their paths as `files`, and the top-level names of the
 * imported third-party modules as `unsent`.
 *
 * @param isDeep if this is true, the imports inside functions count too
 */
export function followImports(
  project: Project,
  scripts: readonly string[],
  isDeep = false,
): { readonly files: string[]; readonly unsent: string[] } {
  const files = new Set(scripts.filter((path) => /\.(py|ipynb)$/.test(path)));
  const roots = new Set([
    ...scripts.map((path) => posix.dirname(path)),
    ...foldersUpToRoot(project).flatMap(({ path, own }) => [path, ...(own?.roots ?? [])]),
  ]);
  const own = ownModules(project);
  const thirdParty = new Set<string>();
  for (const file of files) {
    for (const name of importsIn(readCode(project, file), isDeep)) {
      const dots = /^\.*/.exec(name)?.[0].length ?? 0;
      const parts = name.slice(dots).split('.');
      const [top = ''] = parts;
      if (dots === 0 && !own.has(top)) {
        if (top !== 'synkti' && !isStandardModule(top)) thirdParty.add(top);
        continue;
      }
      for (const start of dots === 0 ? roots : [posix.join(file, '../'.repeat(dots))]) {
        const stems = parts.map((_, at) => posix.join(start, ...parts.slice(0, at + 1)));
        for (const path of stems.flatMap((stem) => [`${stem}.py`, `${stem}/__init__.py`])) {
          if (files.size < MAX_FILES && project.has(path)) files.add(path);
        }
      }
    }
  }
  return { files: [...files], unsent: [...thirdParty] };
}

/** Returns the modules that these requirements do not give, as far as the environment tells what they bring along. */
export function modulesNotProvided(
  requirements: readonly string[],
  modules: readonly string[],
  environment: Environment | null,
): string[] {
  const listed = requirements.map(packageName);
  const unlisted = modules.filter((module) => !packageNamesFor(module).some((name) => listed.includes(name)));
  if (unlisted.length === 0 || listed.length === 0 || environment === null) return unlisted;
  const all = withDependencies(environment, requirements);
  return unlisted.filter(
    (module) =>
      !packageNamesFor(module).some((name) => all.has(name)) && !all.has(providerOf(environment, module)?.name ?? ''),
  );
}
