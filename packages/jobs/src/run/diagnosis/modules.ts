/** Explains a module that Python has missed. A package with the name of the user's own module would be a stranger's code. */
import { existsSync, globSync } from 'node:fs';
import { delimiter, dirname, join, posix, relative, resolve } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { SYNKTI_MODULE_TEXT } from '../../tasks/reports/missing-module.ts';
import { adviseOnImports, type Comparison, changesForActive, isReleased } from '../dependencies/comparison.ts';
import { importedNames } from '../dependencies/imports.ts';
import { isStandardModule, packageNamesFor, requirementFor } from '../dependencies/module-names.ts';
import { foldersUpToRoot } from '../dependencies/source.ts';
import { requiredUv } from '../dependencies/uv-config.ts';
import { outerFolders } from '../surroundings.ts';
import { textsAt, valueAt } from '../tables.ts';
import { adviseOnPath } from './paths.ts';
import { couldUseActive, type FailedRun, type FailureRule, lastMatch, type PreflightCheck } from './rule.ts';

/** Explains an error about an import, unless the program has handled it. */
export const explainMissingModule: FailureRule = (failure) => {
  const { tail } = failure;
  const name = lastMatch(
    tail,
    /(?:ModuleNotFoundError[:(]|ImportError:|python[\d.]*:) ?"?No module named '?(\w[\w.]{0,99})|Missing optional dependency '(\w+)|`Import (\w+)` failed/g,
  );
  if (name === undefined) return null;
  // If another error has ended the program, and that is not about the module, the program has handled its absence.
  const last = lastMatch(tail, /^([\w.]*(?:Error|Exception)\b.*)/gm) ?? name;
  const isCause = last.includes(name.replace(/\..*/, '')) || /^(Import|ModuleNotFound)Error/.test(last);
  return isCause || tail.includes('the direct cause') ? adviseOnModule(failure, name) : null;
};

/** Says how to send a module if it is the user's own, and otherwise how to install it. */
export function adviseOnModule(failure: FailedRun, name: string): Advice | null {
  const { project, wanted, packages } = failure;
  const [top = name] = name.split('.');
  if (top === 'synkti') return { text: SYNKTI_MODULE_TEXT };
  if (project.emptySubmodules().some((path) => posix.basename(path) === top))
    return { text: `${top} is an empty submodule.` };
  const own = explainOwnModule(failure, name);
  if (own !== null) return own;
  if (packages.comparison === undefined)
    return { text: `The task lacks the module ${name}. Add its package to your image.` };
  if (isStandardModule(top) && requirementFor(top) === undefined)
    return { text: `${top} is a part of Python that the node's version or build lacks.` };
  if (name === top) {
    const advice = adviseOnImports(packages.comparison, [top]) ?? null;
    const { active, extra, group } = advice?.changes ?? {};
    return (active ?? extra ?? group) ? advice : (workspaceAdvice(packages.comparison, top) ?? advice);
  }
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
  return couldUseActive(failure)
    ? { text, remedy: 'active-for-submodule', changes: changesForActive(wanted) }
    : { text };
}

/** Suggests to install all members of a uv workspace, if its lock has the module. Only that keeps the locked versions. */
function workspaceAdvice({ folder, source, request }: Comparison, module: string): Advice | undefined {
  const { command = [] } = request;
  if (!source?.name.endsWith('uv.lock') || valueAt(folder.pyproject, 'tool.uv.workspace') === undefined)
    return undefined;
  const isLocked = new RegExp(`^name = "[\\w-]*(${packageNamesFor(module).join('|')})`, 'm').test(
    folder.textOf('uv.lock'),
  );
  // The kernel of a notebook, and the worker of an Executor, have no command that a user could change.
  if (!isLocked || command.includes('--all-packages') || request.tools.length > 0 || !request.isFlags) return undefined;
  const usesUv = command[0] === 'uv' && command[1] === 'run';
  // uv's report on its installation would become a part of the program's output.
  const changes = {
    command: ['uv', 'run', '--all-packages', '--quiet', ...command.slice(usesUv ? 2 : 0)],
    ...(!usesUv && { with: [...request.with, `uv${requiredUv(folder.project)}`] }),
  };
  const text = `The workspace has ${module}, but the task got only the packages of its root.`;
  return { text, remedy: 'all-members', changes };
}

/**
 * Refuses a task that would import a package from the project, although the user's environment has a release of that
 * name. A plain run imports the installed one, unless it starts beside the project's.
 */
export const checkShadowedPackages: PreflightCheck = (planned) => {
  const { project, wanted, sources, packages } = planned;
  const start = wanted.script === undefined ? project.directory : posix.dirname(wanted.script);
  const roots = packages.roots.filter((root) => root !== start).map((root) => join(project.root, root));
  const imported = new Set(sources.flatMap(({ text }) => importedNames(text).map(([, module]) => module)));
  const isOwn = (name: string): boolean =>
    roots.some((root) => [`${name}.py`, `${name}/__init__.py`].some((path) => existsSync(join(root, path))));
  const shadowed = [...imported].filter((name) => isOwn(name) && isReleased(packages.comparison, name));
  if (shadowed.length === 0) return null;
  return {
    text: `the task imports ${several(shadowed)} from your project, but your environment has a release of that name from an index.`,
    fix: 'To get that release, send only the folder of your program, and add --active.',
    refusal: { without: 'installed-release', isNoInput: true },
  };
};

/** Returns the file or the folder of a module in one folder of the search path. A folder must have Python files. */
function moduleIn(folder: string, name: string): string | undefined {
  const path = join(folder, ...name.split('.'));
  if (existsSync(`${path}.py`)) return `${path}.py`;
  return globSync(['*.py', '*/*.py'], { cwd: path }).length > 0 ? path : undefined;
}

/**
 * Says how the task can import a module that is the user's own code. Returns null if no folder in or around the project
 * has it. The task itself notices a module in any other folder that the program adds to its path.
 */
function explainOwnModule(failure: FailedRun, name: string): Advice | null {
  const { project, wanted, task, sources } = failure;
  const current = join(project.root, project.directory);
  const ofShell = (process.env.PYTHONPATH ?? '')
    .split(delimiter)
    .flatMap((path) => (path ? resolve(current, path) : []));
  const near = [current, join(project.root, posix.dirname(wanted.script ?? '.'))];
  const usual = [...near, project.root, ...outerFolders(project)].flatMap((at) =>
    ['.', 'src', 'lib'].map((one) => join(at, one)),
  );
  const folder = [...ofShell, ...(isReleased(failure.packages.comparison, name) ? [] : usual)].find((one) =>
    moduleIn(one, name),
  );
  if (folder === undefined) return null;
  const unsent = adviseOnPath(failure, moduleIn(folder, name) ?? folder);
  const [before] = textsAt(task.environment, 'PYTHONPATH');
  const entry = relative(current, folder) || '.';
  const env = before?.split(':').includes(entry) ? undefined : [`PYTHONPATH=${[entry, before ?? []].flat().join(':')}`];
  const text = `${name} is your own module, but its folder is not on the task's PYTHONPATH.`;
  if (unsent === null) return env ? { text, remedy: 'python-path', changes: { env } } : { text };
  // A package of the wider project has its file of dependencies beside it, or above its folder src.
  const top = posix.basename(folder) === 'src' ? dirname(folder) : folder;
  const isFound =
    near.includes(folder) ||
    sources.some((one) => /sys\.path\b|PYTHONPATH/.test(one.text)) ||
    ['pyproject.toml', 'setup.py'].some((file) => existsSync(join(top, file)));
  const needsPath = env && (ofShell.includes(folder) || !isFound);
  return unsent.remedy && needsPath ? { ...unsent, changes: { ...unsent.changes, env } } : unsent;
}
