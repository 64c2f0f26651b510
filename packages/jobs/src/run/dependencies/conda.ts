/** Reads conda's environments: those that people write, and those that `conda env export` and `conda list` print. */

import type { Advice } from '@synkti/client/terminal';
import { messageOf } from '@synkti/core/text/error-message';
import { several } from '@synkti/core/text/format';
import { UserError } from '@synkti/core/text/user-error';
import { listAt, tableAt, textsAt } from '../tables.ts';
import { fromRequirements } from './pyproject.ts';
import { isSynktiPackage, ownPackageName, requirementLines } from './requirements.ts';
import type { CondaStep, ExtrasAndGroups, PackageSource, ProjectFolder } from './source.ts';
import { packageName, publicVersion } from './versions.ts';

/** Matches the packages that exist only for macOS or Windows, or are of use only there. */
const NOT_FOR_LINUX =
  /^(appnope|appscript|pyobjc.*|python-app|tensorflow-(macos|metal|intel)|mlx-metal|(py)+(i)?win32|pywinpty|winpty|win-inet-pton|wincertstore|windows-curses|pyreadline3?|wmi|comtypes|(console|powershell)-shortcut|icc-rt|.*-directml|triton-windows)$/;
const PLATFORM = /\/(noarch|(linux|osx|win)-\w+)(?=::|\/?$)\/?/;
/**
 * Matches Anaconda's own channels, which are left out. They need a license in many companies, and conda-forge has the
 * same programs.
 */
const DEFAULT_CHANNEL = /^((no)?defaults|pkgs\/\w+|)$/;

/** Matches the packages of conda whose namesakes on PyPI are other software, with other versions. */
export const NOT_ON_PYPI = /^(tzdata|graphviz|ffmpeg|git|make|nodejs|pandoc|sqlite|zstd|tk|openssl|blas)$/;

/** Returns the normalized package name of a conda spec, without its channel and version. */
export const condaName = (spec: string): string => packageName(spec.replace(/.*::/, ''));
/** False for a known package of macOS or Windows, unless its requirement has a marker. */
export const isForLinux = (requirement: string): boolean =>
  requirement.includes(';') || !NOT_FOR_LINUX.test(condaName(requirement));

