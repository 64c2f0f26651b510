/** Reads uv.lock, also that of the workspace around a project. */

import { spawnSync } from 'node:child_process';
import { cpSync, existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { dirname, join, posix, resolve } from 'node:path';
import { isUrl } from '@synkti/client/local';
import { several } from '@synkti/core/text/format';
import { shellWord } from '@synkti/core/text/split-command';
import { UserError } from '@synkti/core/text/user-error';
import { stringify } from 'smol-toml';
import { listAt, parseToml, type Table, tableAt, textsAt, valueAt } from '../tables.ts';
import { lockEntryName, lockedVersions, outdatedLockAdvice } from './locks.ts';
import { allowedPython, declaredRequirements, groupsOf, selectionFlags } from './pyproject.ts';
import { isSynktiPackage } from './requirements.ts';
import { type ExtrasAndGroups, type PackageSource, type ProjectFolder, withoutCredentials } from './source.ts';
import { packageName, parseRequirement } from './versions.ts';

const LOCAL_KINDS = ['editable', 'directory', 'virtual', 'path'];
/** The settings of a workspace that still matter once its versions are locked. */
const BUILD_SETTINGS = /^(no-build|no-binary|extra-build-dependencies|config-settings|build-constraint)/;

const localPathsOf = (entry: unknown): string[] => LOCAL_KINDS.flatMap((kind) => textsAt(entry, `source.${kind}`));
const readToml = (folder: ProjectFolder, file: string): Table => parseToml(folder.read(file), folder.at(file));

/**
 * Returns the path to the lock of the workspace around a project, and whether that lock has it as a member. It is
 * undefined if the project is itself the root of a workspace, or if no readable lock lies above it.
 */
export function workspaceLock(
  folder: ProjectFolder,
): { readonly file: string; readonly isMember: boolean } | undefined {
  if (folder.pyproject.project === undefined || valueAt(folder.pyproject, 'tool.uv.workspace') !== undefined)
    return undefined;
  const member = join(folder.project.root, folder.path);
  for (let [at, up] = [member, '..']; at !== dirname(at); [at, up] = [dirname(at), `${up}/..`]) {
    try {
      if (valueAt(readToml(folder, `${up}/pyproject.toml`), 'tool.uv.workspace') === undefined) continue;
      const [file, lock] = [`${up}/uv.lock`, readToml(folder, `${up}/uv.lock`)];
      const own = listAt(lock, 'package').find((one) =>
        localPathsOf(one).some((path) => join(member, up, path) === member),
      );
      return { file, isMember: textsAt(lock, 'manifest.members').includes(lockEntryName(own)) };
    } catch {
      // Most folders have no such files, and the broken file of some project further up must not stop this one.
    }
  }
  return undefined;
}

/** Follows the lock's graph from a project, on all platforms. Returns the entries that it reaches. */
function reachableEntries(entries: readonly unknown[], own: unknown, { extra, group }: ExtrasAndGroups): unknown[] {
  const listed = (entry: unknown, table: string, keys: readonly string[]): unknown[] =>
    keys.flatMap((key) => listAt(entry, `${table}.${packageName(key)}`));
  const named = entries.map((entry) => ({ entry, name: lockEntryName(entry) }));
  const edges = new Set([{ name: lockEntryName(own), extra }, ...listed(own, 'dev-dependencies', group)]);
  const reached = new Set<unknown>();
  for (const edge of edges) {
    const target = lockEntryName(edge);
    for (const { entry } of named.filter(({ name }) => name === target)) {
      reached.add(entry);
      const optional = listed(entry, 'optional-dependencies', textsAt(edge, 'extra'));
      for (const next of [...listAt(entry, 'dependencies'), ...optional]) edges.add(next);
    }
  }
  return entries.filter((entry) => reached.has(entry));
}

/** Returns the declared groups that uv installs by default: those of `tool.uv.default-groups`, or else `dev`. */
function defaultGroups(pyproject: Table): string[] {
  const named = valueAt(pyproject, 'tool.uv.default-groups') ?? ['dev'];
  return [...groupsOf(pyproject).keys()].filter(
    (one) => named === 'all' || [named].flat().map(String).map(packageName).includes(one),
  );
}

/**
 * Returns a lock with only these entries, and with nothing about the rest of the workspace. It rewrites local paths
 * with `movePath`, and removes credentials from URLs.
 */
function lockExcerpt(lock: Table, kept: readonly unknown[], movePath: (path: string) => string): string {
  const names = kept.map(lockEntryName);
  const withMovedSource = (one: unknown): Table => {
    const kind = LOCAL_KINDS.find((key) => valueAt(one, `source.${key}`) !== undefined);
    return { ...(one as Table), ...(kind !== undefined && { source: { [kind]: localPathsOf(one).map(movePath)[0] } }) };
  };
  const edges = (list: unknown): Table[] =>
    [list ?? []]
      .flat()
      .filter((edge) => names.includes(lockEntryName(edge)))
      .map(withMovedSource);
  const lists = (entry: unknown, key: string, map = edges): Table =>
    Object.fromEntries(Object.entries(tableAt(entry, key)).map(([name, list]) => [name, map(list)]));
  const packages = kept.map((entry) => ({
    ...withMovedSource(entry),
    dependencies: edges(valueAt(entry, 'dependencies')),
    'optional-dependencies': lists(entry, 'optional-dependencies'),
    'dev-dependencies': lists(entry, 'dev-dependencies'),
    metadata: {
      'provides-extras': textsAt(entry, 'metadata.provides-extras'),
      'requires-dev': lists(entry, 'metadata.requires-dev', () => []),
    },
  }));
  const members = textsAt(lock, 'manifest.members').filter((name) => names.includes(name));
  return withoutCredentials(stringify({ ...lock, manifest: { members }, package: packages }));
}

/**
 * Returns the source for a uv.lock. If the lock belongs to a workspace that is not sent, the node gets an excerpt of
 * it.
 * @param file the path from the project's folder, which leads upwards for a member.
 * @throws UserError
 */
export function fromUvLock(folder: ProjectFolder, selected: ExtrasAndGroups, file: string): PackageSource {
  const [{ pyproject, project }, name, up] = [folder, folder.at(file), posix.dirname(file)];
  const lock = readToml(folder, file);
  const all = listAt(lock, 'package');
  const own = all.find((entry) => lockEntryName(entry) === lockEntryName(pyproject.project));
  const defaults = defaultGroups(pyproject);
  const withDefaults = { extra: selected.extra, group: [...selected.group, ...defaults] };
  // The root of a workspace need not be a package, and then stands for all members.
  const used = (own === undefined ? all : reachableEntries(all, own, withDefaults)).filter(
    (entry) => !isSynktiPackage(lockEntryName(entry)),
  );
  const direct = declaredRequirements(pyproject, withDefaults);
  const here = join(project.root, folder.path).replaceAll('\\', '/');
  const fromRoot = (path: string): string =>
    posix.relative(project.root.replaceAll('\\', '/'), posix.resolve(here, up, path)) || '.';
  const fromHere = (path: string): string =>
    up === '.' ? path : posix.relative(here, posix.resolve(here, up, path)) || '.';
  const isStale =
    isStaleForUv(join(here, up), all.flatMap(localPathsOf)) ??
    (own !== undefined && lacksRequirements(own, declaredRequirements({ ...pyproject, tool: {} }, withDefaults)));
  const localPaths = (entries: unknown[]): string[] =>
    entries
      .flatMap(localPathsOf)
      .map(fromHere)
      .filter((path) => path !== '.');
  const source = {
    name,
    direct,
    locked: lockedVersions(used),
    advice: isStale ? [outdatedLockAdvice(name, 'uv')] : [],
    installsProject: true,
    namesOurWheel: all.map(lockEntryName).some(isSynktiPackage),
  };
  const python = up === '.' ? allowedPython(folder) : textsAt(lock, 'requires-python')[0];
  if (folder.has(file)) {
    const locals = localPaths(up === '.' ? all.filter((entry) => !isSynktiPackage(lockEntryName(entry))) : used);
    const uvSync = ['--no-install-project', ...selectionFlags(selected)];
    return {
      ...source,
      steps: { python, uvSync },
      paths: [file, 'pyproject.toml', posix.join(up, 'pyproject.toml'), ...locals],
    };
  }

  const outside = used.filter((entry) => localPathsOf(entry).some((path) => /^\.\.(\/|$)/.test(fromRoot(path))));
  const needed = reachableEntries(all, own, selected);
  const top = posix.relative(join(project.root, project.directory).replaceAll('\\', '/'), posix.resolve(here, up));
  const unsent = `${several(outside.map(lockEntryName))} of its workspace, which is not sent. To send the workspace, add: --project ${shellWord(top)}`;
  if (outside.some((entry) => needed.includes(entry))) throw new UserError(`${lockEntryName(own)} needs ${unsent}`);
  const kept = used.filter((entry) => !outside.includes(entry));
  const root = readToml(folder, `${up}/pyproject.toml`);
  const settings = Object.entries(tableAt(root, 'tool.uv')).filter(([key]) => BUILD_SETTINGS.test(key));
  const rootWith = (more: Table): string =>
    withoutCredentials(
      stringify({ tool: { uv: { ...Object.fromEntries(settings), ...more, workspace: { members: [] } } } }),
    );
  const group = [...selected.group, ...defaults.filter((one) => one in tableAt(own, 'dev-dependencies'))];
  const member = [
    `--package=${lockEntryName(own)}`,
    `--no-install-package=${lockEntryName(own)}`,
    '--no-default-groups',
  ];
  return {
    ...source,
    steps: {
      python,
      uvSync: [`--project=${folder.ours('workspace')}`, ...member, ...selectionFlags({ ...selected, group })],
    },
    paths: localPaths(kept),
    files: {
      'workspace/uv.lock': lockExcerpt(lock, kept, (path) => posix.join('../..', fromRoot(path))),
      'workspace/pyproject.toml': rootWith({}),
    },
    // uv finds the login of an index by its name. The file above must not change, because `--continue` compares it.
    projects: {
      workspace: rootWith({ index: listAt(root, 'tool.uv.index').filter((one) => isUrl(String(valueAt(one, 'url')))) }),
    },
    lacksWorkspace: true,
    advice: [...source.advice, ...(outside.length === 0 ? [] : [{ text: `the task will not have ${unsent}` }])],
  };
}

/**
 * Asks the user's uv whether the lock is out of date, without the network. uv would run the project's build backend, so
 * it gets a copy without any code.
 * @param members the local packages, relative to the folder of the lock
 * @returns undefined if uv is missing, or cannot tell
 */
function isStaleForUv(folder: string, members: readonly string[]): boolean | undefined {
  const copy = mkdtempSync(join(tmpdir(), 'synkti-lock-'));
  try {
    const files = ['uv.lock', 'uv.toml', ...['.', ...members].map((one) => join(one, 'pyproject.toml'))];
    for (const path of files.map((one) => resolve(folder, one)).filter(existsSync))
      cpSync(path, join(copy, path), { dereference: true });
    const flags = ['--check', '--offline', '--no-cache', '--no-build', '--no-python-downloads'];
    const { status, stderr } = spawnSync('uv', ['lock', ...flags], { cwd: join(copy, folder), timeout: 20_000 });
    // uv starts to resolve only after it has rejected the lock.
    if (status === 1 && /needs to be updated|No solution found/.test(String(stderr))) return true;
    return status === 0 ? false : undefined;
  } finally {
    rmSync(copy, { recursive: true, force: true });
  }
}

/**
 * True if a project's entry in the lock does not record each requirement as it is written now. This check stands in for
 * that of uv.
 */
function lacksRequirements(entry: unknown, requirements: readonly string[]): boolean {
  const records = [
    ...listAt(entry, 'metadata.requires-dist'),
    ...Object.values(tableAt(entry, 'metadata.requires-dev')).flat(),
  ];
  return requirements.map(parseRequirement).some(({ name, clauses }) => {
    const fits = (record: unknown): boolean =>
      (textsAt(record, 'specifier')[0] ?? '').split(',').sort().join() === clauses.toSorted().join() ||
      // uv ignores the bounds of a package that comes from no index.
      ['git', 'url', 'path', 'directory', 'editable', 'virtual'].some((key) => textsAt(record, key).length > 0);
    return !records.some((one) => lockEntryName(one) === name && fits(one));
  });
}
