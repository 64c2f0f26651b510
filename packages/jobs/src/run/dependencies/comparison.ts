/** Tells before a node starts how a task's packages will differ from those with which the program runs here. */

import type { Advice, Changes } from '@synkti/client/terminal';
import { several } from '@synkti/core/text/format';
import { textsAt } from '../tables.ts';
import { isFromIndex } from './active.ts';
import { condaName, isForLinux, NOT_ON_PYPI } from './conda.ts';
import {
  condaPackagesOf,
  type Environment,
  hasOnlySynkti,
  type InstalledPackage,
  providerOf,
  readTextOrEmpty,
} from './environment.ts';
import { entryFiles, followImports, modulesNotProvided, optionalImports, thirdPartyImports } from './imports.ts';
import { requirementFor } from './module-names.ts';
import { groupsOf, usesPoetry } from './pyproject.ts';
import { isSynktiPackage } from './requirements.ts';
import type { ExtrasAndGroups, PackageRequest, PackageSource } from './source.ts';
import type { ChosenSource } from './sources.ts';
import { packageName, parseRequirement, publicVersion } from './versions.ts';

/** Returns the changes that give a task the active environment, which takes the place of extras and groups. */
export const changesForActive = ({ extra, group }: ExtrasAndGroups): Changes => ({
  active: true,
  ...(extra.length > 0 && { extra: [] }),
  ...(group.length > 0 && { group: [] }),
});

/**
 * Returns the requirements and locked packages that a source may install. If only a build tells them, as with a
 * setup.py, each word of its files counts as one.
 */
export function listedPackages({ folder, source }: ChosenSource): string[] {
  const paths = folder.project.scan.files.map(({ path }) => path);
  const files = source?.isDynamic
    ? paths.filter((path) => /(setup\.(py|cfg)|pyproject\.toml|req.*\.(txt|in))$/.test(path))
    : [];
  const words = files.flatMap((path) => readTextOrEmpty(folder.project.root, path).match(/[\w.-]+(\[.*?\])?/g) ?? []);
  return [...(source?.direct ?? []), ...(source?.locked?.keys() ?? []), ...words];
}

export const pinOf = ({ name, version }: InstalledPackage): string =>
  version ? `${name}==${publicVersion(version)}` : name;

/**
 * What the user's environment has of a project's needs: all that is listed or imported, only what the program imports, or
 * not even that. With less than all, `--active` could break a run that works.
 */
export type ActiveFit = 'all' | 'imports' | 'none';

export function activeFit(
  { folder, source }: ChosenSource,
  request: PackageRequest,
  environment: Environment | null,
): ActiveFit {
  if (environment === null || hasOnlySynkti(environment)) return 'none';
  const { unsent } = followImports(folder.project, entryFiles(folder.project, request));
  const imports = thirdPartyImports(folder.project, entryFiles(folder.project, request)).filter((one) =>
    unsent.includes(one),
  );
  const isMissing = (module: string): boolean => providerOf(environment, module) === undefined;
  if (imports.some(isMissing)) return 'none';
  // The others are the user's modules above the folder. Nothing has read what they import.
  if (unsent.some((one) => !imports.includes(one) && isMissing(one))) return 'imports';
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

/**
 * Returns advice on the imported modules that the task may lack, and on versions that differ from those of the user's
 * environment.
 * @param added the names of the packages that options add
 * @throws UserError
 */
export function compareWithEnvironment(
  chosen: ChosenSource,
  request: PackageRequest,
  added: readonly string[],
  { environment, fit }: { readonly environment: Environment | null; readonly fit: ActiveFit },
): Advice[] {
  const { source, folder } = chosen;
  const imports = thirdPartyImports(folder.project, entryFiles(folder.project, request));
  const listed = [...listedPackages(chosen), ...added];
  const missingModules = modulesNotProvided(listed, imports, environment);
  const installed = (modules: readonly string[]) => [
    ...new Set(modules.flatMap((one) => (environment && providerOf(environment, one)) ?? [])),
  ];
  const problem = (modules: readonly string[]): string =>
    `${request.script ?? 'the program'} imports ${several(modules)}, which ${source === null ? 'no uploaded dependency file lists' : `the task may not get from ${source.name}`}.`;
  const isInstalled = (module: string): boolean => installed([module]).length > 0;
  const guarded = optionalImports(folder.project, entryFiles(folder.project, request)).filter(isInstalled);
  const optional = modulesNotProvided(listed, guarded, environment).filter((one) => !imports.includes(one));
  const found = [...missingModules.filter(isInstalled), ...optional];
  const advice: Advice[] = [];
  if (found.length > 0 && fit === 'all') {
    // A task fails without any other module, which needs no refusal.
    const refusal = optional.length > 0 ? { without: 'optional-imports', isNoInput: true } : undefined;
    const goesOn = refusal === undefined ? '' : ` The program would go on without ${several(optional)}.`;
    const text = `${problem(found)}${goesOn} Your active environment has what is missing.`;
    // The public package of the same name must not take the place of the user's own copy.
    const pins = installed(found)
      .filter((one) => isFromIndex(folder.project, one))
      .map(pinOf);
    const listing = pins.length > 0 && listingAdvice(source, pins);
    advice.push({ text, ...listing, refusal, remedy: 'active-for-imports', changes: changesForActive(request) });
  } else if (missingModules.length > 0 && listed.length === 0) {
    // Only an environment with all listed packages tells what these bring along, so this needs an empty list.
    const names = missingModules.flatMap((module) => requirementFor(module) ?? []);
    const file = source?.name.replace(/(uv|poetry)\.lock$/, 'pyproject.toml') ?? 'requirements.txt';
    const note = {
      text: problem(missingModules),
      fix: `List its packages in ${file}, or activate an environment in which it runs.`,
    };
    const changes = { with: [...new Set([...request.with, ...names])] };
    advice.push(names.length < missingModules.length ? note : { ...note, remedy: 'add-imports', changes });
  }
  if (source === null || environment === null || fit === 'none') return advice;
  const buildPackages = source.isDynamic ? installed(imports.filter((one) => !missingModules.includes(one))) : [];
  const direct = [...source.direct, ...buildPackages.map(({ name }) => name)];
  const other = versionAdvice(source, direct, added, environment, fit === 'all');
  if (other === null) return advice;
  return [
    ...advice,
    fit === 'all' ? { ...other, remedy: 'active-for-versions', changes: changesForActive(request) } : other,
  ];
}

/** Says how to add these requirements to the project's dependency file. */
function listingAdvice(source: PackageSource | null, pins: readonly string[]): Pick<Advice, 'fix' | 'commands'> {
  const start = 'To run without that environment,';
  const tool = /(uv|poetry)\.lock$/.exec(source?.name ?? '')?.[1];
  if (tool !== undefined) return { fix: `${start} run:`, commands: [[tool, 'add', ...pins]] };
  return { fix: `${start} list these in ${source?.name ?? 'a new requirements.txt'}: ${pins.join(', ')}.` };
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
  const requirements = direct.map(parseRequirement);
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
