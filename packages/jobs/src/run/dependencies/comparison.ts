/** Tells how a task's packages differ from those with which the program runs here, and which options close the gap. */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { textsAt } from '../tables.ts';
import { NOT_FROM_INDEX, packageOrigin } from './active.ts';
import { condaName, isForLinux, NOT_ON_PYPI } from './conda.ts';
import { condaPackagesOf, type Environment, hasOnlySynkti, providerOf, readTextOrEmpty } from './environment.ts';
import { type importsOf, modulesNotProvided } from './imports.ts';
import { requirementFor } from './module-names.ts';
import { extrasOf, groupsOf, usesPoetry } from './pyproject.ts';
import { isSynktiPackage } from './requirements.ts';
import type { PackageRequest, PackageSource } from './source.ts';
import type { ChosenSource } from './sources.ts';
import { packageName, parseRequirement, publicVersion } from './versions.ts';

export interface Comparison extends ChosenSource {
  readonly request: PackageRequest;
  /** The names of the packages that options add. */
  readonly added: readonly string[];
  /** The packages of a plain run. */
  readonly environment: Environment | null;
  readonly imports: ReturnType<typeof importsOf>;
}

/** Returns the changes that give a task the active environment, which takes the place of extras and groups. */
export const changesForActive = ({ extra, group }: PackageRequest) => ({
  active: true,
  ...(extra.length > 0 && { extra: [] }),
  ...(group.length > 0 && { group: [] }),
});

/**
 * Returns the requirements and locked packages that a source may install. If only a build tells them, as with a
 * setup.py, each word of its files counts as one.
 */
function listedPackages({ folder, source }: ChosenSource): string[] {
  const paths = folder.project.scan.files.map(({ path }) => path);
  const files = source?.isDynamic
    ? paths.filter((path) => /(setup\.(py|cfg)|pyproject\.toml|req.*\.(txt|in))$/.test(path))
    : [];
  const words = files.flatMap((path) => readTextOrEmpty(folder.project.root, path).match(/[\w.-]+(\[.*?\])?/g) ?? []);
  return [...(source?.direct ?? []), ...(source?.locked?.keys() ?? []), ...words];
}

/** Returns those of the modules that the task's packages do not seem to give. */
export const unlisted = (all: Comparison, modules: readonly string[]): string[] =>
  modulesNotProvided([...listedPackages(all), ...all.added], modules, all.environment);

/**
 * What the user's environment has of a project's needs: all that is listed or imported, only what the program imports, or
 * not even that. With less than all, `--active` could break a run that works.
 */
export function fitOf({ folder, source, request, environment, imports }: Comparison): 'all' | 'imports' | 'none' {
  if (environment === null || hasOnlySynkti(environment)) return 'none';
  if (imports.first.some((module) => providerOf(environment, module) === undefined)) return 'none';
  if (environment.prefix === '' || request.active || request.hasSetup || request.requirements) return 'imports';
  // Lock files add the groups for development unasked, and a marker can exclude this machine.
  const optional = [...groupsOf(folder.pyproject, usesPoetry(folder))]
    .flatMap(([name, list]) => (request.group.map(packageName).includes(name) ? [] : list))
    .filter((one) => !textsAt(folder.pyproject, 'project.dependencies').includes(one));
  const required = (source?.direct ?? []).filter(
    (one) => !optional.includes(one) && !one.includes(';') && isForLinux(one),
  );
  const ofConda = condaPackagesOf(environment);
  const has = (name: string): boolean =>
    ['python', 'pip', ...ofConda].includes(name) ||
    isSynktiPackage(name) ||
    (environment.packages.has(name) && !isOnlyOfConda(source, name));
  return required.map(packageName).every(has) ? 'all' : 'imports';
}

const isOnlyOfConda = (source: PackageSource | null, name: string): boolean =>
  NOT_ON_PYPI.test(name) && source?.steps.conda?.packages.map(condaName).includes(name) === true;

/** True if a plain run has a module from an index, so that it is not the user's own copy. */
export function isReleased(all: Comparison | undefined, module: string): boolean {
  const installed = all?.environment && providerOf(all.environment, module.replace(/\..*/, ''));
  return !!installed && !existsSync(join(installed.path, 'direct_url.json')) && !installed.path.endsWith('.egg-link');
}

/** Returns the value of `--with` that gives a module. A guessed name could be a stranger's package. */
function requirementOf({ folder, environment }: Comparison, module: string, pins: boolean): string | undefined {
  const installed = environment && providerOf(environment, module);
  // The current setuptools lacks this module.
  if (!installed || module === 'pkg_resources') return requirementFor(module);
  const { url, path, obstacle } = packageOrigin(folder.project, installed);
  // The public package of the same name must not take the place of the user's own copy.
  if (obstacle !== undefined) return obstacle === NOT_FROM_INDEX ? requirementFor(module) : undefined;
  const version = pins && installed.version ? `==${publicVersion(installed.version)}` : '';
  return url ?? (path === undefined ? installed.name + version : `./${folder.project.fromDirectory(path)}`);
}

/**
 * Returns the options that give the task the modules which it lacks: those that the program needs, and those that it may
 * import and that a plain run has.
 * @param missed the modules whose import has failed in the task
 * @throws UserError
 */
