/** Advises a setup for the dependencies in a package.json, which Synkti does not install by itself. */

import type { Advice, Suggestion } from '@synkti/client/terminal';
import { shellWord } from '@synkti/core/text/split-command';
import type { Project } from '../project.ts';
import { readTextOrEmpty } from './environment.ts';

/** Matches the programs that need `node_modules`. */
export const NODE_PROGRAM = /^(node|npm|npx|pnpm|yarn)$/;

const INSTALLERS = {
  'package-lock.json': 'npm ci',
  'pnpm-lock.yaml': 'npx --yes pnpm install --frozen-lockfile',
  'yarn.lock': 'npx --yes yarn install --frozen-lockfile',
  'package.json': 'npm install',
};

/**
 * Suggests a setup that installs the dependencies of package.json. It is undefined if there are none, or if
 * `node_modules` is sent.
 */
export function nodeSetup(project: Project): (Advice & Suggestion) | undefined {
  const has = (name: string): boolean => project.has(project.fromRoot(name));
  const [, installer] = Object.entries(INSTALLERS).find(([file]) => has(file)) ?? [];
  const isNeeded = /ependencies"\s*:\s*\{\s*"|"workspaces"/.test(
    readTextOrEmpty(project.root, project.fromRoot('package.json')),
  );
  if (installer === undefined || !isNeeded || project.hasFolder(project.fromRoot('node_modules'))) return undefined;
  const enter = project.directory === '.' ? [] : [`cd ${shellWord(project.directory)}`];
  // A setup replaces the installation of Python's packages.
  const setup = [...enter, installer, ...(has('requirements.txt') ? ['pip install -r requirements.txt'] : [])].join(
    ' && ',
  );
  const text = 'node_modules is not sent, and the packages of package.json need a setup.';
  return { text, remedy: 'node-setup', changes: { setup } };
}

/** True if package.json has a dependency of this name, which then most likely provides the program of that name. */
export const listsNodePackage = (project: Project, name: string): boolean =>
  readTextOrEmpty(project.root, project.fromRoot('package.json')).replace(/\s/g, '').includes(`"${name}":"`);
