/**
 * Reads the packages of the user's virtual or conda environment. Each run does so, so a package's files are read only
 * on demand.
 */

import { spawnSync } from 'node:child_process';
import { existsSync, globSync, readdirSync, readFileSync } from 'node:fs';
import { delimiter, dirname, isAbsolute, join } from 'node:path';
import { isSynktiPackage } from './requirements.ts';
import { packageName } from './versions.ts';

export interface InstalledPackage {
  readonly name: string;
  readonly version: string;
  /** The path of its metadata, such as a `.dist-info` folder. */
  readonly path: string;
}

export interface Environment {
  /** This is empty unless the environment is active. */
  readonly prefix: string;
  /** The first two numbers of its Python. A conda environment can lack one. */
  readonly python: string | undefined;
  readonly packages: ReadonlyMap<string, InstalledPackage>;
  /** The names of its top-level modules. */
  readonly modules: readonly string[];
}

const PRINT_VERSION_AND_PATH = 'import sys; print("\\n".join(["", "python %d.%d" % sys.version_info[:2]] + sys.path))';

/** Reads the file at the joined path. Returns an empty string if it cannot be read. */
export function readTextOrEmpty(...parts: readonly string[]): string {
  try {
    return readFileSync(join(...parts), 'utf8');
  } catch {
    return '';
  }
}

const isEnvironment = (prefix: string): boolean =>
  isAbsolute(prefix) && ['pyvenv.cfg', 'conda-meta'].some((name) => existsSync(join(prefix, name)));

/**
 * Returns the root folder of the interpreter's environment, or without one, of the environment that the shell has
 * activated.
 */
function findPrefix(interpreter: string | undefined): string | undefined {
  const { PATH = '', VIRTUAL_ENV = '', CONDA_PREFIX = '' } = process.env;
  if (interpreter !== undefined) return [dirname(dirname(interpreter)), dirname(interpreter)].find(isEnvironment);
  // Both variables can be set, and PATH then tells which Python the user gets.
  const first = dirname(PATH.split(delimiter).find((folder) => existsSync(join(folder, 'python'))) ?? '');
  return [first, VIRTUAL_ENV, CONDA_PREFIX].find(isEnvironment);
}

/**
 * Lists the packages of the user's environment. Returns null if none is active. It starts the environment's Python to
 * learn its version and its search path.
 *
 * @param interpreter the Python of the calling program. Without it, the shell's environment counts.
 */
export function activeEnvironment(interpreter: string | undefined): Environment | null {
  const prefix = findPrefix(interpreter);
  if (prefix === undefined) return null;
  const program = ['bin/python', 'Scripts/python.exe', 'python.exe'].map((path) => join(prefix, path)).find(existsSync);
  const environment = askPython(prefix, program);
  return environment.python === undefined && !existsSync(join(prefix, 'conda-meta')) ? null : environment;
}

/**
 * Lists the packages of a plain run without an active environment: those of the project's `.venv`, which uv uses, or else
 * those of the Python on the PATH. It starts no program of the project, which can come from a stranger.
 */
export function inactiveEnvironment(root: string, interpreter: string | undefined): Environment {
  const sites = globSync('.venv/lib/*/site-packages', { cwd: root }).map((path) => join(root, path));
  if (interpreter !== undefined) return askPython('', interpreter);
  if (sites.length > 0) return readSites('', undefined, sites);
  const first = askPython('', 'python');
  return first.python === undefined ? askPython('', 'python3') : first;
}

/** One command can plan several times, and a Python behind a shim starts slowly. */
const answers = new Map<string, string | undefined>();

function askPython(prefix: string, program: string | undefined): Environment {
  const key = JSON.stringify([program, process.env.PATH]);
  if (program && !answers.has(key))
    answers.set(
      key,
      spawnSync(program, ['-E', '-c', PRINT_VERSION_AND_PATH], { encoding: 'utf8', timeout: 30_000 }).stdout,
    );
  const stdout = answers.get(key);
  const sites = stdout?.match(/^.*(site|dist)-packages$/gm) ?? [];
  return readSites(prefix, /^python (\d+\.\d+)/m.exec(stdout ?? '')?.[1], sites.filter(existsSync));
}

