/** Finds the file that lists a project's packages, and names those that are passed over. */

import { existsSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { isAtOrBelow } from '@synkti/core/tasks/queue/files/file-names';
import { several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import type { Project } from '../project.ts';
import { outerFolders } from '../surroundings.ts';
import { valueAt } from '../tables.ts';
import { fromConda, fromCondaList, isCondaList } from './conda.ts';
import { readTextOrEmpty } from './environment.ts';
import { modulesNotProvided } from './imports.ts';
import { fromPoetryLock, fromPylock } from './locks.ts';
import {
  fromPackage,
  fromRequirements,
  fromScript,
  refuseUndeclaredSelection,
  refuseUnknownSelection,
  selectionFlags,
} from './pyproject.ts';
import {
  type ExtrasAndGroups,
  foldersUpToRoot,
  type PackageRequest,
  type PackageSource,
  ProjectFolder,
} from './source.ts';
import { fromUvLock, workspaceLock } from './uv-lock.ts';
import { packageName } from './versions.ts';

type SourceReader = (
  folder: ProjectFolder,
  selected: ExtrasAndGroups,
  file: string,
) => PackageSource | Promise<PackageSource>;

/**
 * The reader of each dependency file, in the order of precedence. The first file that a folder has decides. A lock file
 * is the most exact, and conda's file can include pip's.
 */
const READERS: Readonly<Record<string, SourceReader>> = {
  'uv.lock': fromUvLock,
  'poetry.lock': fromPoetryLock,
  'environment.yml': fromConda,
  'environment.yaml': fromConda,
  'requirements.txt': (folder, selected, file) =>
    isCondaList(folder.read(file))
      ? fromCondaList(folder, selected, file)
      : fromRequirements(folder, selected, file, folder.readList(file)),
};
/**
 * The readers of further files. They count only in a folder that is no package.
 */
const FALLBACK_READERS: Readonly<Record<string, SourceReader>> = {
  'pylock.toml': fromPylock,
  'conda.yaml': fromConda,
  'conda.yml': fromConda,
};
const PACKAGE_FILES = [...Object.keys(READERS), 'pyproject.toml', ...Object.keys(FALLBACK_READERS)];

const PIXI_EXPORT = 'pixi workspace export conda-environment';
/** A plain `>` would leave an empty list behind if Pipenv fails, and the next run would use that. */
const PIPENV_EXPORT = 'list=$(pipenv requirements) && echo "$list" > requirements.txt';
/** The files of other tools, each with a command that writes one that is read. A lock file comes before its manifest. */
const EXPORT_COMMANDS: Readonly<Record<string, string>> = {
  'Pipfile.lock': PIPENV_EXPORT,
  Pipfile: `pipenv lock && ${PIPENV_EXPORT}`,
  'pdm.lock': 'pdm export --without-hashes --output requirements.txt',
  'pixi.lock': `${PIXI_EXPORT} --from-lockfile environment.yml`,
  'pixi.toml': `${PIXI_EXPORT} environment.yml`,
};
/** Further names under which projects list packages. */
const OTHER_LISTS =
  /^([\w.-]*requirements[\w.-]*(\/[\w.-]+)?\.(txt|in|lock|ya?ml)|([\w.-]+[-_])?(conda|env|environment)([-_.][\w.-]+)?\.ya?ml|environment\.json|pylock\.[\w-]+\.toml|renv\.lock|[\w.-]+\.py\.lock)$/i;

/** The source of a task's packages, which is null if there is none, and its folder. */
export interface ChosenSource {
  /** The steps run here. */
  readonly folder: ProjectFolder;
  readonly source: PackageSource | null;
}

/** Reads the first dependency file of one folder. Returns null if the folder declares no packages. */
async function sourceIn(folder: ProjectFolder, selected: ExtrasAndGroups): Promise<PackageSource | null> {
  const readers = { ...READERS, ...(folder.own === null && FALLBACK_READERS) };
  const [file, read] = Object.entries(readers).find(([name]) => folder.has(name)) ?? [];
  const hasGroups = selected.group.length > 0 && folder.pyproject['dependency-groups'] !== undefined;
  if (file === undefined && folder.own === null && !hasGroups) return null;
  if (read !== fromPylock && selectionFlags(selected).length > 0)
    refuseUndeclaredSelection(folder, selected, read === fromPoetryLock);
  if (file !== undefined && read !== undefined) return read(folder, selected, file);
  const lock = workspaceLock(folder);
  return lock?.isMember ? fromUvLock(folder, selected, lock.file) : fromPackage(folder, selected);
}

/**
 * Reads the script's inline metadata, or else the nearest dependency file from the program's folder upwards, or else
 * from the script's folder.
 * @param script the file that the command runs.
 * @throws UserError
 */
export async function findSource(
  project: Project,
  selected: ExtrasAndGroups,
  script: string | undefined,
): Promise<ChosenSource> {
  const root = new ProjectFolder(project, '.');
  const inline = script?.endsWith('.py') ? fromScript(root, script) : null;
  for (const folder of inline === null
    ? [...foldersUpToRoot(project), ...foldersUpToRoot(project, posix.dirname(script ?? '.'))]
    : []) {
    const source = await sourceIn(folder, selected);
    if (source !== null) return { folder, source };
  }
  refuseUnknownSelection(inline?.name ?? 'this project', selected, { extra: [], group: [] });
  return { folder: root, source: inline };
}

/**
 * Advises on the packages that a file beside the script lists, if the task gets those of another file.
 * @param missing the modules that the program needs, and that this other file does not give
 */
export async function besideScriptAdvice(
  { folder, source }: ChosenSource,
  request: PackageRequest,
  missing: readonly string[],
): Promise<Advice[]> {
  const listed = [...(source?.direct ?? []), ...(source?.locked?.keys() ?? []), ...request.with];
  const { project } = folder;
  const path = posix.dirname(request.script ?? '.');
  if (source === null || source.script !== undefined || isAtOrBelow(folder.path, path) || path === '.') return [];
  const other = await sourceIn(new ProjectFolder(project, path), { extra: [], group: [] }).catch(() => null);
  const isOpen = (one: string): boolean =>
    /^[\w.-]+$/.test(one) ? !listed.map(packageName).includes(packageName(one)) : !listed.includes(one);
  const lacking = other?.direct.filter((one) => isOpen(one) && /^\w[^@/]*$/.test(one)) ?? [];
  if (other === null || lacking.length === 0) return [];
  const text = `${other.name} lists ${several(lacking)}, but the task gets its packages from ${source.name}.`;
  const isImported = modulesNotProvided(lacking, missing, null).length < missing.length;
  const refusal = isImported ? { without: project.fromDirectory(other.name), isNoInput: true } : undefined;
  if (other.steps.conda !== undefined)
    return [{ text, fix: `To use that file, run the program from ${path}, with --project.`, refusal }];
  return [{ text, refusal, remedy: 'add-listed-beside', changes: { with: [...request.with, ...lacking] } }];
}

export const hasInlineMetadata = (project: Project, script: string): boolean =>
  script.endsWith('.py') && fromScript(new ProjectFolder(project, '.'), script) !== null;

/** Returns the dependency files beside the program and above it that the chosen source does not read. */
export function unusedFiles({ folder, source }: ChosenSource, script: string | undefined): string[] {
  const { project } = folder;
  const searchedFolders = [...foldersUpToRoot(project).map(({ path }) => path), posix.dirname(script ?? '.')];
  const names = [...PACKAGE_FILES, ...Object.keys(EXPORT_COMMANDS)];
  // A pyproject.toml belongs to each lock file, and often has only the settings of tools.
  const read = ['pyproject.toml', ...(source?.paths ?? []), ...(source?.included ?? [])];
  const used = [source?.name, ...read.map((file) => folder.at(file))];
  const isList = (path: string): boolean =>
    searchedFolders.some((base) => {
      const name = base === '.' ? path : path.startsWith(`${base}/`) ? path.slice(base.length + 1) : '';
      return names.includes(name) || OTHER_LISTS.test(name);
    });
  const lock = workspaceLock(folder);
  const all = [
    ...project.scan.files.map(({ path }) => path).filter(isList),
    ...(lock === undefined ? [] : [folder.at(lock.file)]),
  ];
  return [...new Set(all)].filter((path) => !used.includes(path));
}

/** Returns advice on the dependency files and inline metadata that are not used, and on how to use them. */
export function unusedFilesAdvice(chosen: ChosenSource, { script, command = [] }: PackageRequest): Advice[] {
  const { source, folder } = chosen;
  const { project } = folder;
  if (source?.script !== undefined) return [];
  const folders = foldersUpToRoot(project);
  const searched = folders.slice(0, folders.findIndex(({ path }) => path === folder.path) + 1);
  const advice = searched.flatMap((one) => [...ignoredFileAdvice(one), ...exportAdvice(one, command[0])]);
  if (script?.endsWith('.py') && /^#\s*\/\/\/\s*script\s*$/m.test(project.read(script))) {
    const fix = 'Its lines must start with "#", from "# /// script" to "# ///", with no other spaces in these two.';
    advice.push({ text: `the inline metadata of ${script} is not used.`, fix, isRepeated: true });
  }
  const others = source === null && advice.length === 0 ? unusedFiles(chosen, script) : [];
  const fix = 'To install from a list of pip or conda, copy it to requirements.txt or environment.yml in this folder.';
  return others.length === 0 ? advice : [{ text: `not used for packages: ${several(others)}.`, fix }];
}

/** Says how to export the file of a tool that Synkti cannot read, such as a Pipfile. */
function exportAdvice(folder: ProjectFolder, program: string | undefined): Advice[] {
  const { project, path, pyproject } = folder;
  const isOfPixi = valueAt(pyproject, 'tool.pixi') !== undefined;
  // The export happens on this machine, so it can use a lock file that is ignored.
  const exists = (name: string): boolean => existsSync(join(project.root, path, name));
  const [name, command] =
    Object.entries(EXPORT_COMMANDS).find(([one]) => exists(one) || (isOfPixi && one === 'pixi.toml')) ?? [];
  if (name === undefined || command === undefined) return [];
  // A file that is read can be the export already, and no suggestion may overwrite a file.
  if (Object.keys(READERS).some(exists)) return name === 'pixi.lock' ? unlockedExportAdvice(folder) : [];
  const text = `${exists(name) ? folder.at(name) : `[tool.pixi] in ${folder.at('pyproject.toml')}`} is not used.`;
  const line = path === project.directory ? command : `(cd ${shellWord(project.fromDirectory(path))} && ${command})`;
  const note =
    program === 'pixi' && name.startsWith('pixi')
      ? {
          text: 'the default nodes in AWS have no pixi, and its environment would become a part of the results.',
          fix: 'Export the packages with this command, and then start your program without "pixi run":',
        }
      : { text, fix: 'To get its packages, run this, and then repeat your command:' };
  return [{ ...note, remedy: 'export-packages', commands: [line], isRepeated: true }];
}

/** Warns about an environment.yml that was exported without the lock. With it, pixi writes `NAME ==VERSION BUILD`. */
function unlockedExportAdvice(folder: ProjectFolder): Advice[] {
  if (!folder.has('environment.yml') || /^- \S+ ==\S+ \S+$/m.test(folder.read('environment.yml'))) return [];
  const text = `${folder.at('environment.yml')} does not have the versions of pixi.lock.`;
  return [{ text, fix: 'To get them, export it again with the flag --from-lockfile of pixi.', isRepeated: true }];
}

/** Warns if the dependency file that would take precedence in this folder is ignored, and so is not sent. */
function ignoredFileAdvice({ project, path }: ProjectFolder): Advice[] {
  const first = PACKAGE_FILES.map((name) => posix.join(path, name)).find((one) => existsSync(join(project.root, one)));
  if (first === undefined || project.has(first)) return [];
  const fix = `To use it, add the line !/${first} to .synktiignore.`;
  return [{ text: `${first} is ignored, so its packages are not installed.`, fix, isRepeated: true }];
}

/** Names the files above the project from which a plain run would get its packages, or its indexes. */
export function outerFilesAdvice({ folder: { project }, source }: ChosenSource, usesIndexes: boolean): Advice[] {
  const find = (test: (path: string) => boolean, names: readonly string[]): string | undefined =>
    outerFolders(project)
      .flatMap((at) => names.map((name) => join(at, name)))
      .find(test);
  const hasIndex = (path: string): boolean =>
    /^\s*(\[\[(tool\.uv\.)?index\]\]|(extra-)?index(-url)?\s*=)/m.test(readTextOrEmpty(path));
  const indexFile = usesIndexes ? find(hasIndex, ['uv.toml', 'pyproject.toml']) : undefined;
  const file =
    indexFile ??
    (source === null && !existsSync(join(project.root, '.git')) ? find(existsSync, PACKAGE_FILES) : undefined);
  if (file === undefined) return [];
  const effect = indexFile
    ? 'a public package could be installed instead of one from its indexes'
    : 'its packages are not installed';
  return [
    {
      text: `${file} is not sent, so ${effect}.`,
      remedy: 'send-packages-above',
      changes: { project: dirname(file) },
      ...(file === indexFile && { refusal: { without: 'private-index' } }),
    },
  ];
}
