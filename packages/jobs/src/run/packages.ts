/** Turns the source of a project's packages into the setup of a task. */
import { existsSync } from 'node:fs';
import { posix, resolve } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { OWN_FOLDER } from '@synkti/core/tasks/queue/files/run-layout';
import { several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { embeddedFile } from '@synkti/embedded';
import { Correctable } from './correction.ts';
import { fromEnvironment, indexLines } from './dependencies/active.ts';
import { type Additions, extendCondaStep, readAdditions } from './dependencies/additions.ts';
import { type Comparison, compareWithEnvironment, unlisted } from './dependencies/comparison.ts';
import { condaName } from './dependencies/conda.ts';
import {
  activeEnvironment,
  type Environment,
  hasOnlySynkti,
  inactiveEnvironment,
  readTextOrEmpty,
} from './dependencies/environment.ts';
import { importsOf } from './dependencies/imports.ts';
import { NODE_PROGRAM, nodeSetup } from './dependencies/node-modules.ts';
import { ownVersionAdvice, taggedVersion } from './dependencies/own-version.ts';
import { fromRequirements, refuseUndeclaredSelection, selectionFlags } from './dependencies/pyproject.ts';
import { ownPackageName, SYNKTI_PACKAGES } from './dependencies/requirements.ts';
import { foldersUpToRoot, type PackageRequest, ProjectFolder } from './dependencies/source.ts';
import {
  besideScriptAdvice,
  type ChosenSource,
  findSource,
  hasInlineMetadata,
  outerFilesAdvice,
  unusedFiles,
  unusedFilesAdvice,
} from './dependencies/sources.ts';
import { localIndexes, planUvConfig, versionSettingsText } from './dependencies/uv-config.ts';
import { workspaceLock } from './dependencies/uv-lock.ts';
import { planUvRun } from './dependencies/uv-run.ts';
import { isPython, type Source } from './inputs/code-text.ts';
import { installedFiles, readPackage } from './own-package.ts';
import type { Project } from './project.ts';
import type { ExpectedPython } from './python-version.ts';
import { outerFolderContaining } from './surroundings.ts';
import { type Table, textsAt } from './tables.ts';

/** How a task gets its packages: the setup, its files, and advice for the user. */
export interface PackagePlan {
  /** Says where the packages come from. */
  readonly text: string;
  /** The fields of the task that install them. */
  readonly fields: { readonly setup?: string; readonly setupFiles?: readonly string[] };
  /** Files for our own folder. */
  readonly files: Readonly<Record<string, string>>;
  /** The project's folders for PYTHONPATH. */
  readonly roots: readonly string[];
  /** The versions that the node's own Python must be among. */
  readonly python?: string | undefined;
  readonly expectedPython?: ExpectedPython | undefined;
  readonly isConda?: boolean;
  /** True if the setup is nothing but our installer, so that nodes can pin its versions. */
  readonly hasInstaller?: boolean;
  readonly variables?: Table | undefined;
  /** True if `uv run` is to use the task's environment. */
  readonly redirectsUv?: boolean;
  /** The lock file, if there is one, and its versions of each package. */
  readonly lock?: { readonly name: string; readonly versions: ReadonlyMap<string, readonly string[]> };
  /** What a plain run has, and what the program imports. A container has no comparison. */
  readonly comparison?: Comparison;
  readonly advice: readonly Advice[];
}

export type { PackageRequest };

/**
 * The packages of the CDK, which are left out. A lock file has them only because our wheel has the construct. They are
 * large, and a task has no use for them.
 */
const CDK_PACKAGES = [
  ...['aws-cdk-lib', 'constructs', 'jsii', 'aws-cdk-cloud-assembly-schema'],
  ...['aws-cdk-asset-awscli-v1', 'aws-cdk-asset-node-proxy-agent-v6'],
];

const INSTALL_COMMAND = `python3 ${OWN_FOLDER}/install.py`;

/** Checks that no two options both choose the packages. @throws UserError */
function refuseConflictingOptions({ active, extra, group, hasSetup, requirements, isFlags }: PackageRequest): void {
  const list = extra.length > 0 ? 'extra' : group.length > 0 ? 'group' : undefined;
  const activeConflict = requirements === undefined ? list : 'packages';
  const pair = hasSetup ? ['setup', active ? 'active' : list] : ['active', active ? activeConflict : undefined];
  if (pair[1] === undefined) return;
  const [first, second] = pair.map((name) => (isFlags ? `--${name}` : name));
  throw new UserError(
    `${first} and ${second} both choose the packages.\nUse one of them, and add single packages with ${isFlags ? '--with' : 'with_'}.`,
  );
}

/**
 * Returns where the packages come from: a given list, the active environment, or the project's files. A task with a
 * setup of the user has no source.
 * @param replaced the names that options give in another version.
 * @throws UserError
 */
async function chooseSource(
  project: Project,
  request: PackageRequest,
  environment: Environment | null,
  replaced: readonly string[],
): Promise<ChosenSource> {
  refuseConflictingOptions(request);
  const folders = foldersUpToRoot(project);
  const folder = folders.find(({ own }) => own !== null) ?? folders[0];
  if (request.hasSetup) return { folder, source: null };
  if (request.requirements !== undefined) {
    if (selectionFlags(request).length > 0) refuseUndeclaredSelection(folder, request);
    return { folder, source: fromRequirements(folder, request, 'your list', request.requirements.join('\n')) };
  }
  if (!request.active) return findSource(project, request, request.script);
  if (environment !== null) return { folder, source: fromEnvironment(folder, environment, replaced) };
  throw new UserError(
    `${request.isFlags ? '--active' : 'active=True'} needs a virtual or conda environment, but none is active.\nActivate yours, for example with: . .venv/bin/activate`,
  );
}

/**
 * Chooses the source of a task's packages, and returns the setup that installs them.
 * @param given the user's own setup, which `with` and `tools` extend.
 * @throws UserError
 */
export async function planPackages(
  project: Project,
  request: PackageRequest,
  sources: readonly Source[],
  given: Table = {},
): Promise<PackagePlan> {
  const { active, hasSetup, requirements, command = [] } = request;
  const [added, tools] = [readAdditions(project, request.with), readAdditions(project, request.tools)];
  const names = addedPackageNames(project, added);
  const readsFiles = !active && !hasSetup && requirements === undefined;
  const environment = activeEnvironment(request.interpreter);
  const chosen = await chooseSource(project, request, environment, names);
  const { source } = chosen;
  const setup = planSetup(chosen, request, added, tools, given);
  const uvRun = planUvRun(project, sources);
  const usesIndexes =
    setup.fields.setup !== undefined &&
    source?.locked === undefined &&
    !foldersUpToRoot(project).some((one) => one.has('uv.toml'));
  const nodeAdvice = readsFiles && NODE_PROGRAM.test(command[0] ?? '') ? nodeSetup(project) : undefined;
  const isUsed = environment !== null && !hasOnlySynkti(environment);
  const plain =
    isUsed || !sources.some(isPython) ? environment : inactiveEnvironment(project.root, request.interpreter);
  const comparison = {
    ...chosen,
    request,
    added: names,
    environment: plain,
    imports: importsOf(project, sources),
  };
  const hasOwnPython = source?.steps.conda !== undefined || added.conda.map(condaName).includes('python');
  // uv installs the packages of such a script itself, and a Python that the command names by its path has its own.
  const bringsPackages =
    /\/python[\d.]*$/.test(command[0] ?? '') ||
    (command.slice(0, 2).join(' ') === 'uv run' && sources.some(({ path }) => hasInlineMetadata(project, path)));
  const compared =
    readsFiles && nodeAdvice === undefined && !bringsPackages
      ? [...unusedFilesAdvice(chosen, request), ...compareWithEnvironment(comparison)]
      : [];
  // The user's environment takes the place of the dependency files above the folder too, and so does another tool's file.
  const hasOtherSource =
    bringsPackages || compared.some(({ changes, remedy }) => changes?.active || remedy === 'export-packages');
  return {
    ...setup,
    text: packagesText(chosen, request),
    files: {
      ...setup.files,
      'environment.py': embeddedFile('run-environment.py'),
      'cached_models.py': embeddedFile('run-cached-models.py'),
    },
    ...(!hasOwnPython && {
      python: source?.steps.python,
      expectedPython: expectedPython(chosen, request, environment),
    }),
    variables: source?.variables,
    comparison: bringsPackages ? { ...comparison, environment: null } : comparison,
    redirectsUv: uvRun.usesTaskEnvironment,
    ...(source?.locked && { lock: { name: source.name, versions: source.locked } }),
    advice: [
      ...(readsFiles ? await besideScriptAdvice(chosen, request, unlisted(comparison, comparison.imports.needed)) : []),
      ...compared,
      ...(usesIndexes || (readsFiles && !hasOtherSource) ? outerFilesAdvice(chosen, usesIndexes) : []),
      ...(source?.advice ?? []),
      ...ownVersionAdvice(chosen, environment),
      ...(nodeAdvice ? [nodeAdvice] : []),
      ...(uvRun.advice ? [uvRun.advice] : []),
    ],
  };
}

/** Returns the command of the setup, the files that it reads, and the folders for PYTHONPATH. @throws UserError */
function planSetup(
  { folder, source }: ChosenSource,
  request: PackageRequest,
  added: Additions,
  tools: Additions,
  given: Table,
): Omit<PackagePlan, 'text' | 'advice'> {
  const { project, own } = folder;
  const around = foldersUpToRoot(project).flatMap((one) => one.own ?? []);
  const conda = extendCondaStep(source?.steps.conda, added, tools);
  const indexes = indexLines(source?.files?.['requirements.txt'] ?? '');
  const indexFlags =
    indexes.length === 0 ? [] : ['--index-strategy', 'unsafe-best-match', '-r', `${OWN_FOLDER}/indexes.txt`];
  const work = {
    ...source?.steps,
    ...(conda !== undefined && { conda }),
    ...(added.pip.length > 0 && { with: [...indexFlags, ...added.pip] }),
    ...(tools.pip.length > 0 && { tools: [...indexFlags, ...tools.pip] }),
  };
  const isBuilt = own?.needsBuild === true && source !== null && (source.installsProject || own.lacksVersionFile);
  const unbuilt = around.filter((one) => !isBuilt || one.folder !== own.folder).reverse();
  const plain = {
    files: Object.fromEntries(unbuilt.flatMap((one) => Object.entries(installedFiles(one)))),
    roots: around.flatMap(({ roots }) => roots),
  };
  if (Object.keys(work).length === 0) return { ...plain, fields: {} };

  const paths = [
    ...(source?.paths.map((path) => requireSentPath(project, source.name, folder.at(path))) ?? []),
    ...added.paths.map((path) => requireSentPath(project, '--with', path)),
    ...localIndexes(folder, [...(source?.direct ?? []), ...(source?.locked?.keys() ?? []), ...added.pip]),
  ];
  const locals = [...new Set(paths)].flatMap((path) => (project.has(path) ? [] : (readPackage(project, path) ?? [])));
  const seesAll = isBuilt || source?.isDynamic === true || locals.length > 0;
  const build = isBuilt && {
    name: own.name ?? ownPackageName(folder),
    version: taggedVersion(project),
    arguments: [
      ...(source.lacksWorkspace ? ['--no-sources'] : []),
      ...(own.roots.length > 0 ? ['--editable'] : []),
      `./${own.folder}`,
    ],
  };
  const excluded = [...SYNKTI_PACKAGES, ...(source?.namesOurWheel ? CDK_PACKAGES : [])];
  const steps = {
    ...work,
    folder: folder.path,
    excluded,
    withheld: source?.withheld,
    wayOut: installFailureAdvice(request),
    ...(build && { build }),
  };
  const setupPaths = [
    ...textsAt(given, 'setupFiles'),
    ...paths,
    ...['uv.toml', 'poetry.toml']
      .flatMap((name) => [name, folder.at(name), ...foldersUpToRoot(project).map((one) => one.at(name))])
      .filter((path) => project.has(path)),
  ];
  const isLimited = request.hasSetup ? given.setupFiles != null : !seesAll;
  const uvConfig = planUvConfig(folder, source, work.with ?? [], (path) =>
    isLimited ? setupPaths.some((top) => isAtOrBelow(path, top)) : project.has(path) || project.hasFolder(path),
  );
  // conda's packages replace the virtual environment, so they come before a setup of the user.
  const isCondaFirst = request.hasSetup && conda !== undefined;
  const files = {
    ...source?.files,
    ...(indexes.length > 0 && { 'indexes.txt': indexes.join('\n') }),
    ...(isCondaFirst && { 'conda.json': JSON.stringify({ conda, excluded, wayOut: steps.wayOut }) }),
    'install.py': embeddedFile('run-install.py').replace('"{}"', () => JSON.stringify(JSON.stringify(uvConfig))),
    'bootstrap.py': embeddedFile('run-bootstrap.py'),
    'pins.py': embeddedFile('run-pins.py'),
    'steps.json': JSON.stringify(isCondaFirst ? { ...steps, conda: undefined } : steps),
  };
  const commands = [
    ...(isCondaFirst ? [`${INSTALL_COMMAND} conda.json`] : []),
    ...textsAt(given, 'setup').map((text) => `sh -c ${shellWord(text)}`),
    ...(isCondaFirst && Object.keys(work).length === 1 ? [] : [INSTALL_COMMAND]),
  ];
  const setupFiles = new Set([...setupPaths, ...Object.keys(files).map((name) => `${OWN_FOLDER}/${name}`)]);
  return {
    fields: { setup: commands.join(' && '), ...(isLimited && { setupFiles: [...setupFiles] }) },
    files: { ...plain.files, ...files },
    roots: [...plain.roots, ...locals.flatMap(({ roots }) => roots)],
    isConda: conda !== undefined,
    hasInstaller: !request.hasSetup,
  };
}

/**
 * Returns the advice that the node prints if the installation fails. It names flags for Python too, so that both share
 * a setup.
 */
function installFailureAdvice(request: PackageRequest): string {
  if (request.active) return 'To replace a version of yours, add --with NAME==VERSION, or --with conda:NAME=VERSION.';
  if (request.hasSetup || request.requirements !== undefined) return 'Check the names and versions that you gave.';
  const change = selectionFlags(request).length === 0 ? 'add' : 'replace the extras and groups with';
  return `If the program works in your own environment, activate that, and ${change} --active`;
}

/** Returns the names of the packages of `with`. A folder, a file, or a URL need not be written with one. */
function addedPackageNames(project: Project, { pip, conda, paths }: Additions): string[] {
  const declared = paths.flatMap(
    (path) => (project.hasFolder(path) && ownPackageName(new ProjectFolder(project, path))) || [],
  );
  const written = pip.map((one) => one.replace(/^(\.|[\w+]+:)\/(.*\/)?|-\d.*\.(whl|tar\.gz)$|\.git\b.*/g, ''));
  return [...declared, ...written, ...conda].map(condaName);
}

/** Says in a few words where the packages come from, and which dependency files are passed over. */
function packagesText(chosen: ChosenSource, request: PackageRequest): string {
  const { source } = chosen;
  const more = [
    ...request.extra.map((one) => `the extra ${one}`),
    ...request.group.map((one) => `the group ${one}`),
    ...request.with,
  ].join(', ');
  const added = more === '' ? '' : `, with ${more}`;
  if (request.hasSetup) return `from your setup${added}`;
  if (source === null) return more || 'none, because no file such as requirements.txt lists any';
  const others = unusedFiles(chosen, request.script);
  const name = `${source.name}${others.length > 0 ? ` (not ${several(others, 8)})` : ''}`;
  if (Object.keys(source.steps).length === 0) return `none in ${name}${added}`;
  const without = source.namesOurWheel ? ', without synkti and the CDK' : '';
  return `from ${name}${added}${without}${versionSettingsText(chosen.folder, source)}`;
}

/**
 * Returns the Python of the user's environment with `--active`, and otherwise that of the nearest `.python-version`.
 */
function expectedPython(
  { folder }: ChosenSource,
  { active, with: added }: PackageRequest,
  environment: Environment | null,
): ExpectedPython | undefined {
  const { project } = folder;
  const folders = [
    ...foldersUpToRoot(project).map(({ path }) => path),
    folder.at(posix.dirname(workspaceLock(folder)?.file ?? '.')),
  ];
  const text = folders.map((path) => readTextOrEmpty(project.root, path, '.python-version')).find((one) => one !== '');
  const version = active ? environment?.python : /^\s*(?:c?python[-@]?)?([23]\.\d+)/m.exec(text ?? '')?.[1];
  const origin = active ? 'your environment' : '.python-version';
  return version === undefined
    ? undefined
    : { version, origin, changes: { with: [...added, `conda:python=${version}`] } };
}

/**
 * Returns the normalized path of a file or folder that the setup needs.
 * @param name what needs it, for the error
 * @throws UserError if it is not sent, because a node would fail only after its boot
 */
function requireSentPath(project: Project, name: string, written: string): string {
  const path = posix.normalize(written).replace(/\/$/, '');
  if (project.has(path) || project.hasFolder(path)) return path;
  const text = `${name} needs ${written}, which a node would not have.`;
  const source = resolve(project.root, path);
  const wider = path.startsWith('..') && existsSync(source) ? outerFolderContaining(project, source) : undefined;
  if (wider !== undefined)
    throw new Correctable({ text, remedy: 'send-requirement-above', changes: { project: wider } });
  const fix = /^(\/|\.\.)/.test(path)
    ? 'Only this folder is sent, so use a relative path inside it'
    : `If it exists but is ignored, add the line !/${path} to .synktiignore`;
  throw new UserError(`${text}\n${fix}, or use --setup.`);
}