export function adviseOnImports(all: Comparison, missed: readonly string[] = []): Advice | undefined {
  const { folder, source, request, environment, imports } = all;
  const fit = fitOf(all);
  const isInstalled = (module: string): boolean =>
    environment !== null && providerOf(environment, module) !== undefined;
  const wanted = imports.all.filter((one) => isInstalled(one) || (fit === 'none' && imports.needed.includes(one)));
  const modules = [...new Set([...missed, ...(request.hasSetup ? [] : unlisted(all, wanted))])];
  if (modules.length === 0) return undefined;
  const cause = source === null ? 'no uploaded dependency file lists' : `the task may not get from ${source.name}`;
  const text = `${request.script ?? 'the program'} imports ${several(modules)}, which ${request.hasSetup ? 'your setup does not install' : cause}.`;
  if (fit === 'all' && modules.every(isInstalled)) {
    const fix = 'Your active environment has what is missing.';
    return { text, fix, remedy: 'active-for-imports', changes: changesForActive(request) };
  }
  const takesLists = !request.active && !request.hasSetup && source?.script === undefined;
  const lists = [
    ...[...extrasOf(folder.pyproject)].map((one) => ['extra', ...one] as const),
    ...[...groupsOf(folder.pyproject, usesPoetry(folder))].map((one) => ['group', ...one] as const),
  ].sort(([, , a], [, , b]) => a.length - b.length);
  const changes: Partial<Record<'extra' | 'group' | 'with', string[]>> = {};
  const unknown: string[] = [];
  for (const module of modules) {
    const list = lists.find(([, , one]) => takesLists && modulesNotProvided(one, [module], environment).length === 0);
    const [key, value] = list ?? ['with', requirementOf(all, module, fit !== 'none')];
    if (value === undefined || request[key].includes(value)) unknown.push(module);
    else changes[key] = [...new Set([...(changes[key] ?? request[key]), value])];
  }
  const fix =
    unknown.length === 0 ? undefined : `Name a package for ${several(unknown)} that a node can install, with --with.`;
  return unknown.includes(modules[0] ?? '') ? { text, fix } : { text, fix, remedy: 'add-imports', changes };
}

/** Returns advice on the modules that the task will lack, and on versions that differ from the active ones. @throws UserError */
export function compareWithEnvironment(all: Comparison): Advice[] {
  const { source, request, environment, imports, added } = all;
  const [fit, missing] = [fitOf(all), unlisted(all, imports.needed)];
  const installedOf = (module: string) => (environment && providerOf(environment, module)) ?? [];
  // Only an environment with all listed packages tells what these bring along.
  const isCertain =
    fit === 'all' ? missing.flatMap(installedOf).length > 0 : listedPackages(all).length + added.length === 0;
  const advice = (isCertain && missing.length > 0 && adviseOnImports(all)) || [];
  if (source === null || !environment?.prefix || fit === 'none') return [advice].flat();
  const built = source.isDynamic ? imports.needed.filter((one) => !missing.includes(one)).flatMap(installedOf) : [];
  const other = versionAdvice(
    source,
    [...source.direct, ...built.map(({ name }) => name)],
    added,
    environment,
    fit === 'all',
  );
  const fix = fit === 'all' && ({ remedy: 'active-for-versions', changes: changesForActive(request) } as const);
  return [advice, other === null ? [] : fix ? { ...other, ...fix } : other].flat();
}

const withoutTrailingZeros = (version: string): string => publicVersion(version).replace(/(\.0+)+$/, '');

/**
 * Returns advice that names the packages whose versions in the task differ from those of the user's environment, or may
 * differ because they are not pinned. Returns null if there are none.
 * @param isComplete false if the environment lacks listed packages. Only certain differences count then.
 */
function versionAdvice(
  source: PackageSource,
  direct: readonly string[],
  added: readonly string[],
  environment: Environment,
  isComplete: boolean,
): Pick<Advice, 'text' | 'isRepeated' | 'versions'> | null {
  // A marker can select another line for the task.
  const requirements = direct.filter((one) => !one.includes(';')).map(parseRequirement);
  const [different, open] = [[] as string[], new Map<string, string>()];
  for (const name of new Set(requirements.map((one) => one.name))) {
    const version = publicVersion(environment.packages.get(name)?.version ?? '');
    const all = requirements.filter((one) => one.name === name);
    if (version === '' || isSynktiPackage(name) || ['pip', ...added].includes(name) || all.some(({ hasUrl }) => hasUrl))
      continue;
    if (isOnlyOfConda(source, name)) continue;
    const pins =
      source.locked?.get(name) ??
      all.flatMap(({ clauses }) => clauses.flatMap((one) => /^==+([^*]+)$/.exec(one)?.[1] ?? []));
    if (pins.length === 0 && source.locked === undefined) open.set(name, version);
    else if (pins.length > 0 && !pins.map(withoutTrailingZeros).includes(withoutTrailingZeros(version)))
      different.push(`${name} ${pins.join(' or ')} (you have ${version})`);
  }
  // Without a version, conda takes the newest Python, whatever the node has.
  const isPythonOpen = source.steps.conda?.packages.some((one) => /(^|::)python *=* *\d+\.\d/.test(one)) === false;
  const unpinned = isComplete
    ? [...(environment.python && isPythonOpen ? [['Python', environment.python]] : []), ...open]
    : [];
  const parts = [
    different.length === 0 ? [] : `gets ${several(different, 8)}`,
    unpinned.length === 0
      ? []
      : `may get a different version of ${several(unpinned.map(([name, version]) => `${name} (you have ${version})`))}`,
  ].flat();
  if (parts.length === 0) return null;
  const isRepeated = different.length > 0 || source.steps.conda !== undefined;
  const versions = isRepeated ? undefined : [...open].map((one) => one.join('=='));
  return { text: `the task ${parts.join(', and ')}.`, isRepeated, versions };
}
