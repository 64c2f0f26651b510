/**
 * Brings a project's own settings for uv to the steps that would miss them. A setup sees only the files that it installs
 * from, and `uv pip install` applies `[tool.uv.sources]` only to the dependencies of a pyproject.toml. So these steps get
 * small generated projects, from which uv takes the settings by its own rules.
 */
import { posix } from 'node:path';
import { indexPlaces, indexSettings, isUrl } from '@synkti/client/local';
import { several } from '@synkti/core/text/format';
import { printable } from '@synkti/core/text/printable';
import { stringify } from 'smol-toml';
import type { Project } from '../project.ts';
import { listAt, parseToml, type Table, tableAt, textsAt, valueAt } from '../tables.ts';
import { isSynktiPackage, requirementLines } from './requirements.ts';
import { foldersUpToRoot, type PackageSource, type ProjectFolder } from './source.ts';
import { packageName } from './versions.ts';

/** What node-scripts/run/install.py adds to the planned steps. The lists are arguments of `uv pip install`. */
export interface UvConfig {
  /** The text of each generated pyproject.toml, by the name of its folder inside ours. */
  readonly projects: Record<string, string>;
  /** This step comes before `pip`. */
  first?: string[];
  pip?: string[];
  /** This step takes the place of `pip` if that fails. */
  retry?: string[];
  with?: string[];
  /** Each step that runs in the project's root gets these too. */
  inRoot?: string[];
}

/**
 * Matches the keys of uv's settings that describe the project itself, or the machine that it is installed on. They do
 * not apply to a list of requirements.
 */
const PROJECT_ONLY_KEY =
  /^(workspace|sources|managed|package|conflicts|build-backend|offline|.*groups|(dev|cache|python|required)-.*)$/;
/**
 * A part of the URL of PyTorch's index, which has other builds of public packages. A list that asks for no such build
 * gets those of PyPI, which can use a GPU.
 */
const PYTORCH_INDEX = '//download.pytorch.org/';

/** Returns the settings of each folder from this one upwards. Beside a uv.toml, only the sources of a pyproject.toml count. */
const uvConfigsFrom = ({ project, path }: ProjectFolder) =>
  foldersUpToRoot(project, path).flatMap((one) => {
    const { index, sources, ...others } = tableAt(one.pyproject, 'tool.uv');
    const explicit = [index ?? []].flat().map((entry) => ({ ...entry, explicit: true }));
    return Object.entries({
      'uv.toml': parseToml(one.textOf('uv.toml'), one.at('uv.toml')),
      'pyproject.toml': one.has('uv.toml') ? { index: explicit, sources } : { index, sources, ...others },
    }).map(([name, table]) => ({ base: one.path, file: one.at(name), table: table as Table }));
  });

/** Returns the project's `required-version` of uv as a specifier, such as `>=0.12`, or an empty string. */
export const requiredUv = (project: Project): string =>
  (
    uvConfigsFrom(foldersUpToRoot(project)[0]).flatMap(({ table }) => textsAt(table, 'required-version'))[0] ?? ''
  ).replace(/^(?=\d)/, '==');

const hasSettings = (table: Table): boolean => Object.values(table).some((one) => one !== undefined);

/** The settings of uv that can give a list of requirements other versions than it asks for. */
const VERSION_KEYS = [
  ...['override-dependencies', 'constraint-dependencies', 'exclude-dependencies', 'dependency-metadata'],
  ...['exclude-newer', 'exclude-newer-package', 'resolution', 'prerelease'],
];

/** Names those settings for the plan, if they are in another file than the list. Returns an empty text if there are none. */
export function versionSettingsText(folder: ProjectFolder, source: PackageSource): string {
  const { pip = [] } = source.steps;
  if (pip.length === 0 || pip.includes('--no-sources') || source.script !== undefined) return '';
  const nearest = uvConfigsFrom(folder).find(({ table }) => hasSettings(table));
  if (nearest === undefined || source.name === posix.basename(nearest.file) || source.name === nearest.file) return '';
  const settings = VERSION_KEYS.flatMap((key) => {
    const value = nearest.table[key] ?? valueAt(nearest.table, `pip.${key}`) ?? [];
    const texts = [value].flat().filter((one) => typeof one === 'string');
    return [value].flat().length === 0 ? [] : `${key}${texts.length === 0 ? '' : ` (${several(texts, 8)})`}`;
  });
  return settings.length === 0 ? '' : printable(`; ${nearest.file} also applies ${settings.join(', ')}`);
}

/** True if the settings have an index from which any package can come. */
const hasGeneralIndex = (table: Table): boolean =>
  indexPlaces({ ...table, index: listAt(table, 'index').filter((one) => !valueAt(one, 'explicit')) }).length > 0;

/** Returns the sent folders that serve as an index for one of these packages, relative to the project's root. */
export function localIndexes(folder: ProjectFolder, requirements: readonly string[]): string[] {
  const names = requirements.map(packageName);
  const isListed = (path: string): boolean => names.includes(packageName(posix.basename(path).replace(/-\d.*/, '')));
  return uvConfigsFrom(folder)
    .flatMap(({ base, table }) => indexPlaces(table).map((location) => posix.join(base, location, '.')))
    .filter((top) => folder.project.scan.files.some(({ path }) => path.startsWith(`${top}/`) && isListed(path)));
}