/** Returns the channel of a URL at which conda has found a package. */
export const channelOf = (url: string): string =>
  url.replace(PLATFORM, '').replace(/^https:\/\/(conda\.anaconda\.org|repo\.anaconda\.com)\//, '');

/**
 * Returns the step that installs these specs on any platform, with conda-forge in place of Anaconda's own channels. It
 * always includes conda-forge, and leaves out Synkti's own package.
 */
export function condaStep(channels: readonly string[], specs: readonly string[]): CondaStep {
  const packages = specs
    .filter((one) => one !== '' && !isSynktiPackage(one))
    .map((one) =>
      one.replace(PLATFORM, '').replace(/^(.*)::/, (all, channel) => (DEFAULT_CHANNEL.test(channel) ? '' : all)),
    );
  const prefixed = packages.flatMap((one) => /^(.*)::/.exec(one)?.[1] ?? []);
  return {
    channels: [...new Set([...channels.filter((one) => !DEFAULT_CHANNEL.test(one)), 'conda-forge', ...prefixed])],
    packages,
  };
}

/** Turns a spec of conda into a requirement of pip. To conda, `numpy=1.26` allows each 1.26.x. A build can follow the version. */
function asRequirement(spec: string): string {
  const plain = spec.replace(/.*::/, '');
  const [, name, operator, version = ''] =
    /^([\w.-]+)\s*(==|[= ])\s*(\d[\w.]*?)(?:\.?\*)?(?:[= ].*)?$/.exec(plain) ?? [];
  const isExact = version.split('.').length > 2 || (operator === '==' && !plain.includes(`${version}.*`));
  return name === undefined ? plain : `${name}==${version}${isExact ? '' : '.*'}`;
}

/** Returns the source for an environment with these channels and specs of conda, and these `lines` for pip. */
function fromCondaSpecs(
  folder: ProjectFolder,
  selected: ExtrasAndGroups,
  file: string,
  channels: string[],
  specs: string[],
  lines: string[],
): PackageSource {
  // People pin neither the hash of a build nor the certificates.
  const isExport = specs.some((one) => /^[^=<>]+==?[^=<>,|]+=[\w.+]*\d$|(^|::)ca-certificates=/.test(one));
  const kept = (all: string[]): string[] => all.filter((one) => !isExport || isForLinux(one));
  const hasIndex = lines.some((line) => line.startsWith('-'));
  const advice: Advice[] = [];
  // An export names each package of pip by its version, wherever it came from.
  const adaptExportedLine = (line: string): string => {
    if (!isExport || !/^[\w.-]+==\S+$/.test(line)) return line;
    if (ownPackageName(folder) === packageName(line)) return '-e .';
    if (hasIndex || !line.includes('+')) return line;
    advice.push({ text: `the task gets the PyPI build of ${line}.`, isRepeated: true });
    return publicVersion(line);
  };
  const pipSource = fromRequirements(folder, selected, file, kept(lines).map(adaptExportedLine).join('\n'));
  const conda = { ...condaStep(channels, kept(specs)), isExport };
  return {
    ...pipSource,
    steps: { ...pipSource.steps, conda },
    direct: [...conda.packages.map(asRequirement), ...pipSource.direct],
    advice: [...(pipSource.advice ?? []), ...advice],
  };
}

/** True for the text of `conda list --export` or `--explicit`, which many projects call requirements.txt. */
export const isCondaList = (text: string): boolean => /^(@EXPLICIT|(\S+::)?[\w.-]+==?\d[\w.!+]*=[\w.+]+)$/m.test(text);

/** Reads a file that `conda list --export` or `--explicit` has written. Its packages from PyPI go to pip. */
export function fromCondaList(folder: ProjectFolder, selected: ExtrasAndGroups, file: string): PackageSource {
  const [channels, specs, pipLines]: [string[], string[], string[]] = [[], [], []];
  for (const line of requirementLines(folder.readList(file))) {
    const [, url, ...parts] = /^(.+)\/([^/]+)-([^/-]+)-([^/-]+)\.(?:conda|tar\.bz2)(?:#.*)?$/.exec(line) ?? [];
    if (url !== undefined) channels.push(channelOf(url));
    if (line.endsWith('=pypi_0')) pipLines.push(line.replace(/^(?:.*::)?(.*?)=+(.*)=pypi_0/, '$1==$2'));
    else if (line !== '@EXPLICIT') specs.push(url === undefined ? line : parts.join('='));
  }
  return fromCondaSpecs(folder, selected, file, channels, specs, pipLines);
}

const KNOWN_KEYS = ['name', 'channels', 'dependencies', 'variables', 'prefix'];

/** Reads an environment.yml, or a list of conda under such a name. */
export async function fromConda(
  folder: ProjectFolder,
  selected: ExtrasAndGroups,
  file: string,
): Promise<PackageSource> {
  const [{ default: yaml }, text] = [await import('yaml'), folder.readList(file)];
  if (isCondaList(text)) return fromCondaList(folder, selected, file);
  let environment: unknown;
  try {
    // With this schema, 3.10 stays a text.
    environment = yaml.parse(text, { schema: 'failsafe', uniqueKeys: false });
  } catch (error) {
    throw new UserError(`Cannot read ${folder.at(file)}: ${messageOf(error).trimEnd()}`, { cause: error });
  }
  const lines = listAt(environment, 'dependencies').flatMap((entry) => textsAt(entry, 'pip'));
  const source = fromCondaSpecs(
    folder,
    selected,
    file,
    textsAt(environment, 'channels'),
    textsAt(environment, 'dependencies'),
    lines,
  );
  const variables = tableAt(environment, 'variables');
  if (listAt(environment, 'dependencies').length > 0) return { ...source, variables };
  const unknown = Object.keys(tableAt({ environment }, 'environment')).filter((key) => !KNOWN_KEYS.includes(key));
  const instead = unknown.length === 0 ? '' : `, and conda ignores ${several(unknown.map((key) => `"${key}"`))}`;
  const empty = {
    text: `${folder.at(file)} lists no packages under "dependencies"${instead}.`,
    fix: 'List them under that key, or remove the file.',
    isRepeated: true,
  };
  return { ...source, variables, advice: [empty] };
}
