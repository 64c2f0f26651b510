/** Finds the file that lists a project's packages, and reads what their installation needs. */
import { existsSync } from 'node:fs';
import { dirname, join, posix } from 'node:path';
import { stringify } from 'smol-toml';
import { messageOf } from '../../../core/text/error-message.js';
import { UserError } from '../../../core/text/user-error.js';
import { OWN_FOLDER } from '../tasks/run-layout.js';
import { listAt, type OwnPackage, parseToml, type Table, tableAt, textsAt, valueAt } from './own-package.js';
import type { Project } from './project.js';
import { isOurs, readRequirements } from './requirements.js';

/** What node/install.py does, in this order. */
export interface Steps {
  readonly conda?: { readonly channels: readonly string[]; readonly packages: readonly string[] };
  /** The versions of Python that the project allows. */
  readonly python?: string | undefined;
  readonly uvLock?: true;
  /** The groups to take from poetry.lock, beside the main one. */
  readonly poetryGroups?: readonly string[];
  /** The arguments of `uv pip install`. */
  readonly pip?: readonly string[];
}

export interface Source {
  /** How a message names it. */
  readonly name: string;
  readonly steps: Steps;
  /** The user's files and folders that the steps read. */
  readonly paths: readonly string[];
  /** Files that the steps expect in our own folder. */
  readonly files?: Readonly<Record<string, string>>;
  /** True if the usual command for this source also installs the project itself. */
  readonly installsProject: boolean;
  /** True if only a build of the project tells its dependencies. */
  readonly isDynamic?: boolean;
  readonly namesOurWheel: boolean;
  readonly variables?: Table;
  readonly notes?: readonly string[];
}

type Reader = (project: Project, own: OwnPackage | null, name: string) => Source | Promise<Source>;

/** The first file that a project has decides. A lock file is the most exact, and conda's file can include pip's. */
const READERS: Readonly<Record<string, Reader>> = {
  'uv.lock': fromUvLock,
  'poetry.lock': fromPoetryLock,
  'environment.yml': fromConda,
  'environment.yaml': fromConda,
  'requirements.txt': (project, own, name) => fromRequirements(project, own, name, project.read(name)),
};

export const PACKAGE_FILES: readonly string[] = [...Object.keys(READERS), 'pyproject.toml'];

/** @param script the Python file that the command runs. @throws UserError */
export async function findSource(project: Project, own: OwnPackage | null, script?: string): Promise<Source | null> {
  const inline = script === undefined ? null : fromScript(project, script);
  if (inline !== null) return inline;
  const [name, read] = Object.entries(READERS).find(([file]) => project.has(file)) ?? [];
  if (name !== undefined && read !== undefined) return read(project, own, name);
  return own && fromPackage(project, own, []);
}

/** Names a file that would have decided if it were sent. */
export function ignoredSourceNotes(project: Project): string[] {
  const first = PACKAGE_FILES.find((name) => existsSync(join(project.root, name)));
  if (first === undefined || project.has(first)) return [];
  return [`${first} is ignored, so it gives no packages. To use it, add the line !/${first} to .synktiignore.`];
}

/** Names the file of a project around this folder. The search ends with the Git repository. */
export function outerSourceNotes({ root }: Project): string[] {
  for (let at = root; at !== dirname(at) && !existsSync(join(at, '.git')); at = dirname(at)) {
    const file = PACKAGE_FILES.map((name) => join(dirname(at), name)).find((path) => existsSync(path));
    if (file !== undefined)
      return [`${file} lies outside this folder. To install its packages, run the program from there.`];
  }
  return [];
}

const allowedPython = (own: OwnPackage | null): string | undefined =>
  textsAt(own?.pyproject, 'project.requires-python')[0];

/** Returns the local paths in a table of dependencies, whose values are tables or lists of them. */
const pathsIn = (dependencies: Table): string[] =>
  Object.entries(dependencies).flatMap(([name, entries]) =>
    isOurs(name) ? [] : [entries].flat().flatMap((entry) => textsAt(entry, 'path')),
  );