/**
 * Returns the generated projects, and the arguments with which each step gets the project's indexes, sources, and other
 * settings.
 * @param added the arguments of the step for `--with`
 * @param isInSetup tells whether the setup has a path
 * @throws UserError
 */
export function planUvConfig(
  folder: ProjectFolder,
  source: PackageSource | null,
  added: readonly string[],
  isInSetup: (path: string) => boolean,
): UvConfig {
  const config: UvConfig = { projects: { ...source?.projects } };
  const { script, steps: { pip = [] } = {} } = source ?? {};
  const listed = requirementLines(source?.files?.['requirements.txt'] ?? '').map((line) => line.replace(/\s+--.*/, ''));
  const wantsBuild = script?.table.index !== undefined || [...listed, ...added].some((one) => /==\S+\+/.test(one));
  const locator = (base: string) => (location: string) => {
    if (isUrl(location)) return wantsBuild || !location.includes(PYTORCH_INDEX) ? location : undefined;
    return isInSetup(posix.join(base, location, '.')) ? posix.join('../..', base, location) : undefined;
  };
  const configs = [...(script === undefined ? [] : [script]), ...uvConfigsFrom(folder)].map((one) => ({
    ...one,
    indexes: indexSettings(one.table, locator(one.base)),
  }));
  /** Adds a project, and returns its path from the folder in which the steps of the source run. */
  function generate(name: string, uv: Table, dependencies: readonly string[] = []): string {
    const project = { name: `synkti-${name}`, version: '0', dependencies };
    config.projects[name] = stringify({ project, tool: { uv: { ...uv, workspace: { members: [] } } } });
    return folder.ours(name);
  }
  /** Returns a file that lists those of the requirements that have a source. Only a script takes paths and URLs from there. */
  function generateForSources(name: string, requirements: readonly string[]): string | undefined {
    const all = configs.toReversed().flatMap(({ indexes }) => listAt(indexes, 'index'));
    const byName = new Map(
      all.map((one) => [valueAt(one, 'name'), { ...(one as Table), explicit: true, default: false }]),
    );
    const isUsable = (one: Table): boolean => one.index !== undefined && byName.has(one.index);
    const sources = new Map<string, unknown[]>();
    for (const one of configs.toReversed()) {
      for (const [key, value] of Object.entries(tableAt(one.table, 'sources'))) {
        const moved = [value].flat().map((entry) => {
          const [path] = textsAt(entry, 'path').map(locator(one.base));
          return { ...(entry as Table), path, extra: undefined, group: undefined };
        });
        const kept = moved.filter((entry) => one.file === script?.file || isUsable(entry));
        if (kept.length > 0 && !isSynktiPackage(key)) sources.set(packageName(key), kept);
      }
    }
    const named = requirements.filter((one) => /^\w[^@/]*$/.test(one) && sources.has(packageName(one)));
    if (named.length === 0) return undefined;
    return `${generate(name, { index: [...byName.values()], sources: Object.fromEntries(sources) }, named)}/pyproject.toml`;
  }

  const indexConfig = configs.find(({ indexes }) => hasGeneralIndex(indexes));
  const isHidden = indexConfig !== undefined && !isInSetup(indexConfig.file);
  const indexFlags = isHidden ? [`--project=${generate('indexes', indexConfig.indexes)}`] : [];
  if (indexConfig !== undefined)
    config.inRoot = [`--project=${isHidden ? folder.at(folder.ours('indexes')) : indexConfig.base}`];
  const addedProject = generateForSources('with', added);
  if (addedProject !== undefined) config.with = [...added, '-r', folder.at(addedProject)];
  if (pip.length === 0) return config;
  const listedProject = generateForSources('sources', script === undefined ? listed : (source?.direct ?? []));
  // The versions of an environment are final, and its step ignores all sources. That step keeps what is installed.
  if (pip.includes('--no-sources')) {
    const first = listedProject === undefined ? {} : { first: ['--no-deps', '-r', listedProject] };
    return { ...config, ...first, pip: [...indexFlags, ...pip] };
  }
  const plain = [...pip, ...(listedProject === undefined ? [] : ['-r', listedProject])];
  const nearest = configs.find(({ table, file }) => file === script?.file || hasSettings(table));
  const others = Object.entries(nearest?.table ?? {}).filter(
    ([key]) => !PROJECT_ONLY_KEY.test(key) && key !== 'index' && !(key in (nearest?.indexes ?? {})),
  );
  if (nearest === undefined || isInSetup(nearest.file) || others.length === 0)
    return { ...config, pip: [...indexFlags, ...plain] };
  // A list can be meant for pip, and contradict the other settings.
  const all = generate('settings', { ...Object.fromEntries(others), ...indexConfig?.indexes });
  return { ...config, pip: [`--project=${all}`, ...plain], retry: [...indexFlags, ...plain] };
}