function readSites(prefix: string, python: string | undefined, sites: readonly string[]): Environment {
  const [packages, modules] = [new Map<string, InstalledPackage>(), new Set<string>()];
  for (const site of sites) {
    for (const entry of readdirSync(site).sort()) {
      const [, written, version = ''] =
        /^(\w.*?)(?:-(\d[^-]*)(?:-py\d.*)?)?\.(?:dist-info|egg-info|egg-link|egg)$/.exec(entry) ?? [];
      const name = packageName(written ?? '');
      if (name !== '' && !packages.has(name)) packages.set(name, { name, version, path: join(site, entry) });
      // An editable package has only its metadata here.
      const module = written?.replaceAll('-', '_') ?? /^[a-z]\w*(?=$|\.py$|\..*(so|pyd)$)/i.exec(entry)?.[0];
      if (module !== undefined) modules.add(module);
    }
  }
  return { prefix, python, packages, modules: [...modules] };
}

function providesModule({ path }: InstalledPackage, module: string): boolean {
  const listed = readTextOrEmpty(path, 'top_level.txt').trim() || readTextOrEmpty(path, 'RECORD');
  return new RegExp(`^${module.replace(/\W/g, '')}($|/|\\.py,|\\.[\\w.-]*(so|pyd),)`, 'm').test(listed);
}

/** Returns the installed package that provides a top-level module. A package with the module's name wins. */
export const providerOf = ({ packages }: Environment, module: string): InstalledPackage | undefined =>
  packages.get(packageName(module)) ?? [...packages.values()].find((one) => providesModule(one, module));

/** False if the package of a module is known to have nothing but Python code. */
export function hasNativeCode(environment: Environment | null | undefined, module: string): boolean {
  const path = environment && providerOf(environment, module)?.path;
  return !path || /^$|\.(so|dylib|pyd|dll|jar)\b/.test(readTextOrEmpty(path, 'RECORD'));
}

/** Returns the names of these requirements, and of all that their installed versions need. */
export function withDependencies(environment: Environment | null, requirements: readonly string[]): Set<string> {
  const keyOf = (text: string): string => `${packageName(text)}${/^[\w.-]+\s*\[/.test(text) ? '[]' : ''}`;
  const keys = new Set(requirements.map(keyOf));
  for (const key of keys) {
    const path = environment?.packages.get(packageName(key))?.path;
    for (const [, line = ''] of path === undefined
      ? []
      : readTextOrEmpty(path, 'METADATA').matchAll(/^Requires-Dist: (.*)/gm)) {
      if (key.endsWith('[]') || !/\bextra\s*==/.test(line)) keys.add(keyOf(line));
    }
  }
  return new Set([...keys].map(packageName));
}

/** The packages with which tools create an environment, and those that manage one. */
const BASE_PACKAGES = ['pip', 'setuptools', 'wheel', 'pkg-resources', 'uv'];

/** True if an environment has nothing but Synkti and what that needs. No project runs there, so its versions mean nothing. */
export function hasOnlySynkti(environment: Environment): boolean {
  const names = [...environment.packages.keys()];
  const ours = names.filter(isSynktiPackage).map((name) => `${name}[]`);
  const explained = withDependencies(environment, [...ours, ...BASE_PACKAGES]);
  return ours.length > 0 && names.every((name) => explained.has(name));
}

/** Returns the names of an environment's conda packages. Their records are called NAME-VERSION-BUILD.json. */
export function condaPackagesOf({ prefix }: Environment): string[] {
  const folder = join(prefix, 'conda-meta');
  return (existsSync(folder) ? readdirSync(folder) : []).map((file) => packageName(file.replace(/(-[^-]*){2}$/, '')));
}
