/**
 * Finds the version of the project's own package, if its build asks Git for it. A task has no `.git`, so it gets that
 * of the last tag.
 */
import { spawnSync } from 'node:child_process';
import type { Advice } from '@synkti/client/terminal';
import type { Project } from '../project.ts';
import { type Environment, readTextOrEmpty } from './environment.ts';
import { ownPackageName } from './requirements.ts';
import type { ChosenSource } from './sources.ts';
import { parseRequirement } from './versions.ts';

/** Matches setuptools-scm, hatch-vcs, PDM's source, and Poetry's plugin, to which the installer passes the version. */
const VERSION_FROM_GIT = /setuptools.scm|use_scm_version|hatch-vcs|source *= *.scm|poetry.dynamic.versioning/;

/** Returns the first dotted number in the last Git tag, such as 1.2.0 for `v1.2.0rc1`, or 0.0.0 if there is none. */
export function taggedVersion({ root }: Project): string {
  const { stdout } = spawnSync('git', ['describe', '--tags', '--abbrev=0'], { cwd: root, encoding: 'utf8' });
  return /\d+(\.\d+)+/.exec(stdout ?? '')?.[0] ?? '0.0.0';
}

/** Warns if the package has another version in the user's environment, because a program may record its version. */
export function ownVersionAdvice({ folder, source }: ChosenSource, environment: Environment | null): Advice[] {
  const { own, project } = folder;
  if (own?.needsBuild !== true || !(source?.installsProject || own.lacksVersionFile)) return [];
  const name = own.name ?? ownPackageName(folder);
  const localVersion = name ? environment?.packages.get(parseRequirement(name).name)?.version : undefined;
  const settings = ['pyproject.toml', 'setup.py', 'setup.cfg'].map((file) =>
    readTextOrEmpty(project.root, own.folder, file),
  );
  if (!localVersion || !settings.some((text) => VERSION_FROM_GIT.test(text))) return [];
  const version = taggedVersion(project);
  const text = `in the task, ${name} has the version ${version} instead of ${localVersion}, because its build can't ask Git. The code is the same.`;
  return localVersion === version ? [] : [{ text, isRepeated: true }];
}
