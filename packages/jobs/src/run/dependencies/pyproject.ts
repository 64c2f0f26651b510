/** Reads the dependencies, extras, and groups that a project or a script declares. */
import { posix } from 'node:path';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { stringify } from 'smol-toml';
import { parseToml, type Table, tableAt, textsAt, valueAt } from '../tables.ts';
import { isSynktiPackage, readRequirements } from './requirements.ts';
import { type ExtrasAndGroups, foldersUpToRoot, type PackageSource, type ProjectFolder } from './source.ts';
import { packageName, parseRequirement } from './versions.ts';

/** Returns `requires-python` of the folder's pyproject.toml. */
export const allowedPython = ({ pyproject }: ProjectFolder): string | undefined =>
  textsAt(pyproject, 'project.requires-python')[0];

/** Returns the local paths in a table of dependencies, whose values are tables or lists of them. */
const pathsIn = (dependencies: Table): string[] =>
  Object.entries(dependencies).flatMap(([name, entries]) =>
    isSynktiPackage(name) ? [] : [entries].flat().flatMap((entry) => textsAt(entry, 'path')),
  );

/** The requirements of each extra or group, by its normalized name. */
export type RequirementLists = ReadonlyMap<string, readonly string[]>;

/**
 * Returns the requirements of each list in a table, including those of the other lists that it refers to.
 * @param includesOf returns the names of the other lists for which an entry stands
 */
function expandLists(table: Table, includesOf: (entry: unknown) => readonly string[]): RequirementLists {
  const lists = new Map(Object.entries(table).map(([name, entries]) => [packageName(name), [entries].flat()]));
  function expand(name: string, seen: Set<string>): string[] {
    if (seen.has(name)) return [];
    seen.add(name);
    return (lists.get(name) ?? []).flatMap((entry) => {
      const included = includesOf(entry).map(packageName);
      return included.length === 0 && typeof entry === 'string' ? entry : included.flatMap((one) => expand(one, seen));
    });
  }
  return new Map([...lists.keys()].map((name) => [name, expand(name, new Set())]));
}

/**
 * Returns the requirements of each extra. A reference to the project's own extras is replaced by their requirements.
 */
export function extrasOf(pyproject: Table): RequirementLists {
  const own = textsAt(pyproject, 'project.name').map(packageName);
  const table = { ...tableAt(pyproject, 'tool.poetry.extras'), ...tableAt(pyproject, 'project.optional-dependencies') };
  return expandLists(table, (entry) =>
    typeof entry === 'string' && own.includes(packageName(entry)) ? parseRequirement(entry).extras : [],
  );
}

/**
 * Returns the requirements of each dependency group.
 * @param isPoetry true if Poetry installs them, because no other tool reads its tables
 */
export function groupsOf(pyproject: Table, isPoetry = false): RequirementLists {
  const table = { ...tableAt(pyproject, 'dependency-groups') };
  const add = (name: string, more: readonly string[]): void => {
    if (more.length > 0) table[name] = [table[name] ?? [], more].flat();
  };
  const poetry = isPoetry ? tableAt(pyproject, 'tool.poetry') : {};
  if (!isPoetry) add('dev', textsAt(pyproject, 'tool.uv.dev-dependencies'));
  add('dev', Object.keys(tableAt(poetry, 'dev-dependencies')));
  for (const [name, group] of Object.entries(tableAt(poetry, 'group')))
    add(name, Object.keys(tableAt(group, 'dependencies')));
  return expandLists(table, (entry) => textsAt(entry, 'include-group'));
}

/** True if the folder has a poetry.lock, and no uv.lock, which would take precedence. */
export const usesPoetry = (folder: ProjectFolder): boolean => folder.has('poetry.lock') && !folder.has('uv.lock');

