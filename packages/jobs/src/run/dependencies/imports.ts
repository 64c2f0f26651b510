/** Finds the modules of other packages that a program imports. */
import { posix } from 'node:path';
import { isPython, type Source } from '../inputs/code-text.ts';
import type { Project } from '../project.ts';
import { tableAt } from '../tables.ts';
import { type Environment, providerOf, readTextOrEmpty, withDependencies } from './environment.ts';
import { isStandardModule, packageNamesFor } from './module-names.ts';
import { foldersUpToRoot, type PackageRequest } from './source.ts';
import { packageName } from './versions.ts';

const IMPORT = /(?:^|[:;])[ \t]*(?:import[ \t]+([\w., \t]+)|from[ \t]+(\w[\w.]*)[ \t]+import[ \t]*(\([^)]*|[^;\n]*))/gm;
const LONG_STRING = /("""|''')[\s\S]*?\1/g;
/** Matches a block of `try` or `if`, in which an import can be optional. */
const CONDITIONAL_BLOCK = /^([ \t]*)(?:try|except|if(?! __name__)|elif|else)\b.*\n(?:\1[ \t].*\n?|[ \t]*\n)*/gm;
/** Matches the module in `celery -A tasks`, `flask --app shop`, and `uvicorn shop.main:app`. */
const NAMED_APP = /\s(?:-A|--app)[ =]([\w.]+)|\s([\w.]+):[A-Za-z_]/g;

/** Returns the top-level module behind each name that Python code imports. */
export const importedNames = (code: string): [name: string, module: string][] =>
  [...code.replace(LONG_STRING, '').matchAll(IMPORT)].flatMap(([, plain, from, members = '']) =>
    (plain ?? members).split(',').flatMap((one): [string, string][] => {
      const name = /(?:.*\bas +)?(\w+|\*)/s.exec(one)?.[1];
      return name === undefined ? [] : [[name, /\w+/.exec(from ?? one)?.[0] ?? '']];
    }),
  );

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

/**
 * Returns the top-level modules that a program imports, other than those of Python and of the sent files. The `needed`
 * ones lie in no block of `try` or `if`, and the `first` ones in no function either.
 */
export function importsOf(project: Project, sources: readonly Source[]) {
  // A program can extend its path, so each module of the project may be meant.
  const own = new Set([
    'synkti',
    ...project.scan.files.flatMap(({ path }) => /^(.*)\.pyx?$/.exec(path)?.[1]?.split('/') ?? []),
    ...project.emptySubmodules().map((path) => posix.basename(path)),
  ]);
  const without = (skipped: RegExp): string[] => {
    const all = sources.filter(isPython).flatMap(({ text }) => importedNames(text.replace(skipped, '')));
    return [...new Set(all.map(([, module]) => module))].filter((one) => !own.has(one) && !isStandardModule(one));
  };
  return { all: without(LONG_STRING), needed: without(CONDITIONAL_BLOCK), first: without(/^[ \t].*|^try:.*/gm) };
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