/** PEP 723. The setup gets a script with only the metadata, so that an edit of the code does not repeat it. */
function fromScript(project: Project, script: string): Source | null {
  const [, block] = /^# \/\/\/ script\n((?:#(?: .*)?\n)*?)# \/\/\/$/m.exec(project.read(script)) ?? [];
  if (block === undefined) return null;
  const name = `the inline metadata of ${script}`;
  const metadata = parseToml(block.replace(/^# ?/gm, ''), name);
  const sources = tableAt(metadata, 'tool.uv.sources');
  const paths = pathsIn(sources).map((path) => posix.join(posix.dirname(script), path));
  const all = textsAt(metadata, 'dependencies');
  const copy = stringify({ ...metadata, dependencies: all.filter((one) => !isOurs(one)) }).trimEnd();
  // Relative paths start at the script, so a copy in another folder would miss them.
  const listed = paths.length > 0 ? script : `${OWN_FOLDER}/metadata.py`;
  return {
    name,
    steps: { python: textsAt(metadata, 'requires-python')[0], pip: ['-r', listed] },
    paths: paths.length > 0 ? [script, ...paths] : [],
    files: { 'metadata.py': `# /// script\n${copy.replace(/^/gm, '# ')}\n# ///\n` },
    installsProject: false,
    namesOurWheel: all.some(isOurs),
  };
}

const packageName = (requirement: string): string =>
  (/[\w.-]+/.exec(requirement)?.[0] ?? '').replace(/[-_.]+/g, '-').toLowerCase();

function fromLock(
  project: Project,
  own: OwnPackage | null,
  name: string,
  pathsOf: (entry: unknown) => string[],
): Omit<Source, 'steps'> {
  const all = listAt(parseToml(project.read(name), name), 'package');
  const others = all.filter((entry) => !textsAt(entry, 'name').some(isOurs));
  const paths = [name, 'pyproject.toml', ...others.flatMap(pathsOf).filter((path) => path !== '.')];
  const locked = all.flatMap((entry) => textsAt(entry, 'name')).map(packageName);
  // A lock file can leave out a requirement whose marker never applies.
  const required = textsAt(own?.pyproject, 'project.dependencies').filter((one) => !one.includes(';') && !isOurs(one));
  const missing = required.map(packageName).filter((one) => !locked.includes(one));
  const notes =
    missing.length === 0
      ? []
      : [`${name} lacks ${missing.join(', ')} of pyproject.toml. To update it, run: ${name.replace('.', ' ')}`];
  return { name, paths, notes, installsProject: true, namesOurWheel: others.length < all.length };
}

function fromUvLock(project: Project, own: OwnPackage | null, name: string): Source {
  const pathsOf = (entry: unknown): string[] =>
    ['editable', 'directory', 'virtual', 'path'].flatMap((kind) => textsAt(entry, `source.${kind}`));
  return { ...fromLock(project, own, name, pathsOf), steps: { python: allowedPython(own), uvLock: true } };
}

function fromPoetryLock(project: Project, own: OwnPackage | null, name: string): Source {
  const pathsOf = (entry: unknown): string[] =>
    /^(directory|file)$/.test(String(valueAt(entry, 'source.type'))) ? textsAt(entry, 'source.url') : [];
  const groups = {
    ...(valueAt(own?.pyproject, 'tool.poetry.dev-dependencies') !== undefined && { dev: {} }),
    ...tableAt(own?.pyproject, 'dependency-groups'),
    ...tableAt(own?.pyproject, 'tool.poetry.group'),
  };
  const poetryGroups = Object.entries(groups).flatMap(([key, group]) => (valueAt(group, 'optional') ? [] : key));
  return { ...fromLock(project, own, name, pathsOf), steps: { python: allowedPython(own), poetryGroups } };
}

function fromPackage(project: Project, own: OwnPackage, extras: readonly string[]): Source {
  const { pyproject } = own;
  const isDeclared = (pyproject.project ?? valueAt(pyproject, 'tool.poetry')) !== undefined;
  const name = !isDeclared && project.has('setup.py') ? 'setup.py' : 'pyproject.toml';
  const ofPoetry = tableAt(pyproject, 'tool.poetry.dependencies');
  const listed = [...textsAt(pyproject, 'project.dependencies'), ...Object.keys(ofPoetry)];
  const members = textsAt(pyproject, 'tool.uv.workspace.members').flatMap((pattern) =>
    project.selection.folders.filter((path) => [path, posix.join(path, '../*')].includes(pattern)),
  );
  return {
    name,
    steps: { python: allowedPython(own), pip: ['-r', name, ...extras.flatMap((extra) => ['--extra', extra])] },
    paths: [
      name,
      ...pathsIn({ ...ofPoetry, ...tableAt(pyproject, 'tool.uv.sources') }),
      ...members.filter((path) => project.has(`${path}/pyproject.toml`)),
    ],
    installsProject: true,
    isDynamic:
      pyproject.project === undefined ||
      Object.keys(ofPoetry).length > 0 ||
      textsAt(pyproject, 'project.dynamic').some((key) => key.endsWith('dependencies')),
    namesOurWheel: listed.some(isOurs),
  };
}

export function fromRequirements(project: Project, own: OwnPackage | null, name: string, text: string): Source {
  const { lines, paths, ownExtras, namesOurWheel } = readRequirements(project, text, name);
  const itself = own && ownExtras && fromPackage(project, own, ownExtras);
  // The file was written for pip, which takes the best version of all indexes. PyTorch's index depends on that.
  const listed = ['--index-strategy', 'unsafe-best-match', '-r', `${OWN_FOLDER}/requirements.txt`];
  const pip = [...(lines.length === 0 ? [] : listed), ...(itself?.steps.pip ?? [])];
  return {
    ...itself,
    name,
    steps: pip.length === 0 ? {} : { ...itself?.steps, pip },
    paths: [...paths, ...(itself?.paths ?? [])],
    files: { 'requirements.txt': `${lines.join('\n')}\n` },
    installsProject: itself !== null,
    namesOurWheel: namesOurWheel || itself?.namesOurWheel === true,
  };
}

async function fromConda(project: Project, own: OwnPackage | null, name: string): Promise<Source> {
  const [{ default: yaml }, text] = [await import('yaml'), project.read(name)];
  let environment: unknown;
  try {
    // With this schema, 3.10 stays a text.
    environment = yaml.parse(text, { schema: 'failsafe', uniqueKeys: false });
  } catch (error) {
    throw new UserError(`Cannot read ${name}: ${messageOf(error).trimEnd()}`, { cause: error });
  }
  const lines = listAt(environment, 'dependencies').flatMap((entry) => textsAt(entry, 'pip'));
  const ofPip = fromRequirements(project, own, name, lines.join('\n'));
  const named = textsAt(environment, 'channels').filter((one) => one !== 'nodefaults' && one !== '');
  // Anaconda's own channel needs a license in many companies, and conda-forge has the same programs.
  const channels = [...new Set([...named.filter((one) => one !== 'defaults'), 'conda-forge'])];
  const packages = textsAt(environment, 'dependencies').filter((one) => one !== '' && !isOurs(one));
  return {
    ...ofPip,
    steps: { ...ofPip.steps, conda: { channels, packages } },
    variables: tableAt(environment, 'variables'),
    notes: named.includes('conda-forge') ? [] : [`conda-forge takes the place of the channel "defaults" for ${name}.`],
  };
}
