/** `--active`: turns the user's environment into lists that a Linux node can install. */
import { existsSync, readdirSync, realpathSync } from 'node:fs';
import { basename, dirname, join, relative, resolve, sep } from 'node:path';
import { fileURLToPath } from 'node:url';
import type { Advice } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import type { Project } from '../project.ts';
import { tableAt, textsAt, valueAt } from '../tables.ts';
import { channelOf, condaStep, isForLinux } from './conda.ts';
import { type Environment, type InstalledPackage, readTextOrEmpty } from './environment.ts';
import { isSynktiPackage, requirementLines } from './requirements.ts';
import { type PackageSource, type ProjectFolder, withoutCredentials } from './source.ts';
import { packageName, publicVersion } from './versions.ts';

/** Where a node gets a package: by name if this is empty, or else from one of these. */
interface PackageOrigin {
  readonly url?: string;
  /** The path from the project's root. */
  readonly path?: string;
  /** Says why a node cannot get it. */
  readonly obstacle?: string;
}

/** The packages of a Linux distribution are such. */
export const NOT_FROM_INDEX = 'not from an index';
const NOT_SENT = 'from a path that is not sent';
/** Matches the packages that belong to one build of PyTorch. Another build needs other versions of them. */
const TORCH_BUILD_PACKAGE = /^(nvidia-(?!ml-py)|cuda-(toolkit|bindings)|(pytorch-)?triton($|-))/;
const LINUX_NAMES: Readonly<Record<string, string>> = { 'tensorflow-macos': 'tensorflow' };

/** Parses a file of a package's metadata. A missing file counts as an empty object. @throws UserError */
function readJsonFile(...parts: readonly string[]): unknown {
  try {
    return JSON.parse(readTextOrEmpty(...parts) || '{}');
  } catch (error) {
    throw new UserError(`Cannot read ${join(...parts)}, because it is not JSON.\nInstall that package again.`, {
      cause: messageOf(error),
    });
  }
}

/**
 * Returns the origin of a package that was installed from a local path: that path in the project, or an obstacle if it
 * is not sent.
 */
function localOrigin(project: Project, location: string): PackageOrigin {
  const path =
    relative(project.root, existsSync(location) ? realpathSync(location) : location).replaceAll(sep, '/') || '.';
  return project.has(path) || project.hasFolder(path) ? { path } : { obstacle: NOT_SENT };
}

/**
 * Returns where a node can get an installed package. Installers record a path or a URL in direct_url.json (PEP 610).
 * The result is empty for a package from an index, and has an `obstacle` if a node cannot get it.
 *
 * @throws UserError
 */
export function packageOrigin(project: Project, { name, path }: InstalledPackage): PackageOrigin {
  if (!isForLinux(LINUX_NAMES[name] ?? name)) return { obstacle: 'not for Linux' };
  if (path.endsWith('.egg-link'))
    return localOrigin(project, resolve(dirname(path), ...readTextOrEmpty(path).split(/\r?\n/)));
  const installer = readTextOrEmpty(path, 'INSTALLER').trim();
  if (installer === 'conda') return {};
  const isFromPip = path.endsWith('.dist-info')
    ? !/^(rpm|debian)$/.test(installer)
    : existsSync(join(path, 'installed-files.txt'));
  if (!isFromPip) return { obstacle: NOT_FROM_INDEX };
  const record = readJsonFile(path, 'direct_url.json');
  const [url, vcs, commit, inner] = ['url', 'vcs_info.vcs', 'vcs_info.commit_id', 'subdirectory'].map(
    (key) => textsAt(record, key)[0],
  );
  if (url === undefined) return {};
  if (url.startsWith('file:'))
    return vcs === undefined && url.startsWith('file:///')
      ? localOrigin(project, join(fileURLToPath(url), inner ?? ''))
      : { obstacle: NOT_SENT };
  if (!/^https?:[^?\s]+$/.test(url) || withoutCredentials(url) !== url) return { obstacle: 'its URL needs a login' };
  if (/-(macosx|win)[^-]*\.whl$/.test(url)) return { obstacle: 'not for Linux' };
  if (vcs !== undefined && vcs !== 'git') return { obstacle: `from ${vcs}` };
  return {
    url: `${vcs === undefined ? url : `git+${url}@${commit}`}${inner === undefined ? '' : `#subdirectory=${inner}`}`,
  };
}

/**
 * Returns the step that installs the same conda packages, the Python metadata that they own, and the names of the
 * environment's variables. Returns null unless the environment is one of conda.
 * @param obstacles receives the packages that a node cannot install, each with the reason
 * @throws UserError
 */
