/** Finds the options that give a task a module that it has missed, and those that it would miss next. */

import type { Advice } from '@synkti/client/terminal';
import { packageOrigin } from './dependencies/active.ts';
import { activeFit, changesForActive, listedPackages, pinOf } from './dependencies/comparison.ts';
import { condaName } from './dependencies/conda.ts';
import { activeEnvironment, type Environment, providerOf } from './dependencies/environment.ts';
import { entryFiles, modulesNotProvided, thirdPartyImports } from './dependencies/imports.ts';
import { isStandardModule, packageNamesFor, requirementFor } from './dependencies/module-names.ts';
import { extrasOf, groupsOf, usesPoetry } from './dependencies/pyproject.ts';
import type { ProjectFolder } from './dependencies/source.ts';
import { requiredUv } from './dependencies/uv-config.ts';
import { memberThatNeeds } from './dependencies/uv-lock.ts';
import { packageName } from './dependencies/versions.ts';
import { chooseSource, type PackageRequest } from './packages.ts';
import type { Project } from './project.ts';

/** Returns the extra or group that gives the first module and most of the others, with the fewest packages. */
function bestExtraOrGroup(
  folder: ProjectFolder,
  request: PackageRequest,
  modules: readonly string[],
  environment: Environment | null,
) {
  const lists = {
    extra: extrasOf(folder.pyproject),
    group: groupsOf(folder.pyproject, usesPoetry(folder) && request.requirements === undefined),
  };
  return (['extra', 'group'] as const)
    .flatMap((kind) =>
      [...lists[kind]].map(([name, list]) => ({
        kind,
        name,
        size: list.length,
        left: modulesNotProvided(list, modules, environment),
      })),
    )
    .filter(({ kind, name, left }) => left[0] !== modules[0] && !request[kind].map(packageName).includes(name))
    .sort((a, b) => a.left.length - b.left.length || a.size - b.size)[0];
}

/** Many packages have such a name, because that of their module was taken. */
const withPythonAffixes = (module: string): string[] =>
  [`py${module}`, `python-${module}`, `${module}-python`, `${module}-py`].map(packageName);

/** Suggests to install all members of a uv workspace, if one of them needs the module. */
function workspaceAdvice(folder: ProjectFolder, request: PackageRequest, names: readonly string[]): Advice | undefined {
  const { command = [], with: added } = request;
  const member = command.includes('--all-packages') ? undefined : memberThatNeeds(folder, names);
  if (member === undefined) return undefined;
  const text = `The member ${member} of the workspace needs ${names[0]}, but the task got only the packages of the root.`;
  // The kernel of a notebook, and the worker of an Executor, have no command that a user could change.
  if (request.tools.length > 0 || !request.isFlags)
    return { text, fix: `Add ${member} to the dependencies of the root.` };
  const usesUv = command[0] === 'uv' && command[1] === 'run';
  // uv's report on its installation would become a part of the program's output.
  const changes = {
    command: ['uv', 'run', '--all-packages', '--quiet', ...command.slice(usesUv ? 2 : 0)],
    ...(!usesUv && { with: [...new Set([...added, `uv${requiredUv(folder.project)}`])] }),
  };
  return { text, remedy: 'all-members', changes };
}

/** Suggests to leave out `--active`, if the project's files list the module that the environment lacks. */
async function inactiveAdvice(project: Project, request: PackageRequest, module: string): Promise<Advice | undefined> {
  const chosen = await chooseSource(project, { ...request, active: false }, null, []).catch(() => null);
  if (!chosen?.source || modulesNotProvided(listedPackages(chosen), [module], null).length > 0) return undefined;
  const text = `Your active environment lacks ${module}, but ${chosen.source.name} lists it.`;
  return { text, remedy: 'without-active', changes: { active: false } };
}

/**
 * Says why the task lacks a module, and which options would install it.
 * @param module a top-level module that is neither the user's nor ours.
 * @throws UserError
 */
export async function adviseOnModule(project: Project, request: PackageRequest, module: string): Promise<Advice> {
  if (isStandardModule(module) && requirementFor(module) === undefined) {
    return { text: `${module} is a part of Python that the node's version or build lacks.` };
  }
  const environment = activeEnvironment(request.interpreter);
  const chosen = await chooseSource(project, request, environment, []);
  const { folder, source } = chosen;
  const installed = environment === null ? undefined : providerOf(environment, module);
  const certain = request.active
    ? installed === undefined && (await inactiveAdvice(project, request, module))
    : source?.name.endsWith('uv.lock') &&
      workspaceAdvice(folder, request, [
        ...packageNamesFor(module),
        installed?.name ?? '',
        ...withPythonAffixes(module),
      ]);
  if (certain) return certain;
  const listed = [...listedPackages(chosen), ...request.with.map((one) => condaName(one.replace(/^conda:/, '')))];
  const imports = thirdPartyImports(project, entryFiles(project, request));
  const missing = [...new Set([module, ...modulesNotProvided(listed, imports, environment)])];
  const withAll = (modules: readonly string[]): string[] => [
    ...new Set([...request.with, ...modules.flatMap((one) => requirementFor(one) ?? [])]),
  ];

  // An extra with the current setuptools would not bring this module back.
  const isRemoved = module === 'pkg_resources';
  const hasLists = !request.active && !request.hasSetup && source?.script === undefined && !isRemoved;
  const first = hasLists ? bestExtraOrGroup(folder, request, missing, environment) : undefined;
  if (first !== undefined) {
    const changes: { extra?: string[]; group?: string[]; with?: string[] } = {};
    const unlisted: string[] = [];
    for (let left = missing; left.length > 0;) {
      const list = bestExtraOrGroup(folder, request, left, environment);
      if (list === undefined) unlisted.push(...left.slice(0, 1));
      else changes[list.kind] = [...(changes[list.kind] ?? request[list.kind]), list.name];
      left = list?.left ?? left.slice(1);
    }
    if (withAll(unlisted).length > request.with.length) changes.with = withAll(unlisted);
    return {
      text: `${module} comes with the ${first.kind} "${first.name}", which the task did not get.`,
      remedy: 'add-extra',
      changes,
    };
  }

  const origin = installed === undefined ? {} : packageOrigin(project, installed);
  if (origin.obstacle !== undefined) {
    return {
      text: `${module} is in your environment, but a node cannot install it (${origin.obstacle}).`,
    };
  }
  const cause = request.hasSetup
    ? 'your setup does not install it'
    : source === null
      ? 'no uploaded dependency file lists its package'
      : `the task did not get it from ${source.name}`;
  const readsFiles = !request.active && !request.hasSetup && request.requirements === undefined;
  const fit = readsFiles ? activeFit(chosen, request, environment) : 'none';
  if (installed !== undefined && fit === 'all') {
    return {
      text: `${module} is in your active environment, but ${cause}.`,
      remedy: 'active-for-module',
      changes: changesForActive(request),
    };
  }
  const byName = installed && (fit === 'imports' ? pinOf(installed) : installed.name);
  const installedRequirement = origin.url ?? (origin.path === undefined ? byName : undefined);
  const requirement = installed === undefined || isRemoved ? requirementFor(module) : installedRequirement;
  const text = isRemoved
    ? 'pkg_resources comes only with old versions of setuptools.'
    : `The program imports ${module}, but ${cause}.`;
  if (requirement === undefined || request.with.includes(requirement)) return { text };
  return {
    text,
    remedy: 'add-module',
    changes: { with: [...new Set([...request.with, requirement, ...withAll(missing.slice(1))])] },
  };
}
