/** Reads the source files of this project for tests that check the code itself. */
import { globSync, readdirSync, readFileSync } from 'node:fs';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';

export const ROOT = fileURLToPath(new URL('..', import.meta.url));

/** Folders at the root that contain no source of this project. */
const NOT_SOURCE = /^(\..*|node_modules|dist|coverage|cdk\.out)$/;

/** Everything at the root, so that no check can miss a new folder. */
const rootEntries = (): string[] =>
  readdirSync(ROOT, { withFileTypes: true })
    .filter((entry) => (entry.isDirectory() ? !NOT_SOURCE.test(entry.name) : entry.name.endsWith('.ts')))
    .map(({ name }) => name)
    .sort();

export interface Source {
  /** Path from the root of the project, with `/`. */
  readonly path: string;
  readonly text: string;
}

/** All TypeScript files in these folders. @throws Error if a folder does not exist */
export const sources = (folders?: readonly string[]): Source[] =>
  sourcePaths(folders).map((path) => ({ path, text: readFileSync(join(ROOT, path), 'utf8') }));

export const sourcePaths = (folders: readonly string[] = rootEntries()): string[] => folders.flatMap(pathsUnder);

/** True for tests and their helpers. */
export const isTest = (path: string): boolean => /(^|\/)test\/|^packages\/testing\//.test(path);

function pathsUnder(folder: string): string[] {
  if (folder.endsWith('.ts')) return [folder];
  return readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .map((entry) => `${folder}/${entry.replaceAll('\\', '/')}`)
    .filter((path) => path.endsWith('.ts') && !path.endsWith('.d.ts') && !path.includes('/node_modules/'))
    .sort();
}

export const packageReadmes = (): string[] =>
  globSync(['{core,core/tasks,aws,agent,lambda,lib}/README.md', 'packages/*/README.md'], { cwd: ROOT }).sort();

/** The documents that users and contributors read. */
export const documents = (): Source[] =>
  [
    'README.md',
    'CONTRIBUTING.md',
    'MAINTAINING.md',
    'SECURITY.md',
    'API.md',
    ...packageReadmes(),
    ...markdownIn('docs'),
  ].map((path) => ({
    path,
    text: readFileSync(join(ROOT, path), 'utf8'),
  }));

const markdownIn = (folder: string): string[] =>
  readdirSync(join(ROOT, folder), { recursive: true, encoding: 'utf8' })
    .filter((name) => name.endsWith('.md'))
    .map((name) => `${folder}/${name.replaceAll('\\', '/')}`);
