/** Turns the source of a project's packages into the setup of a task, which nodes of 0.6.0 can run too. */
import { spawnSync } from 'node:child_process';
import { posix } from 'node:path';
import { UserError } from '../../../core/text/user-error.js';
import { embeddedFile } from '../../embedded/files.js';
import { OWN_FOLDER } from '../tasks/run-layout.js';
import type { RunOptions } from '../tasks/run-options.js';
import { installedFiles, readPackage, type Table } from './own-package.js';
import type { Project } from './project.js';
import { OUR_PACKAGES } from './requirements.js';
import {
  findSource,
  fromRequirements,
  ignoredSourceNotes,
  outerSourceNotes,
  PACKAGE_FILES,
  type Source,
} from './sources.js';

export interface Packages {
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
  readonly isConda?: boolean;
  readonly variables?: Table | undefined;
  readonly notes: readonly string[];
}

export interface Wanted extends Pick<RunOptions, 'active' | 'extra' | 'group' | 'with'> {
  /** The Python file or the notebook that the command runs, relative to the project's root. */
  readonly script: string | undefined;
  readonly requirements: readonly string[] | undefined;
  readonly hasSetup: boolean;
  /** The Python of the calling program. Without it, the active environment is that of the shell. */
  readonly interpreter: string | undefined;
  /** What the command needs to start, in the form of `with`. The project's own versions of these win. */
  readonly tools: readonly string[];
  /** If this is true, advice names flags, and not keywords of Python. */
  readonly isFlags: boolean;
}

/** A lock file has these only because our wheel has the construct. They are large, and a task has no use for them. */
const CDK_PACKAGES = [
  ...['aws-cdk-lib', 'constructs', 'jsii', 'aws-cdk-cloud-assembly-schema'],
  ...['aws-cdk-asset-awscli-v1', 'aws-cdk-asset-node-proxy-agent-v6'],
];

/** @throws UserError */
export async function planPackages(project: Project, { script, requirements, hasSetup }: Wanted): Promise<Packages> {
  const own = readPackage(project, '.');
  const plain = { fields: {}, files: own === null ? {} : installedFiles(own), roots: own?.roots ?? [], notes: [] };
  if (hasSetup) return { ...plain, text: 'from your setup' };
  const source =
    requirements === undefined
      ? await findSource(project, own, script)
      : fromRequirements(project, own, 'your list', requirements.join('\n'));
  const notes = [...(requirements === undefined ? ignoredSourceNotes(project) : []), ...(source?.notes ?? [])];
  if (source === null) notes.push(...outerSourceNotes(project));
  if (source === null) return { ...plain, notes, text: 'none, because no file such as requirements.txt lists any' };
  if (Object.keys(source.steps).length === 0) return { ...plain, notes, text: `none in ${source.name}` };

  const paths = [...new Set(source.paths.map((path) => sentPath(project, source, path)))];
  const locals = paths.flatMap((path) => (project.has(path) ? [] : (readPackage(project, path) ?? [])));
  const isBuilt = own?.needsBuild === true && source.installsProject;
  const seesAll = isBuilt || source.isDynamic === true || locals.length > 0;
  if (seesAll) notes.push('the setup builds code of this folder, so a node repeats it after each edit.');
  const steps = {
    ...source.steps,
    excluded: [...OUR_PACKAGES, ...(source.namesOurWheel ? CDK_PACKAGES : [])],
    ...(isBuilt && { build: { name: own.name, isEditable: own.roots.length > 0, version: taggedVersion(project) } }),
  };
  const files = { ...source.files, 'install.py': embeddedFile('run-install.py'), 'steps.json': JSON.stringify(steps) };
  const setupFiles = [
    ...paths,
    ...['uv.toml', 'poetry.toml'].filter((name) => project.has(name)),
    ...Object.keys(files).map((name) => `${OWN_FOLDER}/${name}`),
  ];
  return {
    text: sourceText(project, source),
    fields: { setup: `python3 ${OWN_FOLDER}/install.py`, ...(!seesAll && { setupFiles }) },
    files: { ...(!isBuilt && plain.files), ...files },
    roots: [...plain.roots, ...locals.flatMap(({ roots }) => roots)],
    python: source.steps.conda === undefined ? source.steps.python : undefined,
    isConda: source.steps.conda !== undefined,
    variables: source.variables,
    notes,
  };
}

function sourceText(project: Project, { name, namesOurWheel, steps }: Source): string {
  // The file of conda may include that of pip, and a pyproject.toml belongs to each lock file.
  const related = [name, 'pyproject.toml', ...(steps.conda && steps.pip ? ['requirements.txt'] : [])];
  const others = PACKAGE_FILES.filter((file) => project.has(file) && !related.includes(file));
  return `from ${name}${others.length > 0 ? ` (not ${others.join(', ')})` : ''}${namesOurWheel ? ', without synkti and the CDK' : ''}`;
}

/** A node would fail only after its boot. @throws UserError */
function sentPath(project: Project, { name }: Source, written: string): string {
  const path = posix.normalize(written).replace(/\/$/, '');
  if (project.has(path) || project.hasFolder(path)) return path;
  const fix = /^(\/|\.\.)/.test(path)
    ? 'Only this folder is sent, so use a relative path inside it'
    : `If it exists but is ignored, add the line !/${path} to .synktiignore`;
  throw new UserError(`${name} needs ${written}, which a node would not have.\n${fix}, or use --setup.`);
}

/** `.git` is not sent, so a build that asks Git for its version gets that of the last tag. */
function taggedVersion({ root }: Project): string {
  const { stdout } = spawnSync('git', ['describe', '--tags', '--abbrev=0'], { cwd: root, encoding: 'utf8' });
  return /\d+(\.\d+)+/.exec(stdout ?? '')?.[0] ?? '0.0.0';
}