/** Returns the project's own requirements, and those of the selected extras and groups. */
export function declaredRequirements(pyproject: Table, { extra, group }: ExtrasAndGroups, isPoetry = false): string[] {
  const [extras, groups] = [extrasOf(pyproject), groupsOf(pyproject, isPoetry)];
  return [
    ...textsAt(pyproject, 'project.dependencies'),
    ...Object.entries(tableAt(pyproject, 'tool.poetry.dependencies')).flatMap(([name, entry]) =>
      valueAt(entry, 'optional') ? [] : name,
    ),
    ...extra.flatMap((name) => extras.get(packageName(name)) ?? []),
    ...group.flatMap((name) => groups.get(packageName(name)) ?? []),
  ];
}

/** Checks that each selected extra and group is among the known ones. @throws UserError */
export function refuseUnknownSelection(file: string, selected: ExtrasAndGroups, known: ExtrasAndGroups): void {
  for (const [kind, other] of [
    ['extra', 'group'],
    ['group', 'extra'],
  ] as const) {
    const unknown = selected[kind].find((name) => !known[kind].map(packageName).includes(packageName(name)));
    if (unknown === undefined) continue;
    const choice = known[kind].length === 0 ? 'To add a package, use --with.' : `It has ${several(known[kind], 20)}.`;
    const fix = known[other].includes(packageName(unknown)) ? `Use --${other} ${unknown}.` : choice;
    throw new UserError(`There is no ${kind} "${unknown}" in ${file}.\n${fix}`);
  }
}

/** Checks that the folder's project declares each selected extra and group. @throws UserError */
export function refuseUndeclaredSelection(folder: ProjectFolder, selected: ExtrasAndGroups, isPoetry = false): void {
  const { pyproject, own } = folder;
  const isDynamic =
    pyproject.project === undefined || textsAt(pyproject, 'project.dynamic').includes('optional-dependencies');
  // Only a build tells such extras, so it must do that the name occurs.
  const texts =
    isDynamic && own !== null ? ['setup.py', 'setup.cfg', 'pyproject.toml'].map((name) => folder.textOf(name)) : [];
  const words = new Set(
    texts
      .join(' ')
      .match(/[\w-]+/g)
      ?.map(packageName),
  );
  refuseUnknownSelection(folder.has('pyproject.toml') ? folder.at('pyproject.toml') : 'this project', selected, {
    extra: [...extrasOf(pyproject).keys(), ...selected.extra.filter((name) => words.has(packageName(name)))],
    group: [...groupsOf(pyproject, isPoetry).keys()],
  });
}

/** Returns the flags of uv that select these extras and groups. */
export const selectionFlags = ({ extra, group }: ExtrasAndGroups): string[] => [
  ...extra.map((name) => `--extra=${name}`),
  ...group.map((name) => `--group=${name}`),
];

/**
 * Reads the inline metadata of a script (PEP 723), or returns null if it has none. The setup gets a script with only
 * the metadata, so that an edit of the code does not repeat it.
 */