function readCondaPackages(prefix: string, obstacles: Map<string, string>) {
  const folder = join(prefix, 'conda-meta');
  if (!existsSync(folder)) return null;
  const [channels, specs, owned]: [string[], string[], Set<string>] = [[], [], new Set()];
  for (const file of readdirSync(folder)
    .filter((one) => one.endsWith('.json'))
    .sort()) {
    const record = readJsonFile(folder, file);
    const [name = '', version, build, url = ''] = ['name', 'version', 'build', 'url'].map(
      (key) => textsAt(record, key)[0],
    );
    for (const path of textsAt(record, 'files'))
      owned.add(/site-packages\/([^/]+\.(?:dist-info|egg-info|egg))/.exec(path)?.[1] ?? '');
    if (!isForLinux(name)) obstacles.set(packageName(name), 'not for Linux');
    else if (!/^https?:/.test(url)) obstacles.set(packageName(name), NOT_SENT);
    else {
      channels.push(channelOf(withoutCredentials(url).replace(/\/[^/?]*(\?.*)?$/, '')));
      specs.push(`${name}=${version}=${build}`);
    }
  }
  const variables = Object.keys(tableAt(readJsonFile(folder, 'state'), 'env_vars'));
  return { step: { ...condaStep(channels, specs), isExport: true }, owned, variables };
}

/**
 * Returns the options of a requirements file that name a remote index. An environment does not record its indexes, so
 * those of the project's list apply.
 */
export const indexLines = (text: string): string[] =>
  requirementLines(text).flatMap(
    (line) => /^(-[if]|--(extra-)?index-url|--find-links)[\s=]*https?:\S+/.exec(line)?.[0] ?? [],
  );

/**
 * Returns the source that installs the versions of the user's environment on a node. It leaves out the packages that a
 * node cannot install, and names them in its advice.
 *
 * @param replaced the names for which the user gives another requirement.
 * @throws UserError
 */
export function fromEnvironment(
  folder: ProjectFolder,
  environment: Environment,
  replaced: readonly string[],
): PackageSource {
  const { project } = folder;
  const obstacles = new Map<string, string>();
  const conda = readCondaPackages(environment.prefix, obstacles);
  const hasOtherTorch = environment.packages.get('torch')?.version.includes('+') === true;
  const [pins, locals, paths, suffixed, own]: [string[], string[], string[], string[], string[]] = [[], [], [], [], []];
  for (const installed of environment.packages.values()) {
    const { name, version } = installed;
    // Debian's virtual environments have a pkg-resources that no index knows.
    if (
      isSynktiPackage(name) ||
      ['pip', 'pkg-resources', ...replaced].includes(name) ||
      conda?.owned.has(basename(installed.path))
    )
      continue;
    const { url, path, obstacle } = packageOrigin(project, installed);
    if (obstacle !== undefined) obstacles.set(name, obstacle);
    else if (path === folder.path) own.push(name);
    else if (path !== undefined) {
      const relativePath = relative(join(project.root, folder.path), join(project.root, path)).replaceAll(sep, '/');
      const isEditable =
        installed.path.endsWith('.egg-link') ||
        valueAt(readJsonFile(installed.path, 'direct_url.json'), 'dir_info.editable');
      paths.push(relativePath);
      locals.push(`${isEditable ? '--editable=' : ''}./${relativePath}`);
    } else if (url !== undefined) pins.push(`${name} @ ${url}`);
    else if (!hasOtherTorch || !TORCH_BUILD_PACKAGE.test(name)) {
      pins.push(`${LINUX_NAMES[name] ?? name}==${publicVersion(version)}`);
      if (version.includes('+')) suffixed.push(`${name} ${version}`);
    }
  }
  const list = folder.ours('requirements.txt');
  // Other builds can need further packages. As overrides, the versions hold even if they contradict each other.
  const mode = process.platform === 'linux' && suffixed.length === 0 ? ['--no-deps'] : ['--overrides', list];
  const pip = ['--no-sources', '--index-strategy', 'unsafe-best-match', ...mode, '-r', list, ...locals];
  const skipped = [...obstacles].map(([name, obstacle]) => `${name} (${obstacle})`);
  return {
    name: `your environment ${environment.prefix}`,
    steps: {
      ...(conda !== null && { conda: conda.step }),
      ...(pins.length + locals.length + own.length > 0 && { pip }),
    },
    paths,
    files: { 'requirements.txt': `${[...indexLines(folder.textOf('requirements.txt')), ...pins].join('\n')}\n` },
    direct: [...environment.packages.keys()].filter((name) => !obstacles.has(name)),
    withheld: [...obstacles.keys(), ...own].filter((name) => /^\w/.test(name)),
    installsProject: own.length > 0,
    lacksWorkspace: true,
    namesOurWheel: [...environment.packages.keys()].some(isSynktiPackage),
    advice: [
      ...adviceOnNames(
        skipped,
        'a node cannot install',
        'If the task needs one, send its folder with --project. Or put that folder or its wheel into the project, and pass its path to --with.',
      ),
      ...adviceOnNames(suffixed, 'the task gets these versions without their suffixes:'),
      ...adviceOnNames(
        conda?.variables ?? [],
        'the variables of your environment are not sent:',
        'Pass them with --env.',
      ),
    ],
  };
}

/** Returns one piece of advice that lists the names after `start`, or none if there are no names. */
const adviceOnNames = (names: readonly string[], start: string, fix?: string): Advice[] =>
  names.length === 0 ? [] : [{ text: `${start} ${several(names, 20)}.`, fix, isRepeated: true }];
