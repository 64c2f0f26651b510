/** Reads poetry.lock and pylock.toml (PEP 751), and has the helpers that all lock files share. */
import { posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { stringify } from 'smol-toml';
import { listAt, parseToml, type Table, tableAt, textsAt, valueAt } from '../tables.ts';
import { allowedPython, declaredRequirements, refuseUnknownSelection, selectionFlags } from './pyproject.ts';
import { isSynktiPackage } from './requirements.ts';
import type { ExtrasAndGroups, PackageSource, ProjectFolder } from './source.ts';
import { packageName } from './versions.ts';

/** Returns the normalized package name of an entry in a lock file, or an empty string if it has none. */
export const lockEntryName = (entry: unknown): string => packageName(textsAt(entry, 'name')[0] ?? '');

export const outdatedLockAdvice = (name: string, tool: string): Advice => ({
  text: `${name} is out of date, so the task may get other packages than pyproject.toml asks for.`,
  fix: 'To update it, run:',
  remedy: 'update-lock',
  commands: [[tool, 'lock']],
  refusal: { without: 'lock-update', isNoInput: true },
});

/** Returns the versions that the entries of a lock file have, by the name of the package. */
export function lockedVersions(entries: readonly unknown[]): Map<string, string[]> {
  const versions = new Map<string, string[]>();
  for (const one of entries)
    versions.set(lockEntryName(one), [...(versions.get(lockEntryName(one)) ?? []), ...textsAt(one, 'version')]);
  return versions;
}

/**
 * Reads a poetry.lock, and returns the source that installs it with the selected extras, the selected groups, and all
 * groups that are not optional.
 */
export function fromPoetryLock(folder: ProjectFolder, selected: ExtrasAndGroups, file: string): PackageSource {
  const [{ pyproject }, name] = [folder, folder.at(file)];
  const all = listAt(parseToml(folder.read(file), name), 'package');
  const others = all.filter((entry) => !isSynktiPackage(lockEntryName(entry)));
  const pathsOf = (entry: unknown): string[] =>
    /^(directory|file)$/.test(String(valueAt(entry, 'source.type'))) ? textsAt(entry, 'source.url') : [];
  const groups: Table = {
    ...(valueAt(pyproject, 'tool.poetry.dev-dependencies') !== undefined && { dev: {} }),
    ...tableAt(pyproject, 'dependency-groups'),
    ...tableAt(pyproject, 'tool.poetry.group'),
  };
  const group = Object.keys(groups).filter(
    (key) => !valueAt(groups[key], 'optional') || selected.group.map(packageName).includes(packageName(key)),
  );
  const locked = lockedVersions(all);
  // A lock file can leave out a requirement whose marker never applies.
  const required = textsAt(pyproject, 'project.dependencies').filter(
    (one) => !one.includes(';') && !isSynktiPackage(one),
  );
  const missing = required.map(packageName).filter((one) => !locked.has(one));
  const poetryExport = [...group.map((one) => `--with=${one}`), ...selected.extra.map((one) => `--extras=${one}`)];
  return {
    name,
    steps: { python: allowedPython(folder), poetryExport },
    paths: [file, 'pyproject.toml', ...others.flatMap(pathsOf).filter((path) => path !== '.')],
    direct: declaredRequirements(pyproject, { ...selected, group }, true),
    locked,
    advice: missing.length === 0 ? [] : [outdatedLockAdvice(name, 'poetry')],
    installsProject: true,
    namesOurWheel: others.length < all.length,
  };
}

/** Reads a pylock.toml. The setup gets a copy without our wheel, because uv installs all that such a file lists. */
export function fromPylock(folder: ProjectFolder, selected: ExtrasAndGroups, file: string): PackageSource {
  const name = folder.at(file);
  const lock = parseToml(folder.read(file), name);
  refuseUnknownSelection(name, selected, { extra: textsAt(lock, 'extras'), group: textsAt(lock, 'dependency-groups') });
  const all = listAt(lock, 'packages');
  const packages = all.filter((entry) => !isSynktiPackage(lockEntryName(entry)));
  const artifacts = packages.flatMap((entry) =>
    ['directory', 'archive', 'sdist', 'wheels'].flatMap((key) => listAt(entry, key)),
  );
  const paths = artifacts.flatMap((artifact) => textsAt(artifact, 'path'));
  for (const artifact of artifacts) {
    for (const path of textsAt(artifact, 'path'))
      Object.assign(artifact as Table, { path: posix.join('..', folder.at(path)) });
  }
  return {
    name,
    steps: {
      python: textsAt(lock, 'requires-python')[0],
      pip: ['--preview-features=pylock', '-r', folder.ours(file), ...selectionFlags(selected)],
    },
    paths,
    files: { [file]: stringify({ ...lock, packages }) },
    direct: packages.map(lockEntryName),
    locked: lockedVersions(packages),
    installsProject: false,
    namesOurWheel: packages.length < all.length,
  };
}