export function fromScript(root: ProjectFolder, script: string): PackageSource | null {
  const [, block] = /^# \/\/\/ script\n((?:#(?: .*)?\n)*?)# \/\/\/$/m.exec(root.read(script)) ?? [];
  if (block === undefined) return null;
  const name = `the inline metadata of ${script}`;
  const metadata = parseToml(block.replace(/^# ?/gm, ''), name);
  const sources = tableAt(metadata, 'tool.uv.sources');
  const paths = pathsIn(sources).map((path) => posix.join(posix.dirname(script), path));
  const all = textsAt(metadata, 'dependencies');
  const copy = stringify({ ...metadata, dependencies: all.filter((one) => !isSynktiPackage(one)) }).trimEnd();
  // Relative paths start at the script, so a copy in another folder would miss them.
  const listed = paths.length > 0 ? script : root.ours('metadata.py');
  return {
    name,
    steps: { python: textsAt(metadata, 'requires-python')[0], pip: ['-r', listed] },
    paths: paths.length > 0 ? [script, ...paths] : [],
    files: { 'metadata.py': `# /// script\n${copy.replace(/^/gm, '# ')}\n# ///\n` },
    script: { table: tableAt(metadata, 'tool.uv'), file: name, base: posix.dirname(script) },
    direct: all,
    installsProject: false,
    namesOurWheel: all.some(isSynktiPackage),
  };
}

/** Returns the source for a folder whose pyproject.toml or setup.py declares the dependencies, without a lock file. */
export function fromPackage(folder: ProjectFolder, selected: ExtrasAndGroups): PackageSource {
  const { pyproject, project, own } = folder;
  const isDeclared = (pyproject.project ?? valueAt(pyproject, 'tool.poetry')) !== undefined;
  const name = !isDeclared && own !== null && folder.has('setup.py') ? 'setup.py' : 'pyproject.toml';
  const poetryDependencies = tableAt(pyproject, 'tool.poetry.dependencies');
  const direct = declaredRequirements(pyproject, selected);
  const usesMembers = JSON.stringify(
    foldersUpToRoot(project, folder.path).map((one) => valueAt(one.pyproject, 'tool.uv.sources')),
  ).includes('"workspace":true');
  const members = (usesMembers ? foldersUpToRoot(project, folder.path) : [folder]).flatMap((root) =>
    textsAt(root.pyproject, 'tool.uv.workspace.members').flatMap((pattern) =>
      project.scan.folders.filter((path) => [path, posix.join(path, '../*')].includes(root.at(pattern))),
    ),
  );
  return {
    name: folder.at(name),
    steps: { python: allowedPython(folder), pip: [...(own === null ? [] : ['-r', name]), ...selectionFlags(selected)] },
    paths: [
      name,
      ...pathsIn({ ...poetryDependencies, ...tableAt(pyproject, 'tool.uv.sources') }),
      ...members
        .filter((path) => project.has(`${path}/pyproject.toml`))
        .map((path) => posix.relative(`/${folder.path}`, `/${path}`) || '.'),
    ],
    direct,
    installsProject: true,
    isDynamic:
      (own !== null && pyproject.project === undefined) ||
      Object.keys(poetryDependencies).length > 0 ||
      textsAt(pyproject, 'project.dynamic').some((key) => key.endsWith('dependencies')),
    namesOurWheel: direct.some(isSynktiPackage),
  };
}

/**
 * Returns the source for a text in the format of requirements.txt. Extras and groups add the project's own dependencies
 * to the list, as a line `-e .` does.
 * @throws UserError
 */
export function fromRequirements(
  folder: ProjectFolder,
  selected: ExtrasAndGroups,
  name: string,
  text: string,
): PackageSource {
  const { lines, flags, paths, included, advice, ownExtras, namesOurWheel } = readRequirements(folder, text, name);
  const isNamed = (folder.own !== null && ownExtras !== null) || selectionFlags(selected).length > 0;
  const ownSource = isNamed
    ? fromPackage(folder, { ...selected, extra: [...(ownExtras ?? []), ...selected.extra] })
    : null;
  // The file was written for pip, which takes the best version of all indexes. PyTorch's index depends on that.
  const listed = ['--index-strategy', 'unsafe-best-match', '-r', folder.ours('requirements.txt')];
  const pip = [...(lines.length === 0 ? [] : listed), ...(ownSource?.steps.pip ?? [])];
  return {
    ...ownSource,
    name: folder.has(name) ? folder.at(name) : name,
    steps: pip.length === 0 ? {} : { ...ownSource?.steps, pip: [...flags, ...pip] },
    paths: [...paths, ...(ownSource?.paths ?? [])],
    files: { 'requirements.txt': `${lines.join('\n')}\n` },
    direct: [...lines.filter((line) => /^\w[\w.-]*($|[^\w.:/+-])/.test(line)), ...(ownSource?.direct ?? [])],
    included,
    advice,
    installsProject: ownSource !== null,
    namesOurWheel: namesOurWheel || ownSource?.namesOurWheel === true,
  };
}
