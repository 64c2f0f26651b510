/** What all readers of dependency files get and return. */

import { posix } from 'node:path';
import type { Advice } from '@synkti/client/terminal';
import { OWN_FOLDER } from '@synkti/core/tasks/queue/files/run-layout';
import { withoutComment } from '@synkti/user-files';
import type { RunOptions } from '../../tasks/submit/run-options.ts';
import { type OwnPackage, readPackage } from '../own-package.ts';
import type { Project } from '../project.ts';
import { parseToml, type Table } from '../tables.ts';

export type ExtrasAndGroups = Pick<RunOptions, 'extra' | 'group'>;

/** The options and the facts about a command that decide which packages its task gets. */
export interface PackageRequest extends Pick<RunOptions, 'active' | 'extra' | 'group' | 'with'> {
  /** The Python file or the notebook that the command runs, relative to the project's root. */
  readonly script: string | undefined;
  readonly command?: readonly string[];
  readonly requirements: readonly string[] | undefined;
  readonly hasSetup: boolean;
  /** The Python of the calling program. Without it, the active environment is that of the shell. */
  readonly interpreter: string | undefined;
  /** What the command needs to start, in the form of `with`. The project's own versions of these win. */
  readonly tools: readonly string[];
  /** If this is true, advice names flags, and not keywords of Python. */
  readonly isFlags: boolean;
}

export interface CondaStep {
  readonly channels: readonly string[];
  readonly packages: readonly string[];
  /** If this is true, the packages are the whole environment of some machine, and a node may adapt them to itself. */
  readonly isExport?: boolean;
  /** These come from options, and are never adapted. */
  readonly added?: readonly string[];
  /** If this is true, the environment gets the version of Python that the node has. */
  readonly keepsPython?: boolean;
}

/** What node-scripts/run/install.py does, in this order. packages.ts adds the keys that no file decides. */
export interface InstallSteps {
  readonly conda?: CondaStep;
  /** The versions of Python that the project allows. */
  readonly python?: string | undefined;
  /** The arguments of `uv sync`. */
  readonly uvSync?: readonly string[];
  /** The arguments of `poetry export`. */
  readonly poetryExport?: readonly string[];
  /** The arguments of `uv pip install`. */
  readonly pip?: readonly string[];
}

/** Where a task's packages come from, such as a lock file or the user's environment, and how a node installs them. */
export interface PackageSource {
  /** How a message names it. */
  readonly name: string;
  readonly steps: InstallSteps;
  /** The user's files and folders that the steps read, relative to the folder in which they run. */
  readonly paths: readonly string[];
  /** Files that the steps expect in our own folder. */
  readonly files?: Readonly<Record<string, string>>;
  /** The table `tool.uv` of a script's inline metadata, with a name for it and the folder at which its paths start. */
  readonly script?: { readonly table: Table; readonly file: string; readonly base: string };
  /** The text of a pyproject.toml that replaces one of `files` on the node, by the name of its folder. */
  readonly projects?: Readonly<Record<string, string>>;
  /** The requirements that the user has written. */
  readonly direct: readonly string[];
  /** The versions of each package in a lock file. */
  readonly locked?: ReadonlyMap<string, readonly string[]>;
  /** The names that no step may fetch from an index. */
  readonly withheld?: readonly string[];
  /** The further files whose lines it includes, relative to the same folder. */
  readonly included?: readonly string[];
  /** True if the usual command for this source also installs the project itself. */
  readonly installsProject: boolean;
  /** True if only a build of the project tells its dependencies. */
  readonly isDynamic?: boolean;
  /** True if the project belongs to a workspace that is not sent. */
  readonly lacksWorkspace?: boolean;
  readonly namesOurWheel: boolean;
  readonly variables?: Table;
  readonly advice?: readonly Advice[];
}

/** A folder of the project that can have dependency files. Their paths start here, and so do their steps. */
export class ProjectFolder {
  readonly project: Project;
  readonly path: string;
  readonly own: OwnPackage | null;
  /** The parsed pyproject.toml, which is empty if the folder has none. */
  readonly pyproject: Table;

  /** @throws UserError */
  constructor(project: Project, path: string) {
    this.project = project;
    this.path = path;
    this.own = readPackage(project, path);
    this.pyproject = this.own?.pyproject ?? parseToml(this.textOf('pyproject.toml'), this.at('pyproject.toml'));
  }

  /** Returns the path from the project's root. */
  at(name: string): string {
    return posix.isAbsolute(name) ? name : posix.join(this.path, name);
  }

  /** Returns the path from here to a file of our own folder. */
  ours(name: string): string {
    return posix.relative(`/${this.path}`, `/${OWN_FOLDER}/${name}`);
  }

  has(name: string): boolean {
    return this.project.has(this.at(name));
  }

  /** @throws UserError */
  read(name: string): string {
    return this.project.read(this.at(name));
  }

  /** Reads a list of packages. Nodes get its values from us, so a damaged character in one is an error. @throws UserError */
  readList(name: string): string {
    return this.project.read(this.at(name), withoutComment);
  }

  /** Returns the text of a file, or an empty string if it is not sent. @throws UserError */
  textOf(name: string): string {
    return this.has(name) ? this.read(name) : '';
  }
}

/** Returns the folder in which the program runs, and those above it up to the root. @throws UserError */
export function foldersUpToRoot(project: Project, path = project.directory): [ProjectFolder, ...ProjectFolder[]] {
  return [new ProjectFolder(project, path), ...(path === '.' ? [] : foldersUpToRoot(project, posix.dirname(path)))];
}

/** Removes logins and conda's tokens from the URLs in a text. The user `git` of SSH is no secret. */
export const withoutCredentials = (text: string): string =>
  text.replace(/(:\/\/)(?!git@)[^/\s"]*@/g, '$1').replace(/(:\/\/[^/\s"]+)\/t\/[\w-]{16,}/g, '$1');
