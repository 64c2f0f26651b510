/** Explains a module that Python has missed. A package with the name of the user's own module would be a stranger's code. */
import { existsSync } from 'node:fs';
import { delimiter, dirname, join, posix, relative, resolve } from 'node:path';
import { type Advice, firstEntries } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { SYNKTI_MODULE_TEXT } from '../../tasks/reports/missing-module.ts';
import { isFromIndex } from '../dependencies/active.ts';
import { activeEnvironment, providerOf } from '../dependencies/environment.ts';
import { foldersUpToRoot } from '../dependencies/source.ts';
import { adviseOnModule } from '../package-advice.ts';
import { outerFolders } from '../surroundings.ts';
import { textsAt } from '../tables.ts';
import { adviseOnPath } from './paths.ts';
import {
  couldUseActive,
  type FailedRun,
  type FailureRule,
  lastMatch,
  type PreflightCheck,
  type RunFacts,
  takesPackages,
  USE_ACTIVE,
} from './rule.ts';

const MAX_ENTRIES = 200;

/** Explains a failed import: says how to send the module if it is the user's own, and otherwise how to install it. */
export const explainMissingModule: FailureRule = async (failure) => {
  const { project, wanted, tail } = failure;
  const name = lastMatch(
    tail,
    /(?:ModuleNotFoundError[:(]|ImportError:|python[\d.]*:) ?"?No module named '?(\w[\w.]{0,99})|Missing optional dependency '(\w+)|`Import (\w+)` failed/g,
  );
  if (name === undefined) return null;
  const [top = name] = name.split('.');
  // If another error has ended the program, and that is not about the module, the program has handled its absence.
  const last = lastMatch(tail, /^([\w.]*(?:Error|Exception)\b.*)/gm) ?? top;
  if (!last.includes(top) && !/^(Import|ModuleNotFound)Error/.test(last) && !tail.includes('the direct cause'))
    return null;
  if (top === 'synkti') return { text: SYNKTI_MODULE_TEXT };
  const own = explainOwnModule(failure, name);
  if (own !== null) return own;
  if (!takesPackages(failure)) {
    return {
      text: `The task lacks the module ${name}. Add its package to your ${wanted.hasSetup ? 'setup' : 'image'}.`,
    };
  }
  if (name === top) return adviseOnModule(project, wanted, top);
  const unbuilt = foldersUpToRoot(project).find(
    ({ own }) => own?.needsBuild && own.roots.some((root) => moduleIn(join(project.root, root), top)),
  )?.own;
  const path = unbuilt && project.fromDirectory(unbuilt.folder);
  if (path && !wanted.with.includes(path)) {
    return {
      text: `Your package ${top} has no file for ${name}. If its build creates that file, install the package.`,
      remedy: 'build-own-package',
      changes: { with: [...wanted.with, path] },
    };
  }
  const text = `The task has ${top}, but not ${name}, so it may have another version than you.`;
  return couldUseActive(failure) ? { text, remedy: 'active-for-submodule', changes: USE_ACTIVE } : { text };
};

/** Returns a function that tells whether the user's environment has a module from an index. A plain run uses that one. */
export function installedModuleTest({ project, wanted }: RunFacts): (module: string) => boolean {
  const environment = activeEnvironment(wanted.interpreter);
  return (module) => isFromIndex(project, environment && providerOf(environment, module.replace(/\..*/, '')));
}

/**
 * Refuses a task that would import a package from the project, although the user's environment has a release of that
 * name. A plain run imports the installed one, unless it starts beside the project's.
 */
export const checkShadowedPackages: PreflightCheck = (planned) => {
  const { project, wanted, code, draft } = planned;
  const start = wanted.script === undefined ? project.directory : posix.dirname(wanted.script);
  const roots = draft.packages.roots.filter((root) => root !== start).map((root) => join(project.root, root));
  const imported = new Set(code.flatMap(({ text }) => text.match(/(?<=^(?:import|from) )\w+/gm) ?? []));
  const own = [...imported].filter((name) =>
    roots.some((root) => [`${name}.py`, `${name}/__init__.py`].some((path) => existsSync(join(root, path)))),
  );
  const shadowed = own.length === 0 ? [] : own.filter(installedModuleTest(planned));
  if (shadowed.length === 0) return null;
  return {
    text: `the task imports ${several(shadowed)} from your project, but your environment has a release of that name from an index.`,
    fix: 'To get that release, send only the folder of your program, and add --active.',
    refusal: { without: 'installed-release', isNoInput: true },
  };
};

/**
 * Returns the file or the folder of a module in one folder of the search path. A folder counts only if it or one of its
 * direct subfolders has Python files.
 */
export function moduleIn(folder: string, name: string): string | undefined {
  const path = join(folder, ...name.split('.'));
  if (existsSync(`${path}.py`)) return `${path}.py`;
  const hasCode = (at: string, depth: number): boolean =>
    firstEntries(at, MAX_ENTRIES).some(
      (entry) =>
        entry.name.endsWith('.py') || (entry.isFolder && depth > 0 && hasCode(join(at, entry.name), depth - 1)),
    );
  return hasCode(path, 1) ? path : undefined;
}

/**
 * Says how the task can import a module that is the user's own code. Returns null if no folder in or around the project
 * has it.
 */
function explainOwnModule(failure: FailedRun, name: string): Advice | null {
  const { project, wanted, env, task } = failure;
  const { root, directory, scan } = project;
  const current = join(root, directory);
  const shellFolders = (env.PYTHONPATH ?? '')
    .split(delimiter)
    .flatMap((path) => (path === '' ? [] : resolve(current, path)));
  const around = [current, join(root, posix.dirname(wanted.script ?? '.')), root, ...outerFolders(project)];
  const usual = around.flatMap((folder) => ['.', 'src', 'lib'].map((one) => join(folder, one)));
  // Elsewhere, a file such as loggers/wandb.py often has the name of the package that it wraps.
  const others = around.flatMap((folder) =>
    firstEntries(folder, MAX_ENTRIES).flatMap((one) => (one.isFolder ? join(folder, one.name) : [])),
  );
  const pathEditingCode = project.search((_, text) => (/sys\.path\b|PYTHONPATH/.test(text) ? [text] : [])).join('\n');
  const named = [...others, ...scan.folders.map((path) => join(root, path))].filter((folder) =>
    ['"', "'", '/'].some((start) => pathEditingCode.includes(start + posix.basename(folder))),
  );
  const folder = [...shellFolders, ...(installedModuleTest(failure)(name) ? [] : [...usual, ...named])].find(
    (one) => moduleIn(one, name) !== undefined,
  );
  const source = folder && moduleIn(folder, name);
  if (folder === undefined || !source) return null;
  const unsent = adviseOnPath(failure, source);
  const [before] = textsAt(task.environment, 'PYTHONPATH');
  const entry = relative(current, folder) || '.';
  const onPath = before?.split(':').includes(entry)
    ? undefined
    : { env: [`PYTHONPATH=${[entry, before ?? []].flat().join(':')}`] };
  if (unsent === null) {
    const text = `${name} is your own module, but its folder is not on the task's PYTHONPATH.`;
    return onPath ? { text, remedy: 'python-path', changes: onPath } : { text };
  }
  // A package of the wider project has its file of dependencies beside it, or above its folder src.
  const top = posix.basename(folder) === 'src' ? dirname(folder) : folder;
  const isFound =
    !shellFolders.includes(folder) &&
    (pathEditingCode !== '' ||
      around.slice(0, 2).includes(folder) ||
      ['pyproject.toml', 'setup.py'].some((file) => existsSync(join(top, file))));
  const text = `${name} is your own module. ${unsent.text}`;
  return unsent.remedy ? { ...unsent, text, changes: { ...unsent.changes, ...(!isFound && onPath) } } : { text };
}
